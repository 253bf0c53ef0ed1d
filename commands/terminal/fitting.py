"""Fits a table into the width of a terminal, with one line for each row and no broken word. Pure.

A table that is too wide gives up as little as possible, in this order:

1. The gaps get narrower, and a heading of several words takes several lines.
2. Columns without any value are left out.
3. Cells are shortened, and long messages go below their row.
4. Optional columns are left out.

If that would not be enough, two steps come before the last, so that optional columns can use the width that they free:
a column that has the same value in every row becomes a line above the table, and the longest names go below their row.
So does a name that takes over half of the width, unless most rows have one.

A column is shortened or left out only if its `Column` allows that.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, NamedTuple

from rich.cells import cell_len

from commands.terminal.rows import NOTHING, Column

WIDE_GAP: Final = 3
NARROW_GAP: Final = 2


class Layout(NamedTuple):
    widths: dict[int, int]
    """The width of each column that is shown, by the column's index."""
    gap: int
    hidden: Sequence[int] = ()
    """The columns that have values, but are left out."""
    constant: Sequence[int] = ()
    """The columns whose only value is shown above the table."""


def text_width(text: str) -> int:
    return len(text) if text.isascii() else cell_len(text)


def fit_table(columns: Sequence[Column], rows: Sequence[Sequence[str]], width: int) -> Layout:
    cells = list(zip(*rows, strict=True)) or [()] * len(columns)
    widest = [max(map(text_width, each), default=0) for each in cells]
    whole = {index: max(widest[index], text_width(each.title())) for index, each in enumerate(columns)}
    if _total(whole, WIDE_GAP) <= width:
        return Layout(whole, WIDE_GAP)

    words = [max(map(text_width, each.title().split()), default=0) for each in columns]
    wanted = {index: max(widest[index], words[index]) for index in whole}
    if rows and _total(wanted, NARROW_GAP) > width:
        wanted = {index: each for index, each in wanted.items() if {*cells[index]} != {NOTHING}} or wanted
    least = {index: min(each, max(words[index], _find_least(columns[index], each))) for index, each in wanted.items()}
    optional = sorted((index for index in least if columns[index].drop_order), key=lambda i: columns[i].drop_order)

    required = {index: each for index, each in least.items() if index not in optional}
    constant = []
    for index in sorted(required, key=required.__getitem__, reverse=True):
        if _total(required, NARROW_GAP) > width and len(required) > 1 and len({*cells[index]}) == 1:
            constant.append(index)
            del required[index], least[index]
    for index in sorted(required, key=lambda each: least[each] - words[each], reverse=True):
        if _total(least, NARROW_GAP) > width and not columns[index].min_width:
            sizes = list(map(text_width, cells[index]))
            limit = least[index] - max(0, _total(required, NARROW_GAP) - width)
            if 2 * sum(each > width // 2 for each in sizes) <= len(sizes):
                limit = min(limit, width // 2)
            required[index] = least[index] = max([words[index], *(each for each in sizes if each <= limit)])
    hidden = []
    for index in optional:
        if _total(least, NARROW_GAP) > width and len(least) > 1:
            hidden.append(index)
            del least[index]
    widths = _widen(_widen(least, wanted, width), whole, width)
    return Layout(widths, NARROW_GAP, sorted(hidden), sorted(constant))


def _find_least(column: Column, wanted: int) -> int:
    return 0 if column.is_message else column.min_width or wanted


def _total(widths: dict[int, int], gap: int) -> int:
    return sum(widths.values()) + gap * (len(widths) - 1)


def _widen(widths: dict[int, int], wanted: dict[int, int], width: int) -> dict[int, int]:
    """Shares the unused width evenly among the columns that want more."""
    widths = dict(widths)
    needy = sorted((index for index in widths if widths[index] < wanted[index]), key=lambda i: wanted[i] - widths[i])
    for done, index in enumerate(needy):
        share = max(0, width - _total(widths, NARROW_GAP)) // (len(needy) - done)
        widths[index] = min(wanted[index], widths[index] + share)
    return widths
