"""`python -m tests.faults.simulation SEED ...` runs these seeds, and prints the result and the trace hash of each.

-v prints events as they happen, and --logs adds the nodes' logs. --fixed runs the fixed set and the planted bugs, each
of which must be caught. --random then runs random seeds for the given number of seconds.

`--seeds A..B --jobs N --report FILE` runs a whole range in N processes (`batch.py`). Repeating the command resumes an
interrupted run, and prints the summary once no seed is missing.
"""

from __future__ import annotations

import argparse
import logging
import random
import signal
import sys
import time
from collections import Counter
from pathlib import Path

from tests.faults.simulation.batch import run_batch, seed_range
from tests.faults.simulation.power_world import new_world
from tests.faults.simulation.seeds import CAUGHT_BY, FIXED, REGRESSIONS, catch
from tests.faults.simulation.world import Result


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.faults.simulation")
    parser.add_argument("seeds", nargs="*", type=int)
    parser.add_argument("-v", "--verbose", action="store_true")
    parser.add_argument("--logs", action="store_true")
    parser.add_argument("--random", type=float, default=0.0, metavar="SECONDS")
    parser.add_argument("--fixed", action="store_true")
    parser.add_argument("--seeds", dest="range", type=seed_range, metavar="A..B")
    parser.add_argument("--jobs", type=int, default=1)
    parser.add_argument("--report", type=Path, metavar="FILE")
    options = parser.parse_args()
    if options.range is not None:
        if options.report is None:
            parser.error("--seeds wants a --report")
        # Stops once the running seeds have finished.
        signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
        return 0 if run_batch(options.range, options.jobs, options.report) else 1
    logging.basicConfig(level=logging.INFO if options.logs else logging.CRITICAL + 1, format="%(name)s %(message)s")
    totals: Counter[str] = Counter()
    failed: list[int] = []

    def run(seed: int) -> None:
        began_s = time.process_time()
        result = new_world(seed, log=_print if options.verbose else None).run()
        _report(result, time.process_time() - began_s)
        totals.update(result.counts)
        totals["seeds"] += 1
        totals["virtual seconds"] += int(result.virtual_s)
        if not result.is_good:
            failed.append(seed)

    for seed in (*options.seeds, *((*FIXED, *REGRESSIONS) if options.fixed else ())):
        run(seed)
    uncaught = [name for name in CAUGHT_BY if options.fixed and catch(name) is None]
    deadline_s = time.monotonic() + options.random
    while time.monotonic() < deadline_s:
        run(random.randrange(1 << 31))
    _print(", ".join(f"{count} {name}" for name, count in totals.most_common()))
    if failed:
        _print(f"failed: {' '.join(map(str, failed))}")
    if uncaught:
        _print(f"planted, and not caught: {' '.join(uncaught)}")
    return 1 if failed or uncaught else 0


def _report(result: Result, took_s: float) -> None:
    verdict = "good" if result.is_good else "BAD"
    counts = result.counts
    floor = "" if result.meets_floor() else " (less than counts)"
    _print(
        f"seed {result.seed}: {verdict}{floor}, trace {result.trace},"
        f" {result.virtual_s:.0f} virtual s in {took_s:.1f} s,"
        f" {counts['acknowledged']} acknowledged, {counts['faults']} faults, {counts['elections']} elections,"
        f" {counts['leaders']} leaderships, {counts['leader changes']} leader changes, {result.steps} steps"
    )
    for violation in result.violations[:10]:
        _print(f"  {violation}")


def _print(text: str) -> None:
    sys.stdout.write(f"{text}\n")
    sys.stdout.flush()


if __name__ == "__main__":
    sys.exit(main())
