"""Collects which types occur in each field, from schemas and from JSON values. Does no I/O.

A `Shape` records which types have been seen, but not how often. So a record changes the shape only if it has a new
field or type. Most records have neither, and one fast compiled check is enough to skip them.

Counts are needed only for a field with several types. `columns.py` then counts the values of each type, and chooses one
type.
"""

from __future__ import annotations

import operator
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from functools import reduce
from typing import Annotated, Any, Final

import msgspec

from commands.sql.resolution import Resolution
from commands.sql.unions import has_containers
from commands.sql.usage import Usage
from schemas.field_types import ELEMENT, FieldType, Kind

FIELDS_MAX: Final = 500
"""The maximum number of fields to track per object. A further field is tracked only if the query names it."""
DEPTH_MAX: Final = 16
_RECURSION_DEPTH: Final = 8

SMALL: Final = "INT8"
"""The entry in `Shape.number_types` that stands for small integers, up to 2**53. A DOUBLE holds these exactly."""
BIGINT: Final = "BIGINT"
WIDE: Final = "DECIMAL(38,0)"
DOUBLE: Final = "DOUBLE"
HUGE: Final = "HUGE"
"""The entry in `Shape.number_types` that stands for numbers with possibly more than 38 digits."""
TEXT: Final = "VARCHAR"
_INTEGERS: Final = {
    SMALL: Annotated[int, msgspec.Meta(ge=-(2**53), le=2**53)],
    BIGINT: Annotated[int, msgspec.Meta(ge=-(2**63), le=2**63 - 1)],
}
_NUMBER_TYPES: Final = {
    **dict.fromkeys((Kind.INT32, Kind.UINT32, Kind.INTEGER), SMALL),
    **dict.fromkeys((Kind.FLOAT, Kind.DOUBLE, Kind.NUMBER), DOUBLE),
    Kind.INT64: BIGINT,
    Kind.UINT64: WIDE,
}
_TEXT_TYPES: Final = {
    **dict.fromkeys((Kind.STRING, Kind.BYTES, Kind.ENUM, Kind.UUID), TEXT),
    Kind.DATE: "DATE",
    Kind.TIME: "TIME",
    Kind.TIMESTAMP: "TIMESTAMPTZ",
    Kind.LOCAL_TIMESTAMP: "TIMESTAMP",
    Kind.DURATION: "INTERVAL",
}


@dataclass(slots=True)
class Shape:
    has_booleans: bool = False
    has_strings: bool = False
    string_types: set[str] = field(default_factory=set)
    """The SQL types, such as DATE, that schemas assign to the field's string values."""
    number_types: set[str] = field(default_factory=set)
    element: Shape | None = None
    fields: dict[str, Shape] | None = None
    entry: Shape | None = None
    """If the field is a map, the types that occur in the map's values."""
    has_decimals: bool = False
    """Whether the field has decimals, which are stored as strings to keep all digits."""
    is_union: bool = False
    """Whether a schema allows several types for the field.

    Suppose that nearly all values of a field are numbers, and a few are strings. Normally the column gets a numeric
    type, and a query sees NULL for the strings. If the field is a union, the strings are valid too, and are kept.
    """
    is_open: bool = False
    """Whether a schema allows any object here, so that there is no fixed set of fields."""
    is_cut: bool = False
    """Whether the object has more than FIELDS_MAX fields, so that some were not kept."""
    is_opaque: bool = False
    """Whether the field stays JSON, without its content being inspected."""
    has_unused_default: bool = False
    """Whether a JSON Schema declares a default value for the field.

    That default is never applied: if a record lacks the field, the query sees NULL.
    """

    def get_field(self, name: str, usage: Usage, depth: int) -> Shape | None:
        """Returns the shape of a nested field, adding the field if it is new. Returns None if the field is new but
        cannot be tracked, because the object already has too many fields.
        """
        if self.fields is None:
            self.fields = {}
        if name not in self.fields:
            if len(self.fields) >= FIELDS_MAX and name.lower() not in usage.names:
                self.is_cut = True
                return None
            self.fields[name] = Shape(is_opaque=not (depth or usage.uses([name])))
        return self.fields[name]

    def walk(self) -> Iterator[Shape]:
        yield self
        for each in filter(None, (*(self.fields or {}).values(), self.element, self.entry)):
            yield from each.walk()


