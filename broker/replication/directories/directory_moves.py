"""Moves replicas between the log directories of this broker (KIP-113).

A move has these steps, and none of them blocks the event loop:

1. A *future* log is created in the target directory, with a name ending in -future.
2. The records are copied to the future log while the partition stays in service.
3. When the future log has almost caught up, appends pause briefly, and the remaining records are copied.
4. The old log is renamed, and the rename is synced. The future log is then renamed to `<topic>-<partition>`.
5. The old log is deleted.

The future log is synced before it replaces the old log, so a move never reduces durability.

A node that stops or crashes during a move resumes it at the next start. If it crashes between the two renames, only the
future log exists; that log is complete, and becomes the partition's log (`adopt`).

For a tiered log, only the local segments are copied. The future log starts after the remote part, like a new follower's
log.

A quota limits the bytes copied per second (`throttles.py`).

The future log belongs to the move until the old log has been replaced. Counterpart: ReplicaAlterLogDirsManager and its
thread, Partition.maybeReplaceCurrentWithFutureReplica, LogManager.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable
from enum import Enum
from typing import Final, Protocol

from broker.environment.environment import Clock, Executor
from broker.metadata.registrations import is_reserved_directory
from broker.replication.directories.checkpoints import CheckpointWriter
from broker.replication.journal.journals import Journals
from broker.replication.replica import Replica
from broker.replication.throttles import ReplicationQuotas
from protocol.errors import ApiError, ErrorCode, StorageError
from protocol.ids import ZERO_UUID, TopicPartition, Uuid
from storage.damage.holes import HoleError
from storage.directory import CheckpointJob, LogDirectories, LogDirectory
from storage.directory_names import NAME_BYTES_MAX, DirectoryKind, marked_name
from storage.failures import ForeignFolderError, TransientStorageError
from storage.log import Log
from storage.readable_log import RemoteOffsetError

logger = logging.getLogger(__name__)

COPY_BYTES: Final = 1024 * 1024
COPIES_PER_ROUND: Final = 16
"""The number of chunks that a directory move copies before it checks again whether the move has been cancelled."""
LAST_BYTES_MAX: Final = 2 * 1024 * 1024
"""The maximum number of bytes that a directory move copies while appends are paused. Copying that much takes a few
milliseconds."""
PREFERRED_MAX: Final = 10_000
"""The maximum number of partitions for which the broker remembers a preferred log directory.

A client may assign a partition to a log directory before this broker hosts the partition. The broker remembers the
directory until it creates the log. Beyond this limit, it forgets the oldest assignments.
"""
RETRY_S: Final = 1.0

AssignDirectory = Callable[[Uuid, int, Uuid], None]
"""Called with (topic id, partition, directory id) when a replica has moved to another directory."""


class MoveHost(Protocol):
    """The part of the replica manager that `DirectoryMoves` uses."""

    checkpoints: CheckpointWriter
    clock: Clock
    directories: LogDirectories
    executor: Executor
    journals: Journals
    quotas: ReplicationQuotas

    def find(self, topic: str, partition: int) -> Replica | None: ...
    def why_missing(self, topic: str, partition: int) -> ErrorCode: ...
    def offline_topic_id(self, topic_partition: TopicPartition) -> Uuid | None: ...
    def request_flush(self, replica: Replica) -> None: ...
    def run_in_order(self, log_dir: str, job: Callable[[], None]) -> asyncio.Future[None]: ...
    def storage_failed(self, failure: StorageError) -> None: ...


class _CopyStatus(Enum):
    MORE = "there is more to copy"
    CAUGHT_UP = "there was nothing more a moment ago"
    PARTED = "the copy does not match the log any more: the log was truncated, or begins beyond the end of the copy"


class _Move:
    __slots__ = ("future", "is_cancelled", "path", "previous", "replica", "task")

    def __init__(
        self, replica: Replica, path: str, future: Log | None = None, previous: asyncio.Task[None] | None = None
    ) -> None:
        self.replica = replica
        self.path = path
        self.future = future
        self.previous = previous
        """The task of this partition's earlier move. That task must finish its cleanup before this move starts."""
        self.is_cancelled = False
        self.task: asyncio.Task[None] | None = None

    @property
    def is_wanted(self) -> bool:
        has_failed = self.future is not None and self.future.failure is not None
        return not (self.is_cancelled or self.replica.is_stopped or has_failed)


