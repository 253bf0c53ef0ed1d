"""Describes an Avro schema's types as language-independent `FieldType`s."""

from __future__ import annotations

from functools import partial
from typing import Any

from schemas.avro.decoder import Decoder
from schemas.avro.encoder import Encoder, Form
from schemas.avro.logical import FRACTION_DIGITS, logical_type, text_reader
from schemas.avro.types import NO_DEFAULT, Field, Type
from schemas.field_types import ELEMENT, FieldType, Kind

_RENAMED = {"int": Kind.INT32, "long": Kind.INT64, "fixed": Kind.BYTES}


def field_type(type_: Type, **of_field: Any) -> FieldType:
    """Returns the `FieldType` of an Avro type.

    If the type belongs to a record field, pass that field's attributes, such as its aliases, as keyword arguments. They
    are added to the result.
    """
    if type_.kind != "union":
        return _of_branch(type_, **{"is_nullable": type_.kind == "null", **of_field})
    branches = [each for each in type_.members if each.kind != "null"]
    is_nullable = len(branches) < len(type_.members)
    if len(branches) < 2:
        return _of_branch(branches[0] if branches else Type("null"), is_nullable=is_nullable, **of_field)
    encoder = Encoder(Form.PLAIN)
    return FieldType(
        Kind.UNION,
        is_nullable,
        find_branch=lambda value: encoder.union(type_).find_branch(value),
        load_members=lambda: {each.label: field_type(each) for each in branches},
        **of_field,
    )


def _of_branch(type_: Type, **attributes: Any) -> FieldType:
    logical = logical_type(type_) or ""
    create = partial(FieldType, label=type_.label, label_aliases=type_.aliases, logical_type=logical, **attributes)
    if logical and type_.kind in ("bytes", "fixed"):
        create = partial(create, read_bytes=text_reader(type_, avro_json=False))
    if logical == "decimal":
        return create(
            kind=Kind.DECIMAL, precision=type_.properties["precision"], scale=type_.properties.get("scale", 0)
        )
    if logical and logical != "duration":  # The JSON of a duration is its bytes.
        name, _, unit = logical.rpartition("-")
        return (
            create(kind=Kind(name), scale=FRACTION_DIGITS[unit]) if unit in FRACTION_DIGITS else create(kind=Kind(unit))
        )
    kind = _RENAMED.get(type_.kind) or Kind(type_.kind)
    if kind is Kind.ENUM:
        return create(kind=kind, symbols=type_.symbols, default_symbol=type_.default_symbol)
    return create(kind=kind, size=type_.size, load_members=lambda: _members(type_))


def _members(type_: Type) -> dict[str, FieldType]:
    if type_.members:
        return {ELEMENT: field_type(type_.members[0])}
    return {name: _of_field(each) for name, each in type_.fields.items()}


def _of_field(field: Field) -> FieldType:
    default = None if field.default is NO_DEFAULT else partial(_decode_default, field)
    return field_type(field.type, is_required=default is None, aliases=field.aliases, load_default=default)


def _decode_default(field: Field) -> Any:
    return Decoder(Encoder(Form.PLAIN)).decode(field.type, Encoder(Form.DEFAULT).encode(field.type, field.default))
