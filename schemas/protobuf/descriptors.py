"""Constants and helpers for the `protobuf` library's descriptors, whose attributes differ between library versions."""

from __future__ import annotations

from typing import Any

from google.protobuf.descriptor import FieldDescriptor

TYPE = "@type"
"""The JSON key that holds the name of a Protobuf message type.

It appears in the JSON of a `google.protobuf.Any`. It may also appear in the outermost object of a record's value, where
it selects one of the schema's message types.
"""
UNKNOWN = "@unknown"
"""The JSON key that holds the Base64-encoded bytes of any fields that the schema does not define."""

PACKAGE = "google.protobuf."
STRUCT, VALUE, LIST_VALUE, NULL_VALUE = (PACKAGE + each for each in ("Struct", "Value", "ListValue", "NullValue"))
AS_TEXT = frozenset(PACKAGE + each for each in ("Timestamp", "Duration", "FieldMask"))
WRAPPERS = frozenset(
    f"{PACKAGE}{each}Value"
    for each in ("Double", "Float", "Int64", "UInt64", "Int32", "UInt32", "Bool", "String", "Bytes")
)
WITH_OWN_JSON = frozenset({*AS_TEXT, *WRAPPERS, STRUCT, VALUE, LIST_VALUE, f"{PACKAGE}Any"})
"""The well-known message types, such as Timestamp, whose JSON form is not a plain object of their fields."""
INTEGERS = {
    FieldDescriptor.CPPTYPE_INT32: ("int32", range(-(2**31), 2**31)),
    FieldDescriptor.CPPTYPE_INT64: ("int64", range(-(2**63), 2**63)),
    FieldDescriptor.CPPTYPE_UINT32: ("uint32", range(2**32)),
    FieldDescriptor.CPPTYPE_UINT64: ("uint64", range(2**64)),
}
FLOATS = {FieldDescriptor.CPPTYPE_FLOAT: "float", FieldDescriptor.CPPTYPE_DOUBLE: "double"}


def is_repeated(field: Any) -> bool:
    return bool(field.is_repeated if hasattr(field, "is_repeated") else field.label == field.LABEL_REPEATED)


def is_required(field: Any) -> bool:
    return bool(field.is_required if hasattr(field, "is_required") else field.label == field.LABEL_REQUIRED)


def map_entry(field: Any) -> tuple[Any, Any] | None:
    """Returns the key field and the value field of a map field, or None if the field is not a map."""
    entry = field.message_type
    if entry is None or not entry.has_options or not entry.GetOptions().map_entry or not is_repeated(field):
        return None
    return entry.fields_by_number[1], entry.fields_by_number[2]
