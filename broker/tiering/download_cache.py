"""A cache of downloads, bounded in bytes and entries, that evicts the least recently used entry.

Concurrent requests for one key share a download. The download continues even if its callers give up. So a retrying
client makes progress, however slow the store is. Failures are not cached.
"""

from __future__ import annotations

import asyncio
from collections import OrderedDict
from collections.abc import Awaitable, Callable, Hashable
from typing import Final, NamedTuple

from broker.environment.environment import Clock
from common.shielding import shield
from storage.remote.errors import StoreUnavailableError

MAX_DOWNLOADS: Final = 256
"""The maximum number of unfinished downloads, including those that are still waiting for the I/O process."""


class CacheLimits(NamedTuple):
    max_bytes: int
    max_entries: int
    max_idle_s: float


class DownloadCache[V]:
    def __init__(
        self,
        limits: CacheLimits,
        clock: Clock,
        size_of: Callable[[V], int],
        dispose: Callable[[list[V]], object] = list.clear,
    ) -> None:
        """Creates an empty cache.

        `dispose` is called with a list of evicted values, to which the cache keeps no other reference. This lets
        `dispose` free the values on another thread, if freeing them is slow.
        """
        self.limits = limits
        self.size = 0
        self.reserved_bytes = 0
        """The bytes that callers have reserved. They count against the cache's size limit."""
        self._clock = clock
        self._size_of = size_of
        self._dispose = dispose
        self._entries: OrderedDict[Hashable, tuple[V, float]] = OrderedDict()
        self._downloads: dict[Hashable, asyncio.Task[V]] = {}
        self._expiry: asyncio.TimerHandle | None = None

    @property
    def download_count(self) -> int:
        return len(self._downloads)

    def __contains__(self, key: Hashable) -> bool:
        return key in self._entries

    def cached(self, key: Hashable) -> V | None:
        entry = self._entries.get(key)
        if entry is None:
            return None
        self._entries[key] = (entry[0], self._clock.monotonic())
        self._entries.move_to_end(key)
        return entry[0]

    async def get(self, key: Hashable, download: Callable[[], Awaitable[V]]) -> V:
        value = self.cached(key)
        return value if value is not None else await shield(self._start(key, download))

    def prefetch(self, key: Hashable, download: Callable[[], Awaitable[V]]) -> None:
        if key not in self._entries:
            self._start(key, download)

    def _start(self, key: Hashable, download: Callable[[], Awaitable[V]]) -> asyncio.Task[V]:
        task = self._downloads.get(key)
        if task is None:
            if len(self._downloads) >= MAX_DOWNLOADS:
                raise StoreUnavailableError(f"{MAX_DOWNLOADS} downloads from the object store are already waiting")
            task = self._downloads[key] = asyncio.create_task(self._download(key, download))
            # Nobody may be waiting for it. The next request repeats it and gets the error.
            task.add_done_callback(lambda done: done.cancelled() or done.exception())
        return task

    async def _download(self, key: Hashable, download: Callable[[], Awaitable[V]]) -> V:
        try:
            value = await download()
        finally:
            del self._downloads[key]
        self._entries[key] = (value, self._clock.monotonic())
        self.size += self._size_of(value)
        self.trim()
        return value

    def evict(self, key: Hashable) -> None:
        if key in self._entries:
            evicted = [self._entries.pop(key)[0]]
            self.size -= self._size_of(evicted[0])
            self._dispose(evicted)

    def trim(self) -> None:
        """Evicts entries while the cache exceeds its size limits, and also evicts those that have been unused for too
        long. The most recently used entry is never evicted because of a size limit.
        """
        evicted: list[V] = []
        limits, now = self.limits, self._clock.monotonic()
        while self._entries:
            is_full = len(self._entries) > limits.max_entries or self.size + self.reserved_bytes > limits.max_bytes
            used_s = next(iter(self._entries.values()))[1]
            if not (is_full and len(self._entries) > 1) and now - used_s < limits.max_idle_s:
                break
            evicted.append(self._entries.popitem(last=False)[1][0])
            self.size -= self._size_of(evicted[-1])
        if evicted:
            self._dispose(evicted)
        if self._entries and self._expiry is None:
            self._expiry = asyncio.get_running_loop().call_later(min(max(limits.max_idle_s, 1), 60), self._expire)

    def _expire(self) -> None:
        self._expiry = None
        self.trim()

    async def close(self) -> None:
        downloads = list(self._downloads.values())
        for task in downloads:
            task.cancel()
        if downloads:
            await asyncio.wait(downloads)
        if self._expiry is not None:
            self._expiry.cancel()
        self._entries.clear()
        self.size = 0
