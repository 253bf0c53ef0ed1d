"""The jobs that LogDirectories hands to executors, and the state of one log directory.

A job is created with all its inputs on the thread that owns `LogDirectories`. The job runs once on another thread, and
is then handed back. See directory.py for ordering rules.
"""

from __future__ import annotations

import logging
import posixpath
from collections.abc import Callable
from contextlib import suppress
from typing import NamedTuple

from protocol.constants import NO_EPOCH
from protocol.errors import ApiError, StorageError
from protocol.ids import TopicPartition, Uuid
from storage import checkpoints
from storage.checkpoints import MetaProperties
from storage.directory_names import DirectoryKind, DirectoryName, log_name
from storage.disk_space import DiskSpace
from storage.failures import CorruptLogError, ForeignFolderError, TransientStorageError, storage_error
from storage.files import Files, Lock
from storage.log import Log, remove_files
from storage.log_config import LogConfig
from storage.log_folders import describe_foreign, foreign_names, remove_log_folder
from storage.log_setup import ensure_topic_id, topic_id_path
from storage.manifest import LogManifest, write_manifest
from storage.open_segments import OpenSegments
from storage.rewrite import AFTER_FAILED_SYNC
from storage.segment import LOG

logger = logging.getLogger(__name__)


class LogSettings(NamedTuple):
    """The settings that all logs of a node share."""

    open_segments: OpenSegments
    randrange: Callable[[int, int], int] | None = None
    max_transaction_timeout_ms: int = 900_000


