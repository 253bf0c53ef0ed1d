"""Imports of much at once, without the garbage collector in between.

What an import makes stays as long as the process. The collector, which runs every few hundred new objects, would look
for garbage there over and over and find none: that is a tenth of the time a node takes to start.
"""

from __future__ import annotations

import gc
from collections.abc import Iterator
from contextlib import contextmanager


@contextmanager
def without_collection() -> Iterator[None]:
    """Runs its block without the garbage collector, which never looks at anything that exists at the end.

    Only the owner of the process may use it."""
    gc.disable()
    try:
        yield
    finally:
        gc.freeze()
        gc.enable()
