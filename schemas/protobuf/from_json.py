"""Sets the fields of a Protobuf message from JSON, following Protobuf's JSON mapping.

The `protobuf` library's `json_format` is not used, for three reasons. It rounds integers by reading them as floats. It
silently skips characters that are not Base64. And it omits the field's path from its errors. This module rejects input
that it cannot convert exactly, and names the field in the error.
"""

from __future__ import annotations

import base64
import re
from contextlib import suppress
from typing import Any

from google.protobuf import message_factory
from google.protobuf.message import DecodeError

from schemas.errors import MismatchError, shown
from schemas.json_values import NON_FINITE, as_float, as_integer, is_number, parse_number
from schemas.limits import CHARACTERS_PER_PART, MAX_VALUE_PARTS
from schemas.protobuf import descriptors
from schemas.protobuf.descriptors import TYPE, UNKNOWN, is_repeated, map_entry
from schemas.protobuf.wire import ANY, PartCounter, count_more_parts, packed_type

_NUMBER = re.compile(r"[-+]?(?:\d++\.?\d*+|\.\d++)(?:[eE][-+]?\d+)?", re.ASCII)
_BEYOND_NANOS = re.compile(r"\.\d{10}")
_KINDS_OF_VALUE = {type(None): "null_value", bool: "bool_value", str: "string_value", list: "list_value"}


