"""Adds concurrency and retries to the object store requests of command-line tools. Simulation tests use neither
feature.
"""

from __future__ import annotations

import ctypes
import time
from collections import deque
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import suppress
from typing import Any, Final

from config.backup_secret import BackupSecret
from protocol.wire import Buffer
from storage.backup.opening import open_backup
from storage.files import Files
from storage.remote.errors import StoreError
from storage.remote.location import StoreLocation
from storage.remote.object_store import ObjectInfo, ObjectStore
from storage.remote.opening import open_store

CONCURRENT_REQUESTS: Final = 8
RETRY_PAUSES_S: Final = (0.2, 1.0, 3.0)
_M_MMAP_THRESHOLD: Final = -3


def concurrent_map[T](function: Callable[[Any], T], items: Iterable[Any], /) -> Iterator[T]:
    """Like `map`, but computes the next few results in advance, on threads.

    Only a few items are in progress at a time, so memory use does not grow with the number of items.
    """
    pending: deque[Future[T]] = deque()
    executor = ThreadPoolExecutor(CONCURRENT_REQUESTS, "restore")
    try:
        for item in items:
            pending.append(executor.submit(function, item))
            if len(pending) >= CONCURRENT_REQUESTS:
                yield pending.popleft().result()
        while pending:
            yield pending.popleft().result()
    finally:
        executor.shutdown(wait=False, cancel_futures=True)


def release_large_buffers_at_once() -> None:
    """Tells glibc to return large freed buffers to the operating system immediately.

    Otherwise each thread keeps its freed buffers, which doubles the memory use of a long download. The setting lasts
    until the process exits, so a node must not call this.
    """
    with suppress(OSError, AttributeError):
        ctypes.CDLL(None).mallopt(_M_MMAP_THRESHOLD, 1 << 20)


def open_retrying_store(location: StoreLocation, files: Files | None = None) -> ObjectStore:
    return RetryingStore(open_store(location, files))


def open_retrying_backup(location: StoreLocation, secret: BackupSecret | None) -> ObjectStore:
    return open_backup(open_retrying_store(location), secret)


class RetryingStore:
    """Wraps an object store, and retries read, create and copy requests after transient errors.

    A `create` may succeed in the store although its response is lost. The retry then raises ObjectExistsError for the
    caller's own object.
    """

    def __init__(self, store: ObjectStore, sleep: Callable[[float], None] = time.sleep) -> None:
        self._store = store
        self._sleep = sleep

    def put(self, key: str, parts: Iterable[Buffer]) -> int:
        return self._store.put(key, parts)  # The parts can be read only once.

    def create(self, key: str, data: Buffer) -> None:
        self._retry(lambda: self._store.create(key, data))

    def get(self, key: str) -> bytes:
        return self._retry(lambda: self._store.get(key))

    def get_range(self, key: str, position: int, size: int) -> Buffer:
        return self._retry(lambda: self._store.get_range(key, position, size))

    def get_at_most(self, key: str, position: int, size: int) -> Buffer:
        return self._retry(lambda: self._store.get_at_most(key, position, size))

    def list(self, prefix: str = "", start_after: str = "") -> Iterator[ObjectInfo]:
        return iter(self._retry(lambda: tuple(self._store.list(prefix, start_after))))

    def delete(self, keys: Iterable[str]) -> None:
        self._store.delete(keys)

    def copy(self, source: str, target: str) -> None:
        self._retry(lambda: self._store.copy(source, target))

    def _retry[T](self, request: Callable[[], T]) -> T:
        for pause_s in RETRY_PAUSES_S:
            try:
                return request()
            except StoreError as error:
                if not error.retriable:
                    raise
            self._sleep(pause_s)
        return request()
