"""Decides whether a query reads the values that its tables' columns lack.

A loss counts only in the columns that DuckDB's plan reads, and in the rows that the query may need.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator, Sequence

import duckdb

from commands.sql.fields import FieldCounter
from commands.sql.syntax import Node, Query, is_stable, quote, walk
from commands.sql.table import Table
from commands.sql.usage import find_references


def describe_losses(db: duckdb.DuckDBPyConnection, query: Query, tables: Sequence[Table]) -> Iterator[str]:
    for table in (each for each in tables if each.losses):
        counts = dict.fromkeys(table.losses, 0)
        for use in query.find_uses(table.name):
            schema = _schema_of(use)
            read = _find_read_fields(db, query, f"{schema}.{quote(table.name)}")
            rows = select_needed_rows(db, query, table, use)
            for loss in (each for each in table.losses if any(map(each.affects, read))):
                try:
                    count = loss.count(FieldCounter(db, rows))
                except duckdb.Error:  # A cast in one condition may rely on another condition, which is left out here.
                    count = loss.count(FieldCounter(db, table.select_rows(schema, table.name)))
                counts[loss] = max(counts[loss], count)
        yield from (f"{table.name}: {loss.describe(count)}" for loss, count in counts.items() if count)


def _schema_of(use: Node) -> str:
    return "latest" if use["schema_name"].lower() == "latest" else "main"


def select_needed_rows(
    db: duckdb.DuckDBPyConnection,
    query: Query,
    table: Table,
    use: Node,
    is_doubtful: Callable[[Node], bool] = lambda _: False,
) -> str:
    """Returns an SQL table expression for the rows that one use of a table may need.

    A condition on a column with a loss excludes no row, because the lost value might have met it. Neither does
    one that `is_doubtful`.
    """
    schema = _schema_of(use)
    columns = db.sql(f"from {schema}.{quote(table.name)}").columns
    intact = {name.lower() for name in columns if not any(each.affects(name) for each in table.losses)}
    alias, conditions = use["alias"] or use["table_name"], list(query.find_conditions(use))
    certain = [query.format(each) for each in conditions if _needs_only(each, alias, intact) and not is_doubtful(each)]
    return table.select_rows(
        schema, alias, certain, query.find_row_limit() if len(certain) == len(conditions) else None
    )


def _needs_only(condition: Node, alias: str, columns: set[str]) -> bool:
    """Whether the result of a condition depends on nothing but the given columns of a row."""
    nodes = list(walk(condition))
    references = ([name.lower() for name in names] for each in nodes for names in find_references(each))
    return (
        is_stable(condition)
        and not any(each.get("class") in ("STAR", "POSITIONAL_REFERENCE") for each in nodes)
        and all((rest[0] if rest and first == alias.lower() else first) in columns for first, *rest in references)
    )


def _find_read_fields(db: duckdb.DuckDBPyConnection, query: Query, view: str) -> set[str]:
    """Returns the columns and nested fields of a view that the query reads, such as `customer.city`.

    A view extracts all fields in one expression. So an empty table takes its place while the query is planned.
    """
    # Other optimizers would move columns into filters, or remove the scan of an empty table.
    others = "select string_agg(name) from duckdb_optimizers() where name not in ('unused_columns', 'cte_inlining')"
    db.execute("set disabled_optimizers = ?", db.execute(others).fetchone())
    db.begin()
    try:
        db.execute(f"create schema planning; create table planning.empty as from {view} limit 0")
        db.execute(f"create or replace view {view} as from planning.empty")
        [(_, plan)] = db.execute(f"explain (format json) {query.text}").fetchall()
    finally:
        db.rollback()
        db.execute("reset disabled_optimizers")
    scans = [each["Projections"] for each in walk(json.loads(plan)) if ".planning." in each.get("Table", "")]
    return {name for each in scans for name in ([each] if isinstance(each, str) else each) if name}
