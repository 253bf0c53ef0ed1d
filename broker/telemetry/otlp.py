"""Parses the metrics that clients push: OpenTelemetry's MetricsData, in Protocol Buffers.

Only the fields that Kafka clients send are read: metric names, and the data points of sums and gauges with their
attributes. Other fields are skipped. The nesting depth and the number of data points are bounded, so malformed input
costs no more than valid input. The library opentelemetry-proto is not used, because it would take more memory than the
rest of this package.
"""

from __future__ import annotations

import struct
from collections.abc import Iterator
from itertools import islice
from typing import Final, NamedTuple

from protocol.errors import DecodeError

_VARINT, _FIXED64, _BYTES, _FIXED32 = 0, 1, 2, 5
_DELTA: Final = 1
_NO_VALUE: Final = 1
"""The OpenTelemetry flag that marks a data point as having no recorded value."""
_VARINT_BYTES_MAX: Final = 10

type Value = int | memoryview
type Attributes = dict[str, str]


class Point(NamedTuple):
    name: str
    attributes: Attributes
    """This data point's OpenTelemetry attributes (labels), together with the sending client's attributes."""
    value: float
    is_counter: bool = False
    """Whether the metric is a monotonic sum, which only increases."""
    is_delta: bool = False
    """Whether the value is the change since the client's previous push of metrics."""


def read_points(data: bytes, points_max: int) -> list[Point]:
    """Parses an OpenTelemetry MetricsData message, and returns up to `points_max` data points. Raises DecodeError if
    the message is malformed.
    """
    try:
        return list(islice(_points(memoryview(data)), points_max))
    except IndexError, struct.error:
        raise DecodeError("the metrics are truncated") from None


def _points(data: memoryview) -> Iterator[Point]:
    for resource_metrics in _messages(data, 1):
        common: Attributes = {}
        for resource in _messages(resource_metrics, 1):
            common.update(_attributes(resource, 1))
        for scope_metrics in _messages(resource_metrics, 2):
            for metric in _messages(scope_metrics, 2):
                yield from _points_of(metric, common)


def _points_of(metric: memoryview, common: Attributes) -> Iterator[Point]:
    name = ""
    for number, value in _fields(metric):
        if number == 1:
            name = _text(value)
        elif number in (5, 7) and isinstance(value, memoryview):  # a gauge, a sum
            is_counter = is_delta = False
            if number == 7:
                told = dict(_fields(value))
                is_delta, is_counter = told.get(2) == _DELTA, bool(told.get(3))
            for point in _messages(value, 1):
                number_value = _number(point)
                if number_value is not None:
                    yield Point(name, common | _attributes(point, 7), number_value, is_counter, is_delta)


def _number(point: memoryview) -> float | None:
    found: float | None = None
    for number, value in _fields(point):
        if number == 8 and isinstance(value, int) and value & _NO_VALUE:
            return None
        if number in (4, 6) and isinstance(value, memoryview):
            (found,) = struct.unpack("<d" if number == 4 else "<q", value)
    return found


def _attributes(message: memoryview, number: int) -> Attributes:
    """Decodes the OpenTelemetry attributes in field `number` of a protobuf message. Attributes whose value is not a
    string, boolean or number are skipped.
    """
    attributes: Attributes = {}
    for pair in _messages(message, number):
        fields = dict(_fields(pair))
        key, value = fields.get(1), fields.get(2)
        if isinstance(key, memoryview) and isinstance(value, memoryview):
            for kind, plain in _fields(value):
                if kind == 1:
                    attributes[_text(key)] = _text(plain)
                elif kind == 2:
                    attributes[_text(key)] = "true" if plain else "false"
                elif kind == 3 and isinstance(plain, int):
                    attributes[_text(key)] = str(plain - 2**64 if plain >= 2**63 else plain)
                elif kind == 4 and isinstance(plain, memoryview):
                    attributes[_text(key)] = repr(struct.unpack("<d", plain)[0])
    return attributes


# Protocol Buffers.


def _messages(message: memoryview, number: int) -> Iterator[memoryview]:
    """Yields the messages that are nested in field `number` of a protobuf message."""
    for found, value in _fields(message):
        if found == number:
            if not isinstance(value, memoryview):
                raise DecodeError(f"field {number} of the metrics is not a message")
            yield value


def _fields(message: memoryview) -> Iterator[tuple[int, Value]]:
    """Yields (field number, value) for each field of a protobuf message. The value is an int for a varint field, and
    otherwise the field's bytes.
    """
    position, end = 0, len(message)
    while position < end:
        tag, position = _varint(message, position)
        kind = tag & 7
        if kind == _VARINT:
            number, position = _varint(message, position)
            yield tag >> 3, number
            continue
        if kind == _BYTES:
            size, position = _varint(message, position)
        elif kind in (_FIXED64, _FIXED32):
            size = 8 if kind == _FIXED64 else 4
        else:
            raise DecodeError(f"the metrics have a field of the unknown type {kind}")
        if size > end - position:
            raise DecodeError("the metrics end within a field")
        yield tag >> 3, message[position : position + size]
        position += size


def _varint(message: memoryview, position: int) -> tuple[int, int]:
    value = 0
    for shift in range(0, 7 * _VARINT_BYTES_MAX, 7):
        byte = message[position]
        position += 1
        value |= (byte & 0x7F) << shift
        if byte < 0x80:
            return value & (2**64 - 1), position
    raise DecodeError("the metrics have an unterminated varint")


def _text(value: Value) -> str:
    if not isinstance(value, memoryview):
        raise DecodeError("the metrics have a number instead of a string")
    return str(value, "utf-8", "replace")
