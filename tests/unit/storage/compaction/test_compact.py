"""The records that remain after a pass over a log."""

from __future__ import annotations

import pytest

from protocol.records.builder import build_batch, build_empty_batch
from protocol.records.compression import compress
from protocol.records.record import Record
from storage.log import Log
from storage.log_config import LogConfig
from tests.unit.protocol.records.test_legacy import message
from tests.unit.storage.compaction.passes import job_of, run
from tests.unit.storage.logs import FAR, NOW, append, append_marker, new_log, open_log, stored

pytestmark = pytest.mark.usefixtures("_loops")

CONFIG = LogConfig(is_compacted=True, index_interval_bytes=100, transaction_verification_enabled=False)
DAY = 86_400_000


def write(
    log: Log, *pairs: tuple[str | None, str | None], producer_id: int = -1, sequence: int = 0, compression: int = 0
) -> None:
    """Append one batch of keys and values."""
    producing = producer_id >= 0
    records = [
        Record(number, NOW, None if key is None else key.encode(), None if value is None else value.encode())
        for number, (key, value) in enumerate(pairs)
    ]
    append(
        log,
        build_batch(
            records,
            base_offset=0,
            producer_id=producer_id,
            producer_epoch=0 if producing else -1,
            base_sequence=sequence if producing else -1,
            is_transactional=producing,
            compression=compression,
        ),
    )


def reopen(log: Log) -> Log:
    """Load the log as a node does after a clean stop."""
    log.close(NOW)
    return open_log(log.files, log.config, clean_shutdown=True)


def contents(log: Log) -> list[tuple[int, str, str | None]]:
    return [
        (record.offset, (record.key or b"").decode(), None if record.value is None else record.value.decode())
        for batch in stored(log)
        if not batch.is_control
        for record in batch.records()
    ]


def compacted(log: Log, **changes: object) -> Log:
    """Compact the log, and load it as a node does after a clean stop."""
    log.roll(NOW)
    log.update_high_watermark(FAR)
    run(log, job_of(log, **changes))
    log.close(NOW)
    return open_log(log.files, log.config, clean_shutdown=True)


@pytest.mark.parametrize("compression", range(5))
def test_the_latest_value_of_each_key_stays(compression: int) -> None:
    log = new_log(CONFIG)
    write(log, ("a", "1"), ("b", "1"), ("a", "2"), compression=compression)
    write(log, ("c", "1"), ("b", "2"), compression=compression)
    write(log, ("d", "1"), compression=compression)
    log = compacted(log)
    assert contents(log) == [(2, "a", "2"), (3, "c", "1"), (4, "b", "2"), (5, "d", "1")]
    assert [(each.base_offset, each.last_offset) for each in stored(log)] == [(0, 2), (3, 4), (5, 5)]


def test_a_tombstone_stays_until_its_horizon_has_passed() -> None:
    log = new_log(CONFIG)
    write(log, ("a", "1"), ("b", "1"))
    write(log, ("a", None))
    write(log, ("c", "1"))
    log = compacted(log)
    assert contents(log) == [(1, "b", "1"), (2, "a", None), (3, "c", "1")]
    assert [each.delete_horizon_ms for each in stored(log)] == [None, NOW + DAY, None]
    log = compacted(log, now_ms=NOW + DAY - 1)
    assert contents(log) == [(1, "b", "1"), (2, "a", None), (3, "c", "1")]
    log = compacted(log, now_ms=NOW + DAY)
    assert contents(log) == [(1, "b", "1"), (3, "c", "1")]


def test_records_of_aborted_transactions_go_and_their_markers_later() -> None:
    log = new_log(CONFIG)
    write(log, ("a", "1"), producer_id=7)
    append_marker(log, 7, commit=True)
    write(log, ("a", "2"), producer_id=7, sequence=1)
    append_marker(log, 7, commit=False)
    write(log, ("b", "1"), producer_id=7, sequence=2)
    append_marker(log, 7, commit=True)
    write(log, ("c", "1"))
    log = compacted(log)
    assert contents(log) == [(0, "a", "1"), (4, "b", "1"), (6, "c", "1")]
    assert [each.base_offset for each in stored(log)] == [0, 1, 3, 4, 5, 6]
    assert [each.first_offset for each in log.aborted_transactions(0, 100)] == [2]
    log = compacted(log, now_ms=NOW)
    assert [each.delete_horizon_ms for each in stored(log)] == [None, None, NOW + DAY, None, None, None]
    assert log.aborted_transactions(0, 100) == []
    log = compacted(log, now_ms=NOW + DAY)
    assert [each.base_offset for each in stored(log)] == [0, 1, 4, 5, 6]


