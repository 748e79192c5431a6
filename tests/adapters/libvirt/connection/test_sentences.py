"""A libvirtd that speaks the language of its host, by the catalogues that libvirt has installed."""

import gettext
from unittest.mock import Mock

import libvirt
import pytest

from reconciler.adapters.libvirt import host
from reconciler.adapters.libvirt.connection import failures, sentences
from reconciler.adapters.libvirt.connection.sentences import LOCALES, Sentence, says
from reconciler.adapters.libvirt.guests import console
from reconciler.adapters.libvirt.guests.looking import guest
from reconciler.resources.errors import AlreadyExists, ControllerUnavailable


def russian(english, code=libvirt.VIR_ERR_AGENT_UNRESPONSIVE):
    words = gettext.translation("libvirt", LOCALES, ["ru"]).gettext(english)
    assert not words.isascii(), "libvirt has this sentence in other words"
    error = libvirt.libvirtError("call failed")
    error.err = (code, libvirt.VIR_FROM_QEMU, f"ошибка: {words}", 2, "", None, None, -1, -1)
    return error


@pytest.fixture
def ping(monkeypatch):
    """Asks the agent of a running guest, and libvirtd answers with the error."""
    domain = Mock(**{"ID.return_value": 1, "state.return_value": [libvirt.VIR_DOMAIN_RUNNING]})
    monkeypatch.setattr(guest, "by_name", lambda connection, name: domain)

    def ask(error):
        monkeypatch.setattr("libvirt_qemu.qemuAgentCommand", Mock(side_effect=error))
        return guest._ping(None, guest.Boots(), "web", 1)

    return ask


def test_only_the_guests_own_silence_counts_against_it(ping):
    assert not ping(russian("QEMU guest agent is not connected")).answered
    with pytest.raises(libvirt.libvirtError):
        ping(russian(Sentence.AGENT_BROKEN))
    with pytest.raises(ControllerUnavailable, match="its agent started anew"):
        ping(russian(Sentence.AGENT_GONE))


def test_a_console_that_is_taken_is_told():
    assert isinstance(console._refused(russian(Sentence.CONSOLE_TAKEN), "web"), AlreadyExists)


def test_a_network_daemon_that_was_restarted_is_reached_anew():
    closed, renew = russian(Sentence.SOCKET_CLOSED, libvirt.VIR_ERR_INTERNAL_ERROR), Mock()
    connection = Mock(**{"listNetworks.side_effect": closed, "getURI.return_value": "qemu:///system"})
    with failures.asking(lambda: True):
        host._networks(connection, renew)
    renew.assert_called_once()


def test_a_damaged_catalogue_costs_only_its_language(tmp_path, monkeypatch, caplog):
    (tmp_path / "ru").symlink_to(LOCALES / "ru")
    (tmp_path / "de/LC_MESSAGES").mkdir(parents=True)
    (tmp_path / "de/LC_MESSAGES/libvirt.mo").touch()
    monkeypatch.setattr(sentences, "LOCALES", tmp_path)
    monkeypatch.setattr(sentences, "_wordings", sentences._wordings.__wrapped__)
    assert says(russian(Sentence.AGENT_GONE), Sentence.AGENT_GONE)
    assert "de/LC_MESSAGES/libvirt.mo cannot be read" in caplog.text
