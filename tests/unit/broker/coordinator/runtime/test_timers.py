"""Timers that are due together, and may be too many for one iteration of the event loop."""

from __future__ import annotations

import asyncio

import pytest

from broker.coordinator.runtime.timers import LoopAlarms
from tests.support.clock import HurriedClock, ManualClock
from tests.support.waiting import until


async def test_alarms_that_are_due_together_are_answered_in_turn() -> None:
    alarms, told = LoopAlarms(HurriedClock()), list[str]()

    def ring(name: str) -> None:
        told.append(name)
        asyncio.get_running_loop().call_soon(told.append, "others")

    for name in ("a", "b", "c"):
        alarms.schedule(0.0, lambda name=name: ring(name))  # type: ignore[misc]
    await until(lambda: len(told) == 6)
    assert told == ["a", "others", "b", "others", "c", "others"]


async def test_an_alarm_can_be_cancelled_while_it_waits_for_its_turn() -> None:
    alarms, told = LoopAlarms(HurriedClock()), list[str]()
    alarms.schedule(0.0, lambda: second.cancel())
    second = alarms.schedule(0.0, lambda: told.append("cancelled"))
    alarms.schedule(0.0, lambda: told.append("last"))
    await until(lambda: told)
    assert told == ["last"]


async def test_an_alarm_that_fails_keeps_no_other_from_ringing() -> None:
    alarms, told = LoopAlarms(ManualClock()), list[str]()
    failures: list[object] = []
    asyncio.get_running_loop().set_exception_handler(lambda _, context: failures.append(context["exception"]))

    def fail() -> None:
        raise ValueError("a mistake")

    alarms.schedule(0.0, fail)
    alarms.schedule(0.0, lambda: told.append("other"))
    await until(lambda: told)
    assert [type(failure) for failure in failures] == [ValueError]


@pytest.mark.parametrize("delay_s", [0.0, 0.01])
async def test_an_alarm_rings_once(delay_s: float) -> None:
    clock, told = ManualClock(), list[str]()
    LoopAlarms(clock).schedule(clock.monotonic() + delay_s, lambda: told.append("now"))
    await until(lambda: told)
    await asyncio.sleep(2 * delay_s)
    assert told == ["now"]
