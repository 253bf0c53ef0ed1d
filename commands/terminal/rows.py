"""Prints rows: as a table on a terminal, as JSON lines in a pipe, or by the user's template."""

from __future__ import annotations

import json
import re
import sys
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from enum import Enum
from typing import TYPE_CHECKING, Final, NamedTuple

from common.escaping import escape

if TYPE_CHECKING:
    from commands.terminal.tables import Printer

type Row = Mapping[str, object]

NOTHING: Final = "-"
"""A table's placeholder for a missing value."""
_warning_prefixes: Final = ["barnabas: warning:"]


class OutputMode(Enum):
    TABLE = "table"
    JSON = "json"


class Template(NamedTuple):
    """The user's output format for one row, in which `{key}` stands for the row's value for that key."""

    text: str


type OutputFormat = OutputMode | Template


def cell_text(value: object) -> str:
    """Returns a value as a table shows it."""
    match value:
        case None:
            return NOTHING
        case bool():
            return "yes" if value else "no"
        case Mapping():
            return escape(", ".join(f"{key}={each}" for key, each in value.items())) or NOTHING
        case list() | tuple() | set() | frozenset():
            return escape(", ".join(map(str, value))) or NOTHING
        case _:
            return escape(str(value))


class Column(NamedTuple):
    """A column of a table. JSON output has all fields of the rows, regardless of the columns."""

    key: str
    heading: str = ""
    """The column's heading. If it is empty, the heading is derived from the column's key."""
    is_number: bool = False
    text: Callable[[object], str] = cell_text
    """The function that formats a value for a table, such as one from `common/quantities.py`.

    JSON output keeps the raw value.
    """
    of_row: Callable[[Row], str] | None = None
    """A function that formats the cell from the whole row, for a cell that depends on other values in its row."""
    drop_order: int = 0
    """If a terminal is too narrow, columns with 1 are left out first, then those with 2. With 0, it always stays."""
    min_width: int = 0
    """The width to which a terminal may shorten the cells. Leave it 0 for numbers, and names that users must type."""
    is_message: bool = False
    """Whether a cell that does not fit is printed below its row. Such columns must come last."""

    def title(self) -> str:
        return self.heading or self.key.replace("_", " ")

    def cell(self, row: Row) -> str:
        if self.of_row is not None:
            return self.of_row(row)
        value = row.get(self.key)
        return NOTHING if value is None else self.text(value)


def output_mode(wanted: str | None) -> OutputMode:
    """Returns the output mode named by `wanted`. The default is a table on a terminal, and JSON otherwise."""
    if wanted is not None:
        return OutputMode(wanted)
    return OutputMode.TABLE if sys.stdout.isatty() else OutputMode.JSON


def show(rows: Iterable[Row], columns: Sequence[Column], form: OutputFormat) -> None:
    """Prints the rows. JSON lines are streamed; a table is printed once all rows are known."""
    if form is OutputMode.TABLE:
        cells = _cells(rows, columns)
        # If nothing was done, standard error has the reason, and an empty table would only obscure it.
        if cells or all(column.key != "result" for column in columns):
            _printer().print(columns, cells)
    else:
        _print_lines(rows, form)


def note(text: str, form: OutputFormat) -> None:
    """Prints a sentence that explains a command's output rows, or why there are none.

    The sentence goes to standard output if the rows are shown as a table, and otherwise to standard error.
    """
    sys.stdout.flush()
    print(escape(text), file=sys.stdout if form is OutputMode.TABLE else sys.stderr)


def warn(*problems: str) -> None:
    """Prints warnings about a command that succeeds, but perhaps not as the user expects."""
    sys.stdout.flush()
    for problem in problems:
        print(f"{_warning_prefixes[-1]} {escape(problem)}", file=sys.stderr)


@contextmanager
def warning_prefix(prefix: str) -> Iterator[None]:
    """Makes `warn` begin its lines with `prefix`, for a command that imitates another program."""
    _warning_prefixes.append(prefix)
    try:
        yield
    finally:
        _warning_prefixes.pop()


def show_details(
    things: Iterable[Row], facts: Sequence[Column], lists: Mapping[str, Sequence[Column]], form: OutputFormat
) -> None:
    """Prints objects that contain lists of rows, such as a topic with its partitions.

    JSON output has one line per object, including the object's lists.

    Table output starts each object with one "name  value" line for each column in `facts`. A table for each non-empty
    list follows. `lists` maps the key of a list, such as "partitions", to the columns of its table.
    """
    if form is not OutputMode.TABLE:
        _print_lines(things, form)
        return
    printer = _printer()
    for index, thing in enumerate(things):
        if index:
            print()
        width = max(len(fact.title()) for fact in facts)
        for fact in facts:
            print(f"{fact.title():<{width}}  {fact.cell(thing)}")
        for key, columns in lists.items():
            rows = thing.get(key)
            if rows:
                assert isinstance(rows, list)
                print()
                printer.print(columns, _cells(rows, columns))


def _print_lines(rows: Iterable[Row], form: OutputFormat) -> None:
    for row in rows:
        print(fill_template(form.text, row) if isinstance(form, Template) else json.dumps(row, default=str))


def fill_template(template: str, row: Row) -> str:
    """Fills a template such as `{name}` with a row's values.

    In the template, a backslash followed by `t` or `n` stands for a tab or a newline. An unknown key is left in place,
    so that the mistake is visible.
    """

    def value(match: re.Match[str]) -> str:
        if match[0] in _ESCAPES:
            return _ESCAPES[match[0]]
        found = row.get(match[1], match[0])
        return json.dumps(found, default=str) if isinstance(found, Mapping | list) else cell_text(found)

    return _PLACES.sub(value, template)


_ESCAPES: Final = {"\\t": "\t", "\\n": "\n", "\\\\": "\\"}
_PLACES: Final = re.compile(r"\{(\w+)\}|\\[tn\\]", re.ASCII)


def _printer() -> Printer:
    from commands.terminal.tables import Printer

    return Printer()


def _cells(rows: Iterable[Row], columns: Sequence[Column]) -> list[list[str]]:
    return [[column.cell(row) for column in columns] for row in rows]
