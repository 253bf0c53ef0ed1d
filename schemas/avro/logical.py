"""Converts Avro's logical types to and from readable text: "2026-01-31", "2026-01-31T12:00:00.000Z", "19.99"."""

from __future__ import annotations

import math
import re
import uuid
from collections.abc import Callable
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal
from functools import lru_cache, partial
from typing import Any

from schemas.avro.binary import Input, long_bytes, read_bytes, read_long
from schemas.avro.types import Type
from schemas.errors import MismatchError
from schemas.json_values import MAX_DIGITS, exact, is_number, parse_number

FRACTION_DIGITS = {"millis": 3, "micros": 6, "nanos": 9}
_CARRIERS = {
    "decimal": ("bytes", "fixed"),
    "big-decimal": ("bytes",),
    "uuid": ("string", "fixed"),
    "duration": ("fixed",),
    "date": ("int",),
    "time-millis": ("int",),
    "time-micros": ("long",),
    **{f"{local}timestamp-{unit}": ("long",) for local in ("", "local-") for unit in FRACTION_DIGITS},
}
_SIZES = {"uuid": 16, "duration": 12}
_EPOCH = datetime(1970, 1, 1)  # noqa: DTZ001  # Local timestamps have no zone.
_EPOCH_UTC = _EPOCH.replace(tzinfo=UTC)
_EPOCH_DAY = _EPOCH.toordinal()
_DAYS = range(date.min.toordinal() - _EPOCH_DAY, date.max.toordinal() - _EPOCH_DAY + 1)
_DAY_S = 86_400
_FRACTION = re.compile(r"(?:(?<=:\d\d:\d\d)|(?<=\d{6}))[.,](\d+)", re.ASCII)
_DECIMAL = re.compile(r"[-+]?(?:\d++\.?\d*+|\.\d++)(?:[eE][-+]?\d{1,4})?", re.ASCII)
_NUMERIC = re.compile(r"[-+]?[.,]?\d[\d.,]*+(?:[eE][-+]?\d{1,4})?", re.ASCII)
"""Matches text that a person may have meant as a number."""
_BINARY = re.compile(r"[\x00-\x08\x0b\x0c\x0e-\x1f\x7f-\x9f]")
"""Matches control characters, which indicate raw bytes rather than text that a person typed."""


def logical_type(type_: Type) -> str | None:
    """Returns the logical type of an Avro type, such as "date", or None if there is no valid logical type.

    Avro ignores invalid logical types.
    """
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


def text_reader(type_: Type, avro_json: bool) -> Callable[[Any], str | None] | None:
    """Returns a formatter that turns a logical type's raw integer or bytes into text, such as "2026-01-31".

    Returns None if the type has no text form. The formatter itself returns None for a value that it cannot format, such
    as a date after the year 9999.
    """
    name = logical_type(type_) or ""
    if avro_json:
        return _padded_if_numeric if name == "decimal" and type_.kind == "bytes" else None
    if name == "decimal":
        return partial(decimal_text, type_.properties.get("scale", 0)) if _is_short(type_) else None
    if name == "big-decimal":
        return _big_decimal_text
    if name == "uuid" and type_.kind == "fixed":
        return lambda raw: str(uuid.UUID(bytes=raw))
    if name == "date":
        return lambda days: date.fromordinal(days + _EPOCH_DAY).isoformat() if days in _DAYS else None
    return _time_reader(name) if "time" in name else None


def text_parser(type_: Type, avro_json: bool) -> Callable[[Any], Any] | None:
    """Returns a parser that turns a logical type's readable form, such as "2026-01-31", into its raw integer or bytes.

    Returns None if the type has no readable form. The parser passes a value that is already raw through unchanged, and
    raises MismatchError for an invalid value.
    """
    name = logical_type(type_) or ""
    if name == "decimal":
        return _DecimalParser(type_, avro_json).parse
    if name == "big-decimal":
        return _big_decimal_bytes
    if name == "uuid" and type_.kind == "fixed":
        return _uuid_bytes
    if name == "date":
        return _days
    return partial(_time_number, name, FRACTION_DIGITS[name.rpartition("-")[2]]) if "time" in name else None


