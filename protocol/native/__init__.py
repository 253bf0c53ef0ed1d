"""Loads the optional C extension as `native`. If no build matches this Python and this source code, `native` is None.

In a checkout the build may be stale or for another Python. The pure Python versions of the extension's functions are
then used, as they are on a machine without a C compiler. To read the C sources, start at `module.c`.

Besides the message codec and the fast paths that ARCHITECTURE.md lists, the extension has these parts:

- `crc.c` computes the checksums with the processor's instructions, or else with tables.
- `page_cache.c` reads from the page cache without waiting for the disk.
- `marking.c` finds the live objects in short steps. That keeps a full garbage collection from stalling the event loop
  (`broker/environment/gc_marking.py`).
- `sync_pool.c` syncs files on threads that never need the interpreter lock. Otherwise, a busy event loop would make
  each synced write wait for that lock several times.
"""

from __future__ import annotations

from typing import Final

EDITION: Final = 18
"""The version of the C extension's interface, used to detect a stale build.

Increase this number, here and in module.c, when a function of the extension is changed or added.
"""

MISSING: Final = (
    "the C extension is missing, so produce, fetch and compaction take more CPU time. To build it, install a C23 "
    "compiler and Python's headers (Debian: gcc python3-dev), and install Barnabas again"
)

__all__ = ["MISSING", "native"]

try:
    from protocol.native import _native as native

    if getattr(native, "edition", 0) != EDITION:
        native = None  # type: ignore[assignment]
except Exception:  # Besides ImportError there is SystemError, for example.
    native = None  # type: ignore[assignment]
