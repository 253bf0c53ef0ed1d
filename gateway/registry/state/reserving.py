"""The rules of the setting `validateFields`: a subject reserves the names of fields in its metadata, for good."""

from __future__ import annotations

from typing import Final

from gateway.registry.state.contracts import property_of
from gateway.registry.state.errors import invalid_schema
from gateway.registry.state.records import Version
from schemas import Schema
from schemas.errors import shown
from schemas.limits import MAX_INCOMPATIBILITIES

RESERVED_PROPERTY: Final = "confluent:reserved"
RESERVED_PREFIX: Final = "$$"


def breaches(schema: Schema, new: Version, latest: Version | None) -> list[str]:
    """Returns a sentence for each reserved name that the new version uses or gives up. Raises ApiError."""
    for name in schema.field_names:
        if name.startswith(RESERVED_PREFIX):
            raise invalid_schema(f"The name of the field {shown(name)} begins with {RESERVED_PREFIX}.")
    reserved = _reserved(new)
    given_up = set() if latest is None else _reserved(latest) - reserved
    used = reserved.intersection(schema.field_names)
    return [
        *(f"The new schema no longer has {shown(name)} in {RESERVED_PROPERTY}." for name in sorted(given_up)),
        *(f"The new schema has the field {shown(name)}, which is in {RESERVED_PROPERTY}." for name in sorted(used)),
    ][:MAX_INCOMPATIBILITIES]


def _reserved(version: Version) -> set[str]:
    names = str(property_of(version.metadata, RESERVED_PROPERTY) or "")
    return {each.strip() for each in names.split(",")} - {""}
