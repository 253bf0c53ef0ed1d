"""Writes the markers that end transactions, in the partitions that this broker leads.

This module handles WriteTxnMarkers requests. A marker is a control batch that carries a producer's id and epoch. The
leader appends it after two checks (producer_entry.py):

- The marker's producer epoch must not be older than that producer's last epoch in the log. From transaction version 2
  on, it must be newer.
- The coordinator that sent the marker must not have been replaced.

The marker takes effect when the high watermark passes it. The group coordinator writes the markers of
`__consumer_offsets`, because these markers change the group coordinator's state.

The transaction coordinator of this same broker calls `write_markers`, without a request. Counterpart:
KafkaApis.handleWriteTxnMarkersRequest; KIP-98, KIP-890, KIP-1228.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterator, Sequence
from typing import Final

from broker.coordinator.groups.group_coordinator import GroupCoordinator
from broker.coordinator.runtime.results import ResultOrFuture, map_result, resolve
from broker.coordinator.runtime.shard import TransactionMarker
from broker.coordinator.transactions.pending_markers import MarkerErrors, PartitionMarker
from broker.environment.environment import Clock
from broker.replication.directories.slow_writes import AppendResult
from broker.replication.leader.delayed import DelayedProduce, OnOutcome
from broker.replication.replica import ACKS_ALL, Replica
from broker.replication.replica_manager import ReplicaManager
from protocol.coordinator.partitioning import GROUP_METADATA_TOPIC
from protocol.errors import ApiError, ErrorCode
from protocol.extensions.tags import Tag, encode_tag
from protocol.ids import TopicPartition
from protocol.messages.write_txn_markers import WriteTxnMarkersRequest, WriteTxnMarkersResponse
from protocol.records.batch import NO_PRODUCER_EPOCH
from protocol.records.builder import build_end_transaction_marker
from protocol.records.control import EndTransactionMarker
from storage.producer_entry import TRANSACTION_VERSION_UNKNOWN, CommitMarker
from storage.validation import AppendOrigin, prepare_append

APPENDS_PER_SLICE: Final = 64
_NOT_READY: Final = frozenset(
    {
        ErrorCode.COORDINATOR_NOT_AVAILABLE,
        ErrorCode.COORDINATOR_LOAD_IN_PROGRESS,
        ErrorCode.NOT_COORDINATOR,
    }
)
"""If the group coordinator fails to write a marker with one of these errors, NOT_LEADER_OR_FOLLOWER is reported
instead. Transaction coordinators understand that error code."""


class TransactionMarkers:
    def __init__(
        self, replicas: ReplicaManager, groups: GroupCoordinator, clock: Clock, timeout_ms: Callable[[], int]
    ) -> None:
        """Creates the marker writer. `timeout_ms` returns request.timeout.ms, which limits the wait for replication."""
        self._replicas = replicas
        self._groups = groups
        self._clock = clock
        self._timeout_ms = timeout_ms

    def write(self, request: WriteTxnMarkersRequest) -> ResultOrFuture[WriteTxnMarkersResponse]:
        return map_result(self.write_markers(list(_requested_markers(request))), self._respond)

    def _respond(self, errors: MarkerErrors) -> WriteTxnMarkersResponse:
        """Builds the WriteTxnMarkers response.

        The response also lists the partitions whose markers are already synced to disk, so that the coordinator needs
        no extra request to find that out.
        """
        response = _response_of(errors)
        written = (self._replicas.by_name.get(partition) for (_, partition), error in errors.items() if not error)
        if synced := {each.topic_partition for each in written if each is not None and each.has_synced_committed}:
            encode_tag(response, Tag.SYNCED_MARKERS, sorted(synced))
        return response

    def write_markers(self, markers: Sequence[PartitionMarker]) -> ResultOrFuture[MarkerErrors]:
        """Writes transaction markers, and returns their error codes once each marker is replicated or has failed.

        Markers for the same partition are written in the given order.
        """
        writing = _MarkerWrites(self._timeout_ms)
        if len(markers) > APPENDS_PER_SLICE:
            return asyncio.get_running_loop().create_task(self._write_in_slices(markers, writing))
        for marker, partition in markers:
            self._write_one(marker, partition, writing)
        return writing.result()

    async def _write_in_slices(self, markers: Sequence[PartitionMarker], writing: _MarkerWrites) -> MarkerErrors:
        for number, (marker, partition) in enumerate(markers, 1):
            self._write_one(marker, partition, writing)
            if number % APPENDS_PER_SLICE == 0:
                await asyncio.sleep(0)
        outcome = writing.result()
        return await resolve(outcome)

    def _write_one(self, marker: TransactionMarker, partition: TopicPartition, writing: _MarkerWrites) -> None:
        replica = self._replicas.by_name.get(partition)
        finish = writing.expect(marker.producer_id, partition)
        if replica is None:
            finish(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
        elif (
            marker.producer_id < 0
            or marker.producer_epoch == NO_PRODUCER_EPOCH
            or marker.transaction_version == TRANSACTION_VERSION_UNKNOWN
        ):
            finish(ErrorCode.INVALID_REQUEST)  # The marker is of no transaction. Kafka fails on it.
        elif partition.topic == GROUP_METADATA_TOPIC:
            self._complete_offsets(marker, partition.partition, finish)
        elif replica.settings.rules.is_unfinished_copy:
            # The transaction's records were rejected, and its marker would take an offset of the source's records.
            finish(ErrorCode.NONE if replica.state.is_leader else ErrorCode.NOT_LEADER_OR_FOLLOWER)
        else:
            self._append(marker, replica, writing, finish)

    def _complete_offsets(self, marker: TransactionMarker, partition: int, finish: OnOutcome) -> None:
        def completed(error: ErrorCode) -> None:
            finish(ErrorCode.NOT_LEADER_OR_FOLLOWER if error in _NOT_READY else error)

        outcome = self._groups.complete_transaction(partition, marker)
        if isinstance(outcome, asyncio.Future):
            outcome.add_done_callback(lambda done: completed(done.result()))
        else:
            completed(outcome)

    def _append(self, marker: TransactionMarker, replica: Replica, writing: _MarkerWrites, finish: OnOutcome) -> None:
        now_ms = self._clock.wall_ms()
        batch = build_end_transaction_marker(
            EndTransactionMarker(marker.is_commit, marker.coordinator_epoch),
            timestamp=now_ms,
            producer_id=marker.producer_id,
            producer_epoch=marker.producer_epoch,
        )
        origin = AppendOrigin.COORDINATOR
        try:
            if marker.is_commit and not self._replicas.slow_directories.slow:
                offset = replica.append_own(batch, CommitMarker(marker.coordinator_epoch, marker.transaction_version))
                if offset >= 0:
                    writing.wait_for(replica, offset, finish)
                    return
            prepared = prepare_append(batch, replica.settings.rules, now_ms=now_ms, origin=origin)
            info = replica.append_or_enqueue(
                prepared, ACKS_ALL, now_ms, origin, transaction_version=marker.transaction_version
            )
        except Exception as error:
            finish(_code(error))
            return
        if not isinstance(info, asyncio.Future):
            writing.wait_for(replica, info.last_offset, finish)
            return

        def appended(done: asyncio.Future[AppendResult]) -> None:
            error = done.exception()
            if error is not None:
                finish(_code(error))
            elif replica.leads_in(done.result().leader_epoch):
                writing.wait_for(replica, done.result().info.last_offset, finish)
            else:  # Another leader's high watermark does not confirm records written here.
                finish(ErrorCode.NOT_LEADER_OR_FOLLOWER)

        info.add_done_callback(appended)


class _MarkerWrites:
    """The markers of one WriteTxnMarkers request, and the results of the writes so far."""

    def __init__(self, timeout_ms: Callable[[], int]) -> None:
        self._timeout_ms = timeout_ms
        self._errors: MarkerErrors = {}
        self._open = 0
        self._future: asyncio.Future[MarkerErrors] | None = None
        self._delayed: DelayedProduce | None = None

    def expect(self, producer_id: int, partition: TopicPartition) -> OnOutcome:
        self._open += 1

        def finish(code: ErrorCode) -> None:
            self._errors[producer_id, partition] = code
            self._open -= 1
            if not self._open and self._future is not None and not self._future.done():
                self._future.set_result(self._errors)

        return finish

    def wait_for(self, replica: Replica, offset: int, finish: OnOutcome) -> None:
        """Calls `finish` when the high watermark has passed the marker at `offset`.

        If the wait fails first, `finish` is called with the error.
        """
        end_offset = offset + 1
        if replica.log.high_watermark >= end_offset:
            finish(replica.state.acknowledgement)
        elif not replica.state.is_leader or replica.is_stopped:
            finish(ErrorCode.NOT_LEADER_OR_FOLLOWER)
        else:
            if self._delayed is None or self._delayed.future.done():
                self._delayed = DelayedProduce(asyncio.get_running_loop(), self._timeout_ms() / 1000)
            self._delayed.wait_for(replica.high_watermark_waiters, end_offset, finish)

    def result(self) -> ResultOrFuture[MarkerErrors]:
        if not self._open:
            return self._errors
        self._future = asyncio.get_running_loop().create_future()
        return self._future


def _response_of(errors: MarkerErrors) -> WriteTxnMarkersResponse:
    by_producer: dict[int, dict[TopicPartition, ErrorCode]] = {}
    for (producer_id, partition), error in errors.items():
        by_producer.setdefault(producer_id, {})[partition] = error
    return WriteTxnMarkersResponse(
        markers=[
            WriteTxnMarkersResponse.WritableTxnMarkerResult(producer_id=producer_id, topics=_by_topic(of_producer))
            for producer_id, of_producer in by_producer.items()
        ]
    )


def _requested_markers(request: WriteTxnMarkersRequest) -> Iterator[PartitionMarker]:
    for each in request.markers:
        marker = TransactionMarker(
            each.producer_id,
            each.producer_epoch,
            each.coordinator_epoch,
            each.transaction_result,
            each.transaction_version,
        )
        partitions = (TopicPartition(topic.name, index) for topic in each.topics for index in topic.partition_indexes)
        for partition in dict.fromkeys(partitions):
            yield marker, partition


def _by_topic(
    errors: dict[TopicPartition, ErrorCode],
) -> list[WriteTxnMarkersResponse.WritableTxnMarkerTopicResult]:
    topics: dict[str, WriteTxnMarkersResponse.WritableTxnMarkerTopicResult] = {}
    for (name, index), error in errors.items():
        topic = topics.get(name)
        if topic is None:
            topic = topics[name] = WriteTxnMarkersResponse.WritableTxnMarkerTopicResult(name=name, partitions=[])
        topic.partitions.append(
            WriteTxnMarkersResponse.WritableTxnMarkerPartitionResult(partition_index=index, error_code=error)
        )
    return list(topics.values())


def _code(error: BaseException) -> ErrorCode:
    # Any other error has taken the log offline, and was logged.
    return error.code if isinstance(error, ApiError) else ErrorCode.KAFKA_STORAGE_ERROR
