"""Which daemon a command line means, and what a context may be."""

from __future__ import annotations

import stat
from pathlib import Path

import pytest
from vcl.api.contexts import chosen_context, read_contexts
from vcl.api.remote import Https
from vcl.main import main, split_globals

from reconciler.adapters.membership.trust.pki import make_ca
from reconciler.resources.errors import NotFound, VclError


@pytest.fixture
def home(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    for name in ("VCL_SOCKET", "VCL_CONTEXT", "XDG_CONFIG_HOME"):
        monkeypatch.delenv(name, raising=False)
    monkeypatch.setenv("HOME", str(tmp_path))
    return tmp_path


def meant(*argv: str) -> tuple[str, str | None]:
    session, rest = split_globals([*argv, "get"])
    assert rest == ["get"]
    return session.socket, session.context


def test_what_is_said_nearest_counts(home: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    own = "/run/vcl/vcld.sock"
    assert meant() == (own, "")
    monkeypatch.setenv("VCL_SOCKET", "/a")
    assert meant() == ("/a", None)
    assert meant("--context", "work") == ("/a", "work")
    monkeypatch.setenv("VCL_CONTEXT", "home")
    assert meant()[1] == "home"
    assert meant("--socket=/b") == ("/b", None)
    with pytest.raises(VclError, match="two daemons"):
        meant("--socket=/b", "--context=home")


def test_contexts_are_kept_for_their_owner_alone(home: Path, capsys: pytest.CaptureFixture[str]) -> None:
    assert chosen_context("") is None
    (home / "token").write_text("abc\n")
    made = ["config", "set-context", "home", "--server", "https://r1,https://r2:1", "--token-file"]
    assert main([*made, str(home / "token")]) == 0
    path = home / ".config/vcl/config.yaml"
    assert stat.S_IMODE(path.stat().st_mode) == 0o600
    assert chosen_context("") is None
    assert main(["config", "use-context", "home"]) == 0
    found = chosen_context("")
    assert found is not None
    assert (found.servers, found.token) == (("https://r1", "https://r2:1"), "abc")
    assert main(["config", "delete-context", "home"]) == 0
    assert read_contexts().contexts == {}
    assert chosen_context("") is None
    with pytest.raises(NotFound):
        chosen_context("home")
    assert "abc" not in capsys.readouterr().out


def test_a_file_that_was_edited_by_hand_is_read(home: Path) -> None:
    (home / ".config/vcl").mkdir(parents=True)
    text = "currentContext: home  # mine\ncontexts:\n  home: {servers: ['https://r1'], token: abc}\n"
    (home / ".config/vcl/config.yaml").write_text(text)
    found = chosen_context("")
    assert found is not None
    assert found.token == "abc"


def test_a_service_without_a_home_has_no_context(home: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    main(["config", "set-context", "home", "--server", "https://r1"])
    main(["config", "use-context", "home"])
    assert chosen_context("") is not None
    monkeypatch.delenv("HOME")
    assert chosen_context("") is None


@pytest.mark.parametrize(
    "more",
    [
        [],
        ["--server", "http://r1:9418"],
        ["--server", "r1"],
        ["--server", "https://r1/apis"],
        ["--server", "https://r1:x"],
        ["--server", "https://r1", "--ca", "{}/two-words"],
        ["--server", "https://r1", "--token-file", "{}/two-words"],
        ["--server", "https://r1", "--ca", "{}/no-text"],
        ["--server", "https://r1", "--token-file", "{}/no-text"],
    ],
)
def test_what_cannot_work_is_not_kept(
    home: Path, more: list[str], capsys: pytest.CaptureFixture[str]
) -> None:
    (home / "two-words").write_text("no token")
    (home / "no-text").write_bytes(b"0\x82\x01\xf6")
    assert main(["config", "set-context", "home", *(each.format(home) for each in more)]) == 1
    assert "error: " in capsys.readouterr().err
    assert read_contexts().contexts == {}


def test_contexts_that_cannot_be_looked_at_do_not_mean_this_node(home, capsys):
    (home / ".config").symlink_to("x" * 300)  # an error that root gets too
    assert main(["delete", "vm", "web"]) == 1
    assert f"{home}/.config/vcl/config.yaml cannot be read: File name too long" in capsys.readouterr().err


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_a_token_and_a_certificate_are_read_however_they_were_saved(home, encoding):
    make_ca(home)
    ca = f"# Büro\n{(home / 'ca.crt').read_text()}"
    (home / "saved.crt").write_text(ca, encoding, newline="\r\n")
    (home / "token").write_text("abc\n", encoding, newline="\r\n")
    files = ["--ca", str(home / "saved.crt"), "--token-file", str(home / "token")]
    assert main(["config", "set-context", "home", "--server", "https://r1", *files]) == 0
    found = chosen_context("home")
    assert found.token == "abc"
    assert len(Https(found).tls.get_ca_certs()) == 1
