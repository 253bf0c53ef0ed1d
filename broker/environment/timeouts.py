"""Cheap timeouts for requests that rarely time out. All timeouts with the same duration share one timer of the event
loop.

Timeouts with the same duration expire in the order in which they were started. So a dictionary, which keeps the order
of insertion, has them sorted by deadline.

Waking an idle process for a single timeout takes more CPU time than handling that timeout, because the CPU caches are
cold. Some timeouts do expire often, such as those of long polls. These can be delayed a little, so that one wakeup
handles several of them.
"""

from __future__ import annotations

import asyncio
from itertools import islice, takewhile
from typing import Final, Protocol

CHECK_INTERVAL_S: Final = 1.0
"""The longest time between two checks of a timeout queue.

There is one queue for each timeout duration. Clients choose the durations, so there can be many queues. A queue is
removed when a check finds it empty. Without regular checks, an empty queue for one-hour timeouts could stay in memory
for an hour.
"""
RESOLUTION_S: Final = 0.0005
"""A timeout may expire this much too early. The tolerance is needed because uvloop rounds timers to milliseconds."""
DELAY_SHARE_MAX: Final = 0.1
"""How late a timeout may expire, as a fraction of its duration. Timeouts are delayed so that several can expire
together."""
GROUP_SIZE_MAX: Final = 32
"""The maximum number of timeouts that are delayed so that they expire together. Expiring more at once would save little
extra CPU time, and would delay other requests.
"""


class Expiring(Protocol):
    def expire(self) -> None: ...


type Deadlines = dict[Expiring, float]


class Timeouts:
    def __init__(self, loop: asyncio.AbstractEventLoop, delay_max_s: float = 0.0) -> None:
        """Creates the timeout queues. A timeout may be delayed by up to `delay_max_s`, so that it expires together with
        later timeouts.
        """
        self._loop = loop
        self._delay_max_s = delay_max_s
        self._queues: dict[int, Deadlines] = {}

    def add(self, waiter: Expiring, timeout_ms: int) -> Deadlines:
        """Starts a timeout for the waiter, and returns the queue that holds it. To cancel the timeout, remove the
        waiter from that queue.
        """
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
                self._set_timer(timeout_ms, self._next_expiry_s(queue, timeout_ms) - now_s)
            else:
                del self._queues[timeout_ms]

    def _next_expiry_s(self, queue: Deadlines, timeout_ms: int) -> float:
        """Returns when the queue's timer should fire.

        That is the first deadline, delayed a little if more timeouts can then expire together. For example, with
        deadlines at 100, 103 and 120 ms and an allowed delay of 10 ms, the timer fires at 103 ms.
        """
        expiry_s = next(iter(queue.values()))
        latest_s = expiry_s + min(self._delay_max_s, timeout_ms / 1000 * DELAY_SHARE_MAX)
        for deadline_s in islice(queue.values(), GROUP_SIZE_MAX):
            if deadline_s > latest_s:
                break
            expiry_s = deadline_s
        return expiry_s
