"""Keys of network disks as libvirt secrets: ephemeral (never on disk) and private (never read back).

libvirt forgets them when it restarts, so they are given anew at every start of vcld, after every new
connection, and before a guest starts.

Each goes by a new connection: virtqemud opens its way to virtsecretd once for a client, and answers "client
socket is closed" for ever when that daemon was restarted (seen with 11.3).
"""

from __future__ import annotations

import base64
import binascii
import xml.etree.ElementTree as ET
from collections.abc import Callable

import libvirt

from reconciler.adapters.libvirt.connection import failures
from reconciler.adapters.libvirt.connection.pool import close, is_alive
from reconciler.domainxml.elements import add
from reconciler.resources.domains import GuestKey
from reconciler.resources.errors import StartFailed


def put(connect: Callable[[], libvirt.virConnect], key: GuestKey) -> None:
    """Define the secret and set its value; again is the same. Raises libvirtError, and StartFailed for a
    value that is no key, or that libvirt refuses: a VM is tried elsewhere then."""
    try:
        value = base64.b64decode(key.value, validate=True)
    except binascii.Error as error:
        raise StartFailed(f"the key '{key.usage}' is not base64", reason="KeyInvalid") from error
    connection = connect()
    with failures.asking(lambda: is_alive(connection)):
        try:
            connection.secretDefineXML(document(key)).setValue(value)
        except libvirt.libvirtError as error:
            if not failures.is_answer(error):
                raise
            said, what = failures.text(error), "give libvirt the key for Ceph"
            raise failures.known(said, what=what) or StartFailed(f"cannot {what}: {said}") from error
        finally:
            close(connection)


def document(key: GuestKey) -> str:
    """The secret's XML, without its value."""
    root = ET.Element("secret", {"ephemeral": "yes", "private": "yes"})
    add(root, "uuid").text = key.secret
    add(root, "description").text = "set by vcld; never stored"
    add(add(root, "usage", {"type": "ceph"}), "name").text = key.usage
    return ET.tostring(root, encoding="unicode")
