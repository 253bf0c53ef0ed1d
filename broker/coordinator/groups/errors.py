"""Translates errors from the group coordinator's log into the error codes that clients expect.

If a whole request, such as an OffsetCommit, fails, then its response has the same error for every partition.
Counterpart: handleOffsetFetchException of GroupCoordinatorService.
"""

from __future__ import annotations

from typing import Final

from broker.coordinator.groups.offset_requests import INVALID_OFFSET
from broker.coordinator.runtime.errors import append_error
from protocol.errors import ErrorCode
from protocol.messages.offset_commit import OffsetCommitRequest, OffsetCommitResponse
from protocol.messages.offset_fetch import OffsetFetchRequest, OffsetFetchResponse
from protocol.messages.txn_offset_commit import TxnOffsetCommitRequest, TxnOffsetCommitResponse

_FETCH_ERRORS: Final = {
    # Consumers before 3.9 do not know COORDINATOR_NOT_AVAILABLE here. On NOT_COORDINATOR they look for the coordinator
    # again.
    ErrorCode.UNKNOWN_TOPIC_OR_PARTITION: ErrorCode.NOT_COORDINATOR,
    ErrorCode.NOT_ENOUGH_REPLICAS: ErrorCode.NOT_COORDINATOR,
    ErrorCode.REQUEST_TIMED_OUT: ErrorCode.NOT_COORDINATOR,
}

GROUP_ERROR_VERSION: Final = 2


def operation_error(error: ErrorCode) -> ErrorCode:
    # A transaction could not be verified for now. On this error clients retry without looking for the coordinator
    # again.
    return ErrorCode.COORDINATOR_LOAD_IN_PROGRESS if error == ErrorCode.NETWORK_EXCEPTION else append_error(error)


def offset_write_error(error: ErrorCode) -> ErrorCode:
    """Returns the error of an offset commit. Its offsets are one batch, which may be too large for the log."""
    if error in (ErrorCode.MESSAGE_TOO_LARGE, ErrorCode.RECORD_LIST_TOO_LARGE):
        return ErrorCode.INVALID_COMMIT_OFFSET_SIZE
    return operation_error(error)


def sync_error(error: ErrorCode) -> ErrorCode:
    # Java's consumer throws an exception if SyncGroup reports a loading coordinator. This error makes it rejoin.
    is_loading = error == ErrorCode.COORDINATOR_LOAD_IN_PROGRESS
    return ErrorCode.REBALANCE_IN_PROGRESS if is_loading else operation_error(error)


def fetch_error(error: ErrorCode) -> ErrorCode:
    return _FETCH_ERRORS.get(error) or operation_error(error)


def commit_error(request: OffsetCommitRequest, error: ErrorCode) -> OffsetCommitResponse:
    return OffsetCommitResponse(
        topics=[
            OffsetCommitResponse.OffsetCommitResponseTopic(
                name=topic.name,
                topic_id=topic.topic_id,
                partitions=[
                    OffsetCommitResponse.OffsetCommitResponsePartition(
                        partition_index=partition.partition_index, error_code=error
                    )
                    for partition in topic.partitions
                ],
            )
            for topic in request.topics
        ]
    )


def txn_commit_error(request: TxnOffsetCommitRequest, error: ErrorCode) -> TxnOffsetCommitResponse:
    return TxnOffsetCommitResponse(
        topics=[
            TxnOffsetCommitResponse.TxnOffsetCommitResponseTopic(
                name=topic.name,
                topic_id=topic.topic_id,
                partitions=[
                    TxnOffsetCommitResponse.TxnOffsetCommitResponsePartition(
                        partition_index=partition.partition_index, error_code=error
                    )
                    for partition in topic.partitions
                ],
            )
            for topic in request.topics
        ]
    )


def fetch_group_error(
    request: OffsetFetchRequest.OffsetFetchRequestGroup, error: ErrorCode, api_version: int
) -> OffsetFetchResponse.OffsetFetchResponseGroup:
    """Builds one group's OffsetFetch error response. Before version 2, the error goes into each partition."""
    response = OffsetFetchResponse.OffsetFetchResponseGroup(group_id=request.group_id)
    if api_version >= GROUP_ERROR_VERSION:
        response.error_code = error
        return response
    response.topics = [
        OffsetFetchResponse.OffsetFetchResponseTopics(
            name=topic.name,
            topic_id=topic.topic_id,
            partitions=[
                OffsetFetchResponse.OffsetFetchResponsePartitions(
                    partition_index=index,
                    committed_offset=INVALID_OFFSET,
                    committed_leader_epoch=-1,
                    metadata="",
                    error_code=error,
                )
                for index in topic.partition_indexes
            ],
        )
        for topic in request.topics or ()
    ]
    return response
