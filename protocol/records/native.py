"""The compiled helper; None where there is none that fits this Python and these sources.

It lies beside its source in a checkout, where it may have been built long ago, or for another Python. Then the pure
twins of its functions serve, as where there is no compiler.
"""

from __future__ import annotations

from typing import Final

EDITION: Final = 1
"""Goes up, here and in _native.c, when a function of the helper changes or is added."""

MISSING: Final = (
    "the C extension is missing, so produce, fetch and compaction take more CPU time. To build it, install a C "
    "compiler and Python's headers (Debian: gcc python3-dev), and install Barnabas again"
)

__all__ = ["MISSING", "native"]

try:
    from protocol.records import _native as native

    if getattr(native, "edition", 0) != EDITION:
        native = None  # type: ignore[assignment]
except Exception:  # Besides ImportError there is SystemError, for example.
    native = None  # type: ignore[assignment]
