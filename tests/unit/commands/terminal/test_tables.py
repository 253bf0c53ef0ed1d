from __future__ import annotations

import io
import re
import sys
from collections.abc import Callable, Sequence
from functools import partial

import pytest
from hypothesis import given
from hypothesis import strategies as st
from rich.box import SIMPLE_HEAD
from rich.cells import cell_len
from rich.console import Console
from rich.table import Table
from rich.text import Text

from commands.terminal.rows import Column, OutputMode, show, show_details
from commands.terminal.tables import Printer
from tests.support.work import calls_of

WORDS = (
    "",
    "-",
    "1,234",
    "two words",
    "a, b, c, d, e",
    "  first",
    "last  ",
    "x" * 30,
    "ünï",
    "日本語",
    "e\u0301",
    "👩\u200d🚀",
)
TEXT = st.lists(st.sampled_from(WORDS), max_size=5).map(" ".join)


class Output(io.StringIO):
    def __init__(self, is_terminal: bool) -> None:
        super().__init__()
        self._is_terminal = is_terminal

    def isatty(self) -> bool:
        return self._is_terminal


def printed(printing: Callable[[], None], is_terminal: bool, width: int) -> str:
    output = Output(is_terminal)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(sys, "stdout", output)
        patch.setenv("COLUMNS", str(width))
        patch.setenv("TERM", "xterm")
        printing()
    return output.getvalue()


def print_with_rich(columns: Sequence[Column], rows: Sequence[Sequence[str]]) -> None:
    table = Table(box=SIMPLE_HEAD, pad_edge=False, show_edge=False)
    for column in columns:
        table.add_column(column.title(), justify="right" if column.is_number else "left", overflow="fold")
    for row in rows:
        table.add_row(*map(Text, row))
    Console(width=None if sys.stdout.isatty() else sys.maxsize).print(table)


@pytest.mark.extended
@given(st.data(), st.integers(1, 5), st.booleans())
def test_a_table_with_enough_room_looks_as_rich_draws_it(data: st.DataObject, count: int, is_terminal: bool) -> None:
    column = st.builds(
        Column, st.sampled_from(("topic", "how many", "x" * 25)), heading=st.just(""), is_number=st.booleans()
    )
    columns = data.draw(st.lists(column, min_size=count, max_size=count))
    rows = data.draw(st.lists(st.lists(TEXT, min_size=count, max_size=count), max_size=5))
    width = 1000 if is_terminal else 40
    ours = printed(lambda: Printer().print(columns, rows), is_terminal, width)
    theirs = printed(lambda: print_with_rich(columns, rows), is_terminal, width)
    assert re.sub("\x1b.*?m", "", ours) == re.sub("\x1b.*?m", "", theirs)


def lines_of(columns, rows, width):
    return [each.rstrip() for each in Printer(width).format(columns, rows)]


def test_a_narrow_table_shortens_and_drops_what_it_may_and_says_so():
    columns = (
        Column("topic"),
        Column("end_offset", is_number=True),
        Column("rack"),
        Column("member", min_width=9),
        Column("moved", drop_order=1),
    )
    rows = [("shop.orders", "7", "-", f"rdkafka-{'0' * 30}{each}", "at least 2m ago") for each in "ab"]
    assert lines_of(columns, rows, 36) == [
        "                end",
        "topic        offset  member",
        "─" * 36,
        "shop.orders       7  rdkafka…000000a",
        "shop.orders       7  rdkafka…000000b",
        "Not shown: moved. To see everything,",
        "add --json or widen the terminal.",
    ]


def test_a_long_message_goes_below_its_row_and_keeps_its_command_whole():
    command = "`barnabas topic verify shop.orders --partition 1`"
    rows = [("a", "ok"), ("b", f"a segment is damaged: run {command} again")]
    lines = lines_of((Column("topic"), Column("problem", is_message=True)), rows, 40)
    assert lines[2:] == ["a      ok", "b", "    problem: a segment is damaged: run", f"    {command}", "    again"]


def test_a_name_is_never_shortened_and_goes_above_the_table_if_all_rows_share_it():
    columns, name = (Column("group"), Column("topic")), "x" * 50
    assert lines_of(columns, [(name, "a"), (name, "b")], 40) == [f"group: {name}", "topic", "─────", "a", "b"]
    lines = lines_of(columns, [(name, "a"), ("y", "b")], 40)
    assert [each.split() for each in lines[2:]] == [["a"], ["group:"], [name], ["y", "b"]]


@pytest.mark.parametrize("length", [30, 38])
def test_one_long_name_costs_the_other_rows_no_column(length):
    columns, name = (Column("group"), Column("state", drop_order=1), Column("lag", is_number=True)), "x" * length
    lines = lines_of(columns, [(name, "Empty", "1"), ("billing-service", "Stable", "2")], 40)
    assert [each.split() for each in lines[2:]] == [
        ["Empty", "1"],
        ["group:"],
        [name],
        ["billing-service", "Stable", "2"],
    ]


@given(st.lists(TEXT, min_size=2, max_size=2), st.integers(20, 60))
def test_wide_characters_are_shortened_to_the_terminals_width(cells, width):
    columns = (Column("key", min_width=8), Column("value", min_width=8))
    assert max(map(cell_len, Printer(width).format(columns, [cells]))) <= width


COLUMNS = (Column("topic"), Column("partitions", is_number=True))


def print_rows(count: int) -> None:
    show(
        [{"topic": f"orders-of-customer-{index:09}", "partitions": 3} for index in range(count)],
        COLUMNS,
        OutputMode.TABLE,
    )


def print_things(count: int) -> None:
    things = [{"topic": f"t{index}", "rows": [{"topic": "a" * 40, "partitions": 1}]} for index in range(count)]
    show_details(things, COLUMNS[:1], {"rows": COLUMNS}, OutputMode.TABLE)


@pytest.mark.parametrize("width", [30, 200])
@pytest.mark.parametrize("printing", [print_rows, print_things])
def test_a_row_takes_few_calls(printing: Callable[[int], None], width: int) -> None:
    """Rich makes 3,000 for each."""
    calls = [calls_of(partial(printed, partial(printing, count), True, width)) for count in (1, 100, 200)]
    assert calls[2] - calls[1] < 100 * 200
