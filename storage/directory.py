"""The log manager: a node's log directories, with their logs, locks, checkpoints and failure handling.

A log directory contains:

    <topic>-<partition>/                  a log; directory_names.py describes the other folder names
    meta.properties                       the ids of the cluster, the node and the directory
    .lock                                 keeps other processes from using the directory
    .kafka_cleanshutdown                  the clean shutdown marker
    .reserve                              a placeholder that shrinks when the disk is full; see disk_space.py
    barnabas.journal/                     the latest synced batches of all logs, until a clean stop; see journal/
    barnabas-segments                     the list of each log's segments; see manifest.py
    <kind>-offset-checkpoint              the checkpoints: recovery-point, log-start, replication and cleaner

A folder counts as a log only if it contains a log's files; see log_folders.py.

`LogDirectories` maps partitions to logs across all directories, except for the metadata log. It starts no threads, and
returns any blocking work to the caller as a job. The caller runs the job on an executor, and then hands the job back on
the thread that owns `LogDirectories`.

CheckpointJob and LoadJob write a directory's checkpoints, and must run in the order of their creation. So each
directory has its own queue (lane) in the executor.

Recovery trusts the checkpoints, so a checkpoint on disk must never be ahead of its log. A checkpoint is therefore
rewritten at two moments:

- before a log is truncated below the checkpointed offset (`checkpoint_before_truncation`);
- before a log is created under the name of an earlier one (`begin_create`).

A directory that fails goes offline with all its logs; the others continue. Kafka's counterpart: LogManager; KIP-112,
KIP-858.
"""

from __future__ import annotations

import errno
import logging
import os
import posixpath
from collections.abc import Callable, Container, Generator, Iterable, Mapping, Sequence
from contextlib import suppress
from types import MappingProxyType
from typing import Final

from common.calls import CallTogether, call_in_turn
from protocol.constants import NO_EPOCH
from protocol.errors import ApiError, DecodeError, StorageError
from protocol.extensions.files import KEPT_JOURNAL_PREFIX, LEFTOVER_PREFIX, NEEDED_FEATURE_PREFIX
from protocol.ids import METADATA_TOPIC_NAME, TopicPartition, Uuid, uuid_to_string
from storage import checkpoints
from storage.damage.unreadable import read_whole_file
from storage.directory_jobs import (
    CheckpointJob,
    CloseJob,
    FilesRemoval,
    HighWatermarksJob,
    LoadJob,
    LogDirectory,
    LogSettings,
    TreeRemoval,
    check_name_is_free,
)
from storage.directory_names import (
    DirectoryKind,
    DirectoryName,
    are_of_two_topics,
    log_name,
    marked_name,
    parse_name,
)
from storage.disk_space import DiskSpace
from storage.failures import (
    CorruptLogError,
    ForeignFolderError,
    TransientStorageError,
    UnrecoveredLogError,
    explain,
    storage_error,
)
from storage.files import Files, make_dirs_durably
from storage.identity import DirectoryError, read_meta_properties, verify_identity, write_meta_properties
from storage.journal.folder import remove_folder
from storage.journal.guard import GuardedDirectory, JournalGuard
from storage.journal.live_paths import LivePaths
from storage.journal.replay import replay_journal
from storage.log import Deletion, Log
from storage.log_config import LogConfig
from storage.log_folders import describe_foreign, has_log_files, remove_log_folder, return_foreign_files
from storage.log_setup import topic_id_path
from storage.manifest import is_shutdown_marker_outdated, read_manifest, write_manifest
from storage.open_segments import OpenSegments
from storage.rewrite import choose_check_budget
from storage.segment import revoke_files

__all__ = [
    "CheckpointJob",
    "CloseJob",
    "DirectoryError",
    "LoadJob",
    "LogDirectories",
    "LogDirectory",
    "LogSettings",
]

_LOGS_AT_ONCE: Final = 64

logger = logging.getLogger(__name__)


