"""A cursor in a URL."""

from __future__ import annotations

import pytest

from client.errors import ClientError
from gateway.console.records.cursor import Cursor, Direction, Span, parse_cursor


def test_finished_partitions_are_omitted() -> None:
    cursor = Cursor(Direction.FORWARDS, {0: Span(5, 10), 1: Span(7, 7), 12: Span(0, 3)}, 400)
    assert (str(cursor), cursor.left) == ("f.400.0-5-10_12-0-3", 8)
    assert parse_cursor(str(cursor)).spans == {0: Span(5, 10), 12: Span(0, 3)}


def test_a_live_cursor_keeps_all_partitions() -> None:
    cursor = Cursor(Direction.LIVE, {0: Span(5, 5)}, topic_id="0f" * 16)
    assert parse_cursor(str(cursor)) == cursor


@pytest.mark.parametrize(
    "text", ["", "x.1.", "f.1.0-1", "f.1.0-1-2_", "f.-1.", "f.1.0-1-99999999999999999999", "f.1.a"]
)
def test_invalid_cursors_are_refused(text: str) -> None:
    with pytest.raises(ClientError):
        parse_cursor(text)
