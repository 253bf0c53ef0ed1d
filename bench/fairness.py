"""The conditions for publishing a figure: the machine is idle, and Apache Kafka has stopped improving."""

from __future__ import annotations

import sys
from collections.abc import Sequence
from statistics import median
from typing import Final

import psutil

COMPILER_SHARE_MAX: Final = 0.08
"""A JVM is still warming up if its compilers use more than this share of a core."""
IMPROVEMENT_MAX: Final = 0.05
ROUNDS_COMPARED_MIN: Final = 3
BUSY_CORES_MAX: Final = 0.3
IDLE_WAIT_MAX_S: Final = 300


def has_stopped_improving(costs: Sequence[float], rounds: int = ROUNDS_COMPARED_MIN) -> bool:
    """Whether the last `rounds` are hardly cheaper than as many before them."""
    rounds = max(rounds, ROUNDS_COMPARED_MIN)
    last, before = costs[-rounds:], costs[-2 * rounds : -rounds]
    return len(before) >= ROUNDS_COMPARED_MIN and median(last) >= (1 - IMPROVEMENT_MAX) * median(before)


def wait_until_idle() -> None:
    """Returns after a second in which the machine did next to nothing, or ends the program."""
    for second in range(IDLE_WAIT_MAX_S):
        busy_cores = sum(psutil.cpu_percent(interval=1, percpu=True)) / 100
        if busy_cores <= BUSY_CORES_MAX:
            return
        if second % 30 == 2:
            sys.stderr.write(f"waiting for an idle machine: {busy_cores:.1f} cores are busy\n")
    sys.exit(f"the machine was not idle within {IDLE_WAIT_MAX_S} s; without --write, the benchmark runs anyway")
