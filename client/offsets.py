"""Lists partition offsets at their leaders. Counterpart: `Admin.listOffsets`."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from typing import Final, NamedTuple

from client.client import Client
from client.errors import ClientError, check
from protocol.constants import EARLIEST, EARLIEST_LOCAL, LATEST, LATEST_TIERED, MAX_TIMESTAMP
from protocol.errors import ErrorCode
from protocol.ids import TopicPartition, by_topic
from protocol.messages.list_offsets import ListOffsetsRequest, ListOffsetsResponse
from protocol.messages.metadata import MetadataRequest, MetadataResponse

_SINCE: Final = {MAX_TIMESTAMP: 7, EARLIEST_LOCAL: 8, LATEST_TIERED: 9}
"""The first ListOffsets version that supports each special timestamp."""
CLIENT: Final = -1
"""The replica id of a consumer."""
ANY_REPLICA: Final = -2
"""The replica id for debugging requests.

With this id, a follower also answers ListOffsets, and reports its log end offset.
"""
UNKNOWN: Final = -1

type Offsets = dict[TopicPartition, int]
EndOffset = ListOffsetsResponse.ListOffsetsPartitionResponse
type EndOffsets = dict[str, list[EndOffset]]
"""A broker's ListOffsets results by topic. Each result has one partition's end offset or error code."""


class Offset(NamedTuple):
    offset: int
    """The offset that was found, or UNKNOWN if no record has a timestamp at or after the requested time."""
    timestamp: int


def leaders(client: Client, topics: Collection[str], operation: str = "describe") -> dict[TopicPartition, int | None]:
    """Returns the leader of each partition in `topics`. The value is None for a partition without a leader.

    Topics that do not exist are left out.

    If access is denied, the error message tells the user to get an ACL for `operation`. This argument has no other
    effect, and the lookup itself needs only Describe. A caller that will read the topics next should pass `read`. The
    Read permission includes Describe, so the user then needs to add only one ACL.
    """
    wanted = [MetadataRequest.MetadataRequestTopic(name=name) for name in sorted(topics)]
    request = MetadataRequest(topics=wanted, allow_auto_topic_creation=False)

    def attempt() -> dict[TopicPartition, int | None]:
        found: dict[TopicPartition, int | None] = {}
        for topic in client.ask(request, MetadataResponse).topics:
            if topic.error_code in (ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, ErrorCode.INVALID_TOPIC_EXCEPTION):
                continue
            check(topic.error_code, operation=operation, topic=topic.name)
            assert topic.name is not None
            for partition in topic.partitions:
                leader = partition.leader_id if partition.leader_id >= 0 else None
                found[TopicPartition(topic.name, partition.partition_index)] = leader
        return found

    return client.retry(attempt) if wanted else {}


def list_offsets(
    client: Client, wanted: Mapping[TopicPartition, int], *, isolation: int = 0
) -> dict[TopicPartition, Offset]:
    """Looks up an offset in each partition.

    `wanted` maps partitions to a time in milliseconds, or to a special timestamp such as LATEST.

    Partitions without a leader are left out. If `isolation` is READ_COMMITTED, the last stable offset counts as the end
    of a log.
    """

    def attempt() -> dict[TopicPartition, Offset]:
        by_leader: dict[int, dict[TopicPartition, int]] = {}
        for partition, leader in leaders(client, {partition.topic for partition in wanted}).items():
            if leader is not None and partition in wanted:
                by_leader.setdefault(leader, {})[partition] = wanted[partition]
        found: dict[TopicPartition, Offset] = {}
        for some in client.map(lambda leader: _list_at_leader(client, leader, by_leader[leader], isolation), by_leader):
            found |= some
        return found

    return client.retry(attempt) if wanted else {}


def offsets_at(client: Client, partitions: Collection[TopicPartition], place: int, *, isolation: int = 0) -> Offsets:
    """Returns each partition's offset at `place`: a time in milliseconds, or a special timestamp such as LATEST.
    Raises ClientError if a partition does not exist, or has no leader.
    """
    found = list_offsets(client, dict.fromkeys(partitions, place), isolation=isolation)
    for partition in partitions:
        if partition not in found:
            raise ClientError(_describe_unavailable(client, partition))
    return {partition: found[partition].offset for partition in partitions}


def _describe_unavailable(client: Client, partition: TopicPartition) -> str:
    there = leaders(client, [partition.topic])
    if not there:
        return f"The topic {partition.topic} does not exist"
    if partition not in there:
        return f"The partition {partition} does not exist: {partition.topic} has partitions 0 to {len(there) - 1}"
    return f"The partition {partition} has no leader to ask for its offsets"


def offsets_since(
    client: Client, partitions: Collection[TopicPartition], timestamp_ms: int, *, isolation: int = 0
) -> tuple[Offsets, list[TopicPartition]]:
    """Finds each partition's first record at or after `timestamp_ms`. Returns the records' offsets, and a list of the
    partitions that have no such record.

    For those partitions, the offset is the end of the log.
    """
    offsets = offsets_at(client, partitions, timestamp_ms, isolation=isolation)
    late = [partition for partition, offset in offsets.items() if offset == UNKNOWN]
    return offsets | offsets_at(client, late, LATEST, isolation=isolation), late


def within_log(client: Client, wanted: Mapping[TopicPartition, int]) -> Offsets:
    """Clamps each `wanted` offset to the range from its partition's earliest offset to its latest offset."""
    first, end = offsets_at(client, wanted.keys(), EARLIEST), offsets_at(client, wanted.keys(), LATEST)
    return {partition: min(max(offset, first[partition]), end[partition]) for partition, offset in wanted.items()}


