"""What the master knows of one live migration, and the steps that it can take (steps.py decides)."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from reconciler.resources.migrations import (
    MigrationPhase,
    MigrationRecord,
    MigrationSide,
)
from reconciler.resources.records import Claim


@dataclass(frozen=True, slots=True, kw_only=True)
class Wait:
    """Nothing to do but to look again; `reason` says for what."""

    reason: str


@dataclass(frozen=True, slots=True, kw_only=True)
class Refuse:
    """It cannot be: the record ends, nothing has been touched. `retry`: see MigrationRecord."""

    reason: str
    retry: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class Open:
    """Write the claim with both nodes. Compares, besides the claim and the record: the epoch, the binding,
    both sessions, that there is no fence of either node, and power On."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Go:
    """On to the next phase; `compares` both sides as well."""

    phase: MigrationPhase


@dataclass(frozen=True, slots=True, kw_only=True)
class Abort:
    """Record why it is to end early: the source ends the hypervisor's job. `retry`: see MigrationRecord."""

    reason: str
    retry: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class Withdraw:
    """Write the record as `withdrawn` makes it."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Hold:
    """Record that the guest is to stand still until the rest of its memory is over."""


@dataclass(frozen=True, slots=True, kw_only=True)
class End:
    """Record that these nodes are to destroy their copies."""

    nodes: tuple[str, ...]


@dataclass(frozen=True, slots=True, kw_only=True)
class Settle:
    """Write the claim, and the record's end, in one transaction that compares both, and both sides. The keys
    of the images go to the claim's node; with an empty one they are given up. `retry`: see
    MigrationRecord."""

    claim: Claim
    phase: MigrationPhase
    message: str
    retry: bool = False


Step = Wait | Refuse | Open | Go | Abort | Withdraw | Hold | End | Settle


@dataclass(frozen=True, slots=True, kw_only=True)
class Hitch:
    """What keeps it from beginning, and mostly passes by itself. `retry`: see MigrationRecord."""

    reason: str
    retry: bool = True


@dataclass(frozen=True, slots=True, kw_only=True)
class Facts:
    """`claim`: as the store has it. `sides`, `sessions`: by node; what was said in an earlier session is not
    taken for what is. `obstacle`: why it cannot be opened at all; `turn`: what it waits for until its turn
    has come, `hitch` afterwards. `overdue`: its time is up. `leaving`: the migration was deleted or the VM is
    to stop, and why. `target_ends`: the target's host goes down; `target_fenced`: a fencing of it is
    recorded. `older`: the record was not written since a person accepted the store; sides like that are left
    out."""

    record: MigrationRecord
    claim: Claim | None
    sides: Mapping[str, MigrationSide]
    sessions: Mapping[str, int]
    obstacle: str = ""
    turn: str = ""
    hitch: Hitch | None = None
    overdue: bool = False
    leaving: str = ""
    target_ends: bool = False
    target_fenced: bool = False
    older: bool = False
