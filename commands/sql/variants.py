"""Settles a suspicion about a query by running a corrected variant of it, and comparing the two results."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

import duckdb

from commands.sql.fields import Problem
from commands.sql.syntax import Query

# Quotes and backslashes are ignored, because a variant may show the same key without its JSON quotes.
# So are the names of the columns, which DuckDB derives from their expressions.
_CHECKSUM: Final = r"""
select count(*), sum(hash(place, regexp_replace(cells, '["\\]', '', 'g')))
from (select {position} as place, to_json(row(*columns(*)))::text as cells from query(?))
"""


def settle(
    db: duckdb.DuckDBPyConnection, query: Query, text: str, variant: str, preparations: Sequence[str] = ()
) -> list[Problem]:
    """Returns the problem that `text` describes, unless the query and its `variant` have the same rows.

    The statements in `preparations` apply only to the variant. The problem is not certain if the results cannot be
    compared.
    """
    is_same = compare_results(db, query.text, variant, preparations) if query.is_repeatable else None
    return [] if is_same else [Problem(text, is_certain=is_same is not None)]


def can_run(db: duckdb.DuckDBPyConnection, variant: str) -> bool:
    """Returns whether a query computes and orders all its rows without an error."""
    try:
        db.execute(_CHECKSUM.format(position="row_number() over ()"), [variant]).fetchall()
    except duckdb.Error:
        return False
    return True


def compare_results(
    db: duckdb.DuckDBPyConnection,
    original: str,
    variant: str,
    preparations: Sequence[str] = (),
    *,
    is_ordered: bool = False,
) -> bool | None:
    """Returns whether two queries have the same rows, or None if one of them fails."""
    checksum = _CHECKSUM.format(position="row_number() over ()" if is_ordered else "0")
    [(threads,)] = db.execute("select current_setting('threads')").fetchall()
    db.execute("set threads = 1")  # Several threads may round a sum, or order a list, differently in each run.
    db.begin()  # now() stays the same in a transaction.
    try:
        expected = db.execute(checksum, [original]).fetchall()
        for each in preparations:
            db.execute(each)
        return db.execute(checksum, [variant]).fetchall() == expected
    except duckdb.Error:
        return None
    finally:
        db.rollback()
        db.execute("set threads = ?", [threads])
