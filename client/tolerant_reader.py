"""Decodes a broker's status report. The broker may run a later release than this client.

Unknown fields and rows are kept instead of causing an error.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from enum import Enum
from typing import Any, cast, get_args, get_origin

import msgspec


@dataclass(frozen=True)
class Report[T]:
    value: T
    unknown_rows: list[Any]
    """The rows that this release cannot decode, for example because they are of a new kind. Only a report that is a
    list has rows.
    """
    unknown_fields: dict[str, Any]
    """The fields that this release does not know, by path, such as `.report.disks.queue_length`.

    Empty values and zeros are left out.
    """


def read_report[T](data: Any, kind: type[T]) -> Report[T]:
    """Converts a broker's report from decoded JSON or MessagePack to the type `kind`, and tolerates unknown parts.

    Fields that `kind` does not have are returned in `Report.unknown_fields`. If the report is a list, rows that do not
    match the row type are returned in `Report.unknown_rows`. Any other mismatch raises msgspec.ValidationError.
    """
    if get_origin(kind) is not list or not isinstance(data, list):
        value = msgspec.convert(data, kind, str_keys=True)
        return Report(value, [], dict(_find_unknown_fields(data, value, "")))
    rows, unknown_rows, unknown_fields = [], [], {}
    for each in data:
        try:
            row = read_report(each, get_args(kind)[0])
        except msgspec.ValidationError:
            unknown_rows.append(each)
        else:
            rows.append(row.value)
            unknown_fields.update(row.unknown_fields)
    return Report(cast(T, rows), unknown_rows, unknown_fields)


def _find_unknown_fields(data: Any, value: object, path: str) -> Iterator[tuple[str, Any]]:
    """Yields (path, content) for each field that was lost when the received `data` was decoded into `value`. These are
    the fields that this release does not know.
    """
    if isinstance(value, msgspec.Struct) and isinstance(data, dict):
        for name, each in data.items():
            if name in value.__struct_fields__:
                yield from _find_unknown_fields(each, getattr(value, name), f"{path}.{name}")
            elif each:
                yield f"{path}.{name}", each
    elif isinstance(value, dict):
        for each, read in zip(data.values(), value.values(), strict=False):
            yield from _find_unknown_fields(each, read, path)
    elif isinstance(value, list | tuple):
        for each, read in zip(data, value, strict=False):
            yield from _find_unknown_fields(each, read, path)
    elif isinstance(value, Enum) and value.value != data:
        yield path, data
