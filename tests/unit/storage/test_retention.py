"""Which segments retention deletes, and which ones it must keep."""

from types import SimpleNamespace

import pytest

from protocol.errors import ApiError
from storage.leader_epochs import LeaderEpochs
from storage.log_config import LogConfig
from storage.log_setup import confirmed_start_offset
from storage.retention import _count_prefix, _older_than
from tests.support.memory_files import MemoryFiles
from tests.unit.storage.logs import NOW, append, batch, new_log, open_log

LATER = NOW + 1000
KEEP = {"retention_ms": -1, "local_retention_ms": -1}
TIERED = {"is_tiered": True, "has_remote_store": True}
BATCH_BYTES = len(batch())


def four_segments(**config):
    """Each has one committed record, and the last is the active one."""
    log = new_log(LogConfig(**{**KEEP, **config}))
    for number in range(4):
        log.roll(NOW)
        append(log, batch(timestamp=NOW + number))
    log.advance_high_watermark(4)
    log.flush(NOW)
    return log


def starts_after(log, verified_end=0):
    log.delete_old_segments(LATER, verified_end=verified_end)
    return log.log_start_offset, log.segments[0].base_offset


@pytest.mark.parametrize(
    ("config", "start"),
    [
        ({}, 0),
        ({"retention_ms": 1000}, 0),
        ({"retention_ms": 999}, 1),
        ({"retention_ms": 0}, 4),
        ({"retention_bytes": 2 * BATCH_BYTES + 1}, 1),
        ({"retention_ms": 0, "deletes_old_segments": False}, 0),
        ({"retention_ms": 0, "local_retention_ms": 0, "is_tiered": True}, 0),
        ({"retention_ms": 0, "is_tiered": True, "is_copy_disabled": True}, 0),
        ({"retention_ms": 999, **TIERED, "is_copy_disabled": True}, 1),
    ],
)
def test_only_the_topics_own_limits_delete(config, start):
    assert starts_after(four_segments(**config), verified_end=4) == (start, start)


def test_a_segment_goes_although_later_records_are_not_committed():
    log = four_segments(retention_ms=0)
    log.update_high_watermark(1)
    assert starts_after(log) == (1, 1)


def test_an_empty_active_segment_is_never_deleted():
    log = four_segments(retention_ms=0)
    assert [log.delete_old_segments(2 * LATER) for _ in range(2)] == [4, 0]


@pytest.mark.parametrize("config", [{"retention_ms": 0}, {"retention_ms": 0, "retention_bytes": 3 * BATCH_BYTES}])
def test_one_call_deletes_no_more_segments_than_it_may(config):
    log = four_segments(**config)
    assert (log.delete_old_segments(LATER, most=2), log.log_start_offset) == (2, 2)


def test_records_above_the_high_watermark_stay():
    for config, expected in (({"retention_ms": 0}, (2, 2)), ({**TIERED, "local_retention_ms": 0}, (0, 2))):
        log = four_segments(**config)
        log.update_high_watermark(2)
        assert starts_after(log, verified_end=3) == expected


@pytest.mark.parametrize("attribute", ["segments_owner", "replacement"])
def test_retention_waits_for_compaction(attribute):
    log = four_segments(retention_ms=0)
    setattr(log, attribute, True)
    assert starts_after(log) == (0, 0)


@pytest.mark.parametrize(("verified_end", "recovery_point", "local_start"), [(0, 4, 0), (2, 4, 2), (3, 1, 1)])
@pytest.mark.parametrize("deletes", [True, False])
def test_local_retention_needs_a_verified_copy_and_a_synced_next_segment(
    verified_end, recovery_point, local_start, deletes
):
    log = four_segments(**TIERED, local_retention_ms=0, deletes_old_segments=deletes)
    log.tiered_end_offset, log.recovery_point = 3, recovery_point
    assert starts_after(log, verified_end) == (0, local_start)


def test_a_remote_part_is_not_given_up_when_copying_is_disabled():
    log = four_segments(**TIERED, local_retention_ms=0)
    assert starts_after(log, verified_end=1) == (0, 1)
    log.update_config(LogConfig(**TIERED, is_copy_disabled=True, retention_ms=0, local_retention_ms=0))
    assert starts_after(log) == (0, 1)


@pytest.mark.parametrize(
    ("start", "is_disk_full", "local_start"), [(2, False, 2), (4, False, 3), (3, True, 3), (4, True, 4)]
)
def test_a_trim_deletes_the_active_segment_only_on_a_full_disk(start, is_disk_full, local_start):
    log = four_segments()
    log.space.is_low = is_disk_full
    assert log.advance_log_start_offset(start)
    assert starts_after(log) == (start, local_start)


def test_the_start_moves_only_forward_and_only_over_committed_records():
    log = four_segments()
    with pytest.raises(ApiError):
        log.advance_log_start_offset(5)
    assert [log.advance_log_start_offset(each) for each in (2, 1)] == [True, False]
    assert not four_segments(is_tiered=True).advance_log_start_offset(2)


@pytest.mark.parametrize(("epochs", "start"), [([], 7), ([(0, 9)], 7), ([(0, 7)], 7), ([(0, 3), (1, 8)], 3)])
def test_the_leader_epochs_must_confirm_the_checkpoint_of_the_start(epochs, start):
    assert confirmed_start_offset("/data/t-0", 7, LeaderEpochs(epochs)) == start


def test_an_empty_segment_before_the_active_one_does_not_stop_retention():
    sealed, active = (SimpleNamespace(base_offset=offset, size=size) for offset, size in ((0, 0), (5, 10)))
    assert _count_prefix([sealed, active], lambda *_: True, 6, 6, 9) == 2


@pytest.mark.parametrize(
    ("is_copied", "timestamp", "is_old"), [(False, 2 * LATER, False), (True, 2 * LATER, True), (True, LATER, False)]
)
def test_the_time_of_the_file_counts_only_for_a_copied_segment_from_the_future(
    is_copied, timestamp, is_old, monkeypatch
):
    monkeypatch.setattr("storage.retention._warn_of_future", lambda *_: None)
    segment = SimpleNamespace(
        largest_timestamp=lambda: timestamp, checked_largest_timestamp=lambda: timestamp, modified_ms=lambda: 0
    )
    assert _older_than(10, LATER, is_copied)(segment, None) == is_old


@pytest.mark.parametrize(("timestamps", "named"), [((NOW, NOW, LATER), 0), ((NOW, LATER, NOW), 1)])
@pytest.mark.parametrize("interval", [0, 4096])
def test_a_damaged_time_index_expires_nothing_early(timestamps, named, interval):
    files, config = MemoryFiles(), LogConfig(retention_ms=500, index_interval_bytes=interval)
    log = new_log(config, files)
    for timestamp in timestamps:
        append(log, batch(timestamp=timestamp))
    log.roll(NOW)
    path = log.segments[0].path(".timeindex")
    log.close(NOW)
    files.tamper(path, NOW.to_bytes(8) + named.to_bytes(4))
    log = open_log(files, config, clean_shutdown=True)
    log.advance_high_watermark(3)
    assert log.delete_old_segments(LATER) == 0
    assert log.delete_old_segments(LATER + 501) == 1


def test_a_healthy_time_index_is_not_rebuilt(caplog):
    files, config = MemoryFiles(), LogConfig(retention_ms=0)
    log = new_log(config, files)
    append(log)
    log.roll(NOW)
    log.close(NOW)
    assert open_log(files, config, clean_shutdown=True).segments[0].checked_largest_timestamp() == NOW
    assert "rebuilding" not in caplog.text
