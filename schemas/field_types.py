"""Describes the types of a schema's fields in a form that is common to Avro, JSON Schema and Protobuf."""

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
    """JSON Schema's integer, which has no size limit."""
    FLOAT = "float"
    DOUBLE = "double"
    NUMBER = "number"
    """JSON Schema's number, which has no precision limit."""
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
    """A union with two or more branches besides null."""
    ANY = "any"


INTEGERS = frozenset({Kind.INT32, Kind.INT64, Kind.UINT32, Kind.UINT64, Kind.INTEGER})
FRACTIONS = frozenset({Kind.FLOAT, Kind.DOUBLE, Kind.NUMBER, Kind.DECIMAL})
TIMES = frozenset({Kind.DATE, Kind.TIME, Kind.TIMESTAMP, Kind.LOCAL_TIMESTAMP})
CONTAINERS = frozenset({Kind.RECORD, Kind.ARRAY, Kind.MAP})
ELEMENT = ""
"""The key under which `FieldType.members` stores the element type of an array or a map."""


@dataclass(frozen=True)
class FieldType:
    """The type of a value in the JSON that `Schema.decode` returns.

    A union of null and one other type is represented as that other type, with `is_nullable` set. Decimals, dates and
    times are strings in the decoded JSON, and so are Protobuf's 64-bit integers.
    """

    kind: Kind
    is_nullable: bool = False
    """Whether the value may be null or missing in the decoded JSON."""
    precision: int | None = None
    """The total number of digits of a decimal; None if each value has its own precision."""
    scale: int | None = None
    """The number of digits after the decimal point. In a time type, these digits are the fraction of a second."""
    is_required: bool = field(default=False, compare=False)
    """Whether the enclosing record cannot be encoded without this field."""
    is_optional: bool = field(default=False, compare=False)
    """Whether this is a JSON Schema property that may be absent.

    An optional property is not necessarily nullable, and does not necessarily have a default.
    """
    name: str = field(default="", compare=False)
    """The full name of a Protobuf message."""
    aliases: tuple[str, ...] = field(default=(), compare=False)
    """The names that an Avro field had in earlier versions of the schema."""
    label: str = field(default="", compare=False)
    """The name that identifies this Avro type in a union, such as `com.example.Order` or `long`."""
    label_aliases: tuple[str, ...] = field(default=(), compare=False)
    """The full names that an Avro type had in earlier versions of the schema."""
    number: int | None = field(default=None, compare=False)
    """A Protobuf field's number. It identifies the field in all versions of the schema."""
    oneof: str = field(default="", compare=False)
    """The name of the Protobuf `oneof` that contains the field."""
    size: int = field(default=0, compare=False)
    """The size of an Avro `fixed`, in bytes."""
    logical_type: str = field(default="", compare=False)
    """The logical type of an Avro type, such as "date". Empty if it is missing or invalid."""
    read_bytes: Callable[[bytes], str | None] | None = field(default=None, compare=False, repr=False)
    """A function that formats the raw bytes of an Avro logical type as text, or returns None if they are invalid."""
    symbols: Mapping[str, int] = field(default_factory=dict, compare=False, repr=False)
    """The allowed strings of an enum, each with its number or position."""
    default_symbol: str | None = field(default=None, compare=False)
    """The symbol that an Avro reader uses in place of any symbol missing from its enum."""
    load_default: Callable[[], Any] | None = field(default=None, compare=False, repr=False)
    """A function that returns the field's default as decoded JSON, or raises InvalidValueError.

    None if there is no default.
    """
    find_branch: Callable[[Any], tuple[str, Any]] | None = field(default=None, compare=False, repr=False)
    """For an Avro union, a function that finds the branch of a decoded value.

    It returns the branch's name, and the value without its `{"branch": ...}` wrapper.
    """
    load_members: Callable[[], Mapping[str, FieldType]] = field(default=dict, compare=False, repr=False)

    @cached_property
    def members(self) -> Mapping[str, FieldType]:
        """The types nested in this one.

        A record has its fields here, by name. A union has its branches, by name. An array or a map has its element type
        under the key `ELEMENT`. The types are loaded lazily, because they may be recursive.
        """
        return self.load_members()

    def at(self, path: Iterable[str | int]) -> FieldType | None:
        """Returns the type at a path such as `("items", 0, "price")`; None if there is no such field.

        For a union, the next step of the path is a branch's name.
        """
        found: FieldType | None = self
        for step in path:
            if found is None or found.kind is Kind.ANY:
                break
            if found.kind is (Kind.ARRAY if isinstance(step, int) else Kind.MAP):
                found = found.members[ELEMENT]
            else:
                found = found.members.get(step) if isinstance(step, str) and found.kind is not Kind.ARRAY else None
        return found
