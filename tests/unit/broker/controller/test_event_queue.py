"""Events run one at a time, each for as many loop iterations as it needs."""

from __future__ import annotations

import asyncio
import logging

import pytest

from broker.controller.event_queue import ControllerEventQueue, Steps
from broker.environment import time_slicing
from protocol.errors import ApiError, ErrorCode
from tests.support.clock import HurriedClock, ManualClock


@pytest.fixture(autouse=True)
def looks_at_each_step(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(time_slicing, "STEPS_BETWEEN_CLOCK_READS", 1)


def steps(done: list[str], name: str, count: int = 3) -> Steps[None]:
    for number in range(count):
        done.append(f"{name}{number}")
        yield


async def test_short_work_runs_at_once() -> None:
    work, done = ControllerEventQueue(ManualClock()), list[str]()
    work.add(steps(done, "a"))
    assert done == ["a0", "a1", "a2"]


async def test_long_work_yields_to_others_and_keeps_its_order() -> None:
    work, done = ControllerEventQueue(HurriedClock()), list[str]()
    work.add(steps(done, "a"))
    work.add(steps(done, "b", 1))
    assert done == ["a0"]
    while "b0" not in done:
        await asyncio.sleep(0)
        done.append("other")
    assert [each for each in done if each != "other"] == ["a0", "a1", "a2", "b0"]
    assert done[:4] == ["a0", "a1", "other", "a2"]


async def test_work_may_ask_for_more() -> None:
    work, done = ControllerEventQueue(ManualClock()), list[str]()

    def asks() -> Steps[None]:
        work.add(steps(done, "b", 1))
        yield from steps(done, "a", 2)

    work.add(asks())
    assert done == ["a0", "a1", "b0"]


async def test_dropped_work_is_given_up_and_new_work_begins_at_once() -> None:
    work, done = ControllerEventQueue(HurriedClock()), list[str]()
    for name in ("a", "b"):
        work.add(steps(done, name), lambda name=name: done.append(f"not {name}"))  # type: ignore[misc]
    work.drop()
    assert done == ["a0", "not a", "not b"]
    work.add(steps(done, "c", 1))
    for _ in range(5):
        await asyncio.sleep(0)
    assert done == ["a0", "not a", "not b", "c0"]


async def test_work_that_drops_the_queue_still_finishes() -> None:
    work, done = ControllerEventQueue(ManualClock()), list[str]()

    def drops() -> Steps[None]:
        yield
        work.add(steps(done, "b"), lambda: done.append("not b"))
        work.drop()
        done.append("end")

    work.add(drops(), lambda: done.append("not me"))
    work.add(steps(done, "c", 1))
    assert done == ["not b", "end", "c0"]


async def test_a_failure_ends_no_other_work(caplog: pytest.LogCaptureFixture) -> None:
    work, done = ControllerEventQueue(ManualClock()), list[str]()

    def fails(error: Exception) -> Steps[None]:
        yield
        raise error

    for error in (ApiError(ErrorCode.NOT_CONTROLLER), ApiError(ErrorCode.POLICY_VIOLATION), ValueError("a mistake")):
        work.add(fails(error))
    work.add(steps(done, "a", 1))
    assert done == ["a0"]
    assert [record.levelno for record in caplog.records] == [logging.WARNING, logging.ERROR]
