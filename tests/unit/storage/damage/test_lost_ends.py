"""Only absent files, and absent ends of files, are given up without the operator's consent."""

import pytest

from broker.repair.single_replicas import may_accept_loss
from storage.damage.lost_ends import accept_lost_end, count_lost_first_segments, find_lost_end
from storage.directory_jobs import _manifest_of
from storage.log_config import LogConfig
from storage.manifest import LogManifest
from storage.rewrite import CheckBudget
from storage.segment import SUFFIXES
from tests.support.memory_files import MemoryFiles
from tests.unit.storage.logs import NOW, append, batch, open_log

SIZE = len(batch())
CONFIG = LogConfig(segment_bytes=3 * SIZE)


def reopen(changes, *, synced=9, **options):
    """Writes segments at 0, 3 and 6, and recovers the log after changing them. None deletes one."""
    files = MemoryFiles()
    log = open_log(files, CONFIG)
    for _ in range(9):
        append(log)
    log.flush(NOW)
    for segment in log.segments:
        change = changes.get(segment.base_offset, bytes)
        for path in filter(files.exists, map(segment.path, SUFFIXES)) if change is None else ():
            files.remove(path)
        if change is not None:
            files.tamper(segment.path(), change(files.read_bytes(segment.path())))
    manifest = LogManifest(
        segments=tuple(range(0, min(synced, 9), 3)), with_holes=(0, 3), sizes=((0, 3 * SIZE), (3, 3 * SIZE))
    )
    return open_log(files, CONFIG, recovery_point=synced, manifest=manifest, **options)


def overwrite_last(position, new):
    return lambda data: data[: 2 * SIZE + position] + new + data[2 * SIZE + position + len(new) :]


@pytest.mark.parametrize(
    ("changes", "synced", "high_watermark", "expected"),
    [
        pytest.param({}, 9, 12, (), id="power failure"),
        pytest.param({6: None}, 9, 0, range(6, 9), id="last segment"),
        pytest.param({6: None}, 9, 12, range(6, 12), id="later high watermark"),
        pytest.param({6: None}, 9, 2**40, range(6, 9), id="damaged high watermark"),
        pytest.param({6: lambda data: data[:-1]}, 2**40, 9, (), id="too many offsets"),
        pytest.param({6: None}, 6, 8, range(6, 8), id="unsynced segment"),
        pytest.param({3: None, 6: None}, 9, 0, range(3, 9), id="two segments"),
        pytest.param({0: None, 6: None}, 9, 0, range(6, 9), id="first and last"),
        pytest.param({3: None}, 9, 0, (), id="middle"),
        pytest.param({6: lambda data: data[:SIZE]}, 9, 0, range(7, 9), id="whole batches"),
        pytest.param({6: lambda data: data[:-1]}, 9, 0, range(8, 9), id="within records"),
        pytest.param({6: lambda data: data[: SIZE + 30]}, 9, 0, range(7, 9), id="within a header"),
        pytest.param({6: overwrite_last(65, b"?")}, 9, 0, (), id="damaged record"),
        pytest.param({6: overwrite_last(10, b"?")}, 9, 0, (), id="damaged length"),
        pytest.param({6: overwrite_last(0, b"\2" * 30)}, 9, 0, (), id="overwritten header"),
    ],
)
def test_the_lost_end(changes, synced, high_watermark, expected):
    assert list(find_lost_end(reopen(changes, synced=synced), high_watermark)) == list(expected)


@pytest.mark.parametrize("flush", ["none", "begun", "done"])
def test_a_power_cut_after_the_roll_of_a_synced_segment_is_no_loss_of_files(flush):
    files = MemoryFiles()
    log = open_log(files, CONFIG)
    for _ in range(3):
        append(log)
    log.flush(NOW)
    files.write_back()
    append(log)
    if flush == "begun":
        log.flush_begin()
    elif flush == "done":
        log.flush(NOW)
    manifest = _manifest_of(log, 0)
    files.power_cut()
    recovered = open_log(files, CONFIG, recovery_point=log.recovery_point, manifest=manifest)
    assert not find_lost_end(recovered, high_watermark=4)
    assert (recovered.log_end_offset, manifest.sizes) == ((4, ((0, 3 * SIZE),)) if flush == "done" else (3, ()))


@pytest.mark.parametrize("is_successor_empty", [False, True])
def test_a_kill_and_then_a_power_cut_after_such_a_roll_are_no_loss_of_files(is_successor_empty):
    files = MemoryFiles()
    log = open_log(files, CONFIG)
    for _ in range(3):
        append(log)
    log.flush(NOW)
    files.write_back()
    if is_successor_empty:
        log.roll(NOW)
    else:
        append(log)
    for crash in (files.kill, files.power_cut):
        manifest = _manifest_of(log, 0)
        crash()
        # Without a budget, recovery would sync the successor.
        log = open_log(files, CONFIG, recovery_point=log.recovery_point, manifest=manifest, check_budget=CheckBudget(0))
        assert not find_lost_end(log, high_watermark=4)
    assert (log.log_end_offset, log.holes, manifest.sizes) == (3, [], ((0, 3 * SIZE),))


def test_the_log_start_stays_within_a_lost_end():
    log = reopen({6: None}, log_start_offset=7)
    accept_lost_end(log, find_lost_end(log, 0), NOW)
    assert (log.log_start_offset, log.log_end_offset, log.recovery_point, log.holes) == (7, 9, 9, [])


@pytest.mark.parametrize(
    ("changes", "expected"), [({0: None, 3: None}, 2), ({3: None}, 0), ({0: overwrite_last(65, b"?")}, 0)]
)
def test_the_lost_start(changes, expected):
    assert count_lost_first_segments(reopen(changes)) == expected


def test_an_empty_first_segment_is_not_lost():
    log = open_log(MemoryFiles())
    log.skip_to(5, NOW)
    assert len(log.segments) == 2 and count_lost_first_segments(log) == 0


def test_only_the_single_replica_of_a_plain_topic_accepts_a_loss():
    assert may_accept_loss("orders", (1,), 1, is_tiered=False)
    assert not may_accept_loss("orders", (1, 2), 1, is_tiered=False)
    assert not may_accept_loss("orders", (1,), 1, is_tiered=True)
    assert not may_accept_loss("_schemas", (1,), 1, is_tiered=False)
    assert not may_accept_loss("__consumer_offsets", (1,), 1, is_tiered=False)
