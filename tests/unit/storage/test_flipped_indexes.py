"""No flipped bit in an offset or time index makes a search skip records, also before the scrubber arrives."""

from contextlib import suppress

import pytest

from protocol.errors import ApiError
from protocol.ids import TopicPartition
from protocol.records.builder import build_batch
from protocol.records.record import Record
from protocol.records.walk import NATIVE
from storage.log import Log
from storage.log_config import LogConfig
from storage.manifest import LogManifest
from storage.time_lookup import first_at_or_after
from tests.support.memory_files import MemoryFiles

PER_SEGMENT = 20
END = 2 * PER_SEGMENT
START_MS = 1_700_000_000_000


def open_log(files, **options):
    return Log.open(
        files, "/data/t-0", TopicPartition("t", 0), LogConfig(index_interval_bytes=700), now_ms=0, **options
    )


def write_log():
    """A batch has 128 bytes, so that a flipped position can be that of another one."""
    files = MemoryFiles()
    log = open_log(files)
    for offset in range(END):
        if offset == PER_SEGMENT:
            log.roll(0)
        data = bytes(build_batch([Record(0, START_MS + offset, None, bytes(59))]))
        assert len(data) == 128
        log.append_as_follower(offset.to_bytes(8) + data[8:], leader_epoch=0, now_ms=0)
    log.close(0)
    return files


def search(log, offset):
    """Yields what each way of searching finds. An error makes the client retry, and the node check the segment."""
    with suppress(ApiError):
        yield log.read(offset, 1 << 20, max_offset=END).position == offset % PER_SEGMENT * 128
    if NATIVE and (recent := log.read_recent(offset, 1 << 20, END, 1 << 20)) is not None:
        yield recent[1] == offset % PER_SEGMENT * 128
    with suppress(ApiError):
        found = first_at_or_after(log.segments, START_MS + offset, 0, 1 << 20)
        yield found is not None and found.offset == offset


@pytest.mark.parametrize("base_offset", [0, PER_SEGMENT], ids=["closed", "active"])
@pytest.mark.parametrize("suffix", [".index", ".timeindex"])
def test_a_search_finds_its_record_or_fails(base_offset, suffix):
    path = f"/data/t-0/{base_offset:020d}{suffix}"
    data, results = write_log().read_bytes(path), {}
    for bit in range(8 * len(data)):
        files = write_log()
        files.write_bytes(path, (int.from_bytes(data) ^ 1 << bit).to_bytes(len(data)))
        log = open_log(files, clean_shutdown=True, recovery_point=END, manifest=LogManifest())
        results[bit] = [each for offset in range(END) for each in search(log, offset)]
    assert [bit for bit, found in results.items() if not all(found)] == []
    assert min(map(len, results.values())) >= END
