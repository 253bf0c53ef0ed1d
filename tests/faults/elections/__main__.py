"""Explores large depths, and prints the number of states, or a shortest sequence of events that breaks a rule."""

from __future__ import annotations

import argparse
import gc
import logging
import sys
import time
from functools import partial

from tests.faults.elections.longest_log import explore_logs
from tests.faults.elections.search import explore

LARGE = ((1, 2, 30), (2, 1, 8), (2, 2, 6), (3, 1, 4), (3, 2, 4), (4, 2, 3))
"""Brokers, log directories of each, and depth."""
LARGE_WITH_REPORTS = ((2, 60), (3, 9))
"""Brokers and depth."""


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.faults.elections", description=__doc__)
    parser.add_argument("--brokers", type=int, choices=range(1, 6), help="explore only this cluster size")
    parser.add_argument("--directories", type=int, choices=(1, 2), default=2, help="with --brokers")
    parser.add_argument("--depth", type=int, default=4, help="with --brokers")
    options = parser.parse_args()
    logging.disable()
    gc.disable()  # The search keeps millions of tuples, and makes no cycles.
    runs = LARGE if options.brokers is None else ((options.brokers, options.directories, options.depth),)
    searches = {"brokers {}, directories {}, depth {}".format(*each): partial(explore, *each) for each in runs}
    for brokers, depth in LARGE_WITH_REPORTS if options.brokers is None else ():
        searches[f"longest log, brokers {brokers}, depth {depth}"] = partial(explore_logs, brokers, depth)
    for title, search in searches.items():
        started_s = time.process_time()
        result = search()
        sys.stdout.write(
            f"{title}: {result.states} states"
            f"{' (all that exist)' if result.is_complete else ''}, {result.transitions} transitions, "
            f"{time.process_time() - started_s:.0f} s: {result.violation or 'no violation'}\n"
        )
        sys.stdout.flush()
        if result.violation:
            return 1
        gc.collect()
    return 0


if __name__ == "__main__":
    sys.exit(main())