def add_value(shape: Shape, value: object, usage: Usage, depth: int = 0) -> None:
    if shape.is_opaque:
        return
    match value:
        case bool():
            shape.has_booleans = True
        case int():
            is_long = -(2**63) <= value < 2**63
            fit = SMALL if abs(value) <= 2**53 else BIGINT if is_long else WIDE if abs(value) < 10**38 else HUGE
            shape.number_types.add(fit)
        case float():
            shape.number_types.add(DOUBLE)
        case str():
            shape.has_strings = True
        case list():
            shape.element = shape.element or Shape(is_opaque=depth >= DEPTH_MAX)
            for each in value:
                add_value(shape.element, each, usage, depth + 1)
        case dict():
            shape.fields = shape.fields or {}
            for name, each in value.items():
                if inner := shape.entry or shape.get_field(name, usage, depth):
                    inner.is_opaque |= depth >= DEPTH_MAX
                    add_value(inner, each, usage, depth + 1)


def add_schema(shape: Shape, field_: Resolution, usage: Usage, depth: int = 0) -> bool:
    """Adds the types that a schema declares for a field to the field's `shape`.

    Returns True if the schema leaves some types open, for example for an untyped map. The caller must then also inspect
    the records' values to find those types.
    """
    type_, kind = field_.type, field_.type.kind
    shape.has_unused_default |= field_.is_json and field_.reader.load_default is not None
    shape.is_union |= field_.reader.kind is Kind.UNION
    if shape.is_opaque:
        return False
    if (field_.layout or kind is Kind.UNION) and depth < DEPTH_MAX:
        return _add_union(shape, field_, usage, depth)
    if kind is Kind.ANY or (not depth and kind is not Kind.RECORD) or _is_untyped_map(type_):
        shape.is_open = True
        return True
    is_recursive = bool(depth) and _is_unnamed_recursion(field_, usage, depth)
    if depth >= DEPTH_MAX or (is_recursive and (field_.usage.is_json or not field_.usage.next_steps)):
        shape.is_opaque = True
    elif kind is Kind.RECORD:
        return _add_fields(shape, field_.members, usage, depth)
    elif kind is Kind.ARRAY:
        shape.element = shape.element or Shape()
        return add_schema(shape.element, field_.members[ELEMENT], usage, depth + 1)
    elif kind is Kind.MAP:
        shape.entry = shape.entry or Shape()
        return add_schema(shape.entry, field_.members[ELEMENT], usage, depth + 1)
    else:
        _add_scalar(shape, type_)
    return False


def _add_fields(shape: Shape, fields: dict[str, Resolution], usage: Usage, depth: int) -> bool:
    shape.fields = shape.fields or {}
    members = [(shape.get_field(name, usage, depth), each) for name, each in fields.items()]
    is_open = [add_schema(inner, each, usage, depth + 1) for inner, each in members if inner]
    return any(is_open)


def _add_union(shape: Shape, union: Resolution, usage: Usage, depth: int) -> bool:
    layout, is_open = union.layout, False
    shape.is_union = True
    if layout and layout.is_struct:
        for branch, named in union.branches.values():
            fields = branch.members if branch.type.kind is Kind.RECORD else {}
            fields = {name: each for name, each in fields.items() if name not in layout.hidden_fields}
            is_open |= _add_fields(shape, fields, usage, depth)
            is_open |= _add_fields(shape, named, usage, depth)
    elif layout and depth and (has_containers(union.type) or layout.branch_names):
        shape.is_opaque = True
    else:
        shape.is_open |= union.is_json and (union.usage.is_json or not union.usage.next_steps)
        for branch, _ in union.branches.values():
            is_open |= add_schema(shape, branch, usage, depth)
    return is_open


