"""Converts the rows of a Parquet file to records, for `produce`.

DuckDB formats each row as JSON, and hands the rows over in order and in small chunks. So memory does not grow with the
file.
"""

from __future__ import annotations

import argparse
import os
import re
from collections.abc import Iterator, Sequence
from datetime import UTC
from typing import TYPE_CHECKING, Final

import duckdb

from admin.records import ProducerRecord
from client.errors import ClientError
from commands.records.column_fields import Column, Layout, match_columns
from commands.records.csv_cells import CellError, CellParser
from commands.records.record_times import parse_record_time
from commands.records.stoppable_input import StoppableInput
from commands.sql.json_expressions import (
    ANY,
    FLOATS,
    INSTANTS,
    LOCAL_TIME_MARK,
    LOCAL_TIMES,
    JsonExpressions,
    SqlType,
    UnsupportedTypeError,
    object_of,
)
from commands.sql.store import DUCKDB_SETTINGS
from commands.sql.syntax import quote
from common.escaping import escape
from schemas.field_types import FieldType, Kind

if TYPE_CHECKING:
    from commands.records.encoder import PartEncoder

_CHUNK_ROWS: Final = 512
_DECIMAL_DIGITS_MAX: Final = 38
"""DuckDB reads a longer decimal as a DOUBLE."""
_MARKED_TIME: Final = re.compile(f"{LOCAL_TIME_MARK}(.*?){LOCAL_TIME_MARK}".encode())
_INSTANT: Final = FieldType(Kind.TIMESTAMP)


def parquet_records(
    source: StoppableInput, options: argparse.Namespace, key: PartEncoder | None, value: PartEncoder | None
) -> Iterator[ProducerRecord]:
    """Yields a record for each row, until the file ends or a signal stops `source`. Raises ClientError."""
    path = f"/dev/fd/{source.descriptor}"  # DuckDB would take a name with * or [ for a pattern.
    # Further threads would read ahead of the producer, and keep their rows in memory.
    with duckdb.connect(config={**DUCKDB_SETTINGS, "threads": 1, "temp_directory": ""}) as db:
        try:
            db.execute("set TimeZone = 'UTC'; set enable_progress_bar = false")
            yield from _ParquetReader(db, path, options, key, value).read(source)
        except duckdb.Error as error:
            name = options.file or "The input"
            cause = str(error).partition("\n")[0].replace(path, name)
            raise ClientError(escape(f"{name} cannot be read as Parquet: {cause}")) from None


