"""Runs blocking reads on several threads, so that their round trips overlap."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from typing import Final

READS_AT_ONCE: Final = 16


def read_ahead[K, T](read: Callable[[K], T], keys: Iterable[K], at_once: int = READS_AT_ONCE) -> Iterator[T]:
    """Yields `read(key)` for each key in order, while up to `at_once` reads run on threads.

    It keeps at most `at_once` results in memory. `Executor.map` with `buffersize` does too, but starts the next read
    before it looks at a result. Here, a read that fails starts no other in its place.
    """
    if at_once == 1:
        yield from map(read, keys)
        return
    running: deque[Future[T]] = deque()
    with ThreadPoolExecutor(at_once) as pool:
        for key in keys:
            running.append(pool.submit(read, key))
            if len(running) == at_once:
                yield running.popleft().result()
        while running:
            yield running.popleft().result()
