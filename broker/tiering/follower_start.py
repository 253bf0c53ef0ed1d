"""Finds the offset at which a follower continues fetching after it has fallen behind the leader's local log.

The records that the follower needs next exist only in remote storage, and the follower does not copy them. Instead, it
picks a remote segment, empties its own log, and continues at the offset after that segment. It loads the leader epochs
and the producer state from the segment's indexes. There must be no gap between that segment and the start of the
leader's local log, so that the leader can serve all later records.

The follower first asks the leader to confirm that the whole segment is part of the leader's log. Apache Kafka checks
only one of the segment's offsets.

With follower.fetch.last.tiered.offset.enable, an empty follower also skips the leader's local segments that are already
copied to remote storage (KIP-1023). Counterpart: TierStateMachine.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable

from broker.replication.replica import Replica
from broker.tiering.context import TieringContext
from broker.tiering.metadata_topic import MetadataTopic
from broker.tiering.storage_manager import RemoteStorageManager
from protocol.constants import EARLIEST, EARLIEST_LOCAL, EARLIEST_PENDING_UPLOAD
from protocol.errors import ApiError, DecodeError, ErrorCode
from protocol.ids import OffsetAndEpoch
from protocol.messages.list_offsets import ListOffsetsRequest, ListOffsetsResponse
from protocol.messages.offset_for_leader_epoch import OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse
from protocol.schema import Message
from storage.checkpoints import decode_leader_epochs
from storage.log import Log, RemotePrefix
from storage.producer_snapshot import decode_snapshot
from storage.remote.errors import DamagedCopyError, StoreError
from storage.remote.segment_format import SegmentIndexes
from storage.remote.segment_metadata import RemoteSegment


class FollowerStarts:
    def __init__(self, context: TieringContext, metadata: MetadataTopic, storage: RemoteStorageManager) -> None:
        self._context = context
        self._metadata = metadata
        self._storage = storage
        self._connections = context.new_connections()

    def close(self) -> None:
        self._connections.close()

    async def remote_prefix(self, replica: Replica, leader_id: int, leader_epoch: int, log: Log) -> RemotePrefix | None:
        counters = self._context.counters[replica.topic_partition.topic]
        counters.follower_start_requests += 1
        leader = _Leader(self._connections.to(leader_id).send, self._context.config.node_id, replica, leader_epoch)
        try:
            return await self._find_prefix(replica, leader, log)
        except (StoreError, DecodeError, ApiError, OSError) as error:
            counters.follower_start_errors += 1
            code = error.code if isinstance(error, ApiError) else ErrorCode.KAFKA_STORAGE_ERROR
            raise ApiError(code, str(error)) from error

    async def _find_prefix(self, replica: Replica, leader: _Leader, log: Log) -> RemotePrefix | None:
        start_offset = await leader.offset(EARLIEST)
        next_offset = await leader.offset(EARLIEST_LOCAL)
        # The leader has no remote-only records that this follower lacks.
        if next_offset <= max(start_offset, log.log_end_offset):
            return None
        if self._context.config.follower_fetch_last_tiered_offset_enable and not log.size_bytes:
            next_offset = max(next_offset, await leader.offset(EARLIEST_PENDING_UPLOAD))
        segment, indexes = await self._segment_before(replica, leader, next_offset)
        epochs, producers = decode_leader_epochs(indexes.leader_epochs), decode_snapshot(indexes.producer_snapshot)
        return RemotePrefix(start_offset, segment.end_offset + 1, epochs, producers)

    async def _segment_before(
        self, replica: Replica, leader: _Leader, offset: int
    ) -> tuple[RemoteSegment, SegmentIndexes]:
        message = f"no remote segment of the leader's log is known to have offset {offset - 1}"
        failure: Exception = ApiError(ErrorCode.OFFSET_NOT_AVAILABLE, message)
        segments = self._metadata.segments_of(replica).ending_from(offset - 1)
        for segment in [each for each in segments if each.start_offset < offset]:
            end = await leader.end_of_epoch(segment.last_epoch)
            # The leader has the segment's last offset in the same epoch, so their logs are equal up to there.
            if end.epoch == segment.last_epoch and end.offset > segment.end_offset:
                try:
                    return segment, await self._storage.fetch_indexes(segment)
                except DamagedCopyError as error:
                    failure = error
        raise failure


class _Leader:
    """Sends a follower's ListOffsets and OffsetForLeaderEpoch requests to the leader of one partition. From the
    responses, the follower finds out where to resume fetching after it has skipped the remote segments.
    """

    def __init__(
        self, send: Callable[[Message], Awaitable[Message]], node_id: int, replica: Replica, leader_epoch: int
    ) -> None:
        self._send = send
        self._node_id = node_id
        self._topic, self._partition = replica.topic_partition
        self._leader_epoch = leader_epoch

    async def offset(self, timestamp: int) -> int:
        partition = ListOffsetsRequest.ListOffsetsPartition(
            partition_index=self._partition, current_leader_epoch=self._leader_epoch, timestamp=timestamp
        )
        topic = ListOffsetsRequest.ListOffsetsTopic(name=self._topic, partitions=[partition])
        response = await self._send(ListOffsetsRequest(replica_id=self._node_id, topics=[topic]))
        assert isinstance(response, ListOffsetsResponse)
        result = response.topics[0].partitions[0]
        if result.error_code == ErrorCode.UNSUPPORTED_VERSION and timestamp == EARLIEST_PENDING_UPLOAD:
            return -1  # An older Apache Kafka.
        if result.error_code:
            raise ApiError(ErrorCode(result.error_code))
        return result.offset

    async def end_of_epoch(self, epoch: int) -> OffsetAndEpoch:
        partition = OffsetForLeaderEpochRequest.OffsetForLeaderPartition(
            partition=self._partition, current_leader_epoch=self._leader_epoch, leader_epoch=epoch
        )
        topic = OffsetForLeaderEpochRequest.OffsetForLeaderTopic(topic=self._topic, partitions=[partition])
        response = await self._send(OffsetForLeaderEpochRequest(replica_id=self._node_id, topics=[topic]))
        assert isinstance(response, OffsetForLeaderEpochResponse)
        result = response.topics[0].partitions[0]
        if result.error_code:
            raise ApiError(ErrorCode(result.error_code))
        return OffsetAndEpoch(result.end_offset, result.leader_epoch)
