"""Runs blocking work on threads, so that one slow user, topic or subject cannot occupy every thread.

Each task has a key, such as a topic name. Only a limited number of tasks with the same key run at once. Further tasks
wait on the event loop, without a thread.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Hashable
from concurrent.futures import ThreadPoolExecutor
from contextvars import copy_context
from typing import Final

from client.errors import UnreachableError

WAIT_S: Final = 10.0


class BusyError(UnreachableError):
    """Raised when a task is not started, because it has waited too long for other tasks with the same key."""


class _Limit(asyncio.Semaphore):
    users = 0


class KeyedExecutor:
    """A thread pool that limits concurrent work per key and per user. Use it on one event loop only."""

    def __init__(self, name: str, threads_max: int, per_key: int, wait_s: float = WAIT_S) -> None:
        self._threads = ThreadPoolExecutor(threads_max, name)
        self._per_key = per_key
        self._per_user = max(threads_max // 4, per_key)
        self._wait_s = wait_s
        self._limits: dict[Hashable, _Limit] = {}

    async def run[T](self, key: Hashable, work: Callable[[], T], user: str = "") -> T:
        """Runs blocking work on a thread, and returns its result.

        If this `user` already has too much work running with the same `key`, the call waits. It also waits if the user
        occupies a quarter of all threads. Raises BusyError if the wait is too long.
        """
        return await self.admit(key, lambda: self.on_thread(work), user)

    async def admit[T](self, key: Hashable, work: Callable[[], Awaitable[T]], user: str = "") -> T:
        """Runs async work under the same limits as `run`. The work may call `on_thread`."""
        own = await self._acquire((user, key), self._per_key)
        try:
            if not user:
                return await work()
            shared = await self._acquire(user, self._per_user)
            try:
                return await work()
            finally:
                self._release(user, shared)
        finally:
            self._release((user, key), own)

    def close(self) -> None:
        self._threads.shutdown(wait=False)

    def on_thread[T](self, work: Callable[[], T]) -> asyncio.Future[T]:
        return asyncio.wrap_future(self._threads.submit(copy_context().run, work))

    async def _acquire(self, key: Hashable, count: int) -> _Limit:
        limit = self._limits.get(key) or self._limits.setdefault(key, _Limit(count))
        limit.users += 1
        try:
            async with asyncio.timeout(self._wait_s if limit.locked() else None):
                await limit.acquire()
        except BaseException as error:
            self._leave(key, limit)
            if isinstance(error, TimeoutError):
                raise BusyError(f"{count} similar requests are still in progress: try again in a moment") from None
            raise
        return limit

    def _release(self, key: Hashable, limit: _Limit) -> None:
        limit.release()
        self._leave(key, limit)

    def _leave(self, key: Hashable, limit: _Limit) -> None:
        limit.users -= 1
        if not limit.users:
            del self._limits[key]
