"""Across pages, every record appears once and in order, or a note says why not."""

from unittest import mock

import pytest
from hypothesis import given
from hypothesis import strategies as st

from client import range_reader
from client.errors import ClientError
from gateway.console.records import live, reading
from gateway.console.records.cursor import Cursor, Direction, Span, parse_cursor
from gateway.console.records.reading import TopicState
from gateway.console.records.searching import search_of
from protocol.constants import LATEST
from protocol.errors import ErrorCode
from protocol.ids import TopicPartition
from protocol.records.builder import build_batch
from protocol.records.fetched import Fetched
from protocol.records.record import Record

END = 61
LOGS = st.dictionaries(
    st.integers(0, 3), st.dictionaries(st.integers(0, 60), st.integers(0, 50), max_size=30), min_size=1, max_size=4
)
"""The timestamps of records, by partition and offset. Compaction has left gaps."""
DIRECTIONS = [Direction.FORWARDS, Direction.BACKWARDS]


class FakeFetcher:
    """Serves each record in a batch of its own. Every third offset has the value `match`."""

    def __init__(self, logs):
        self.logs = logs
        self.start = self.discarded_bytes = 0
        self._positions = {}

    def close(self):
        assert not self._positions

    def add(self, positions):
        self._positions |= {partition.partition: offset for partition, offset in positions.items()}

    def drop(self, partition):
        self._positions.pop(partition.partition, None)

    def read(self, timeout_s):
        return [self._fetch(number, offset) for number, offset in self._positions.items()]

    def _fetch(self, number, start):
        partition, log = TopicPartition("orders", number), self.logs[number]
        if start < self.start:
            return Fetched(partition, start, error_code=ErrorCode.OFFSET_OUT_OF_RANGE)
        offsets = [each for each in sorted(log) if each >= start][:4] or [1000]
        self._positions[number] = offsets[-1] + 1
        records = [Record(each, log.get(each, 99), None, b"other" if each % 3 else b"match") for each in offsets]
        return Fetched(partition, start, b"".join(build_batch([each]) for each in records))


def read(fetcher, cursor, count, text="", *, leaderless=(), topic_id=""):
    topic = TopicState("orders", topic_id, [each for each in fetcher.logs if each not in leaderless], list(leaderless))

    def offsets_at(client, partitions, place):
        ends = {each: max(fetcher.logs[each.partition], default=-1) + 1 for each in partitions}
        return ends if place == LATEST else dict.fromkeys(partitions, 0)

    with (
        mock.patch.object(range_reader, "Reader", lambda *_, **__: fetcher),
        mock.patch.object(range_reader, "offsets_at", lambda _, wanted, place: dict.fromkeys(wanted, fetcher.start)),
        mock.patch.object(live, "offsets_at", offsets_at),
    ):
        return reading.read(mock.Mock(), topic, parse_cursor(str(cursor)), search_of(text), count)


def start_of(logs, direction, step):
    return Cursor(
        direction, dict.fromkeys(logs, Span(END, 0) if direction is Direction.BACKWARDS else Span(0, END)), step
    )


def read_all(fetcher, cursor, count, text=""):
    rows, notes = [], []
    for _ in range(1000):
        page = read(fetcher, cursor, count, text)
        assert len(page.rows) <= count
        rows, notes, cursor = rows + page.rows, notes + page.notes, page.cursor
        if page.is_over:
            return rows, notes
    raise AssertionError("there is no end")


@given(LOGS, st.sampled_from(DIRECTIONS), st.integers(1, 7), st.integers(1, 20))
def test_every_record_comes_once_whatever_its_timestamp(logs, direction, count, step):
    rows, notes = read_all(FakeFetcher(logs), start_of(logs, direction, step), count)
    assert notes == []
    for number, log in logs.items():
        offsets = [row.offset for row in rows if row.partition == number]
        assert offsets == sorted(log, reverse=direction is Direction.BACKWARDS)


