"""Converts between Protobuf's JSON mapping and message indexes followed by the message's bytes."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from google.protobuf import descriptor_pool, json_format, message_factory
from google.protobuf.message import DecodeError, EncodeError

from schemas.errors import InvalidValueError, shown
from schemas.limits import MAX_VALUE_PARTS, check_depth
from schemas.protobuf.elements import Scope, inside
from schemas.protobuf.files import descriptors
from schemas.protobuf.names import Unit
from schemas.protobuf.wire import ANY, MAX_MESSAGE_DEPTH, PartCounter, count_parts, packed_type, read_varint

_CAUSE_CHARACTERS = 300


class Codec:
    """Each schema has a pool of its own, because versions of a schema declare the same names."""

    def __init__(self, unit: Unit, references: Mapping[str, Unit], messages_of: Unit) -> None:
        self._pool = descriptor_pool.DescriptorPool()
        try:
            for proto in descriptors(unit, references):
                self._pool.AddSerializedFile(proto.SerializeToString())
        except (TypeError, KeyError, ValueError) as error:
            raise InvalidValueError(f"The schema cannot be used for values: {_cause(error)}.") from None
        self._package = messages_of.file.package
        self._names: dict[tuple[int, ...], str] = {}
        self._index(messages_of.file, self._package, ())
        self._indexes = {name: indexes for indexes, name in self._names.items()}
        self._classes: dict[str, Any] = {}

    def _index(self, scope: Scope, prefix: str, indexes: tuple[int, ...]) -> None:
        for index, message in enumerate(scope.messages):
            name = self._names[*indexes, index] = inside(prefix, message.name)
            self._index(message, name, (*indexes, index))

    def _new(self, name: str) -> Any:
        if name not in self._classes:
            self._classes[name] = message_factory.GetMessageClass(self._pool.FindMessageTypeByName(name))
        return self._classes[name]()

    def encode(self, value: Any, name: str | None) -> bytes:
        indexes = self._find(name)
        message = self._new(self._names[indexes])
        _count_json(message.DESCRIPTOR, value, PartCounter(MAX_VALUE_PARTS, "value"), 1, 1)
        try:
            if not isinstance(value, dict) and not message.DESCRIPTOR.full_name.startswith("google.protobuf."):
                raise TypeError(f"{shown(value)} is not an object")
            json_format.ParseDict(value, message, descriptor_pool=self._pool, max_recursion_depth=MAX_MESSAGE_DEPTH)
            return _index_bytes(indexes) + bytes(message.SerializeToString(deterministic=True))
        except (
            json_format.Error,
            EncodeError,
            TypeError,
            ValueError,
            AttributeError,
            LookupError,
            OverflowError,
        ) as error:
            others = " The schema has other messages: name one." if name is None and len(self._names) > 1 else ""
            raise InvalidValueError(
                f"The value is not a valid {shown(self._names[indexes])}: {_cause(error)}.{others}"
            ) from None

    def message_of(self, data: bytes) -> str:
        return self._names[_read_indexes(data)[0]]

    def decode(self, data: bytes, json_names: bool) -> Any:
        try:
            indexes, start = _read_indexes(data)
        except DecodeError:
            raise InvalidValueError("The value does not begin with the indexes of a message.") from None
        if indexes not in self._names:
            raise InvalidValueError(
                f"The value has the message indexes {shown(list(indexes))}, which the schema lacks."
            )
        message = self._new(self._names[indexes])
        try:
            count_parts(message.DESCRIPTOR, data[start:], MAX_VALUE_PARTS, "value")
            message.ParseFromString(data[start:])
            return json_format.MessageToDict(
                message,
                always_print_fields_with_no_presence=True,
                preserving_proto_field_name=not json_names,
                descriptor_pool=self._pool,
            )
        except (
            json_format.Error,
            DecodeError,
            TypeError,
            ValueError,
            AttributeError,
            LookupError,
            OverflowError,
        ) as error:
            raise InvalidValueError(
                f"The value is not a valid {shown(self._names[indexes])}: {_cause(error)}."
            ) from None

    def _find(self, name: str | None) -> tuple[int, ...]:
        if not self._names:
            raise InvalidValueError("The schema has no message.")
        if name is None:
            return (0,)
        indexes = self._indexes.get(name.removeprefix(".")) or self._indexes.get(inside(self._package, name))
        if indexes is None:
            raise InvalidValueError(f"The schema has no message {shown(name)}; it has {shown(list(self._indexes))}.")
        return indexes


def _index_bytes(indexes: tuple[int, ...]) -> bytes:
    """The count and the indexes as zigzag varints. A single 0 stands for the first message."""
    out = bytearray()
    for number in (0,) if indexes == (0,) else (len(indexes), *indexes):
        number <<= 1
        while number > 0x7F:
            out.append(number & 0x7F | 0x80)
            number >>= 7
        out.append(number)
    return bytes(out)


def _read_indexes(data: bytes) -> tuple[tuple[int, ...], int]:
    count, position = read_varint(data, 0)
    if count & 1 or count >> 1 > MAX_MESSAGE_DEPTH:
        raise DecodeError
    indexes = []
    for _ in range(count >> 1):
        number, position = read_varint(data, position)
        indexes.append((number >> 1) ^ -(number & 1))
    return tuple(indexes) or (0,), position


def _count_json(descriptor: Any, value: Any, parts: PartCounter, messages: int, depth: int) -> None:
    """The counterpart of `count_parts` for JSON. `descriptor` is None below a field that is no message."""
    parts.budget.spend()
    check_depth(depth, "value")
    if isinstance(value, list):
        for each in value:
            _count_json(descriptor, each, parts, messages, depth + 1)
    if not isinstance(value, dict):
        return
    if descriptor and descriptor.full_name == ANY:
        if isinstance(value.get("value"), dict) and str(value.get("@type")).endswith(ANY):
            return _count_json(descriptor, value["value"], parts, messages + 1, depth + 1)
        descriptor = packed_type(descriptor, str(value.get("@type")))
    if descriptor:
        parts.add_message(descriptor, messages)
    fields = {name: each for each in descriptor.fields for name in (each.name, each.json_name)} if descriptor else {}
    is_map = descriptor and descriptor.GetOptions().map_entry
    for key, each in value.items():
        field = fields.get("value" if is_map else key)
        _count_json(field and field.message_type, each, parts, messages + (not is_map), depth + 1)


def _cause(error: Exception) -> str:
    """The library's message, as the end of ours. It may repeat any part of the value."""
    text = str(error).partition("\n")[0].removeprefix("Couldn't build proto file into descriptor pool: ")
    return "".join(each if each.isprintable() else "?" for each in text[:_CAUSE_CHARACTERS]).rstrip(". ")
