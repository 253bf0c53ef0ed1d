"""A share group as ShareGroupDescribe shows it."""

from __future__ import annotations

from collections.abc import Iterable

from msgspec.structs import replace

from broker.coordinator.groups.modern.assignments import listed_as
from broker.coordinator.groups.modern.topics import TopicMetadataCache
from broker.coordinator.groups.share import assignor
from broker.coordinator.groups.share.members import ShareMember
from broker.coordinator.groups.share.share_groups import ShareGroups
from broker.coordinator.runtime.shard import CoordinatorResult
from protocol.errors import ApiError, ErrorCode
from protocol.messages.share_group_describe import ShareGroupDescribeResponse

DescribedGroup = ShareGroupDescribeResponse.DescribedGroup


def describe(groups: ShareGroups, group_ids: Iterable[str]) -> CoordinatorResult[list[DescribedGroup]]:
    described = [_described(groups, group_id) for group_id in group_ids]
    return CoordinatorResult(described, saw=tuple(group.group_id for group in described))


def _described(groups: ShareGroups, group_id: str) -> DescribedGroup:
    if not group_id:
        return DescribedGroup(error_code=ErrorCode.INVALID_GROUP_ID)
    try:
        group = groups.group(group_id)
    except ApiError as error:
        return DescribedGroup(group_id=group_id, error_code=error.code, error_message=error.message)
    return DescribedGroup(
        group_id=group_id,
        group_state=group.state_name,
        group_epoch=group.epoch,
        assignment_epoch=group.assignment_epoch,
        assignor_name=assignor.NAME,
        members=[_described_member(member, groups.topics) for member in group.members.values()],
    )


def _described_member(member: ShareMember, topics: TopicMetadataCache) -> ShareGroupDescribeResponse.Member:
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
