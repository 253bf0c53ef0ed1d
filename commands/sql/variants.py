"""Settles a suspicion about a query by running a corrected variant of it, and comparing the two results."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, Final

import duckdb

from commands.sql.fields import Problem
from commands.sql.syntax import Query

# Quotes and backslashes are ignored, because a variant may show the same key without its JSON quotes.
_CHECKSUM: Final = r"""
select count(*), sum(hash(regexp_replace(to_json(_result_row)::text, '["\\]', '', 'g'))) from query(?) _result_row
"""


def settle(
    db: duckdb.DuckDBPyConnection, query: Query, text: str, variant: str, preparations: Sequence[str] = ()
) -> list[Problem]:
    """Returns the problem that `text` describes, unless the query and its `variant` have the same rows.

    The statements in `preparations` apply only to the variant. The problem is not certain if the results cannot be
    compared.
    """
    if not query.is_repeatable:
        return [Problem(text, is_certain=False)]
    [(threads,)] = db.execute("select current_setting('threads')").fetchall()
    db.execute("set threads = 1")  # Several threads may round a sum, or order a list, differently in each run.
    db.begin()  # now() stays the same in a transaction.
    try:
        original = _compute_checksum(db, query.text)
        for each in preparations:
            db.execute(each)
        return [] if _compute_checksum(db, variant) == original else [Problem(text, is_certain=True)]
    except duckdb.Error:
        return [Problem(text, is_certain=False)]
    finally:
        db.rollback()
        db.execute("set threads = ?", [threads])


def _compute_checksum(db: duckdb.DuckDBPyConnection, text: str) -> list[Any]:
    return db.execute(_CHECKSUM, [text]).fetchall()
