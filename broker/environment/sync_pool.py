"""Syncs open files on threads of the C extension, which never take the interpreter lock.

A Python thread would have to wait for that lock twice per sync. On a busy node, these waits would delay the slowest
writes more than the disk does.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable
from itertools import count
from typing import Final

from protocol.native import native as _native

logger = logging.getLogger(__name__)


HAS_SYNC_POOL: Final = hasattr(_native, "new_sync_pool")
"""Whether `SyncPool` is available, which needs the C extension and Linux."""


class SyncPool[T]:
    """A pool of native threads that sync files. Syncs start in order, and run in parallel up to `threads_max`."""

    def __init__(self, threads_max: int, on_synced: Callable[[T, int, float], None]) -> None:
        """Creates the pool. Raises OSError if the process has no descriptor or thread left.

        After each sync, the pool calls `on_synced(owner, errno, duration)`. `owner` is the object that was passed to
        `start`, and `errno` is 0 on success.
        """
        self._loop = asyncio.get_running_loop()
        self._pool, self._event = _native.new_sync_pool(threads_max)
        self._on_synced = on_synced
        self._tokens = count()
        self._owners: dict[int, T] = {}
        self._is_idle = asyncio.Event()
        self._loop.add_reader(self._event, self._take_results)

    def start(self, descriptor: int, owner: T) -> None:
        """Starts syncing a file. `owner` must keep the descriptor open until the pool calls `on_synced` with that
        owner."""
        token = next(self._tokens)
        _native.start_sync(self._pool, descriptor, token)
        self._owners[token] = owner

    def oldest_s(self) -> float:
        """Returns the duration so far of the longest-running sync, in seconds.

        Time that the sync spent waiting for a free thread is not counted.
        """
        return _native.oldest_sync_s(self._pool)

    @property
    def is_busy(self) -> bool:
        return bool(self._owners)

    async def wait_until_idle(self) -> None:
        while self._owners:
            self._is_idle.clear()
            await self._is_idle.wait()

    def close(self) -> None:
        """Closes an idle pool. The threads end when the last reference to the pool is dropped."""
        assert not self._owners
        self._loop.remove_reader(self._event)

    def _take_results(self) -> None:
        for token, code, duration_s in _native.take_syncs(self._pool):
            try:
                self._on_synced(self._owners.pop(token), code, duration_s)
            except Exception:  # The other results exist only in this list.
                logger.exception("the result of a sync could not be applied")
        if not self._owners:
            self._is_idle.set()
