"""Runs a query: loads the topics and files that it names, and prints or writes the result."""

from __future__ import annotations

import argparse
import gc
import shutil
import tempfile
from collections.abc import Iterable
from contextlib import closing
from pathlib import Path
from typing import Final

import duckdb

from client.client import Client
from client.errors import ClientError
from client.name_matching import did_you_mean
from client.schemas.decoder import LenientDecoder
from client.schemas.serde import Serde
from client.topics import topic_names
from commands.arguments import client_of
from commands.records.formulas import FormulaGuard
from commands.records.open_transactions import TransactionWait
from commands.schemas.locator import has_registry, named_url, registry_of
from commands.sql.as_of import AsOf
from commands.sql.columns import TypeOptions
from commands.sql.errors import describe_missing_topic, explain_error
from commands.sql.escapes import DEFINE_UNESCAPE, describe_hidden_matches
from commands.sql.fields import Problem
from commands.sql.files import describe_guesses, is_file, is_parquet_file, is_read_by_duckdb, load_file
from commands.sql.keys import DEFINE_UNQUOTE, describe_quoted_keys
from commands.sql.losses import describe_losses
from commands.sql.output import FORMATS, print_result, write_result
from commands.sql.scan import find_ranges, scan
from commands.sql.store import CHUNK_ROWS, DUCKDB_SETTINGS, Workspace
from commands.sql.syntax import Bounds, Node, Query, quote
from commands.sql.table import Context, Table
from commands.sql.text_order import describe_text_orders
from commands.sql.topics import TopicTable
from commands.sql.usage import find_usage
from commands.terminal.progress import progress
from commands.terminal.rows import output_mode, warn
from common.exits import OK
from common.interrupts import cleanup_on_interrupt
from common.quantities import parse_size
from common.temporary_folder import problem_with_temporary_folder
from protocol.internal_topics import is_hidden_from

_DESCRIBE_WAIT_S: Final = 2.0
_THREAD_BYTES: Final = 128_000_000
"""The memory that each of DuckDB's threads should have."""


def run_query(options: argparse.Namespace) -> int:
    kind = options.into and FORMATS.get(Path(options.into).suffix.lower())
    if options.into and not kind:
        raise ClientError(f"--into {options.into}: the name must end in {', '.join(FORMATS)}")
    if options.escape_formulas and kind != "csv":
        raise ClientError("--escape-formulas needs `--into FILE.csv`")
    if problem := problem_with_temporary_folder():
        raise ClientError(problem)
    gc.set_threshold(100_000)  # Records form no cycles, and collecting them often would cost a third of the time.
    with (
        tempfile.TemporaryDirectory() as directory,
        cleanup_on_interrupt(lambda: shutil.rmtree(directory)),
        duckdb.connect(config={**DUCKDB_SETTINGS, "temp_directory": directory}) as db,
    ):
        loader = _Loader(Workspace(db, Path(directory), _limit_memory(db, options.memory)), options)
        try:
            text = loader.load()
            if options.into:
                formulas = FormulaGuard(escapes=options.escape_formulas)
                write_result(db, text, Path(options.into), formulas, loader.rows_per_chunk)
            else:
                print_result(db, text, output_mode(options.shape), options.result_rule)
        except duckdb.Error as error:
            warn(*loader.list_hints())
            raise explain_error(error, options.query, loader.topics, loader.list_names(), loader.list_empty()) from None
    return OK


