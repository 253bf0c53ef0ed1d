"""Garbage collection in short turns, also where there are very many partitions.

Python's collector looks from time to time at everything that has become old, at a stretch: 10,000 partitions hold the
loop up for 180 ms. So each time when it has looked at what is new, what that has left is looked at once more here, in a
turn of its own, and what there is much of is left alone from then on. Most of it goes by itself when nobody refers to
it any more. What refers to itself in a circle would stay, so there is a look at everything once more memory is in use
than that can explain: when it has doubled, or, at most every ten minutes, grown by 2%.
"""

from __future__ import annotations

import asyncio
import gc
import sys
from typing import Final

NEW: Final = 3_000
"""How many new objects there are until the collector looks at them. By default it does so twice in a request for 100
partitions, and requests leave next to no garbage."""
NEVER: Final = 2**30
OLD: Final = 2_000
"""How many old objects are looked at again. That takes a millisecond or two."""
FULL_LOOK_S: Final = 600.0
MANY: Final = 10_000
"""More new objects are left alone at once. To look at them takes too long, and most belong to an answer under way."""
MUCH: Final = 5_000
"""So many more blocks of memory are worth a periodic collection. Most blocks have fewer than 100 bytes."""
TOO_MUCH: Final = 3_000_000
"""So many more are worth a look at any time."""


class GcScheduler:
    """What the owner of the process has in place of Python's own collection of old objects, as long as the loop
    runs."""

    def __init__(self) -> None:
        self._loop = asyncio.get_running_loop()
        self._is_due = False
        self._known = blocks_in_use()
        """How much memory was in use after the last look at everything."""

    def start(self) -> None:
        gc.set_threshold(NEW, NEVER, NEVER)
        gc.callbacks.append(self._on_collection)
        self._loop.call_later(FULL_LOOK_S, self._look_periodically)

    def _on_collection(self, phase: str, info: dict[str, int]) -> None:
        """Is called in the middle of anything, and on any thread."""
        if phase == "stop" and info["generation"] == 0 and not (self._is_due or self._loop.is_closed()):
            self._is_due = True
            self._loop.call_soon_threadsafe(self._look_at_old)

    def _look_at_old(self) -> None:
        self._is_due = False
        if count_objects() < MANY:
            gc.collect()
        if count_objects() > OLD:
            gc.freeze()
            self._look_at_all_above(max(TOO_MUCH, self._known))

    def _look_periodically(self) -> None:
        self._look_at_all_above(max(MUCH, self._known // 50))
        self._loop.call_later(FULL_LOOK_S, self._look_periodically)

    def _look_at_all_above(self, growth: int) -> None:
        if blocks_in_use() > self._known + growth:
            gc.unfreeze()
            gc.collect()
            gc.freeze()
            self._known = blocks_in_use()


def count_objects() -> int:
    """Counts the objects that the collector looks at, in one call, so no other thread runs while their list exists.

    The list refers to tuples that other threads are still building, and Python fails to resize such a tuple."""
    return next(map(len, iter(gc.get_objects, None)))


def blocks_in_use() -> int:
    """Counts blocks of memory in a fraction of a millisecond. An allocator that does not know them is asked for objects
    that are left alone."""
    return sys.getallocatedblocks() or gc.get_freeze_count()
