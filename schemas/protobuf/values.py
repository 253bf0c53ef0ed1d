"""Converts Protobuf values between JSON and Confluent's wire format.

In the wire format, a value begins with *message indexes*, which identify a message type in the .proto file. The encoded
message follows.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from google.protobuf import descriptor_pool, message_factory
from google.protobuf.message import DecodeError, EncodeError

from schemas.errors import InvalidValueError, MismatchError, shown
from schemas.field_types import FieldType
from schemas.limits import MAX_VALUE_PARTS
from schemas.protobuf.descriptors import TYPE, UNKNOWN, WITH_OWN_JSON
from schemas.protobuf.elements import Scope, inside
from schemas.protobuf.field_types import message_type
from schemas.protobuf.files import descriptors
from schemas.protobuf.from_json import JsonParser, find_field
from schemas.protobuf.names import Unit
from schemas.protobuf.to_json import JsonPrinter
from schemas.protobuf.wire import ANY, MAX_MESSAGE_DEPTH, count_parts, read_varint

_CAUSE_CHARACTERS = 300


class Codec:
    """Encodes and decodes the values of one Protobuf schema.

    Each codec has its own descriptor pool, because different versions of a schema declare the same names, which would
    clash in one pool.
    """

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

    def value_type(self, name: str | None) -> FieldType:
        return message_type(self._new(self._names[self._find(name)]).DESCRIPTOR)

    def encode(self, value: Any, name: str | None) -> bytes:
        """Encodes a JSON value as a Protobuf message, preceded by its message indexes.

        `name` selects the message type. The default is the first type in the .proto file.

        An `@type` key in the value overrides `name`.
        """
        indexes = self._find(name)
        if isinstance(value, dict) and TYPE in value and self._names[indexes] != ANY:
            value = dict(value)
            name = str(value.pop(TYPE)).rpartition("/")[2]
            indexes = self._find(name)
        message = self._new(self._names[indexes])
        try:
            JsonParser().fill(message, value)
            if missing := message.FindInitializationErrors():
                raise MismatchError("is required, but missing").at(missing[0])
        except MismatchError as mismatch:
            others = " The schema has other messages: name one." if name is None and len(self._names) > 1 else ""
            raise InvalidValueError(f"{mismatch}{others if len(mismatch.steps) <= 1 else ''}") from None
        try:
            return _index_bytes(indexes) + bytes(message.SerializeToString(deterministic=True))
        except (EncodeError, ValueError) as error:
            raise _invalid(self._names[indexes], error) from None

    def message_of(self, data: bytes) -> str:
        return self._names[_read_indexes(data)[0]]

    def indexes_size(self, data: bytes) -> int:
        return _read_indexes(data)[1]

    def decode(self, data: bytes, json_names: bool) -> Any:
        """Decodes a Protobuf value to JSON. `data` begins with the message indexes, which identify the message type.

        The JSON gets an `@type` key with the name of its message type only if `encode` could mistake the type.

        For example, a .proto file declares `Order` and then `Refund`. A user decodes a `Refund`, and later encodes the
        JSON again. By default, `encode` assumes the first type, `Order`. If `Order` lacks one of the JSON's fields, the
        user gets an error. But if `Order` has all these fields, `encode` could silently write an `Order`. Only this
        second case needs `@type`.
        """
        try:
            indexes, start = _read_indexes(data)
        except DecodeError:
            raise InvalidValueError("The value does not begin with the indexes of a message.") from None
        if indexes not in self._names:
            raise InvalidValueError(
                f"The value has the message indexes {shown(list(indexes))}, which the schema lacks."
            )
        name = self._names[indexes]
        message = self._new(name)
        try:
            count_parts(message.DESCRIPTOR, data[start:], MAX_VALUE_PARTS, "value")
            message.ParseFromString(data[start:])
        except (DecodeError, UnicodeDecodeError) as error:
            raise _invalid(name, error) from None
        value = JsonPrinter(json_names=json_names).message(message)
        if indexes == (0,) or name in WITH_OWN_JSON:
            return value
        first = self._new(self._names[0,]).DESCRIPTOR
        return {TYPE: name, **value} if all(each == UNKNOWN or find_field(first, each) for each in value) else value

    def _find(self, name: str | None) -> tuple[int, ...]:
        if not self._names:
            raise InvalidValueError("The schema has no message.")
        if name is None:
            return (0,)
        indexes = self._indexes.get(name.removeprefix(".")) or self._indexes.get(inside(self._package, name))
        if indexes is None:
            raise InvalidValueError(f"The schema has no message {shown(name)}; it has {shown(list(self._indexes))}.")
        return indexes


def _invalid(name: str, error: Exception) -> InvalidValueError:
    return InvalidValueError(f"The value is not a valid {shown(name)}: {_cause(error)}.")


def _index_bytes(indexes: tuple[int, ...]) -> bytes:
    """Encodes message indexes, which are the path to a message type in a .proto file, in Confluent's wire format.

    The encoding is the number of indexes followed by the indexes, all as zigzag varints. As a special case, the path
    `(0,)` to the file's first message type is encoded as a single zero byte.
    """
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


def _cause(error: Exception) -> str:
    """Returns the text of an error from the `protobuf` library, shortened and without control characters.

    The original text may quote any part of the record's value.
    """
    text = str(error).partition("\n")[0].removeprefix("Couldn't build proto file into descriptor pool: ")
    return "".join(each if each.isprintable() else "?" for each in text[:_CAUSE_CHARACTERS]).rstrip(". ")
