"""A result that is passed on synchronously, in the call that sets it."""

from __future__ import annotations

import asyncio
import gc
from typing import Any

import pytest

from broker.environment.deferred import Deferred, then


def watched(deferred: Deferred[Any]) -> list[Deferred[Any]]:
    told: list[Deferred[Any]] = []
    deferred.add_done_callback(told.append)
    return told


def test_callbacks_get_the_result_at_once_and_in_order() -> None:
    deferred: Deferred[int] = Deferred()
    told: list[str] = []
    deferred.add_done_callback(lambda done: told.append(f"first {done.result()}"))
    deferred.add_done_callback(lambda done: told.append(f"second {done.result()}"))
    assert not deferred.done()
    deferred.set_result(1)
    assert told == ["first 1", "second 1"]
    deferred.add_done_callback(lambda done: told.append(f"late {done.result()}"))
    assert told[2:] == ["late 1"]


def test_a_result_can_be_transformed() -> None:
    deferred: Deferred[int] = Deferred()
    told = watched(deferred.map(lambda number: number + 1))
    deferred.set_result(1)
    assert [each.result() for each in told] == [2]


def test_a_failed_transformation_becomes_the_exception() -> None:
    deferred: Deferred[int] = Deferred()
    told = watched(deferred.map(lambda number: 1 // number))
    deferred.set_result(0)
    assert isinstance(told[0].exception(), ZeroDivisionError)
    with pytest.raises(ZeroDivisionError):
        deferred.result()


def test_the_first_result_that_is_given_counts() -> None:
    answered: Deferred[int] = Deferred()
    given_up: Deferred[int] = Deferred()
    given_up.cancel()
    for number in (1, 2):
        answered.give(number)
        given_up.give(number)
    assert answered.result() == 1
    assert given_up.cancelled()


def test_cancelling_counts_once() -> None:
    deferred: Deferred[int] = Deferred()
    told = watched(deferred)
    assert deferred.cancel()
    assert not deferred.cancel()
    assert [each.cancelled() for each in told] == [True]


def test_a_callback_that_fails_keeps_nothing_from_the_others(caplog: pytest.LogCaptureFixture) -> None:
    deferred: Deferred[int] = Deferred()
    deferred.add_done_callback(lambda done: 1 // 0)
    told = watched(deferred)
    deferred.set_result(1)
    assert told == [deferred]
    assert "a callback has failed" in caplog.text


async def test_a_deferred_can_be_awaited() -> None:
    good: Deferred[int] = Deferred()
    bad: Deferred[int] = Deferred()
    futures = good.as_future(), bad.as_future()
    good.set_result(1)
    bad.set_exception(ValueError())
    assert await futures[0] == 1
    with pytest.raises(ValueError):
        await futures[1]


async def test_cancellation_propagates_between_a_deferred_and_its_awaiter() -> None:
    given_up: Deferred[int] = Deferred()
    given_up.as_future().cancel()
    await asyncio.sleep(0)
    assert given_up.cancelled()
    cancelled: Deferred[int] = Deferred()
    future = cancelled.as_future()
    cancelled.cancel()
    assert future.cancelled()


async def test_cancelling_gathered_results_logs_nothing() -> None:
    """As DeleteRecords does when its client leaves: asyncio logs exceptions that nobody asked for."""
    loop = asyncio.get_running_loop()
    logged: list[dict[str, Any]] = []
    loop.set_exception_handler(lambda _, context: logged.append(context))
    waiting: asyncio.Future[None] = loop.create_future()
    result = then(asyncio.gather(waiting), len)
    result.cancel()
    for _ in range(5):  # from future to future, a turn each
        await asyncio.sleep(0)
    assert waiting.cancelled()
    del result, waiting
    gc.collect()
    assert logged == []
