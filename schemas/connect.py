"""Converts the decimals, dates and times in Kafka Connect's JSON to readable text, such as `B88=` to "19.99".

With `schemas.enable=true`, Connect's JsonConverter writes `{"schema": ..., "payload": ...}`, so each record carries its
types. The text is the same as for Avro's logical types. Counterpart: JsonConverter.
"""

from __future__ import annotations

import base64
from collections.abc import Callable, Mapping
from dataclasses import replace
from decimal import Decimal
from functools import lru_cache
from typing import Any, Final, NamedTuple

import msgspec

from schemas.avro.field_types import field_type
from schemas.avro.logical import decimal_text, text_reader
from schemas.avro.types import Type
from schemas.field_types import ELEMENT, FieldType, Kind
from schemas.json_values import MAX_DIGITS, NON_FINITE, parse_number

SCHEMAS_MAX: Final = 100
_CACHED_BYTES_MAX: Final = 100_000
_DEPTH_MAX: Final = 50
_DECIMAL: Final = "org.apache.kafka.connect.data.Decimal"
_VARIABLE_DECIMAL: Final = "io.debezium.data.VariableScaleDecimal"
_ZONED_TIMESTAMP: Final = "io.debezium.time.ZonedTimestamp"
_TIMES: Final = {
    "org.apache.kafka.connect.data.Date": ("int", "date"),
    "org.apache.kafka.connect.data.Time": ("int", "time-millis"),
    "org.apache.kafka.connect.data.Timestamp": ("long", "timestamp-millis"),
    "io.debezium.time.Date": ("int", "date"),
    "io.debezium.time.Time": ("int", "time-millis"),
    "io.debezium.time.MicroTime": ("long", "time-micros"),
    "io.debezium.time.Timestamp": ("long", "local-timestamp-millis"),
    "io.debezium.time.MicroTimestamp": ("long", "local-timestamp-micros"),
    "io.debezium.time.NanoTimestamp": ("long", "local-timestamp-nanos"),
}
"""The Avro type and logical type that have the same meaning, by the name of a Connect schema."""
_KINDS: Final[dict[str, tuple[Kind, tuple[type, ...]]]] = {
    **dict.fromkeys(("int8", "int16", "int32"), (Kind.INT32, (int,))),
    **dict.fromkeys(("float", "double"), (Kind.DOUBLE, (int, Decimal))),
    "int64": (Kind.INT64, (int,)),
    "boolean": (Kind.BOOLEAN, (bool,)),
    "string": (Kind.STRING, (str,)),
    "bytes": (Kind.BYTES, (str,)),
}
_MISMATCHES: Final = (ValueError, TypeError, LookupError, AttributeError, RecursionError)
"""What JSON of an unexpected structure raises, in a schema or in a payload."""


class _Envelope(msgspec.Struct, forbid_unknown_fields=True):
    schema: msgspec.Raw
    payload: msgspec.Raw


_ENVELOPE: Final = msgspec.json.Decoder(_Envelope)
_PAYLOAD: Final = msgspec.json.Decoder(float_hook=parse_number)


class ConnectSchema(NamedTuple):
    type: FieldType
    convert: Callable[[Any], Any]
    has_logical_types: bool = False
    fields: Mapping[str, ConnectSchema] = {}

    def try_convert(self, value: Any) -> tuple[Any, bool]:
        """Returns the converted value and True. A value that contradicts the schema stays as it is, with False."""
        try:
            return _convert(self, value), True
        except _MISMATCHES:
            return value, False


class Envelope(NamedTuple):
    schema: ConnectSchema
    schema_json: bytes
    payload_json: bytes

    def read_payload(self) -> Any:
        """Returns the payload as it is stored, or None if it is beyond the limits. A fraction is a Decimal."""
        try:
            return _PAYLOAD.decode(self.payload_json)
        except ValueError, RecursionError:
            return None


def read_envelope(data: bytes) -> Envelope | None:
    """Returns None unless the data is Connect's JSON with a valid schema."""
    try:
        found = _ENVELOPE.decode(data)
    except ValueError, RecursionError:
        return None
    text = bytes(found.schema)
    schema = _parse_cached(text) if len(text) <= _CACHED_BYTES_MAX else _parse(text)
    return None if schema is None else Envelope(schema, text, bytes(found.payload))


def _parse(text: bytes) -> ConnectSchema | None:
    try:
        return _build(msgspec.json.decode(text), 0)
    except _MISMATCHES:
        return None


_parse_cached: Final = lru_cache(SCHEMAS_MAX)(_parse)


