"""An expensive page that is built one at a time and shared by concurrent requests.

The next build is delayed so that building takes at most a fifth of the time.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from typing import Final

from broker.environment.environment import Clock, Executor
from broker.web.http import Blocks

SHARE_OF_TIME: Final = 5
"""Building takes at most 1/n of the time."""

Make = Callable[[], Awaitable[tuple[list[bytes], float]]]
"""Returns a page in blocks, and the event loop time spent on it."""


class SharedPage:
    def __init__(self, make: Make, clock: Clock, executor: Executor) -> None:
        self._make = make
        self._clock = clock
        self._executor = executor
        self._page: asyncio.Task[Blocks] | None = None
        """The build in progress. Only its waiters keep the finished page."""
        self._next_page_s = 0.0
        self.waiting = 0

    async def get(self) -> Blocks:
        if self._page is None:
            self._page = asyncio.get_running_loop().create_task(self._make_next(), name="page")
        self.waiting += 1
        try:
            return await asyncio.shield(self._page)
        finally:
            self.waiting -= 1

    def close(self) -> None:
        if self._page is not None:
            self._page.cancel()

    async def _make_next(self) -> Blocks:
        try:
            await asyncio.sleep(max(0.0, self._next_page_s - self._clock.monotonic()))
            blocks, worked_s = await self._make()
            self._next_page_s = self._clock.monotonic() + worked_s * (SHARE_OF_TIME - 1)
            return Blocks(blocks, self._executor)
        finally:
            self._page = None
