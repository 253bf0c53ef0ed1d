"""Prints tables in the style of the `rich` library.

`rich` takes half a millisecond per row, which is too slow for long tables. So `rich` only computes the column widths
and draws the header, and the rows are printed as padded strings.
"""

from __future__ import annotations

import sys
from collections.abc import Iterable, Iterator, Sequence
from functools import lru_cache
from itertools import zip_longest
from typing import TYPE_CHECKING, Final

from rich.box import SIMPLE_HEAD
from rich.cells import cell_len
from rich.console import Console, ConsoleOptions, RenderResult
from rich.measure import Measurement
from rich.table import Table
from rich.text import Text

if TYPE_CHECKING:
    from commands.terminal.rows import Column

_GAP: Final = "   "
"""The column separator."""


class _Widest:
    """A placeholder for a column's widest cell while `rich` lays out the header. It records the width that the column
    gets.
    """

    def __init__(self, wanted: int) -> None:
        self.width = wanted

    def __rich_measure__(self, _: Console, options: ConsoleOptions) -> Measurement:
        return Measurement(1, self.width).with_maximum(options.max_width)

    def __rich_console__(self, _: Console, options: ConsoleOptions) -> RenderResult:
        self.width = options.max_width
        yield ""


class Printer:
    """Prints tables to standard output. Lines are wrapped only on a terminal."""

    def __init__(self) -> None:
        self._console = Console(highlight=False, width=None if sys.stdout.isatty() else sys.maxsize)
        self._head = lru_cache(maxsize=1024)(self._draw_head)  # Small tables often have identical headers.

    def print(self, columns: Sequence[Column], rows: Sequence[Sequence[str]]) -> None:
        widest = tuple(max(map(_width, texts)) for texts in zip(*rows, strict=True)) or (0,) * len(columns)
        head, widths = self._head(tuple(columns), widest)
        shapes = [(width, column.is_number) for width, column in zip(widths, columns, strict=True)]
        sys.stdout.write(head)
        sys.stdout.writelines(line for row in rows for line in self._lines(row, shapes))

    def _draw_head(self, columns: tuple[Column, ...], widest: tuple[int, ...]) -> tuple[str, list[int]]:
        """Returns the table's header as text, and the widths of the columns."""
        table = Table(box=SIMPLE_HEAD, pad_edge=False, show_edge=False)
        for column in columns:
            table.add_column(column.title(), justify="right" if column.is_number else "left", overflow="fold")
        cells = [_Widest(width) for width in widest]
        table.add_row(*cells)
        with self._console.capture() as capture:
            self._console.print(table)
        *head, _, _ = capture.get().split("\n")
        return "".join(f"{line}\n" for line in head), [cell.width for cell in cells]

    def _lines(self, row: Sequence[str], shapes: Sequence[tuple[int, bool]]) -> Iterator[str]:
        if all(_width(cell) <= width for cell, (width, _) in zip(row, shapes, strict=True)):
            yield _line(row, shapes)
            return
        columns = [self._wrap(cell, width) for cell, (width, _) in zip(row, shapes, strict=True)]
        for cells in zip_longest(*columns, fillvalue=""):
            yield _line(cells, shapes)

    def _wrap(self, text: str, width: int) -> Iterable[str]:
        if _width(text) <= width:
            return [text]
        if text.isascii() and " " not in text:  # as most long texts are
            return [text[start : start + width] for start in range(0, len(text), width)]
        return [line.plain for line in Text(text).wrap(self._console, width, overflow="fold")]


def _line(cells: Sequence[str], shapes: Sequence[tuple[int, bool]]) -> str:
    padded = []
    for cell, (width, is_number) in zip(cells, shapes, strict=True):
        text = cell.rstrip() if is_number else cell
        padding = " " * (width - _width(text))
        padded.append(padding + text if is_number else text + padding)
    return _GAP.join(padded) + "\n"


def _width(text: str) -> int:
    return len(text) if text.isascii() else cell_len(text)
