"""Messages reach a mail server, a web server and a program, or it is said why not."""

from __future__ import annotations

import asyncio
import codecs
import json
import os
import signal
import socket
import ssl
from base64 import b64decode
from collections.abc import AsyncIterator
from email import message_from_bytes, policy
from pathlib import Path

import pytest
from aiohttp import web

from reconciler.adapters.membership.trust.pki import make_ca, make_node_certificate
from reconciler.adapters.notifications import Couriers, couriers
from reconciler.planning.telling.notices import Notice
from reconciler.resources.errors import NotDelivered
from reconciler.resources.notifications import Login, Mail, Recipient
from tests.adapters.processes import lives

NOTICE = Notice(subject="home: node r2: FencingBegun", text="node r2: FencingBegun: Übel\n.\n")


class MailServer:
    """Takes mail as SMTP says it, `refuses`: everybody. `secrets`: those that it was told."""

    def __init__(self) -> None:
        self.taken: list[bytes] = []
        self.secrets: list[str] = []
        self.refuses = False

    async def serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.write(b"220 here\r\n")
        while line := (await reader.readline()).strip():
            if line.startswith(b"AUTH PLAIN "):
                self.secrets.append(b64decode(line.split()[2]).decode())
                writer.write(b"235 welcome\r\n")
                continue
            verb = line[:4].upper()
            if verb == b"DATA":
                writer.write(b"354 go on\r\n")
                self.taken.append(await reader.readuntil(b"\r\n.\r\n"))
            if verb == b"QUIT":
                writer.write(b"221 bye\r\n")
                break
            refused = verb == b"RCPT" and (self.refuses or b"nobody@" in line)
            yes = b"250-yes\r\n250 AUTH PLAIN\r\n" if verb == b"EHLO" else b"250 yes\r\n"
            writer.write(b"550 nobody of that name\r\n" if refused else yes)
        writer.close()


@pytest.fixture
async def server() -> AsyncIterator[tuple[MailServer, str]]:
    made = MailServer()
    listener = await asyncio.start_server(made.serve, "127.0.0.1", 0)
    yield made, f"smtp://127.0.0.1:{listener.sockets[0].getsockname()[1]}"
    listener.close()


async def test_a_mail_arrives_as_it_was_written(server: tuple[MailServer, str]) -> None:
    made, address = server
    mail = Mail(addresses=("ann@example.org", "bob@example.org"), server=address)
    await Couriers("r1").deliver(Recipient(mail=mail), NOTICE)
    message = message_from_bytes(
        made.taken[0].removesuffix(b".\r\n").replace(b"\r\n..", b"\r\n."), policy=policy.default
    )
    assert message["To"] == "ann@example.org, bob@example.org"
    assert (message["From"], message["Subject"]) == ("vcl@r1", NOTICE.subject)
    assert message.get_content().replace("\r\n", "\n") == NOTICE.text


async def test_one_address_that_is_refused_is_in_the_log_and_the_others_are_told(
    server: tuple[MailServer, str], caplog: pytest.LogCaptureFixture
) -> None:
    made, address = server
    mail = Mail(addresses=("ann@example.org", "nobody@example.org"), server=address)
    await Couriers("r1").deliver(Recipient(mail=mail), NOTICE)
    assert len(made.taken) == 1
    assert "refuses nobody@example.org: 550 nobody of that name" in caplog.text


async def test_a_server_that_refuses_is_heard_and_no_password_goes_without_tls(
    server: tuple[MailServer, str], tmp_path: Path
) -> None:
    made, address = server
    made.refuses = True
    mail = Mail(addresses=("ann@example.org",), server=address)
    with pytest.raises(NotDelivered, match="nobody of that name"):
        await Couriers("r1").deliver(Recipient(mail=mail), NOTICE)
    (tmp_path / "password").write_text("secret\n")
    login = Login(user="ann", password_file=str(tmp_path / "password"))
    with pytest.raises(NotDelivered, match="a password is not sent without"):
        await Couriers("r1").deliver(
            Recipient(mail=Mail(addresses=("ann@example.org",), server=address, login=login)), NOTICE
        )
    assert made.taken == []


