"""Loads the local CSV and JSON files that a query names, with the same parsers as `barnabas produce`.

A CSV file that they reject is an error, because DuckDB would guess its layout. Other JSON files, compressed files and
patterns are read by DuckDB's own reader, with a warning if it has to guess the column types.
"""

from __future__ import annotations

import io
import re
from collections.abc import Iterable, Iterator
from contextlib import suppress
from itertools import islice
from pathlib import Path
from typing import Final

import msgspec

from client.errors import ClientError
from commands.records.csv_table import LOOK_AHEAD_ROWS, CsvTable
from commands.records.json_input import value_records
from commands.records.text_input import as_utf8, lines_of
from commands.sql.columns import Origin
from commands.sql.syntax import Query, quote
from commands.sql.table import Context, Table
from common.file_signatures import SIGNATURE_BYTES_MAX, find_binary_format
from common.paths import is_regular_file
from common.text_encoding import detect_encoding

_ORIGINS: Final = {
    **dict.fromkeys((".csv", ".tsv"), Origin.CSV_FILE),
    **dict.fromkeys((".json", ".jsonl", ".ndjson"), Origin.JSON_FILE),
}
_TEXT_FILE: Final = re.compile(r".*\.(csv|tsv|json|jsonl|ndjson)(\.gz|\.zst)?", re.IGNORECASE)
_WILDCARD: Final = re.compile(r"[*?\[]")
_GUESSING_READER: Final = re.compile(r"read_(csv|json|ndjson)(_auto)?", re.IGNORECASE)
_GUESS: Final = "DuckDB guesses the layout and the types, and may change values such as 1.10, NO and 01/02/2026"
_BATCH_ROWS: Final = 200
_TITLE_LINES_MAX: Final = 20
_CSV_OPTIONS: Final = {
    "should name the columns": "header = false",
    "the delimiter may be": "header = true, delim = ','",
    "cells, and the header has": "header = true, skip = 0, null_padding = true",
}
"""The options of `read_csv` to suggest, by a part of the parser's error message."""


class _File(io.BufferedReader):
    """A local file with the reading methods that the CSV and JSON parsers of `produce` expect."""

    signal: int | None = None

    def until(self, end: bytes, size: int, /) -> bytes:
        assert end == b"\n"
        return self.readline(size)

    def exactly(self, size: int, /) -> bytes:
        return self.read(size)

    def buffered(self) -> bytes:
        return self.peek()

    def peek_line(self, size: int, /) -> bytes:
        return self.peek(size)


def is_file(name: str) -> bool:
    """Whether a table name in a query refers to a local file that `load_file` can read."""
    return Path(name).suffix.lower() in _ORIGINS and _is_present(name)


def is_parquet_file(name: str) -> bool:
    """Whether a table name in a query refers to a local Parquet file, which DuckDB reads itself."""
    return name.lower().endswith(".parquet") and is_read_by_duckdb(name)


def is_read_by_duckdb(name: str) -> bool:
    """Whether a table name in a query is a local file that DuckDB can read, or a pattern, which no topic's name is."""
    has_format = name.lower().endswith(".parquet") or bool(_TEXT_FILE.fullmatch(name))
    return has_format and (bool(_WILDCARD.search(name)) or _is_present(name))


def _is_present(name: str) -> bool:
    try:
        return is_regular_file(Path(name))
    except OSError as error:
        raise ClientError(f"{name} cannot be read: {error.strerror}") from None


def load_file(context: Context, name: str, *, unescapes_formulas: bool) -> tuple[Table, list[str]]:
    """Loads a CSV or JSON file as a table, and returns the table and any warnings.

    Raises ClientError for a CSV file that the parser rejects. For such a JSON file, DuckDB's own reader is used
    instead, with a warning.
    """
    origin = _ORIGINS[Path(name).suffix.lower()]
    table, warnings = Table(context, name, origin, []), list[str]()
    try:
        with _File(io.FileIO(name)) as file:
            lines = lines_of(as_utf8(file, None, is_text=True))
            values = (
                _read_rows(table, context, CsvTable(lines, unescapes_formulas=unescapes_formulas, warn=warnings.append))
                if origin is Origin.CSV_FILE
                else _read_values(lines)
            )
            while batch := list(islice(values, _BATCH_ROWS)):
                is_object = [True] * len(batch) if table.all_fit(batch) else list(map(table.inspect, batch))
                table.store.add({"_value": batch, "is_object": is_object, "resolved": [None] * len(batch)})
        if origin is Origin.JSON_FILE and not table.shape.fields:
            raise ClientError("It has no named fields")
    except OSError as error:
        raise ClientError(f"{name} cannot be read: {error.strerror}") from None
    except ClientError as error:
        cause = re.split(r": (?:name|give|quote|read it|leave it) |; ", str(error))[0]
        if origin is Origin.CSV_FILE:
            raise ClientError(_explain_rejected_csv(name, cause)) from None
        # By default DuckDB guesses types from the first rows, and rounds later fractions.
        source = f"read_json({quote(name, chr(39))}, sample_size = -1)"
        context.workspace.db.execute(f"create view {quote(name)} as from {source}")
        return table, [f"{cause}. So {_GUESS}. To control that, call read_json() with options"]
    table.publish()
    return table, [*(each.partition(", unless --keep-crlf")[0] for each in warnings), *table.describe_problems()]


