"""Deleting the oldest records of partitions. Counterpart: `Admin.deleteRecords`."""

from __future__ import annotations

from collections.abc import Mapping

from client.client import Client
from client.errors import ClientError, RefusedError, ThrottledError, UnreachableError
from client.offsets import leaders
from protocol.errors import ErrorCode
from protocol.ids import TopicPartition
from protocol.messages.delete_records import DeleteRecordsRequest, DeleteRecordsResponse


def delete_records(
    client: Client, before: Mapping[TopicPartition, int]
) -> tuple[dict[TopicPartition, int], dict[TopicPartition, RefusedError]]:
    """Deletes the records before an offset in each partition.

    Returns the new log start offsets, and an error for each partition whose deletion was rejected or timed out. A
    failure in one partition does not stop the deletion in the others.
    """
    begins: dict[TopicPartition, int] = {}
    refused: dict[TopicPartition, RefusedError] = {}
    unavailable: dict[TopicPartition, ClientError] = {}
    unconfirmed: set[TopicPartition] = set()

    def attempt() -> None:
        left = {each: offset for each, offset in before.items() if each not in begins and each not in refused}
        by_leader: dict[int | None, dict[TopicPartition, int]] = {}
        for partition, leader in leaders(client, {partition.topic for partition in left}).items():
            if partition in left:
                by_leader.setdefault(leader, {})[partition] = left[partition]
        unavailable.clear()
        for results in client.map(lambda leader: _delete_at_leader(client, leader, by_leader[leader]), by_leader):
            for partition, result in results.items():
                if isinstance(result, int):
                    begins[partition] = result
                elif isinstance(result, RefusedError) and not result.is_retriable:
                    refused[partition] = result
                else:
                    unavailable[partition] = result
                    if isinstance(result, UnreachableError) and isinstance(result.unanswered, DeleteRecordsRequest):
                        unconfirmed.add(partition)
        if unavailable:
            raise next(iter(unavailable.values()))

    try:
        client.retry(attempt)
    except UnreachableError as error:
        if isinstance(error, ThrottledError) or not unavailable:
            raise
        for partition, cause in unavailable.items():
            refused[partition] = RefusedError(ErrorCode.REQUEST_TIMED_OUT, str(cause))
            if partition in unconfirmed:
                refused[partition].mark_outcome_unknown()
    return begins, refused


def _delete_at_leader(
    client: Client, leader: int | None, before: Mapping[TopicPartition, int]
) -> Mapping[TopicPartition, int | ClientError]:
    if leader is None:
        return {each: UnreachableError(f"{each} currently has no leader") for each in before}
    topics: dict[str, DeleteRecordsRequest.DeleteRecordsTopic] = {}
    for (name, number), offset in before.items():
        topic = topics.setdefault(name, DeleteRecordsRequest.DeleteRecordsTopic(name=name))
        topic.partitions.append(DeleteRecordsRequest.DeleteRecordsPartition(partition_index=number, offset=offset))
    request = DeleteRecordsRequest(topics=list(topics.values()), timeout_ms=client.request_timeout_ms)
    try:
        response = client.ask(request, DeleteRecordsResponse, leader)
    except ThrottledError:
        raise
    except UnreachableError as error:
        return dict.fromkeys(before, error)
    return {
        TopicPartition(topic.name, part.partition_index): RefusedError(
            part.error_code, None, "delete", topic=topic.name
        )
        if part.error_code
        else part.low_watermark
        for topic in response.topics
        for part in topic.partitions
    }
