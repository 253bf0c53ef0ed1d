"""Explains a search that has found nothing, if it probably does not mean what its user meant."""

from __future__ import annotations

import re
from typing import Final, NamedTuple

from client.client import Client
from client.errors import ClientError
from common.quantities import pluralize
from gateway.console.records.conditions import list_fields
from gateway.console.records.cursor import Cursor
from gateway.console.records.reading import TopicState, read
from gateway.console.records.searching import Search

FIELDS_MAX: Final = 8
"""How many of a search's fields are looked for. Each takes another read."""
_REGEX_SYNTAX: Final = re.compile(r"^\^|\$$|\.[*+]|\\[dwsb.]|\(\?i\)|\w\|\w|\[\w-\w")


class Hint(NamedTuple):
    text: str
    kind: str = ""
    """The kind of search to offer instead, as in the URL's parameter `by`."""


def suggest_kind(text: str, kind: str) -> Hint | None:
    """Returns a hint if `text` has the syntax of another kind of search."""
    if kind == "field":
        return None
    if _has_conditions(text):
        return Hint("This looks like a search by JSON field.", "field")
    if kind != "regex" and _REGEX_SYNTAX.search(text):
        return Hint("This looks like a regular expression, but was searched as plain text.", "regex")
    return None


def _has_conditions(text: str) -> bool:
    try:
        return bool(list_fields(text))
    except ClientError:
        return False


def find_missing_field(client: Client, topic: TopicState, start: Cursor, search: Search, text: str) -> Hint | None:
    """Returns a hint about the first field in `text` that no record from `start` on has. Raises ClientError.

    The search itself cannot tell, because it skips the batches that lack the wanted value. So each field is searched
    for separately, for as long as one page may take.
    """
    for name, has_field in list(list_fields(text).items())[:FIELDS_MAX]:
        page = read(client, topic, start, search._replace(matcher=has_field), count=1)
        if page.rows or page.notes:
            continue
        if page.is_over:
            return Hint(f"No record has the field {name}.")
        if searched := start.left - page.cursor.left:
            return Hint(f"No record in the first {pluralize(searched, 'offset')} of this list has the field {name}.")
    return None
