"""Sorts, filters and paginates lists. Pure."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from fnmatch import fnmatchcase
from typing import Final, NamedTuple

from admin.name_hints import describe_misreading
from client.name_matching import is_pattern
from common.digits import without_separators

type Columns[T] = Mapping[str, Callable[[T], object]]

PAGE_ROWS: Final = 100


class ListPage[T](NamedTuple):
    """One page of a list."""

    rows: Sequence[T]
    total: int
    """The number of items on all pages."""
    number: int
    """The page number, from 1."""
    pages: int
    sort: str
    """The sort column; a leading dash means descending."""
    hint: str | None = None
    """How a search that found nothing was probably misunderstood."""


def paginate[T](things: Iterable[T], columns: Columns[T], default: str, query: Mapping[str, str]) -> ListPage[T]:
    """Filters and sorts `things` as the URL's `query` says, and returns the requested page of the list.

    `columns` are the sortable columns. The first column must be the item's name, because the query parameter `q`
    searches that column, for a part or with a pattern such as `shop.*`.

    `default` is the default sort order.
    """
    name = next(iter(columns.values()))
    wanted = query.get("q", "").strip().lower()
    sort = query.get("sort", default)
    if sort.removeprefix("-") not in columns:
        sort = default
    key = columns[sort.removeprefix("-")]
    found = sorted((each for each in things if _matches(str(name(each)).lower(), wanted)), key=name)  # type: ignore[arg-type]
    found.sort(key=key, reverse=sort.startswith("-"))  # type: ignore[arg-type]
    pages = max(1, -(-len(found) // PAGE_ROWS))
    number = min(int_of(query.get("page"), 1), pages) or 1
    hint = None if found else describe_misreading(query.get("q", "").strip())
    return ListPage(found[(number - 1) * PAGE_ROWS : number * PAGE_ROWS], len(found), number, pages, sort, hint)


def _matches(name: str, wanted: str) -> bool:
    if wanted in name:
        return True
    # Some lists join several names of an item with spaces.
    return is_pattern(wanted) and any(fnmatchcase(each, wanted) for each in (name, *name.split()))


def int_of(text: str | None, default: int) -> int:
    """Parses a number from a URL or a field, also as pages print it; returns `default` if it is missing or invalid."""
    text = without_separators((text or "").strip())
    return int(text) if text.isascii() and text.isdigit() and len(text) < 19 else default
