"""A semaphore whose size may change at run time. Waiters acquire it in order of arrival."""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Callable


class ConcurrencyLimit:
    def __init__(self, size: Callable[[], int]) -> None:
        self.size = size
        self._entered = 0
        self._waiters: deque[asyncio.Future[None]] = deque()

    async def __aenter__(self) -> None:
        waiter = asyncio.get_running_loop().create_future()
        self._waiters.append(waiter)
        self._admit()
        try:
            await waiter
        except asyncio.CancelledError:
            if not waiter.cancelled():
                await self.__aexit__()
            raise

    async def __aexit__(self, *_: object) -> None:
        self._entered -= 1
        self._admit()

    def _admit(self) -> None:
        while self._waiters and self._entered < self.size():
            waiter = self._waiters.popleft()
            if not waiter.done():
                self._entered += 1
                waiter.set_result(None)
