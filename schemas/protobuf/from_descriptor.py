"""Converts a FileDescriptorProto to a syntax tree.

The tree matches the text that Confluent prints: a map remains a repeated field of key-value messages, and type names
remain fully qualified.
"""

from __future__ import annotations

import re
from typing import Any

from google.protobuf import descriptor_pb2
from google.protobuf.message import DecodeError

from schemas.errors import InvalidSchemaError, shown
from schemas.limits import MAX_VALUE_PARTS, checked_name
from schemas.protobuf.descriptor_options import read_options
from schemas.protobuf.elements import Block, Enum, Field, File, Message, Method, Ranges, Scope, Service
from schemas.protobuf.parser import NO_EDITIONS, check_braces
from schemas.protobuf.wire import count_parts

_FIELD: Any = descriptor_pb2.FieldDescriptorProto
_NAME = re.compile(r"[\w.-]+", re.ASCII)


def from_descriptor(data: bytes) -> File:
    try:
        count_parts(descriptor_pb2.FileDescriptorProto.DESCRIPTOR, data, MAX_VALUE_PARTS, "schema")
        return _file(descriptor_pb2.FileDescriptorProto.FromString(data))
    except DecodeError, UnicodeDecodeError:
        raise InvalidSchemaError("The schema is neither a .proto file nor a FileDescriptorProto in base64.") from None


def _file(given: Any) -> File:
    if given.syntax not in ("", "proto2", "proto3") or given.HasField("edition"):
        raise InvalidSchemaError(f"The descriptor has the syntax {shown(given.syntax)}: {NO_EDITIONS}.")
    syntax = given.syntax if given.syntax in ("proto2", "proto3") else None
    file = File(syntax=syntax, package=given.package and _name(given.package))
    public = set(given.public_dependency)
    for index, name in enumerate(given.dependency):
        (file.public_imports if index in public else file.imports).append(_text(name))
    _fill(file, given, given.message_type, syntax == "proto3", 0)
    for service in given.service:
        file.services.append(Service(_name(service.name), list(map(_method, service.method)), read_options(service)))
    return file


def _fill(scope: Scope, given: Any, messages: Any, is_proto3: bool, depth: int) -> None:
    check_braces(depth)
    scope.options = read_options(given)
    scope.messages = [_message(each, is_proto3, depth + 1) for each in messages]
    scope.enums = [_enum(each) for each in given.enum_type]
    extends: dict[str, Block] = {}
    for field in given.extension:
        extends.setdefault(field.extendee, Block(_name(field.extendee))).fields.append(_field(field, is_proto3, scope))
    scope.extends = list(extends.values())


def _message(given: Any, is_proto3: bool, depth: int) -> Message:
    message = Message(_name(given.name), reserved=_reserved(given, 1))
    _fill(message, given, given.nested_type, is_proto3, depth)
    message.extensions = [Ranges([_range(each, 1)], read_options(each)) for each in given.extension_range]
    oneofs = [Block(_name(each.name), options=read_options(each)) for each in given.oneof_decl]
    for each in given.field:
        field = _field(each, is_proto3, message)
        if not each.HasField("oneof_index") or each.proto3_optional:
            message.fields.append(field)
        elif 0 <= each.oneof_index < len(oneofs):
            field.label = None
            oneofs[each.oneof_index].fields.append(field)
        else:
            raise InvalidSchemaError(
                f"The field {shown(field.name)} of {shown(message.name)} is in a oneof that is not there."
            )
    message.oneofs = [each for each in oneofs if each.fields]
    return message


def _field(given: Any, is_proto3: bool, scope: Scope) -> Field:
    label = _FIELD.Label.Name(given.label).removeprefix("LABEL_").lower()
    if is_proto3 and label != "repeated":
        label = "optional" if given.proto3_optional else None
    type_ = _name(given.type_name) if given.type_name else _FIELD.Type.Name(given.type).removeprefix("TYPE_").lower()
    field = Field(label, type_, _name(given.name), given.number, read_options(given))
    if given.type == _FIELD.TYPE_GROUP:
        # The text has the body of a group in its field, and the descriptor beside it.
        field.type = type_.rpartition(".")[2]
        field.group = next((each for each in scope.messages if each.name == field.type), None)
        if field.group is None or is_proto3 or field.name != field.type.lower():
            raise InvalidSchemaError(f"The field {shown(field.name)} is a group that proto2 cannot declare.")
        scope.messages.remove(field.group)
    if given.HasField("default_value") and not is_proto3:
        field.default = _text(given.default_value)
    if given.HasField("json_name"):
        field.json_name = _text(given.json_name)
    return field


def _enum(given: Any) -> Enum:
    constants = [(_name(each.name), each.number, read_options(each)) for each in given.value]
    return Enum(_name(given.name), constants, read_options(given), _reserved(given, 0))


def _method(given: Any) -> Method:
    types = [(_name(given.input_type), given.client_streaming), (_name(given.output_type), given.server_streaming)]
    return Method(_name(given.name), types, read_options(given))


def _reserved(given: Any, beyond: int) -> list[Ranges]:
    ranges = [Ranges([_range(each, beyond)]) for each in given.reserved_range]
    return ranges + [Ranges([_text(name)]) for name in given.reserved_name]


def _range(given: Any, beyond: int) -> tuple[int, int | None]:
    """Converts a descriptor's `reserved` or `extensions` range to (first, last). For a single number, `last` is None.

    `beyond` is 1 for a message's ranges, whose end is exclusive, and 0 for an enum's ranges, whose end is inclusive.
    """
    last = given.end - beyond
    return given.start, None if last == given.start else last


def _text(text: str | bytes) -> str:
    """Returns a descriptor's string as `str`.

    The `protobuf` library returns bytes if a string is not valid UTF-8. This function then raises UnicodeDecodeError.
    """
    return text if isinstance(text, str) else text.decode()


def _name(name: str | bytes) -> str:
    """Validates and returns a name from a descriptor.

    Names are printed without escaping, so each name must consist only of letters, digits, `_`, `.` and `-`.
    """
    if not _NAME.fullmatch(name := _text(name)):
        raise InvalidSchemaError(f"The descriptor has {shown(name)} in the place of a name.")
    return checked_name(name)
