"""Runs the log copies that `barnabas cluster keep-replica` requests, one at a time.

With that command, the operator chooses which replica to keep after a partition's replicas have diverged. The chosen
replica becomes the leader. The command then asks the brokers to do the following:

- A follower replaces its log with a copy of the leader's (`recopy.py`).
- The leader of a tiered partition compares its log with tiered storage. If records may be missing from tiered storage,
  the leader saves a copy of them in a separate folder.

The operator's choice is stored, but the progress of a copy is not. After a restart, either the old log or the complete
copy is in place, and the command repeats its request.
"""

from __future__ import annotations

import asyncio
import logging
from dataclasses import dataclass, field
from functools import partial
from typing import TYPE_CHECKING, Final

import msgspec

from broker.repair.comparison.differences import Differences
from broker.repair.history import Choice
from broker.replication.directories.kept_folders import report_kept_folders
from broker.replication.remote_tier import ComparedCopies
from broker.replication.replica import Replica
from broker.replication.replica_manager import ReplicaManager
from protocol.errors import ApiError, DecodeError, ErrorCode, StorageError
from protocol.extensions.recopy_call import RecopyLog, RecopyReply, RecopyState
from protocol.extensions.serialization import to_msgpack
from protocol.ids import Uuid
from storage.failures import DiskFullError

if TYPE_CHECKING:
    from broker.repair.recopy import DifferentLogRecopy, ReplaceLog

logger = logging.getLogger(__name__)

COPY_PAUSE_S: Final = 0.05


@dataclass
class _Job:
    call: RecopyLog
    state: RecopyState = RecopyState.COPYING
    recopy: DifferentLogRecopy | None = None
    problem: str | None = None
    stray_path: str | None = None
    tiered: ComparedCopies = field(default_factory=lambda: ComparedCopies([], []))


