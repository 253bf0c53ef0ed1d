"""A bug that disorders a log's offsets fails an assertion. Damaged files do not."""

import struct

import pytest

from storage.failures import CorruptLogError
from storage.log_loader import LogLoader
from storage.manifest import LogManifest
from tests.unit.storage.logs import DIRECTORY, NOW, append, batch, new_log, open_log

LAST_OFFSET_DELTA_POSITION = 23


def filled_log():
    """Its segments begin at 100, 104 and 108, and it ends at 112."""
    log = new_log()
    log.truncate_fully_and_start_at(100, NOW)
    for _ in range(3):
        log.roll(NOW)
        append(log, batch(2))
        append(log, batch(2))
    log.advance_high_watermark(110)
    return log


@pytest.mark.parametrize(
    "wrong",
    [
        {"high_watermark": 113},
        {"recovery_point": 113},
        {"log_start_offset": 111},
        {"log_end_offset": 107, "high_watermark": 107},
        {"active": None},
    ],
)
def test_retention_finds_a_broken_invariant(wrong):
    log = filled_log()
    log.advance_log_start_offset(104)
    vars(log).update(wrong)
    with pytest.raises(AssertionError):
        log.delete_old_segments(NOW)


@pytest.mark.parametrize("offset", [50, 106])
def test_a_truncation_must_lower_the_high_watermark(offset):
    log = filled_log()
    log.update_high_watermark = lambda offset: offset
    with pytest.raises(AssertionError):
        log.truncate_to(offset, NOW)


def test_the_result_of_the_loader_is_checked(monkeypatch):
    load = LogLoader.load
    monkeypatch.setattr(LogLoader, "load", lambda loader: load(loader)._replace(recovery_point=1))
    with pytest.raises(AssertionError):
        new_log()


def test_a_copy_may_start_inside_its_first_batch():
    log = new_log()
    log.truncate_fully_and_start_at(100, NOW, 102)
    append(log, batch(4))
    log.check_invariants()
    assert (log.high_watermark, log.log_start_offset, log.log_end_offset) == (100, 102, 104)


@pytest.mark.parametrize("delta", [-1, -6, -50, 1 - 2**31])
@pytest.mark.parametrize("has_snapshot", [True, False])
def test_a_negative_last_offset_delta_is_damage_and_not_the_end_of_the_log(delta, has_snapshot):
    log = filled_log()
    log.close(NOW)
    data = bytearray(log.files.read_bytes(log.active.path()))
    struct.pack_into(">i", data, len(batch(2)) + LAST_OFFSET_DELTA_POSITION, delta)
    log.files.write_bytes(log.active.path(), data, sync=True)
    if not has_snapshot:
        log.files.remove(f"{DIRECTORY}/{112:020}.snapshot")
    with pytest.raises(CorruptLogError):
        open_log(log.files, clean_shutdown=True, recovery_point=112)
    opened = open_log(log.files, clean_shutdown=True, recovery_point=112, manifest=LogManifest())
    assert (opened.log_start_offset, opened.log_end_offset) == (100, 112)
    assert [(each.start_offset, each.end_offset) for each in opened.holes] == [(110, 112)]
