"""One log, compacted by Kafka's cleaner and by ours.

Each pass gives both a copy of the same directory, the same clock and the same range. The results must be equal batch by
batch. The log then continues with one of the two copies, so that each cleaner also cleans the other's output.
"""

from __future__ import annotations

import json
import shutil
import time
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any, Final, NamedTuple

from protocol.ids import TopicPartition
from protocol.records.batch import RecordBatch, iter_batches
from protocol.records.builder import build_batch
from protocol.records.compression import DEFAULT_MAX_DECOMPRESSED_BYTES
from protocol.records.record import Header, Record
from storage.compaction.compact import compact
from storage.compaction.job import CompactionJob, CompactionResult, Replacement, SourceSegment
from storage.compaction.throttle import Throttle
from storage.files import DiskFiles, Files
from storage.log import Log, remove_files
from storage.log_config import LogConfig
from storage.segment_replacement import SegmentReplacement, load_cleaned
from tests.kafka.oracle.storage.oracle import KafkaLog
from tests.unit.storage.logs import FAR, NOW, append, append_marker

TP = TopicPartition("topic", 3)
OURS, KAFKAS = "ours", "kafkas"
DAY = 86_400_000


class Limits(NamedTuple):
    """The limits of a pass."""

    segment_bytes: int = 2000
    segment_index_bytes: int = 10_000
    index_interval_bytes: int = 300
    delete_retention_ms: int = DAY
    max_message_bytes: int = 100_000
    map_bytes: int = 1 << 20
    map_load_factor: float = 0.9
    io_buffer_bytes: int = 4096


LIMITS: Final = Limits()
UNLIMITED: Final = Throttle(float("inf"), time.monotonic, time.sleep)


class Pass(NamedTuple):
    """A cleaner's statistics for a pass."""

    next_dirty_offset: int
    records_read: int
    records_written: int
    invalid_records: int
    bytes_read: int


class Kept(NamedTuple):
    """A retained batch: its header without sizes and checksums, which depend on the compressor."""

    segment: int
    magic: int
    attributes: int
    offsets: tuple[int, int]
    base_timestamp: int
    max_timestamp: int
    producer: tuple[int, int, int]
    leader_epoch: int
    records: list[Record]


