"""Compares the descriptor that our parser makes of a .proto file with protoc's."""

import base64
from importlib.resources import files
from pathlib import Path

from google.protobuf import descriptor_pb2

from schemas import parse


def _all_folders(folders):
    return (*folders, files("grpc_tools") / "_proto")


def compiled(path, folders, output):
    """Returns protoc's descriptors of a file and its imports, or None if it refuses the file."""
    from grpc_tools import protoc

    words = [f"-I{each}" for each in _all_folders(folders)]
    if protoc.main(["protoc", *words, "--include_imports", f"-o{output}", path]):
        return None
    return descriptor_pb2.FileDescriptorSet.FromString(Path(output).read_bytes()).file


def parsed(path, folders):
    text = next(file for each in _all_folders(folders) if (file := Path(each, path)).exists()).read_text()
    imports = parse("PROTOBUF", text, stored=True).imports
    return parse("PROTOBUF", text, {each: parsed(each, folders) for each in imports})


def descriptor_of(schema):
    return descriptor_pb2.FileDescriptorProto.FromString(base64.b64decode(schema.formatted("serialized")))


def facts(file):
    """Returns all that determines bytes and JSON, without the order of declarations."""
    found: dict[object, object] = {"package": file.package, "is_proto3": file.syntax == "proto3"}
    found["order"] = [each.name for each in file.message_type if not _is_group(each, file)]
    for service in file.service:
        for rpc in service.method:
            found[service.name, rpc.name] = rpc.input_type, rpc.output_type, rpc.client_streaming, rpc.server_streaming
    _collect(file, file.message_type, "", found)
    return found


def _is_group(message, file):
    return any(each.type == each.TYPE_GROUP and each.name == message.name.lower() for each in file.extension)


def _collect(scope, messages, prefix, found):
    for enum in scope.enum_type:
        found[prefix + enum.name] = [(each.name, each.number) for each in enum.value], _reserved(enum)
    for field in scope.extension:
        found[f"{prefix}[{field.name}]"] = _field(field, None)
    for message in messages:
        ranges = [(each.start, each.end) for each in message.extension_range]
        found[prefix + message.name] = message.options.map_entry, _reserved(message), ranges
        for field in message.field:
            found[f"{prefix}{message.name}.{field.name}"] = _field(field, message)
        _collect(message, message.nested_type, f"{prefix}{message.name}.", found)


def _reserved(element):
    return [(each.start, each.end) for each in element.reserved_range], list(element.reserved_name)


def _field(field, message):
    first, *rest = field.name.split("_")
    json_name = field.json_name or first + "".join(each[:1].upper() + each[1:] for each in rest)
    oneof = message.oneof_decl[field.oneof_index].name if field.HasField("oneof_index") else None
    default = field.default_value
    if default and field.type in (field.TYPE_FLOAT, field.TYPE_DOUBLE):
        default = f"{float(default):.6g}"
    if field.type == field.TYPE_BYTES:
        default = default.encode().decode("unicode_escape")
    packed = field.options.packed if field.options.HasField("packed") else None
    return field.number, field.label, field.type, field.type_name, field.extendee, json_name, oneof, default, packed
