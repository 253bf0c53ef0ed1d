"""Escapes the CSV cells that a spreadsheet would run as formulas. A formula could start programs or leak data."""

from __future__ import annotations

import re
from typing import Final

FORMULA_STARTS: Final = frozenset("' \n-=+@\t\r")
"""A cell that begins with any other character needs no escape."""
_START: Final = r"[ \n]*[-=+@\t\r]"
_NUMBER: Final = r"[-+][-0-9 ().,/]*(?:(?<=[0-9.])[eE][-+]?[0-9]+)?"
"""A signed number, or a telephone number. A spreadsheet may calculate with it, but it can name no function or cell."""
# A cell that looks escaped already gets another apostrophe, which makes the escaping reversible.
_is_risky_text: Final = re.compile(f"'*{_START}").match
_is_risky: Final = re.compile(rf"(?!{_NUMBER}\Z)'*{_START}").match
_is_escaped: Final = re.compile(f"'+{_START}").match


def escape_formula(cell: str, *, is_text: bool = False) -> str:
    """Prefixes a cell with an apostrophe if a spreadsheet would otherwise run it as a formula.

    Numbers and telephone numbers stay as they are, unless the cell is meant as text.
    """
    return f"'{cell}" if (_is_risky_text if is_text else _is_risky)(cell) else cell


def unescape_formula(cell: str) -> str:
    """Reverses `escape_formula`."""
    return cell[1:] if _is_escaped(cell) else cell