class LogDirectories:
    """Manages all log directories of a node, and the logs in them.

    To start, call `open` and `begin_load`, run the returned jobs, pass each to `loaded`, and finally call `end_load`.
    """

    def __init__(
        self,
        files: Files,
        paths: Sequence[str],
        *,
        settings: LogSettings | None = None,
        spaces: Mapping[str, DiskSpace] = MappingProxyType({}),
        new_uuid: Callable[[], Uuid],
        guard: JournalGuard | None = None,
        live_paths: LivePaths | None = None,
    ) -> None:
        """Creates the manager without opening the directories.

        `spaces` maps the path of each directory that reserves disk space to its `DiskSpace`. Only a manager with a
        `guard` can get new journals, and `files` should then check `live_paths`.
        """
        self._files = files
        self._guard = guard
        self.live_paths = LivePaths() if live_paths is None else live_paths
        self._settings = LogSettings(OpenSegments()) if settings is None else settings
        self._new_uuid = new_uuid
        self.directories = {
            path: LogDirectory(path, spaces.get(path) or DiskSpace(files, path))
            for path in map(posixpath.normpath, paths)
        }
        if len(self.directories) < len(paths):
            raise DirectoryError(f"a directory is listed twice in log.dirs: {', '.join(paths)}")
        self.logs: dict[TopicPartition, Log] = {}
        self.future_logs: dict[TopicPartition, Log] = {}
        self.duplicate_logs: list[Log] = []
        """Logs that have the same name as another log, but a different topic id. This happens if a topic was deleted
        and recreated while a directory was offline. The cluster metadata will later show which of the two logs is
        current.
        """
        self.stray_directories: list[str] = []
        self.leftover_files: list[str] = []
        """The current paths of the stale segment files that were moved out of their logs' folders.

        For example, an operator copies a log with `rsync`, and retention then deletes a segment of the original. After
        a second `rsync` without `--delete`, the copy still has that stale segment. See damage/leftover_segments.py.
        """
        self.kept_journals: list[str] = []
        """The paths of the files that say why a damaged or stale journal was kept beside them."""
        self.foreign_folders: dict[str, str] = {}
        """Folders that are named like a partition but hold a user's files. Maps each path to the reason why the folder
        does not look like a log.
        """
        self.cordoned: frozenset[str] = frozenset()
        """The paths of the cordoned directories (KIP-1066). A new log is placed in a cordoned directory only if no
        other directory is available.
        """
        self.are_strays_logs = False
        """Whether the folder of a stray log is named `...-stray-0` instead of `...-stray`.

        Kafka before 3.7 fails to start if it finds a `...-stray` folder. A `...-stray-0` folder is harmless, because
        those versions load it as partition 0 of an unknown topic.
        """
        self.corrupt: dict[TopicPartition, CorruptLogError] = {}
        """The partitions whose log could not be opened, with the error. Their log directories stay online."""
        self.damaged: list[TopicPartition] = []
        """The partitions whose logs had damaged or missing records when they were loaded. A partition is removed from
        this list when its repair begins.
        """
        self.on_suspicion: Callable[[TopicPartition, int], None] | None = None
        """Called when a segment is suspected of damage, with the partition and the segment's base offset.

        The call may come from any thread.
        """
        self._to_remove: list[Deletion] = []
        """The folders that still have to be removed from the disk, because their logs were deleted."""

    # directories

    @property
    def files(self) -> Files:
        return self._files

    def open(self, call_together: CallTogether = call_in_turn) -> None:
        """Creates, reads and locks the log directories, and replays their journals.

        Raises DirectoryError if another process has locked a directory, if one needs a later release, or if no
        directory is usable.
        """
        for directory in self.directories.values():
            try:
                self._open_directory(directory)
                had_journal = replay_journal(self._files, directory.space, call_together) is not None
                self._remove_from_guard(directory, had_journal=had_journal)
            except DirectoryError:
                self.release_locks()
                raise
            except BlockingIOError as e:
                self.release_locks()
                raise DirectoryError(
                    f"{directory.path} is in use: {e.strerror}. Give each node a directory of its own, with --data DIR "
                    "or log.dirs"
                ) from None
            except OSError as e:
                self._take_offline(directory, StorageError(directory.path, f"opening it: {explain(e, directory.path)}"))
            except DecodeError as e:
                self._take_offline(directory, StorageError(directory.path, f"opening it: {e}"))
        self._check_any_online()

    def _open_directory(self, directory: LogDirectory) -> None:
        files, path = self._files, directory.path
        if not files.is_dir(path):
            make_dirs_durably(files, path)
        directory.lock = files.lock(directory.file(checkpoints.LOCK))
        directory.meta_properties = read_meta_properties(files, path)
        self._refuse_later_features(directory)
        self._remove_stale_marker(directory)

    def _refuse_later_features(self, directory: LogDirectory) -> None:
        for name in self._files.list_dir(directory.path):
            path = directory.file(name)
            if name.startswith(NEEDED_FEATURE_PREFIX) and parse_name(name) is None and self._files.is_dir(path):
                raise DirectoryError(
                    f"{directory.path} needs a later release of Barnabas, which has left the folder {name!a}. Start "
                    "that release again, and see its manual on going back. Deleting the folder could lose records"
                )

    def add_to_guard(self, directory: LogDirectory) -> None:
        """Keeps older releases from starting, before the directory gets a journal. Raises OSError."""
        assert self._guard is not None and directory.id is not None
        self._guard.add(GuardedDirectory(uuid_to_string(directory.id), directory.path))

    def _remove_from_guard(self, directory: LogDirectory, *, had_journal: bool) -> None:
        """Notes that the directory has no journal any more. Its path alone would not show that, because the directory
        that the guard means may be on a disk that is not mounted.
        """
        if self._guard is None:
            return
        own_id = None if directory.id is None else uuid_to_string(directory.id)
        try:
            self._guard.remove(lambda each: each.id == own_id or (had_journal and each.path == directory.path))
        except OSError as e:
            logger.warning("the guard of the journal in %s cannot be removed: %s", directory.path, e)

    def _remove_stale_marker(self, directory: LogDirectory) -> None:
        """Removes an outdated clean shutdown marker, with which the node would wrongly skip log recovery."""
        marker = directory.file(checkpoints.CLEAN_SHUTDOWN)
        if self._files.exists(marker) and is_shutdown_marker_outdated(self._files, directory.path):
            logger.warning("%s is older than the logs; ignoring it and running log recovery", marker)
            self._files.remove(marker)

    def _check_any_online(self) -> None:
        if not self.online:
            reasons = "; ".join(str(directory.failure) for directory in self.directories.values())
            raise DirectoryError(f"no log directory is usable: {reasons}")

    @property
    def online(self) -> list[LogDirectory]:
        return [directory for directory in self.directories.values() if directory.is_online]

    @property
    def offline(self) -> list[LogDirectory]:
        return [directory for directory in self.directories.values() if not directory.is_online]

    def verify_identity(self, cluster_id: str | None, node_id: int) -> str:
        """Checks that every online directory was formatted for this node and cluster, and returns the cluster id.

        If `cluster_id` is None, the directories only have to agree with each other. Raises DirectoryError if the check
        fails.
        """
        found = {directory.path: directory.meta_properties for directory in self.online}
        return verify_identity(found, cluster_id, node_id)

    def ensure_ids(self) -> None:
        """Assigns a directory id to each log directory that lacks one.

        Directories that were formatted before KIP-858 have no id. Call `verify_identity` first.
        """
        for directory in self.online:
            properties = directory.meta_properties
            if properties is None or properties.directory_id is not None:
                continue
            properties = properties._replace(directory_id=self._new_uuid())
            try:
                write_meta_properties(self._files, directory.path, properties)
            except OSError as e:
                self._take_offline(directory, storage_error(directory.path, e, "writing meta.properties"))
                continue
            directory.meta_properties = properties
        self._check_any_online()

    def by_id(self, directory_id: Uuid) -> LogDirectory | None:
        return next((directory for directory in self.online if directory.id == directory_id), None)

    def of(self, log: Log) -> LogDirectory:
        return self.directories[log.log_dir]

    def disk_usage(self, path: str) -> tuple[int, int]:
        """Returns the total and the free bytes of a log directory's volume.

        While the directory counts as full and rejects writes, the free bytes are reported as 0. This may block on the
        disk.
        """
        space = self.directories[path].space
        total, free = space.measure()
        return total, 0 if space.is_full else free

    def release_locks(self) -> None:
        for directory in self.directories.values():
            if directory.lock is not None:
                directory.lock.release()
                directory.lock = None

    # failing

    def fail(self, path: str, failure: StorageError) -> list[TopicPartition]:
        """Takes the log directory at `path` offline, and returns the partitions that were in it.

        Raises DirectoryError if no other directory is online.
        """
        directory = self.directories[path]
        if not directory.is_online:
            return []
        self._take_offline(directory, failure)
        lost = []
        for logs in (self.logs, self.future_logs):
            for topic_partition, log in list(logs.items()):
                if log.log_dir == path:
                    del logs[topic_partition]
                    log.close_files()
                    log.fail(failure)
                    lost.append(topic_partition)
        for log in [each for each in self.duplicate_logs if each.log_dir == path]:
            self.duplicate_logs.remove(log)
            log.close_files()
        self._check_any_online()
        return lost

    def _take_offline(self, directory: LogDirectory, failure: StorageError) -> None:
        logger.error("taking %s offline: %s", directory.path, failure)
        directory.failure = failure
        if directory.lock is not None:
            directory.lock.release()
            directory.lock = None

    # loading

    def broker_epoch_at_clean_shutdown(self) -> int | None:
        """Returns the broker epoch of the last clean shutdown (KIP-966).

        Returns None if any log directory is offline, lacks the clean shutdown marker, or has a different epoch than the
        others.
        """
        epochs = set()
        for directory in self.directories.values():
            if not directory.is_online:
                return None
            try:
                data = self._files.read_bytes(directory.file(checkpoints.CLEAN_SHUTDOWN))
            except OSError:
                return None
            epochs.add(checkpoints.decode_clean_shutdown(data))
        return epochs.pop() if len(epochs) == 1 else None

    def begin_load(self, config_of: Callable[[str], LogConfig], now_ms: int) -> list[LoadJob]:
        """Returns the jobs that open the logs at startup. The jobs may run in any order.

        This method itself lists the log directories, and reads their checkpoints and other small files.
        """
        jobs = []
        for directory in self.online:
            try:
                jobs += self._begin_load_directory(directory, config_of, now_ms)
            except OSError as e:
                self._take_offline(directory, storage_error(directory.path, e, "reading it"))
        self._check_any_online()
        return jobs

    def _begin_load_directory(
        self, directory: LogDirectory, config_of: Callable[[str], LogConfig], now_ms: int
    ) -> list[LoadJob]:
        files = self._files
        marker = directory.file(checkpoints.CLEAN_SHUTDOWN)
        directory.had_clean_shutdown = files.exists(marker)
        if directory.had_clean_shutdown:
            # The mark goes before the first log is touched: a crash from now on is an unclean shutdown (KAFKA-10471).
            files.remove(marker)
        files.sync_dir(directory.path)
        directory.check_budget = choose_check_budget(files, directory.path)
        directory.recovery_points = self._read_offsets(directory, checkpoints.RECOVERY_POINT_CHECKPOINT)
        directory.log_start_offsets = self._read_offsets(directory, checkpoints.LOG_START_OFFSET_CHECKPOINT)
        directory.first_dirty_offsets = self._read_offsets(directory, checkpoints.CLEANER_OFFSET_CHECKPOINT)
        directory.written_first_dirty_offsets = dict(directory.first_dirty_offsets)
        if files.is_dir(high_watermarks := directory.file(checkpoints.REPLICATION_OFFSET_CHECKPOINT)):
            # The file is read much later, and the error would then end a node that serves already.
            raise IsADirectoryError(errno.EISDIR, os.strerror(errno.EISDIR), high_watermarks)
        self._load_manifest(directory)
        jobs = []
        for entry in files.list_dir(directory.path):
            path = directory.file(entry)
            if "-" not in entry or not files.is_dir(path):
                continue
            name = parse_name(entry)
            if name is None:
                logger.warning("ignoring %s: not a partition directory", path)
            elif name.topic_partition.topic == METADATA_TOPIC_NAME:
                continue
            elif name.kind is DirectoryKind.DELETE:
                self._to_remove.append(Deletion([path], now_ms, []))
            elif name.kind is DirectoryKind.STRAY:
                self.stray_directories.append(path)
            elif self._is_log(directory, name, path):
                directory.logs_count += 1
                config = config_of(name.topic_partition.topic)
                jobs.append(LoadJob(files, directory, name, path, config, self._settings, now_ms=now_ms, is_old=True))
        there = {job.name.topic_partition for job in jobs}
        known = {*directory.recovery_points, *directory.log_start_offsets, *directory.first_dirty_offsets}
        for topic_partition in known - there:
            # After a crash, the checkpoint may still name a log that the node itself has deleted.
            if directory.had_clean_shutdown and (end_offset := directory.recovery_points.get(topic_partition)):
                directory.missing[topic_partition] = end_offset, directory.log_start_offsets.get(topic_partition)
            elif end_offset := directory.recovery_points.get(topic_partition):
                directory.missing_after_crash[topic_partition] = end_offset
            directory.log_is_gone(topic_partition)
        return jobs

    def _load_manifest(self, directory: LogDirectory) -> None:
        """Reads the directory's saved list of segments (the manifest).

        The node may have crashed while it was deleting segments. Those segments are dropped from the list, so that they
        do not seem lost.

        Such segments are recognized by their `.deleted` files. Loading the logs removes those files, so call this
        method before loading.
        """
        epoch, stored = read_manifest(self._files, directory.path)
        is_current = epoch != NO_EPOCH and epoch == directory.broker_epoch
        for name, manifest in stored.items() if is_current else ():
            with suppress(FileNotFoundError, NotADirectoryError):
                names = set(self._files.list_dir(directory.file(log_name(name))))
                directory.manifests[name] = (
                    manifest if directory.had_clean_shutdown else manifest.without_deleted(names)
                )
        if directory.manifests != stored:
            write_manifest(self._files, directory.path, epoch, directory.manifests)

    def set_broker_epoch(self, broker_epoch: int) -> None:
        """Sets the broker epoch for reading and writing manifests. A manifest is a directory's saved list of segments.

        Each manifest is written with this epoch. When the logs are loaded, a manifest with any other epoch is ignored.
        So before loading the logs, pass the epoch of the node's last run. Once the broker has registered, pass the new
        epoch.
        """
        for directory in self.directories.values():
            directory.changes += directory.broker_epoch != broker_epoch and bool(directory.manifests)
            directory.broker_epoch = broker_epoch

    def _is_log(self, directory: LogDirectory, name: DirectoryName, path: str) -> bool:
        is_listed = name.kind is DirectoryKind.FUTURE or name.topic_partition in directory.recovery_points
        try:
            return has_log_files(self._files.list_dir(path)) or (not self._note_if_foreign(path) and is_listed)
        except PermissionError as e:
            if is_listed:
                raise
            # It may be a log, whose only copy must not be replaced by an empty one.
            self.corrupt[name.topic_partition] = CorruptLogError(path, explain(e, path))
            logger.warning("%s is ignored: %s", path, explain(e, path))
            return False

    def _note_if_foreign(self, path: str) -> bool:
        why = describe_foreign(self._files, path)
        if why is not None:
            self.foreign_folders[path] = why
        return why is not None

    def find_resolved(self, paths: Iterable[str]) -> set[str]:
        """Returns the folders among `paths` that no longer exist or are empty, and so need not be reported any more.

        `paths` are folders that the node reports to the operator: stray logs, and folders that are named like a
        partition but hold a user's files. This blocks on the disk.
        """
        resolved = set()
        for path in paths:
            with suppress(OSError):
                if not self._files.is_dir(path) or not self._files.list_dir(path):
                    resolved.add(path)
        return resolved

    def forget_folders(self, paths: Container[str]) -> None:
        self.foreign_folders = {path: why for path, why in self.foreign_folders.items() if path not in paths}
        self.stray_directories = [path for path in self.stray_directories if path not in paths]

    def _read_offsets(self, directory: LogDirectory, name: str) -> dict[TopicPartition, int]:
        try:
            return checkpoints.decode_offsets(read_whole_file(self._files, directory.file(name)))
        except FileNotFoundError:
            return {}
        except DecodeError as e:
            # Without the file recovery looks at everything, and logs start with their first segment.
            logger.warning("%s: ignoring %s: %s", directory.path, name, e)
            return {}

    def loaded(self, job: LoadJob) -> Log | None:
        """Registers the log that a finished `LoadJob` has opened, and returns it. Returns None if the log could not be
        opened, or if its directory has failed.

        Raises DirectoryError if the node must not start: a partition has two logs, no file descriptors are left, or the
        disk is full.
        """
        topic_partition, directory = job.name.topic_partition, job.directory
        if job.log is None:
            directory.logs_count -= 1
            self._not_loaded(topic_partition, directory, job.failure)
            return None
        if not directory.is_online:
            job.log.close_files()
            return None
        logs = self.future_logs if job.name.kind is DirectoryKind.FUTURE else self.logs
        other = logs.get(topic_partition)
        if other is None:
            logs[topic_partition] = job.log
        elif logs is self.logs and are_of_two_topics(other.topic_id, job.log.topic_id):
            self.duplicate_logs.append(job.log)
        else:
            raise DirectoryError(
                f"{topic_partition} has two logs, {other.directory} and {job.log.directory}; remove one of them, "
                "preferably the one in a directory that failed recently"
            )
        directory.note(job.log)
        job.log.set_suspicion_listener(self.on_suspicion)
        if job.log.needs_repair:
            self.damaged.append(topic_partition)
        self.foreign_folders.pop(job.log.directory, None)
        return job.log

    def _not_loaded(
        self, topic_partition: TopicPartition, directory: LogDirectory, failure: StorageError | ApiError | None
    ) -> None:
        assert failure is not None, f"the job for {topic_partition} did not run"
        if isinstance(failure, ForeignFolderError):
            self.foreign_folders[failure.path] = failure.why
        elif isinstance(failure, CorruptLogError):
            logger.error("%s cannot be opened: %s", topic_partition, failure)
            self.corrupt[topic_partition] = failure
            directory.has_unrecovered_log |= isinstance(failure, UnrecoveredLogError)
        elif isinstance(failure, TransientStorageError):
            if not directory.is_loaded:
                raise DirectoryError(f"{topic_partition} cannot be opened: {failure}")
            logger.debug("%s cannot be created: %s", topic_partition, failure)  # The caller logs it, and tries again.
        elif isinstance(failure, StorageError):
            if directory.is_online:
                self.fail(directory.path, failure)
        elif directory.is_loaded:
            raise failure
        else:
            self._not_loaded(topic_partition, directory, CorruptLogError(directory.path, str(failure)))

    def end_load(self) -> None:
        """Finishes loading. Call this after passing every job from `begin_load` to `loaded`."""
        for directory in self.online:
            directory.is_loaded = True

    def find_leftover_files(self) -> None:
        """Updates `leftover_files` and `kept_journals`. This blocks on the disk."""
        found: list[str] = []
        journals: list[str] = []
        for directory in self.online:
            with suppress(OSError):  # The logs report the disk's trouble.
                names = self._files.list_dir(directory.path)
                found += (directory.file(each) for each in names if each.startswith(LEFTOVER_PREFIX))
                journals += (directory.file(each) for each in names if each.startswith(KEPT_JOURNAL_PREFIX))
        self.leftover_files = [each for each in found if not self._files.is_dir(each)]
        self.kept_journals = [each for each in journals if each.endswith(".txt")]

    def load(self, config_of: Callable[[str], LogConfig], now_ms: int) -> None:
        """Loads all logs synchronously."""
        for job in self.begin_load(config_of, now_ms):
            job.run()
            self.loaded(job)
        self.end_load()

    # logs

    def log(self, topic_partition: TopicPartition) -> Log | None:
        return self.logs.get(topic_partition)

    def all_logs(self) -> list[Log]:
        return [*self.logs.values(), *self.future_logs.values(), *self.duplicate_logs]

    def begin_create(
        self,
        topic_partition: TopicPartition,
        topic_id: Uuid,
        config: LogConfig,
        now_ms: int,
        *,
        directory: LogDirectory | None = None,
        is_future: bool = False,
    ) -> LoadJob:
        """Returns a job that creates an empty log, by default in the directory with the fewest logs.

        Pass the job to `loaded` once it has run.
        """
        assert topic_partition not in (self.future_logs if is_future else self.logs), topic_partition
        if topic_partition in self.corrupt:
            raise self.corrupt[topic_partition]
        if directory is None:
            open_ones = [each for each in self.online if each.path not in self.cordoned] or self.online
            open_ones = [each for each in open_ones if not each.space.is_full] or open_ones
            entry = log_name(topic_partition)
            directory = min(open_ones, key=lambda each: (each.file(entry) in self.foreign_folders, each.logs_count))
        directory.logs_count += 1
        checkpoint = None
        if topic_partition in directory.gone or directory.is_checkpoint_due:
            # The checkpoints may still speak of an older log with this name.
            checkpoint = self._checkpoint(directory)
        name = DirectoryName(topic_partition, DirectoryKind.FUTURE if is_future else DirectoryKind.LOG)
        entry = marked_name(topic_partition, name.kind, self._new_uuid()) if is_future else log_name(topic_partition)
        return LoadJob(
            self._files,
            directory,
            name,
            directory.file(entry),
            config,
            self._settings,
            now_ms=now_ms,
            topic_id=topic_id,
            checkpoint=checkpoint,
        )

    def create(self, topic_partition: TopicPartition, topic_id: Uuid, config: LogConfig, now_ms: int) -> Log:
        """Creates a log synchronously. Raises StorageError on failure."""
        job = self.begin_create(topic_partition, topic_id, config, now_ms)
        job.run()
        failure = job.failure
        log = self.loaded(job)
        if log is None:
            assert failure is not None
            raise failure
        return log

    def delete(self, topic_partition: TopicPartition, now_ms: int, *, is_future: bool = False) -> LogDirectory | None:
        """Renames a log's folder for later removal by `take_deletions`, and returns the log directory that held it.

        The directory's checkpoints still list the log, so the caller must rewrite them. One rewrite is enough for many
        deleted logs.

        If the log is not found and all directories are online, the result is None. If a directory is offline, the log
        could be there, so StorageError is raised instead.
        """
        return self._set_aside(topic_partition, DirectoryKind.DELETE, now_ms, is_future)

    def mark_stray(
        self, topic_partition: TopicPartition, now_ms: int, *, is_future: bool = False
    ) -> LogDirectory | None:
        """Renames a log as stray, because its partition is not assigned to this broker.

        Returns the log directory that held the log, or None if there is no such log. The caller must rewrite that
        directory's checkpoints.
        """
        return self._set_aside(topic_partition, DirectoryKind.STRAY, now_ms, is_future)

    def _set_aside(
        self, topic_partition: TopicPartition, kind: DirectoryKind, now_ms: int, is_future: bool
    ) -> LogDirectory | None:
        logs = self.future_logs if is_future else self.logs
        log = logs.pop(topic_partition, None)
        if log is None:
            if self.offline:
                path = self.offline[0].path
                raise StorageError(path, f"{topic_partition} may be in this directory, which is offline")
            return None
        return self._rename_aside(log, kind, now_ms)

    def take_duplicate_log(self, topic_partition: TopicPartition, topic_id: Uuid) -> None:
        """Looks in `duplicate_logs` for a log with this partition and topic id, and makes that log the current log. The
        former current log moves to `duplicate_logs`. Does nothing if there is no match."""
        for log in self.duplicate_logs:
            if log.topic_partition == topic_partition and log.topic_id == topic_id:
                self.duplicate_logs.remove(log)
                if (other := self.logs.get(topic_partition)) is not None:
                    self.duplicate_logs.append(other)
                self.logs[topic_partition] = log
                return

    def mark_duplicate_stray(self, now_ms: int) -> LogDirectory:
        """Removes the last log from `duplicate_logs`, and renames that log's folder as stray.

        Returns the log directory that holds the folder.
        """
        return self._rename_aside(self.duplicate_logs.pop(), DirectoryKind.STRAY, now_ms)

    def _rename_aside(self, log: Log, kind: DirectoryKind, now_ms: int) -> LogDirectory:
        topic_partition, directory = log.topic_partition, self.of(log)
        name = marked_name(topic_partition, kind, self._new_uuid(), are_strays_logs=self.are_strays_logs)
        path = directory.file(name)
        delay_ms = log.config.file_delete_delay_ms
        open_files = log.close_files()
        if log.topic_id is None:
            # A power failure may have torn this file. Apache Kafka reads it in stray folders too, and would not start.
            with suppress(OSError):
                self._files.remove(topic_id_path(log.directory))
                self._files.sync_dir(log.directory)
        self._rename(log, log.directory, path)
        original = log.directory
        log.moved_to(path)
        self._return_foreign_files(path, original)
        directory.logs_count -= 1
        if kind is DirectoryKind.STRAY:
            self.stray_directories.append(path)
        else:
            self._to_remove.append(Deletion([path], now_ms + delay_ms, open_files))
        directory.log_is_gone(topic_partition)
        return directory

    def _return_foreign_files(self, renamed: str, original: str) -> None:
        if return_foreign_files(self._files, renamed, original):
            with suppress(OSError):  # The next start reports the folder.
                self._note_if_foreign(original)

    def free_name(self, future: Log) -> None:
        """Makes sure that a future log (KIP-113) can be renamed to `<topic>-<partition>` in its log directory. That
        rename is the last step of moving a partition between log directories.

        An empty folder with that name is removed. Raises ForeignFolderError if the folder holds a user's files.
        """
        directory = self.of(future)
        path = directory.file(log_name(future.topic_partition))
        try:
            check_name_is_free(self._files, directory, future.topic_partition)
            if self._files.is_dir(path) and not has_log_files(self._files.list_dir(path)):
                remove_log_folder(self._files, path)
        except ForeignFolderError as error:
            self.foreign_folders[path] = error.why
            raise
        except OSError as e:
            raise storage_error(directory.path, e, f"reading {path}") from e

    def rename_for_future(self, topic_partition: TopicPartition) -> Callable[[], None]:
        """Begins to replace a partition's log with its future log (KIP-113), once the future log has caught up. This
        first step renames the current log's folder to `...-delete`.

        The renamed log stays readable, but must not be appended to. Returns a job that syncs the rename. Afterwards
        call `replace_with_future`, or `keep_current` to undo the rename. A crash at any point leaves exactly one
        complete log for the partition.
        """
        current, future = self.logs[topic_partition], self.future_logs[topic_partition]
        self.free_name(future)
        future.update_high_watermark(current.high_watermark)
        # A log is not compacted while it is copied.
        future.set_first_dirty_offset(current.first_dirty_offset)
        # A future log has no manifest, so it forgets its gaps if the node restarts during the move.
        future.producer_state.note_gap(max(current.producer_state.gap_end, current.first_dirty_offset or 0))
        future.producer_state.remove_others(current.producer_state.producers, current.log_end_offset)
        if current.replay_offset is None:
            future.producer_state.confirm_sequences(current.producer_state.list_certain_sequences())
        path = self.of(current).file(marked_name(topic_partition, DirectoryKind.DELETE, self._new_uuid()))
        self._rename(current, current.directory, path)
        current.moved_to(path)
        return lambda: self._sync_names(current.log_dir)

    def keep_current(self, current: Log) -> None:
        """Undoes `rename_for_future`, unless the log was deleted meanwhile."""
        if self.logs.get(current.topic_partition) is current:
            path = self.of(current).file(log_name(current.topic_partition))
            self._rename(current, current.directory, path)
            current.moved_to(path)

    def replace_with_future(self, topic_partition: TopicPartition, now_ms: int) -> list[CheckpointJob]:
        """Replaces a partition's log with its future log, and deletes the old log. Call `rename_for_future` first.

        Returns the checkpoint jobs that the caller must run. If this raises StorageError, nothing has changed.
        """
        future, current = self.future_logs[topic_partition], self.logs.get(topic_partition)
        path = self.of(future).file(log_name(topic_partition))
        self._rename(future, future.directory, path)
        future.moved_to(path)
        del self.future_logs[topic_partition]
        self.logs[topic_partition] = future
        changed = {self.of(future): None}
        if current is not None:
            open_files = current.close_files()
            self._return_foreign_files(current.directory, self.of(current).file(log_name(topic_partition)))
            self.of(current).logs_count -= 1
            self.of(current).log_is_gone(topic_partition)
            due_ms = now_ms + current.config.file_delete_delay_ms
            self._to_remove.append(Deletion([current.directory], due_ms, open_files))
            changed[self.of(current)] = None
        self.note(future)
        if future.needs_repair:
            self.damaged.append(topic_partition)
        return [self._checkpoint(directory) for directory in changed]

    def begin_copy(self, log: Log, now_ms: int) -> Callable[[], Log]:
        """Begins to replace `log` with a fresh copy from another replica.

        Returns a job that creates the copy as an empty log. The caller fills the copy, and then calls `adopt_copy` or
        `discard_copy`. Until that call, no checkpoint lists the copy, and a restart deletes the copy.
        """
        directory = self.of(log)
        path = directory.file(marked_name(log.topic_partition, DirectoryKind.DELETE, self._new_uuid()))

        def create() -> Log:
            copy = Log.open(
                self._files,
                path,
                log.topic_partition,
                log.config,
                now_ms=now_ms,
                topic_id=log.topic_id,
                space=directory.space,
                **self._settings._asdict(),
            )
            copy.set_first_dirty_offset(0)  # Its gaps come from compaction, even if the topic is no longer compacted.
            return copy

        return create

    def adopt_copy(self, copy: Log) -> Callable[[], None]:
        """Replaces a partition's log with the copy from `begin_copy`, by renaming the copy's folder. The original log
        must be marked as stray first.

        Returns a job that syncs the rename.
        """
        name = copy.topic_partition
        directory = self.of(copy)
        assert name not in self.logs, name
        if directory.failure is not None:
            raise directory.failure
        path = directory.file(log_name(name))
        if self.foreign_folders.pop(path, None) is not None:
            return_foreign_files(self._files, path, copy.directory)  # They come back with the copy.
        self.free_name(copy)
        self._rename(copy, copy.directory, path)
        copy.moved_to(path)
        copy.set_suspicion_listener(self.on_suspicion)
        self.logs[name] = copy
        directory.logs_count += 1
        directory.note(copy)
        return lambda: self._sync_names(directory.path)

    def discard_copy(self, copy: Log, now_ms: int) -> None:
        """Schedules the deletion of a log from `begin_copy`, unless `adopt_copy` has put it into use."""
        if copy.directory.endswith(DirectoryKind.DELETE.value):
            self._to_remove.append(Deletion([copy.directory], now_ms, copy.close_files()))

    def delete_stray(self, log: Log, now_ms: int) -> None:
        """Schedules the deletion of a stray log, after `adopt_copy` has replaced that log with a copy."""
        path = self.of(log).file(marked_name(log.topic_partition, DirectoryKind.DELETE, self._new_uuid()))
        self._rename(log, log.directory, path)
        self.forget_folders({log.directory})
        self._to_remove.append(Deletion([path], now_ms + log.config.file_delete_delay_ms, []))

    def _sync_names(self, log_dir: str) -> None:
        try:
            self._files.sync_dir(log_dir)
        except OSError as e:
            raise storage_error(log_dir, e, f"syncing {log_dir}") from e

    def _rename(self, log: Log, old: str, new: str) -> None:
        try:
            self._files.rename(old, new)
        except OSError as e:
            raise storage_error(log.log_dir, e, f"renaming {old}") from e

    def take_deletions(self, now_ms: int) -> Generator[None, None, list[Callable[[], None]]]:
        """Returns the jobs that remove the files and folders whose deletion is due. Run each job on an executor.

        This is a generator, which yields wherever the caller may pause it.
        """
        full = {directory.path for directory in self.online if directory.space.is_low}
        waiting, self._to_remove = self._to_remove, []
        due: list[Deletion] = []
        for each in waiting:
            is_due = each.due_ms <= now_ms or posixpath.dirname(each.paths[0]) in full
            (due if is_due else self._to_remove).append(each)
        revoke_files(file for each in due for file in each.open_files)
        yield
        jobs: list[Callable[[], None]] = [TreeRemoval(self._files, path) for each in due for path in each.paths]
        logs = list(self.logs.values())  # A future log belongs to its move.
        for start in range(0, len(logs), _LOGS_AT_ONCE):
            for log in [each for each in logs[start : start + _LOGS_AT_ONCE] if each.next_deletion_ms is not None]:
                if paths := log.take_deletions(now_ms):
                    jobs.append(FilesRemoval(self._files, log, paths))
                yield
            yield
        return jobs

    # checkpoints

    def note(self, log: Log) -> None:
        """Records the log's recovery point, log start offset and first dirty offset, so that the next checkpoint writes
        them. Does nothing for a deleted or stray log."""
        name = log.topic_partition
        if self.logs.get(name) is log or self.future_logs.get(name) is log:
            self.of(log).note(log)

    def note_all(self) -> None:
        for log in self.all_logs():
            self.of(log).note(log)

    def begin_checkpoint(self, directory: LogDirectory) -> CheckpointJob | None:
        """Returns a job that writes the directory's checkpoints, or None if nothing has changed since the previous job
        was created."""
        if directory.requested_changes == directory.changes and not directory.is_checkpoint_due:
            return None
        return self._checkpoint(directory)

    def checkpoint_before_truncation(self, log: Log, offset: int) -> CheckpointJob | None:
        """Lowers the log's recovery point and first dirty offset in preparation for a truncation to `offset`.

        Returns a job that writes the lowered values to the checkpoints. Run it before `log.truncate_to(offset)`.
        Returns None if the checkpointed values are already low enough.

        All logs of a directory share the checkpoint files, so a job for another log may rewrite the files before the
        truncation. Such a job takes this log's values from memory. This method therefore lowers the values in memory
        too.
        """
        directory = self.of(log)
        point, dirty_from = log.prepare_truncation(offset)
        says_no_more = (
            directory.recovery_points.get(log.topic_partition, 0) <= point
            and directory.first_dirty_offsets.get(log.topic_partition, 0) <= dirty_from
        )
        if says_no_more and not directory.is_checkpoint_due:
            return None
        self.note(log)
        return self._checkpoint(directory)

    def _checkpoint(self, directory: LogDirectory) -> CheckpointJob:
        directory.requested_changes = directory.changes
        return CheckpointJob(self._files, directory)

    def begin_checkpoint_high_watermarks(
        self, directory: LogDirectory, high_watermarks: dict[TopicPartition, int]
    ) -> HighWatermarksJob:
        return HighWatermarksJob(self._files, directory, high_watermarks)

    def read_high_watermarks(self, directory: LogDirectory) -> dict[TopicPartition, int]:
        return self._read_offsets(directory, checkpoints.REPLICATION_OFFSET_CHECKPOINT)

    # stopping

    def begin_close(self, now_ms: int) -> list[CloseJob]:
        """Returns the jobs that close the logs. The jobs may run in any order. Call `end_close` once they have run."""
        return [CloseJob(log, now_ms) for log in self.all_logs()]

    def end_close(self, jobs: Iterable[CloseJob], broker_epoch: int) -> None:
        """Finishes a shutdown.

        In each directory whose logs have all closed without error, this removes the journal, and writes the checkpoints
        and the clean shutdown marker. Finally it releases the locks.
        """
        failed = {job.log.log_dir for job in jobs if job.failure is not None}
        self.note_all()
        self.set_broker_epoch(broker_epoch)
        for directory in self.online:
            if directory.path in failed or not directory.is_loaded:
                continue
            try:
                if directory.may_have_journal:
                    remove_folder(self._files, directory.path)
                    self._remove_from_guard(directory, had_journal=False)
                self._checkpoint(directory).run()
                if directory.has_unrecovered_log:
                    continue
                data = checkpoints.encode_clean_shutdown(broker_epoch)
                marker = directory.file(checkpoints.CLEAN_SHUTDOWN)
                self._files.write_bytes(marker, data, sync=True)
                self._files.sync_dir(directory.path)
            except (OSError, StorageError) as e:
                logger.error("%s was not stopped cleanly: %s", directory.path, e)
        self.release_locks()

    def close(self, now_ms: int, broker_epoch: int = -1) -> None:
        """Closes all logs and log directories synchronously."""
        jobs = self.begin_close(now_ms)
        for job in jobs:
            job.run()
        self.end_close(jobs, broker_epoch)
