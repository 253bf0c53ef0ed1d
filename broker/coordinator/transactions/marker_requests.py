"""Builds WriteTxnMarkers requests for one broker, and interprets the result for each partition."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from enum import Enum
from typing import Final

from broker.coordinator.transactions.pending_markers import PendingMarkers
from protocol.errors import ErrorCode
from protocol.ids import TopicPartition, by_topic
from protocol.messages.write_txn_markers import WriteTxnMarkersRequest, WriteTxnMarkersResponse


class MarkerStatus(Enum):
    WRITTEN = "written"
    """The marker is written, or need not be, because the partition cannot have records of the transaction."""
    RETRY = "retry"
    REFUSED = "refused"
    """The partition knows a later epoch of the producer or of the coordinator."""


_STATUS_BY_ERROR: Final = {
    ErrorCode.NONE: MarkerStatus.WRITTEN,
    ErrorCode.UNSUPPORTED_FOR_MESSAGE_FORMAT: MarkerStatus.WRITTEN,
    ErrorCode.UNSUPPORTED_VERSION: MarkerStatus.WRITTEN,
    ErrorCode.INVALID_PRODUCER_EPOCH: MarkerStatus.REFUSED,
    ErrorCode.TRANSACTION_COORDINATOR_FENCED: MarkerStatus.REFUSED,
}


def marker_status(error: ErrorCode) -> MarkerStatus:
    """Classifies an error. Unexpected errors, which are fatal in Kafka, are retried here."""
    return _STATUS_BY_ERROR.get(error, MarkerStatus.RETRY)


class MarkerEntry:
    """The marker of one transaction for the partitions that one broker leads, in order. `coordinator_epoch` is that of
    the request in which it was last sent."""

    __slots__ = ("coordinator_epoch", "partitions", "pending")

    def __init__(self, pending: PendingMarkers, partitions: Sequence[TopicPartition]) -> None:
        self.pending = pending
        self.partitions = partitions
        self.coordinator_epoch = -1


def request_of(entries: Iterable[MarkerEntry]) -> WriteTxnMarkersRequest:
    return WriteTxnMarkersRequest(
        markers=[
            WriteTxnMarkersRequest.WritableTxnMarker(
                producer_id=entry.pending.producer_id,
                producer_epoch=entry.pending.epoch,
                transaction_result=entry.pending.is_commit,
                topics=[
                    WriteTxnMarkersRequest.WritableTxnMarkerTopic(name=topic, partition_indexes=partitions)
                    for topic, partitions in by_topic(entry.partitions).items()
                ],
                coordinator_epoch=entry.coordinator_epoch,
                transaction_version=entry.pending.transaction_version,
            )
            for entry in entries
        ]
    )


def errors_of(response: WriteTxnMarkersResponse) -> dict[tuple[int, TopicPartition], ErrorCode]:
    """Returns the errors by producer id and partition. A producer has one transaction at a time."""
    return {
        (marker.producer_id, TopicPartition(topic.name, partition.partition_index)): _code(partition.error_code)
        for marker in response.markers
        for topic in marker.topics
        for partition in topic.partitions
    }


def _code(number: int) -> ErrorCode:
    try:
        return ErrorCode(number)
    except ValueError:
        return ErrorCode.UNKNOWN_SERVER_ERROR
