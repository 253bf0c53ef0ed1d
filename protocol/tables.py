"""Describes protocol messages as tables for the C extension. The extension encodes and decodes messages several times
faster than Python.

The C code (`protocol/native/decode.c` and `encode.c`) handles only well-formed messages, and decodes no unknown tagged
fields. For anything else, the C code returns None, and the generated Python codecs produce the result or the error. The
Python codecs also do all the work if the extension is missing. `tests/unit/protocol/test_tables.py` checks that the C
and Python codecs agree.
"""

from __future__ import annotations

from enum import IntEnum
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from protocol import fields
from protocol.compiler import ResolvedField, resolve
from protocol.message import Message
from protocol.native import native

if TYPE_CHECKING:
    from protocol.native._native import Table

ERROR_CODE: Final = "error_code"
"""The name of a response's error code fields. The error metrics count these fields, both at the top level and in nested
arrays.
"""


class ValueType(IntEnum):
    """The type of a field in a codec table. This enum and `Presence` must use the same numbers as table.c."""

    BOOL, SIGNED, UNSIGNED, FLOAT, UUID, STRING, BYTES, RECORDS, STRUCT = range(9)


class Presence(IntEnum):
    """How a field appears in one version of a message.

    ABSENT and IGNORED both mean that the version lacks the field. Encoding fails if an ABSENT field is not at its
    default value. The value of an IGNORED field is simply dropped.
    """

    IN_PLACE, TAGGED, ABSENT, IGNORED, UNKNOWN_TAGS = range(5)


class Row(NamedTuple):
    name: str
    default: Any = None
    element: Table | None = None
    presence: Presence = Presence.ABSENT
    type: ValueType = ValueType.BYTES
    """The field's type, or the type of its elements if it is an array."""
    size: int = 0
    tag: int = 0
    is_array: bool = False
    is_nullable: bool = False
    is_compact: bool = False
    is_error_code: bool = False


_TYPES: Final[dict[type[fields.Field], ValueType]] = {
    fields.Bool: ValueType.BOOL,
    **dict.fromkeys((fields.Int8, fields.Int16, fields.Int32, fields.Int64), ValueType.SIGNED),
    **dict.fromkeys((fields.Uint16, fields.Uint32), ValueType.UNSIGNED),
    fields.Float64: ValueType.FLOAT,
    fields.Uuid128: ValueType.UUID,
    fields.String: ValueType.STRING,
    fields.Bytes: ValueType.BYTES,
    fields.Records: ValueType.RECORDS,
    fields.Struct: ValueType.STRUCT,
}


def build_table(cls: type[Message], version: int) -> Table:
    spec = cls.SPEC
    return _table(cls, version, spec.is_flexible(version), spec.kind == "response", spec.key or 0)


def _table(cls: type[Message], version: int, is_flexible: bool, counts_errors: bool, record_type: int = 0) -> Table:
    rows = [_row(resolved, version, is_flexible, counts_errors) for resolved in resolve(cls)]
    rows.append(Row("unknown_tagged_fields", presence=Presence.UNKNOWN_TAGS if is_flexible else Presence.ABSENT))
    assert len(rows) == len(cls.__struct_fields__), "the decoder must fill every slot"
    rows.sort(key=lambda row: (row.presence, row.tag))
    return native.new_table(cls, record_type, is_flexible, tuple(rows))


def _row(resolved: ResolvedField, version: int, is_flexible: bool, counts_errors: bool) -> Row:
    name, field, default, element = resolved
    is_array = isinstance(field, fields.Array)
    kind = (field.of or fields.Struct) if isinstance(field, fields.Array) else type(field)
    assert not (is_array and default), "the decoder knows only null and the empty array as defaults"
    table = None
    if field.is_present(version):
        presence = Presence.TAGGED if field.is_tagged(version) else Presence.IN_PLACE
        if element is not None:
            table = _table(element, version, is_flexible, counts_errors and is_array)
    elif field.ignorable and not (counts_errors and is_array and element is not None):
        presence = Presence.IGNORED
    else:
        presence = Presence.ABSENT  # Also for an ignorable array, if the error codes in its elements would count.
    return Row(
        name,
        default,
        table,
        presence,
        _TYPES[kind],
        size=kind.SIZE if issubclass(kind, fields.Fixed) else 0,
        tag=(field.tag or 0) if presence is Presence.TAGGED else 0,
        is_array=is_array,
        is_nullable=field.is_nullable(version),
        is_compact=is_flexible and field.compact,
        is_error_code=counts_errors and name == ERROR_CODE,
    )
