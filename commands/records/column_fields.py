"""Matches the columns of a CSV or Parquet file with the fields of a record's value. Does no I/O."""

from __future__ import annotations

import argparse
import re
from collections.abc import Collection, Iterator, Sequence
from typing import Final, NamedTuple

from client.errors import ClientError
from client.name_matching import did_you_mean
from commands.records.csv_output import KEY, VALUE
from commands.records.options import CSV
from schemas.field_types import FieldType, Kind

TEXT: Final = FieldType(Kind.STRING)
"""The type of a column that has no schema."""


class Column(NamedTuple):
    place: int
    name: str
    path: tuple[str, ...]
    """The path of the JSON field that this column fills, such as `("address", "city")`. Empty if the column holds a
    record's whole key or value.
    """
    type: FieldType


class Layout(NamedTuple):
    key: Column | None
    time: Column | None
    values: list[Column]


def match_columns(
    names: Sequence[str], options: argparse.Namespace, key: FieldType | None, value: FieldType | None
) -> Layout:
    """Decides what each column is for. Raises ClientError if the columns do not match the options or the schema.

    `key` and `value` are the types of the key schema and the value schema. Each is None if there is no such schema.
    """
    key_name = options.key_column or (KEY if KEY in names else None)
    time_name = options.time_column
    ignored = options.ignore_column or ()
    is_csv = options.format == CSV
    for name in (key_name, time_name, *ignored) if names else ():
        if name is not None and name not in names:
            raise ClientError(f"The {'header' if is_csv else 'file'} has no column {name!r}{did_you_mean(name, names)}")
    kept = ["" if name in ignored else name for name in names]
    values = list(_value_columns(kept, (key_name, time_name), value, is_csv=is_csv))
    return Layout(_find_column(names, key_name, key or TEXT), _find_column(names, time_name, TEXT), values)


def _find_column(names: Sequence[str], name: str | None, field_type: FieldType) -> Column | None:
    if name is None or name not in names:
        return None
    return Column(names.index(name), name, (), field_type)


def _value_columns(
    names: list[str], used_otherwise: Collection[str | None], value: FieldType | None, *, is_csv: bool
) -> Iterator[Column]:
    taken: dict[tuple[str, ...], str] = {}
    for place, name in enumerate(names):
        if not name or name == KEY:
            continue
        found = ((), value or TEXT) if name == VALUE else ((name,), TEXT) if value is None else _field(name, value)
        if found is None and name not in used_otherwise:
            assert value is not None
            if value.kind is not Kind.RECORD:
                where = "header" if is_csv else "file"
                raise ClientError(f"The schema is not a record, so the {where} must name the value's column {VALUE}")
            title_advice = ", and --skip-lines a title above the header" if is_csv else ""
            raise ClientError(
                f"The schema has no field for column {name!r}{did_you_mean(name, list(value.members))}\n"
                f"--ignore-column leaves out a column{title_advice}."
            )
        if found is not None:
            path = found[0]
            for other, other_name in taken.items() if value is not None else ():
                if path and other and other[: len(path)] == path[: len(other)]:
                    raise ClientError(f"The columns {other_name!r} and {name!r} are for the same field")
            taken[path] = name
            yield Column(place, name, *found)


def _field(name: str, type_: FieldType) -> tuple[tuple[str, ...], FieldType] | None:
    """Finds the schema field that matches a column name such as `price`, `Unit Price` or `address.city`.

    Returns the field's path and type, or None if no field matches.
    """
    if type_.kind in (Kind.MAP, Kind.ANY):
        return (name,), type_.at([name]) or type_
    if type_.kind is not Kind.RECORD:
        return None
    if (found := _member(name, type_)) is not None:
        return (found,), type_.members[found]
    first, has_dot, rest = name.partition(".")
    outer = _member(first, type_) if has_dot else None
    inner = None if outer is None else _field(rest, type_.members[outer])
    return None if outer is None or inner is None else ((outer, *inner[0]), inner[1])


def _member(name: str, record: FieldType) -> str | None:
    if name in record.members:
        return name
    similar = [each for each in record.members if _folded(each) == _folded(name)]
    return similar[0] if len(similar) == 1 else None


def _folded(name: str) -> str:
    return re.sub(r"[\s_-]", "", name).casefold()