class LogDirectory:
    """One of the directories in log.dirs."""

    def __init__(self, path: str, space: DiskSpace) -> None:
        self.path = path
        self.space = space
        self.meta_properties: MetaProperties | None = None
        self.lock: Lock | None = None
        self.failure: StorageError | None = None
        self.had_clean_shutdown = False
        self.check_budget = AFTER_FAILED_SYNC
        self.has_unrecovered_log = False
        """Whether crash recovery could not sync one of this directory's logs.

        If so, the next start must run recovery again, even after a clean stop.
        """
        self.may_have_journal = False
        """Whether this run has begun to create a journal, which a clean stop must remove."""
        self.journal_id: Uuid | None = None
        """The id of this run's journal, once its files are complete. The run state then names it."""
        self.is_loaded = False
        self.logs_count = 0
        """The number of logs in the directory, including those that are about to be created."""
        self.recovery_points: dict[TopicPartition, int] = {}
        """The recovery point of each log, for the next checkpoint.

        Only the thread that owns `LogDirectories` changes this dictionary. A checkpoint job copies the dictionary when
        the job runs.
        """
        self.log_start_offsets: dict[TopicPartition, int] = {}
        self.first_dirty_offsets: dict[TopicPartition, int] = {}
        self.manifests: dict[TopicPartition, LogManifest] = {}
        self.broker_epoch = NO_EPOCH
        self.changes = 0
        """A counter that increases whenever the data for the checkpoints or the manifest (the saved segment list)
        changes."""
        self.requested_changes = 0
        """The value of the counter `changes` when the latest checkpoint job was created."""
        self.written_changes = -1
        """The value that the counter `changes` had when the checkpoints on disk were last written."""
        self.written_first_dirty_offsets: dict[TopicPartition, int] = {}
        """The offsets in the cleaner checkpoint file. They rarely change, so most checkpoint jobs need not rewrite that
        file.
        """
        self.written_manifest: tuple[int, dict[TopicPartition, LogManifest]] | None = None
        self.is_checkpoint_due = False
        """Whether a checkpoint failed on a full disk, and has left the checkpoint files out of date."""
        self.gone: dict[TopicPartition, int] = {}
        """The logs that were removed from this directory, but may still be listed in its checkpoint files. Each maps to
        a sequence number for `forget_gone`.

        Before a new log with one of these names is created, the checkpoints must be rewritten without the old log.
        """
        self.gone_number = 0
        """The sequence number of the log that was last added to `gone`."""
        self.missing: dict[TopicPartition, tuple[int, int | None]] = {}
        """The logs that had records when the node shut down cleanly, but were not found at the next startup. Each value
        is (end offset, checkpointed log start offset)."""
        self.missing_after_crash: dict[TopicPartition, int] = {}
        """The logs that were not found at startup after a crash, each with its checkpointed recovery point. They are
        not necessarily lost, because the node may have deleted them just before the crash."""

    @property
    def id(self) -> Uuid | None:
        return None if self.meta_properties is None else self.meta_properties.directory_id

    @property
    def is_online(self) -> bool:
        return self.failure is None

    def file(self, name: str) -> str:
        return f"{self.path}/{name}"

    def note(self, log: Log) -> None:
        """Records the log's current recovery point, log start offset and first dirty offset for the next checkpoint."""
        name, start_offset = log.topic_partition, log.log_start_offset
        self._note(self.recovery_points, name, log.recovery_point)
        # Where it begins with a segment, its files tell. Apache Kafka does not look at those of a tiered log.
        is_implied = start_offset == log.segments[0].base_offset and not (log.config.is_tiered and start_offset)
        self._note(self.log_start_offsets, name, None if is_implied else start_offset)
        self._note(self.first_dirty_offsets, name, log.first_dirty_offset)
        needs_manifest = bool(log.recovery_point or start_offset or log.holes or log.producer_state.confirmed_offsets)
        # The move of a future log removes its old files without a checkpoint.
        is_listed = needs_manifest and log.directory == self.file(log_name(name))
        self._note(self.manifests, name, _manifest_of(log, 0 if is_implied else start_offset) if is_listed else None)

    def _note[T](self, offsets: dict[TopicPartition, T], name: TopicPartition, offset: T | None) -> None:
        if offsets.get(name) != offset:
            self.changes += 1
            if offset is None:
                del offsets[name]
            else:
                offsets[name] = offset

    def log_is_gone(self, topic_partition: TopicPartition) -> None:
        for offsets in (self.recovery_points, self.log_start_offsets, self.first_dirty_offsets, self.manifests):
            offsets.pop(topic_partition, None)
        self.changes += 1
        self.gone_number += 1
        self.gone[topic_partition] = self.gone_number

    def keep_missing(self, name: TopicPartition) -> None:
        """Keeps a missing log's offsets in the checkpoint files.

        A log is missing if the checkpoint files list it, but it was not found at startup. With its offsets kept, fsck
        and the next startup can also notice that the log is missing.
        """
        end_offset, start_offset = self.missing[name]
        self._note(self.recovery_points, name, end_offset)
        self._note(self.log_start_offsets, name, start_offset)

    def forget_missing(self, name: TopicPartition) -> None:
        if self.missing.pop(name, None) is not None and name in self.recovery_points:
            self.log_is_gone(name)

    def forget_gone(self, up_to_number: int) -> None:
        """Forgets removed logs: drops the entries of `gone` whose sequence number is at most `up_to_number`.

        The checkpoint job calls this on its own thread, once the checkpoint files no longer list those logs.
        """
        for name, number in list(self.gone.items()):
            if number <= up_to_number and self.gone.get(name) == number:
                del self.gone[name]


def _manifest_of(log: Log, start_offset: int) -> LogManifest:
    segments = log.segments
    synced = [each for each in segments if each.base_offset < log.recovery_point and (each.size or each.holes)]
    closed = log.list_closed_on_disk()
    damaged = [each for each in segments if each.holes]
    return LogManifest(
        log.topic_id,
        start_offset,
        tuple(each.base_offset for each in synced),
        tuple(each.base_offset for each in synced if each.aborted),
        tuple(each.base_offset for each in damaged),
        tuple(each.base_offset for each in damaged if each.holes[-1].end_position == each.size),
        log.replay_offset,
        log.damage.is_being_merged,
        None if log.active.is_active else log.leader_epochs.checksum(),
        tuple((each.base_offset, each.size) for each in closed),
        log.unconfirmed_tail,
        log.damage.find_lost_start(log.local_start_offset),
        log.producer_state.gap_end,
        log.producer_state.confirmed_offsets,
        log.tombstones_due_ms,
    )


