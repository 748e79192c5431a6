"""What the tests of live migration share: how far one is, how it ended, and where the guest counts."""

from __future__ import annotations

import re
from typing import Any

_TICK = re.compile(r"vcl-guest: tick (\d+)\n")
FULL = "vcl.fill=64"
"""In MiB: so much of a guest's memory has to be copied."""
SLOW = """\
apiVersion: vcl/v1
kind: Cluster
metadata: {{name: cluster}}
spec: {{migration: {{bandwidth: {rate}{more}}}}}
"""


def ticks(proof: Any, node: str, vm: str) -> list[int]:
    """What the guest has counted, as it printed it there."""
    return [int(tick) for tick in _TICK.findall(proof.nodes[node].console(vm))]


def ticks_across(proof: Any, vm: str, *nodes: str) -> list[int]:
    """The same on one node after the other: it can begin a line on one and end it on the next."""
    logs = (proof.nodes[node].console_log(vm).read_text(errors="replace") for node in nodes)
    return [int(tick) for tick in _TICK.findall("".join(logs))]


def migration(proof: Any, vm: str, *, by: str = "r1") -> dict[str, Any]:
    """The newest of this VM, as that node tells it."""
    found = proof.nodes[by].api("/apis/vcl/v1/migrations") or {}
    mine = [each for each in found.get("items", []) if each["spec"]["vm"] == vm]
    return max(mine, key=lambda each: each["metadata"]["creationTimestamp"]) if mine else {}


def counts_on(proof: Any, node: str, vm: str) -> None:
    """It prints there, more and more."""
    seen = ticks(proof, node, vm)[-1:] or [0]
    proof.until(lambda: (ticks(proof, node, vm)[-1:] or [0])[0] >= seen[0] + 3, f"{vm} counts on {node}")


def prepare_by_hand(proof: Any, target: str) -> None:
    """A host's libvirt gets the key to Ceph with its first guest, and `virsh` can bring none before."""
    proof.run("first", target)
    proof.end("first")


def by_hand(proof: Any, vm: str, target: str) -> tuple[str, ...]:
    """The words for `virsh` with which a person migrates it there."""
    there = proof.nodes[target].host.address.ip
    return ("migrate", "--live", "--p2p", vm, f"qemu+tcp://{there}/system", f"tcp://{there}")


def left_behind(proof: Any, vm: str, node: str) -> tuple[str, str]:
    """Have that node fenced, without its daemon and with the guest left on it; where the VM runs then, and
    the third node. It is paused before the fence: after a refused write, QEMU lets it go only at times."""
    proof.fault.kill(node, "vcld")
    proof.nodes[node].virsh("suspend", vm)
    proof.fault.cut(node)
    owner = proof.restarts(vm, proof.last(vm)).node
    proof.fault.mend(node)
    (third,) = set(proof.others(node)) - {owner}
    return owner, third


def copying(proof: Any, vm: str) -> int:
    """How much has come over, in percent."""
    return int(migration(proof, vm).get("status", {}).get("progress", {}).get("percent", 0))


def over(proof: Any, vm: str, *, by: str = "r1") -> str:
    """How it ended, once it has."""

    def phase() -> str:
        return str(migration(proof, vm, by=by).get("status", {}).get("phase"))

    proof.until(lambda: phase() in ("Succeeded", "Failed", "Cancelled"), f"the migration of {vm} is over")
    return phase()


def begin(proof: Any, vm: str, rate: str = "3Mi", more: str = "", **fields: str) -> tuple[str, str]:
    """A migration that takes a while; returns in the middle of it: source and target. `more`: of the
    Cluster's `migration`; `fields`: as of `Proofs.spread`."""
    text = SLOW.format(rate=rate, more=more)
    proof.nodes["r1"].save("cluster.yaml", text)
    proof.until(lambda: proof.everywhere("cluster.yaml", text), "all nodes know")
    source, target = proof.workers()
    proof.run(vm, source, **{"boot": FULL, **fields})
    proof.steady(vm)
    proof.nodes["r1"].vcl("migrate", vm, "--to", target)
    proof.until(lambda: copying(proof, vm) > 0, f"the memory of {vm} is on its way to {target}")
    return source, target


def hurry(proof: Any, source: str, vm: str, rate: int = 4096) -> None:
    """The rest is copied by so many MiB/s, if any is left. As fast as it goes, mostly: the longer an emulated
    guest is copied, the likelier it loses a page (`Proofs.slipped`)."""
    proof.nodes[source].host.run("virsh", "migrate-setspeed", vm, str(rate), check=False)
