"""Mail, webhook and command. Invariant: each attempt ends, after WITHIN seconds or somewhat later."""

from __future__ import annotations

import asyncio
import logging
import re
import smtplib
import ssl
from base64 import b64encode
from email.message import EmailMessage
from email.utils import formatdate, make_msgid
from urllib.parse import SplitResult, urlsplit

from aiohttp import ClientError, ClientSession, ClientTimeout

from reconciler.adapters.host.passwords import password_in
from reconciler.adapters.host.subprocesses import run
from reconciler.planning.telling.notices import Notice
from reconciler.resources.errors import InvalidInput, NotDelivered
from reconciler.resources.notifications import Mail, Recipient

log = logging.getLogger(__name__)

WITHIN = 30.0
PORTS = {"smtp": 25, "smtps": 465}
LAST_WORDS = 200
ACCEPTED = 235
HERE = ("localhost", "127.0.0.1", "::1")
"""The mail server of the host itself: its certificate is seldom made out to that."""


class Couriers:
    """Of one node."""

    def __init__(self, node: str) -> None:
        self._node = node

    async def deliver(self, to: Recipient, notice: Notice) -> None:
        """See Courier."""
        if to.mail is not None:
            await self._mail(to.mail, notice)
        elif to.webhook is not None:
            await _post(to.webhook, notice)
        elif to.command is not None:
            await _call(to.command, notice)

    async def _mail(self, mail: Mail, notice: Notice) -> None:
        message = EmailMessage()
        message["From"] = mail.sender or f"vcl@{self._node}"
        message["To"] = ", ".join(mail.addresses)
        message["Subject"] = notice.subject
        message["Date"] = formatdate(localtime=True)
        message["Message-ID"] = make_msgid(domain=self._node)
        message.set_content(notice.text)
        try:
            await asyncio.to_thread(_send, mail, message)
        except InvalidInput as error:
            raise NotDelivered(error.message, cure=error.cure) from error
        except (OSError, ValueError, smtplib.SMTPException) as error:
            raise NotDelivered(f"the mail server {mail.server} did not take it: {error}") from error


def _send(mail: Mail, message: EmailMessage) -> None:
    """With TLS wherever the server has it; a password goes by nothing else."""
    server: SplitResult = urlsplit(mail.server)
    host, port = server.hostname or "", server.port or PORTS[server.scheme]
    trust, is_safe = ssl.create_default_context(), server.scheme == "smtps"
    if is_safe:
        connection: smtplib.SMTP = smtplib.SMTP_SSL(host, port, timeout=WITHIN, context=trust)
    else:
        connection = smtplib.SMTP(host, port, timeout=WITHIN)
    with connection:
        connection.ehlo()
        if not is_safe and connection.has_extn("starttls") and (mail.login or host not in HERE):
            connection.starttls(context=trust)
            is_safe = True
        if mail.login is not None:
            if not is_safe:
                raise smtplib.SMTPException("it has no TLS, and a password is not sent without")
            _log_in(connection, mail.login.user, password_in(mail.login.password_file))
        for address, (status, said) in connection.send_message(message).items():  # the others have it
            log.warning(
                "the mail server %s refuses %s: %d %s",
                mail.server,
                address,
                status,
                said.decode(errors="replace"),
            )


def _log_in(connection: smtplib.SMTP, user: str, password: str) -> None:
    if (user + password).isascii():
        connection.login(user, password)
        return
    connection.ehlo_or_helo_if_needed()
    words = b64encode(f"\0{user}\0{password}".encode()).decode()  # smtplib knows letters of ASCII only
    status, said = connection.docmd("AUTH", f"PLAIN {words}")
    if status != ACCEPTED:
        raise smtplib.SMTPAuthenticationError(status, said)


async def _post(url: str, notice: Notice) -> None:
    body = {"subject": notice.subject, "text": f"{notice.subject}\n{notice.text}"}
    try:
        async with (
            ClientSession(timeout=ClientTimeout(total=WITHIN)) as http,
            http.post(url, json=body, allow_redirects=False) as answer,
        ):
            if answer.status >= 300:
                raise NotDelivered(f"{_place(url)} answered with status {answer.status}")
    except (ClientError, TimeoutError) as error:
        words = re.sub(r"(?i)https?://\S+", "...", str(error)) or "no answer"  # aiohttp quotes the whole URL
        raise NotDelivered(f"{_place(url)} did not take it: {words}") from error


def _place(url: str) -> str:
    """Without its path, which is often all that keeps others from writing there."""
    return f"the webhook at {urlsplit(url).hostname}"


async def _call(command: tuple[str, ...], notice: Notice) -> None:
    text = f"{notice.subject}\n\n{notice.text}"
    try:
        done = await run(command, timeout=WITHIN, input=text.encode(), may_detach=True)
    except (OSError, ValueError, TimeoutError) as error:
        raise NotDelivered(f"{command[0]}: {str(error) or 'it did not end in time'}") from error
    if done.status:
        said = (done.errors or done.output).strip()[-LAST_WORDS:]
        raise NotDelivered(f"{command[0]} ended with status {done.status}: {said}")
