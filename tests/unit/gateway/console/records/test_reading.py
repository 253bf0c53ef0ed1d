"""Page by page, every record comes once, whatever times the records have."""

from __future__ import annotations

from collections.abc import Mapping
from unittest import mock

from hypothesis import given
from hypothesis import strategies as st

from client.addresses import Address
from client.client import Client
from gateway.console.records import reading
from gateway.console.records.cursor import Cursor, Direction, Span, parse_cursor
from gateway.console.records.scanning import Part, ScanResult
from gateway.console.records.searching import Search
from gateway.console.records.shown import Row, row_of
from protocol.records.record import Record

LOGS = st.dictionaries(
    st.integers(0, 3), st.dictionaries(st.integers(0, 60), st.integers(0, 5), max_size=40), min_size=1, max_size=4
)
"""The times of records, by partition and offset. Compaction has left gaps."""
CLIENT = Client([Address("127.0.0.1", 1)])


def rows_of(log: Mapping[int, int], partition: int) -> list[Row]:
    return [row_of(partition, Record(offset, log[offset], None, None)) for offset in sorted(log)]


@given(LOGS, st.sampled_from([Direction.FORWARDS, Direction.BACKWARDS]), st.integers(1, 7), st.integers(1, 20))
def test_every_record_comes_once(logs: dict[int, dict[int, int]], direction: Direction, count: int, step: int) -> None:
    def scan(
        client: Client, topic: str, parts: Mapping[int, Part], search: Search, most: int, *, keeps_last: bool
    ) -> dict[int, ScanResult]:
        found = {}
        for number, part in parts.items():
            rows = [row for row in rows_of(logs[number], number) if part.start <= row.offset < part.end]
            found[number] = ScanResult(rows[-most:] if keeps_last else rows[:most], len(rows) <= most)
        return found

    spans = {number: Span(61, 0) if direction is Direction.BACKWARDS else Span(0, 61) for number in logs}
    cursor = Cursor(direction, spans, step)
    seen: list[Row] = []
    with mock.patch.object(reading, "scan", scan):
        for _ in range(500):
            page = reading.read(CLIENT, "orders", cursor, Search(), count)
            assert len(page.rows) <= count
            seen += page.rows
            cursor = parse_cursor(str(page.cursor))
            if page.is_over:
                break
    assert page.is_over
    for number, log in logs.items():
        offsets = [row.offset for row in seen if row.partition == number]
        assert offsets == sorted(log, reverse=direction is Direction.BACKWARDS)


def test_the_newest_of_all_partitions_come_first() -> None:
    logs = {0: {offset: 10 * offset for offset in range(10)}, 1: {offset: 10 * offset + 5 for offset in range(5)}}
    found = {number: ScanResult(rows_of(log, number)[-3:], is_whole=False) for number, log in logs.items()}
    with mock.patch.object(reading, "scan", lambda *_, **__: found):
        page = reading.read(CLIENT, "orders", Cursor(Direction.BACKWARDS, {0: Span(10, 0), 1: Span(5, 0)}), Search(), 3)
    assert [(row.partition, row.offset) for row in page.rows] == [(0, 9), (0, 8), (0, 7)]
    assert page.cursor.spans == {0: Span(7, 0), 1: Span(5, 0)}


def test_steps_follow_the_time_that_they_take() -> None:
    assert reading.next_step(100, 0.01) == 200
    assert reading.next_step(100, 0.5) == 100
    assert reading.next_step(100, 2.0) == 50
    assert reading.next_step(reading.STEP_MAX, 0.0) == reading.STEP_MAX
