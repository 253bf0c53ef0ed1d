"""Keeps garbage collection (GC) pauses short, even with very many partitions.

A full collection scans all objects at once. With 10,000 partitions, that would block the event loop for 180 ms. But a
collection skips objects that have been frozen (`gc.freeze`), so this module keeps most objects frozen. Whenever Python
has collected the young objects, this module collects all unfrozen objects in a separate loop iteration. If many objects
survive, they are frozen too.

Reference counting still frees frozen objects, unless they are part of a reference cycle. To free such cycles, a
collection that includes the frozen objects runs in short steps (`gc_marking.py`):

- when memory use has doubled since the last such collection, and has grown by at least `TOO_MUCH` blocks;
- every ten minutes, if memory use has grown by 2 %.
"""

from __future__ import annotations

import asyncio
import gc
import sys
from collections.abc import Iterator
from typing import Final

from broker.environment.gc_marking import collect_in_steps

NEW: Final = 3_000
"""The garbage collector's threshold for collecting young objects.

With Python's lower default, a request for 100 partitions would trigger two collections, although requests leave almost
no garbage.
"""
NEVER: Final = 2**30
OLD: Final = 2_000
"""The maximum number of objects that may stay unfrozen after a garbage collection. If more objects survive, they are
all frozen (`gc.freeze`), so that later collections skip them. Scanning this many objects takes a millisecond or two."""
FULL_COLLECTION_S: Final = 600.0
MANY: Final = 10_000
"""If at least this many objects are unfrozen, the scheduler freezes them (`gc.freeze`) without first scanning them for
garbage. Later collections ignore frozen objects.

Scanning this many objects would take too long. It would also free little, because most of them belong to a response
that is still in use.
"""
MUCH: Final = 5_000
"""The periodic full garbage collection is skipped unless the number of allocated memory blocks has grown by more than
this. A block is usually under 100 bytes."""
TOO_MUCH: Final = 3_000_000
"""The minimum growth in allocated memory blocks that can trigger an early full garbage collection, ahead of the
periodic one."""


class GcScheduler:
    """Schedules garbage collections in place of Python's own full collections. It changes process-wide settings, so a
    node that is embedded in another program must not use it.
    """

    def __init__(self) -> None:
        self._loop = asyncio.get_running_loop()
        self._is_due = False
        self.is_collecting_all = False
        self._known = blocks_in_use()
        """The number of memory blocks in use after the last full collection."""

    def start(self) -> None:
        gc.set_threshold(NEW, NEVER, NEVER)
        gc.callbacks.append(self._on_collection)
        self._loop.call_later(FULL_COLLECTION_S, self._collect_periodically)

    def _on_collection(self, phase: str, info: dict[str, int]) -> None:
        """Asks the event loop to collect the older objects, whenever Python has collected the youngest generation.

        This method is a callback of the garbage collector, so it can run on any thread.
        """
        # The incremental collector of Python 3.14.0 to 3.14.4 reports its automatic collections as generation 1.
        if phase == "stop" and info["generation"] < 2 and not (self._is_due or self._loop.is_closed()):
            self._is_due = True
            self._loop.call_soon_threadsafe(self._collect_old)

    def _collect_old(self) -> None:
        self._is_due = False
        if self.is_collecting_all:
            return
        if count_objects() < MANY:
            gc.collect()
        if count_objects() > OLD:
            gc.freeze()
            self._collect_all_above(max(TOO_MUCH, self._known))

    def _collect_periodically(self) -> None:
        self._collect_all_above(max(MUCH, self._known // 50))
        self._loop.call_later(FULL_COLLECTION_S, self._collect_periodically)

    def _collect_all_above(self, growth: int) -> None:
        if blocks_in_use() > self._known + growth and not self.is_collecting_all:
            self.is_collecting_all = True
            self._take_step(collect_in_steps([sys.modules, self._loop, asyncio.all_tasks(self._loop)]))

    def _take_step(self, steps: Iterator[None]) -> None:
        for _ in steps:
            self._loop.call_soon(self._take_step, steps)
            return
        self.is_collecting_all = False
        self._known = blocks_in_use()


def count_objects() -> int:
    """Counts the objects that the garbage collector tracks.

    The list from `gc.get_objects` is built, counted and freed in one step that does not release the GIL. That matters
    because the list may refer to a tuple that another thread is still building. Python cannot resize a tuple that has a
    second reference. So the other thread would fail if it ran while the list exists.
    """
    return next(map(len, iter(gc.get_objects, None)))


def blocks_in_use() -> int:
    """Returns the number of allocated memory blocks. The call takes well under a millisecond.

    If the allocator does not count its blocks, returns the number of frozen objects instead.
    """
    return sys.getallocatedblocks() or gc.get_freeze_count()