class RequestedCopies:
    def __init__(self, manager: ReplicaManager, replace_log: ReplaceLog, differences: Differences) -> None:
        self._differences = differences
        self._manager = manager
        self._replace_log = replace_log
        self._jobs: dict[tuple[Uuid, int], _Job] = {}
        """The latest copy job of each replica, by topic id and partition."""
        self._is_requested = asyncio.Event()

    async def handle(self, data: bytes, *, has_backup: bool) -> bytes:
        from storage.damage.segment_copy import measure_space_for_copies

        try:
            call = msgspec.msgpack.decode(data, type=RecopyLog)
        except msgspec.DecodeError as error:
            raise ApiError(ErrorCode.INVALID_REQUEST, str(error)) from None
        key = call.topic_id, call.partition
        if call.is_chosen:
            await self._differences.note_choice(Choice(*key, call.leader_epoch))
        replica = self._manager.by_id.get(key)
        problem = self._find_obstacle(replica, call)
        if call.lets_reassignment_delete_log and replica is not None and problem is None:
            replica.discardable_epoch = call.leader_epoch
        job = self._jobs.get(key)
        if job is not None and (job.call.leader_id, job.call.leader_epoch) != (call.leader_id, call.leader_epoch):
            job = None
        if call.starts and problem is None and (job is None or job.state is RecopyState.FAILED):
            job = self._jobs[key] = _Job(call)
            self._is_requested.set()
        reply = RecopyReply(problem=problem) if job is None else _describe(job)
        if replica is not None:
            log = replica.log
            reply = msgspec.structs.replace(
                reply,
                log_dir=log.log_dir,
                size_bytes=log.size_bytes,
                usable_bytes=await self._manager.executor.run(measure_space_for_copies, log.space),
                is_tiered=log.config.is_tiered,
            )
        return to_msgpack(msgspec.structs.replace(reply, has_backup=has_backup))

    def _find_obstacle(self, replica: Replica | None, call: RecopyLog) -> str | None:
        if replica is None:
            return "its log is offline"
        if (replica.state.leader_id, replica.state.leader_epoch) != (call.leader_id, call.leader_epoch):
            return "the partition's leader has just changed"
        if call.starts and replica.state.is_leader and not call.is_chosen:
            return "it leads the partition"
        if replica.topic_partition in self._manager.moves:
            return "its log is being moved to another directory"
        if replica.log.config.is_start_frozen:
            return "the topic is tiered, and this broker has no barnabas.tiered.url"
        return None

    async def copy_requested(self) -> None:
        """Waits for the log copies that `barnabas cluster keep-replica` requests, and runs them. Call this in a
        loop.
        """
        await self._is_requested.wait()
        self._is_requested.clear()
        self._jobs = {
            key: job
            for key, job in self._jobs.items()
            if key in self._manager.by_id or job.state is RecopyState.COPYING
        }
        for job in [each for each in self._jobs.values() if each.state is RecopyState.COPYING]:
            try:
                job.problem = await self._run(job)
            except Exception:
                logger.exception("a requested copy failed")
                job.problem = "an unexpected error, which the broker's log has"
            job.state = RecopyState.DONE if job.problem is None else RecopyState.FAILED
            job.recopy = None

    async def _run(self, job: _Job) -> str | None:
        """Runs a requested copy. Returns the reason if it fails, and otherwise None."""
        call = job.call
        replica = self._manager.by_id.get((call.topic_id, call.partition))
        if (problem := self._find_obstacle(replica, call)) is not None:
            return problem
        assert replica is not None
        return await (self._save_kept_records if replica.state.is_leader else self._copy_log)(job, replica)

    async def _save_kept_records(self, job: _Job, replica: Replica) -> str | None:
        from storage.damage.kept_records import merge_ranges, save_as_stray

        manager, directories, log = self._manager, self._manager.directories, replica.log
        if manager.remote_tier is None or not log.config.is_tiered:
            return None
        try:
            job.tiered = await manager.remote_tier.compare_copies(replica, job.call.offset)
            ranges = merge_ranges([*job.tiered.wrong, *job.tiered.unchecked])
            if ranges:
                offsets = ", ".join(f"{each.start} to {each.stop - 1}" for each in ranges)
                logger.warning("%s: tiered storage may lack the chosen records at %s", log.topic_partition, offsets)
            save = partial(save_as_stray, log, ranges, are_strays_logs=directories.are_strays_logs)
            job.stray_path = await manager.executor.lane(f"{log.log_dir}:recopy").run(save)
        except DiskFullError as error:
            return (
                None
                if job.call.lets_leader_skip_saving
                else f"{error}. Free some space, or give them up with --discard"
            )
        except (ApiError, DecodeError, StorageError, OSError) as error:
            return str(error)
        if job.stray_path is not None and job.stray_path not in directories.stray_directories:
            logger.warning("%s: the chosen records at those offsets stay in %s", log.topic_partition, job.stray_path)
            directories.stray_directories.append(job.stray_path)
            report_kept_folders(directories, manager.safeguards)
        return None

    async def _copy_log(self, job: _Job, replica: Replica) -> str | None:
        """Replaces a follower's log with a copy of the leader's. Returns the reason if that fails, and otherwise
        None.
        """
        from broker.repair.peers import NoSourceError  # Most nodes never need these.
        from broker.repair.recopy import DifferentLogRecopy

        call = job.call
        name, old = replica.topic_partition, replica.log
        logger.warning("%s is copied again from broker %d, whose records were chosen", name, call.leader_id)
        job.recopy = DifferentLogRecopy(self._manager, replica, self._replace_log, call.offset)
        await self._differences.note_choice(Choice(call.topic_id, call.partition, call.leader_epoch))
        try:
            if not await job.recopy.run():
                return "the partition's leader or the log's directory has changed"
        except (NoSourceError, ApiError, StorageError, OSError) as error:
            logger.warning("%s keeps its old log, because the copy has failed: %s", name, error)
            if isinstance(error, StorageError):
                self._manager.storage_failed(error)
            return str(error)
        job.stray_path = old.directory
        logger.warning("%s: the earlier records of this replica stay in %s", name, old.directory)
        await self._differences.note_copy(call.topic_id, call.partition)
        return None


def _describe(job: _Job) -> RecopyReply:
    copied_bytes = 0 if job.recopy is None else job.recopy.copied_bytes
    return RecopyReply(
        state=job.state,
        problem=job.problem,
        copied_bytes=copied_bytes,
        stray_path=job.stray_path,
        wrong_offsets=tuple((each[0], each[-1]) for each in job.tiered.wrong),
        unchecked_offsets=tuple((each[0], each[-1]) for each in job.tiered.unchecked),
    )
