"""The checks detect missing, duplicated and reordered records."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence

import pytest

from tests.kafka.ecosystem.checks import check_counts, check_numbers, check_pairs
from tests.kafka.ecosystem.queue_worker import ACCEPT, RELEASE
from tests.kafka.ecosystem.queues import Delivery, check_queue
from tests.support.librdkafka import Read

pytestmark = pytest.mark.extended


def counts(*numbers: int) -> list[Read]:
    return [Read(0, offset, b"word", number.to_bytes(8, "big")) for offset, number in enumerate(numbers)]


def values(*texts: str) -> list[Read]:
    return [Read(0, offset, None, text.encode()) for offset, text in enumerate(texts)]


def test_correct_output_passes() -> None:
    check_counts(counts(1, 2, 3), {"word": 3})
    check_pairs(values("b", "a", "a"), Counter(a=2, b=1))
    check_numbers(values("x 0", "y 0", "x 1"), {"x": range(2), "y": range(1)})


@pytest.mark.parametrize("numbers", [(1, 2), (1, 2, 2, 3), (1, 3, 2), (1, 2, 3, 4), ()])
def test_wrong_counts_are_detected(numbers: Sequence[int]) -> None:
    with pytest.raises(AssertionError):
        check_counts(counts(*numbers), {"word": 3})


@pytest.mark.parametrize("found", [("a", "b"), ("a", "a", "a", "b"), ("a", "a"), ("a", "a", "b", "c")])
def test_wrong_pairs_are_detected(found: Sequence[str]) -> None:
    with pytest.raises(AssertionError):
        check_pairs(values(*found), Counter(a=2, b=1))


@pytest.mark.parametrize("found", [("x 0",), ("x 0", "x 0", "x 1"), ("x 1", "x 0"), ("x 0", "x 1", "y 0")])
def test_wrong_numbers_are_detected(found: Sequence[str]) -> None:
    with pytest.raises(AssertionError):
        check_numbers(values(*found), {"x": range(2)})


def delivered(job: int, verdict: int, got_s: float) -> Delivery:
    return Delivery(True, job, verdict, got_s, got_s, got_s + 1)


@pytest.mark.parametrize(
    ("deliveries", "set_aside", "problem"),
    [
        ([delivered(0, RELEASE, 0)], set(), "lost"),
        ([delivered(0, RELEASE, 0)], {0}, "other jobs are set aside"),
        ([delivered(0, RELEASE, 0), delivered(0, ACCEPT, 0.5)], set(), "at once"),
        ([delivered(0, ACCEPT, 0), delivered(0, ACCEPT, 2)], set(), "after its end"),
    ],
)
def test_a_queue_that_breaks_a_promise_is_noticed(
    deliveries: list[Delivery], set_aside: set[int], problem: str
) -> None:
    check_queue(1, [delivered(0, RELEASE, 0), delivered(0, ACCEPT, 2)], set())
    with pytest.raises(AssertionError, match=problem):
        check_queue(1, deliveries, set_aside)
