"""The exact types of a schema's fields, in the same terms for all three languages."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field
from enum import StrEnum
from functools import cached_property
from typing import Any


class Kind(StrEnum):
    NULL = "null"
    BOOLEAN = "boolean"
    INT32 = "int32"
    INT64 = "int64"
    UINT32 = "uint32"
    UINT64 = "uint64"
    INTEGER = "integer"
    """An integer of any size, in JSON Schema."""
    FLOAT = "float"
    DOUBLE = "double"
    NUMBER = "number"
    """A number with any digits, in JSON Schema."""
    DECIMAL = "decimal"
    STRING = "string"
    BYTES = "bytes"
    ENUM = "enum"
    UUID = "uuid"
    DATE = "date"
    TIME = "time"
    TIMESTAMP = "timestamp"
    LOCAL_TIMESTAMP = "local-timestamp"
    DURATION = "duration"
    RECORD = "record"
    ARRAY = "array"
    MAP = "map"
    UNION = "union"
    """Two or more branches besides null."""
    ANY = "any"


INTEGERS = frozenset({Kind.INT32, Kind.INT64, Kind.UINT32, Kind.UINT64, Kind.INTEGER})
FRACTIONS = frozenset({Kind.FLOAT, Kind.DOUBLE, Kind.NUMBER, Kind.DECIMAL})
TIMES = frozenset({Kind.DATE, Kind.TIME, Kind.TIMESTAMP, Kind.LOCAL_TIMESTAMP})
CONTAINERS = frozenset({Kind.RECORD, Kind.ARRAY, Kind.MAP})
ELEMENT = ""
"""The name under which an array or a map has the type of its elements."""


@dataclass(frozen=True)
class FieldType:
    """The type of a value as `Schema.decode` returns it. A union of null and one other type is that type, nullable.

    Decimals, dates and times are strings in the decoded JSON, and so are Protobuf's 64-bit integers.
    """

    kind: Kind
    is_nullable: bool = False
    """The value may be null, or absent from the decoded JSON."""
    precision: int | None = None
    """The digits of a decimal; None if each value has its own."""
    scale: int | None = None
    """The digits after the point of a decimal, or of the seconds in a time."""
    is_required: bool = field(default=False, compare=False)
    """A record cannot be encoded without this field."""
    is_optional: bool = field(default=False, compare=False)
    """A property of JSON Schema may be absent, which differs from null and from any default."""
    name: str = field(default="", compare=False)
    """The full name of a Protobuf message."""
    aliases: tuple[str, ...] = field(default=(), compare=False)
    """The names that an Avro field had in earlier versions."""
    label: str = field(default="", compare=False)
    """The name of an Avro type as a branch of a union: its full name, or a word such as `long`."""
    label_aliases: tuple[str, ...] = field(default=(), compare=False)
    """The full names that an Avro type had in earlier versions."""
    number: int | None = field(default=None, compare=False)
    """The number of a Protobuf field, which identifies it in all versions."""
    oneof: str = field(default="", compare=False)
    """The Protobuf `oneof` that has the field."""
    size: int = field(default=0, compare=False)
    """The bytes of an Avro `fixed`."""
    logical_type: str = field(default="", compare=False)
    """The valid logical type of an Avro type."""
    read_bytes: Callable[[bytes], str | None] | None = field(default=None, compare=False, repr=False)
    """Returns the text that an Avro logical type gives to bytes, if they are valid for it."""
    symbols: Mapping[str, int] = field(default_factory=dict, compare=False, repr=False)
    """The allowed strings of an enum, each with its number or position."""
    default_symbol: str | None = field(default=None, compare=False)
    """It replaces a symbol that an Avro enum no longer has."""
    load_default: Callable[[], Any] | None = field(default=None, compare=False, repr=False)
    """Returns the field's default as decoded JSON. Raises InvalidValueError."""
    find_branch: Callable[[Any], tuple[str, Any]] | None = field(default=None, compare=False, repr=False)
    """Returns the label of the branch that a decoded value of an Avro union has, and the value without that label."""
    load_members: Callable[[], Mapping[str, FieldType]] = field(default=dict, compare=False, repr=False)

    @cached_property
    def members(self) -> Mapping[str, FieldType]:
        """The fields of a record, the branches of a union, or ELEMENT. They load late, because types may recurse."""
        return self.load_members()

    def at(self, path: Iterable[str | int]) -> FieldType | None:
        """Returns the type at a path such as `("items", 0, "price")`; None if there is no such field.

        A step into a union names a branch."""
        found: FieldType | None = self
        for step in path:
            if found is None or found.kind is Kind.ANY:
                break
            if found.kind is (Kind.ARRAY if isinstance(step, int) else Kind.MAP):
                found = found.members[ELEMENT]
            else:
                found = found.members.get(step) if isinstance(step, str) and found.kind is not Kind.ARRAY else None
        return found
