"""Abbreviates lists of names for messages."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

NAMED_MAX: Final = 5


def some_of(names: Iterable[object], count: int = NAMED_MAX) -> str:
    """Joins the first `count` names, and says how many more there are: `a, b and 3 more`."""
    texts = [str(each) for each in names]
    more = len(texts) - count
    return ", ".join(texts[:count]) + (f" and {more} more" if more > 0 else "")
