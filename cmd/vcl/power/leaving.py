"""How it is shown that VMs leave a node: a terminal tells how far each migration is, else there are lines."""

from __future__ import annotations

import sys
from collections.abc import Mapping, Sequence
from typing import Any, TextIO

from reconciler.planning.telling.facts import part
from reconciler.resources.kinds import Kind, info_for
from vcl.guests.migrating import Line, figures
from vcl.printing.progress import Progress

VM = info_for(Kind.VIRTUAL_MACHINE)

Far = Mapping[str, Mapping[str, Any]]
"""The `progress` of each VM's live migration."""


def how_far(migrations: Sequence[Mapping[str, Any]], node: str) -> Far:
    """Of those that leave the node."""
    mine = (each for each in migrations if each.get("sourceNode") == node)
    return {str(each.get("vm")): part(each, "progress") for each in mine if each.get("progress")}


class Leaving:
    """`total` VMs that are waited for."""

    def __init__(self, total: int, stream: TextIO | None = None) -> None:
        stream = stream or sys.stderr
        self._total = total
        self._terminal = stream.isatty()
        self._progress = Progress(total, stream)
        self._line = Line(stream)

    def show(self, vms: Mapping[str, str], far: Far) -> None:
        """Those that are left, each with what it waits for."""
        going = [vm for vm in sorted(vms) if vm in far]
        if not (self._terminal and going):
            self._line.clear()
            for vm, words in vms.items():
                self._progress.say(f"{VM.singular}/{vm}", words)
        elif self._total == 1:
            self._line.say(f"{VM.singular}/{going[0]}: {vms[going[0]]}", far[going[0]])
        else:
            self._progress.say("; ".join(f"{vm} {figures(far[vm])}" for vm in going), "")

    def end(self, vm: str, node: str) -> None:
        """It has left the node."""
        self._progress.end(f"{VM.singular}/{vm}")
        print(f"{VM.singular}/{vm} left {node}", flush=True)

    def clear(self) -> None:
        """Take away what is drawn, so that a line can be printed."""
        self._progress.clear()
