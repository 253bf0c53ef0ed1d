"""The metadata log on disk: an ordinary log (see `storage/`) with snapshot files beside it. It implements Raft's log
interface (`raft/log.py`).

    __cluster_metadata-0/
      00000000000000000000.log .index .timeindex     segments, as in any partition
      leader-epoch-checkpoint  partition.metadata  quorum-state
      .barnabas-committed                            a lower bound of the committed offset (`committed_end.py`)
      00000000000000000000-0000000000.checkpoint     written by formatting: voters and kraft.version
      00000000000000000127-0000000003.checkpoint     a snapshot of all records below 127; .part while it is written

Retention deletes the oldest snapshot, together with the segments before the next snapshot. Retention repeats this while
either limit is exceeded: `metadata.max.retention.bytes` for the log and the snapshots together, or
`metadata.max.retention.ms` for the oldest snapshot's age. The newest snapshot always stays.

Unlike Kafka, this log rolls its active segment at each new snapshot, so that all segments before a snapshot can be
deleted whole. A snapshot that was fetched from the leader replaces the whole log.

After a crash, recovery has to check the records that may not have been synced. A node syncs records before it writes a
snapshot of them. So recovery can usually begin at the newest snapshot's end offset. But a snapshot may also be fetched
from the leader, and a crash may then leave the old, unsynced log in place. To rule that out, recovery looks for a
non-empty segment that starts at or after the snapshot's end offset. Without such a segment, recovery reads the whole
log. It therefore also reads the whole log if nothing was appended since the snapshot, or if Kafka wrote the log.

Startup removes unfinished snapshots, and snapshots from before the beginning of the log. Counterparts in Kafka:
KafkaRaftLog, FileRawSnapshotWriter, FileRawSnapshotReader, MetadataLogConfig (KIP-630).
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Sequence
from functools import partial
from itertools import pairwise
from typing import Final, NamedTuple

from broker.metadata.committed_end import CommittedEndFile, read_committed_end
from broker.metadata.idle_end import is_idle_end
from broker.metadata.log_damage import is_no_op, read_intact_snapshot
from broker.metadata.snapshot_files import SnapshotFileReader, SnapshotFileWriter, find_snapshots
from protocol.errors import StorageError
from protocol.ids import METADATA_TOPIC_ID, OffsetAndEpoch
from protocol.records.batch import iter_batches
from raft.events import MAX_BATCH_SIZE_BYTES, METADATA_TOPIC_PARTITION
from raft.log import Buffer, EpochStart, LogOutline, NoSpaceError
from raft.snapshots import (
    DELETED_SUFFIX,
    SnapshotError,
    file_name,
    read_last_contained_timestamp,
)
from storage.checkpoints import CLEAN_SHUTDOWN
from storage.damage.holes import HoleError
from storage.damage.uncached_file import open_uncached
from storage.damage.verification import SegmentVerification
from storage.failures import TransientStorageError, storage_error
from storage.files import Files, ReadableFiles
from storage.flush import FlushJob
from storage.leader_epochs import LeaderEpochs
from storage.leftovers import base_offsets_of
from storage.log import Log, remove_files
from storage.log_config import UNLIMITED, LogConfig
from storage.log_slice import LogSlice
from storage.readable_log import floor_of
from storage.rewrite import AFTER_FAILED_SYNC, CheckBudget
from storage.segment import LOG
from storage.segment import file_name as segment_file_name

logger = logging.getLogger(__name__)

DIRECTORY_NAME: Final = str(METADATA_TOPIC_PARTITION)
_NO_OP_BYTES_MAX: Final = 100


class MetadataLogConfig(NamedTuple):
    """The settings `metadata.log.*` and `metadata.max.retention.*`, with Kafka's defaults."""

    segment_bytes: int = 1024 * 1024 * 1024
    segment_ms: int = 7 * 24 * 3600 * 1000
    retention_bytes: int = 100 * 1024 * 1024
    retention_ms: int = 7 * 24 * 3600 * 1000
    file_delete_delay_ms: int = 60_000

    def log_config(self) -> LogConfig:
        """Returns the log configuration, with retention by time and size disabled. Old segments are deleted only
        together with old snapshots.
        """
        return LogConfig(
            segment_bytes=self.segment_bytes,
            segment_ms=self.segment_ms,
            retention_bytes=-1,
            retention_ms=-1,
            max_message_bytes=MAX_BATCH_SIZE_BYTES,
            file_delete_delay_ms=self.file_delete_delay_ms,
        )


