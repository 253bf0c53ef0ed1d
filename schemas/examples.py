"""Builds an example value for a schema, as a template for a person to edit."""

from __future__ import annotations

from contextlib import suppress
from typing import Any, Final

from schemas.errors import InvalidValueError
from schemas.field_types import ELEMENT, FRACTIONS, INTEGERS, FieldType, Kind
from schemas.schema import Schema

PARTS_MAX: Final = 500
_OPTIONAL_DEPTH: Final = 3
"""An example value includes optional fields down to this nesting depth. Deeper levels have only required fields.

Without this limit, the example for a recursive type would be infinite.
"""
_DEPTH_MAX: Final = 30
_SCALARS: Final[dict[Kind, Any]] = {
    **dict.fromkeys(INTEGERS | FRACTIONS, 0),
    Kind.BOOLEAN: False,
    Kind.DECIMAL: "0",
    Kind.STRING: "text",
    Kind.BYTES: "",
    Kind.UUID: "00000000-0000-0000-0000-000000000000",
    Kind.DATE: "2026-01-31",
    Kind.TIME: "12:00:00",
    Kind.TIMESTAMP: "2026-01-31T12:00:00Z",
    Kind.LOCAL_TIMESTAMP: "2026-01-31T12:00:00",
    Kind.DURATION: "1s",
}


def example_of(schema: Schema, message: str | None = None) -> Any:
    """Returns an example value for the schema, normally with its optional fields.

    If the example is valid only without the optional fields, they are left out. The result can still be invalid, for
    example because of a `pattern`.

    Raises InvalidValueError if the schema defines no value type, such as a Protobuf file without messages.
    """
    root = schema.value_type(message)
    examples = [_Builder(schema.schema_type, depth).build(root, 0) for depth in (_OPTIONAL_DEPTH, 0)]
    for example in examples:
        with suppress(InvalidValueError):
            schema.encode(example, message)
            return example
    return examples[0]


class _Builder:
    def __init__(self, language: str, optional_depth: int) -> None:
        self._language, self._optional_depth = language, optional_depth
        self._parts = 0

    def build(self, type_: FieldType, depth: int) -> Any:
        self._parts += 1
        kind, is_full = type_.kind, depth < self._optional_depth and self._parts < PARTS_MAX
        if depth > _DEPTH_MAX or self._parts > 4 * PARTS_MAX or (type_.is_nullable and depth and not is_full):
            return None
        with suppress(InvalidValueError):
            if type_.load_default and self._language != "PROTOBUF" and (default := type_.load_default()):
                return default
        if type_.symbols:
            return next(iter(type_.symbols))
        if kind is Kind.RECORD:
            return {name: self.build(each, depth + 1) for name, each in _choose_fields(type_, is_full=is_full)}
        if kind is Kind.ARRAY:
            return [self.build(type_.members[ELEMENT], depth + 1)] if is_full else []
        if kind is Kind.UNION:
            label, branch = next(iter(type_.members.items()))
            value = self.build(branch, depth + 1)
            return {label: value} if self._language == "AVRO" else value
        if kind is Kind.MAP or type_.name in ("google.protobuf.Struct", "google.protobuf.Any"):
            return {}
        if kind is Kind.TIME and type_.scale is None:
            return f"{_SCALARS[kind]}Z"
        return "0" * type_.size if type_.size else _SCALARS.get(kind)


def _choose_fields(record: FieldType, *, is_full: bool) -> list[tuple[str, FieldType]]:
    """Returns the record's fields to include in an example: all if `is_full`, otherwise the required ones.

    Only the first field of each Protobuf `oneof` is included.
    """
    chosen: dict[tuple[str, str], tuple[str, FieldType]] = {}
    for name, each in record.members.items():
        if is_full or each.is_required:
            chosen.setdefault(("oneof", each.oneof) if each.oneof else ("field", name), (name, each))
    return list(chosen.values())
