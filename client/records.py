"""Deleting the oldest records of partitions. Counterpart: `Admin.deleteRecords`."""

from __future__ import annotations

from collections.abc import Mapping

from client.client import Client
from client.errors import RefusedError, UnreachableError
from client.offsets import leaders
from protocol.ids import TopicPartition
from protocol.messages.delete_records import DeleteRecordsRequest, DeleteRecordsResponse


def delete_records(
    client: Client, before: Mapping[TopicPartition, int]
) -> tuple[dict[TopicPartition, int], dict[TopicPartition, RefusedError]]:
    """Deletes the records before an offset in each partition.

    Returns the new log start offsets, and the rejected partitions.
    """
    begins: dict[TopicPartition, int] = {}
    refused: dict[TopicPartition, RefusedError] = {}

    def attempt() -> None:
        left = {partition: offset for partition, offset in before.items() if partition not in begins}
        by_leader: dict[int, dict[TopicPartition, int]] = {}
        for partition, leader in leaders(client, {partition.topic for partition in left}).items():
            if partition in left:
                if leader is None:
                    raise UnreachableError(f"{partition} has no leader at this moment")
                by_leader.setdefault(leader, {})[partition] = left[partition]
        for leader, asked in by_leader.items():
            for partition, result in _delete_at_leader(client, leader, asked).items():
                if isinstance(result, int):
                    begins[partition] = result
                elif result.is_retriable:
                    raise result
                else:
                    refused[partition] = result

    client.retry(attempt)
    return begins, refused


def _delete_at_leader(
    client: Client, leader: int, before: Mapping[TopicPartition, int]
) -> dict[TopicPartition, int | RefusedError]:
    topics: dict[str, DeleteRecordsRequest.DeleteRecordsTopic] = {}
    for (name, number), offset in before.items():
        topic = topics.setdefault(name, DeleteRecordsRequest.DeleteRecordsTopic(name=name))
        topic.partitions.append(DeleteRecordsRequest.DeleteRecordsPartition(partition_index=number, offset=offset))
    request = DeleteRecordsRequest(topics=list(topics.values()), timeout_ms=client.request_timeout_ms)
    return {
        TopicPartition(topic.name, part.partition_index): RefusedError(
            part.error_code, None, "delete", topic=topic.name
        )
        if part.error_code
        else part.low_watermark
        for topic in client.ask(request, DeleteRecordsResponse, leader).topics
        for part in topic.partitions
    }
