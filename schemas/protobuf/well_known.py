"""The built-in .proto files. A schema may import these files without listing them in its references.

These are Protobuf's own files, Google's common types, and Confluent's files.
"""

from __future__ import annotations

from collections.abc import Mapping
from functools import cache
from importlib import import_module

from schemas.protobuf.elements import File
from schemas.protobuf.names import Unit, VisibleNames
from schemas.protobuf.parser import parse

_MODULES = {
    "google.protobuf.": "any descriptor duration empty field_mask source_context struct timestamp type wrappers api",
    "google.type.": "calendar_period color date datetime dayofweek decimal expr fraction interval latlng "
    "localized_text money month phone_number postal_address quaternion timeofday",
}
# The number of the option that carries Confluent's documentation, parameters, tags and rules of an element.
META_NUMBER = 1088
META_OPTIONS = {
    f"{kind.title().replace('_', '')}Options": f"{kind}_meta"
    for kind in ("file", "message", "field", "enum", "enum_value")
}
META_MESSAGES = """
message Meta { string doc = 1; map<string, string> params = 2; repeated string tags = 3; repeated Rule rules = 4; }
message Rule { string name = 1; string doc = 2; string expr = 3; string sql = 4; }
"""
_CONFLUENT = {
    "confluent/meta.proto": 'package confluent; import "google/protobuf/descriptor.proto";'
    + META_MESSAGES
    + "".join(f"extend google.protobuf.{of} {{ Meta {name} = {META_NUMBER}; }}" for of, name in META_OPTIONS.items()),
    "confluent/type/decimal.proto": "package confluent.type;"
    "message Decimal { bytes value = 1; uint32 precision = 2; int32 scale = 3; }",
    "confluent/type/variant.proto": "package confluent.type; message Variant { bytes metadata = 1; bytes value = 2; }",
}


def known(name: str) -> Mapping[str, Unit]:
    """Returns the built-in .proto files that could declare the fully qualified type `name`, keyed by their paths."""
    if not name.startswith(("google.", "confluent.")):
        return {}
    package = next((each for each in (*_MODULES, "confluent.") if name.startswith(each)), None)
    return _units(package) if package else {}


def is_known(path: str) -> bool:
    folder, _, name = path.removesuffix(".proto").rpartition("/")
    return path in _CONFLUENT or name in _MODULES.get(f"{folder.replace('/', '.')}.", "").split()


@cache
def _units(package: str) -> dict[str, Unit]:
    units = {path: Unit(file, stored=True) for path, file in _files(package).items()}
    for unit in units.values():
        unit.link(VisibleNames(unit, units, lambda name: {} if name.startswith(package) else known(name)))
    return units


def _files(package: str) -> dict[str, File]:
    if package not in _MODULES:
        return {path: parse(f'syntax = "proto3"; {text}') for path, text in _CONFLUENT.items()}
    from schemas.protobuf.from_descriptor import from_descriptor

    descriptors = [import_module(f"{package}{name}_pb2").DESCRIPTOR for name in _MODULES[package].split()]
    return {each.name: from_descriptor(each.serialized_pb) for each in descriptors}
