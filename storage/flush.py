"""Flushing a log: tracks its unsynced changes, and builds the job that syncs them.

The thread that owns the log records each change in `UnsyncedChanges`, and creates a `FlushJob` from these changes. An
executor runs the job. The owning thread then completes the flush, which advances the log's recovery point: see
Log.flush_begin. Crash recovery trusts all data below the recovery point. So the job syncs that data and its related
files, in this crash-safe order:

1. the leader epoch checkpoint
2. the log's folder, if a truncation has removed files from it
3. the file with the topic id
4. the batches, and the indexes of rolled segments
5. the producer snapshots
6. the log's folder, if it has new files

If a sync fails, the log directory goes offline. The sync is never retried, because the kernel may have dropped the
unwritten pages, and would then report success. A sync may also have failed just before a crash. So the first job after
a crash may have to read the recovered data from the disk, to verify that the data is there (rewrite.py).

The job also writes the indexes of newly rolled segments, because that would take too long on the event loop. Meanwhile
the owning thread may want to truncate or delete one of these segments. That thread must first remove the segment from
the job. Otherwise the job could overwrite newer index files with stale ones.
"""

from __future__ import annotations

import threading
import weakref
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager

from protocol.errors import StorageError
from storage.checkpoints import LEADER_EPOCH_CHECKPOINT, encode_leader_epochs
from storage.failures import DISK_FULL, storage_error
from storage.files import File, Files
from storage.leader_epochs import LeaderEpochs
from storage.log_setup import topic_id_path
from storage.open_segments import OpenSegments
from storage.producer_snapshot import ProducerSnapshots
from storage.readable_log import floor_of
from storage.rewrite import RewrittenData
from storage.segment import TRANSACTION_INDEX, Segment


class FlushJob:
    """The blocking part of a log's flush: syncs the log's files on an executor thread."""

    def __init__(
        self,
        files: Files,
        directory: str,
        log_dir: str,
        offset: int,
        segments: Sequence[tuple[Segment, bool]],
        *,
        leader_epochs: bytes | None,
        snapshots: Sequence[str],
        sync_removals: bool,
        sync_directory: bool,
        sync_parent: bool,
        sync_topic_id: bool,
        unchecked: RewrittenData | None,
    ) -> None:
        """Creates the job. `segments` holds (segment, is_sealed) pairs."""
        self.offset = offset
        """The offset up to which this job makes the log durable (exclusive)."""
        self.end_position: tuple[int, int] | None = None
        """The base offset and the size of the active segment, if `offset` was the log end offset."""
        self._files = files
        self._directory = directory
        self._log_dir = log_dir
        self._segments = segments
        self._leader_epochs = leader_epochs
        self._snapshots = snapshots
        self._sync_removals = sync_removals
        self._sync_directory = sync_directory or leader_epochs is not None
        self._sync_parent = sync_parent
        self._sync_topic_id = sync_topic_id
        self._unchecked = unchecked
        self._writing = threading.Lock()
        self._writing_epochs = threading.Lock()
        self._left_out: set[Segment] = set()

    @property
    def only_syncs_batches(self) -> bool:
        syncs_names = self._sync_directory or self._sync_parent
        return not (syncs_names or self._sync_topic_id or self._snapshots or self._unchecked or self.sealed)

    def only_file(self) -> File | None:
        """Returns the open segment file if this job only has to sync that one file. Otherwise returns None."""
        if len(self._segments) != 1 or self._sync_removals or not self.only_syncs_batches:
            return None
        segment, is_sealed = self._segments[0]
        return None if is_sealed else segment.warm_file()

    @property
    def sealed(self) -> list[Segment]:
        """The segments whose index files are up to date after `run`."""
        if len(self._segments) == 1 and not self._segments[0][1]:
            return []  # The fast path of synced writes.
        return [segment for segment, is_sealed in self._segments if is_sealed and segment not in self._left_out]

    def leave_out(self, segments: Iterable[Segment]) -> None:
        """Stops this job from writing the index files of these segments. Waits if the job is writing an index file
        right now.
        """
        with self._writing:
            self._left_out.update(segments)

    def leave_out_epochs(self) -> None:
        """Stops this job from writing the leader epoch checkpoint. If the job is writing that file right now, this
        waits for the write and its sync.
        """
        with self._writing_epochs:
            self._leader_epochs = None

    def run(self, synced_parents: set[str] | None = None) -> None:
        """Syncs all of the job's files.

        Raises StorageError if a sync fails, and TransientStorageError if the disk is too full to write an index or
        another small file.

        `synced_parents` lets several jobs share one sync of their log directory. A job skips that sync if the directory
        is in the set, and otherwise adds the directory after syncing it. Jobs that share a set must all be created
        before the first of them runs.
        """
        synced_parents = set() if synced_parents is None else synced_parents
        try:
            self._run()
            if self._sync_parent and self._log_dir not in synced_parents:
                self._files.sync_dir(self._log_dir)
                synced_parents.add(self._log_dir)
        except OSError as e:
            # This applies to a full disk too: data that a sync could not write may be lost.
            raise StorageError(self._log_dir, f"syncing {self._directory}: {e}") from e

    def _run(self) -> None:
        files = self._files
        path = f"{self._directory}/{LEADER_EPOCH_CHECKPOINT}"
        with self._writing_epochs:
            if (epochs := self._leader_epochs) is not None:
                with self._rewriting():
                    _unless_gone(lambda data: files.write_atomically(path, data, sync_directory=False), epochs)
        if self._sync_removals:
            # A truncated segment must not reappear beside its replacement.
            _unless_gone(files.sync_dir, self._directory)
        if self._sync_topic_id:
            # Without the topic id, the batches cannot be attributed to a topic.
            _unless_gone(files.sync_file, topic_id_path(self._directory))
        for segment, is_sealed in self._segments:
            _unless_gone(_sync_batches, segment)
            if is_sealed:
                _unless_gone(self._seal, segment)
        if self._unchecked is not None:
            self._unchecked.check(self._directory, self._log_dir)
        for path in self._snapshots:
            _unless_gone(files.sync_file, path)
        if self._sync_directory:
            _unless_gone(files.sync_dir, self._directory)

    def _seal(self, segment: Segment) -> None:
        with self._writing:
            if segment in self._left_out:
                return
            if segment.awaits_seal:
                with self._rewriting():
                    segment.write_indexes()
        segment.sync_indexes()

    @contextmanager
    def _rewriting(self) -> Iterator[None]:
        """A context manager that raises a disk-full error as TransientStorageError, so that the log directory stays
        online.

        Use it only when writing a file whose content is still in memory. The next flush can then write the file again.
        """
        try:
            yield
        except OSError as e:
            if e.errno not in DISK_FULL:
                raise
            raise storage_error(self._log_dir, e, f"syncing {self._directory}") from e


