"""Stonith devices, as the fencing settings of vcl's nodes."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator

from reconciler.importing.pacemaker.cib import Cib, Primitive
from reconciler.resources.fencing import is_secret

_PASSWORDS = ("password", "passwd")
_OTHERS = ("pcmk_", "password_script", "passwd_script", "action", "delay")


def fencing_notes(cib: Cib) -> Iterator[str]:
    """What to write for each node that a device switches off. Secrets stay out: everybody reads comments."""
    for device in cib.resources.values():
        if not device.agent.startswith("stonith:"):
            continue
        agent = device.agent.rpartition(":")[2]
        nodes = _nodes(device)
        if not agent.startswith("fence_") or agent in ("fence_sbd", "fence_watchdog") or not nodes:
            yield f"stonith {device.id} ({agent}): see docs/host-died.md for what takes its place"
            continue
        for node, plug in nodes:
            settings = {"agent": agent, **({"plug": plug} if plug else {})}
            for key, value in device.parameters.items():
                if key in _PASSWORDS:
                    settings["passwordFile"] = "/etc/vcl/bmc.password"
                elif not key.startswith(_OTHERS):
                    settings[key] = "***" if is_secret(key) else value
            said = ", ".join(f"{key}: {json.dumps(value)}" for key, value in settings.items())
            yield f"stonith {device.id}: write into Node {node}'s manifest:\nspec: {{fencing: {{{said}}}}}"


def _nodes(device: Primitive) -> list[tuple[str, str]]:
    """(node, its plug) of all that the device is for."""
    mapped = re.findall(r"([^:;\s]+):([^;\s]+)", device.parameters.get("pcmk_host_map", ""))
    return mapped or [
        (node, "") for node in re.split(r"[,;\s]+", device.parameters.get("pcmk_host_list", "")) if node
    ]
