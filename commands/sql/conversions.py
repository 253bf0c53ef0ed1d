"""Converts individual decoded values for `barnabas sql`. The functions do no I/O.

There are two kinds of conversion. One turns a value into JSON that DuckDB can read. The other converts a field's value
to the field's type in a later schema version.
"""

from __future__ import annotations

import base64
import re
import struct
from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from typing import Any, Final

from msgspec import Raw

from schemas.field_types import INTEGERS, TIMES, FieldType, Kind

type Convert = Callable[[Any], Any]

_NUMBER: Final = re.compile(r"-?(?:0|[1-9]\d*|Infinity)|NaN", re.ASCII)
_EPOCH: Final = datetime(1970, 1, 1, tzinfo=UTC)


def find_promotion(writer: FieldType, reader: FieldType, language: str) -> Convert | None:
    old, new, is_avro = writer.kind, reader.kind, language == "AVRO"
    if old in INTEGERS and new in (Kind.FLOAT, Kind.DOUBLE):
        return float
    if (old, new) == (Kind.BYTES, Kind.STRING):
        return lambda text: (text.encode("latin-1") if is_avro else base64.b64decode(text)).decode(errors="replace")
    if (old, new) == (Kind.STRING, Kind.BYTES):
        return lambda text: text.encode().decode("latin-1") if is_avro else base64.b64encode(text.encode()).decode()
    if is_avro:
        if (old, new) == (Kind.ENUM, Kind.ENUM) and reader.default_symbol:
            return lambda symbol: symbol if symbol in reader.symbols else reader.default_symbol
        if old in INTEGERS and new in TIMES:
            return lambda number: _time_text(number, reader)
        if old is Kind.BYTES and (read := reader.read_bytes):
            return lambda text: read(text.encode("latin-1")) or text
        return None
    if writer is reader or not {old, new} <= {*INTEGERS, Kind.BOOLEAN, Kind.ENUM} or {old, new} <= INTEGERS:
        return None
    names = {number: name for name, number in reversed(list(reader.symbols.items()))}

    def convert_varint(value: Any) -> Any:
        number = int(writer.symbols.get(value, value))
        if new is Kind.ENUM:
            return names.get(number, str(value))
        return bool(number) if new is Kind.BOOLEAN else number

    return convert_varint


def _time_text(number: int, type_: FieldType) -> str:
    """Formats an integer as a date, a time or a timestamp, according to `type_`.

    This is needed for an Avro field that was written as a plain integer, but has a logical type such as `date` in a
    newer schema version.
    """
    seconds, fraction = (number * 86_400, 0) if type_.kind is Kind.DATE else divmod(number, 10 ** (type_.scale or 0))
    try:
        day, _, clock = (_EPOCH + timedelta(seconds=seconds)).isoformat().removesuffix("+00:00").partition("T")
    except OverflowError:
        return str(number)
    clock += f".{fraction:0{type_.scale or 1}}"
    if type_.kind is Kind.TIME:
        return clock if 0 <= seconds < 86_400 else str(number)
    return day if type_.kind is Kind.DATE else f"{day}T{clock}"


def unchanged(value: Any) -> Any:
    return value


def unquote(value: Any) -> Any:
    return Raw(value) if isinstance(value, str) and _NUMBER.fullmatch(value) else value


def avro_duration(text: str) -> str:
    """Converts an Avro duration to the text of an SQL INTERVAL.

    `text` has the duration's 12 bytes, decoded as Latin-1.
    """
    return "{} months {} days {} milliseconds".format(*struct.unpack("<III", text.encode("latin-1")))


def _confluent_decimal(value: dict[str, Any]) -> Any:
    digits = base64.b64decode(value["value"])[:1000]
    return f"{int.from_bytes(digits, signed=True)}e{-value['scale']}"


MESSAGES: Final[dict[str, tuple[FieldType, Convert]]] = {
    "google.type.Date": (FieldType(Kind.DATE), "{year:04}-{month:02}-{day:02}".format_map),
    "google.type.TimeOfDay": (
        FieldType(Kind.TIME, scale=9),
        "{hours:02}:{minutes:02}:{seconds:02}.{nanos:09}".format_map,
    ),
    "confluent.type.Decimal": (FieldType(Kind.DECIMAL), _confluent_decimal),
}
"""The well-known Protobuf messages, such as google.type.Date, that are converted to a single SQL value.

Each message name maps to the resulting type and the conversion function.

A message is not converted if the query accesses one of its fields, as in `birthday.year`. The message then stays a
struct.
"""
