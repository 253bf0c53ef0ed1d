"""A deleted segment holds no disk space, even while references to the segment or its file remain."""

from __future__ import annotations

import os
import sys
from contextlib import suppress
from pathlib import Path

import pytest

from protocol.ids import TopicPartition, Uuid
from protocol.records.builder import build_batch
from protocol.records.record import Record
from storage.directory import LogDirectories
from storage.failures import RevokedFileError
from storage.files import DiskFiles
from storage.log_config import LogConfig

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="it reads /proc")

NAME = TopicPartition("events", 0)
NOW = 1_700_000_000_000
LATER = NOW + 10**9


def open_deleted_files(directory):
    targets = []
    for link in Path("/proc/self/fd").iterdir():
        with suppress(FileNotFoundError):
            targets.append(str(link.readlink()))
    return [each for each in targets if each.startswith(str(directory)) and each.endswith("(deleted)")]


def apply_retention(directories):
    assert directories.log(NAME).delete_old_segments(LATER) == 2


def truncate(directories):
    directories.log(NAME).truncate_fully_and_start_at(0, NOW)


def delete_log(directories):
    directories.delete(NAME, NOW)


@pytest.mark.parametrize("delete", [apply_retention, truncate, delete_log])
def test_no_deleted_file_stays_open(tmp_path, delete):
    directories = LogDirectories(DiskFiles(), [str(tmp_path)], new_uuid=lambda: Uuid(os.urandom(16)))
    directories.open()
    directories.load(lambda _: LogConfig(), NOW)
    log = directories.create(NAME, Uuid(b"t" * 16), LogConfig(), NOW)
    for offset in range(2):
        log.roll(NOW)
        batch = build_batch([Record(offset, NOW, None, b"value")], partition_leader_epoch=0)
        log.append_as_follower(batch, leader_epoch=0, now_ms=NOW)
    log.update_high_watermark(2)
    segments = log.segments
    stalled_reader = segments[0].file()

    delete(directories)
    assert b"value" in stalled_reader.pread(1000, 0)
    with suppress(RevokedFileError):
        segments[1].file()  # A late reader.
    steps = directories.take_deletions(2 * LATER)
    with pytest.raises(StopIteration) as end:
        while True:
            next(steps)
    for remove in end.value.value:
        remove()

    assert end.value.value and open_deleted_files(tmp_path) == []
    for use in (
        lambda: stalled_reader.pread(10, 0),
        lambda: stalled_reader.pread_nowait(10, 0),
        lambda: stalled_reader.pread_into(memoryview(bytearray(10)), 0),
        stalled_reader.size,
        stalled_reader.sync,
    ):
        with pytest.raises(RevokedFileError):
            use()
    directories.close(NOW)