def _limit_memory(db: duckdb.DuckDBPyConnection, memory: str) -> int:
    """Sets DuckDB's memory limit, and lowers its thread count to fit. Returns the limit in bytes."""
    try:
        db.execute("set memory_limit = ?", [memory])
        [(limit, threads)] = db.execute("select current_setting('memory_limit'), current_setting('threads')").fetchall()
    except duckdb.Error:
        raise ClientError(f"--memory {memory}: expected a size such as 512MB or 2GiB") from None
    size = parse_size(limit) if limit.endswith(("KiB", "MiB", "GiB", "TiB")) else 1 << 40
    db.execute("set threads = ?", [max(1, min(threads, size // _THREAD_BYTES))])
    return size


class _Loader:
    """Defines a DuckDB view for each topic and file that the query names."""

    def __init__(self, workspace: Workspace, options: argparse.Namespace) -> None:
        self._workspace, self._db, self._options = workspace, workspace.db, options
        self._decoder = LenientDecoder(lambda: Serde(registry_of(self._options)))
        self._tables: list[Table] = []
        self._warnings: list[str] = []
        self._missing_records: list[Problem] = []
        self.topics: list[str] = []

    @property
    def rows_per_chunk(self) -> int:
        return min((table.store.rows_per_chunk for table in self._tables), default=CHUNK_ROWS)

    def list_names(self) -> list[str]:
        return list(dict.fromkeys(name for table in self._tables for name in table.list_names()))

    def list_empty(self) -> list[str]:
        return [table.name for table in self._tables if isinstance(table, TopicTable) and not table.count]

    def list_hints(self) -> list[str]:
        return [f"{table.name}: {hint}" for table in self._tables for hint in table.hints]

    def load(self) -> str:
        """Loads the topics and files that the query names, and checks the query's names and types.

        Returns the query's text. Raises ClientError if the result would be wrong, unless the user accepts that.
        """
        self._db.execute("set TimeZone = 'UTC'; set enable_progress_bar = false; create schema latest")
        self._db.execute(DEFINE_UNESCAPE)
        self._db.execute(DEFINE_UNQUOTE)
        query = Query(self._db, self._options.query)
        usage, types = find_usage(query.nodes, query.tables), self._parse_types()
        usage.names.update(name for path in types.types for name in (path, *path.split(".")))
        context = Context(self._workspace, usage, types)
        try:
            self._load_tables(query, context)
            problems = self._find_problems(query, types)
            self._warnings += (each.text for each in problems if not each.is_certain)
        finally:
            warn(*self._warnings)
        self._options.result_rule.reject(*(each.text for each in problems if each.is_certain))
        return query.text

    def _find_problems(self, query: Query, types: TypeOptions) -> list[Problem]:
        db, tables = self._db, self._tables
        parquet_files = {each["table_name"] for each in query.tables if is_parquet_file(each["table_name"])}
        return [
            *self._missing_records,
            *(Problem(each, is_certain=True) for each in describe_losses(db, query, tables)),
            *describe_text_orders(db, query, tables, parquet_files, types.types),
            *describe_hidden_matches(db, query, tables),
            *describe_quoted_keys(db, query, [each for each in tables if isinstance(each, TopicTable)]),
        ]

    def _load_tables(self, query: Query, context: Context) -> None:
        names = {each["table_name"] for each in query.tables}
        files = set(filter(is_file, names))
        for name in sorted(files):
            table, warnings = load_file(context, name, unescapes_formulas=self._options.escape_formulas is not False)
            self._tables.append(table)
            self._warn(name, warnings)
        other_files = set(filter(is_read_by_duckdb, names - files))
        if query.find_outside_names() - files - other_files or query.lists_tables:
            with client_of(self._options) as client:
                self._load_topics(client, context, query, files | other_files)
        try:
            self._db.sql(query.text)
        except duckdb.BinderException, duckdb.CatalogException:
            self._db.execute(query.text)  # It fails too, and also quotes the place in the query.
            raise
        if unused := context.types.types.keys() - context.types.used:
            path = unused.pop()
            raise ClientError(f"--type {path}: there is no such field{did_you_mean(path, self.list_names())}")
        self._warn(None, describe_guesses(query, files | set(self.topics)))

    def _parse_types(self) -> TypeOptions:
        types = {}
        for path, text in self._options.type:
            try:
                parsed = str(self._db.sqltype(text))
            except duckdb.Error:
                raise ClientError(
                    f"--type {path}={text}: expected a SQL type such as DOUBLE, BIGINT or VARCHAR"
                ) from None
            types[path.lower()] = parsed.replace(" WITH TIME ZONE", "TZ")
        return TypeOptions(types)

    def _load_topics(self, client: Client, context: Context, query: Query, files: set[str]) -> None:
        self.topics = sorted(topic_names(client))
        uses: dict[str, list[Node]] = {}
        for each in query.tables:
            if each["table_name"] not in files and (topic := self._find_topic(each)):
                uses.setdefault(topic, []).append(each)
        if len({topic.lower() for topic in uses}) < len(uses):
            raise ClientError(f"One query cannot read topics whose names differ only in letter case: {', '.join(uses)}")
        for topic in (each for each in self.topics if query.lists_tables and not is_hidden_from("*", each)):
            self._db.execute(
                f"create view if not exists main.{quote(topic)} as select null::text as _value where false"
            )
        for topic, references in uses.items():
            self._load_topic(client, context, query, topic, references)

    def _find_topic(self, reference: Node) -> str | None:
        name, path = reference["table_name"], reference["qualified_name"]["path"]
        found = [name] if name in self.topics else [each for each in self.topics if each.lower() == name.lower()]
        if len(path) > 1 and (dotted := ".".join(path)) in self.topics:
            if not (found and [each.lower() for each in path[:-1]] == ["latest"]):
                raise ClientError(f"A topic name with a dot must be quoted: {quote(dotted)}")
            self._warn(
                None, [f"{dotted} has the last record of each key of {name}. The topic of that name is {quote(dotted)}"]
            )
        if len(found) > 1:
            raise ClientError(f"{name} may be the topic {' or '.join(found)}: write it in its exact letter case")
        if len(path) > 1 and path[-2].lower() not in ("latest", "main", "memory", "information_schema", "pg_catalog"):
            raise ClientError(describe_missing_topic(".".join(path), self.topics))
        return found[0] if found else None

    def _load_topic(self, client: Client, context: Context, query: Query, topic: str, references: list[Node]) -> None:
        bounds = query.find_bounds(references[0]) if len(references) == 1 else Bounds()
        has_latest = any(each["schema_name"].lower() == "latest" for each in references)
        if has_latest:
            # A record at any other partition or offset may supersede one that matches.
            bounds = Bounds(low={**Bounds().low, "_time": bounds.low["_time"]})
        as_of = None if self._options.as_of is None else AsOf(self._options.as_of)
        if as_of:
            # A search by time would pass over the offsets that compaction has removed.
            bounds.low["_time"] = 0
            bounds.high["_time"] = min(bounds.high["_time"], self._options.as_of)
        table = TopicTable(context, topic, self._decoder, has_latest=has_latest)
        self._tables.append(table)
        ranges, next_check = find_ranges(client, topic, bounds), 1
        rule, wait_s = self._options.result_rule, self._options.transaction_wait_s
        if query.only_describes:  # It is unknown whether the records behind a transaction would add a column.
            rule, wait_s = rule._replace(is_accepted=True), min(wait_s, _DESCRIBE_WAIT_S)
        wait = TransactionWait(client, rule, wait_s, ranges.times)

        def needs_blocked() -> bool:
            starts = [(each.partition, offsets.start) for each, offsets in ranges.blocked.items()]
            return not query.ends_before(starts, table.publish)

        on_part = as_of.note_gaps if as_of else lambda _: None
        with (
            progress(f"Reading {topic}", ranges.count_offsets()) as on_progress,
            closing(scan(client, ranges, wait, on_progress, needs_blocked, on_part)) as batches,
        ):
            for records in batches:
                table.add(as_of.select(records) if as_of else records)
                if query.has_plain_limit and table.count >= next_check:
                    next_check = 4 * table.count
                    table.publish()
                    if context.types.used == context.types.types.keys() and query.has_enough_rows():
                        break
        if as_of:
            if as_of.later_sample and not table.count:
                table.add_columns_of(as_of.later_sample)
            problems = as_of.find_problems(client, topic, ranges.log_starts)
            self._missing_records += (each._replace(text=f"{topic}: {each.text}") for each in problems)
        if not (table.count or table.shape.fields) and has_registry(self._options, client):
            table.add_columns_of_subject()
        table.publish()
        table.add_registry_losses(
            is_named=named_url(self._options) is not None, has_registry=lambda: has_registry(self._options, client)
        )
        self._warn(topic, table.describe_problems())

    def _warn(self, table: str | None, problems: Iterable[str]) -> None:
        self._warnings += (f"{table}: {problem}" if table else problem for problem in problems)