def _uuid_bytes(value: Any) -> Any:
    try:
        return uuid.UUID(value).bytes if isinstance(value, str) and len(value) != _SIZES["uuid"] else value
    except ValueError:
        raise MismatchError("is not a uuid", value) from None


def _days(value: Any) -> Any:
    try:
        return date.fromisoformat(value).toordinal() - _EPOCH_DAY if isinstance(value, str) else value
    except ValueError:
        raise MismatchError("is not a date in the form of ISO 8601, such as 2026-01-31", value) from None


def _time_reader(name: str) -> Callable[[int], str | None]:
    digits = FRACTION_DIGITS[name.rpartition("-")[2]]
    per_second, is_of_day = 10**digits, name.startswith("time-")
    allowed = range(_DAY_S) if is_of_day else range(_DAYS.start * _DAY_S, _DAYS.stop * _DAY_S)
    layout = f"%s.%0{digits}d{'Z' if name.startswith('timestamp-') else ''}"

    def read(raw: int) -> str | None:
        seconds, fraction = divmod(raw, per_second)
        if seconds not in allowed:
            return None
        text = _seconds_text(seconds)
        return layout % (text.partition("T")[2] if is_of_day else text, fraction)

    return read


@lru_cache(maxsize=1024)  # Neighbouring records often share their second.
def _seconds_text(seconds: int) -> str:
    return (_EPOCH + timedelta(0, seconds)).isoformat()


def _time_number(name: str, digits: int, value: Any) -> Any:
    if not isinstance(value, str):
        return value
    # Python's own classes stop at microseconds, and take the fraction of an hour or a minute for that of a second.
    found = _FRACTION.search(value)
    fraction, whole = (found[1].rstrip("0"), value[: found.start()] + value[found.end() :]) if found else ("", value)
    try:
        if "." in whole or "," in whole:
            raise ValueError
        is_of_day = name.startswith("time-")
        moment = datetime.combine(_EPOCH, time.fromisoformat(whole)) if is_of_day else datetime.fromisoformat(whole)
    except ValueError:
        raise MismatchError(f"is not a {name} in the form of ISO 8601", value) from None
    if len(fraction) > digits:
        raise MismatchError(f"has {len(fraction)} digits after the second, but a {name} holds only {digits}", value)
    if name.startswith("timestamp-") != (moment.tzinfo is not None):
        cause = f"has a time zone, unlike a {name}" if moment.tzinfo else "has no time zone: add Z or an offset"
        raise MismatchError(cause, value)
    since = moment - (_EPOCH_UTC if moment.tzinfo else _EPOCH)
    return (since.days * _DAY_S + since.seconds) * 10**digits + int(fraction.ljust(digits, "0"))


def _is_short(decimal: Type) -> bool:
    """Whether a decimal type has few enough digits for its values to be shown as numeric text.

    Otherwise the values are shown as bytes.
    """
    return bool(max(decimal.properties["precision"], decimal.size) <= MAX_DIGITS)


def decimal_text(scale: int, raw: bytes) -> str | None:
    if not 0 < len(raw) <= MAX_DIGITS:
        return None
    unscaled = int.from_bytes(raw, signed=True)
    if not scale:
        return str(unscaled)
    digits = str(abs(unscaled)).zfill(scale + 1)
    return f"{'-' if unscaled < 0 else ''}{digits[:-scale]}.{digits[-scale:]}"


def _padded_if_numeric(raw: bytes) -> str | None:
    """Formats a decimal's raw bytes for Avro's JSON encoding, if they would otherwise look like a number.

    That encoding writes each byte as one character. For example, the value 49 is stored as the single byte 0x31. That
    byte would be written as "1", and could be mistaken for the number 1. This function puts a zero byte in front, which
    does not change the value. Returns None if the bytes do not look like a number.
    """
    text = raw.decode("latin-1")
    return f"\0{text}" if _NUMERIC.fullmatch(text) else None


