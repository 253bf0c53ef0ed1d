"""Describes a Protobuf message's types as language-independent `FieldType`s."""

from __future__ import annotations

from dataclasses import replace
from functools import partial
from typing import Any

from schemas.field_types import ELEMENT, FieldType, Kind
from schemas.protobuf import descriptors
from schemas.protobuf.descriptors import PACKAGE, is_repeated, is_required, map_entry
from schemas.protobuf.to_json import JsonPrinter

_WELL_KNOWN = {
    f"{PACKAGE}Timestamp": FieldType(Kind.TIMESTAMP, scale=9),
    f"{PACKAGE}Duration": FieldType(Kind.DURATION, scale=9),
    f"{PACKAGE}FieldMask": FieldType(Kind.STRING),
}


def message_type(message: Any) -> FieldType:
    if message.full_name in descriptors.WRAPPERS:
        return _single(message.fields[0])
    if message.full_name in descriptors.WITH_OWN_JSON:
        return _WELL_KNOWN.get(message.full_name, FieldType(Kind.ANY, name=message.full_name))
    return FieldType(Kind.RECORD, name=message.full_name, load_members=lambda: _members(message))


def _members(message: Any) -> dict[str, FieldType]:
    """Returns the types of a message's fields, by name.

    A field without presence tracking, such as a plain proto3 scalar, always has a value, so its `FieldType` gets a
    default. Other fields may be absent from a message, and get no default.
    """
    printer = JsonPrinter(json_names=False)
    return {
        each.name: replace(
            _field(each),
            number=each.number,
            oneof=each.containing_oneof.name if each.containing_oneof else "",
            load_default=None if each.has_presence else partial(printer.default, each),
        )
        for each in message.fields
    }


def _field(field: Any) -> FieldType:
    if entry := map_entry(field):
        return FieldType(Kind.MAP, load_members=lambda: {ELEMENT: _single(entry[1])})
    if is_repeated(field):
        return FieldType(Kind.ARRAY, load_members=lambda: {ELEMENT: _single(field)})
    required = is_required(field)
    return replace(_single(field), is_nullable=field.has_presence and not required, is_required=required)


def _single(field: Any) -> FieldType:
    if field.message_type:
        return message_type(field.message_type)
    if field.cpp_type in descriptors.INTEGERS:
        return FieldType(Kind(descriptors.INTEGERS[field.cpp_type][0]))
    if field.cpp_type in descriptors.FLOATS:
        return FieldType(Kind(descriptors.FLOATS[field.cpp_type]))
    if field.enum_type:
        return FieldType(Kind.ENUM, symbols={each.name: each.number for each in field.enum_type.values})
    kinds = {field.TYPE_BOOL: Kind.BOOLEAN, field.TYPE_BYTES: Kind.BYTES}
    return FieldType(kinds.get(field.type, Kind.STRING))
