"""Prints the result of a query, or writes it to a file."""

from __future__ import annotations

import re
import sys
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any, Final, TextIO

import duckdb

from client.errors import ClientError
from commands.records.formulas import FormulaGuard
from commands.result_rule import ResultRule
from commands.sql.syntax import quote
from commands.terminal.progress import is_watched
from commands.terminal.rows import Column, OutputMode, show
from common.escaping import escape
from common.interrupts import cleanup_on_interrupt

TABLE_ROWS_MAX: Final = 10_000
FORMATS: Final = {".parquet": "parquet", ".csv": "csv", ".json": "json", ".jsonl": "json", ".ndjson": "json"}
_TEXT_WIDTH_MIN: Final = 12
_FETCH_ROWS: Final = 64
"""The number of result rows fetched at a time. It is small, because a single row may be megabytes in size."""
_NON_FINITE_WORDS: Final = ("NaN", "nan", "Inf", "inf")
_STRING_OR_NON_FINITE: Final = re.compile(r'"(?:[^"\\]++|\\.)*+"|(-?)(nan|inf(?:inity)?)', re.IGNORECASE)
_CELL: Final = re.compile(r'"((?:[^"]++|"")*+)"|([^,\n]+)')
_MAY_BE_FORMULA: Final = re.compile(r"""(?:^|,)"?'*[ \n]*[-=+@\t\r]""")


def print_result(db: duckdb.DuckDBPyConnection, text: str, mode: OutputMode, rule: ResultRule) -> None:
    if mode is OutputMode.JSON:
        _write_json(db, text, sys.stdout)
        return
    result = db.sql(text)
    columns = list_columns(result.columns, [str(each) for each in result.types])
    rows = db.execute("select columns(*)::text from query(?)", [text]).fetchmany(TABLE_ROWS_MAX + 1)
    show(({str(index): cell for index, cell in enumerate(row)} for row in rows[:TABLE_ROWS_MAX]), columns, mode)
    if len(rows) > TABLE_ROWS_MAX:
        rule.reject(f"Only the first {TABLE_ROWS_MAX} rows are shown", remedy="Use --json or --into to get all rows")


def list_columns(names: Sequence[str], types: Sequence[str]) -> list[Column]:
    """Returns the table's columns. A narrow terminal shortens texts, and then leaves out columns from the right."""
    columns = []
    for index, (name, kind) in enumerate(zip(names, types, strict=True)):
        is_number = kind.rstrip("(,0123456789)").endswith(("INT", "INTEGER", "DOUBLE", "DECIMAL"))
        min_width = 0 if is_number or kind.startswith(("TIME", "DATE", "FLOAT")) else _TEXT_WIDTH_MIN
        columns.append(Column(str(index), escape(name), is_number, drop_order=len(names) - index, min_width=min_width))
    return columns


def write_result(db: duckdb.DuckDBPyConnection, text: str, file: Path, formulas: FormulaGuard, group_rows: int) -> None:
    """Writes a query's result to a Parquet, CSV or JSON file. An interrupted or failed query leaves an existing file
    intact.

    `group_rows` is the number of rows in a Parquet row group. DuckDB keeps a whole row group in memory.
    """
    kind = FORMATS[file.suffix.lower()]
    partial, unescaped = file.with_name(f".{file.name}.partial"), file.with_name(f".{file.name}.unescaped")

    def remove_temporary_files() -> None:
        partial.unlink(missing_ok=True)
        unescaped.unlink(missing_ok=True)

    with cleanup_on_interrupt(remove_temporary_files):
        try:
            with partial.open("w", encoding="utf-8", newline="") as output:
                if kind == "json":
                    count = _write_json(db, text, output)
                elif kind == "csv":
                    count = _copy(db, text, unescaped, "format csv")
                    output.writelines(_guard_formulas(unescaped, formulas))
            if kind == "parquet":
                count = _copy(db, text, partial, f"format parquet, row_group_size {group_rows}")
            partial.replace(file)
        except OSError as error:
            raise ClientError(f"{file} cannot be written: {error.strerror}") from None
        finally:
            remove_temporary_files()
    if is_watched():
        print(f"Wrote {count} rows to {escape(str(file))}.", file=sys.stderr)


def _copy(db: duckdb.DuckDBPyConnection, text: str, file: Path, options: str) -> int:
    result = db.sql(text)
    # Parquet has no HUGEINT, the type of a sum, and DuckDB would write it as a DOUBLE.
    columns = ", ".join(
        f"#{index}::{str(type_).replace('UHUGEINT', 'HUGEINT').replace('HUGEINT', 'DECIMAL(38,0)')} as {quote(name)}"
        if "HUGEINT" in str(type_)
        else f"#{index} as {quote(name)}"
        for index, (name, type_) in enumerate(zip(result.columns, result.types, strict=True), 1)
    )
    target = f"{quote(str(file), chr(39))} ({options}, use_tmp_file false)"
    return int(db.execute(f"copy (select {columns} from query(?)) to {target}", [text]).fetchall()[0][0])


def _write_json(db: duckdb.DuckDBPyConnection, text: str, output: TextIO) -> int:
    """Writes a query's result as JSON lines, and returns the number of rows.

    JSON has no NaN and no infinity, so they become strings, as in `consume --decode`.
    """
    result, count = db.execute("select to_json(_result_row) from query(?) _result_row", [text]), 0
    while rows := result.fetchmany(_FETCH_ROWS):
        lines = "".join(f"{row[0]}\n" for row in rows)
        is_suspect = any(word in lines for word in _NON_FINITE_WORDS)
        output.write(_STRING_OR_NON_FINITE.sub(_quote_non_finite, lines) if is_suspect else lines)
        count += len(rows)
    return count


def _quote_non_finite(found: re.Match[str]) -> str:
    return found[0] if not found[2] else '"NaN"' if found[2].lower() == "nan" else f'"{found[1]}Infinity"'


def _guard_formulas(file: Path, formulas: FormulaGuard) -> Iterator[str]:
    """Yields the rows of a CSV file that DuckDB has written, after checking each cell for a spreadsheet formula."""

    def guard(found: re.Match[Any]) -> str:
        return f'"{formulas.check(found[1])}"' if found[2] is None else formulas.check(found[2])

    with file.open(encoding="utf-8", newline="\n") as lines:
        pieces, quotes = [], 0
        for line in lines:
            pieces.append(line)
            quotes += line.count('"')
            if quotes % 2 == 0:
                row, pieces = "".join(pieces), []
                yield _CELL.sub(guard, row) if _MAY_BE_FORMULA.search(row) else row