class DirectoryMoves:
    def __init__(self, manager: MoveHost) -> None:
        self._manager = manager
        self._directories = manager.directories
        self._moves: dict[TopicPartition, _Move] = {}
        self._tasks: set[asyncio.Task[None]] = set()
        """The tasks of all moves, including cancelled moves that are still cleaning up."""
        self._preferred: dict[TopicPartition, str] = {}
        self._is_stopping = False
        self.assign_directory: AssignDirectory = lambda topic_id, partition, directory_id: None

    def __len__(self) -> int:
        return len(self._moves)

    def __contains__(self, topic_partition: TopicPartition) -> bool:
        return topic_partition in self._moves

    # Requests.

    def move(self, topic_partition: TopicPartition, path: str) -> bool:
        """Assigns the partition to the directory `path`. This starts a move, or redirects or cancels the current one.
        Returns False if the partition was assigned to it already.

        Raises ApiError if that is impossible. If this broker does not host the partition yet, the error is
        REPLICA_NOT_AVAILABLE, but `path` is remembered for when the log is created.
        """
        self._check_target(topic_partition, path)
        manager = self._manager
        replica = manager.find(*topic_partition)
        if replica is None:
            code = manager.why_missing(*topic_partition)
            if code != ErrorCode.KAFKA_STORAGE_ERROR:
                self._prefer(topic_partition, path)
            raise ApiError(ErrorCode.REPLICA_NOT_AVAILABLE if code == ErrorCode.NOT_LEADER_OR_FOLLOWER else code)
        under_way = self._moves.get(topic_partition)
        if under_way is not None:
            if under_way.path == path and under_way.replica is replica:
                return False
            self._cancel(under_way)
        if replica.log.log_dir == path:
            return under_way is not None
        if replica.log.config.is_start_frozen:
            raise ApiError(ErrorCode.POLICY_VIOLATION, "it is tiered, but this node has no store")
        if self._directories.offline:
            # The partition may have a future log there.
            raise ApiError(ErrorCode.KAFKA_STORAGE_ERROR, "no move can start while a log directory is offline")
        self._begin(_Move(replica, path, previous=None if under_way is None else under_way.task))
        return True

    def _check_target(self, topic_partition: TopicPartition, path: str) -> None:
        if len(marked_name(topic_partition, DirectoryKind.FUTURE, ZERO_UUID)) > NAME_BYTES_MAX:
            raise ApiError(ErrorCode.INVALID_TOPIC_EXCEPTION, "the topic's name is too long for a future log")
        directory = self._directories.directories.get(path)
        if directory is None:
            raise ApiError(ErrorCode.LOG_DIR_NOT_FOUND, f"{path} is not in log.dirs")
        if not directory.is_online:
            raise ApiError(ErrorCode.KAFKA_STORAGE_ERROR, f"{path} is offline")

    def _prefer(self, topic_partition: TopicPartition, path: str) -> None:
        self._preferred[topic_partition] = path
        if len(self._preferred) > PREFERRED_MAX:
            del self._preferred[next(iter(self._preferred))]

    def take_preferred(self, topic_partition: TopicPartition) -> str | None:
        """Returns and forgets the log directory that was requested for a partition before this broker hosted the
        partition."""
        return self._preferred.pop(topic_partition, None)

    # Starting.

    def resume(self, replica: Replica) -> None:
        """Continues moving the replica to another log directory, if that move was in progress when the node stopped."""
        future = self._directories.future_logs.get(replica.topic_partition)
        if future is None or replica.topic_partition in self._moves:
            return
        move = _Move(replica, future.log_dir, future)
        if future.topic_id != replica.topic_id:
            self._set_aside(future)
        elif replica.log.config.is_start_frozen:
            logger.warning("The move of %s to %s is cancelled: it is tiered.", replica.topic_partition, move.path)
            self._delete(replica.topic_partition)
        else:
            future.update_config(replica.log.config)
            self._begin(move)

    def adopt(self, topic_partition: TopicPartition, topic_id: Uuid, assigned: Uuid | None) -> Log | None:
        """Finishes an interrupted directory move by making the future log the partition's log. Call this when the
        partition has no current log.

        A crash between the two renames at the end of a move leaves only the future log, which is complete by then. But
        the current log can also be missing because its log directory is unavailable. The future log may then be
        incomplete. So this method does nothing in two cases:

        - Any log directory is offline.
        - This node has no log directory with the id `assigned`. That is the directory to which the metadata assigns the
          replica.

        Returns the adopted log, or None if nothing was adopted. Raises StorageError if the future log cannot be
        renamed.
        """
        directories = self._directories
        future = directories.future_logs.get(topic_partition)
        if future is None or future.topic_id != topic_id or directories.offline:
            return None
        if assigned is not None and not is_reserved_directory(assigned) and directories.by_id(assigned) is None:
            return None
        directories.free_name(future)
        logger.warning("%s is now the log of the partition: its interrupted move is complete", future.directory)
        self._write(directories.replace_with_future(topic_partition, self._manager.clock.wall_ms()))
        return future

    def drop_strays(self) -> None:
        """Marks a future log as stray if its partition is not assigned to this broker. A future log is the copy that a
        directory move makes."""
        manager = self._manager
        for topic_partition, future in list(self._directories.future_logs.items()):
            if manager.find(*topic_partition) is None and manager.offline_topic_id(topic_partition) is None:
                self._set_aside(future)

    async def stop(self) -> None:
        """Stops all directory moves. Their unfinished copies (future logs) stay on disk, so that the moves resume when
        the node starts again.
        """
        self._is_stopping = True
        for move in self._moves.values():
            move.is_cancelled = True
        if self._tasks:
            await asyncio.wait(self._tasks)

    # Moving.

    def _begin(self, move: _Move) -> None:
        name = move.replica.topic_partition
        logger.info("Moving %s from %s to %s.", name, move.replica.log.log_dir, move.path)
        self._moves[name] = move
        move.task = asyncio.get_running_loop().create_task(self._run(move))
        self._tasks.add(move.task)
        move.task.add_done_callback(self._tasks.discard)

    def _cancel(self, move: _Move) -> None:
        move.is_cancelled = True
        self._moves.pop(move.replica.topic_partition, None)

    async def _run(self, move: _Move) -> None:
        name = move.replica.topic_partition
        if move.previous is not None:
            await asyncio.wait([move.previous])
            move.previous = None
        try:
            while move.is_wanted:
                if await self._advance_safely(move):
                    return
            logger.info("The move of %s to %s is cancelled.", name, move.path)
        except ForeignFolderError as failure:
            logger.warning("The move of %s is cancelled: %s", name, failure.message)
        except StorageError as failure:
            self._manager.storage_failed(failure)
        except Exception:
            logger.exception("moving %s to %s failed", name, move.path)
        finally:
            if self._moves.get(name) is move:
                del self._moves[name]
        if not self._is_stopping:
            self._drop(move)

    async def _advance_safely(self, move: _Move) -> bool:
        try:
            return await self._advance(move)
        except ForeignFolderError:
            raise
        except HoleError:
            await asyncio.sleep(RETRY_S)  # The hole is reported, and may be repaired.
            return False
        except TransientStorageError as failure:
            logger.warning("moving %s: %s", move.replica.topic_partition, failure)
            await asyncio.sleep(RETRY_S)
            return False

    async def _advance(self, move: _Move) -> bool:
        """Copies the next chunks of the log to the target directory. Returns True once the copy (the future log) has
        replaced the old log.
        """
        manager, replica = self._manager, move.replica
        quota = manager.quotas.moves
        wait_s = quota.wait_s
        if wait_s > 0:
            await asyncio.sleep(min(wait_s, RETRY_S))  # so that it is soon seen that the quota has changed
            return False
        if move.future is None:
            move.future = await self._create(move)
        if not move.is_wanted:
            return False
        lane = manager.executor.lane(f"{move.path}:move")
        copies = COPIES_PER_ROUND if quota.bound is None else 1
        now_ms = manager.clock.wall_ms()
        status, size = await lane.run(_copy_some, replica.log, move.future, replica.state.leader_epoch, now_ms, copies)
        quota.record(size)
        if not move.is_wanted or status is _CopyStatus.MORE:
            return False
        if status is _CopyStatus.PARTED:
            self._drop(move)
            move.future = None
            return False
        if await self._advance_start(move):
            return False
        # The partition may have left the target directory only a moment ago.
        await manager.journals.wait_until_voided(replica.topic_partition, move.path)
        return move.is_wanted and await self._finish(move, move.future)

    async def _advance_start(self, move: _Move) -> bool:
        """Advances the future log's start offset to that of the current log, and checkpoints it. Deleted records then
        do not return after a crash. Returns whether the offset changed.
        """
        current, future, directory = move.replica.log, move.future, self._directories.directories[move.path]
        assert future is not None
        future.update_high_watermark(current.high_watermark)
        is_change = future.advance_log_start_offset(min(current.log_start_offset, future.high_watermark))
        if is_change or directory.is_checkpoint_due or future.config.is_tiered:
            await self._manager.checkpoints.write(move.path, [future])
            if directory.is_checkpoint_due:
                raise TransientStorageError(move.path, "there is no disk space for the log start offset checkpoint")
        return is_change

    async def _create(self, move: _Move) -> Log:
        manager, directories, replica = self._manager, self._directories, move.replica
        job = directories.begin_create(
            replica.topic_partition,
            replica.topic_id,
            replica.settings.log_config,
            manager.clock.wall_ms(),
            directory=directories.directories[move.path],
            is_future=True,
        )
        await manager.executor.lane(move.path).run(job.run)
        if isinstance(job.failure, StorageError) and not isinstance(job.failure, TransientStorageError):
            manager.storage_failed(job.failure)
        future = directories.loaded(job)
        if future is None:
            raise job.failure or StorageError(move.path, "the log directory is offline")
        return future

    def _finish(self, move: _Move, future: Log) -> asyncio.Future[bool]:
        """Ends a move: pauses appends, copies the last records, and replaces the log with the future log.

        The result is an asyncio future. Its value is True if the move is complete. False means that this step must be
        retried, for example because too much is left to copy.
        """
        finished: asyncio.Future[bool] = asyncio.get_running_loop().create_future()
        replica, now_ms = move.replica, self._manager.clock.wall_ms()
        epoch = replica.state.leader_epoch
        is_synced = replica.settings.is_synced or replica.log.producer_state.has_transactional_producers

        def copied(outcome: tuple[bool, int] | Exception) -> None:
            if isinstance(outcome, Exception):
                finished.set_exception(outcome)
                return
            is_whole, size = outcome
            self._manager.quotas.moves.record(size)
            if not is_whole or not move.is_wanted:
                finished.set_result(False)
                return
            try:
                self._replace(replica, future, finished)
            except StorageError as failure:
                finished.set_exception(failure)

        replica.run_alone(lambda: _copy_last(replica.log, future, epoch, now_ms, is_synced=is_synced), copied)
        return finished

    def _replace(self, replica: Replica, future: Log, finished: asyncio.Future[bool]) -> None:
        """Replaces the old log with the future log by renaming both. The future log is renamed only after the old log's
        rename is durable."""
        directories, current, name = self._directories, replica.log, replica.topic_partition
        future.update_config(current.config)
        future.set_tiered_end_offset(current.tiered_end_offset)
        sync = directories.rename_for_future(name)

        def synced(failure: Exception | None) -> None:
            try:
                finished.set_result(self._complete_replacement(replica, current, future, failure))
            except Exception as error:
                finished.set_exception(error)

        replica.run_alone(sync, synced)
        # Switch now, so that a failed read of the old log on another thread is not mistaken for a disk failure.
        replica.replace_log(future)

    def _complete_replacement(self, replica: Replica, current: Log, future: Log, failure: Exception | None) -> bool:
        """Completes a move by renaming the future log's folder to `<topic>-<partition>`. Returns whether the future log
        has replaced the old log, `current`.

        The caller has already renamed the old log, and has tried to sync that rename to the disk. If the sync failed,
        `failure` is its error.
        """
        directories, name = self._directories, replica.topic_partition
        if isinstance(failure, StorageError) and not isinstance(failure, TransientStorageError):
            self._manager.storage_failed(failure)
            failure = None  # The partition is not lost with its directory: the future log has all there is.
        try:
            if failure is not None:
                raise failure
            if replica.is_stopped or future.failure is not None:
                directories.keep_current(current)
                return False
            self._write(directories.replace_with_future(name, self._manager.clock.wall_ms()))
        except Exception:
            replica.replace_log(current)
            directories.keep_current(current)
            raise
        logger.info("%s is in %s now.", name, future.log_dir)
        directory_id = directories.of(future).id
        if directory_id is not None:
            self.assign_directory(replica.topic_id, name.partition, directory_id)
        self._manager.request_flush(replica)
        return True

    # Giving up.

    def _drop(self, move: _Move) -> None:
        name = move.replica.topic_partition
        if move.future is not None and self._directories.future_logs.get(name) is move.future:
            self._delete(name)

    def _set_aside(self, future: Log) -> None:
        """Renames a future log (the copy made by a directory move) as stray, instead of deleting it.

        The future log may be the partition's only copy. A move ends with two renames: first of the old log, then of the
        future log. A crash between the two leaves only the future log.
        """
        logger.warning("%s belongs to no partition of this broker; it is renamed as stray", future.directory)
        self._remove(self._directories.mark_stray, future.topic_partition)

    def _delete(self, topic_partition: TopicPartition) -> None:
        self._remove(self._directories.delete, topic_partition)

    def _remove(self, remove: Callable[..., LogDirectory | None], topic_partition: TopicPartition) -> None:
        try:
            directory = remove(topic_partition, self._manager.clock.wall_ms(), is_future=True)
        except StorageError as failure:
            self._manager.storage_failed(failure)
        else:
            if directory is not None:
                self._manager.checkpoints.write(directory.path)

    def _write(self, jobs: list[CheckpointJob]) -> None:
        for job in jobs:
            self._manager.run_in_order(job.directory.path, job.run)