def _explain_rejected_csv(name: str, cause: str) -> str:
    """Returns the error message for a CSV file that the parser has rejected, with a way to read the file."""
    with _File(io.FileIO(name)) as file:
        start = file.peek(SIGNATURE_BYTES_MAX)
    if binary := find_binary_format(start):
        return f"{name} is {binary.name}, and not CSV. {binary.remedy}".strip()
    if re.search("is not UTF-8|is not valid utf", cause):
        return f"{name}: {cause}. Save the file as UTF-8"
    if "looks like JSON" in cause:
        return f"{name}: {cause}. To read it as JSON, write:\n  read_json({quote(name, chr(39))}, sample_size = -1)"
    by_cause = next((text for part, text in _CSV_OPTIONS.items() if part in cause), "header = true")
    options = _find_title(name) or by_cause
    if detect_encoding(start).startswith("utf-16"):
        options += ", encoding = 'utf-16'"
    call = f"read_csv({quote(name, chr(39))}, {options}, sample_size = -1)"
    return f"{name}: {cause}. Correct the file, or check these options and write this in its place:\n  {call}"


def _find_title(name: str) -> str | None:
    """Returns the options of `read_csv` that skip the lines above the header, or None if no such lines are found.

    A title has fewer filled cells than the header below it.
    """
    for count in range(1, _TITLE_LINES_MAX + 1):
        with _File(io.FileIO(name)) as file, suppress(ClientError):
            start = islice(lines_of(as_utf8(file, None, is_text=True)), _TITLE_LINES_MAX + LOOK_AHEAD_ROWS)
            lines = b"".join(start).splitlines(keepends=True)
            rows = CsvTable(lines, skip_lines=count)
            header, *above = (_count_cells(each, rows.delimiter) for each in reversed(lines[: count + 1]))
            if 0 < max(above, default=0) < header and list(islice(rows, _TITLE_LINES_MAX)):
                return f"skip = {count}, header = true, delim = {rows.delimiter!r}"
    return None


def _count_cells(line: bytes, delimiter: str) -> int:
    return sum(bool(cell.strip(b' "\r\n')) for cell in line.split(delimiter.encode()))


def _read_rows(table: Table, context: Context, rows: CsvTable) -> Iterator[bytes | None]:
    """Yields each CSV row as a JSON object whose values are strings. An empty cell becomes null."""
    if rows.names and not rows.names[0]:
        rows.names[0] = "column0"  # pandas and R write the index without a name.
    table.inspect(msgspec.json.encode({name: "" for name in rows.names if name}))
    wanted = [(place, name) for place, name in enumerate(rows.names) if name and context.usage.uses([name])]
    return (msgspec.json.encode({name: row.cells[place] or None for place, name in wanted}) for row in rows)


def _read_values(lines: Iterable[bytes]) -> Iterator[bytes | None]:
    return (each.value for each in value_records(lines, None))


def describe_guesses(query: Query, loaded: set[str]) -> Iterator[str]:
    """Yields a warning whenever DuckDB has to guess the column types of a file in the query.

    `loaded` names the files that Barnabas's own parsers have loaded. DuckDB reads the other CSV and JSON files itself,
    and guesses their types unless the query specifies them.
    """
    for name in sorted({each["table_name"] for each in query.tables} - loaded):
        if _TEXT_FILE.fullmatch(name):
            yield f"{name}: {_GUESS}"
    for call in query.table_functions:
        names = set(query.find_argument_names(call))
        if _GUESSING_READER.fullmatch(call["function_name"]) and names.isdisjoint(("columns", "all_varchar")):
            yield f"{call['function_name']}: {_GUESS}. Set the types with its option `columns`"
