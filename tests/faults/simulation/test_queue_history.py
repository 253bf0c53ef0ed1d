"""The history of a queue notices each broken rule, and passes the cases that only look like one."""

from __future__ import annotations

from collections.abc import Callable, Sequence

import pytest

from tests.faults.simulation.queue_history import QueueHistory, Verdict

pytestmark = pytest.mark.extended

LOCK_S = 10.0
Event = Callable[[QueueHistory], None]


def gets(worker: str, epoch: int, now_s: float) -> Event:
    return lambda history: history.handed_out(worker, epoch, epoch, 0, [7], now_s)


def accepts(worker: str, now_s: float) -> Event:
    return lambda history: history.confirmed(worker, 0, [(7, Verdict.ACCEPT)], now_s)


def stored(epoch: int) -> Event:
    return lambda history: history.end_stored(epoch, 0, [7])


@pytest.mark.parametrize(
    ("events", "words"),
    [
        ([gets("a", 0, 0), gets("b", 0, LOCK_S)], None),
        ([gets("a", 0, 0), gets("b", 0, 1)], "within the lock of a"),
        ([gets("a", 0, 0), gets("b", 1, 1)], None),
        ([gets("a", 0, 0), accepts("a", 1), gets("b", 0, LOCK_S)], "which is finished"),
        ([gets("a", 0, 0), stored(0), gets("b", 1, 1)], "which epoch 0 ends"),
        ([gets("a", 0, 0), gets("b", 1, 1), stored(0)], "which epoch 0 ends"),
        ([gets("b", 1, 0), stored(1), gets("a", 0, 1)], None),  # A deposed leader may not know it yet.
    ],
)
def test_violations_are_detected_and_valid_histories_pass(events: Sequence[Event], words: str | None) -> None:
    violations: list[str] = []
    history = QueueHistory(violations.append, LOCK_S)
    for event in events:
        event(history)
    assert [words in each for each in violations] == [True] if words else violations == []
