"""The records that a remote copy lacks are found exactly, and saved once."""

import errno

import pytest

from protocol.errors import DecodeError
from protocol.ids import TopicPartition
from protocol.records.batch import iter_batches
from protocol.records.builder import build_batch
from protocol.records.record import Record
from storage.damage.kept_records import RANGES_MAX, find_other_records, merge_ranges, save_as_stray
from storage.failures import DiskFullError
from storage.log import Log
from storage.log_config import LogConfig
from tests.support.choice_cluster import read_folder
from tests.support.memory_files import MemoryFiles


def encode(text):
    """Each word is a batch, and each letter a record."""
    data, offset = b"", 0
    for word in text.split():
        batch = build_batch([Record(number, 0, None, each.encode()) for number, each in enumerate(word)])
        data += offset.to_bytes(8) + bytes(batch)[8:]
        offset += len(word)
    return data


@pytest.fixture
def log():
    files = MemoryFiles()
    files.make_dirs("/data")
    files.write_back()
    log = Log.open(files, "/data/orders-0", TopicPartition("orders", 0), LogConfig(), now_ms=0)
    log.append_as_follower(encode("abc de f"), leader_epoch=0, now_ms=0)
    return log


def save(log, *offsets):
    return save_as_stray(log, [range(each, each + 1) for each in offsets], are_strays_logs=False)


@pytest.mark.parametrize(
    ("remote", "offsets", "wrong"),
    [
        ("abc de f", range(6), []),
        ("a bcd ef", range(6), []),
        ("abX Xe X", range(6), [range(2, 4), range(5, 6)]),
        ("XbX dX", range(1, 4), [range(2, 3)]),
        ("abc", range(5), [range(3, 5)]),
    ],
)
def test_records_are_compared_whatever_their_batches(log, remote, offsets, wrong):
    assert find_other_records(log, offsets, list(iter_batches(encode(remote)))) == wrong


def test_too_many_ranges_are_joined_without_losing_an_offset():
    merged = merge_ranges([range(9, 9), *(range(each, each + 1) for each in range(100, -1, -2))])
    assert len(merged) == RANGES_MAX and merged[-1] == range(2 * RANGES_MAX - 2, 101)


def test_saved_batches_survive_a_power_failure_and_are_not_saved_twice(log):
    assert save(log) is None
    path = save(log, 0, 2, 5)
    log.files.capacity_bytes = log.files.used_bytes()
    assert save(log, 0, 2, 5) == path
    log.files.power_cut()
    assert read_folder(log.files, path) == {0: b"a", 1: b"b", 2: b"c", 5: b"f"}


def test_a_failure_leaves_no_folder(log):
    files = log.files
    files.capacity_bytes = files.used_bytes() + len(encode("abc")) * 2 - 1
    with pytest.raises(DiskFullError):
        save(log, 0)
    files.capacity_bytes = None
    files.fail("rename", error=errno.EIO)
    with pytest.raises(OSError):
        save(log, 0)
    files.tamper(log.active.path(), encode("abc de f")[:-2] + b"X\0")
    with pytest.raises(DecodeError):
        save(log, 5)
    assert files.list_dir("/data") == ["orders-0"]


def test_a_file_system_without_a_size_takes_the_records(log, monkeypatch):
    monkeypatch.setattr(log.files, "disk_usage", lambda _: (0, 0))
    assert save(log, 0)