class CheckpointJob:
    """Writes one directory's recovery points, log start offsets and cleaner offsets, with the values that they have
    when the job runs. The job does nothing if no value has changed.
    """

    def __init__(self, files: Files, directory: LogDirectory) -> None:
        self._files = files
        self.directory = directory

    def run(self) -> None:
        directory = self.directory
        # Read these first, so that the copied offsets are at least as new.
        changes, gone_number = directory.changes, directory.gone_number
        if directory.written_changes != changes or directory.is_checkpoint_due:
            contents = {
                checkpoints.RECOVERY_POINT_CHECKPOINT: dict(directory.recovery_points),
                checkpoints.LOG_START_OFFSET_CHECKPOINT: dict(directory.log_start_offsets),
            }
            first_dirty_offsets = dict(directory.first_dirty_offsets)
            if first_dirty_offsets != directory.written_first_dirty_offsets:
                contents[checkpoints.CLEANER_OFFSET_CHECKPOINT] = first_dirty_offsets
            self._write_manifest()
            for name, offsets in contents.items():
                try:
                    _write_offsets(self._files, directory, name, offsets)
                except StorageError:
                    directory.is_checkpoint_due = True
                    raise
            directory.is_checkpoint_due = False
            directory.written_first_dirty_offsets = first_dirty_offsets
            directory.written_changes = changes
        directory.forget_gone(gone_number)

    def _write_manifest(self) -> None:
        directory = self.directory
        manifest = directory.broker_epoch, dict(directory.manifests)
        if manifest != directory.written_manifest:
            try:
                write_manifest(self._files, directory.path, *manifest)
            except OSError as e:
                raise StorageError(directory.path, f"removing its outdated manifest: {e}") from e
            directory.written_manifest = manifest


class HighWatermarksJob:
    """Writes the high watermarks of one directory."""

    def __init__(self, files: Files, directory: LogDirectory, high_watermarks: dict[TopicPartition, int]) -> None:
        self._files = files
        self._directory = directory
        self._high_watermarks = high_watermarks

    def run(self) -> None:
        _write_offsets(self._files, self._directory, checkpoints.REPLICATION_OFFSET_CHECKPOINT, self._high_watermarks)


def _write_offsets(files: Files, directory: LogDirectory, name: str, offsets: dict[TopicPartition, int]) -> None:
    try:
        files.write_atomically(directory.file(name), checkpoints.encode_offsets(offsets))
    except OSError as e:
        raise storage_error(directory.path, e, f"writing {name}") from e


