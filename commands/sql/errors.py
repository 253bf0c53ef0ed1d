"""Rewrites DuckDB's errors, so that they refer to the user's query, topics and options."""

from __future__ import annotations

import re
from collections.abc import Collection
from typing import Final

import duckdb

from client.errors import ClientError
from client.name_matching import NONE, did_you_mean
from commands.sql.syntax import quote

_EXCERPT: Final = re.compile(r"\n+LINE \d+: (?:\.\.\.)?(.*?)(?:\.\.\.)?\n *\^+\s*$")
_NO_COLUMN: Final = re.compile(
    r'(?:Referenced column|does not have a column named|Could not find key|Column|Referenced table) "(.*?)"'
    r"(?: not found| was not found| in struct| does not exist| in [A-Z]+ list not found|$)",
    re.MULTILINE,
)
_NO_TABLE: Final = re.compile(r'Table with name "?(.*?)"? does not exist')


def explain_error(
    error: duckdb.Error, text: str, topics: Collection[str], columns: Collection[str], empty: Collection[str]
) -> ClientError:
    """Converts a DuckDB error into a ClientError in terms of the user's query, with suggestions for misspelt names.

    `text` is the query. `columns` has the column and field names of the query's tables. `empty` lists the query's
    topics that have no records.
    """
    message, excerpt = str(error), ""
    if found := _EXCERPT.search(message):
        # DuckDB quotes the statement that it runs, which may be one of ours.
        message, excerpt = message[: found.start()], found[0] if found[1] in text else ""
    if isinstance(error, duckdb.OutOfMemoryException):
        return ClientError(
            "The query needs more memory than --memory allows, or more space in $TMPDIR. Increase the limit or the "
            "space, or sort and join fewer large values"
        )
    if isinstance(error, duckdb.CatalogException) and (found := _NO_TABLE.search(message)):
        message = describe_missing_topic(found[1], topics)
    elif isinstance(error, duckdb.BinderException) and (found := _NO_COLUMN.search(message)):
        name = found[1]
        if columns and name.lower() not in map(str.lower, columns):
            listed = ", ".join(list(columns)[:30])
            if len(columns) > 30:
                listed += ", ..."
            cause = "".join(f". Topic {each} has no records, so its fields are unknown" for each in empty)
            message = f"There is no column {name}{_suggest(name, columns) or cause or f'. The names are {listed}'}"
    return ClientError(message + excerpt)


def describe_missing_topic(name: str, topics: Collection[str]) -> str:
    name = name.removeprefix("latest.")
    if name in topics:
        return f"A topic name with a dot must be quoted: {quote(name)}"
    if re.search(r"/|\.(csv|tsv|parquet|json|jsonl|ndjson)$", name, re.IGNORECASE):
        return f"There is no file or topic {name}{_suggest(name, topics)}"
    return f"There is no topic {name}{_suggest(name, topics) if topics else NONE}"


def _suggest(name: str, known: Collection[str]) -> str:
    """Returns a "did you mean" hint with the `known` name that resembles `name`, or an empty string if none does.

    Letter case is ignored. The suggested name is quoted if SQL requires that.
    """
    by_folded = {each.lower(): each for each in known}
    similar = by_folded.get(did_you_mean(name.lower(), by_folded).removeprefix("; did you mean ")[:-1])
    return f"; did you mean {similar if similar.isidentifier() else quote(similar)}?" if similar else ""
