"""What libvirtd has no code for, and says only in words: in the language of its host's locale."""

from __future__ import annotations

import functools
import gettext
import logging
import struct
from enum import StrEnum
from pathlib import Path

import libvirt

from reconciler.adapters.libvirt.connection.failures import text

log = logging.getLogger(__name__)

LOCALES = Path("/usr/share/locale")


class Sentence(StrEnum):
    """Whole, as libvirt's catalogues have them."""

    AGENT_BROKEN = "QEMU guest agent is not available due to an error"
    AGENT_GONE = "Guest agent disappeared while executing command"
    CONSOLE_TAKEN = "Active console session exists for this domain"
    SOCKET_CLOSED = "client socket is closed"


def says(error: libvirt.libvirtError, sentence: Sentence) -> bool:
    """In English, or in any language that libvirt has here. The first call reads those, so it blocks."""
    message = text(error)
    return any(words in message for words in _wordings()[sentence])


@functools.cache
def _wordings() -> dict[Sentence, set[str]]:
    found = {sentence: {sentence.value} for sentence in Sentence}
    for path in LOCALES.glob("*/LC_MESSAGES/libvirt.mo"):
        try:
            with path.open("rb") as file:
                catalogue = gettext.GNUTranslations(file)
        except (OSError, ValueError, LookupError, struct.error) as error:
            log.warning("libvirt: %s cannot be read: %s", path, error)
            continue
        for sentence, wordings in found.items():
            wordings.add(" ".join(catalogue.gettext(sentence).split()))
    return found