class LoadJob:
    """A job that opens or creates one log.

    `run` stores any failure instead of raising it. `LogDirectories.loaded` then handles the failure.
    """

    def __init__(
        self,
        files: Files,
        directory: LogDirectory,
        name: DirectoryName,
        path: str,
        config: LogConfig,
        settings: LogSettings,
        *,
        now_ms: int,
        topic_id: Uuid | None = None,
        checkpoint: CheckpointJob | None = None,
        is_old: bool = False,
    ) -> None:
        """Creates the job.

        `is_old` means that the log was found at startup. The log's folder is then not new, so the parent directory need
        not be synced to disk.
        """
        self.directory = directory
        self.name = name
        self.log: Log | None = None
        self.failure: StorageError | ApiError | None = None
        self._files = files
        self._path = path
        self._config = config
        self._settings = settings
        self._now_ms = now_ms
        self._topic_id = topic_id
        self._checkpoint = checkpoint
        self._is_old = is_old
        self._recovery_point = directory.recovery_points.get(name.topic_partition, 0)
        self._log_start_offset = directory.log_start_offsets.get(name.topic_partition, 0)
        self._manifest = directory.manifests.get(name.topic_partition) if is_old else None
        is_log = name.kind is DirectoryKind.LOG
        self._first_dirty_offset = directory.first_dirty_offsets.get(name.topic_partition) if is_log else None

    @property
    def writes_checkpoint(self) -> bool:
        """Whether this job writes a checkpoint. If so, it must run in order with the directory's other checkpoint
        writes. Otherwise it may run in parallel with them.
        """
        return self._checkpoint is not None

    def run(self) -> None:
        try:
            if self._checkpoint is not None:
                self._checkpoint.run()
            self.log = self._open()
            self.log.set_first_dirty_offset(self._first_dirty_offset)
        except (IsADirectoryError, NotADirectoryError, FileExistsError) as e:
            self.failure = CorruptLogError(self._path, f"{e.filename} is in the way: {e.strerror}")
        except OSError as e:
            self.failure = storage_error(self.directory.path, e, f"opening {self._path}")
        except (StorageError, ApiError) as e:
            self.failure = e
        is_failed_copy = self.failure is not None and self.name.kind is DirectoryKind.FUTURE
        is_retried = isinstance(self.failure, TransientStorageError) and not isinstance(
            self.failure, ForeignFolderError
        )
        if is_failed_copy or is_retried:
            # The next attempt may use another name or log directory, and a restart would find both.
            with suppress(OSError):
                self._remove_half_made()

    def _open(self) -> Log:
        settings = self._settings
        if not self._is_old:
            check_name_is_free(self._files, self.directory, self.name.topic_partition)
        self._remove_half_made()
        manifest = self._manifest if self._manifest and self._confirm_topic(self._manifest) else None
        return Log.open(
            self._files,
            self._path,
            self.name.topic_partition,
            self._config,
            now_ms=self._now_ms,
            recovery_point=self._recovery_point,
            log_start_offset=self._log_start_offset if manifest is None else manifest.start_offset,
            clean_shutdown=self.directory.had_clean_shutdown,
            is_parent_synced=self._is_old,
            topic_id=self._topic_id,
            open_segments=settings.open_segments,
            space=self.directory.space,
            randrange=settings.randrange,
            max_transaction_timeout_ms=settings.max_transaction_timeout_ms,
            manifest=manifest or LogManifest(),
            check_budget=self.directory.check_budget,
        )

    def _confirm_topic(self, manifest: LogManifest) -> bool:
        """Returns whether `manifest`, the log's saved segment list, has the same topic id as the log's folder.

        If the folder's topic id is missing or damaged and the manifest lists any segments, this restores the id from
        the manifest and returns True.
        """
        found, expected = None, manifest.topic_id
        with suppress(CorruptLogError):
            found = ensure_topic_id(self._files, self._path, None)
        if expected is None or self.name.kind is not DirectoryKind.LOG:
            return False
        if found is None and manifest.segments:
            logger.warning("%s: restoring the topic id, which is missing or damaged", self._path)
            self._files.write_atomically(topic_id_path(self._path), checkpoints.encode_partition_metadata(expected))
            return True
        return found == expected

    def _remove_half_made(self) -> None:
        """Removes the log's folder if it was left behind by a failed attempt to create a log. An attempt can fail on a
        full disk, for example.

        That attempt may have been for this topic, or for an earlier topic of the same name. A folder with records or
        with a user's files is not removed.
        """
        if self._topic_id is None or not self._files.is_dir(self._path):
            return
        names = self._files.list_dir(self._path)
        if not foreign_names(names) and not any(
            LOG in name and self._files.file_size(f"{self._path}/{name}") for name in names
        ):
            remove_log_folder(self._files, self._path)


def check_name_is_free(files: Files, directory: LogDirectory, topic_partition: TopicPartition) -> None:
    """Raises ForeignFolderError if the path for the partition's log is taken by a folder of unrelated files."""
    path = directory.file(log_name(topic_partition))
    if (why := describe_foreign(files, path)) is not None:
        raise ForeignFolderError(directory.path, path, why)


class CloseJob:
    """Flushes and closes one log."""

    def __init__(self, log: Log, now_ms: int) -> None:
        self.log = log
        self.failure: StorageError | None = None
        self._now_ms = now_ms

    def run(self) -> None:
        try:
            self.log.close(self._now_ms)
        except StorageError as e:
            self.failure = e


class TreeRemoval:
    """A job that removes the folder of a deleted log. Files that do not belong to the log are left in place."""

    def __init__(self, files: Files, path: str) -> None:
        self._files = files
        self.path = path
        self.foreign: str | None = None
        """A description of the files in the folder that do not belong to the log. Such files prevent the folder's
        removal. None if the folder was removed.
        """

    def __call__(self) -> None:
        try:
            if not remove_log_folder(self._files, self.path):
                self.foreign = describe_foreign(self._files, self.path)
        except OSError as e:
            raise storage_error(posixpath.dirname(self.path), e, f"removing {self.path}") from e


class FilesRemoval:
    def __init__(self, files: Files, log: Log, paths: list[str]) -> None:
        self._files = files
        self.log = log
        self._paths = paths

    def __call__(self) -> None:
        try:
            remove_files(self._files, self._paths)
        except OSError as e:
            raise storage_error(self.log.log_dir, e, f"removing {self._paths[0]}") from e
