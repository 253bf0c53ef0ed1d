"""`python -m tests.faults.simulation SEED ...` runs these seeds, and prints the result and the trace hash of each.

-v prints events as they happen, and --logs adds the nodes' logs. --fixed runs the fixed set and the planted bugs, each
of which must be caught. --random then runs random seeds for the given number of seconds. Both run in --jobs processes,
and print only results.

`--seeds A..B --jobs N --report FILE` runs a whole range in N processes (`batch.py`). Repeating the command resumes an
interrupted run, and prints the summary once no seed is missing.
"""

from __future__ import annotations

import argparse
import logging
import os
import random
import signal
import sys
import time
from collections import Counter
from collections.abc import Iterator
from pathlib import Path

from tests.faults.simulation.batch import run_batch, run_in_workers, seed_range
from tests.faults.simulation.seeds import CAUGHT_BY, FIXED, REGRESSIONS, name_if_uncaught, run_seed
from tests.faults.simulation.world import Result


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.faults.simulation")
    parser.add_argument("seeds", nargs="*", type=int)
    parser.add_argument("-v", "--verbose", action="store_true")
    parser.add_argument("--logs", action="store_true")
    parser.add_argument("--random", type=float, default=0.0, metavar="SECONDS")
    parser.add_argument("--fixed", action="store_true")
    parser.add_argument("--seeds", dest="range", type=seed_range, metavar="A..B")
    parser.add_argument("--jobs", type=int, default=os.process_cpu_count())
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

    def record(result: Result, took_s: float) -> None:
        _report(result, took_s)
        totals.update(result.counts)
        totals["seeds"] += 1
        totals["virtual seconds"] += int(result.virtual_s)
        if not result.is_good:
            failed.append(result.seed)

    for seed in options.seeds:
        record(*run_seed(seed, _print if options.verbose else None))
    uncaught = []
    if options.fixed:
        for outcome in run_in_workers(run_seed, (*FIXED, *REGRESSIONS), options.jobs):
            record(*outcome)
        uncaught = [name for name in run_in_workers(name_if_uncaught, CAUGHT_BY, options.jobs) if name]
    for outcome in run_in_workers(run_seed, _draw_seeds(options.random), options.jobs):
        record(*outcome)
    _print(", ".join(f"{count} {name}" for name, count in totals.most_common()))
    if failed:
        _print(f"failed: {' '.join(map(str, failed))}")
    if uncaught:
        _print(f"planted, and not caught: {' '.join(uncaught)}")
    return 1 if failed or uncaught else 0


def _draw_seeds(duration_s: float) -> Iterator[int]:
    deadline_s = time.monotonic() + duration_s
    while time.monotonic() < deadline_s:
        yield random.randrange(1 << 31)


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