# On threads.


def _copy_some(current: Log, future: Log, leader_epoch: int, now_ms: int, copies: int) -> tuple[_CopyStatus, int]:
    """Copies the next records from the current log to the future log (the log in the move's target directory).

    `copies` is the maximum number of chunks to copy. Returns the status of the copying, and the number of bytes copied.
    """
    if _has_diverged(current, future):
        return _CopyStatus.PARTED, 0
    total = 0
    try:
        for _ in range(copies):
            size = _copy(current, future, leader_epoch, now_ms, COPY_BYTES)
            if not size:
                break
            total += size
        else:
            return _CopyStatus.MORE, total
        future.flush(now_ms)
        # Copy the records appended during the sync, to keep the final pause short.
        total += _copy(current, future, leader_epoch, now_ms, COPY_BYTES)
    except ApiError as error:
        if error.code != ErrorCode.OFFSET_OUT_OF_RANGE and not isinstance(error, RemoteOffsetError):
            raise
        return _CopyStatus.MORE, total  # The start of the log was deleted meanwhile.
    return _CopyStatus.CAUGHT_UP, total


def _copy_last(current: Log, future: Log, leader_epoch: int, now_ms: int, *, is_synced: bool) -> tuple[bool, int]:
    """Copies the last records to the future log while appends are paused. Returns whether the copy is complete, and the
    number of bytes copied.
    """
    if _has_diverged(current, future):
        return False, 0
    size = _copy(current, future, leader_epoch, now_ms, LAST_BYTES_MAX)
    if future.log_end_offset < current.log_end_offset or future.log_start_offset < current.log_start_offset:
        return False, size
    if is_synced and future.recovery_point < current.synced_end:
        # Records acknowledged as synced must stay so. Only the few since the last round are unsynced.
        future.flush(now_ms)
    for entry in current.leader_epochs.entries:
        if entry.epoch > future.leader_epochs.latest:
            future.leader_epochs.assign(entry.epoch, entry.start_offset)
    return True, size