class UnsyncedChanges:
    """A log's unsynced changes other than appended batches. Only the thread that owns the log uses this object."""

    def __init__(
        self,
        files: Files,
        open_segments: OpenSegments,
        leader_epochs: LeaderEpochs,
        snapshots: ProducerSnapshots,
        active: Segment,
        *,
        are_names_synced: bool,
        is_parent_synced: bool,
        is_topic_id_synced: bool,
    ) -> None:
        self.rolled_segments: list[Segment] = []
        """The segments that were rolled since the last flush.

        The next flush must write and sync the indexes of these segments. That is needed even if their batches are
        already on disk.
        """
        self.names_changed = not are_names_synced
        """Whether files were created in the log's folder since the folder was last synced."""
        self.names_removed = False
        """Whether a truncation has removed files since the folder was last synced. New files may reuse the names of the
        removed files.
        """
        self.is_parent_synced = is_parent_synced
        """Whether the log directory has been synced since this log's folder was created in it. Until then, a crash can
        lose the whole folder.
        """
        self.unchecked: RewrittenData | None = None
        """Recovered data that is not yet known to be on disk, or None.

        After a crash, recovery writes the log's unsynced data again, in case an earlier sync has failed. The next flush
        must verify that data by reading it from the disk (rewrite.py).
        """
        self._is_topic_id_synced = is_topic_id_synced
        self._files = files
        self._open_segments = open_segments
        self._leader_epochs = leader_epochs
        self._snapshots = snapshots
        self._active_at_open = weakref.ref(active)
        self._job: FlushJob | None = None
        self._discarded: weakref.ref[FlushJob] | None = None

    @property
    def is_flushing(self) -> bool:
        return self._job is not None

    @property
    def has_only_batches(self) -> bool:
        """Whether neither the running flush nor the next one has more to do than to sync one segment's file."""
        has_other_work = (
            self.rolled_segments
            or self.names_changed
            or self.names_removed
            or self._leader_epochs.dirty
            or self._snapshots.has_unsynced
            or self.unchecked is not None
            or not (self.is_parent_synced and self._is_topic_id_synced)
        )
        return not has_other_work and (self._job is None or self._job.only_file() is not None)

    def find_unsynced_rolls(self) -> set[Segment]:
        """Returns the segments that have been rolled, but whose roll no finished flush has made durable yet."""
        return {*self.rolled_segments, *(() if self._job is None else self._job.sealed)}

    def begin_flush(
        self, directory: str, log_dir: str, segments: Sequence[Segment], recovery_point: int, offset: int
    ) -> FlushJob:
        """Returns a job that syncs the log's batches from `recovery_point` up to `offset`. The job also syncs the log's
        other unsynced changes.
        """
        epochs = self._leader_epochs
        job = FlushJob(
            self._files,
            directory,
            log_dir,
            offset,
            self._find_unsynced(segments, recovery_point, offset),
            leader_epochs=encode_leader_epochs(epochs.snapshot()) if epochs.dirty else None,
            snapshots=self._snapshots.take_unsynced(),
            sync_removals=self.names_removed,
            sync_directory=self.names_changed,
            sync_parent=not self.is_parent_synced,
            sync_topic_id=not self._is_topic_id_synced,
            unchecked=self.unchecked,
        )
        epochs.dirty = False
        self.rolled_segments = []
        self.names_changed = self.names_removed = False
        self._job = job
        return job

    def _find_unsynced(
        self, segments: Sequence[Segment], recovery_point: int, offset: int
    ) -> list[tuple[Segment, bool]]:
        """Returns (segment, is_sealed) for each segment that a flush up to `offset` has to sync."""
        active = segments[-1]
        if active.base_offset <= recovery_point < offset and not self.rolled_segments:
            return [(active, False)]  # The fast path of synced writes.
        first = floor_of(segments, recovery_point)
        unsynced = [segment for segment in segments[first:] if segment.base_offset < offset]
        rolled = [each for each in self.rolled_segments if _is_among(each, segments) and not _is_among(each, unsynced)]
        return [(segment, segment is not active) for segment in (*rolled, *unsynced)]

    def end_flush(self, job: FlushJob, segments: Sequence[Segment]) -> int | None:
        """Completes a flush whose job has succeeded.

        Returns the offset below which everything is on disk now. Returns None if `discard_flush` was called while the
        job ran.
        """
        if job is not self._job:
            return None
        self._job = None
        for segment in job.sealed:
            if segment.awaits_seal:
                segment.sealed()
                self._open_segments.use(segment)
        self.is_parent_synced = self._is_topic_id_synced = True
        if self.unchecked is not None:
            self.unchecked.clear()
            self.unchecked = None
        # Segments that were rolled since still await their seal, and until then recovery has to look at them.
        offset = job.offset
        for each in self.rolled_segments:
            if each.awaits_seal and _is_among(each, segments):
                offset = min(offset, each.base_offset)
        return offset

    def leave_out(self, segments: Iterable[Segment]) -> None:
        """Forgets these deleted segments, and keeps the running flush job from writing their indexes."""
        deleted = set(segments)
        self.rolled_segments = [each for each in self.rolled_segments if each not in deleted]
        if self._job is not None:
            self._job.leave_out(deleted)

    def postpone_flush(self, job: FlushJob) -> None:
        if job is self._job:
            self.discard_flush()

    def discard_flush(self) -> None:
        """Makes `end_flush` ignore the running flush job. Call this before the log removes data that the job is
        syncing.

        The job's changes count as unsynced again, so the next flush syncs them.
        """
        if self._job is not None:
            sealed = self._job.sealed
            self.rolled_segments += sealed
            self._job.leave_out(sealed)
            self._discarded = weakref.ref(self._job)
            self._job = None
            self.names_changed = self.names_removed = True
            self._leader_epochs.dirty = True

    def take_over_epochs(self) -> None:
        """Keeps a discarded flush job from writing the leader epoch checkpoint, so that the log can write that file
        itself.

        `discard_flush` does not stop the job's thread. Without this call, the job could overwrite a newer checkpoint
        with outdated epochs.
        """
        job = None if self._discarded is None else self._discarded()
        if job is not None:
            job.leave_out_epochs()

    def sync_rest(self, directory: str, log_dir: str, segments: Sequence[Segment]) -> None:
        """Syncs the index files and the log's folder during a clean shutdown.

        The final flush skips these syncs if the log has no new batches, but the next start relies on them.
        """
        if self.unchecked is not None:
            self.unchecked.check(directory, log_dir)
        active = segments[-1]
        for segment in self.rolled_segments:
            if _is_among(segment, segments):
                segment.seal()
                segment.sync_indexes()
        self.rolled_segments = []
        # The other indexes have their files since the segment was made.
        has_new_file = bool(active.aborted) and not self._files.exists(active.path(TRANSACTION_INDEX))
        active.seal(sync=True)
        if not self._is_topic_id_synced:
            self._files.sync_file(topic_id_path(directory))
            self._is_topic_id_synced = True
        if has_new_file or self.names_removed or (self.names_changed and active is not self._active_at_open()):
            self._files.sync_dir(directory)
            self.names_changed = self.names_removed = False
        if self._leader_epochs.dirty:
            data = encode_leader_epochs(self._leader_epochs.entries)
            self._files.write_atomically(f"{directory}/{LEADER_EPOCH_CHECKPOINT}", data)
            self._leader_epochs.dirty = False


def _is_among(segment: Segment, segments: Sequence[Segment]) -> bool:
    """Whether the segment is in the sorted `segments`, by binary search."""
    return bool(segments) and segments[floor_of(segments, segment.base_offset)] is segment


def _sync_batches(segment: Segment) -> None:
    segment.file().sync()


def _unless_gone[T](step: Callable[[T], None], argument: T) -> None:
    """Calls `step`, ignoring FileNotFoundError: a file or log that was deleted after the job was created needs no
    sync.
    """
    try:
        step(argument)
    except FileNotFoundError:
        return
