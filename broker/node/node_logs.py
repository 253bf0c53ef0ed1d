"""Opens, recovers and closes a node's log directories and their logs.

All of this blocks on disks, so it runs on threads. `storage/directory.py` creates the jobs for these threads.
Counterpart: LogManager.loadLogs and its shutdown.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Sequence
from contextlib import AsyncExitStack
from typing import Final

from broker.environment.environment import Environment
from broker.environment.program import own_program
from broker.environment.time_slicing import group_by, slices
from broker.network.sockets import segment_files_max
from broker.node.formatting import METADATA_DIRECTORY
from config.descriptor_limit import raise_descriptor_limit
from config.node_config import NodeConfig
from protocol.constants import NO_EPOCH
from protocol.errors import StorageError
from protocol.ids import Uuid
from storage.directory import CloseJob, DirectoryError, LoadJob, LogDirectories, LogSettings
from storage.disk_space import DiskSpace
from storage.disk_timer import DiskTimer, with_timers
from storage.failures import CorruptLogError, TransientStorageError
from storage.journal.guard import JournalGuard
from storage.journal.live_paths import LivePaths, with_live_paths
from storage.log_config import LogConfig
from storage.open_segments import OpenSegments
from storage.reserving_files import with_reserves

logger = logging.getLogger("broker.node.node")

LOADED_AT_ONCE: Final = 32
"""The number of logs that are opened or closed in one job on a worker thread."""


class NodeLogs:
    def __init__(self, config: NodeConfig, environment: Environment) -> None:
        self._config = config
        paths = [*(config.log_dirs if config.is_broker else ()), config.metadata_log_dir]
        self.spaces = {path: DiskSpace(environment.files, path, config.barnabas_disk_reserved_bytes) for path in paths}
        self.timers = {path: DiskTimer(path, environment.clock.monotonic) for path in paths}
        live_paths = LivePaths()
        files = with_reserves(with_timers(with_live_paths(environment.files, live_paths), self.timers), self.spaces)
        self.environment = environment = environment._replace(files=files)
        """The environment that all components must use to write to the node's log directories. Its file operations have
        their durations measured, and can use the disks' reserved space.
        """
        self._open_segments = OpenSegments.with_files(segment_files_max(raise_descriptor_limit()), _warn_of_file_limit)
        settings = LogSettings(
            self._open_segments,
            randrange=environment.random.randrange,
            max_transaction_timeout_ms=config.transaction_max_timeout_ms,
        )
        self.directories = LogDirectories(
            files,
            config.log_dirs,
            settings=settings,
            spaces=self.spaces,
            new_uuid=environment.random.uuid,
            guard=JournalGuard(files, config.metadata_log_dir, own_program()),
            live_paths=live_paths,
        )
        self._metadata_directories = self.directories
        """The `LogDirectories` object that manages the metadata log's directory.

        It is the same object as `directories`, unless metadata.log.dir is outside log.dirs.
        """
        self.cluster_id = ""
        self.previous_broker_epoch = NO_EPOCH
        """The broker epoch of the previous run if that run ended with a clean shutdown, and otherwise NO_EPOCH."""
        self.is_loaded = False
        self.close_failure: StorageError | None = None
        self.has_load_failure = False
        """Whether a disk failed while the logs were being loaded, even if loading was then cancelled."""

    async def open(self, down: AsyncExitStack) -> None:
        """Locks the log directories, and reads the cluster id, node id and directory id stored in each.

        `close` unlocks the directories in log.dirs. A metadata directory outside log.dirs is unlocked by a callback,
        which this method adds to the exit stack `down`.
        """
        config, environment = self._config, self.environment
        await environment.executor.run(self.directories.open, environment.call_together)
        self.cluster_id = self.directories.verify_identity(None, config.node_id)
        if config.metadata_log_dir not in self.directories.directories:
            self._metadata_directories = LogDirectories(
                environment.files, [config.metadata_log_dir], new_uuid=environment.random.uuid
            )
            down.callback(self._metadata_directories.release_locks)
            await environment.executor.run(self._metadata_directories.open)
            self._metadata_directories.verify_identity(self.cluster_id, config.node_id)
        self._refuse_other_metadata_logs()
        for directories in (self.directories, self._metadata_directories):
            await environment.executor.run(directories.ensure_ids)
        directory = self._metadata_directories.directories[config.metadata_log_dir]
        if directory.failure is not None:
            raise DirectoryError(f"the metadata log's directory cannot be used: {directory.failure}")
        epoch = await environment.executor.run(self.directories.broker_epoch_at_clean_shutdown)
        self.previous_broker_epoch = NO_EPOCH if epoch is None else epoch

    def _refuse_other_metadata_logs(self) -> None:
        """Raises DirectoryError if a directory other than metadata.log.dir has a metadata log.

        This can happen when log.dirs is reordered. The node would otherwise start with a new, empty metadata log, and
        ignore the existing one.
        """
        metadata_log_dir = self._config.metadata_log_dir
        for directory in self.directories.online:
            elsewhere = directory.file(METADATA_DIRECTORY)
            if directory.path != metadata_log_dir and self.environment.files.is_dir(elsewhere):
                raise DirectoryError(
                    f"the metadata log of this node should be in {metadata_log_dir} (metadata.log.dir, else the first "
                    f"of log.dirs), but there is {elsewhere}"
                )

    @property
    def metadata_directory_id(self) -> Uuid:
        directory_id = self._metadata_directories.directories[self._config.metadata_log_dir].id
        assert directory_id is not None
        return directory_id

    async def load(self, config_of: Callable[[str], LogConfig], threads: int) -> None:
        """Opens the logs of all partitions, and recovers those that were not closed cleanly. `threads` is the number of
        threads per log directory.
        """
        clock, executor, directories = self.environment.clock, self.environment.executor, self.directories
        now_ms, started_s = clock.wall_ms(), clock.monotonic()
        jobs = await executor.run(directories.begin_load, config_of, now_ms)
        await asyncio.gather(
            *(
                executor.lane(f"{path}:load", threads).run(_run_jobs, part)
                for path, of_directory in group_by(jobs, lambda job: job.directory.path).items()
                for part in slices(of_directory, LOADED_AT_ONCE)
            )
        )
        self.has_load_failure = any(is_disk_failure(job.failure) for job in jobs)
        await executor.run(directories.find_leftover_files)
        if self._open_segments.is_given_up:
            return
        for job in jobs:
            directories.loaded(job)
        directories.end_load()
        self.is_loaded = True
        recovered = sum(not job.directory.had_clean_shutdown for job in jobs)
        if recovered:
            took_s = clock.monotonic() - started_s
            logger.info("%d log(s) recovered after an unclean stop, in %.1f s", recovered, took_s)

    def give_up_recovery(self) -> None:
        """Makes `load` return early, without the logs loaded."""
        self._open_segments.is_given_up = True

    async def close(self, broker_epoch: int) -> bool:
        """Flushes and closes all logs, and releases the directory locks. Returns whether every log was flushed.

        It also writes the clean shutdown file, which records `broker_epoch`.
        """
        executor, directories = self.environment.executor, self.directories
        jobs = directories.begin_close(self.environment.clock.wall_ms())
        await asyncio.gather(*(executor.run(_run_jobs, part) for part in slices(jobs, LOADED_AT_ONCE)))
        # Until this incarnation is registered, the controller knows the previous epoch.
        await executor.run(directories.end_close, jobs, max(broker_epoch, self.previous_broker_epoch))
        self.close_failure = next((job.failure for job in jobs if is_disk_failure(job.failure)), None)
        return all(job.failure is None for job in jobs)


def is_disk_failure(error: BaseException | None) -> bool:
    """Whether the error may come from a failed write or sync.

    After such a failure, data in the page cache may never reach the disk.
    """
    return isinstance(error, StorageError | OSError) and not isinstance(error, TransientStorageError | CorruptLogError)


def _run_jobs(jobs: Sequence[LoadJob | CloseJob]) -> None:
    for job in jobs:
        job.run()


def _warn_of_file_limit(files: int) -> None:
    logger.warning(
        "more partitions are in use than this process may keep files open for: %d are reopened on demand, which is "
        "slower. Let it open more files: `ulimit -n` in a shell, LimitNOFILE= in a systemd unit, --ulimit nofile= "
        "for a container",
        files,
    )
