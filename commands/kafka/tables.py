"""Tables as Kafka's tools print them: columns have a minimum width and grow with their contents."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final, NamedTuple

from common.escaping import escape

MISSING: Final = "-"


class Column(NamedTuple):
    head: str
    width: int = 0
    """The minimum width; 0 for a last column without padding."""
    grows: bool = True


def lines(columns: Sequence[Column], rows: Iterable[Sequence[object]]) -> list[str]:
    """Returns the lines of a table, starting with its header. A cell that is None is shown as `MISSING`."""
    cells = [[MISSING if cell is None else escape(str(cell)) for cell in row] for row in rows]
    widths = [
        max([column.width, *(len(row[number]) for row in cells)]) if column.width and column.grows else column.width
        for number, column in enumerate(columns)
    ]
    heads = [column.head for column in columns]
    return [" ".join(f"{cell:<{width}}" for cell, width in zip(row, widths, strict=True)) for row in (heads, *cells)]


def print_apart(table: Iterable[str]) -> None:
    """Prints an empty line and then a table, as Kafka's group tools do."""
    print("", *table, sep="\n")