class Both:
    """The log under comparison, written by our own `Log`; see the module docstring."""

    def __init__(
        self, kafka: KafkaLog, root: Path, limits: Limits = LIMITS, *, start: int = 0, goes_on: Callable[[], str]
    ) -> None:
        """`goes_on` selects the copy with which the log continues after a pass."""
        self._kafka = kafka
        self._root = root
        self._limits = limits
        self._goes_on = goes_on
        self._config = LogConfig(
            is_compacted=True,
            deletes_old_segments=False,
            segment_bytes=limits.segment_bytes,
            segment_index_bytes=limits.segment_index_bytes,
            index_interval_bytes=limits.index_interval_bytes,
            delete_retention_ms=limits.delete_retention_ms,
            max_message_bytes=limits.max_message_bytes,
            transaction_verification_enabled=False,
            file_delete_delay_ms=0,
        )
        self._settings = {
            "cleanup.policy": "compact",
            "internal.segment.bytes": limits.segment_bytes,
            "segment.index.bytes": limits.segment_index_bytes,
            "index.interval.bytes": limits.index_interval_bytes,
            "delete.retention.ms": limits.delete_retention_ms,
            "max.message.bytes": limits.max_message_bytes,
            "file.delete.delay.ms": 10_000_000,
        }
        self.files: Files = DiskFiles()
        """The file system that our cleaner uses."""
        self.now = NOW
        self.first_dirty_offset = start
        self._passes = 0
        self.directory = root / "0" / str(TP)
        self.log = self._open(self.directory)
        if start:
            self.log.truncate_fully_and_start_at(start, NOW)

    # writing

    def write(
        self,
        records: Sequence[tuple[bytes | None, bytes | None]],
        *,
        producer_id: int = -1,
        timestamps: Sequence[int] = (),
        headers: list[Header] | None = None,
        **options: Any,
    ) -> None:
        """Appends a batch of (key, value) with the producer's next sequence. `timestamps` are relative to now."""
        producer = self.log.producer_state.producers.get(producer_id)
        items = [
            Record(i, self.now + (timestamps[i] if timestamps else i), key, value, headers or [])
            for i, (key, value) in enumerate(records)
        ]
        data = build_batch(
            items,
            producer_id=producer_id,
            producer_epoch=-1 if producer_id < 0 else 0 if producer is None else producer.producer_epoch,
            base_sequence=-1 if producer_id < 0 else 0 if producer is None else producer.last_sequence + 1,
            **options,
        )
        append(self.log, data, now_ms=self.now)

    def copy(self, data: bytes) -> None:
        """Append batches at their own offsets, as a follower does."""
        self.log.append_as_follower(data, leader_epoch=0, now_ms=self.now)

    def end_transaction(self, producer_id: int, *, commit: bool) -> None:
        append_marker(self.log, producer_id, commit=commit)

    def roll(self) -> None:
        self.log.roll(NOW)

    # passes

    def end_of_cleanable(self) -> int:
        """The base offset of the segment that holds the last stable offset, or of the active one."""
        self.log.update_high_watermark(self.log.log_end_offset)
        stable = self.log.last_stable_offset
        return max(each.base_offset for each in self.log.segments if each.base_offset <= stable)

    def clean(self, *, after_ms: int = 0, end_offset: int | None = None) -> list[Kept]:
        """Runs a pass with both cleaners, `after_ms` after the last one, and returns the log's contents."""
        end = self._begin_pass(after_ms, end_offset)
        ours, kafkas = self._copy(OURS), self._copy(KAFKAS)
        found = self._clean_by_us(ours, end)
        assert found == self._clean_by_kafka(kafkas, end)
        left = kept(ours)
        assert left == kept(kafkas)
        assert aborted(ours) == aborted(kafkas)
        assert_same_indexes(ours, kafkas)
        self._go_on(found, ours if self._goes_on() == OURS else kafkas)
        return left

    def clean_alone(self, name: str, *, after_ms: int = 0) -> list[Kept]:
        """A pass by one of the two."""
        end = self._begin_pass(after_ms, None)
        copy = self._copy(name)
        self._go_on((self._clean_by_us if name == OURS else self._clean_by_kafka)(copy, end), copy)
        return kept(copy)

    def _begin_pass(self, after_ms: int, end_offset: int | None) -> int:
        self.now += after_ms
        self._passes += 1
        end = self.end_of_cleanable() if end_offset is None else end_offset
        assert end > self.first_dirty_offset, "a log without anything new is never cleaned"
        self.log.close(NOW)
        return end

    def _copy(self, name: str) -> Path:
        copy = self._root / str(self._passes) / name / str(TP)
        shutil.copytree(self.directory, copy)
        return copy

    def _go_on(self, found: Pass, directory: Path) -> None:
        self.first_dirty_offset = found.next_dirty_offset
        self.directory = directory
        self.log = self._open(directory, clean_shutdown=True)

    def forget_producers(self) -> None:
        """Opens the log as if restored from a backup: the producer state is rebuilt from the batches."""
        self.log.close(NOW)
        for path in self.directory.glob("*.snapshot"):
            path.unlink()
        self.log = self._open(self.directory)

    def opened(self, name: str, directory: Path) -> list[Kept]:
        """Returns the log that one of the two recovers from the directory after a crash."""
        end_offset = self.log.log_end_offset
        if name == OURS:
            self._open(directory, recovery_point=end_offset).close(NOW)
        else:
            self._kafka.open(directory, self._settings, clean=False, recovery_point=end_offset)
            self._kafka.tell("close")
        return kept(directory)

    def _clean_by_kafka(self, directory: Path, end: int) -> Pass:
        limits = self._limits
        self._kafka.open(directory, self._settings, recovery_point=self.log.log_end_offset)
        words = (self.first_dirty_offset, end, self.now, limits.map_bytes, limits.map_load_factor)
        found = json.loads(self._kafka.tell("clean", *words))
        self._kafka.tell("close")
        return Pass(*(found[name] for name in Pass._fields))

    def _clean_by_us(self, directory: Path, end: int) -> Pass:
        log = self._open(directory, clean_shutdown=True)
        by_base = {each.base_offset: each for each in log.segments}
        *replacements, result = filter(None, compact(self.files, self._job(log, end), UNLIMITED))
        for each in replacements:
            assert isinstance(each, Replacement)
            new = load_cleaned(log, each.base_offset, each.size)
            replacement = SegmentReplacement.begin(log, [by_base[base] for base in each.replaced], new)
            assert replacement is not None
            replacement.finish(NOW)
        remove_files(log.files, log.take_deletions(FAR))
        log.close(NOW)
        assert isinstance(result, CompactionResult)
        return Pass(result.next_dirty_offset, *(getattr(result.stats, name) for name in Pass._fields[1:]))

    def _job(self, log: Log, end: int) -> CompactionJob:
        limits, config = self._limits, self._config
        ends = [each.base_offset for each in log.segments[1:]]
        return CompactionJob(
            directory=log.directory,
            segments=[
                SourceSegment(each.base_offset, next_base, each.size, log.files.modified_ms(each.path()))
                for each, next_base in zip(log.segments, ends, strict=False)
                if next_base <= end
            ],
            first_dirty_offset=self.first_dirty_offset,
            end_offset=end,
            later_aborted=log.aborted_transactions(end, end),
            live_producers={
                key: (each.producer_epoch, each.last_data_offset) for key, each in log.producer_state.producers.items()
            },
            now_ms=self.now,
            delete_retention_ms=limits.delete_retention_ms,
            segment_bytes=limits.segment_bytes,
            offset_index_entries_max=config.offset_index_entries_max,
            time_index_entries_max=config.time_index_entries_max,
            index_interval_bytes=limits.index_interval_bytes,
            max_message_bytes=limits.max_message_bytes,
            max_decompressed_bytes=DEFAULT_MAX_DECOMPRESSED_BYTES,
            map_bytes=limits.map_bytes,
            map_load_factor=limits.map_load_factor,
            io_buffer_bytes=limits.io_buffer_bytes,
            max_bytes_per_second=float("inf"),
        )

    def _open(self, directory: Path, **options: Any) -> Log:
        return Log.open(self.files, str(directory), TP, self._config, now_ms=NOW, **options)


