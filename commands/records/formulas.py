"""Handles CSV cells that a spreadsheet would run as formulas.

`consume` and `sql` escape such cells if `--escape-formulas` is given, and otherwise print a warning.
"""

from __future__ import annotations

import argparse
import sys

from admin.formulas import escape_formula, is_formula
from common.escaping import escape


def add_escape_option(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "--escape-formulas",
        action="store_const",
        const=True,
        help="in CSV, put ' before a cell such as =1+1, which a spreadsheet would run",
    )


class FormulaGuard:
    def __init__(self, *, escapes: bool | None) -> None:
        self._escapes = escapes
        self._has_warned = False

    def check(self, cell: str) -> str:
        """Returns a CSV cell, escaped if it is a spreadsheet formula and --escape-formulas is given.

        Without that option, the cell is returned unchanged, and the first formula causes a warning.
        """
        if self._escapes:
            return escape_formula(cell)
        if not self._has_warned and is_formula(cell):
            self._has_warned = True
            text = f"A spreadsheet may run the cell {cell[:40]!r} as a formula. --escape-formulas keeps such cells text"
            print(f"WARN {escape(text)}.", file=sys.stderr, flush=True)
        return cell