def _has_diverged(current: Log, future: Log) -> bool:
    is_new = future.is_empty and future.log_end_offset == 0
    if not is_new and future.log_end_offset < current.local_start_offset:
        return True
    if future.log_end_offset > current.log_end_offset:
        return True
    epoch = future.leader_epochs.latest
    if epoch < 0:
        return False
    end = current.end_offset_for_epoch(epoch)
    return end.epoch != epoch or end.offset < future.log_end_offset


def _copy(current: Log, future: Log, leader_epoch: int, now_ms: int, max_bytes: int) -> int:
    """Copies whole batches from the current log to the future log, and returns the number of bytes copied."""
    if future.log_end_offset == 0 and current.is_remote(current.log_start_offset):
        future.restart_after_remote(current.remote_prefix(), now_ms)
    end_offset = current.log_end_offset
    start_offset = max(future.log_end_offset, current.log_start_offset)
    found = current.read(start_offset, min(max_bytes, future.config.segment_bytes), max_offset=end_offset)
    data = found.read()
    current.check_batches(found, data)
    has_remote_part = future.log_start_offset < future.segments[0].base_offset
    if start_offset > future.log_end_offset or not (future.size_bytes or has_remote_part):
        # The copy begins where the log does, or with the batch in the middle of which it does. The first records may be
        # compacted away.
        base_offset = min(found.first_offset if data else end_offset, current.log_start_offset)
        if (future.segments[0].base_offset, future.log_start_offset) != (base_offset, current.log_start_offset):
            future.truncate_fully_and_start_at(base_offset, now_ms, current.log_start_offset)
    if not data:
        if future.log_end_offset < end_offset:
            # The log does not end with a batch: all were deleted, or those before the end are compacted away.
            future.skip_to(end_offset, now_ms)
        return 0
    future.append_as_follower(data, leader_epoch=leader_epoch, now_ms=now_ms)
    return len(data)
