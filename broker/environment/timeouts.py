"""Timeouts that rarely expire, with one timer of the event loop for each duration instead of one for each request.

Waiters with the same duration expire in the order of their arrival, so a dictionary keeps them sorted.
"""

from __future__ import annotations

import asyncio
from itertools import takewhile
from typing import Final, Protocol, TypeAlias

CHECK_INTERVAL_S: Final = 1.0
"""Clients choose the durations, so an empty queue must not stay for the whole of its own."""
RESOLUTION_S: Final = 0.0005
"""uvloop rounds timers to milliseconds."""


class Expiring(Protocol):
    def expire(self) -> None: ...


Deadlines: TypeAlias = dict[Expiring, float]


class Timeouts:
    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self._loop = loop
        self._queues: dict[int, Deadlines] = {}

    def add(self, waiter: Expiring, timeout_ms: int) -> Deadlines:
        """Returns the waiter's queue. Removing it from there cancels the timeout."""
        queue = self._queues.get(timeout_ms)
        if queue is None:
            queue = self._queues[timeout_ms] = {}
            self._set_timer(timeout_ms, timeout_ms / 1000)
        queue[waiter] = self._loop.time() + timeout_ms / 1000
        return queue

    def _set_timer(self, timeout_ms: int, delay_s: float) -> None:
        self._loop.call_later(min(max(delay_s, 0), CHECK_INTERVAL_S), self._expire, timeout_ms)

    def _expire(self, timeout_ms: int) -> None:
        queue, now_s = self._queues[timeout_ms], self._loop.time()
        try:
            for waiter in list(takewhile(lambda each: queue[each] <= now_s + RESOLUTION_S, queue)):
                if queue.pop(waiter, None) is not None:
                    waiter.expire()
        finally:
            if queue:
                self._set_timer(timeout_ms, next(iter(queue.values())) - now_s)
            else:
                del self._queues[timeout_ms]
