"""A full garbage collection in short steps.

Python's collector cannot be interrupted, and spends most of its time scanning live objects. So this module first finds
the live objects in short steps, by following references from some roots. It freezes the objects that it has found
(`gc.freeze`). The collector then scans only the remaining objects.

The program may change any object between the steps, so the search can be wrong. That is safe, because only the
collector decides what is garbage. If the search misses a live object, the collector merely has more to scan. If an
object dies after the search has found it, it stays in memory until the next collection.
"""

from __future__ import annotations

import gc
from collections.abc import Iterator
from typing import Final

from protocol.native import native

REFERENCES_PER_STEP: Final = 20_000
"""How many object references one step of the garbage collection follows while it looks for live objects. Such a step
takes about two milliseconds."""


def collect_in_steps(roots: list[object]) -> Iterator[None]:
    """Runs a full garbage collection, and yields between its steps. No other collection may run meanwhile.

    This function examines all objects, including frozen ones (`gc.freeze`). At the end it freezes the surviving
    objects, so that Python's ordinary collections skip them.

    Without Barnabas's C extension, the whole collection is a single step.
    """
    gc.disable()  # The youngest generation holds the objects found so far.
    try:
        gc.freeze()
        gc.unfreeze()  # Now all objects are old.
        if native is not None:
            seen: dict[int, bytearray] = {}
            while roots:
                native.mark_reachable(roots, seen, REFERENCES_PER_STEP)
                yield
            native.freeze_young(gc.get_objects, gc.freeze)
        gc.collect()
    finally:
        gc.freeze()
        gc.enable()
