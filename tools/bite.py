#!/usr/bin/env python3
"""Do the tests bite? Plants the faults of tests/faults.toml, and shows which test catches each.

.venv/bin/python tools/bite.py            all of them
.venv/bin/python tools/bite.py purge      those with this word in their description
"""

from __future__ import annotations

import argparse
import os
import re
import subprocess
import sys
import time
import tomllib
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
FAULTS = ROOT / "tests" / "faults.toml"
PATIENCE = 300.0
CAUGHT = re.compile(r"^FAILED \S+::(\S+)", re.MULTILINE)


def main() -> int:
    """0 when the tests pass as the product is, and every fault was caught."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("words", nargs="*", metavar="WORD")
    parser.add_argument("--jobs", type=int, default=os.cpu_count(), help="faults at a time (all processors)")
    chosen = parser.parse_args()
    faults = tomllib.loads(FAULTS.read_text(encoding="utf-8"))["fault"]
    wanted = [each for each in faults if all(word in each["what"] for word in chosen.words)]
    if wanted and not _pass_unharmed(sorted({each["test"] for each in wanted})):
        return 1
    with ThreadPoolExecutor(chosen.jobs) as pool:
        caught = list(pool.map(_is_caught, wanted))
    print(f"{len(caught)} faults, {caught.count(False)} not caught")
    return 0 if caught and all(caught) else 1


def _pass_unharmed(tests: list[str]) -> bool:
    """A test that fails anyway would seem to catch its fault."""
    print("the tests, without any fault:", flush=True)
    command = [sys.executable, "-m", "pytest", "-x", "-p", "no:cacheprovider", "-m", "", *tests]
    return subprocess.run(command, cwd=ROOT, timeout=4 * PATIENCE, check=False).returncode == 0


def _is_caught(fault: dict[str, str]) -> bool:
    """Tells how it went."""
    began = time.monotonic()
    planted = (fault["module"], fault["find"], fault["put"], fault["test"])
    done = subprocess.run(
        [sys.executable, ROOT / "tools" / "mutant.py", *planted],
        cwd=ROOT,
        capture_output=True,
        text=True,
        timeout=PATIENCE,
        check=False,
    )
    found = CAUGHT.search(done.stdout)
    how = f"caught by {found[1]}" if done.returncode == 0 and found is not None else "NOT CAUGHT"
    if done.returncode not in (0, 1):
        how = f"NOT TRIED\n{done.stdout[-1000:]}{done.stderr[-1000:]}"
    print(f"{fault['what']}\n    {how}, {time.monotonic() - began:.0f} s", flush=True)
    return done.returncode == 0


if __name__ == "__main__":
    sys.exit(main())
