"""Logical types as people write them: "2026-01-31", "2026-01-31T12:00:00.000Z", "19.99"."""

from __future__ import annotations

import math
import re
import uuid
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal
from typing import Any

from schemas.avro.types import Type

_DIGITS = {"millis": 3, "micros": 6, "nanos": 9}
_CARRIERS = {
    "decimal": ("bytes", "fixed"),
    "big-decimal": ("bytes",),
    "uuid": ("string", "fixed"),
    "duration": ("fixed",),
    "date": ("int",),
    "time-millis": ("int",),
    "time-micros": ("long",),
    **{f"{local}timestamp-{unit}": ("long",) for local in ("", "local-") for unit in _DIGITS},
}
_SIZES = {"uuid": 16, "duration": 12}
_EPOCH = datetime(1970, 1, 1)  # noqa: DTZ001  # Local timestamps have no zone.
_SECOND = timedelta(seconds=1)
_FRACTION = re.compile(r"[.,](\d+)")
_DECIMAL = re.compile(r"[-+]?\d+(\.\d+)?([eE][-+]?\d{1,4})?", re.ASCII)
# Longer decimals stay bytes: the time to convert them grows with the square of their length.
_MAX_DECIMAL_DIGITS = 1_000


def logical_type(type_: Type) -> str | None:
    """The logical type, if it is valid. Avro ignores one that is not."""
    name = type_.properties.get("logicalType")
    if not isinstance(name, str) or type_.kind not in _CARRIERS.get(name, ()):
        return None
    if type_.kind == "fixed" and type_.size != _SIZES.get(name, type_.size):
        return None
    if name == "decimal":
        precision, scale = type_.properties.get("precision"), type_.properties.get("scale", 0)
        most = math.floor(math.log10(2) * (8 * type_.size - 1)) if type_.kind == "fixed" else 2**31 - 1
        if not (type(precision) is int and type(scale) is int and 0 <= scale <= precision and 0 < precision <= most):
            return None
    return name


def readable(type_: Type, raw: Any) -> str | None:
    """The text for an integer or for bytes. None means that there is none, as for a date after the year 9999."""
    name = logical_type(type_) or ""
    try:
        if name == "decimal":
            return _decimal_text(type_, raw)
        if name == "uuid":
            return str(uuid.UUID(bytes=raw))
        if name == "date":
            return (_EPOCH + timedelta(days=raw)).date().isoformat()
        if "time" in name:
            return _time_text(name, raw)
    except OverflowError:
        pass
    return None


def underlying(type_: Type, value: Any) -> Any:
    """The integer or the bytes for a readable value; any other value stays. Raises ValueError with the cause."""
    name = logical_type(type_) or ""
    if name == "decimal" and not isinstance(value, bool) and isinstance(value, int | float | str | Decimal):
        return _decimal_bytes(type_, str(value)) if _DECIMAL.fullmatch(str(value)) else value
    if not isinstance(value, str):
        return value
    try:
        if name == "uuid" and type_.kind == "fixed" and len(value) != type_.size:
            return uuid.UUID(value).bytes
        if name == "date":
            return (date.fromisoformat(value) - _EPOCH.date()).days
        return _time_number(name, value) if "time" in name else value
    except (ValueError, OverflowError):
        raise ValueError(f"is not a {name}" + ("" if name == "uuid" else " in the form of ISO 8601")) from None


def _time_text(name: str, raw: int) -> str | None:
    digits = _DIGITS[name.rpartition("-")[2]]
    seconds, fraction = divmod(raw, 10**digits)
    moment = _EPOCH + timedelta(seconds=seconds)
    if name.startswith("time-"):
        return f"{moment.time().isoformat()}.{fraction:0{digits}}" if moment.date() == _EPOCH.date() else None
    return f"{moment.isoformat()}.{fraction:0{digits}}{'' if name.startswith('local-') else 'Z'}"


def _time_number(name: str, text: str) -> int:
    digits = _DIGITS[name.rpartition("-")[2]]
    # Python's own classes stop at microseconds.
    fraction = found[1].rstrip("0") if (found := _FRACTION.search(text)) else ""
    whole = _FRACTION.sub("", text, count=1)
    if name.startswith("time-"):
        moment = datetime.combine(_EPOCH, time.fromisoformat(whole))
    else:
        moment = datetime.fromisoformat(whole)
    if len(fraction) > digits or (moment.tzinfo and not name.startswith("timestamp-")):
        raise ValueError(text)
    if moment.tzinfo:
        moment = moment.astimezone(UTC).replace(tzinfo=None)
    return int((moment - _EPOCH) // _SECOND * 10**digits + int(fraction.ljust(digits, "0")))


def _decimal_text(type_: Type, raw: bytes) -> str | None:
    if not raw or max(len(raw), type_.properties["precision"]) > _MAX_DECIMAL_DIGITS:
        return None
    unscaled, scale = int.from_bytes(raw, signed=True), type_.properties.get("scale", 0)
    return format(Decimal(f"{unscaled}E-{scale}"), "f")


def _decimal_bytes(type_: Type, text: str) -> bytes:
    precision, scale = type_.properties["precision"], type_.properties.get("scale", 0)
    if max(len(text), precision, type_.size) > _MAX_DECIMAL_DIGITS:
        raise ValueError(f"is a decimal beyond the limit of {_MAX_DECIMAL_DIGITS:,} digits")
    numerator, denominator = Decimal(text).as_integer_ratio()
    unscaled, rest = divmod(numerator * 10**scale, denominator)
    if rest or abs(unscaled) >= 10**precision:
        raise ValueError(f"does not fit a decimal of {precision} digits with {scale} after the point")
    size = type_.size or max(unscaled, ~unscaled).bit_length() // 8 + 1
    return bytes(unscaled.to_bytes(size, signed=True))
