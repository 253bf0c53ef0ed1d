"""Converts the values of `--time-column` to record timestamps. Does no I/O."""

from __future__ import annotations

import re
from datetime import UTC, datetime, timedelta
from typing import Final

from commands.records.csv_cells import NULL_MARKERS, PLAUSIBLE_S, CellError, CellParser
from schemas.field_types import FieldType, Kind

_INSTANT: Final = FieldType(Kind.TIMESTAMP, is_required=True)
_EPOCH: Final = datetime(1970, 1, 1, tzinfo=UTC)
_MILLISECOND: Final = timedelta(milliseconds=1)
_COMPACT_DATE: Final = re.compile(r"(?:19|20)\d{6}", re.ASCII)
_NUMBER: Final = re.compile(r"(\d{1,30})(?:[.,](\d+))?", re.ASCII)
_WITH_EXPONENT: Final = re.compile(r"[\d.,]+[eE][-+]?\d+", re.ASCII)
_UNITS_PER_SECOND: Final = (1, 10**3, 10**6, 10**9)


def parse_record_time(cell: str, parser: CellParser) -> int:
    """Returns a time in milliseconds since 1970, without any finer digits. Raises CellError."""
    text = cell.strip()
    if not text or text in NULL_MARKERS:
        raise CellError("is empty, but --time-column needs a time for each record")
    number = _NUMBER.fullmatch(text)
    if number and not _COMPACT_DATE.fullmatch(text):
        return _parse_unix_time(int(number[1]), number[2] or "")
    if _WITH_EXPONENT.fullmatch(text):
        raise CellError("has an exponent, so it may have been rounded: export the column as text")
    iso_text = parser.parse(text, _INSTANT)
    try:
        timestamp_ms = (datetime.fromisoformat(iso_text) - _EPOCH) // _MILLISECOND
    except ValueError as error:
        raise CellError(f"is not a valid time: {error}") from None
    if timestamp_ms <= 0:  # librdkafka replaces 0 by the current time, and brokers reject less.
        raise CellError("is too early: a record's time must be after the start of 1970")
    return timestamp_ms


def _parse_unix_time(whole: int, fraction: str) -> int:
    """The plausible years span less than a factor of 1,000, so at most one unit fits a number."""
    for per_second in _UNITS_PER_SECOND:
        if whole // per_second in PLAUSIBLE_S:
            thousandths = whole * 1000 + int(fraction[:3].ljust(3, "0"))
            return thousandths // per_second
    raise CellError("is a number in an unclear unit: write a time such as 2026-01-31T12:00:00Z")
