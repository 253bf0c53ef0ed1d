"""Periodic log maintenance: checkpoints, retention, time-based flushes, ISR shrinking, producer expiry and file
removal.

Each task is a job for `broker.environment.periodic`. A job handles a limited number of replicas per event loop
iteration, and leaves disk access to executors. The event loop owns the logs, so a job changes a log only on the event
loop. Counterpart: the scheduled tasks of LogManager and ReplicaManager.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterator, Sequence
from typing import Final

from broker.environment.environment import Clock, Executor
from broker.environment.periodic import PeriodicJobs
from broker.environment.time_slicing import compute_in_slices, group_by, slices
from broker.replication.directories.kept_folders import KEPT_FOLDERS_CHECK_S, check_kept_folders
from broker.replication.replica import Replica
from broker.replication.replica_manager import ReplicaManager
from config.node_config import NodeConfig
from protocol.errors import ApiError, StorageError
from protocol.ids import TopicPartition
from storage.directory_jobs import FilesRemoval, TreeRemoval
from storage.log import Log

SLICE: Final = 128
CHECKPOINT_SLICE: Final = 128
SCAN_SLICE: Final = 1024
"""How many replicas a maintenance job processes per event loop iteration, if it only reads a few values from each."""
UNSYNCED_BYTES_MAX: Final = 64 << 20
"""The periodic sync (`SYNC_INTERVAL_S`) reduces a log directory's unsynced data to at most this many bytes.

