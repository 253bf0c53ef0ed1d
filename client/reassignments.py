"""Partition reassignments. Counterparts: `Admin.listPartitionReassignments`, `Admin.alterPartitionReassignments`."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import NamedTuple

from client.client import CONTROLLER, Client
from client.errors import RefusedError, UnsupportedApiError, check
from protocol.ids import TopicPartition
from protocol.messages.alter_partition_reassignments import (
    AlterPartitionReassignmentsRequest,
    AlterPartitionReassignmentsResponse,
)
from protocol.messages.list_partition_reassignments import (
    ListPartitionReassignmentsRequest,
    ListPartitionReassignmentsResponse,
)


class Reassignment(NamedTuple):
    replicas: list[int]
    adding: list[int]
    removing: list[int]


def reassignments(client: Client) -> dict[TopicPartition, Reassignment]:
    """Returns the reassignments in progress."""

    def attempt() -> dict[TopicPartition, Reassignment]:
        request = ListPartitionReassignmentsRequest(topics=None)
        response = client.ask(request, ListPartitionReassignmentsResponse, CONTROLLER)
        check(response.error_code, response.error_message, "describe")
        return {
            TopicPartition(topic.name, part.partition_index): Reassignment(
                part.replicas, part.adding_replicas, part.removing_replicas
            )
            for topic in response.topics
            for part in topic.partitions
        }

    return client.retry(attempt)


def reassignments_if_available(client: Client) -> dict[TopicPartition, Reassignment]:
    """Returns the reassignments in progress, or an empty dict if the cluster lacks the API or denies the request."""
    try:
        return reassignments(client)
    except UnsupportedApiError, RefusedError:
        return {}


def reassign(
    client: Client, wanted: Mapping[TopicPartition, Sequence[int] | None], *, keeps_replication_factor: bool = False
) -> dict[TopicPartition, RefusedError]:
    """Starts to reassign partitions, and returns an error for each partition that the cluster rejects.

    `wanted` maps each partition to its new replicas, with the preferred leader first. The value None cancels the
    partition's reassignment. With `keeps_replication_factor`, the cluster also rejects a change of the replication
    factor, if it supports that check (KIP-860).
    """
    topics: dict[str, AlterPartitionReassignmentsRequest.ReassignableTopic] = {}
    for (name, number), replicas in wanted.items():
        topic = topics.setdefault(name, AlterPartitionReassignmentsRequest.ReassignableTopic(name=name))
        topic.partitions.append(
            AlterPartitionReassignmentsRequest.ReassignablePartition(
                partition_index=number, replicas=None if replicas is None else list(replicas)
            )
        )
    request = AlterPartitionReassignmentsRequest(topics=list(topics.values()), timeout_ms=client.request_timeout_ms)

    def attempt() -> dict[TopicPartition, RefusedError]:
        request.allow_replication_factor_change = not keeps_replication_factor
        try:
            response = client.ask(request, AlterPartitionReassignmentsResponse, CONTROLLER)
        except UnsupportedApiError:
            request.allow_replication_factor_change = True
            response = client.ask(request, AlterPartitionReassignmentsResponse, CONTROLLER)
        check(response.error_code, response.error_message, "alter")
        return {
            TopicPartition(topic.name, part.partition_index): RefusedError(part.error_code, part.error_message)
            for topic in response.responses
            for part in topic.partitions
            if part.error_code
        }

    return client.retry(attempt)
