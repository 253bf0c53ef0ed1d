"""A share group as ShareGroupDescribe shows it."""

from __future__ import annotations

from msgspec.structs import replace

from broker.coordinator.groups.modern.assignments import listed_as
from broker.coordinator.groups.modern.topics import TopicMetadataCache
from broker.coordinator.groups.share import assignor
from broker.coordinator.groups.share.members import ShareMember
from broker.coordinator.groups.share.share_group import ShareGroup
from protocol.messages.share_group_describe import ShareGroupDescribeResponse

DescribedGroup = ShareGroupDescribeResponse.DescribedGroup


def describe_group(group: ShareGroup, topics: TopicMetadataCache) -> DescribedGroup:
    return DescribedGroup(
        group_id=group.group_id,
        group_state=group.state_name,
        group_epoch=group.epoch,
        assignment_epoch=group.assignment_epoch,
        assignor_name=assignor.NAME,
        members=[_describe_member(member, topics) for member in group.members.values()],
    )


def _describe_member(member: ShareMember, topics: TopicMetadataCache) -> ShareGroupDescribeResponse.Member:
    assigned = [
        replace(each, topic_name=name)
        for each in listed_as(ShareGroupDescribeResponse.TopicPartitions, member.assigned)
        if (name := topics.name_of(each.topic_id)) is not None
    ]
    return ShareGroupDescribeResponse.Member(
        member_id=member.member_id,
        rack_id=member.rack_id,
        member_epoch=member.epoch,
        client_id=member.client_id,
        client_host=member.client_host,
        subscribed_topic_names=sorted(member.topics),
        assignment=ShareGroupDescribeResponse.Assignment(topic_partitions=assigned),
    )
