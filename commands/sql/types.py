"""Derives SQL types from schemas and from JSON values. Pure.

A shape is written as DuckDB's `json_transform` takes it: the name of a type, a list with the shape of the elements, or
a dict with the shapes of the fields. None is a value that was always null. Shapes that disagree merge into JSON, which
holds any value.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from functools import reduce
from typing import Annotated, Any, Final, TypeAlias

import msgspec

from schemas.field_types import ELEMENT, FieldType, Kind

Shape: TypeAlias = "str | list[Shape] | dict[str, Shape] | None"

FIELDS_MAX: Final = 500
"""An object with more fields is probably a map, and stays JSON."""
DEPTH_MAX: Final = 8
JSON: Final = "JSON"
SMALL: Final = "INT8"
"""A BIGINT that a DOUBLE holds exactly."""
WIDE: Final = "DECIMAL(38,0)"
_INTEGERS: Final = (SMALL, "BIGINT", WIDE)
_PYTHON_TYPES: Final[dict[str | None, Any]] = {
    None: None,
    "BOOLEAN": bool,
    "VARCHAR": str,
    SMALL: Annotated[int, msgspec.Meta(ge=-(2**53), le=2**53)],
    "BIGINT": Annotated[int, msgspec.Meta(ge=-(2**63), le=2**63 - 1)],
    JSON: Any,
}
_PYTHON_TYPES["DOUBLE"] = _PYTHON_TYPES[SMALL] | float
_OF_JSON: Final = {Kind.BOOLEAN: "BOOLEAN", Kind.INTEGER: SMALL, Kind.NUMBER: "DOUBLE", Kind.STRING: "VARCHAR"}
_OF_KIND: Final = {
    **_OF_JSON,
    **dict.fromkeys((Kind.INT32, Kind.UINT32), SMALL),
    **dict.fromkeys((Kind.FLOAT, Kind.DOUBLE), "DOUBLE"),
    **dict.fromkeys((Kind.BYTES, Kind.ENUM, Kind.UUID), "VARCHAR"),
    Kind.INT64: "BIGINT",
    Kind.UINT64: WIDE,
    Kind.DATE: "DATE",
    Kind.TIME: "TIME",
    Kind.TIMESTAMP: "TIMESTAMPTZ",
    Kind.LOCAL_TIMESTAMP: "TIMESTAMP",
}


def shape_of_schema(kind: FieldType, is_json: bool, depth: int = 0) -> Shape:
    """The values of a JSON Schema are not validated and may have more fields, so they are inspected too."""
    if depth > DEPTH_MAX or (depth and kind.kind is Kind.RECORD and _is_recursive(kind)):
        return JSON
    if kind.kind is Kind.RECORD:
        return {name: shape_of_schema(each, is_json, depth + 1) for name, each in kind.members.items()}
    if kind.kind is Kind.ARRAY and ELEMENT in kind.members:
        return [shape_of_schema(kind.members[ELEMENT], is_json, depth + 1)]
    if is_json:
        return _OF_JSON.get(kind.kind)
    if kind.kind is Kind.DECIMAL:
        return "VARCHAR" if (kind.precision or 0) > 38 else f"DECIMAL(38,{18 if kind.scale is None else kind.scale})"
    return _OF_KIND.get(kind.kind, JSON)


def _is_recursive(kind: FieldType) -> bool:
    """Tells whether a record has too many nested fields to expand, as recursive types do."""
    level = [kind]
    for _ in range(DEPTH_MAX):
        level = [member for each in level for member in each.members.values()]
        if len(level) > FIELDS_MAX:
            break
    return bool(level)


def shape_of_value(value: object, depth: int = 0) -> Shape:
    match value:
        case None:
            return None
        case bool():
            return "BOOLEAN"
        case int():
            fits = abs(value) <= 2**53, -(2**63) <= value < 2**63, abs(value) < 10**38
            return next((name for name, is_fit in zip(_INTEGERS, fits, strict=True) if is_fit), JSON)
        case float() | str():
            return "DOUBLE" if isinstance(value, float) else "VARCHAR"
        case list() if depth <= DEPTH_MAX:
            return [reduce(merge, (shape_of_value(each, depth + 1) for each in value), None)]
        case dict() if depth <= DEPTH_MAX:
            return {name: shape_of_value(each, depth + 1) for name, each in value.items()}
    return JSON


def merge(left: Shape, right: Shape) -> Shape:
    """Returns a shape that holds the values of both without a change."""
    if left is None or right is None or left == right:
        return right if left is None else left
    if isinstance(left, dict) and isinstance(right, dict):
        merged = {**left, **{name: merge(left.get(name), each) for name, each in right.items()}}
        return merged if len(merged) <= FIELDS_MAX else JSON
    if isinstance(left, list) and isinstance(right, list):
        return [merge(left[0], right[0])]
    if left in _INTEGERS and right in _INTEGERS:
        return max(str(left), str(right), key=_INTEGERS.index)
    if isinstance(left, str) and isinstance(right, str) and left.startswith("DECIMAL") and right.startswith("DECIMAL"):
        return max(left, right, key=scale_of)
    return "DOUBLE" if SMALL in (left, right) and "DOUBLE" in (left, right) else JSON


def scale_of(decimal: str) -> int:
    return int(decimal[:-1].partition(",")[2])


def compile_check(fields: dict[str, Shape]) -> Callable[[bytes], object]:
    """Returns a function that raises `msgspec.DecodeError` unless the JSON fits. It is far cheaper than `merge`."""
    return msgspec.json.Decoder(_python_type(fields)).decode


def _python_type(shape: Shape) -> Any:
    if isinstance(shape, list):
        return list[_python_type(shape[0]) | None] if shape[0] is not None else list[None]  # type: ignore[misc]
    if not isinstance(shape, dict):
        return _PYTHON_TYPES.get(shape)  # Any other type is left to the slow path.
    names = {
        f"f{index}": name for index, name in enumerate(shape) if not set(name) & {'"', "\\"} and name.isprintable()
    }
    fields = [(key, _nullable(shape[name]), None) for key, name in names.items()]
    return msgspec.defstruct("Fields", fields, rename=names, forbid_unknown_fields=True, gc=False)


def _nullable(shape: Shape) -> Any:
    kind = _python_type(shape)
    return msgspec.Raw if kind is Any else kind and kind | None


def finish(shape: Shape) -> Shape:
    """Replaces the parts that SQL has no type for by JSON. Names are case-insensitive in SQL."""
    if isinstance(shape, list):
        return [finish(shape[0])]
    if isinstance(shape, dict):
        is_struct = "" not in shape and 0 < len({name.lower() for name in shape}) == len(shape) <= FIELDS_MAX
        return {name: finish(each) for name, each in shape.items()} if is_struct else JSON
    return shape or JSON


def find_cast_fields(shape: Shape, path: str = "$") -> Iterator[tuple[str, str]]:
    """Yields the JSON path and the type of each field whose text may be beyond the range of its SQL type."""
    if isinstance(shape, list):
        yield from find_cast_fields(shape[0], f"{path}[*]")
    elif isinstance(shape, dict):
        for name, each in shape.items():
            yield from find_cast_fields(each, f"{path}.{msgspec.json.encode(name).decode()}")
    elif shape and shape.startswith(("DECIMAL", "DATE", "TIME")):
        yield path, shape
