"""Pauses the garbage collector during large imports.

Objects created by an import live as long as the process. The collector, which runs every few hundred allocations, would
scan them repeatedly in vain, costing a tenth of a node's start time.
"""

from __future__ import annotations

import gc
from collections.abc import Iterator
from contextlib import contextmanager


@contextmanager
def without_collection() -> Iterator[None]:
    """Runs its block without the garbage collector, and then freezes all existing objects.

    This affects the whole process, so a node that is embedded in another program must not use it.
    """
    gc.disable()
    try:
        yield
    finally:
        gc.freeze()
        gc.enable()