The limit keeps crash recovery short. Recovery has to rewrite all unsynced data, because that data may not have reached
the disk.
"""
SYNC_INTERVAL_S: Final = 60.0
"""The interval between periodic syncs of the logs with the most unsynced bytes. Linux writes pages back after 30
seconds anyway, so these syncs add little work for the disk.
"""
FLUSH_CHECK_S: Final = 1.0
REMOVAL_CHECK_S: Final = 5.0
FULL_DISK_CHECK_S: Final = 1.0
REMOVAL_LANE: Final = "removals"
DELETED_AT_ONCE: Final = 64
"""Retention deletes at most this many segments of a log before it lets the event loop run other work."""


class LogMaintenance:
    def __init__(self, manager: ReplicaManager, clock: Clock, executor: Executor) -> None:
        self._manager = manager
        self._directories = manager.directories
        self._clock = clock
        self._executor = executor
        self._checkpointed: dict[str, dict[TopicPartition, int]] = {}
        """The high watermarks that were last written, by directory."""

    def start(self, jobs: PeriodicJobs, config: NodeConfig) -> None:
        first_s = config.log_initial_task_delay_ms / 1000
        jobs.start(
            "high watermark checkpoint",
            config.replica_high_watermark_checkpoint_interval_ms / 1000,
            self.checkpoint_high_watermarks,
        )
        intervals_ms = (
            config.log_flush_offset_checkpoint_interval_ms,
            config.log_flush_start_offset_checkpoint_interval_ms,
        )
        interval_ms = min((each for each in intervals_ms if each > 0), default=0)
        jobs.start("offset checkpoint", interval_ms / 1000, self.checkpoint_offsets, delay_s=first_s)
        interval_ms = config.log_retention_check_interval_ms
        jobs.start("retention", interval_ms / 1000, self.apply_retention, delay_s=first_s)
        jobs.start("flush by time", FLUSH_CHECK_S, self.flush_due)
        jobs.start("flush by size", SYNC_INTERVAL_S, self.flush_largest)
        jobs.start("removal of files", REMOVAL_CHECK_S, self.remove_files)
        jobs.start("kept folders", KEPT_FOLDERS_CHECK_S, self.check_kept_folders)
        if any(directory.space.is_enabled for directory in self._directories.online):
            jobs.start("full disks", FULL_DISK_CHECK_S, self.free_full_disks)
        jobs.start("lagging replicas", config.replica_lag_time_max_ms / 1000 / 2, self.shrink_in_sync_replicas)
        interval_ms = config.producer_id_expiration_check_interval_ms
        jobs.start("expiry of producers", interval_ms / 1000, self.expire_producers)

    async def checkpoint_high_watermarks(self) -> None:
        """Writes the high watermark checkpoint of each log directory whose high watermarks have changed. This is also
        called when the logs are closed.
        """
        marks: dict[str, dict[TopicPartition, int]] = {directory.path: {} for directory in self._directories.online}
        for part in slices(list(self._manager), SCAN_SLICE):
            for replica in part:
                log = replica.log
                if log.log_dir in marks and not replica.is_stopped:
                    marks[log.log_dir][replica.topic_partition] = log.high_watermark
            await asyncio.sleep(0)
        for path, of_directory in marks.items():
            if self._checkpointed.get(path) == of_directory:
                continue
            self._checkpointed.pop(path, None)  # If this run is cancelled, the one at the stop must wait for its write.
            directory = self._directories.directories[path]
            job = self._directories.begin_checkpoint_high_watermarks(directory, of_directory)
            # On the directory's own lane, the writes that wait for a sync would also wait for this file.
            await self._manager.run_in_order(path, job.run, lane=f"{path}:high-watermarks")
            self._checkpointed[path] = of_directory

    async def checkpoint_offsets(self) -> None:
        """Writes recovery points and log start offsets."""
        for part in slices(self._directories.all_logs(), CHECKPOINT_SLICE):
            for log in part:
                self._directories.note(log)
            await asyncio.sleep(0)
        for directory in self._directories.online:
            job = self._directories.begin_checkpoint(directory)
            if job is not None:
                self._manager.run_in_order(directory.path, job.run)

    async def apply_retention(self) -> None:
        """Deletes the segments that are past retention. The search for them runs on an executor, since it may read
        indexes. The deletion runs on the event loop.

        Compacted logs are skipped, because the log cleaner applies their retention. As in Kafka, compacted logs have no
        retention if the cleaner is disabled.
        """
        for _, replicas in self._by_directory():
            plain = [each for each in replicas if not each.log.config.is_compacted]
            await delete_old_segments(self._manager, plain)

    async def free_full_disks(self) -> None:
        """If a disk is full, applies retention at once. On that disk, the files of deleted segments are also removed
        without the usual delay.
        """
        if any(directory.space.is_low for directory in self._directories.online):
            await self.apply_retention()
            await self.remove_files()

    async def flush_due(self) -> None:
        for replicas in slices(list(self._manager.flushed_by_time), SLICE):
            for replica in replicas:
                self._manager.maybe_flush(replica)
            await asyncio.sleep(0)

    async def flush_largest(self) -> None:
        """Syncs the logs with the most unsynced bytes, until no log directory has more than `UNSYNCED_BYTES_MAX` of
        unsynced data.

        Logs that were recovered after a crash get their first sync here too, whatever their size. The page cache may
        hold the only copy of the recovered data, and may evict that copy. The sync checks that the data has reached the
        disk (`storage/rewrite.py`).
        """
        unsynced: dict[str, dict[Replica, int]] = {}
        for path, replicas in self._by_directory():
            sizes = {each: each.log.unflushed_bytes for each in replicas if each.log.unflushed_messages > 0}
            unsynced.setdefault(path, {}).update(sizes)
            await asyncio.sleep(0)
        await asyncio.gather(*(self._flush_largest_in(path, sizes) for path, sizes in unsynced.items()))

    async def _flush_largest_in(self, path: str, sizes: dict[Replica, int]) -> None:
        excess = sum(sizes.values()) - UNSYNCED_BYTES_MAX
        if excess <= 0 and not any(each.log.has_unchecked_data for each in sizes):
            return
        # One log at a time, because requests that wait for a sync share the flusher's rounds with these.
        for replica in sorted(sizes, key=sizes.__getitem__, reverse=True):
            if (excess > 0 or replica.log.has_unchecked_data) and not replica.is_stopped:
                await self._manager.flush(replica, SYNC_INTERVAL_S)
            excess -= sizes[replica]
        self._manager.checkpoints.write(path, [each.log for each in sizes])

    async def shrink_in_sync_replicas(self) -> None:
        """Shrinks the ISRs that have lagging replicas. Runs twice per replica.lag.time.max.ms, as in Kafka."""
        for count, replica in enumerate(list(self._manager), 1):
            state = replica.state
            if state.is_leader and len(replica.idle_followers) < len(state.followers) and not replica.is_stopped:
                self._manager.maybe_shrink_isr(replica)
            if count % SLICE == 0:
                await asyncio.sleep(0)

    async def expire_producers(self) -> None:
        clock = self._manager.retention_clock
        for _, replicas in self._by_directory():
            for replica in replicas:
                self._on_log(replica, lambda log: log.producer_state.remove_expired(clock.wall_ms()))
            await asyncio.sleep(0)

    async def remove_files(self) -> None:
        """Removes deleted logs and segments once file.delete.delay.ms has passed."""
        lane = self._executor.lane(REMOVAL_LANE)
        jobs = await compute_in_slices(self._directories.take_deletions(self._clock.wall_ms()), self._clock)
        # These files show that their segments were deleted on purpose, until the manifest no longer lists them.
        logs = [job.log for job in jobs if isinstance(job, FilesRemoval)]
        for path, some in group_by(logs, lambda log: log.log_dir).items():
            await self._manager.checkpoints.write(path, some)
        for job in jobs:
            try:
                await lane.run(job)
            except StorageError as error:
                self._manager.storage_failed(error)
            if isinstance(job, TreeRemoval) and job.foreign is not None:
                self._directories.foreign_folders[job.path] = job.foreign

    async def check_kept_folders(self) -> None:
        await check_kept_folders(self._directories, self._manager.safeguards, self._executor.lane(REMOVAL_LANE))

    def _by_directory(self) -> Iterator[tuple[str, list[Replica]]]:
        """Yields the running replicas a few at a time, as (log directory, replicas in that directory). Replicas that
        are added during the iteration are left out.
        """
        for some in slices(list(self._manager), SCAN_SLICE):
            for path, replicas in group_by(some, lambda replica: replica.log.log_dir).items():
                for part in slices(replicas, SLICE):
                    yield path, [each for each in part if not each.is_stopped]

    def _on_log(self, replica: Replica, work: Callable[[Log], object]) -> None:
        def do() -> None:
            if replica.is_stopped:
                return
            try:
                work(replica.log)
            except StorageError as error:
                replica.storage_failed(error)

        replica.when_idle(do)


async def delete_old_segments(manager: ReplicaManager, replicas: Sequence[Replica]) -> None:
    """Deletes the segments that are past retention, for replicas in one directory."""
    if not replicas:
        return
    log_dir = replicas[0].log.log_dir
    lane = manager.executor.lane(f"{log_dir}:read")
    due = await lane.run(_with_old_segments, replicas, manager.retention_clock.wall_ms())
    # After a crash, a tiered log must not take segments that were deleted below its start for lost remote ones.
    if tiered := [each.log for each in due if _has_unneeded_tiered_segments(each)]:
        await manager.checkpoints.write(log_dir, tiered)
    for replica in due:
        await delete_log_segments(manager, replica)
        if replica.log.config.is_tiered and manager.remote_tier is not None:
            manager.remote_tier.apply_local_retention(replica)
        await asyncio.sleep(0)


def _has_unneeded_tiered_segments(replica: Replica) -> bool:
    log = replica.log
    return not replica.is_stopped and log.config.is_tiered and log.log_start_offset > log.segments[0].base_offset


async def delete_log_segments(
    manager: ReplicaManager, replica: Replica, verified_end: Callable[[], int] = lambda: 0
) -> int:
    """Applies retention to one log, and returns the number of deleted segments. See `Log.delete_old_segments`."""

    def delete_some() -> int:
        now_ms = manager.retention_clock.wall_ms()
        return 0 if replica.is_stopped else replica.log.delete_old_segments(now_ms, DELETED_AT_ONCE, verified_end())

    if replica.is_stopped:
        return 0
    total, start_offset = 0, replica.log.log_start_offset
    try:
        while (count := await replica.change_log(delete_some)) == DELETED_AT_ONCE:
            total += count
            await asyncio.sleep(0)
        total += count
    except StorageError as error:
        replica.storage_failed(error)
    log = replica.log
    if log.config.is_tiered and not replica.is_stopped:
        manager.maybe_flush(replica)  # Retention may have rolled a segment, which must be synced to go.
        if log.log_start_offset != start_offset:
            manager.checkpoints.write(log.log_dir, [log])
    return total


def _with_old_segments(replicas: Sequence[Replica], now_ms: int) -> list[Replica]:
    old = []
    for replica in replicas:
        try:
            if replica.log.has_old_segments(now_ms):
                old.append(replica)
        except OSError, ApiError, StorageError:
            continue  # The log was closed or deleted meanwhile, or the loop will meet the same.
    return old
