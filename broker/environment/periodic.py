"""The scheduler for a node's periodic jobs. Each job has its own interval, and its runs never overlap.

A failed run is logged and does not stop the job. An interval of 0 or less means a single run. Counterpart:
KafkaScheduler.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable
from typing import Final

logger = logging.getLogger(__name__)

INTERVAL_MAX_S: Final = 86_400.0
"""The longest interval of a periodic job. A setting can ask for up to 2^63 ms, so a longer interval is reduced to this
value."""

Job = Callable[[], Awaitable[None] | None]


class PeriodicJobs:
    def __init__(self) -> None:
        self._tasks: list[asyncio.Task[None]] = []

    def start(self, name: str, interval_s: float, job: Job, *, delay_s: float | None = None) -> None:
        """Runs the job periodically. The first run is after `delay_s`, or by default after one interval."""
        interval_s = min(interval_s, INTERVAL_MAX_S)
        first_s = max(interval_s, 0.0) if delay_s is None else min(delay_s, INTERVAL_MAX_S)
        self._tasks.append(asyncio.get_running_loop().create_task(_repeat(name, first_s, interval_s, job), name=name))

    async def stop(self) -> None:
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)
        self._tasks.clear()


async def _repeat(name: str, first_s: float, interval_s: float, job: Job) -> None:
    delay_s = first_s
    while True:
        await asyncio.sleep(delay_s)
        delay_s = interval_s
        try:
            waiting = job()
            if waiting is not None:
                await waiting
        except Exception:
            logger.exception("the periodic job %s failed", name)
        if interval_s <= 0:
            return
