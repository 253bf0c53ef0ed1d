"""Converts the rows of a CSV file to records. Each record's value is a JSON object with a field for each column.

- Without a schema, every cell stays a string, because `007` and `1.10` are not always numbers.
- The cell `NULL` means null in a non-text field, such as a number. In a text field, the cell stays the string "NULL",
  unless the user passes `--null NULL`. Similar markers, such as `NA`, work the same way.
- A repeated header, as in concatenated files, is skipped with a warning.
- If the rows end in CRLF, a CRLF inside a cell becomes LF, with a warning. `--keep-crlf` turns this off.
"""

from __future__ import annotations

import argparse
from collections.abc import Iterable, Iterator
from contextlib import suppress
from typing import Any, Final

from admin.records import ProducerRecord
from client.errors import ClientError
from commands.records.column_fields import TEXT, Column, match_columns
from commands.records.csv_cells import (
    NULL_MARKERS,
    OMITTED,
    CellError,
    CellParser,
    is_regional,
    null_of,
    takes_any_text,
)
from commands.records.csv_output import KEY, VALUE
from commands.records.csv_table import LOOK_AHEAD_ROWS, CsvTable, Row
from commands.records.record_times import parse_record_time
from commands.terminal.rows import warn
from schemas import InvalidValueError, json_values
from schemas.field_types import FieldType, Kind

_TEXT_MARKERS: Final = frozenset(NULL_MARKERS) - {"null"}