def kept(directory: Path) -> list[Kept]:
    return [_kept(int(path.stem), each) for path in sorted(directory.glob("*.log")) for each in batches(path)]


def batches(path: Path) -> list[RecordBatch]:
    found = list(iter_batches(path.read_bytes()))
    assert all(each.is_valid_crc() for each in found)
    return found


def _kept(segment: int, batch: RecordBatch) -> Kept:
    return Kept(
        segment,
        batch.magic,
        batch.attributes,
        (batch.base_offset, batch.last_offset),
        batch.base_timestamp,
        batch.max_timestamp,
        (batch.producer_id, batch.producer_epoch, batch.base_sequence),
        batch.partition_leader_epoch,
        list(batch.records()),
    )


def aborted(directory: Path) -> dict[str, bytes]:
    """Returns the indexes of aborted transactions by name; an empty index counts as missing."""
    found = {path.name: path.read_bytes() for path in sorted(directory.glob("*.txnindex"))}
    return {name: data for name, data in found.items() if data}


def assert_same_indexes(ours: Path, kafkas: Path) -> None:
    """Compares only segments whose batches have the same size on both sides; compression can change the sizes."""
    for log in ours.glob("*.log"):
        if [each.size for each in batches(log)] == [each.size for each in batches(kafkas / log.name)]:
            for suffix in (".index", ".timeindex"):
                name = log.with_suffix(suffix).name
                assert (ours / name).read_bytes() == (kafkas / name).read_bytes(), name