class KafkaMetadataLog:
    """The metadata log and its snapshots. Create it with `open`. An instance must be used from a single thread. Only
    the jobs and readers that its methods return may run on other threads.
    """

    def __init__(
        self, log: Log, config: MetadataLogConfig, snapshots: Sequence[OffsetAndEpoch], now_ms: Callable[[], int]
    ) -> None:
        self._log = log
        self._config = config
        self._snapshots = sorted(snapshots)
        self._sizes: dict[OffsetAndEpoch, int] = {}
        self._timestamps: dict[OffsetAndEpoch, int] = {}
        self._now_ms = now_ms
        self._job: FlushJob | None = None
        self._deleted_snapshots: list[tuple[int, str]] = []
        self._committed_file = CommittedEndFile(log.files, log.directory)
        self.stored_committed_offset = 0
        self._synced_committed_offset = 0
        self._changes_end = log.log_end_offset
        """The offset after the last record that changes the metadata. Only NoOpRecords follow it."""

    @classmethod
    def open(
        cls, files: Files, log_dir: str, config: MetadataLogConfig, *, now_ms: Callable[[], int]
    ) -> KafkaMetadataLog:
        """Creates the metadata log, or loads and recovers an existing one. Blocks on disk I/O. Raises StorageError and
        OSError."""
        directory = f"{log_dir}/{DIRECTORY_NAME}"
        found = find_snapshots(files, directory)
        log = Log.open(
            files,
            directory,
            METADATA_TOPIC_PARTITION,
            config.log_config(),
            now_ms=now_ms(),
            recovery_point=recovery_point(files, directory, found),
            rewrite_from=read_committed_end(files, directory).offset,
            topic_id=METADATA_TOPIC_ID,
            # Every start recovers this log, but a clean stop leaves no old write errors to collect.
            check_budget=CheckBudget(UNLIMITED) if files.exists(f"{log_dir}/{CLEAN_SHUTDOWN}") else AFTER_FAILED_SYNC,
        )
        _complete_old_indexes(log)
        if log.log_end_offset == 0:
            # Votes are kept in this directory, and must outlive a power failure before the log itself is synced for the
            # first time.
            files.sync_dir(log_dir)
        kept = [snapshot_id for snapshot_id in found if snapshot_id.offset >= log.log_start_offset]
        if log.log_start_offset > 0 and not kept:
            raise StorageError(log_dir, f"{directory} starts at {log.log_start_offset}, and no snapshot covers that")
        for snapshot_id in found:
            if snapshot_id not in kept:
                files.remove(f"{directory}/{file_name(snapshot_id)}")
        opened = cls(log, config, kept, now_ms)
        opened._start_at_snapshot_beyond_end()
        opened._load_committed_offset()
        return opened

    def _load_committed_offset(self) -> None:
        """Loads the offset up to which the log is known to be committed (`committed_end.py`).

        The offset is stored together with the epoch of the record just before it. If the log no longer has that record
        with that epoch, the offset is ignored. That happens if Apache Kafka or an old release has truncated the log.
        """
        offset, epoch = read_committed_end(self._log.files, self.directory)
        if offset <= self.end_offset and self.epoch_at(offset - 1) == epoch:
            self.stored_committed_offset = offset

    def _start_at_snapshot_beyond_end(self) -> None:
        """Makes the log start at the newest snapshot, if that snapshot is beyond the log's end.

        That is the case if the process fetched the snapshot from the leader, and then crashed before truncating the
        log.
        """
        latest = self.latest_snapshot_id
        epoch = max(self._log.leader_epochs.latest, 0)
        if latest is not None and (latest.epoch, latest.offset) > (epoch, self._log.log_end_offset):
            self.truncate_to_snapshot(latest)

    # ---- state

    def outline(self) -> LogOutline:
        log = self._log
        epochs = [EpochStart(entry.epoch, entry.start_offset) for entry in log.leader_epochs.entries]
        return LogOutline(log.log_start_offset, log.log_end_offset, epochs, list(self._snapshots))

    @property
    def directory(self) -> str:
        return self._log.directory

    @property
    def start_offset(self) -> int:
        return self._log.log_start_offset

    @property
    def end_offset(self) -> int:
        return self._log.log_end_offset

    @property
    def latest_snapshot_id(self) -> OffsetAndEpoch | None:
        return self._snapshots[-1] if self._snapshots else None

    @property
    def size(self) -> int:
        return self._log.size_bytes

    def read(self, start_offset: int, max_bytes: int, end_offset: int) -> MetadataRange:
        return MetadataRange(self._log, start_offset, max_bytes, end_offset)

    def epoch_at(self, offset: int) -> int | None:
        return self._log.leader_epochs.epoch_for_offset(offset)

    def begin_check(self) -> Callable[[], str | None]:
        """Returns a function that reads all segments and snapshots to check them for damage. The function may run on
        another thread. It returns a description of the first problem, or None if there is no damage."""
        log, snapshots, epochs = self._log, list(self._snapshots), LeaderEpochs(self._log.leader_epochs.entries)
        ends = [*(each.base_offset for each in log.segments[1:]), log.log_end_offset]
        segments = [
            (each.path(), each.size, each.base_offset, end) for each, end in zip(log.segments, ends, strict=True)
        ]

        def check() -> str | None:
            try:
                for path, size, base_offset, end_offset in segments:
                    file = open_uncached(log.files, path)
                    found = SegmentVerification(file, size, base_offset, end_offset, epochs).run()
                    if defects := (*found.holes, *found.doubts):
                        return str(defects[0])
                damaged = (each for each in snapshots if read_intact_snapshot(log.files, log.directory, each) is None)
                return next(map(file_name, damaged), None)
            except OSError as error:
                return str(error)

        return check

    # ---- changes

    def roll(self) -> int:
        """Closes the active segment and starts a new one. Returns the end offset of the closed segment."""
        self._log.roll(self._now_ms())
        return self._log.log_end_offset

    def append_as_leader(self, batches: Buffer, epoch: int) -> None:
        try:
            self._log.append_as_raft_leader(batches, leader_epoch=epoch, now_ms=self._now_ms())
        except TransientStorageError as error:
            raise NoSpaceError(str(error)) from error
        self._note_changes(batches)

    def append_as_follower(self, batches: Sequence[Buffer], epoch: int) -> None:
        try:
            self._log.append_as_follower(b"".join(batches), leader_epoch=epoch, now_ms=self._now_ms())
        except TransientStorageError as error:
            raise NoSpaceError(str(error)) from error
        for each in batches:
            self._note_changes(each)

    def _note_changes(self, batches: Buffer) -> None:
        if len(batches) > _NO_OP_BYTES_MAX or not all(map(is_no_op, iter_batches(batches))):
            self._changes_end = self.end_offset

    def truncate_to(self, offset: int) -> None:
        self._log.truncate_to(offset, self._now_ms())

    def truncate_to_snapshot(self, snapshot_id: OffsetAndEpoch) -> None:
        self._log.truncate_fully_and_start_at(snapshot_id.offset, self._now_ms())
        self._forget_before(snapshot_id)

    def begin_sync(self) -> Callable[[], None]:
        self._job = self._log.flush_begin()
        return _nothing if self._job is None else self._job.run

    def end_sync(self) -> None:
        if self._job is not None:
            self._log.flush_done(self._job, self._now_ms())
            self._job = None

    def sync_files(self) -> Callable[[], None]:
        return partial(_sync_files, self._log.files, self._log.directory, [each.path() for each in self._log.segments])

    def advance_high_watermark(self, offset: int) -> None:
        self._log.advance_high_watermark(offset)

    def store_committed_offset(self, offset: int) -> None:
        if offset > self.stored_committed_offset and (epoch := self.epoch_at(offset - 1)) is not None:
            assert offset <= self.end_offset, (offset, self._log)
            self.stored_committed_offset = offset
            self._committed_file.write(OffsetAndEpoch(offset, epoch))

    def take_committed_sync(self) -> Callable[[], None] | None:
        if self._synced_committed_offset >= min(self._changes_end, self.stored_committed_offset):
            return None
        self._synced_committed_offset = self.stored_committed_offset
        return self._committed_file.sync

    def release_idle_end(self, offset: int) -> bool:
        log = self._log
        segments = log.segments[floor_of(log.segments, offset) :]
        # This reads to the log's end, because the stored bound may be older than the last commit.
        if not is_idle_end((batch for each in segments for batch in each.intact_batches(0)), offset, self.end_offset):
            return False
        earlier = [each for each in self._snapshots if each.offset <= offset]
        if self.start_offset > 0 and not earlier:
            return False
        for snapshot_id in self._snapshots[len(earlier) :]:
            log.files.remove(f"{self.directory}/{file_name(snapshot_id)}")
        self._snapshots = earlier
        self.stored_committed_offset = offset
        self._committed_file.write(OffsetAndEpoch(offset, self.epoch_at(offset - 1) or 0))
        self._committed_file.sync()
        return True

    def close(self) -> None:
        self._log.close(self._now_ms())
        self._committed_file.sync()
        self._committed_file.close()

    def abandon(self) -> None:
        self._log.close_files()
        self._committed_file.close()

    # ---- snapshots

    def create_snapshot(self, snapshot_id: OffsetAndEpoch) -> SnapshotFileWriter:
        return SnapshotFileWriter(self._log.files, self._log.directory, snapshot_id)

    def add_snapshot(self, snapshot_id: OffsetAndEpoch) -> None:
        if snapshot_id not in self._snapshots:
            self._snapshots = sorted([*self._snapshots, snapshot_id])
        if snapshot_id.offset < self.start_offset:
            # Another snapshot replaced the log while this one was written.
            self._forget_before(next(each for each in self._snapshots if each.offset >= self.start_offset))
        elif snapshot_id.offset <= self._log.log_end_offset:
            self._log.roll(self._now_ms())

    def open_snapshot(self, snapshot_id: OffsetAndEpoch) -> SnapshotFileReader | None:
        if snapshot_id not in self._snapshots:
            return None
        return SnapshotFileReader(self._log.files, self._log.directory, snapshot_id)

    def snapshot_to_keep(self, now_ms: int) -> OffsetAndEpoch | None:
        """Returns the oldest snapshot that retention keeps, or None if no snapshot has to be deleted."""
        keep = None
        size = self.size + sum(map(self._size_of, self._snapshots))
        for snapshot_id, following in pairwise(self._snapshots):
            if following.offset > self._log.high_watermark or not self._must_go(snapshot_id, size, now_ms):
                break
            keep = following
            size -= self._size_of(snapshot_id) + self._log_bytes_between(snapshot_id.offset, following.offset)
        return keep

    def _must_go(self, snapshot_id: OffsetAndEpoch, size: int, now_ms: int) -> bool:
        config = self._config
        is_too_large = 0 <= config.retention_bytes < size
        return is_too_large or (
            config.retention_ms >= 0 and now_ms - self._timestamp_of(snapshot_id) > config.retention_ms
        )

    def _size_of(self, snapshot_id: OffsetAndEpoch) -> int:
        if snapshot_id not in self._sizes:
            self._sizes[snapshot_id] = SnapshotFileReader(self._log.files, self._log.directory, snapshot_id).size
        return self._sizes[snapshot_id]

    def _timestamp_of(self, snapshot_id: OffsetAndEpoch) -> int:
        if snapshot_id not in self._timestamps:
            reader = SnapshotFileReader(self._log.files, self._log.directory, snapshot_id)
            try:
                self._timestamps[snapshot_id] = read_last_contained_timestamp(reader)
            except SnapshotError:  # The node does not need an older snapshot, and the scrubber removes it.
                return self._log.files.modified_ms(f"{self.directory}/{file_name(snapshot_id)}")
        return self._timestamps[snapshot_id]

    def _log_bytes_between(self, start_offset: int, end_offset: int) -> int:
        """Returns the size of the segments that are deleted if the log start offset moves from `start_offset` to
        `end_offset`."""
        segments = self._log.segments
        return sum(
            segment.size
            for segment, following in pairwise(segments)
            if start_offset < following.base_offset <= end_offset
        )

    def delete_before(self, snapshot_id: OffsetAndEpoch) -> None:
        self._log.advance_log_start_offset(snapshot_id.offset)
        self._log.delete_old_segments(self._now_ms())
        self._forget_before(snapshot_id)

    def _forget_before(self, snapshot_id: OffsetAndEpoch) -> None:
        due_ms = self._now_ms() + self._config.file_delete_delay_ms
        forgotten = [older for older in self._snapshots if older < snapshot_id]
        self._snapshots = [kept for kept in self._snapshots if kept >= snapshot_id]
        for older in forgotten:
            logger.info("snapshot %s is no longer needed", file_name(older))
            self._sizes.pop(older, None)
            self._timestamps.pop(older, None)
            path = f"{self._log.directory}/{file_name(older)}"
            deleted_path = f"{self._log.directory}/{file_name(older, DELETED_SUFFIX)}"
            try:
                self._log.files.rename(path, deleted_path)
            except FileNotFoundError:
                continue
            except OSError as error:
                raise storage_error(self._log.log_dir, error, f"renaming {path}") from error
            self._deleted_snapshots.append((due_ms, deleted_path))

    def take_deletions(self, now_ms: int) -> Callable[[], None] | None:
        paths = self._log.take_deletions(now_ms)
        snapshots = [path for due_ms, path in self._deleted_snapshots if due_ms <= now_ms]
        self._deleted_snapshots = [entry for entry in self._deleted_snapshots if entry[0] > now_ms]
        if not paths and not snapshots:
            return None
        return partial(_remove, self._log.files, paths, snapshots)


