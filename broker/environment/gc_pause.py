"""Pauses the garbage collector while many Python modules are imported.

Objects created by an import live as long as the process. The collector, which runs every few hundred allocations, would
scan them repeatedly in vain, costing a tenth of a node's start time.
"""

from __future__ import annotations

import gc
from collections.abc import Iterator
from contextlib import contextmanager


@contextmanager
def without_collection() -> Iterator[None]:
    """A context manager that disables the garbage collector for its block. Afterwards it freezes all existing objects
    (`gc.freeze`), so that later collections skip them.

    This affects the whole process, so a node that is embedded in another program must not use it.
    """
    gc.disable()
    try:
        yield
    finally:
        gc.freeze()
        gc.enable()