class _ParquetReader:
    def __init__(
        self,
        db: duckdb.DuckDBPyConnection,
        path: str,
        options: argparse.Namespace,
        key: PartEncoder | None,
        value: PartEncoder | None,
    ) -> None:
        self._db, self._options = db, options
        self._table = f"read_parquet('{path}')"
        relation = db.sql(f"from {self._table}")
        self._types: Sequence[SqlType] = relation.types
        self._key_type = key.value_type() if key else None
        self._value_type = value.value_type() if value else None
        self._layout = match_columns(relation.columns, options, self._key_type, self._value_type)
        _check_exact(db, path, self._layout, options.ignore_column or ())
        self._is_utc = options.time_zone is UTC
        self._keys = JsonExpressions(key.language if key else None, is_utc=self._is_utc)
        self._values = JsonExpressions(value.language if value else None, is_utc=self._is_utc)
        self._parser = CellParser(lambda _: (), ",", date_order=options.date_order, zone=options.time_zone)

    def read(self, source: StoppableInput) -> Iterator[ProducerRecord]:
        size = os.fstat(source.descriptor).st_size
        [(total,)] = self._db.execute(f"select count(*) from {self._table}").fetchall()
        columns = (self._select_value(), self._select_key(), *self._select_time())
        result = self._db.execute(f"select {', '.join(columns)} from {self._table}")
        has_time = self._layout.time is not None
        number = 0
        while source.signal is None and (rows := result.fetchmany(_CHUNK_ROWS)):
            source.count = size * (number + len(rows)) // total
            for value, key, timestamp, time_text in rows:
                number += 1
                if self._values.has_marks:
                    value = self._add_zones(value, number)
                if self._keys.has_marks:
                    key = self._add_zones(key, number)
                if has_time and timestamp is None:
                    timestamp = self._parse_time(time_text or "", number)
                yield ProducerRecord(value, key, timestamp=timestamp)

    def _select_key(self) -> str:
        key = self._layout.key
        if key is None:
            return "null"
        is_text = self._key_type is None or self._key_type.kind is Kind.STRING
        if is_text and str(self._types[key.place]) in FLOATS:
            raise ClientError(
                f"Column {key.name!r} has floating-point numbers, so the key 7 would become 7.0, which is another key. "
                "pandas saves an integer column so if it has a missing value. Save it as integers or as text"
            )
        return self._select_whole(key, self._keys, has_schema=self._key_type is not None)

    def _select_value(self) -> str:
        columns, key = self._layout.values, self._layout.key
        fields = [each for each in columns if each.path]
        choices = [
            self._select_whole(each, self._values, has_schema=self._value_type is not None)
            for each in columns
            if not each.path
        ]
        if fields or not choices:
            choices.append(f"encode({self._select_object(fields, 0)})")
        value = f"coalesce({', '.join(choices)})"
        if not self._options.tombstones:
            return value
        identifying = {each.place for each in (key, self._layout.time) if each}
        others = [each for each in columns if each.place not in identifying]
        return f"if({_are_all_null(others)}, null, {value})"

    def _select_whole(self, column: Column, expressions: JsonExpressions, *, has_schema: bool) -> str:
        if has_schema:
            return f"encode({self._select_json(column, expressions, column.type)})"
        return self._select_json(column, expressions, None)

    def _select_object(self, columns: list[Column], depth: int) -> str:
        """Returns the SQL for the JSON object whose fields are the columns' paths from step `depth` on."""
        by_field: dict[str, list[Column]] = {}
        for column in columns:
            by_field.setdefault(column.path[depth], []).append(column)
        members = []
        for name, inner in by_field.items():
            target = (self._value_type or ANY).at(inner[0].path[: depth + 1]) or ANY
            if len(inner[0].path) == depth + 1:
                text = self._select_json(inner[0], self._values, target)
            else:
                text = self._select_object(inner, depth + 1)
                if target.is_nullable or not target.is_required:
                    text = f"if({_are_all_null(inner)}, null, {text})"
            members.append((name, text, target))
        return object_of(members)

    def _select_json(self, column: Column, expressions: JsonExpressions, target: FieldType | None) -> str:
        """Without a `target`, the result is the plain bytes of a key or value."""
        value, type_ = quote(column.name), self._types[column.place]
        try:
            return expressions.of_plain(value, type_) if target is None else expressions.of_value(value, type_, target)
        except UnsupportedTypeError as error:
            raise ClientError(
                f"Column {column.name!r} has the unsupported type {escape(str(error))}. Leave it out with "
                "--ignore-column, or cast it with `barnabas sql --into`"
            ) from None

    def _select_time(self) -> tuple[str, str]:
        """Returns the SQL for a row's time in milliseconds, and for its text in the rows where DuckDB cannot tell."""
        column = self._layout.time
        if column is None:
            return "null", "null"
        value, type_name = quote(column.name), str(self._types[column.place])
        if type_name in INSTANTS or (type_name in LOCAL_TIMES and self._is_utc):
            template = "epoch_ns({}) // 1000000" if type_name.endswith("_NS") else "epoch_us({}) // 1000"
            timestamp = f"nullif(greatest({template.format(value)}, 0), 0)"
            return timestamp, f"if({timestamp} is null, {value}::text, null)"
        return "null", f"{value}::text"

    def _parse_time(self, text: str, number: int) -> int:
        try:
            return parse_record_time(text, self._parser)
        except CellError as error:
            raise ClientError(f"Row {number}, column {self._options.time_column!r}: {text[:100]!r} {error}") from None

    def _add_zones(self, data: bytes | None, number: int) -> bytes | None:
        def add_zone(found: re.Match[bytes]) -> bytes:
            text = found[1].decode()
            try:
                return str(self._parser.parse(text, _INSTANT)).encode()
            except CellError as error:
                raise ClientError(f"Row {number}: {text!r} {error}") from None

        return data and _MARKED_TIME.sub(add_zone, data)


def _are_all_null(columns: list[Column]) -> str:
    return " and ".join(f"{quote(each.name)} is null" for each in columns) or "true"


def _check_exact(db: duckdb.DuckDBPyConnection, path: str, layout: Layout, ignored: Sequence[str]) -> None:
    """Raises ClientError if DuckDB would change a column's name or its digits."""
    stored = db.execute("select name, precision from parquet_schema(?)", [path]).fetchall()
    for name, precision in stored:
        if (precision or 0) > _DECIMAL_DIGITS_MAX and name not in ignored:
            raise ClientError(
                f"Column {name!r} is a decimal of {precision} digits, and at most {_DECIMAL_DIGITS_MAX} can be read "
                "exactly. Save it as text, or leave it out with --ignore-column"
            )
    names = {name for name, _ in stored}
    for column in layout.values:
        if column.name not in names:
            raise ClientError(
                f"Column {column.place + 1} has no name, or one that differs from another only in letter case. "
                f"Rename it, or leave it out with `--ignore-column {escape(column.name)}`"
            )
