"""Timeouts that share a timer expire at their own deadlines, unless they are cancelled."""

import asyncio

import pytest

from broker.environment.timeouts import Timeouts
from tests.support.waiting import until


class Waiter:
    def __init__(self):
        self.began_s, self.waited_s = asyncio.get_running_loop().time(), None

    def expire(self):
        assert self.waited_s is None
        self.waited_s = asyncio.get_running_loop().time() - self.began_s


async def test_each_waiter_gets_its_whole_time_and_no_queue_stays(monkeypatch):
    monkeypatch.setattr("broker.environment.timeouts.CHECK_INTERVAL_S", 0.01)
    timeouts, cancelled = Timeouts(asyncio.get_running_loop()), Waiter()
    for timeout_ms in 30, 2**31 - 1:
        del timeouts.add(cancelled, timeout_ms)[cancelled]
    timeouts.add(first := Waiter(), 30)
    await asyncio.sleep(0.015)
    timeouts.add(second := Waiter(), 30)
    await until(lambda: not timeouts._queues)
    assert min(first.waited_s, second.waited_s) > 0.029 and cancelled.waited_s is None


async def expire_all(timeout_ms, pauses_s):
    """Adds a waiter after each pause. Returns their delays, and how often the loop had to wake up for them."""
    timeouts, waiters = Timeouts(asyncio.get_running_loop(), delay_max_s=0.045), []
    for pause_s in pauses_s:
        await asyncio.sleep(pause_s)
        waiters.append(Waiter())
        timeouts.add(waiters[-1], timeout_ms)
    await until(lambda: not timeouts._queues)
    wakeups = {round(each.began_s + each.waited_s, 4) for each in waiters}
    return [round(each.waited_s - timeout_ms / 1000, 4) for each in waiters], len(wakeups)


@pytest.mark.virtual_time
@pytest.mark.parametrize(("timeout_ms", "delay_max_s"), [(500, 0.045), (5000, 0.045), (100, 0.01)])
async def test_waiters_expire_in_groups_late_but_never_early(timeout_ms, delay_max_s):
    delays_s, wakeups = await expire_all(timeout_ms, [0.002] * 500)
    assert min(delays_s) >= 0 and max(delays_s) <= delay_max_s
    assert wakeups <= 1 / delay_max_s + 2


@pytest.mark.virtual_time
async def test_a_waiter_that_is_alone_is_not_delayed():
    assert await expire_all(500, [0.1] * 10) == ([0] * 10, 10)
