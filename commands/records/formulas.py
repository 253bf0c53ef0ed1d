"""Escapes the cells that a spreadsheet would run as formulas, in the CSV of `consume` and `sql`."""

from __future__ import annotations

import argparse

from admin.formulas import escape_formula
from commands.terminal.rows import warn


def add_escape_option(
    parser: argparse._ActionsContainer,
    text: str = "in CSV, put ' before a cell such as =1+1, which a spreadsheet would run (default: on)",
) -> None:
    parser.add_argument("--escape-formulas", action=argparse.BooleanOptionalAction, help=text)


class FormulaGuard:
    def __init__(self, *, escapes: bool | None) -> None:
        """`escapes` is the user's choice. Without one, cells are escaped, and the first of them is reported."""
        self._escapes = escapes is not False
        self._reports = escapes is None

    def check(self, cell: str) -> str:
        escaped = escape_formula(cell) if self._escapes else cell
        if self._reports and escaped is not cell:
            self._reports = False
            text = (
                f"Cells such as {cell[:40]!r} get a leading ', so that no spreadsheet runs them as formulas. "
                "`produce -f csv` removes it, and --no-escape-formulas turns this off"
            )
            warn(text)
        return escaped
