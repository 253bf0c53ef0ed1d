"""Converts a syntax tree to a FileDescriptorProto."""

from __future__ import annotations

import re
from typing import Any

from google.protobuf import descriptor_pb2

from schemas.limits import LimitExceededError, check_size
from schemas.protobuf.descriptor_options import write_options
from schemas.protobuf.elements import MAX_NUMBER, SCALARS, Enum, Field, Message, Ranges, Scope, inside
from schemas.protobuf.names import Unit

_FIELD: Any = descriptor_pb2.FieldDescriptorProto
_MAX_CONSTANT = 2**31 - 1
_OTHER_BASE = re.compile(r"-?0(?:([0-7]+)|[xX][0-9a-fA-F]+)")


def to_descriptor(unit: Unit, name: str, dependencies: list[str]) -> Any:
    file = unit.file
    proto = descriptor_pb2.FileDescriptorProto(name=name, dependency=dependencies)
    public = set(file.public_imports)
    proto.public_dependency.extend(index for index, each in enumerate(dependencies) if each in public)
    if file.package:
        proto.package = file.package
    if file.syntax:
        proto.syntax = file.syntax
    try:
        _Writer(unit).file(proto)
    except ValueError as error:
        raise LimitExceededError(f"The schema has a number that a descriptor cannot hold: {error}.") from None
    return proto


class _Writer:
    def __init__(self, unit: Unit) -> None:
        self._unit = unit
        self._is_proto3 = unit.file.syntax == "proto3"
        self._characters = 0

    def file(self, proto: Any) -> None:
        file = self._unit.file
        self._scope(proto, proto.message_type, file, file.package)
        for service in file.services:
            made = proto.service.add(name=service.name)
            write_options(made, service.options)
            for method in service.methods:
                (request, sends), (response, receives) = method.types
                rpc = made.method.add(
                    name=method.name, client_streaming=sends or None, server_streaming=receives or None
                )
                rpc.input_type, rpc.output_type = (self._full(each, file.package) for each in (request, response))
                write_options(rpc, method.options)

    def _full(self, name: str, scope: str) -> str:
        declared = self._unit.type_of(name, scope)
        name = f".{declared.name}" if declared else name
        self._characters += len(name)
        check_size(self._characters, "descriptor of the schema")
        return name

    def _scope(self, proto: Any, messages: Any, owner: Scope, scope: str) -> None:
        write_options(proto, owner.options)
        # These come first, because a record names its message by the position among them.
        for message in owner.messages:
            self._message(messages.add(), message, scope)
        for enum in owner.enums:
            _enum(proto.enum_type.add(), enum, self._is_proto3)
        for extend in owner.extends:
            for field in extend.fields:
                self._field(proto.extension.add(extendee=self._full(extend.name, scope)), messages, field, scope)

    def _message(self, proto: Any, message: Message, outer: str) -> None:
        proto.name = message.name
        scope = inside(outer, message.name)
        self._scope(proto, proto.nested_type, message, scope)
        oneofs = {oneof: index for index, oneof in enumerate(each for each in message.oneofs if each.fields)}
        for oneof in oneofs:
            write_options(proto.oneof_decl.add(name=oneof.name), oneof.options)
        taken = {field.name for field, _ in message.all_fields()} | {each.name for each in oneofs}
        for field, block in message.all_fields():
            made = proto.field.add(oneof_index=oneofs[block] if block else None)
            self._field(made, proto.nested_type, field, scope)
            if field.label == "optional" and self._is_proto3:
                made.proto3_optional, made.oneof_index = True, len(proto.oneof_decl)
                name = f"_{field.name.removeprefix('_')}"
                while name in taken:
                    name = f"X{name}"
                taken.add(proto.oneof_decl.add(name=name).name)
        _reserve(proto, message.reserved, 1, MAX_NUMBER)
        for ranges in message.extensions:
            # Their options declare extensions to come, and have no effect on values.
            for first, last in _numbers(ranges, MAX_NUMBER):
                proto.extension_range.add(start=first, end=last + 1)

    def _field(self, proto: Any, messages: Any, field: Field, scope: str) -> None:
        proto.name, proto.number = field.name, field.number
        proto.label = _FIELD.Label.Value(f"LABEL_{'repeated' if field.key_type else field.label or 'optional'}".upper())
        if field.key_type:
            entry = messages.add(name=re.sub(r"(?:^|_)_*(.?)", lambda found: found[1].upper(), field.name) + "Entry")
            entry.options.map_entry = True
            self._field(entry.field.add(), None, Field(None, field.key_type, "key", 1), scope)
            self._field(entry.field.add(), None, Field(None, field.type, "value", 2), scope)
            proto.type, proto.type_name = _FIELD.TYPE_MESSAGE, self._full(f".{scope}.{entry.name}", scope)
        elif field.type in SCALARS:
            proto.type = _FIELD.Type.Value(f"TYPE_{field.type.upper()}")
        else:
            declared = self._unit.type_of(field.type, scope)
            is_enum = declared and isinstance(declared.element, Enum)
            proto.type = _FIELD.TYPE_GROUP if field.group else _FIELD.TYPE_ENUM if is_enum else _FIELD.TYPE_MESSAGE
            proto.type_name = self._full(field.type, scope)
        if field.group:
            self._message(messages.add(), field.group, scope)
        if field.default is not None and not self._is_proto3:
            proto.default_value = _default(field.type, field.default)
        if field.json_name is not None:
            proto.json_name = field.json_name
        write_options(proto, field.options)


def _enum(proto: Any, enum: Enum, is_proto3: bool) -> None:
    proto.name = enum.name
    write_options(proto, enum.options)
    # proto3 needs its zero first, and normalization sorts negative constants before it.
    zero = next((each for each in enum.constants if each[1] == 0), None) if is_proto3 else None
    for name, number, options in sorted(enum.constants, key=lambda each: each is not zero):
        write_options(proto.value.add(name=name, number=number), options)
    _reserve(proto, enum.reserved, 0, _MAX_CONSTANT)


def _reserve(proto: Any, statements: list[Ranges], beyond: int, most: int) -> None:
    for ranges in statements:
        proto.reserved_name.extend(each for each in ranges.values if isinstance(each, str))
        for first, last in _numbers(ranges, most):
            proto.reserved_range.add(start=first, end=last + beyond)


def _numbers(ranges: Ranges, most: int) -> list[tuple[int, int]]:
    pairs = [each for each in ranges.values if not isinstance(each, str)]
    return [(first, first if last is None else most if last >= MAX_NUMBER else last) for first, last in pairs]


def _default(type_: str, text: str) -> str:
    """Converts a field's default value from .proto text to the form that a descriptor uses.

    In that form, numbers are decimal, and bytes have C escapes.
    """
    if type_ == "bytes":
        return re.sub(r"[^ !#-&(-\[\]-~]", lambda found: f"\\{ord(found[0]) & 0xFF:03o}", text)
    if type_ in SCALARS and type_ != "string" and (found := _OTHER_BASE.fullmatch(text)):
        return str(int(text, 8 if found[1] else 16))
    return text
