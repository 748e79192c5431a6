#!/usr/bin/env python3
"""Random runs of a simulated cluster, for as long as you want.

.venv/bin/python tools/soak.py --seconds 60              from a random seed on, for a minute
.venv/bin/python tools/soak.py --seed 17 --runs 1        one run; the same values make the same run again
.venv/bin/python tools/soak.py --hours 200 --all --jobs 2 --length 900 --density 0.1 --pace 10
"""

from __future__ import annotations

import argparse
import gc
import math
import os
import sys
import time
import traceback
from collections.abc import Iterator
from concurrent.futures import FIRST_COMPLETED, Future, ProcessPoolExecutor, wait
from functools import cache
from itertools import count
from random import SystemRandom

from reconciler.adapters.host.schema_files import load_schemas
from reconciler.resources.manifest import ParsedFile, parse_manifest
from reconciler.sim.shrinking import shrink
from reconciler.sim.soak import KINDS, NEED_FENCING, Outcome, Plan, RunFailed, soak
from reconciler.sim.swarm import mixed
from reconciler.testing.confirming import manual_fencer


def main() -> int:
    """0 when nothing went wrong."""
    chosen = _parser().parse_args()
    if chosen.stutter and any(getattr(chosen, kind) for kind in {"all", "swarm", *KINDS} - {"fencing"}):
        _parser().error("--stutter goes with no other accidents: those may restart VMs")
    began, virtual, runs, failed = time.monotonic(), 0.0, 0, 0

    def enough(begun: int) -> bool:
        if failed >= chosen.failures:
            return True
        if chosen.runs or chosen.hours:
            return begun >= chosen.runs if chosen.runs else virtual >= chosen.hours * 3600
        return time.monotonic() - began >= chosen.seconds

    with ProcessPoolExecutor(chosen.jobs) as pool:
        plans, under_way = _plans(chosen), set[Future[tuple[float, str]]]()
        while True:
            while len(under_way) < chosen.jobs and not enough(runs + len(under_way)):
                under_way.add(pool.submit(_run, next(plans), chosen.shrink))
            if not under_way:
                break
            done, under_way = wait(under_way, return_when=FIRST_COMPLETED)
            for future in done:
                seconds, told = future.result()
                runs, virtual, failed = runs + 1, virtual + seconds, failed + (not seconds)
                print(told, file=sys.stdout if seconds else sys.stderr, flush=True)
    spent = time.monotonic() - began
    speed = virtual / max(spent, 0.001)
    print(
        f"{runs} runs, {failed} failed; {virtual:.0f} virtual seconds ({virtual / 3600:.1f} h) "
        f"in {spent:.0f} s: {speed:.0f} x"
    )
    return 1 if failed else 0


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("--seconds", type=float, default=30.0, help="real ones (30)")
    parser.add_argument("--runs", type=int, default=0, help="end after so many runs instead")
    parser.add_argument(
        "--hours", type=float, default=0.0, help="or after so many virtual hours without a fault"
    )
    parser.add_argument("--failures", type=int, default=10, help="begin no more runs after so many (10)")
    parser.add_argument(
        "--jobs", type=int, default=1, help=f"runs at a time (1); there are {os.cpu_count()} CPUs"
    )
    parser.add_argument("--seed", type=int, help="of the first run; the following ones count up")
    parser.add_argument("--nodes", type=int, default=3)
    parser.add_argument("--length", type=float, default=300.0, help="virtual seconds of faults (300)")
    parser.add_argument("--density", type=float, default=0.5, help="faults that begin in a second (0.5)")
    parser.add_argument("--pace", type=float, default=2.0, help="seconds between two actions of users (2)")
    for kind, text in KINDS.items():
        more = "; implies --fencing" if kind in NEED_FENCING else ""
        parser.add_argument(f"--{kind}", action="store_true", help=text + more)
    parser.add_argument(
        "--swarm", action="store_true", help="each run draws its density, its pace and more of those kinds"
    )
    parser.add_argument("--all", action="store_true", help=f"all of --{', --'.join(KINDS)}")
    parser.add_argument(
        "--stutter", action="store_true", help="hosts only swap and lines jitter: no fence, no restart"
    )
    parser.add_argument(
        "--shrink", type=float, default=120.0, help="real seconds for making a run that failed shorter (120)"
    )
    parser.add_argument("--only", type=float, nargs="*", help="the accidents that are left of a shrunk run")
    parser.add_argument("--gap", type=float, default=math.inf, help="the longest time between two of those")
    return parser


def _plans(chosen: argparse.Namespace) -> Iterator[Plan]:
    first = chosen.seed if chosen.seed is not None else SystemRandom().randrange(1_000_000)
    kinds = {kind: chosen.all or getattr(chosen, kind) for kind in KINDS}
    kinds["fencing"] |= chosen.stutter or any(kinds[kind] for kind in NEED_FENCING)
    for seed in count(first):
        plan = Plan(
            seed=seed,
            nodes=chosen.nodes,
            seconds=chosen.length,
            density=chosen.density,
            pace=chosen.pace,
            only=None if chosen.only is None else tuple(chosen.only),
            gap=chosen.gap,
            stutter=chosen.stutter,
            **kinds,
        )
        yield mixed(plan) if chosen.swarm else plan


def _run(plan: Plan, patience: float) -> tuple[float, str]:
    """Its virtual seconds, 0.0 when something went wrong, and what there is to tell."""
    try:
        outcome = _soak(plan)
    except RunFailed as error:
        failed = _shrunk(error, patience) if patience else error
        story = f"what happened, in {len(failed.accidents)} accidents:\n{failed.story}" if patience else ""
        return 0.0, "".join(traceback.format_exception(failed, limit=-3)) + story
    return outcome.virtual, (
        f"seed {plan.seed}: {outcome.epochs} masters, {outcome.saves} saves, {outcome.acknowledged} "
        f"applies acknowledged, {outcome.fencings} fencings, {outcome.writes} writes, "
        f"{outcome.replaced} machines replaced, {outcome.put_back} stores put back, "
        f"{outcome.restored} disks restored, {outcome.cloned} cloned, {outcome.ambushes} ambushes, "
        f"{outcome.expired} watchdogs expired, {outcome.switched} hosts switched off, "
        f"{outcome.deleted} nodes deleted; all well {outcome.well_after:.1f} s after the last fault"
    )


def _shrunk(failed: RunFailed, patience: float) -> RunFailed:
    print(f"{failed}\nagain: {failed.plan}\nit is shrunk for up to {patience:g} s", file=sys.stderr)
    ends = time.monotonic() + patience
    for smallest in shrink(failed, _soak):
        if len(smallest.accidents) < len(failed.accidents):
            print(f"  seed {failed.plan.seed}: {len(smallest.accidents)} accidents", file=sys.stderr)
        failed = smallest
        if time.monotonic() > ends:
            break
    return failed


def _soak(plan: Plan) -> Outcome:
    gc.collect()  # the last run's world, at once; to look for it all the time costs a run a seventh
    gc.set_threshold(200_000)
    return soak(plan, _parse, manual_fencer if plan.machines else None)


def _parse(path: str, data: bytes) -> ParsedFile:
    return parse_manifest(path, data, _schemas())


_schemas = cache(load_schemas)


if __name__ == "__main__":
    sys.exit(main())