@pytest.mark.parametrize("magic", [0, 1])
def test_a_batch_of_an_old_format_keeps_the_offsets_of_its_records_alone(magic: int) -> None:
    log = new_log(CONFIG)
    inner = [
        message(number if magic else number + 3, b"abcd"[number : number + 1], b"1", magic=magic) for number in range(4)
    ]
    data = message(6, None, compress(1, b"".join(inner)), magic=magic, attributes=1)
    log.append_as_follower(data, leader_epoch=0, now_ms=NOW)
    write(log, ("a", "2"), ("d", "2"))
    log = compacted(log)
    assert contents(log) == [(4, "b", "1"), (5, "c", "1"), (7, "a", "2"), (8, "d", "2")]
    assert [(each.magic, each.base_offset, each.last_offset) for each in stored(log)] == [(2, 4, 5), (2, 7, 8)]


def test_an_old_batch_at_the_end_keeps_the_last_offset() -> None:
    """Replicas that copy the log would stay behind for ever."""
    log = new_log(CONFIG)
    inner = message(0, b"a", b"1") + message(1, None, b"1")
    log.append_as_follower(message(1, None, compress(1, inner), attributes=1), leader_epoch=0, now_ms=NOW)
    log = compacted(log)
    assert contents(log) == [(0, "a", "1")]
    assert stored(log)[0].next_offset == log.log_end_offset == 2


@pytest.mark.parametrize("surviving", [0, 2])
def test_a_segment_with_a_lost_end_is_compacted_but_never_merged(surviving):
    log = new_log(CONFIG)
    write(log, ("a", "1"))
    log.roll(NOW)
    for _ in range(surviving):
        write(log, ("b", "old"))
    log.append_as_follower(build_empty_batch(1 + surviving, 9), leader_epoch=0, now_ms=NOW)
    log.roll(NOW)
    for number in range(3):
        write(log, ("b", str(number)))
        log = compacted(log)
        assert [each.base_offset for each in log.segments] == [0, 1, 10, 11 + number]
        assert contents(log) == [(0, "a", "1"), (10 + number, "b", str(number))]


@pytest.mark.parametrize("keeps_last_record", [True, False])
@pytest.mark.parametrize("last", [[], [("a", None)], [("a", None), ("b", None)], [("a", None), (None, "no key")]])
def test_a_pass_that_keeps_the_last_record_leaves_no_empty_batch_at_its_end(last, keeps_last_record):
    log = new_log(CONFIG)
    write(log, ("gone", None))
    if last:
        write(log, *last)
    else:
        append_marker(log, 7, commit=True)
    log = compacted(log)
    end_offset = log.update_high_watermark(FAR)
    job = job_of(log, first_dirty_offset=end_offset, now_ms=NOW + 2 * DAY, keeps_last_record=keeps_last_record)
    assert run(log, job).stats.records_written == keeps_last_record
    assert [(each.next_offset, each.records_count) for each in stored(log)] == [(end_offset, int(keeps_last_record))]


@pytest.mark.parametrize(("retention_ms", "horizon_ms"), [(DAY, NOW + 4 * DAY), (2**63 - 1, 2**63 - 1)])
def test_a_horizon_counts_from_the_later_clock(retention_ms, horizon_ms):
    log = new_log(CONFIG)
    write(log, ("key", None))
    [batch] = stored(compacted(log, clock_ahead_ms=3 * DAY, delete_retention_ms=retention_ms))
    assert (batch.delete_horizon_ms, [each.timestamp for each in batch.records()]) == (horizon_ms, [NOW])