@pytest.mark.parametrize("password", ["secret", "geheimnisträger"])
async def test_a_password_of_any_letters_goes_by_tls(
    password: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    authority = make_ca(tmp_path)
    pair = make_node_certificate(tmp_path, "mail", ["127.0.0.1"])
    monkeypatch.setenv("SSL_CERT_FILE", str(authority.certificate))
    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    context.load_cert_chain(pair.certificate, pair.key)
    made = MailServer()
    listener = await asyncio.start_server(made.serve, "127.0.0.1", 0, ssl=context)
    (tmp_path / "password").write_bytes(codecs.BOM_UTF8 + f"{password}\r\n".encode())
    login = Login(user="ann", password_file=str(tmp_path / "password"))
    server = f"smtps://127.0.0.1:{listener.sockets[0].getsockname()[1]}"
    mail = Mail(addresses=("ann@example.org",), server=server, login=login)
    await Couriers("r1").deliver(Recipient(mail=mail), NOTICE)
    assert made.secrets == [f"\0ann\0{password}"]
    assert len(made.taken) == 1
    listener.close()


@pytest.mark.parametrize(
    "to",
    [
        Recipient(mail=Mail(addresses=("ann@example.org",), server="smtp://127.0.0.1:99999")),
        Recipient(mail=Mail(addresses=("ann@example.org",), server=f"smtp://{'a' * 70}.example")),
        Recipient(webhook="http://127.0.0.1:99999/"),
        Recipient(command=("/bin/echo", "a\0b")),
    ],
)
async def test_what_cannot_be_is_told_and_disturbs_no_other_message(to: Recipient) -> None:
    with pytest.raises(NotDelivered):
        await Couriers("r1").deliver(to, NOTICE)


async def test_a_webhook_gets_json_and_its_path_stays_secret(free_port: int) -> None:
    taken: list[str] = []

    async def take(request: web.Request) -> web.Response:
        taken.append(await request.text())
        return web.Response(status=200 if request.path == "/right" else 404)

    app = web.Application()
    app.router.add_post("/{path}", take)
    runner = web.AppRunner(app)
    await runner.setup()
    await web.TCPSite(runner, "127.0.0.1", free_port).start()
    url = f"http://127.0.0.1:{free_port}"
    await Couriers("r1").deliver(Recipient(webhook=f"{url}/right"), NOTICE)
    assert json.loads(taken[0])["text"] == f"{NOTICE.subject}\n{NOTICE.text}"
    with pytest.raises(NotDelivered) as refused:
        await Couriers("r1").deliver(Recipient(webhook=f"{url}/secret"), NOTICE)
    assert str(refused.value) == "the webhook at 127.0.0.1 answered with status 404"
    await runner.cleanup()
    with pytest.raises(NotDelivered, match="did not take it"):
        await Couriers("r1").deliver(Recipient(webhook=f"{url}/right"), NOTICE)


async def test_a_webhooks_path_stays_secret_when_the_answer_is_no_http(
    server: tuple[MailServer, str],
) -> None:
    with pytest.raises(NotDelivered, match=r"did not take it: .*220 here") as refused:
        await Couriers("r1").deliver(Recipient(webhook=f"{server[1].replace('smtp', 'http')}/secret"), NOTICE)
    assert "secret" not in str(refused.value)


async def test_who_says_nothing_is_told_of_in_words(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(couriers, "WITHIN", 0.1)
    with (
        socket.create_server(("127.0.0.1", 0)) as silent,
        pytest.raises(NotDelivered, match=r"it: no answer$"),
    ):
        await Couriers("r1").deliver(
            Recipient(webhook=f"http://127.0.0.1:{silent.getsockname()[1]}/"), NOTICE
        )
    with pytest.raises(NotDelivered, match=r"sleep: it did not end in time$"):
        await Couriers("r1").deliver(Recipient(command=("/bin/sleep", "60")), NOTICE)


async def test_a_command_that_leaves_work_in_the_background_has_delivered(tmp_path, monkeypatch) -> None:
    monkeypatch.setattr(couriers, "WITHIN", 2.0)
    script = f"sleep 60 & echo $! > {tmp_path}/siren"
    await Couriers("r1").deliver(Recipient(command=("/bin/sh", "-c", script)), NOTICE)
    siren = int((tmp_path / "siren").read_text())
    assert lives(siren)
    os.kill(siren, signal.SIGKILL)


async def test_a_command_reads_the_text_and_may_fail(tmp_path: Path) -> None:
    said = tmp_path / "said"
    await Couriers("r1").deliver(Recipient(command=("/bin/sh", "-c", f"cat > {said}")), NOTICE)
    assert said.read_text() == f"{NOTICE.subject}\n\n{NOTICE.text}"
    with pytest.raises(NotDelivered, match="ended with status 3: no paper"):
        await Couriers("r1").deliver(
            Recipient(command=("/bin/sh", "-c", "echo no paper >&2; exit 3")), NOTICE
        )
    with pytest.raises(NotDelivered, match="/no/such"):
        await Couriers("r1").deliver(Recipient(command=("/no/such",)), NOTICE)
