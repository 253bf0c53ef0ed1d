"""The rate limit of a pass."""

from __future__ import annotations

import math
from collections.abc import Iterator

import pytest

from storage.compaction.throttle import Throttle


class Hours:
    """A clock that advances only during sleeps."""

    def __init__(self) -> None:
        self.now_s = 100.0

    def clock(self) -> float:
        return self.now_s

    def sleep(self, seconds: float) -> None:
        self.now_s += seconds


@pytest.fixture
def hours() -> Hours:
    return Hours()


def throttle(hours: Hours, bytes_per_second: float) -> Throttle:
    return Throttle(bytes_per_second, hours.clock, hours.sleep)


def finish(steps: Iterator[None]) -> None:
    for _ in steps:
        pass


def test_the_throttle_keeps_to_its_rate(hours: Hours) -> None:
    held = throttle(hours, 1000)
    for _ in range(10):
        finish(held.spent(5000))
    assert hours.now_s == pytest.approx(150)


def test_time_without_work_counts_for_a_second(hours: Hours) -> None:
    held = throttle(hours, 1000)
    hours.now_s += 60
    finish(held.spent(3000))
    assert hours.now_s == pytest.approx(162)


@pytest.mark.parametrize("rate", [math.inf, 1.7976931348623157e308, -1.0])
def test_without_a_rate_nothing_is_held_up(hours: Hours, rate: float) -> None:
    held = throttle(hours, rate)
    for _ in range(3):
        assert len(list(held.spent(1 << 40))) == 1
    assert hours.now_s == 100


@pytest.mark.parametrize("rate", [0.0, 1.0])
def test_a_new_rate_holds_at_once(hours: Hours, rate: float) -> None:
    held = throttle(hours, rate)
    steps = held.spent(1_000_000)
    for _ in range(50):
        next(steps)
    assert hours.now_s == pytest.approx(104.9)
    held.bytes_per_second = 1_000_000
    finish(steps)
    assert hours.now_s == pytest.approx(105.9, abs=0.11)
    held.bytes_per_second = math.inf
    finish(held.spent(1 << 40))
    held.bytes_per_second = 1000
    finish(held.spent(1000))
    assert hours.now_s == pytest.approx(106.9, abs=0.11)