def _signed_bytes(number: int, size: int = 0) -> bytes:
    return number.to_bytes(size or max(number, ~number).bit_length() // 8 + 1, signed=True)


def _as_decimal(value: Any) -> Decimal | None:
    if isinstance(value, str):
        return parse_number(value) if _DECIMAL.fullmatch(value) else None
    number = Decimal(exact(value)) if is_number(value) else None
    return parse_number(str(number)) if number is not None and number.is_finite() else None


class _DecimalParser:
    """Converts a JSON value to the bytes of an Avro decimal.

    A string may hold the decimal's digits, such as "19.99". It may also hold the raw bytes, as in Avro's JSON encoding.
    A string that could be either is rejected.
    """

    def __init__(self, type_: Type, avro_json: bool) -> None:
        self._avro_json = avro_json
        self._size = type_.size
        self._precision, self._scale = type_.properties["precision"], type_.properties.get("scale", 0)
        self._is_short = _is_short(type_)
        self._end: int = 10**self._precision if self._is_short else 0
        self._factor: int = 10**self._scale if self._is_short else 0

    def parse(self, value: Any) -> Any:
        if isinstance(value, str) and self._avro_json:
            return self._parse_avro_json(value)
        if (number := _as_decimal(value)) is not None:
            return self._bytes_of(number, value)
        if isinstance(value, str) and _BINARY.search(value) and (raw := self._fitting_bytes(value)) is not None:
            return raw
        raise MismatchError("is not a decimal number such as 19.99", value)

    def _parse_avro_json(self, text: str) -> bytes:
        is_padded = text.startswith("\0") and not self._size and _NUMERIC.fullmatch(text, 1)
        raw = self._fitting_bytes(text[1:] if is_padded else text)
        if raw is None:
            if (number := _as_decimal(text)) is None:
                raise MismatchError(f"is neither a number nor the bytes of a decimal of {self._precision} digits", text)
            return self._bytes_of(number, text)
        if _NUMERIC.fullmatch(text):
            raise MismatchError(
                f"may be digits, or the bytes of {decimal_text(self._scale, raw)}: write the number without quotes",
                text,
            )
        return raw

    def _fitting_bytes(self, text: str) -> bytes | None:
        try:
            raw = text.encode("latin-1")
        except UnicodeEncodeError:
            return None
        fits = not self._is_short or abs(int.from_bytes(raw, signed=True)) < self._end
        return raw if raw and fits and self._size in (0, len(raw)) else None

    def _bytes_of(self, number: Decimal, value: Any) -> bytes:
        if not self._is_short:
            raise MismatchError(f"is a decimal beyond the limit of {MAX_DIGITS:,} digits", value)
        numerator, denominator = number.as_integer_ratio()
        unscaled, rest = divmod(numerator * self._factor, denominator)
        if rest or abs(unscaled) >= self._end:
            cause = f"does not fit a decimal of {self._precision} digits with {self._scale} after the point"
            raise MismatchError(cause, value)
        return _signed_bytes(unscaled, self._size)


def _big_decimal_text(raw: bytes) -> str | None:
    """Formats a big-decimal as text, or returns None if it is malformed or too large.

    `raw` holds the unscaled number as Avro `bytes`, and then the scale as an int.
    """
    source = Input(raw)
    try:
        unscaled, scale = read_bytes(source, 0), read_long(source, 0)
    except MismatchError:
        return None
    if source.position < len(raw) or not 0 < len(unscaled) <= MAX_DIGITS // 4 or abs(scale) > MAX_DIGITS // 4:
        return None
    return str(Decimal(f"{int.from_bytes(unscaled, signed=True)}E{-scale}"))


def _big_decimal_bytes(value: Any) -> Any:
    number = _as_decimal(value)
    if number is None:
        if isinstance(value, str) and _big_decimal_text(value.encode("latin-1", "replace")) is not None:
            return value
        raise MismatchError("is not a decimal number such as 19.99", value)
    sign, digits, exponent = number.as_tuple()
    unscaled = _signed_bytes(int(Decimal((sign, digits, 0))))
    return long_bytes(len(unscaled)) + unscaled + long_bytes(-int(exponent))
