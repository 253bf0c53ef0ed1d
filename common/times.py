"""Reads the wall clock, and formats timestamps."""

from __future__ import annotations

import time
from datetime import UTC, datetime
from functools import lru_cache


def now_ms() -> int:
    """Returns the milliseconds since 1970. The node uses the clock of its environment instead, which tests replace."""
    return time.time_ns() // 1_000_000


@lru_cache(maxsize=1024)  # Many records share a timestamp.
def time_text(milliseconds: int | None) -> str | None:
    """Formats a timestamp as ISO 8601 in UTC. Returns None if it is unset or out of range."""
    if milliseconds is None or milliseconds < 0:
        return None
    try:
        when = datetime.fromtimestamp(milliseconds / 1000, UTC)
    except OverflowError, ValueError, OSError:
        return None
    return when.isoformat(timespec="milliseconds").replace("+00:00", "Z")
