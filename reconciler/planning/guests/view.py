"""What the agent decides from, and what it decides, for one VM: the values of lifecycle.py."""

from __future__ import annotations

from dataclasses import dataclass, field
from enum import StrEnum

from reconciler.planning.placement.desired import Desired, Wish
from reconciler.resources.domains import Gone, Observed
from reconciler.resources.failures import Failures
from reconciler.resources.records import Binding, Claim, ClaimPhase, Intent
from reconciler.resources.status import Phase


class Step(StrEnum):
    """The next action."""

    WAIT = "Wait"
    PREPARE = "Prepare"
    CLAIM = "Claim"
    PROVISION = "Provision"
    CANCEL = "Cancel"
    EXTEND = "Extend"
    CREATE = "Create"
    COMMIT = "Commit"
    RESUME = "Resume"
    PAUSE = "Pause"
    CUT_SHORT = "CutShort"
    RESET = "Reset"
    CHANGE = "Change"
    THAW = "Thaw"
    SHUTDOWN = "Shutdown"
    DESTROY = "Destroy"
    DESTROY_FOREIGN = "DestroyForeign"
    PURGE = "Purge"
    CUT_OFF = "CutOff"
    RELEASE = "Release"
    ADOPT = "Adopt"


@dataclass(frozen=True, slots=True, kw_only=True)
class Prepared:
    """What a look at the VM's disks gave: `identities` of its writable images, and whether some must be
    made first (`missing`). `uid` and `generation` of the spec it was made from: it is of use to no other.
    `own`: the paths outside of Ceph that only its domainXML has it write to."""

    uid: str
    generation: int
    identities: tuple[str, ...] = ()
    missing: tuple[str, ...] = ()
    own: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True, kw_only=True)
class Memory:
    """What the agent remembers of a VM between looks; lost with the daemon, and never needed for safety.

    Times are monotonic seconds. `resumed`: the incarnation that was told to run. `create_unknown`: a creation
    timed out and may still arrive. `stilled`: it was suspended for a snapshot; `thaw_at`: when its file
    systems are told again to go on.
    """

    prepared: Prepared | None = None
    provisioning: bool = False
    stop_since: float | None = None
    stop_asked: float = 0.0
    retry_at: float = 0.0
    resumed: str = ""
    create_unknown: bool = False
    io_retry_at: float = 0.0
    committed: str = ""
    adopted: str = ""
    """The incarnation that was taken over: its mark stays another's where the controller cannot change it."""
    destroyed: float = float("-inf")
    stilled: bool = False
    thaw_at: float = 0.0
    thawed: str = ""
    """The incarnation whose file systems were told to go on."""
    reset: str | None = None
    """The request for which the button was pressed: only the word of it is still to be written."""
    failed: Step | None = None
    """What failed last: it is not done again before `retry_at`."""
    failed_at: float = 0.0


@dataclass(frozen=True, slots=True, kw_only=True)
class Here:
    """The node, as it concerns each VM. `fenced`: it is, or was since its session began; `lost`: its session
    is over, so nothing of it can be committed any more."""

    node: str
    machine: str = ""
    cluster_uid: str
    session: int
    fenced: bool = False
    lost: bool = False
    frozen: str = ""
    """Why nothing may be done."""
    held: str = ""
    """Why this node, having lost contact, must change nothing: its guests are dealt with elsewhere."""
    unlearnt: str = ""
    """Why nothing may be started or ended yet: what runs where is not known."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Wanted:
    """What is asked of the VM. `uid` and `controller`: the spec's, empty when there is no (usable) spec;
    `desired` is then None. `purge`: the deletion takes the images along. `grace`: seconds a guest gets to
    power off."""

    uid: str
    controller: str = ""
    generation: int
    desired: Desired | None
    dated: bool = False
    """The intent is of an older store: a later word may be lost."""
    intent: Intent
    purge: bool = False
    grace: float = 60.0
    shut_down: str = ""
    """What is said of it while the cluster is shut down: its guest is ended beside the agent, in its turn."""
    leaving: str = ""
    """Why the node runs it no longer: its host goes down; empty while it may run here."""
    outgrown: bool = False
    """Its binding was judged by another spec than it would start with now."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Seen:
    """What there is of it on this node. `observed` None: unknown, and `unknown` says why. `lingering`: of a
    domain that is gone, the recorded network clients that the storage still lets write; `intruder`: who else
    has opened an image since before the start, or that the domain itself does not."""

    observed: Observed | Gone | None
    unknown: str = ""
    lingering: tuple[str, ...] = ()
    intruder: str = ""
    age: float = 0.0
    """Seconds since this daemon first saw this run of the domain."""
    dated: bool = False
    """Its claim is of an older store, which may not know its start, or that its file systems stand still."""
    takeable: bool = False
    """The domain carries a mark of this cluster, or of one that the node belonged to, if of another node."""
    cut_short: bool = False
    """Its last run, which may go on still, was told to end because the cluster is shut down."""
    hung: str = ""
    """Why its guest counts as hung; empty while it does not."""
    change: str = ""
    """What of a changed spec is brought to the running guest next; empty when nothing is due."""
    change_at: float | None = None
    """When something is due again, if it is (monotonic)."""


@dataclass(frozen=True, slots=True, kw_only=True)
class VmView:
    """Everything the decision depends on."""

    name: str
    here: Here
    wanted: Wanted
    seen: Seen
    binding: Binding | None
    claim: Claim | None
    memory: Memory
    reported_by: str = ""
    """The node that wrote the VM's status last."""
    failures: Failures = field(default_factory=Failures)
    """Those on this node."""
    elsewhere: str = ""
    """Why it must not be started here: it runs on another host, or may."""
    unseen: str = ""
    """Why it may run on a node that nobody has heard since the store was made or put back."""
    now: float

    @property
    def bound_here(self) -> bool:
        """Whether this very VM is placed on this node."""
        bound = self.binding
        return bound is not None and (bound.node, bound.uid) == (self.here.node, self.wanted.uid)

    @property
    def runs_here(self) -> bool:
        """Whether it is to run here now."""
        wished = self.wanted.desired is not None and self.wanted.desired.wish is Wish.RUN
        return wished and self.bound_here and not (self.here.fenced or self.wanted.leaving)

    @property
    def claim_is_for_start(self) -> bool:
        """Whether a domain may have been made under the claim as it is: it has all images, and is not an
        older store's."""
        has_all = self.claim is not None and self.claim.phase is not ClaimPhase.PROVISIONING
        return has_all and not self.seen.dated

    @property
    def stop_reason(self) -> str:
        """Why it is not to run here, in words."""
        if self.wanted.desired is None:
            return "its spec is not usable"
        if self.wanted.desired.wish is not Wish.RUN:
            return self.wanted.desired.reason
        if self.here.fenced:
            return "this node is being fenced"
        if self.wanted.leaving:
            return self.wanted.leaving
        if self.binding is None:
            return "it is not placed on this node any more"
        why = f": {self.binding.reason}" if self.binding.reason else ""
        return f"it goes to node {self.binding.node}{why}"


@dataclass(frozen=True, slots=True, kw_only=True)
class Decision:
    """`phase` and `message` are what the status shows meanwhile; `wake` is when to look again at the latest
    (monotonic), None: only when something changes."""

    step: Step
    phase: Phase | None
    message: str = ""
    wake: float | None = None


def wait(phase: Phase | None, message: str = "", wake: float | None = None) -> Decision:
    """The decision to do nothing."""
    return Decision(step=Step.WAIT, phase=phase, message=message, wake=wake)
