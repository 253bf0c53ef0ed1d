"""Reads the state of partitions in tiered storage. Only Barnabas brokers report this state.

This covers each partition's size in the object store, how far uploads lag behind, and whether its remote segments
exist.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from client.broker_status import ask_status
from client.client import Client
from client.errors import ClientError, RefusedError
from client.offsets import leaders
from protocol.errors import ErrorCode
from protocol.extensions.tiering_status import PARTITIONS_KEY, VERIFY_KEY, TieredPartition, VerifiedPart
from protocol.ids import TopicPartition


def tiered_partitions_of(client: Client, broker: int) -> list[TieredPartition]:
    """Returns the tiered partitions that a broker leads. A failed request is not retried."""
    return ask_status(client, broker, PARTITIONS_KEY, TieredPartition)


def verify_remote_segments(client: Client, partition: TopicPartition) -> Iterator[VerifiedPart]:
    """Asks a partition's leader to check that the partition's remote segments exist in the object store. Yields the
    result in parts, one per request."""
    offset: int | None = 0

    def attempt() -> VerifiedPart:
        leader = leaders(client, [partition.topic]).get(partition)
        if leader is None:
            raise RefusedError(ErrorCode.LEADER_NOT_AVAILABLE, f"{partition} has no leader")
        key = f"{VERIFY_KEY}{partition.topic}:{partition.partition}:{offset}"
        if parts := ask_status(client, leader, key, VerifiedPart):
            return parts[0]
        raise ClientError(f"broker {leader} cannot check remote segments: it has no store, or is another release")

    while offset is not None:
        part = client.retry(attempt)
        yield part
        offset = part.next_offset


def tiered_partitions(client: Client, brokers: Iterable[int | None]) -> dict[TopicPartition, TieredPartition]:
    """Returns the tiered partitions that the brokers lead, skipping any broker that fails or refuses the request."""
    leading = sorted({each for each in brokers if each is not None})
    found = client.map_successes(lambda broker: tiered_partitions_of(client, broker), leading)
    return {TopicPartition(each.topic, each.partition): each for of_broker in found.values() for each in of_broker}
