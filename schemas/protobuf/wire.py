"""Checks the size of an encoded message before the `protobuf` library decodes it.

The `protobuf` library allocates memory for all fields of each nested message, even an empty one. An empty message takes
only two bytes on the wire. So if a message type has many fields, a small value can make the library allocate gigabytes.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from typing import Any

from google.protobuf.message import DecodeError

from schemas.limits import CHARACTERS_PER_PART, CONTAINER_PARTS, Budget, LimitExceededError

# The library's own limit.
MAX_MESSAGE_DEPTH = 100
ANY = "google.protobuf.Any"
_VARINT, _FIXED64, _SIZED, _GROUP_START, _GROUP_END, _FIXED32 = range(6)


class PartCounter:
    """Counts the parts (messages, fields and elements) of one Protobuf value, and enforces a limit on their number.

    All declared fields of a message are counted, even unset ones, because the message's JSON includes their defaults.
    """

    def __init__(self, limit: int, subject: str) -> None:
        self.budget = Budget(limit, f"The {subject} has more than the limit of {limit:,} parts.")
        self._subject = subject
        self._weights: dict[str, int] = {}

    def add_message(self, descriptor: Any, depth: int) -> None:
        if depth > MAX_MESSAGE_DEPTH:
            raise LimitExceededError(
                f"The {self._subject} is nested deeper than the limit of {MAX_MESSAGE_DEPTH} messages."
            )
        if descriptor.full_name not in self._weights:
            names = [field.name for field in descriptor.fields]
            self._weights[descriptor.full_name] = (
                CONTAINER_PARTS + len(names) + len("".join(names)) // CHARACTERS_PER_PART
            )
        self.budget.spend(self._weights[descriptor.full_name])

    def of_constant(self, enum: Any) -> int:
        if enum.full_name not in self._weights:
            self._weights[enum.full_name] = 1 + max(len(each.name) for each in enum.values) // CHARACTERS_PER_PART
        return self._weights[enum.full_name]


def packed_type(any_: Any, url: str) -> Any:
    """Returns the descriptor of the message type that an Any's type URL names, or None if it is unknown."""
    with suppress(KeyError, TypeError, ValueError):
        return any_.file.pool.FindMessageTypeByName(url.rpartition("/")[2])
    return None


def read_varint(data: bytes | memoryview, position: int) -> tuple[int, int]:
    number = 0
    for count, byte in enumerate(data[position : position + 10]):
        number |= (byte & 0x7F) << 7 * count
        if byte < 0x80:
            return number, position + count + 1
    raise DecodeError("a number is cut off")


def count_parts(descriptor: Any, data: bytes, limit: int, subject: str) -> None:
    """Checks that an encoded message has at most `limit` parts (messages, fields and elements).

    Raises LimitExceededError if it has more, or DecodeError if it is malformed.
    """
    count_more_parts(descriptor, data, PartCounter(limit, subject), 1)


def count_more_parts(descriptor: Any, data: bytes, parts: PartCounter, depth: int) -> None:
    _count(descriptor, _fields(memoryview(data)), parts, depth)


def _count(descriptor: Any, fields: Iterator[tuple[int, int, memoryview]], parts: PartCounter, depth: int) -> None:
    parts.add_message(descriptor, depth)
    declared = descriptor.fields_by_number
    of_any: dict[int, memoryview] = {}
    for number, wire_type, body in fields:
        parts.budget.spend()
        if wire_type == _GROUP_END:
            break
        field = declared.get(number) or _extension(descriptor, number)
        inner = field and field.message_type
        if wire_type == _GROUP_START:
            _count(inner or descriptor, fields, parts, depth + 1)
        elif wire_type == _SIZED and inner:
            _count(inner, _fields(body), parts, depth + 1)
        elif wire_type == _SIZED and descriptor.full_name == ANY:
            of_any[number] = body
        elif wire_type == _SIZED and field and field.type not in (field.TYPE_STRING, field.TYPE_BYTES):
            count = len(body) // {field.TYPE_DOUBLE: 8, field.TYPE_FLOAT: 4}.get(field.type, 1)
            parts.budget.spend(count * parts.of_constant(field.enum_type) if field.enum_type else count)
    if len(of_any) > 1 and (packed := packed_type(descriptor, bytes(of_any.get(1, b"")).decode(errors="replace"))):
        _count(packed, _fields(of_any.get(2, memoryview(b""))), parts, depth + 1)


def _extension(descriptor: Any, number: int) -> Any:
    with suppress(KeyError, OverflowError):
        return descriptor.file.pool.FindExtensionByNumber(descriptor, number) if descriptor.is_extendable else None
    return None


def _fields(data: memoryview) -> Iterator[tuple[int, int, memoryview]]:
    position = 0
    while position < len(data):
        tag, position = read_varint(data, position)
        wire_type, size = tag & 7, 0
        if wire_type == _VARINT:
            position = read_varint(data, position)[1]
        elif wire_type == _SIZED:
            size, position = read_varint(data, position)
        elif wire_type in (_FIXED32, _FIXED64):
            size = 4 if wire_type == _FIXED32 else 8
        if position + size > len(data):
            raise DecodeError(f"the field {tag >> 3} claims {size:,} bytes, but {len(data) - position:,} are left")
        if wire_type > _FIXED32 or tag >> 32:
            raise DecodeError("a field has no valid tag")
        yield tag >> 3, wire_type, data[position : position + size]
        position += size
