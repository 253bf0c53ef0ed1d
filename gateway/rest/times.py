"""Parses the record timestamps in REST requests. Pure."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta
from typing import Final

from gateway.http.api import ApiError
from gateway.rest.errors import UNPROCESSABLE

EPOCH: Final = datetime.fromtimestamp(0, UTC)
MILLISECOND: Final = timedelta(milliseconds=1)
LATEST_MS: Final = (datetime.max.replace(tzinfo=UTC) - EPOCH) // MILLISECOND


def milliseconds_of(time: str | int) -> int:
    """Converts a time to milliseconds since 1970. Raises ApiError.

    `time` is either ISO 8601 text with a time zone, or already a number of milliseconds.
    """
    try:
        milliseconds = time if isinstance(time, int) else (datetime.fromisoformat(time) - EPOCH) // MILLISECOND
    except ValueError, TypeError:
        milliseconds = -1
    if not 0 <= milliseconds <= LATEST_MS:
        raise ApiError(UNPROCESSABLE, f"timestamp {time} must be like 2026-01-31T09:30:00Z, from 1970 on")
    return milliseconds


def time_of(milliseconds: int) -> str:
    time = (EPOCH + milliseconds * MILLISECOND).isoformat(timespec="milliseconds")
    return f"{time.removesuffix('+00:00').removesuffix('.000')}Z"
