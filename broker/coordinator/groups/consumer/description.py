"""Builds a group's entry in the ConsumerGroupDescribe response."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import Final

from broker.coordinator.groups.consumer.consumer_group import ConsumerGroup
from broker.coordinator.groups.consumer.members import ConsumerMember
from broker.coordinator.groups.modern.modern_group import NOTHING_ASSIGNED
from broker.coordinator.groups.modern.topics import TopicMetadataCache
from protocol.coordinator.partitioning import table_position
from protocol.ids import Uuid
from protocol.messages.consumer_group_describe import ConsumerGroupDescribeResponse

DescribedGroup = ConsumerGroupDescribeResponse.DescribedGroup

CLASSIC_MEMBER: Final = 0
CONSUMER_MEMBER: Final = 1


def described_group(group: ConsumerGroup, default_assignor: str, topics: TopicMetadataCache) -> DescribedGroup:
    return DescribedGroup(
        group_id=group.group_id,
        group_state=group.state_name,
        group_epoch=group.epoch,
        assignment_epoch=group.assignment_epoch,
        assignor_name=group.preferred_assignor(default_assignor),
        members=[
            _describe_member(group, group.members[each], topics) for each in sorted(group.members, key=table_position)
        ],
    )


def _describe_member(
    group: ConsumerGroup, member: ConsumerMember, topics: TopicMetadataCache
) -> ConsumerGroupDescribeResponse.Member:
    return ConsumerGroupDescribeResponse.Member(
        member_id=member.member_id,
        instance_id=member.instance_id,
        rack_id=member.rack_id,
        member_epoch=member.epoch,
        client_id=member.client_id,
        client_host=member.client_host,
        subscribed_topic_names=sorted(member.topics),
        subscribed_topic_regex=member.pattern,
        assignment=_assignment(topics, member.assigned, member.revoking),
        target_assignment=_assignment(topics, group.target.get(member.member_id, NOTHING_ASSIGNED)),
        member_type=CONSUMER_MEMBER if member.classic is None else CLASSIC_MEMBER,
    )


def _assignment(
    topics: TopicMetadataCache, *assigned: Mapping[Uuid, Collection[int]]
) -> ConsumerGroupDescribeResponse.Assignment:
    """Returns the partitions of those topics that exist."""
    listed = []
    for topic_id in sorted({topic_id for each in assigned for topic_id in each}):
        name = topics.name_of(topic_id)
        if name is not None:
            partitions = sorted(partition for each in assigned for partition in each.get(topic_id, ()))
            listed.append(
                ConsumerGroupDescribeResponse.TopicPartitions(topic_id=topic_id, topic_name=name, partitions=partitions)
            )
    return ConsumerGroupDescribeResponse.Assignment(topic_partitions=listed)
