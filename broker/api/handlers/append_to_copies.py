"""Handles the private call AppendToCopies, with which `barnabas migrate topics` writes an unfinished copy.

The leader appends the batches at their own offsets, and responds as for acks=all. Followers, syncs and the backup see
ordinary appends. A log that must begin at a higher offset gets placeholders up to there, and its start then moves as
for DeleteRecords. So a log start offset never passes the high watermark.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from functools import partial
from typing import Final

import msgspec

from broker.api.handlers.context import NodeServices
from broker.environment.time_slicing import TimeSlicer
from broker.replication.leader.delayed import DelayedProduce, OffsetQueue
from broker.replication.replica import ACKS_ALL, Replica
from protocol.errors import ApiError, ErrorCode, StorageError
from protocol.extensions.migration_call import (
    ANY_END,
    MIGRATION_FEATURE,
    AppendToCopies,
    CopyAppend,
    CopyReply,
    CopyResult,
)
from protocol.extensions.serialization import to_msgpack
from storage.copied_batches import split_copied
from storage.log import AppendInfo

APPENDS_MAX: Final = 10_000
TIMEOUT_MAX_MS: Final = 120_000


async def handle_call(node: NodeServices, encoded: bytes) -> bytes:
    try:
        call = msgspec.msgpack.decode(encoded, type=AppendToCopies)
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
        raise ApiError(ErrorCode.INVALID_REQUEST, f"the call is malformed: {error}") from None
    if len(call.appends) > APPENDS_MAX:
        raise ApiError(ErrorCode.INVALID_REQUEST, f"a call may name at most {APPENDS_MAX} partitions")
    voter_ids = (each.id for each in node.config.controller_quorum_voters)
    levels = node.metadata.image.cluster.list_levels(MIGRATION_FEATURE, voter_ids)
    if unsupported := sorted(node_id for node_id, level in levels.items() if not level):
        return to_msgpack(CopyReply([], unsupported))
    timeout_s = min(max(call.timeout_ms, 0), TIMEOUT_MAX_MS) / 1000
    slicer = TimeSlicer(node.clock)
    results: list[asyncio.Future[CopyResult]] = []
    for append in call.appends:
        try:
            copy = _CopyLeader(node, append, timeout_s)
            await copy.append(slicer)
            results.append(asyncio.ensure_future(copy.commit()))
        except (ApiError, StorageError) as error:
            results.append(asyncio.get_running_loop().create_future())
            results[-1].set_result(_describe_failure(error))
        await slicer.pause()
    return to_msgpack(CopyReply(await asyncio.gather(*results), levels=levels))


class _CopyLeader:
    """One partition's part of a call. Every step fails once the leader epoch has changed."""

    def __init__(self, node: NodeServices, append: CopyAppend, timeout_s: float) -> None:
        replica = node.replicas.find_by_id(append.topic_id, append.partition)
        if replica is None:
            raise ApiError(ErrorCode.NOT_LEADER_OR_FOLLOWER)
        self._node, self._append, self._timeout_s = node, append, timeout_s
        self._replica: Replica = replica
        self._leader_epoch = replica.state.leader_epoch
        self._end_offset = replica.log.log_end_offset if append.expected_end == ANY_END else append.expected_end
        self._check_end()
        if append.expected_end == ANY_END and append.batches:
            raise ApiError(ErrorCode.INVALID_REQUEST, "batches need an expected log end offset")

    async def append(self, slicer: TimeSlicer) -> None:
        replica = self._replica
        segment_bytes = replica.log.config.segment_bytes
        for run in split_copied(self._append.batches, self._end_offset, self._leader_epoch, segment_bytes):
            replica.check_append(ACKS_ALL)
            info = await self._change(partial(self._write, run.batches, self._node.clock.wall_ms()))
            self._end_offset = run.end_offset
            self._check_leader()
            replica.count_append(info)
            replica.when_idle(replica.on_append)
            await slicer.pause()

    async def commit(self) -> CopyResult:
        """Waits until the log is committed, and raises its start if the call asks for that."""
        replica = self._replica
        try:
            self._check_leader()
            if replica.log.high_watermark < self._end_offset:
                await self._wait_for(replica.high_watermark_waiters, self._end_offset)
            if self._append.start_offset > 0:
                await self._raise_start(self._append.start_offset)
            self._check_leader()
        except (ApiError, StorageError) as error:
            return _describe_failure(error)
        log = replica.log
        return CopyResult(start_offset=log.log_start_offset, end_offset=self._end_offset, size_bytes=log.size_bytes)

    async def _raise_start(self, offset: int) -> None:
        replica = self._replica

        def advance() -> None:
            self._check_end()
            replica.log.advance_log_start_offset(offset)

        await self._change(advance)
        replica.wake_idle()
        log = replica.log
        await self._node.replicas.checkpoints.write(log.log_dir, [log])
        self._check_leader()
        is_stored = log.failure is None and not self._node.replicas.directories.of(log).is_checkpoint_due
        if not is_stored or log.log_start_offset < offset:
            raise ApiError(ErrorCode.KAFKA_STORAGE_ERROR, "the new log start offset could not be stored")
        if replica.low_watermark < offset:
            await self._wait_for(replica.low_watermark_waiters, offset)

    def _write(self, batches: memoryview, now_ms: int) -> AppendInfo:
        self._check_end()
        return self._replica.log.append_as_follower(batches, leader_epoch=self._leader_epoch, now_ms=now_ms)

    async def _change[T](self, work: Callable[[], T]) -> T:
        try:
            return await self._replica.change_log(work)
        except Exception as error:
            self._replica.report_failure(error)
            raise

    async def _wait_for(self, waiters: OffsetQueue, offset: int) -> None:
        outcomes: list[ErrorCode] = []
        delayed = DelayedProduce(asyncio.get_running_loop(), self._timeout_s)
        delayed.wait_for(waiters, offset, outcomes.append)
        await delayed.future
        if outcomes[0] != ErrorCode.NONE:
            raise ApiError(outcomes[0])

    def _check_leader(self) -> None:
        if not self._replica.leads_in(self._leader_epoch):
            raise ApiError(ErrorCode.NOT_LEADER_OR_FOLLOWER)

    def _check_end(self) -> None:
        self._check_leader()
        replica = self._replica
        if not replica.settings.rules.is_unfinished_copy:
            raise ApiError(ErrorCode.POLICY_VIOLATION, f"{replica.topic_partition.topic} is not an unfinished copy")
        if (found := replica.log.log_end_offset) != self._end_offset:
            message = f"{replica.topic_partition} ends at offset {found}, not at {self._end_offset}"
            raise ApiError(ErrorCode.OFFSET_OUT_OF_RANGE, message)


def _describe_failure(error: ApiError | StorageError) -> CopyResult:
    if isinstance(error, ApiError):
        return CopyResult(int(error.code), error.message)
    return CopyResult(int(ErrorCode.KAFKA_STORAGE_ERROR), str(error))
