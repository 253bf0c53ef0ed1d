"""Decodes only those fields of a value with a schema that the query uses. Does no I/O."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

import msgspec

from admin.columns import Data
from client.schemas.wire import HEAD_BYTES
from commands.sql.resolution import Resolution
from commands.sql.table import META
from commands.sql.usage import Usage
from schemas import Schema
from schemas.field_types import Kind

type Row = tuple[Data, bool, Data]
"""A value as text, whether that text is a JSON object, and the value converted to the newest schema version. The last
is None if the conversion changes nothing.
"""
type Projection = Callable[[bytes], Row | None]
"""Reads a value that begins with its schema's id. Returns None if the value needs the general decoder."""

_WITHOUT_FIELDS: Final[Row] = (b"{}", True, None)


def find_projection(schema: Schema, resolution: Resolution, usage: Usage) -> Projection | None:
    """Returns a faster way to read the values of a schema for this query, or None if there is none.

    Unless the query uses `_value`, the text of a row may lack fields.
    """
    needs_text = usage.uses(["_value"])
    if not needs_text and usage.names <= set(META):
        return lambda _: _WITHOUT_FIELDS
    if resolution.layout or resolution.type.kind is not Kind.RECORD or schema.schema_type != "AVRO":
        return None
    names = schema.field_names if needs_text else resolution.list_used_fields()
    if not names and not needs_text:
        return lambda _: _WITHOUT_FIELDS
    read_fields = schema.field_reader(names)
    if read_fields is None:
        return None
    encode, convert = msgspec.json.Encoder().encode, resolution.convert

    def read_unchanged(data: bytes) -> Row | None:
        value = read_fields(data, HEAD_BYTES)
        return None if value is None else (encode(value), True, None)

    def read_and_convert(data: bytes) -> Row | None:
        value = read_fields(data, HEAD_BYTES)
        return None if value is None else (encode(value), True, encode(convert(value)))

    return read_unchanged if resolution.keeps_finite_values() else read_and_convert
