"""The table of scenarios, and the loop in which the servers take turns."""

from __future__ import annotations

import sys
import tempfile
from collections.abc import Callable, Mapping
from contextlib import ExitStack, closing
from pathlib import Path
from typing import Final, NamedTuple

from bench.operations.features import group, queue, tiered
from bench.operations.replicas import absence, replica
from bench.operations.single_node import compaction, recovery, restarts, topics
from bench.operations.subject import Subject, Turns
from bench.peers import Checkouts

Rows = dict[str, dict[str, list[float]]]
"""By row and by server: the seconds of each round."""


class Scenario(NamedTuple):
    run: Callable[[Subject], Turns]
    warm_up: int
    """The rounds that do not count. A JVM that is started in each round does not get faster."""
    is_short: bool = False
    """Whether `bench.release` runs it."""


SCENARIOS: Final[Mapping[str, Scenario]] = {
    each.run.__name__: each
    for each in (
        Scenario(topics, warm_up=2, is_short=True),
        Scenario(restarts, warm_up=0, is_short=True),
        Scenario(recovery, warm_up=0, is_short=True),
        Scenario(compaction, warm_up=1, is_short=True),
        Scenario(replica, warm_up=4, is_short=True),
        Scenario(absence, warm_up=1, is_short=True),
        Scenario(queue, warm_up=3),
        Scenario(group, warm_up=0),  # `bench.groups` has its own warm-up.
        Scenario(tiered, warm_up=2),
    )
}


def measure(scenario: Scenario, checkouts: Checkouts, rounds: int, scale: float, parent: Path | None = None) -> Rows:
    rows: Rows = {}
    with tempfile.TemporaryDirectory(prefix="barnabas-operations-", dir=parent) as directory, ExitStack() as stack:
        turns = {}
        for server, checkout in checkouts.items():
            subject = Subject(Path(directory, server).resolve(), checkout, scale, scenario.warm_up + rounds)
            turns[server] = stack.enter_context(closing(scenario.run(subject)))
        order = list(turns)
        for number in range(-scenario.warm_up, rounds):
            for server in order:
                for row, seconds in next(turns[server]).items():
                    sys.stderr.write(f"{'warm-up' if number < 0 else number + 1}, {server}: {row}: {seconds:.3f} s\n")
                    if number >= 0:
                        rows.setdefault(row, {each: [] for each in turns})[server].append(round(seconds, 4))
            order.append(order.pop(0))
    return rows
