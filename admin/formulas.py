"""Recognizes the CSV cells that a spreadsheet would run as formulas. A formula could start programs or leak data."""

from __future__ import annotations

import re
from typing import Final

_PREFIXES: Final = ("=", "+", "-", "@", "\t", "\r")
_NEGATIVE_NUMBER: Final = re.compile(r"-(?:\d+\.?\d*|\.\d+)(?:[eE][-+]?\d+)?", re.ASCII)


def is_formula(cell: str, *, is_text: bool = False) -> bool:
    """Whether a spreadsheet would run a CSV cell as a formula.

    A leading `-` starts a formula, but a plain negative number such as `-1` does not count as one. For a cell that is
    meant as text, pass `is_text`. A negative number then counts as a formula too.
    """
    return cell.lstrip(" \n").startswith(_PREFIXES) and (is_text or not _NEGATIVE_NUMBER.fullmatch(cell))


def escape_formula(cell: str, *, is_text: bool = False) -> str:
    """Prefixes a cell with an apostrophe if a spreadsheet would otherwise run it as a formula."""
    return f"'{cell}" if is_formula(cell, is_text=is_text) else cell
