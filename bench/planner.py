"""Measures the CPU time and the quality of rebalance plans: `python -m bench.planner [--scale 10]`.

"Copied" compares a plan's bytes with the least that would give all brokers the same bytes, ignoring racks, topics and
directories.
"""

from __future__ import annotations

import argparse
import sys
import time
from random import Random
from typing import Any, Final

from admin.balance.layout import apply_moves, broker_loads
from admin.balance.planner import plan_decommission, plan_rebalance
from tests.support.layouts import random_layout

BROKERS: Final = 30
PARTITIONS: Final = 20_000
CASES: Final[dict[str, dict[str, Any]]] = {
    "6 new brokers": {"topics": 500, "empty": 6},
    "6 new brokers, 3 racks, 4 disks each": {"topics": 500, "empty": 6, "racks": 3, "directories": 4},
    "skewed": {"topics": 500, "skew": 1.0, "sigma": 1.5},
    "skewed, 4 unequal racks": {"topics": 500, "skew": 1.0, "racks": 4, "factors": (2, 3, 4)},
    "one topic, 15 new brokers": {"topics": 1, "empty": 15},
    "small topics, 6 new brokers": {"topics": 10_000, "empty": 6},
}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--scale", type=int, default=1, help="multiplies the partitions and topics")
    parser.add_argument("--brokers", type=int, default=BROKERS)
    parser.add_argument("cases", nargs="*", help="parts of the names of cases (default: all)")
    options = parser.parse_args()
    sys.stdout.write(f"{PARTITIONS * options.scale:,} partitions on {options.brokers} brokers\n\n")
    sys.stdout.write("| cluster | rebalance | fullest broker before | after | copied | decommission |\n")
    sys.stdout.write("|---|--:|--:|--:|--:|--:|\n")
    for name, shape in CASES.items():
        if not options.cases or any(part in name for part in options.cases):
            topics = shape["topics"] * options.scale if shape["topics"] > 1 else 1
            sized = shape | {"topics": topics, "brokers": options.brokers, "partitions": PARTITIONS * options.scale}
            sys.stdout.write(f"| {name} | {_measure(sized)} |\n")
            sys.stdout.flush()


def _measure(shape: dict[str, Any]) -> str:
    layout = random_layout(Random(1), **shape)
    began = time.process_time()
    moves = plan_rebalance(layout)
    planned = time.process_time()
    plan_decommission(layout, [1])
    ended = time.process_time()
    before, after = (
        [each.bytes for each in broker_loads(one).values()] for one in (layout, apply_moves(layout, moves))
    )
    mean = sum(before) / len(before)
    copied = sum(move.copied_bytes for move in moves.values()) / sum(max(each - mean, 0) for each in before)
    fullest = f"{max(before) / mean - 1:+.0%} | {max(after) / mean - 1:+.1%}"
    return f"{planned - began:.1f} s | {fullest} | {copied:.2f} × | {ended - planned:.1f} s"


if __name__ == "__main__":
    main()
