"""Decides whether a query reads the values that its tables' columns lack.

A loss counts only in the columns that DuckDB's plan reads, and in the rows that the query may need.
"""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Iterator, Sequence
from typing import Final

import duckdb

from commands.sql.fields import FieldCounter
from commands.sql.syntax import Node, Query, calls, is_stable, operands, quote, substitute, walk
from commands.sql.table import Table
from commands.sql.usage import find_references, find_usage

_TRUNCATING: Final = re.compile(r"date_?trunc|time_bucket|date|year|month|day|hour|minute")


def describe_losses(db: duckdb.DuckDBPyConnection, query: Query, tables: Sequence[Table]) -> Iterator[str]:
    for table in (each for each in tables if each.losses):
        counts = dict.fromkeys(table.losses, 0)
        for use in query.find_uses(table.name):
            schema = _schema_of(use)
            read = _find_read_fields(db, query, f"{schema}.{quote(table.name)}")
            for loss in (each for each in table.losses if any(map(each.affects, read))):
                matters = _find_where_rounding_matters(query, loss.fields[0]) if loss.is_time else "true"
                rows = select_needed_rows(db, query, table, use, condition=matters)
                try:
                    count = loss.count(FieldCounter(db, rows))
                except duckdb.Error:  # A cast in one condition may rely on another condition, which is left out here.
                    count = loss.count(FieldCounter(db, table.select_rows(schema, table.name)))
                counts[loss] = max(counts[loss], count)
        yield from (f"{table.name}: {loss.describe(count)}" for loss, count in counts.items() if count)


def _find_where_rounding_matters(query: Query, column: str) -> str:
    """Returns a condition for the rows in which the query may notice that a column's times are rounded.

    That is every row, unless the query only compares the times with constants, or truncates them.
    """
    if find_usage(query.nodes, query.tables).has_all:
        return "true"
    references = [each for each in query.nodes if _names_column(each, column)]
    changes = []
    for node in filter(_is_coarse, query.nodes):
        inside = [each for each in walk(node) if any(find_references(each))]
        if len(inside) != 1 or not is_stable(node):
            continue
        for reference in (each for each in operands(node) if each is inside[0] and "column_names" in each):
            if _names_column(reference, column):
                earlier, same, later = (_format_shifted(query, node, reference, column, each) for each in (-1, 0, 1))
                changes.append(f"({earlier}) != ({same}) or ({same}) != ({later})")
    if len(changes) < len(references):
        return "true"
    return " or ".join([f"{quote(column)} is null", *changes])


def _names_column(node: Node, column: str) -> bool:
    return any(column.lower() in map(str.lower, names) for names in find_references(node))


def _is_coarse(node: Node) -> bool:
    """Whether an expression has the same value for nearly all times that are close to each other."""
    is_date = node.get("type_expr", {}).get("type_name", "").lower() == "date"
    return is_date or str(node.get("type")).startswith("COMPARE") or calls(node, _TRUNCATING)


def _format_shifted(query: Query, node: Node, reference: Node, column: str, microseconds: int) -> str:
    shifted = query.parse_expression(f"{quote(column)} + to_microseconds({microseconds})")
    return query.format(substitute(node, {id(reference): shifted}))


def _schema_of(use: Node) -> str:
    return "latest" if use["schema_name"].lower() == "latest" else "main"


def select_needed_rows(
    db: duckdb.DuckDBPyConnection,
    query: Query,
    table: Table,
    use: Node,
    is_doubtful: Callable[[Node], bool] = lambda _: False,
    condition: str = "true",
) -> str:
    """Returns an SQL table expression for the rows that one use of a table may need.

    A condition on a column with a loss excludes no row, because the lost value might have met it. Neither does
    one that `is_doubtful`. The rows must also meet the SQL `condition`.
    """
    schema = _schema_of(use)
    columns = db.sql(f"from {schema}.{quote(table.name)}").columns
    intact = {name.lower() for name in columns if not any(each.affects(name) for each in table.losses)}
    alias, conditions = use["alias"] or use["table_name"], list(query.find_conditions(use))
    certain = [query.format(each) for each in conditions if _needs_only(each, alias, intact) and not is_doubtful(each)]
    limit = query.find_row_limit() if len(certain) == len(conditions) else None
    return table.select_rows(schema, alias, [*certain, condition], limit)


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
