"""Timeouts that share a timer expire at their own deadlines, unless they are cancelled."""

import asyncio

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
