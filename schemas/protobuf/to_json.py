"""Converts a Protobuf message to JSON. Unlike `google.protobuf.json_format`, this module keeps unknown fields."""

from __future__ import annotations

import base64
import math
from typing import Any

from google.protobuf import message_factory
from google.protobuf.message import DecodeError
from google.protobuf.unknown_fields import UnknownFieldSet

from schemas.errors import MismatchError, shown
from schemas.json_text import name_of_non_finite, shortest_float
from schemas.protobuf import descriptors
from schemas.protobuf.descriptors import TYPE, UNKNOWN, is_repeated, map_entry
from schemas.protobuf.wire import ANY, packed_type


class JsonPrinter:
    def __init__(self, *, json_names: bool) -> None:
        self._json_names = json_names

    def message(self, message: Any) -> Any:
        """Returns a Protobuf message as a JSON value, and may clear the message's fields in the process.

        Raises MismatchError if the message has no JSON form.
        """
        name = message.DESCRIPTOR.full_name
        if name not in descriptors.WITH_OWN_JSON:
            return self._fields(message)
        if len(UnknownFieldSet(message)):
            raise MismatchError(f"has fields that a {name} lacks")
        if name == ANY:
            return self._any(message)
        if name in descriptors.AS_TEXT:
            try:
                return message.ToJsonString()
            except (ValueError, OverflowError) as error:
                raise MismatchError(f"is not a valid {name} ({shown(str(error))})") from None
        kind = message.WhichOneof("kind") if name == descriptors.VALUE else message.DESCRIPTOR.fields[0].name
        if kind == "number_value" and not math.isfinite(message.number_value):
            raise MismatchError(f"is {name_of_non_finite(message.number_value)}, which JSON lacks")
        return kind and self._field(message.DESCRIPTOR.fields_by_name[kind], getattr(message, kind))

    def default(self, field: Any) -> Any:
        """Returns the JSON value for an unset field without presence tracking, such as 0 for a plain proto3 int32."""
        return self._field(field, () if is_repeated(field) else field.default_value)

    def _fields(self, message: Any) -> dict[str, Any]:
        found = {}
        present = message.ListFields()
        for field, value in present:
            name = self._name(field)
            try:
                found[name] = self._field(field, value)
            except MismatchError as mismatch:
                raise mismatch.at(name) from None
        for field in message.DESCRIPTOR.fields:
            if not field.has_presence and (name := self._name(field)) not in found:
                found[name] = self.default(field)
        if len(UnknownFieldSet(message)):
            for field, _ in present:
                message.ClearExtension(field) if field.is_extension else message.ClearField(field.name)
            found[UNKNOWN] = _base64(message.SerializePartialToString())
        return found

    def _name(self, field: Any) -> str:
        return str(
            f"[{field.full_name}]" if field.is_extension else field.json_name if self._json_names else field.name
        )

    def _field(self, field: Any, value: Any) -> Any:
        if not is_repeated(field):
            return self._single(field, value)
        if (entry := map_entry(field)) is None:
            return [self._element(field, each, index) for index, each in enumerate(value)]
        keys = {key: str(key).lower() if isinstance(key, int) else self._single(entry[0], key) for key in value}
        return {text: self._element(entry[1], value[key], text) for key, text in keys.items()}

    def _element(self, field: Any, value: Any, step: str | int) -> Any:
        try:
            return self._single(field, value)
        except MismatchError as mismatch:
            raise mismatch.at(step) from None

    def _single(self, field: Any, value: Any) -> Any:
        kind = field.cpp_type
        if kind == field.CPPTYPE_STRING:
            if field.type == field.TYPE_BYTES:
                return _base64(value)
            if isinstance(value, bytes):  # proto2 does not check strings.
                raise MismatchError("has a string that is not UTF-8")
        elif kind == field.CPPTYPE_MESSAGE:
            return self.message(value)
        elif kind in (field.CPPTYPE_INT64, field.CPPTYPE_UINT64):
            return str(value)
        elif kind in descriptors.FLOATS:
            if not math.isfinite(value):
                return name_of_non_finite(value)
            return shortest_float(value) if kind == field.CPPTYPE_FLOAT else value
        elif kind == field.CPPTYPE_ENUM:
            if field.enum_type.full_name == descriptors.NULL_VALUE and not value:
                return None
            constant = field.enum_type.values_by_number.get(value)
            return value if constant is None else constant.name
        return value

    def _any(self, message: Any) -> dict[str, Any]:
        if not message.ListFields():
            return {}
        descriptor = packed_type(message.DESCRIPTOR, message.type_url)
        if descriptor is None:
            return {TYPE: message.type_url, UNKNOWN: _base64(message.value)}
        try:
            inner = self.message(message_factory.GetMessageClass(descriptor).FromString(message.value))
        except DecodeError:
            raise MismatchError(f"does not hold a valid {shown(descriptor.full_name)}") from None
        has_own_json = descriptor.full_name in descriptors.WITH_OWN_JSON
        return {TYPE: message.type_url, **({"value": inner} if has_own_json else inner)}


def _base64(data: bytes) -> str:
    return base64.b64encode(data).decode()