class JsonParser:
    """Fills one Protobuf message from its JSON value, and enforces the size limit `MAX_VALUE_PARTS`."""

    def __init__(self) -> None:
        self._parts = PartCounter(MAX_VALUE_PARTS, "value")

    def fill(self, message: Any, value: Any, depth: int = 1) -> None:
        """Sets the fields of `message` from a JSON value. Raises MismatchError or LimitExceededError."""
        descriptor, name = message.DESCRIPTOR, message.DESCRIPTOR.full_name
        self._parts.add_message(descriptor, depth)
        message.SetInParent()
        if name in descriptors.AS_TEXT:
            _fill_from_text(message, value)
        elif name == descriptors.VALUE:
            kind = "struct_value" if isinstance(value, dict) else _KINDS_OF_VALUE.get(type(value), "number_value")
            self._set(message, descriptor.fields_by_name[kind], value, depth)
        elif name in descriptors.WITH_OWN_JSON and name != ANY:
            self._set(message, descriptor.fields[0], value, depth)
        elif not isinstance(value, dict):
            raise MismatchError("is not an object", value)
        elif name == ANY:
            self._any(message, value, depth)
        else:
            self._fields(message, value, depth)

    def _fields(self, message: Any, value: dict[str, Any], depth: int) -> None:
        given: dict[Any, str] = {}
        for name, inner in value.items():
            try:
                if name == UNKNOWN:
                    self._merge_unknown(message, _bytes(inner), depth)
                    continue
                field = find_field(message.DESCRIPTOR, name)
                if field is None:
                    raise MismatchError(f"is not in the message {message.DESCRIPTOR.full_name}")
                if inner is None and not _takes_null(field):
                    continue
                if (other := given.setdefault(field.containing_oneof or field, name)) != name:
                    raise MismatchError(f"cannot be given together with {shown(other)}")
                self._set(message, field, inner, depth)
            except MismatchError as mismatch:
                raise mismatch.at(str(name)) from None

    def _merge_unknown(self, message: Any, data: bytes, depth: int) -> None:
        try:
            count_more_parts(message.DESCRIPTOR, data, self._parts, depth)
            message.MergeFromString(data)
        except DecodeError:
            raise MismatchError("does not hold Protobuf fields") from None

    def _set(self, message: Any, field: Any, value: Any, depth: int) -> None:
        if not (field.message_type or is_repeated(field)):
            if field.is_extension:
                message.Extensions[field] = self._scalar(field, value)
            else:
                setattr(message, field.name, self._scalar(field, value))
            return
        target = message.Extensions[field] if field.is_extension else getattr(message, field.name)
        if not is_repeated(field):
            self.fill(target, value, depth + 1)
        elif entry := map_entry(field):
            self._map(target, *entry, value, depth)
        else:
            self._list(target, field, value, depth)

    def _list(self, target: Any, field: Any, value: Any, depth: int) -> None:
        if not isinstance(value, list):
            raise MismatchError("is not an array", value)
        for index, item in enumerate(value):
            try:
                if field.message_type:
                    self.fill(target.add(), item, depth + 1)
                else:
                    target.append(self._scalar(field, item))
            except MismatchError as mismatch:
                raise mismatch.at(index) from None

    def _map(self, target: Any, key_field: Any, field: Any, value: Any, depth: int) -> None:
        if not isinstance(value, dict):
            raise MismatchError("is not an object", value)
        is_bool = key_field.type == key_field.TYPE_BOOL
        for text, item in value.items():
            try:
                key = self._scalar(key_field, {"true": True, "false": False}.get(text, text) if is_bool else text)
                if key in target:
                    raise MismatchError("is given twice")
                if field.message_type:
                    self.fill(target[key], item, depth + 2)  # The entry is a message, too.
                else:
                    target[key] = self._scalar(field, item)
            except MismatchError as mismatch:
                raise mismatch.at(str(text)) from None

    def _scalar(self, field: Any, value: Any) -> Any:
        self._parts.budget.spend()
        kind = field.cpp_type
        if kind == field.CPPTYPE_STRING:
            return _bytes(value) if field.type == field.TYPE_BYTES else _string(value)
        if kind == field.CPPTYPE_BOOL:
            if not isinstance(value, bool):
                raise MismatchError("is not of type bool", value)
            return value
        if kind == field.CPPTYPE_ENUM:
            return _constant(field.enum_type, value)
        if kind in descriptors.FLOATS:
            if not (is_number(number := _unquoted(value)) or value in NON_FINITE):
                raise MismatchError(f"is not of type {descriptors.FLOATS[kind]}", value)
            return as_float(number, descriptors.FLOATS[kind]) if is_number(number) else float(value)
        name, allowed = descriptors.INTEGERS[kind]
        if (number := as_integer(_unquoted(value))) is None or number not in allowed:
            raise MismatchError(f"is not of type {name}", value)
        return number

    def _any(self, message: Any, value: dict[str, Any], depth: int) -> None:
        if not value:
            return
        if TYPE not in value:
            raise MismatchError("is missing").at(TYPE)
        url = message.type_url = _string(value[TYPE])
        rest = {name: each for name, each in value.items() if name != TYPE}
        descriptor = packed_type(message.DESCRIPTOR, url)
        if descriptor is None:
            if list(rest) != [UNKNOWN]:
                raise MismatchError("names no message of the schema or its imports", url).at(TYPE)
            message.value = _bytes(rest[UNKNOWN])
            return
        has_own_json = descriptor.full_name in descriptors.WITH_OWN_JSON
        if has_own_json and list(rest) != ["value"]:
            raise MismatchError(f"must have only {TYPE} and value")
        inner = message_factory.GetMessageClass(descriptor)()
        self.fill(inner, rest["value"] if has_own_json else rest, depth + 1)
        message.value = inner.SerializePartialToString(deterministic=True)
        self._parts.budget.spend(len(message.value) // CHARACTERS_PER_PART)


def find_field(descriptor: Any, name: Any) -> Any:
    """Looks up a field of a Protobuf message by its name or JSON name. Returns None if there is no such field.

    A name in brackets, such as `[pkg.ext]`, selects an extension.
    """
    if not isinstance(name, str) or not name.isprintable():
        return None
    if name.startswith("[") and name.endswith("]"):
        with suppress(KeyError):
            extension = descriptor.file.pool.FindExtensionByName(name[1:-1])
            return extension if extension.containing_type is descriptor else None
    if field := descriptor.fields_by_name.get(name):
        return field
    field = descriptor.fields_by_camelcase_name.get(name)
    if field and field.json_name == name:
        return field
    return next((each for each in descriptor.fields if each.json_name == name), None)


def _takes_null(field: Any) -> bool:
    type_ = field.message_type or field.enum_type
    return bool(type_) and type_.full_name in (descriptors.VALUE, descriptors.NULL_VALUE) and not is_repeated(field)


def _fill_from_text(message: Any, value: Any) -> None:
    try:
        if not isinstance(value, str) or _BEYOND_NANOS.search(value):
            raise ValueError
        message.FromJsonString(value)
    except ValueError, OverflowError, IndexError:
        name = message.DESCRIPTOR.name
        example = {"Timestamp": "2026-01-31T12:00:00Z", "Duration": "1.5s"}.get(name, "a.b,c")
        raise MismatchError(f"is not a {name} such as {example}", value) from None


def _unquoted(value: Any) -> Any:
    if not isinstance(value, str) or not _NUMBER.fullmatch(value):
        return value
    number = parse_number(value)
    return int(number) if value.lstrip("+-").isdigit() and number else number


def _string(value: Any) -> str:
    if not isinstance(value, str):
        raise MismatchError("is not of type string", value)
    try:
        value.encode()
    except UnicodeEncodeError:
        raise MismatchError("has half of a surrogate pair") from None
    return value


def _bytes(value: Any) -> bytes:
    """Decodes the Base64 value of a bytes field.

    The URL-safe alphabet and missing padding are accepted, as in Protobuf's JSON mapping. Line breaks are accepted too,
    because the `base64` command inserts them.
    """
    try:
        text = _string(value).replace("\r", "").replace("\n", "").rstrip("=")
        return base64.b64decode(text.replace("-", "+").replace("_", "/") + "=" * (-len(text) % 4), validate=True)
    except ValueError:
        raise MismatchError("is not Base64", value) from None


def _constant(enum: Any, value: Any) -> int:
    if value is None and enum.full_name == descriptors.NULL_VALUE:
        return 0
    if isinstance(value, str) and value.isascii() and value.isidentifier() and value in enum.values_by_name:
        return int(enum.values_by_name[value].number)
    number = as_integer(_unquoted(value))
    if number is None or not -(2**31) <= number < 2**31 or (enum.is_closed and number not in enum.values_by_number):
        raise MismatchError(f"is not a constant of the enum {enum.full_name}", value)
    return number
