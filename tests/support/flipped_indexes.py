"""A log of two segments, with one flipped bit in an index."""

from protocol.ids import TopicPartition
from protocol.records.builder import build_batch
from protocol.records.record import Record
from storage.log import Log
from storage.log_config import LogConfig
from storage.manifest import LogManifest
from tests.support.memory_files import MemoryFiles

BATCH_BYTES = 128
"""A power of two, so that a flipped position can be that of another batch."""
PER_SEGMENT = 20
END = 2 * PER_SEGMENT
START_MS = 1_700_000_000_000


def _open_log(files, **options):
    return Log.open(
        files, "/data/t-0", TopicPartition("t", 0), LogConfig(index_interval_bytes=700), now_ms=0, **options
    )


def _write_log():
    files = MemoryFiles()
    log = _open_log(files)
    for offset in range(END):
        if offset == PER_SEGMENT:
            log.roll(0)
        data = bytes(build_batch([Record(0, START_MS + offset, None, bytes(59))]))
        assert len(data) == BATCH_BYTES
        log.append_as_follower(offset.to_bytes(8) + data[8:], leader_epoch=0, now_ms=0)
    log.close(0)
    return files


def open_with_each_bit_flipped(base_offset, suffix):
    path = f"/data/t-0/{base_offset:020d}{suffix}"
    written = _write_log()
    intact = {each: written.read_bytes(each) for each in written.file_paths("/data")}
    data = intact[path]
    assert data
    for bit in range(8 * len(data)):
        files = MemoryFiles()
        files.make_dirs("/data/t-0")
        for each, content in (intact | {path: (int.from_bytes(data) ^ 1 << bit).to_bytes(len(data))}).items():
            files.write_bytes(each, content)
        yield _open_log(files, clean_shutdown=True, recovery_point=END, manifest=LogManifest())
