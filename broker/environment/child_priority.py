"""Lowers the priority of a child process of the node, so that the node comes first for CPU time and memory."""

from __future__ import annotations

import os
import signal
from contextlib import suppress
from typing import Final

MEMORY_SCORE: Final = 500
"""The `oom_score_adj` of a child process, so that the OOM killer chooses the child rather than the node."""


def lower_priority(niceness: int) -> None:
    # The node decides when this process ends, even if all processes of a service get the signal.
    for number in (signal.SIGTERM, signal.SIGINT, signal.SIGHUP):
        signal.signal(number, signal.SIG_IGN)
    os.nice(niceness)
    # With autogrouping, a nice value only counts within a session, and this process has its own session.
    with suppress(OSError), open("/proc/self/autogroup", "w", encoding="ascii") as group:
        group.write(str(niceness))
    with suppress(OSError), open("/proc/self/oom_score_adj", "w", encoding="ascii") as score:
        score.write(str(MEMORY_SCORE))
