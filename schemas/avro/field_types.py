"""The field types of an Avro schema."""

from __future__ import annotations

from dataclasses import replace
from functools import partial
from typing import Any

from schemas.avro.decoder import Decoder
from schemas.avro.encoder import Encoder, Form
from schemas.avro.logical import FRACTION_DIGITS, logical_type
from schemas.avro.types import NO_DEFAULT, Field, Type
from schemas.field_types import ELEMENT, FieldType, Kind

_RENAMED = {"int": Kind.INT32, "long": Kind.INT64, "fixed": Kind.BYTES}


def field_type(type_: Type) -> FieldType:
    if type_.kind == "union":
        return _of_union(type_)
    return replace(_of_branch(type_), label=type_.label, label_aliases=type_.aliases)


def _of_union(union: Type) -> FieldType:
    branches = [each for each in union.members if each.kind != "null"]
    is_nullable = len(branches) < len(union.members)
    if len(branches) < 2:
        return replace(field_type(branches[0] if branches else Type("null")), is_nullable=is_nullable)
    encoder = Encoder(Form.PLAIN)
    return FieldType(
        Kind.UNION,
        is_nullable,
        find_branch=lambda value: encoder.union(union).find_branch(value),
        load_members=lambda: {each.label: field_type(each) for each in branches},
    )


def _of_branch(type_: Type) -> FieldType:
    logical = logical_type(type_)
    if logical == "decimal":
        return FieldType(Kind.DECIMAL, False, type_.properties["precision"], type_.properties.get("scale", 0))
    if logical and logical != "duration":  # The JSON of a duration is its bytes.
        name, _, unit = logical.rpartition("-")
        return FieldType(Kind(name), scale=FRACTION_DIGITS[unit]) if unit in FRACTION_DIGITS else FieldType(Kind(unit))
    kind = _RENAMED.get(type_.kind) or Kind(type_.kind)
    if kind is Kind.ENUM:
        return FieldType(kind, symbols=type_.symbols, default_symbol=type_.default_symbol)
    return FieldType(kind, kind is Kind.NULL, size=type_.size, load_members=lambda: _members(type_))


def _members(type_: Type) -> dict[str, FieldType]:
    if type_.members:
        return {ELEMENT: field_type(type_.members[0])}
    return {name: _of_field(each) for name, each in type_.fields.items()}


def _of_field(field: Field) -> FieldType:
    default = None if field.default is NO_DEFAULT else partial(_decode_default, field)
    return replace(field_type(field.type), is_required=default is None, aliases=field.aliases, load_default=default)


def _decode_default(field: Field) -> Any:
    return Decoder(Encoder(Form.PLAIN)).decode(field.type, Encoder(Form.DEFAULT).encode(field.type, field.default))
