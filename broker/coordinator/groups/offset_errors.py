"""Responses to requests for offsets that failed as a whole. They have the same error for every partition."""

from __future__ import annotations

from typing import Final

from broker.coordinator.groups.offset_requests import INVALID_OFFSET
from protocol.errors import ErrorCode
from protocol.messages.offset_commit import OffsetCommitRequest, OffsetCommitResponse
from protocol.messages.offset_fetch import OffsetFetchRequest, OffsetFetchResponse
from protocol.messages.txn_offset_commit import TxnOffsetCommitRequest, TxnOffsetCommitResponse

GROUP_ERROR_VERSION: Final = 2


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
    """Makes the response for a group. Up to version 1 there is no place for an error but in the partitions."""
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