@given(LOGS, st.sampled_from(DIRECTIONS), st.integers(1, 7), st.integers(1, 20), st.sampled_from([0, 1000]))
def test_matches_come_in_the_order_of_their_timestamps(logs, direction, count, step, turn_s):
    logs = {number: dict(zip(sorted(log), sorted(log.values()), strict=True)) for number, log in logs.items()}
    with mock.patch.object(reading, "TURN_S", turn_s):
        rows, _ = read_all(FakeFetcher(logs), start_of(logs, direction, step), count, "match")
    expected = [timestamp for log in logs.values() for offset, timestamp in log.items() if offset % 3 == 0]
    assert [row.timestamp for row in rows] == sorted(expected, reverse=direction is Direction.BACKWARDS)


@pytest.mark.parametrize(
    ("direction", "offsets", "deleted"),
    [(Direction.FORWARDS, range(30, END), 25), (Direction.BACKWARDS, range(55, 29, -1), 30)],
)
def test_retention_during_a_read_is_reported_and_the_rest_follows(direction, offsets, deleted):
    fetcher = FakeFetcher({0: {offset: offset for offset in range(END)}})
    first = read(fetcher, start_of(fetcher.logs, direction, 10), 5)
    fetcher.start = 30
    rows, notes = read_all(fetcher, first.cursor, 100)
    assert [row.offset for row in rows] == list(offsets)
    assert [each.partition(" not shown")[0] for each in notes] == [f"Up to {deleted} records"]


def test_a_list_reports_a_lost_leader_and_refuses_a_recreated_topic():
    fetcher = FakeFetcher({0: {0: 1}, 1: {0: 2}})
    cursor = start_of(fetcher.logs, Direction.FORWARDS, 10)._replace(topic_id="a" * 32)
    assert read(fetcher, cursor, 5, leaderless=[1]).notes == ["Without a leader, and not read: partition 1."]
    with pytest.raises(ClientError, match="created again"):
        read(fetcher, cursor, 5, topic_id="b" * 32)


def positions(page):
    return [(row.partition, row.offset) for row in page.rows]


def test_live_keeps_the_quiet_partition_in_a_burst_and_counts_the_rest():
    fetcher = FakeFetcher({0: {offset: offset for offset in range(50)}, 1: {0: 0}})
    cursor = Cursor(Direction.LIVE, {0: Span(0, 0), 1: Span(0, 0)})
    page = read(fetcher, cursor, 3)
    assert positions(page) == [(1, 0), (0, 48), (0, 49)] and "Up to 48 records skipped" in page.notes[0]
    searched = read(fetcher, cursor, 3, "match")
    assert positions(searched) == [(0, 0), (1, 0), (0, 3)] and not searched.notes and searched.cursor.left


def test_live_reads_new_partitions_and_resumes_those_that_had_no_leader():
    fetcher = FakeFetcher({0: {0: 1, 1: 2}, 1: {0: 3}, 2: {0: 4}})
    page = read(fetcher, Cursor(Direction.LIVE, {0: Span(1, 1), 2: live.NOT_STARTED}), 9, leaderless=[0, 2])
    assert positions(page) == [(1, 0)]
    page = read(fetcher, page.cursor, 9)
    assert (positions(page), page.notes) == ([(0, 1)], [])


def test_live_reports_a_truncated_log_and_starts_over_in_a_recreated_topic():
    fetcher = FakeFetcher({0: {0: 1, 1: 2}})
    assert "truncated in partition 0" in read(fetcher, Cursor(Direction.LIVE, {0: Span(5, 5)}), 9).notes[0]
    page = read(fetcher, Cursor(Direction.LIVE, {0: Span(1, 1)}, topic_id="a" * 32), 9, topic_id="b" * 32)
    assert positions(page) == [(0, 0), (0, 1)] and "created again" in page.notes[0]
    assert read(fetcher, page.cursor, 9, topic_id="b" * 32).notes == []


def test_steps_follow_the_time_that_they_take():
    assert reading.next_step(100, 0.01) == 200
    assert reading.next_step(100, 0.5) == 100
    assert reading.next_step(100, 2.0) == 50
    assert reading.next_step(reading.STEP_MAX, 0.0) == reading.STEP_MAX
