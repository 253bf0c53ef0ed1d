"""Prints tables in the style of the `rich` library, which itself is too slow for long ones: half a millisecond per row.

`fitting.py` decides what a narrow terminal shows.
"""

from __future__ import annotations

import re
import sys
from collections.abc import Iterable, Iterator, Sequence
from itertools import zip_longest
from typing import Final

from rich.cells import set_cell_size
from rich.console import Console
from rich.style import Style

from commands.terminal.fitting import Layout, fit_table, text_width
from commands.terminal.rows import Column

_INDENT: Final = "    "
_WORD: Final = re.compile(r"(?:`[^`]*`|\S)+")
"""A command in backticks counts as one word, so that it can be copied."""


class Printer:
    """Formats tables for standard output. Only a terminal limits their width."""

    def __init__(self, width: int | None = None) -> None:
        console = Console()
        self._width = width or (console.width if sys.stdout.isatty() else sys.maxsize)
        self._heading_style = Style(bold=True) if console.color_system else Style()
        self._rule, self._ellipsis = ("-", "...") if console.options.ascii_only else ("─", "…")

    def print(self, columns: Sequence[Column], rows: Sequence[Sequence[str]]) -> None:
        sys.stdout.writelines(f"{line}\n" for line in self.format(columns, rows))

    def format(self, columns: Sequence[Column], rows: Sequence[Sequence[str]]) -> Iterator[str]:
        layout = fit_table(columns, rows, self._width)
        for index in layout.constant:
            yield f"{columns[index].title()}: {rows[0][index]}"
        yield from self._format_head(columns, layout)
        is_shortened = False
        for row in rows:
            cells, below = [], []
            for index, width in layout.widths.items():
                cell = row[index]
                if text_width(cell) > width and not columns[index].min_width:
                    below += _wrap(f"{columns[index].title()}: {cell}", self._width - len(_INDENT))
                    cell = ""
                elif text_width(cell) > width:
                    cell, is_shortened = self._shorten(cell, width), True
                cells.append(cell)
            yield _join(cells, columns, layout)
            yield from (_INDENT + each for each in below)
        if layout.hidden or is_shortened:
            titles = ", ".join(columns[each].title() for each in layout.hidden)
            hidden = f"Not shown: {titles}. " if layout.hidden else ""
            yield from _wrap(f"{hidden}To see everything, add --json or widen the terminal.", self._width)

    def _format_head(self, columns: Sequence[Column], layout: Layout) -> Iterator[str]:
        titles = [_wrap(columns[index].title(), width)[::-1] for index, width in layout.widths.items()]
        for cells in reversed([*zip_longest(*titles, fillvalue="")]):
            yield self._heading_style.render(_join(cells, columns, layout))
        yield self._rule * min(self._width, sum(layout.widths.values()) + layout.gap * (len(layout.widths) - 1))

    def _shorten(self, text: str, width: int) -> str:
        """Leaves out the middle of a text, because ids and paths often differ only at their end."""
        kept = width - len(self._ellipsis)
        end = set_cell_size(text[::-1], kept // 2)[::-1]
        return f"{set_cell_size(text, kept - kept // 2)}{self._ellipsis}{end}"


def _wrap(text: str, width: int) -> list[str]:
    if text_width(text) <= width:
        return [text]
    lines: list[str] = []
    for word in _WORD.findall(text):
        if lines and text_width(f"{lines[-1]} {word}") <= width:
            lines[-1] += f" {word}"
        else:
            lines.append(word)
    return lines


def _join(cells: Iterable[str], columns: Sequence[Column], layout: Layout) -> str:
    padded = []
    for cell, (index, width) in zip(cells, layout.widths.items(), strict=True):
        is_number = columns[index].is_number
        text = cell.rstrip() if is_number else cell
        padding = " " * (width - text_width(text))
        padded.append(padding + text if is_number else text + padding)
    return (" " * layout.gap).join(padded)