class CsvReader:
    def __init__(
        self, lines: Iterable[bytes], options: argparse.Namespace, key: FieldType | None, value: FieldType | None
    ) -> None:
        """Reads the CSV header, and maps its columns to fields. Raises ClientError if the columns do not match the
        fields.

        `key` and `value` are the types of the key schema and the value schema. Each is None if there is no such schema.
        """
        self._table = table = CsvTable(
            lines,
            options.delimiter,
            options.skip_lines or 0,
            options.columns or (),
            has_header=bool(options.has_header),
            keeps_crlf=bool(options.keep_crlf),
            unescapes_formulas=options.escape_formulas is not False,
            ignores_unnamed="" in (options.ignore_column or ()),
            warn=warn,
        )
        self._key_type, self._value_type = key, value
        self._has_tombstones = options.tombstones
        self._nulls = frozenset(options.null or ())
        self._row = Row(0, [])
        self._null_places: set[int] = set()
        """The positions of the current row's cells that match `--null`. In `_row`, these cells have been replaced by
        empty strings.
        """
        self._may_warn_of_tombstones = KEY in table.names and not options.tombstones
        self._parser = CellParser(
            self._later_cells,
            table.delimiter,
            decimal_mark=options.decimal_mark,
            date_order=options.date_order,
            zone=options.time_zone,
        )
        self._key, self._time, self._columns = match_columns(table.names, options, key, value)
        self._places = {each.name: each.place for each in self._columns if each.path}
        self._whole = next((each for each in self._columns if not each.path), None)
        self._nested = [each for each in self._columns if len(each.path) > 1]
        identifying = {each.place for each in (self._key, self._time) if each}
        self._places_without_key = [each.place for each in self._columns if each.place not in identifying]
        self._unnoted = list(self._columns) if value is None else []
        self._text_columns = [] if self._nulls else [each for each in self._columns if takes_any_text(each.type)]

    def __iter__(self) -> Iterator[ProducerRecord]:
        for row in self._table:
            if self._nulls:
                self._null_places = {place for place, cell in enumerate(row.cells) if cell in self._nulls}
                row = Row(row.line, ["" if cell in self._nulls else cell for cell in row.cells])
            self._row = row
            if self._text_columns and not _TEXT_MARKERS.isdisjoint(row.cells):
                self._note_null_marker()
            timestamp = None if self._time is None else self._parse_time(self._time)
            yield ProducerRecord(self._value(), self._record_key(), timestamp=timestamp, line=row.line)
            if self._unnoted and row.line < LOOK_AHEAD_ROWS:
                self._note_regional_cells()

    def _record_key(self) -> bytes | None:
        if self._key is None or not (cell := self._row.cells[self._key.place]):
            return None
        return cell.encode() if self._key_type is None else json_values.dump(self._parse_whole(self._key))

    def _value(self) -> bytes | None:
        cells = self._row.cells
        may_be_tombstone = self._has_tombstones or self._may_warn_of_tombstones
        if may_be_tombstone and not any(map(cells.__getitem__, self._places_without_key)):
            if self._has_tombstones:
                return None
            self._may_warn_of_tombstones = False
            warn(f"Line {self._row.line} has only empty cells for its value. With -Z, such a row is a tombstone")
        is_whole = self._whole is not None and bool(cells[self._whole.place] or len(self._columns) == 1)
        if self._value_type is None and not is_whole:
            nulls = self._null_places
            return json_values.dump({name: None if at in nulls else cells[at] for name, at in self._places.items()})
        value: dict[str, Any] = {}
        # A nested record whose cells are all empty is null, or gets its default.
        filled = {each.path[:size] for each in self._nested for size in range(len(each.path)) if cells[each.place]}
        for column in self._columns:
            if column.path:
                self._put(value, column, filled)
            elif is_whole:
                return self._whole_value(column)
        return json_values.dump(value)

    def _whole_value(self, column: Column) -> bytes | None:
        if self._value_type is None:
            return None if column.place in self._null_places else self._row.cells[column.place].encode()
        value = self._parse_whole(column)
        return json_values.dump(None if value is OMITTED else value)

    def _parse_whole(self, column: Column) -> Any:
        """Parses a cell that holds an entire key or value, rather than one field of it.

        `barnabas consume` writes JSON in the key and value columns. For example, it writes the string abc as `"abc"`.
        So this method also accepts JSON in those columns.
        """
        cell = self._row.cells[column.place]
        is_json = cell.startswith('"') or (cell == "null" and column.type.is_nullable) or column.type.kind is Kind.ANY
        if column.name in (KEY, VALUE) and is_json:
            with suppress(InvalidValueError):
                return json_values.load(cell.encode())
        return self._parse(column)

    def _put(self, target: dict[str, Any], column: Column, filled: set[tuple[str, ...]]) -> None:
        for size, step in enumerate(column.path[:-1], 1):
            outer = self._value_type and self._value_type.at(column.path[:size])
            if column.path[:size] not in filled and outer and (outer.is_nullable or not outer.is_required):
                if outer.is_nullable:
                    target[step] = None
                return
            target = target.setdefault(step, {})
        if (value := self._parse(column)) is not OMITTED:
            target[column.path[-1]] = value

    def _parse(self, column: Column) -> Any:
        cell = self._row.cells[column.place]
        try:
            if column.place in self._null_places:
                return None if column.type is TEXT else null_of(column.type)
            return self._parser.parse(cell, column.type)
        except CellError as error:
            raise self._describe(column, error) from None

    def _parse_time(self, column: Column) -> int:
        try:
            return parse_record_time(self._row.cells[column.place], self._parser)
        except CellError as error:
            raise self._describe(column, error) from None

    def _describe(self, column: Column, error: CellError) -> ClientError:
        cell = self._row.cells[column.place]
        return ClientError(f"Line {self._row.line}, column {column.name!r}: {cell[:100]!r} {error}")

    def _later_cells(self, kinds: frozenset[Kind]) -> Iterator[str]:
        places = [each.place for each in self._columns if each.type.kind in kinds]
        if self._time is not None and Kind.TIMESTAMP in kinds:
            places.append(self._time.place)
        rows = (self._row, *self._table.look_ahead())
        return (row.cells[place] for row in rows for place in places if place < len(row.cells))

    def _note_null_marker(self) -> None:
        for column in self._text_columns:
            if (cell := self._row.cells[column.place]) in _TEXT_MARKERS and cell not in column.type.symbols:
                warn(
                    f"Column {column.name!r} has {cell}, which is written as that text. `--null '{cell}'` makes it null"
                )
                self._text_columns = []
                return

    def _note_regional_cells(self) -> None:
        for column in [each for each in self._unnoted if is_regional(self._row.cells[each.place])]:
            self._unnoted.remove(column)
            text = f"Column {column.name!r} has {self._row.cells[column.place]!r}, which is written as that text"
            warn(f"{text}. Only a schema converts numbers and dates")
