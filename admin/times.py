"""Parses times and durations as Kafka's tools do."""

from __future__ import annotations

import re
from datetime import UTC, datetime
from typing import Final

from client.errors import ClientError

_DURATION: Final = re.compile(
    r"([-+]?)P(?:([-+]?\d+)D)?(?:T(?:([-+]?\d+)H)?(?:([-+]?\d+)M)?(?:([-+]?\d+(?:\.\d+)?)S)?)?", re.IGNORECASE
)


def timestamp_ms(text: str) -> int:
    """Parses a date and time into milliseconds. The default time zone is UTC, as in Kafka."""
    try:
        when = datetime.fromisoformat(text)
    except ValueError:
        when = None
    if when is None or "T" not in text:
        raise ClientError(f"{text} is not a time: it must be written as 2026-01-31T09:30:00.000")
    return round((when if when.tzinfo is not None else when.replace(tzinfo=UTC)).timestamp() * 1000)


def duration_s(text: str) -> float:
    """Returns the seconds of a duration such as P1DT2H3M4S."""
    found = _DURATION.fullmatch(text)
    parts = found.groups() if found is not None else ()
    if not any(parts[1:]):
        raise ClientError(f"{text} is not a duration: it must be written as P1DT2H3M4S")
    sign, days, hours, minutes, seconds = parts
    total = int(days or 0) * 86400 + int(hours or 0) * 3600 + int(minutes or 0) * 60 + float(seconds or 0)
    return -total if sign == "-" else total
