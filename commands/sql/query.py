"""Runs a query: loads the topics that it names, and prints or writes the result."""

from __future__ import annotations

import argparse
import gc
import shutil
import sys
import tempfile
from collections.abc import Callable
from contextlib import closing
from functools import cache
from pathlib import Path
from typing import Final

import duckdb

from client.client import Client
from client.errors import ClientError
from client.escaping import escape
from client.exits import OK
from client.interrupts import cleanup_on_interrupt
from client.schemas.serde import Serde
from client.topics import topic_names
from commands.clusters.arguments import client_of
from commands.schemas.locator import registry_of
from commands.sql.scan import find_ranges, scan
from commands.sql.syntax import Bounds, Query, quote
from commands.sql.table import META, TopicTable
from commands.terminal.progress import is_watched, progress
from commands.terminal.rows import Column, OutputMode, output_mode, show

TABLE_ROWS_MAX: Final = 10_000
_FORMATS: Final = {".parquet": "parquet", ".csv": "csv", ".json": "json", ".jsonl": "json", ".ndjson": "json"}
_SETTINGS: Final = ("autoinstall_known_extensions", "autoload_known_extensions", "python_enable_replacements")


def run_query(options: argparse.Namespace) -> int:
    if options.into and Path(options.into).suffix.lower() not in _FORMATS:
        raise ClientError(f"--into {options.into}: the name must end in {', '.join(_FORMATS)}")
    gc.set_threshold(100_000)  # Records form no cycles, and collecting them often would cost a third of the time.
    with tempfile.TemporaryDirectory() as directory, cleanup_on_interrupt(lambda: shutil.rmtree(directory)):
        settings = {**dict.fromkeys(_SETTINGS, False), "memory_limit": options.memory, "temp_directory": directory}
        try:
            with duckdb.connect(config=settings) as db:
                db.execute("set TimeZone = 'UTC'; set enable_progress_bar = false; create schema raw")
                db.execute("create schema latest")
                query = Query(db, options.query)
                _load_tables(db, query, options)
                if options.into:
                    _write_file(db, query, Path(options.into))
                else:
                    _print_rows(db, query, output_mode(options.shape))
        except duckdb.Error as error:
            raise ClientError(str(error)) from None
    return OK


def _load_tables(db: duckdb.DuckDBPyConnection, query: Query, options: argparse.Namespace) -> None:
    names = {each["table_name"] for each in query.tables}
    for name in [name for name in names if Path(name).suffix.lower() in _FORMATS and Path(name).is_file()]:
        names.remove(name)
        if (kind := _FORMATS[Path(name).suffix.lower()]) != "parquet":
            # By default DuckDB guesses types from the first rows, and rounds later fractions.
            db.execute(f"create view {quote(name)} as from read_{kind}({quote(name, chr(39))}, sample_size = -1)")
    if names:
        get_serde = cache(lambda: _open_serde(options))
        with client_of(options) as client:
            topics = topic_names(client)
            inexact = {name.lower() for name in names - set(topics)}
            for topic in topics:
                if topic in names or topic.lower() in inexact:
                    _load_topic(db, query, client, topic, get_serde)


def _open_serde(options: argparse.Namespace) -> Serde | ClientError:
    """Binary data may merely look as if it named a schema, so a missing registry does not fail the query."""
    try:
        return Serde(registry_of(options), lambda error: None)
    except ClientError as error:
        return error


def _load_topic(
    db: duckdb.DuckDBPyConnection,
    query: Query,
    client: Client,
    topic: str,
    get_serde: Callable[[], Serde | ClientError],
) -> None:
    uses = [each for each in query.tables if each["table_name"].lower() == topic.lower()]
    bounds, columns = query.find_bounds(uses[0]) if len(uses) == 1 else Bounds(), query.find_columns()
    if any(each["schema_name"].lower() == "latest" for each in uses):
        # A record at any other partition or offset may supersede one that matches.
        bounds = Bounds(low={**Bounds().low, "_time": bounds.low["_time"]})
        columns = None if columns is None else columns | set(META[:4])
    table, ranges = TopicTable(db, topic, columns, get_serde), find_ranges(client, topic, bounds)
    next_check = 1
    with (
        progress(f"Reading {topic}", sum(map(len, ranges.values()))) as on_progress,
        closing(scan(client, ranges, on_progress)) as batches,
    ):
        for records in batches:
            table.add(records)
            if query.has_plain_limit and table.count >= next_check:
                next_check = 4 * table.count
                table.publish()
                if query.has_enough_rows():
                    break
    table.publish()
    for problem in table.describe_problems():
        print(f"WARN {escape(problem)}. _value has them.", file=sys.stderr)


def _write_file(db: duckdb.DuckDBPyConnection, query: Query, file: Path) -> None:
    """An interrupted or failed query leaves an existing file as it was."""
    result, partial = db.sql(query.text), file.with_name(f".{file.name}.partial")
    # Parquet has no HUGEINT, the type of a sum, and DuckDB would write it as a DOUBLE.
    columns = ", ".join(
        f"#{index}::{str(kind).replace('UHUGEINT', 'HUGEINT').replace('HUGEINT', 'DECIMAL(38,0)')} as {quote(name)}"
        if "HUGEINT" in str(kind)
        else f"#{index} as {quote(name)}"
        for index, (name, kind) in enumerate(zip(result.columns, result.types, strict=True), 1)
    )
    with cleanup_on_interrupt(partial.unlink):
        try:
            target = f"{quote(str(partial), chr(39))} (format {_FORMATS[file.suffix.lower()]})"
            [(count,)] = db.execute(f"copy (select {columns} from query(?)) to {target}", [query.text]).fetchall()
            partial.replace(file)
        except OSError as error:
            raise ClientError(f"{file} cannot be written: {error.strerror}") from None
        finally:
            partial.unlink(missing_ok=True)
    if is_watched():
        print(f"Wrote {count} rows to {escape(str(file))}.", file=sys.stderr)


def _print_rows(db: duckdb.DuckDBPyConnection, query: Query, mode: OutputMode) -> None:
    if mode is OutputMode.JSON:
        lines = db.execute("select to_json(_result_row) from query(?) _result_row", [query.text])
        while rows := lines.fetchmany(10_000):
            print("\n".join(row[0] for row in rows))
        return
    result = db.sql(query.text)
    columns = [
        Column(
            str(index),
            escape(name),
            is_number=str(kind).rstrip("(,0123456789)").endswith(("INT", "INTEGER", "DOUBLE", "DECIMAL")),
        )
        for index, (name, kind) in enumerate(zip(result.columns, result.types, strict=True))
    ]
    rows = db.execute("select columns(*)::text from query(?)", [query.text]).fetchmany(TABLE_ROWS_MAX + 1)
    show(({str(index): cell for index, cell in enumerate(row)} for row in rows[:TABLE_ROWS_MAX]), columns, mode)
    if len(rows) > TABLE_ROWS_MAX:
        print(f"WARN A table has the first {TABLE_ROWS_MAX} rows only. --json and --into give all.", file=sys.stderr)
