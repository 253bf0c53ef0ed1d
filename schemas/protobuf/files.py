"""Builds the Protobuf descriptors for a schema and its .proto dependencies."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

from schemas.limits import Walk, finish
from schemas.protobuf.names import Unit
from schemas.protobuf.to_descriptor import to_descriptor
from schemas.protobuf.well_known import known

# The name that Confluent's registry gives to the file of a schema.
_OWN_NAME = "default"


def serialize_descriptor(unit: Unit, references: Mapping[str, Unit]) -> bytes:
    """Returns a schema as a serialized FileDescriptorProto.

    Imports that cannot be resolved are left out, because clients load every dependency that the descriptor names.
    """
    return bytes(to_descriptor(unit, _OWN_NAME, list(_needed_files(unit, references))).SerializeToString())


def descriptors(unit: Unit, references: Mapping[str, Unit]) -> Iterator[Any]:
    """Returns a FileDescriptorProto for the schema, and one for each file that the schema needs.

    Each file comes after its dependencies, so the schema's own file is last.
    """
    ordered: list[tuple[Unit, str, list[str]]] = []
    seen = {_OWN_NAME}

    def visit(name: str, file: Unit) -> Walk[None]:
        needed = _needed_files(file, references)
        for path, other in needed.items():
            if path not in seen:
                seen.add(path)
                yield visit(path, other)
        ordered.append((file, name, list(needed)))

    finish(visit(_OWN_NAME, unit))
    return (to_descriptor(*each) for each in ordered)


def _needed_files(unit: Unit, references: Mapping[str, Unit]) -> dict[str, Unit]:
    found = {path: references.get(path) or known(path.replace("/", ".")).get(path) for path in unit.needed()}
    return {path: other for path, other in found.items() if other and other is not unit}
