"""Describes share groups (KIP-932), and reads, sets and deletes their start offsets.

A share group has a start offset in each partition. The group is done with all records below that offset, and may be
done with some later records too. So the lag can be less than the log end offset minus the start offset. That is why
this module asks the group coordinator for the lag instead of computing it.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from contextlib import contextmanager

from client.advice import command
from client.client import Client, Node
from client.errors import RefusedError, UnsupportedApiError, check
from client.groups import SHARE, Group, Member, Position, report_partial_success
from protocol.errors import ErrorCode
from protocol.ids import TopicPartition, by_topic
from protocol.messages.alter_share_group_offsets import AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsResponse
from protocol.messages.delete_share_group_offsets import DeleteShareGroupOffsetsRequest, DeleteShareGroupOffsetsResponse
from protocol.messages.describe_share_group_offsets import (
    DescribeShareGroupOffsetsRequest,
    DescribeShareGroupOffsetsResponse,
)
from protocol.messages.share_group_describe import ShareGroupDescribeRequest, ShareGroupDescribeResponse


@contextmanager
def where_served() -> Iterator[None]:
    """A context manager that converts "unsupported API" errors into a clearer error.

    The new error says that the cluster has no share groups, or has them turned off.
    """
    try:
        yield
    except (UnsupportedApiError, RefusedError) as error:
        if isinstance(error, RefusedError) and error.code != ErrorCode.UNSUPPORTED_VERSION:
            raise
        raise UnsupportedApiError(
            "The cluster has no share groups: they need Barnabas or Apache Kafka 4.1 or later, and the feature "
            f"share.version (`{command('cluster', 'upgrade')}`)"
        ) from error


def describe_once(client: Client, coordinator: Node, group: str) -> Group:
    """Describes a share group, without retries.

    Raises RefusedError with GROUP_ID_NOT_FOUND for a group of another type.
    """
    request = ShareGroupDescribeRequest(group_ids=[group])
    (found,) = client.ask_at(coordinator.address, request, ShareGroupDescribeResponse).groups
    check(found.error_code, found.error_message, "describe", group=group)
    members = [
        Member(
            each.member_id,
            None,
            each.client_id,
            each.client_host,
            [
                TopicPartition(one.topic_name, part)
                for one in each.assignment.topic_partitions
                for part in one.partitions
            ],
            each.member_epoch,
            subscribed=each.subscribed_topic_names,
            protocol=SHARE,
        )
        for each in found.members
    ]
    epochs = found.group_epoch, found.assignment_epoch
    return Group(group, found.group_state, found.assignor_name, coordinator, members, *epochs, type=SHARE)


def start_offsets(client: Client, group: str) -> dict[TopicPartition, Position | None]:
    """Returns a share group's start offsets, for all partitions that the group knows.

    The value is None if the partition's leader has not stored a start offset yet.
    """

    def attempt() -> dict[TopicPartition, Position | None]:
        address = client.coordinator(group).address
        (found,) = client.ask_at(address, offsets_request([group]), DescribeShareGroupOffsetsResponse).groups
        check(found.error_code, found.error_message, "describe", group=group)
        for topic in found.topics:
            for each in topic.partitions:
                check(each.error_code, each.error_message, "describe", topic=topic.topic_name, group=group)
        return positions_in(found)

    return client.retry(attempt)


def offsets_request(groups: Collection[str]) -> DescribeShareGroupOffsetsRequest:
    make = DescribeShareGroupOffsetsRequest.DescribeShareGroupOffsetsRequestGroup
    return DescribeShareGroupOffsetsRequest(groups=[make(group_id=group, topics=None) for group in groups])


def positions_in(
    found: DescribeShareGroupOffsetsResponse.DescribeShareGroupOffsetsResponseGroup,
) -> dict[TopicPartition, Position | None]:
    return {
        TopicPartition(topic.topic_name, each.partition_index): None
        if each.error_code or each.start_offset < 0
        else Position(each.start_offset, each.leader_epoch, lag=each.lag if each.lag >= 0 else None)
        for topic in found.topics
        for each in topic.partitions
    }


def alter_start_offsets(client: Client, group: str, offsets: Mapping[TopicPartition, int]) -> None:
    """Sets the start offsets of a share group that has no members. A missing group is created.

    This also discards the state of the records after the start offsets: which of them were acknowledged, and their
    delivery counts.
    """
    make = AlterShareGroupOffsetsRequest.AlterShareGroupOffsetsRequestPartition
    topics = [
        AlterShareGroupOffsetsRequest.AlterShareGroupOffsetsRequestTopic(
            topic_name=topic,
            partitions=[
                make(partition_index=each, start_offset=offsets[TopicPartition(topic, each)]) for each in numbers
            ],
        )
        for topic, numbers in by_topic(offsets).items()
    ]
    request = AlterShareGroupOffsetsRequest(group_id=group, topics=topics)

    def attempt() -> None:
        address = client.coordinator(group, is_new=True).address
        response = client.ask_at(address, request, AlterShareGroupOffsetsResponse)
        check(response.error_code, response.error_message, "read", group=group)
        done.update(
            TopicPartition(topic.topic_name, each.partition_index)
            for topic in response.responses
            for each in topic.partitions
            if not each.error_code
        )
        for topic in response.responses:
            for each in topic.partitions:
                check(each.error_code, each.error_message, "read", topic=topic.topic_name, group=group)

    if offsets:
        with where_served(), report_partial_success(group, offsets) as done:
            client.retry(attempt)


def delete_start_offsets(client: Client, group: str, topics: Collection[str]) -> dict[str, int]:
    """Deletes a share group's start offsets in all partitions of these topics, and returns an error code for each
    topic.

    Raises RefusedError if the request fails for the group as a whole.
    """
    make = DeleteShareGroupOffsetsRequest.DeleteShareGroupOffsetsRequestTopic
    request = DeleteShareGroupOffsetsRequest(group_id=group, topics=[make(topic_name=each) for each in sorted(topics)])

    def attempt() -> dict[str, int]:
        response = client.ask_at(client.coordinator(group).address, request, DeleteShareGroupOffsetsResponse)
        check(response.error_code, response.error_message, "delete", group=group)
        return {each.topic_name: each.error_code for each in response.responses}

    return client.retry(attempt)