def _nothing() -> None:
    """Does nothing. It is returned as the sync job when there is nothing to sync."""


def _remove(files: Files, segments: Sequence[str], snapshots: Sequence[str]) -> None:
    remove_files(files, segments)
    for path in snapshots:
        files.remove(path)


def _sync_files(files: Files, directory: str, paths: Sequence[str]) -> None:
    try:
        for path in paths:
            files.sync_file(path)
        files.sync_dir(directory)
    except OSError as error:
        # This applies to a full disk too: data that a sync could not write may be lost.
        raise StorageError(directory.rpartition("/")[0], f"syncing {directory}: {error}") from error


def _complete_old_indexes(log: Log) -> None:
    """Completes the index files of the closed segments.

    The recovery point guarantees only that batches are synced, not indexes. So after a power failure, even a segment
    below the recovery point may have outdated index files.
    """
    for segment in log.segments[:-1]:
        if not segment.awaits_seal:
            segment.complete_old_indexes()
            segment.release()


def recovery_point(files: ReadableFiles, directory: str, snapshots: Sequence[OffsetAndEpoch]) -> int:
    """Returns an offset below which the metadata log is known to be synced to disk.

    This is usually the end offset of the newest snapshot, because a node syncs records before it writes a snapshot of
    them. But a snapshot may also be fetched from the leader, and a crash may then leave the old, unsynced log in place.

    A non-empty segment that starts at or after the snapshot's end offset shows that the log continues from the
    snapshot. Without such a segment, the result is 0.
    """
    newest = max((snapshot.offset for snapshot in snapshots), default=0)
    if newest == 0:
        return 0
    behind = [offset for offset in base_offsets_of(files.list_dir(directory)) if offset >= newest]
    has_records = any(files.file_size(f"{directory}/{segment_file_name(offset, LOG)}") for offset in behind)
    return newest if has_records else 0


class MetadataRange:
    """A range of the metadata log, which is read later by calling `read`.

    If the segment's index is in memory, the constructor finds the range's position in the file. Otherwise `read` looks
    up the position, and may block on the disk to do so.
    """

    def __init__(self, log: Log, start_offset: int, max_bytes: int, end_offset: int) -> None:
        self._log = log
        self._requested = (start_offset, max_bytes, end_offset)
        try:
            self._slice: LogSlice | None = log.read(start_offset, max_bytes, max_offset=end_offset, wait=False)
        except BlockingIOError, HoleError:  # `read` reports the damage.
            self._slice = None

    @property
    def base_offset(self) -> int:
        return self._locate().first_offset

    def read_nowait(self) -> Buffer | None:
        return None if self._slice is None else self._slice.read_nowait()

    def read(self) -> Buffer:
        return self._locate().read()

    def _locate(self) -> LogSlice:
        if self._slice is None:
            start_offset, max_bytes, end_offset = self._requested
            self._slice = self._log.read(start_offset, max_bytes, max_offset=end_offset)
        return self._slice