def offsets_from(
    client: Client, broker: int, wanted: Mapping[TopicPartition, int], *, isolation: int = 0, replica_id: int = CLIENT
) -> dict[TopicPartition, Offset]:
    """Asks one broker for the offsets at the `wanted` timestamps. A partition is left out if the broker returns an
    error or no result for it.

    LATEST normally gives the high watermark. With read_committed, it gives the last stable offset. With the replica id
    ANY_REPLICA, it gives the broker's log end offset.
    """
    response = _ask(client, broker, wanted, isolation, replica_id)
    return {
        TopicPartition(answered.name, each.partition_index): Offset(each.offset, each.timestamp)
        for answered in response.topics
        for each in answered.partitions
        if not each.error_code
    }


def end_offsets_from(
    client: Client, broker: int, wanted: Mapping[str, Sequence[int]], isolation: int = 0
) -> EndOffsets:
    """Asks one broker for the end offsets of partitions. `wanted` has the partition numbers by topic.

    For thousands of partitions this is much cheaper than `offsets_from`, because it does not build a `TopicPartition`
    for each partition.
    """
    entries = {
        number: ListOffsetsRequest.ListOffsetsPartition(partition_index=number, timestamp=LATEST)
        for number in set[int]().union(*wanted.values())
    }
    topics = [
        ListOffsetsRequest.ListOffsetsTopic(name=topic, partitions=[entries[each] for each in numbers])
        for topic, numbers in wanted.items()
    ]
    found: EndOffsets = {}
    for answered in _send(client, broker, topics, isolation).topics:
        found.setdefault(answered.name, []).extend(answered.partitions)
    return found


def unusable_logs(client: Client, leader: int, partitions: Collection[TopicPartition]) -> list[TopicPartition]:
    """Returns the partitions for which the broker `leader` reports KAFKA_STORAGE_ERROR. The broker cannot read or write
    their logs.
    """
    return find_unusable(end_offsets_from(client, leader, by_topic(partitions)))


def find_unusable(ends: EndOffsets) -> list[TopicPartition]:
    return [
        TopicPartition(topic, each.partition_index)
        for topic, partitions in ends.items()
        for each in partitions
        if each.error_code and each.error_code == ErrorCode.KAFKA_STORAGE_ERROR
    ]


def find_blocked(high_watermarks: EndOffsets, last_stable: EndOffsets) -> list[TopicPartition]:
    """Returns the partitions in which a transaction is open, in sorted order.

    These are the partitions whose last stable offset is below the high watermark. The caller must fetch
    `high_watermarks` before `last_stable`. In the opposite order, an ordinary write between the two requests would look
    like an open transaction.
    """
    found = []
    for topic, ends in high_watermarks.items():
        if (partitions := last_stable.get(topic, [])) != ends:
            stable = {each.partition_index: each.offset for each in partitions if not each.error_code}
            found += [
                TopicPartition(topic, each.partition_index)
                for each in ends
                if not each.error_code and stable.get(each.partition_index, each.offset) < each.offset
            ]
    return sorted(found)


def _ask(
    client: Client, broker: int, wanted: Mapping[TopicPartition, int], isolation: int = 0, replica_id: int = CLIENT
) -> ListOffsetsResponse:
    topics: dict[str, ListOffsetsRequest.ListOffsetsTopic] = {}
    for (topic, partition), timestamp in wanted.items():
        entry = topics.setdefault(topic, ListOffsetsRequest.ListOffsetsTopic(name=topic))
        entry.partitions.append(ListOffsetsRequest.ListOffsetsPartition(partition_index=partition, timestamp=timestamp))
    oldest = max((_SINCE.get(timestamp, 0) for timestamp in wanted.values()), default=0)
    return _send(client, broker, list(topics.values()), isolation, replica_id, oldest)


def _send(
    client: Client,
    broker: int,
    topics: list[ListOffsetsRequest.ListOffsetsTopic],
    isolation: int,
    replica_id: int = CLIENT,
    oldest: int = 0,
) -> ListOffsetsResponse:
    request = ListOffsetsRequest(
        replica_id=replica_id, isolation_level=isolation, topics=topics, timeout_ms=client.request_timeout_ms
    )
    return client.ask(request, ListOffsetsResponse, broker, oldest=max(oldest, 2 if isolation else 0))


def _list_at_leader(
    client: Client, leader: int, wanted: Mapping[TopicPartition, int], isolation: int
) -> dict[TopicPartition, Offset]:
    response = _ask(client, leader, wanted, isolation)
    found: dict[TopicPartition, Offset] = {}
    for answered in response.topics:
        for each in answered.partitions:
            check(each.error_code, operation="describe", topic=answered.name)
            found[TopicPartition(answered.name, each.partition_index)] = Offset(each.offset, each.timestamp)
    return found