def _convert(schema: ConnectSchema, value: Any) -> Any:
    return None if value is None else schema.convert(value)


def _build(schema: dict[str, Any], depth: int) -> ConnectSchema:
    if depth > _DEPTH_MAX:
        raise ValueError("The schema is nested too deeply")
    name, kind = schema.get("name"), schema["type"]
    if name == _DECIMAL:
        return _decimal(_checked_scale(int(schema["parameters"]["scale"])))
    if name == _VARIABLE_DECIMAL:
        return ConnectSchema(FieldType(Kind.DECIMAL), _read_variable_decimal, has_logical_types=True)
    if name in _TIMES:
        return _time(*_TIMES[name])
    if kind == "struct":
        return _struct({str(each["field"]): _build(each, depth + 1) for each in schema["fields"]})
    if kind == "array":
        return _array(_build(schema["items"], depth + 1))
    if kind == "map":
        return _map(_build(schema["keys"], depth + 1), _build(schema["values"], depth + 1))
    plain = _plain(*_KINDS[kind])
    return plain._replace(type=FieldType(Kind.TIMESTAMP)) if name == _ZONED_TIMESTAMP else plain


def _plain(kind: Kind, classes: tuple[type, ...]) -> ConnectSchema:
    def convert(value: Any) -> Any:
        return value if kind is Kind.DOUBLE and value in NON_FINITE else _checked(value, *classes)

    return ConnectSchema(FieldType(kind), convert)


def _time(carrier: str, logical_type: str) -> ConnectSchema:
    type_ = Type(carrier, {"logicalType": logical_type})
    text_of = text_reader(type_, avro_json=False)
    assert text_of is not None
    return ConnectSchema(field_type(type_), lambda raw: text_of(_checked(raw, int)) or raw, has_logical_types=True)


def _decimal(scale: int) -> ConnectSchema:
    def convert(value: Any) -> str:
        if isinstance(value, str):
            return _read_decimal(value, scale)
        return f"{Decimal(_checked(value, int, Decimal)):f}"  # decimal.format=NUMERIC

    type_ = FieldType(Kind.DECIMAL, scale=max(scale, 0))
    # SQL's decimals have at most 38 digits.
    return ConnectSchema(replace(type_, precision=scale) if scale > 38 else type_, convert, has_logical_types=True)


def _read_variable_decimal(value: Any) -> str:
    return _read_decimal(value["value"], _checked_scale(value["scale"]))


def _read_decimal(encoded: str, scale: int) -> str:
    text = decimal_text(max(scale, 0), base64.b64decode(encoded, validate=True))
    if text is None:
        raise ValueError("The decimal is empty or too long")
    return text if text == "0" else text + "0" * -scale


def _checked_scale(scale: Any) -> int:
    if abs(_checked(scale, int)) > MAX_DIGITS:
        raise ValueError("The scale is too large")
    return int(scale)


def _struct(fields: dict[str, ConnectSchema]) -> ConnectSchema:
    def convert(value: Any) -> dict[str, Any]:
        return {name: _convert(fields[name], inner) for name, inner in value.items()}

    type_ = FieldType(Kind.RECORD, load_members=lambda: {name: each.type for name, each in fields.items()})
    return ConnectSchema(type_, convert, any(each.has_logical_types for each in fields.values()), fields)


def _array(items: ConnectSchema) -> ConnectSchema:
    def convert(value: Any) -> list[Any]:
        return [_convert(items, each) for each in _checked(value, list)]

    type_ = FieldType(Kind.ARRAY, load_members=lambda: {ELEMENT: items.type})
    return ConnectSchema(type_, convert, items.has_logical_types)


def _map(keys: ConnectSchema, values: ConnectSchema) -> ConnectSchema:
    def convert(value: Any) -> dict[str, Any]:
        if isinstance(value, dict):
            return {key: _convert(values, inner) for key, inner in value.items()}
        # Keys other than strings make Connect write a list of pairs.
        return {_key_text(_convert(keys, key)): _convert(values, inner) for key, inner in _checked(value, list)}

    type_ = FieldType(Kind.MAP, load_members=lambda: {ELEMENT: values.type})
    return ConnectSchema(type_, convert, keys.has_logical_types or values.has_logical_types)


def _key_text(key: Any) -> str:
    return key if isinstance(key, str) else msgspec.json.encode(key).decode().strip('"')


def _checked(value: Any, *classes: type) -> Any:
    if type(value) not in classes:
        raise TypeError(f"{type(value).__name__} contradicts the schema")
    return value
