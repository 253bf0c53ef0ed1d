"""A work queue for many partitions. It runs one step of work for each partition in turn (round robin), with limited
concurrency.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable, Hashable

logger = logging.getLogger(__name__)


class WorkQueue[K: Hashable]:
    def __init__(self, name: str, step: Callable[[K], Awaitable[bool]], concurrency: Callable[[], int]) -> None:
        """Creates an empty queue. `step` does some work for a queued item, and returns whether that item needs another
        step.
        """
        self._name = name
        self._step = step
        self._concurrency = concurrency
        self._waiting: dict[K, None] = {}
        self._running: dict[K, asyncio.Task[None]] = {}
        self._is_closed = False

    def add(self, key: K) -> None:
        if key not in self._running:
            self._waiting[key] = None
            self._start_steps()

    @property
    def idle_ratio(self) -> float:
        return max(0.0, 1 - len(self._running) / self._concurrency())

    def _start_steps(self) -> None:
        while self._waiting and not self._is_closed and len(self._running) < self._concurrency():
            key = next(iter(self._waiting))
            del self._waiting[key]
            assert key not in self._running, "a key has one step at a time"
            self._running[key] = asyncio.get_running_loop().create_task(self._run(key), name=self._name)

    async def _run(self, key: K) -> None:
        has_more = False
        try:
            has_more = await self._step(key)
        except Exception:
            logger.exception("%s failed, and is tried again in the next round", self._name)
        del self._running[key]
        if has_more:
            self._waiting[key] = None
        self._start_steps()

    async def close(self) -> None:
        self._waiting.clear()
        self._is_closed = True
        tasks = list(self._running.values())
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
