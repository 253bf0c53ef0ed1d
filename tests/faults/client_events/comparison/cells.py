"""The ways in which applications differ, and the combinations of them (cells) that the comparison runs."""

from itertools import combinations, product
from random import Random
from typing import NamedTuple

from tests.faults.client_events.libraries import LIBRARIES


class Link(NamedTuple):
    round_trip_ms: int
    mbit: int = 0
    """0 for no limit."""


LINKS = {"local": Link(0), "3ms": Link(3), "50ms": Link(50), "slow": Link(50, 1)}
VALUES = {
    "library": tuple(each.name for each in LIBRARIES),
    "consumer": ("fast", "per_batch", "pausing", "bulk"),
    "joining": ("subscribe", "assign"),
    "isolation": ("read_uncommitted", "read_committed"),
    "producer": ("steady", "quiet", "bursts", "split"),
    "topic": ("plain", "compacted", "transactional"),
    "link": tuple(LINKS),
    "event": ("none", "failover"),
}
GROUP_COUNT = 4
"""The cells of a group run at once, on one cluster for each build. Over ten would overload two cores."""


class Cell(NamedTuple):
    library: str
    consumer: str = "fast"
    joining: str = "subscribe"
    isolation: str = "read_uncommitted"
    producer: str = "steady"
    topic: str = "plain"
    link: str = "local"
    event: str = "none"

    @property
    def name(self):
        """Also the name of its topic, its group and its clients."""
        return "-".join(self)

    @property
    def is_possible(self):
        return (self.library, self.joining) != ("KafkaJS", "assign")

    @property
    def pairs(self):
        return frozenset(combinations(zip(self._fields, self, strict=True), 2))


REGRESSIONS = (
    Cell("Java", consumer="per_batch", joining="assign", link="3ms"),
    Cell("KafkaJS", topic="compacted", link="slow"),
    Cell("Java", producer="quiet", topic="compacted", event="failover"),
)
"""0.7.0 was worse than 0.6.0 in these: smaller polls, a stall, and records that were lost or out of order."""
RECONNECTING = Cell("Java", consumer="pausing", joining="assign", producer="split", link="3ms")
"""Its fetches time out during its pauses. In 0.7.0, each new connection began with a small response again."""


def list_possible_cells():
    return [cell for values in product(*VALUES.values()) if (cell := Cell(*values)).is_possible]


def choose_cells():
    """Returns the cells of known regressions, and then others until each possible pair of values is in some cell."""
    chosen = [*REGRESSIONS, RECONNECTING]
    possible = list_possible_cells()
    # A sample is enough, and its fixed random order varies the values that no missing pair decides.
    candidates = {each: each.pairs for each in Random(0).sample(possible, len(possible) // 4)}
    missing = set().union(*candidates.values()).difference(*(each.pairs for each in chosen))
    while missing:
        chosen.append(max(candidates, key=lambda each: len(candidates[each] & missing)))
        missing -= chosen[-1].pairs
    return chosen


def choose_groups():
    cells = choose_cells()
    return [cells[number::GROUP_COUNT] for number in range(GROUP_COUNT)]