def _add_scalar(shape: Shape, type_: FieldType) -> None:
    kind = type_.kind
    shape.has_booleans |= kind is Kind.BOOLEAN
    if kind is Kind.DECIMAL:
        shape.has_decimals = True
        scale = 18 if type_.scale is None else type_.scale
        shape.number_types.add(HUGE if (type_.precision or 0) > 38 else f"DECIMAL(38,{scale})")
    elif kind in _NUMBER_TYPES:
        shape.number_types.add(_NUMBER_TYPES[kind])
    elif kind in _TEXT_TYPES:
        shape.has_strings = True
        # Only the times of JSON Schema have no scale, and they have an offset.
        shape.string_types.add("TIMETZ" if kind is Kind.TIME and type_.scale is None else _TEXT_TYPES[kind])


def _is_untyped_map(type_: FieldType) -> bool:
    return type_.kind is Kind.MAP and type_.members[ELEMENT].kind is Kind.ANY


def _is_unnamed_recursion(field_: Resolution, usage: Usage, depth: int) -> bool:
    """Whether the field is a recursive record, and the query names none of the fields inside it.

    The nested fields of such a record are not expanded into typed columns. If `depth` exceeds _RECURSION_DEPTH, the
    result is True for any recursive record, even if the query names fields inside it.
    """
    is_named = usage.spells_out(field_.path) and usage.steps_into(field_.path[-1]) and depth <= _RECURSION_DEPTH
    return field_.type.kind is Kind.RECORD and not is_named and _is_recursive(field_.type)


def _is_recursive(record: FieldType) -> bool:
    """Whether a record type is recursive, or is otherwise too large to expand into columns.

    A type is too large if it is nested too deeply, or has too many fields at one level of nesting.
    """
    level = [record]
    for _ in range(_RECURSION_DEPTH):
        level = [member for each in level for member in each.members.values()]
        if len(level) > FIELDS_MAX:
            break
    return bool(level)


def merge_into(shape: Shape, other: Shape) -> None:
    shape.has_booleans |= other.has_booleans
    shape.has_strings |= other.has_strings
    shape.is_opaque |= other.is_opaque
    shape.is_cut |= other.is_cut
    shape.has_decimals |= other.has_decimals
    shape.string_types |= other.string_types
    shape.number_types |= other.number_types
    if other.element:
        shape.element = shape.element or Shape()
        merge_into(shape.element, other.element)
    if other.entry:
        shape.entry = shape.entry or Shape()
        merge_into(shape.entry, other.entry)
    if other.fields is not None:
        shape.fields = shape.fields or {}
        for name, each in other.fields.items():
            merge_into(shape.fields.setdefault(name, Shape()), each)


def compile_check(root: Shape) -> Callable[[bytes], object]:
    """Returns a function that quickly checks a JSON object against `root`.

    The function raises ValueError if the object has a field or a type that `root` has not recorded yet.
    """
    return msgspec.json.Decoder(_struct_type(root.fields or {})).decode


def _struct_type(fields: dict[str, Shape]) -> Any:
    names = {
        f"f{index}": name for index, name in enumerate(fields) if not set(name) & {'"', "\\"} and name.isprintable()
    }
    members = [(key, _python_type(fields[name]), None) for key, name in names.items()]
    return msgspec.defstruct("Fields", members, rename=names, forbid_unknown_fields=True, gc=False)


def _python_type(shape: Shape) -> Any:
    if shape.is_opaque:
        return msgspec.Raw
    types: list[Any] = []
    if shape.has_booleans:
        types.append(bool)
    if shape.has_strings:
        types.append(str)
    if shape.number_types:
        types.append(_INTEGERS[BIGINT if BIGINT in shape.number_types else SMALL])
    if DOUBLE in shape.number_types:
        types.append(float)
    if shape.element:
        types.append(list[_python_type(shape.element)])  # type: ignore[misc]
    if shape.entry:
        types.append(dict[str, _python_type(shape.entry)])  # type: ignore[misc]
    elif shape.fields is not None:
        types.append(_struct_type(shape.fields))
    return reduce(operator.or_, types, type(None))
