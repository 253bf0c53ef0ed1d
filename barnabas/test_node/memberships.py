"""Describes the members of all four types of groups in one form, and makes them rebalance or expire.

The changes are operations on the group's shard, like those of requests and timers, and write the same records.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from typing import Final

from msgspec.structs import replace

from barnabas.test_node.requests import is_elsewhere
from barnabas.testing.messages import Expire, GroupMember, Membership, Rebalance
from broker.api.handlers.context import NodeServices
from broker.coordinator.groups.classic.classic_group import ClassicGroup
from broker.coordinator.groups.classic.members import assigned_partitions
from broker.coordinator.groups.consumer import records as consumer_records
from broker.coordinator.groups.consumer.consumer_group import NOT_RESOLVED, ConsumerGroup
from broker.coordinator.groups.group_coordinator import GroupCoordinator
from broker.coordinator.groups.group_shard import GroupShard
from broker.coordinator.groups.offset_records import build_offset_record
from broker.coordinator.groups.offsets import OffsetAndMetadata, OffsetKey
from broker.coordinator.groups.share import records as share_records
from broker.coordinator.groups.share.share_group import ShareGroup
from broker.coordinator.groups.streams import records as streams_records
from broker.coordinator.groups.streams.streams_group import StreamsGroup
from broker.coordinator.runtime.results import ResultOrFuture, resolve
from broker.coordinator.runtime.shard import CoordinatorResult
from broker.coordinator.share_state.values import SharePartitionKey
from broker.lag.group_offsets import is_own_changelog
from broker.metadata.image import TopicsImage
from protocol.errors import ApiError, ErrorCode
from protocol.patterns.re2 import compile_re2

AnyGroup = ClassicGroup | ConsumerGroup | ShareGroup | StreamsGroup

REASON: Final = "a test has asked for it"


def find_group(coordinator: GroupCoordinator, group_id: str) -> AnyGroup | None:
    shard = coordinator.runtime.active_shard(coordinator.partition_for(group_id)) if coordinator.is_active else None
    group = shard and shard.groups.get(group_id)
    return group if isinstance(group, AnyGroup) else None


def membership_version(group: AnyGroup) -> object:
    """Returns a value that changes whenever a member joins, leaves or receives an assignment."""
    if isinstance(group, ClassicGroup):
        return group.generation_id, group.state, list(group.members), len(group.pending_sync_members)
    return group.epoch, list(group.members.values())


def describe(services: NodeServices, changed_s: Callable[[str], float]) -> list[Membership]:
    """Describes all groups that this node coordinates."""
    image = services.metadata.image.topics
    return [
        Membership(
            group.group_id,
            isinstance(group, ShareGroup),
            _is_stable(group),
            changed_s(group.group_id),
            {
                name: len(image.by_name[name].partitions) if name in image.by_name else 0
                for name in (*_topics(group), *_undiscovered_topics(group, services))
            },
            _members(group, image),
            _find_changelogs(shard, group, services),
        )
        for shard in services.groups.active_shards()
        for group in shard.with_members()
    ]


def _is_stable(group: AnyGroup) -> bool:
    if group.state_name != "Stable":
        return False
    if isinstance(group, ClassicGroup):
        return not group.pending_sync_members
    # A share group calls itself stable whenever it has members.
    return all(member.is_reconciled_to(group.epoch) for member in group.members.values())


def _topics(group: AnyGroup) -> list[str]:
    if isinstance(group, ClassicGroup):
        return sorted(group.subscribed_topics or ())
    if isinstance(group, StreamsGroup):
        return sorted(group.topology.readers if group.topology else ())
    return sorted(group.topics)


def _find_changelogs(shard: GroupShard, group: AnyGroup, services: NodeServices) -> list[str]:
    image, layers = services.metadata.image, services.dynamic_config.layers
    return [name for name in _topics(group) if is_own_changelog(shard, group.group_id, name, image, layers)]


def _undiscovered_topics(group: AnyGroup, services: NodeServices) -> list[str]:
    """Returns the topics that the coordinator's next search for the group's patterns will find."""
    if not isinstance(group, ConsumerGroup):
        return []
    patterns = [
        compile_re2(text)
        for text in group.pattern_subscribers
        if group.patterns.get(text, NOT_RESOLVED).metadata_offset < services.groups.topics.created_offset
    ]
    return [name for pattern in patterns for name in services.metadata.image.topics.by_name if pattern.fullmatch(name)]


def _members(group: AnyGroup, image: TopicsImage) -> list[GroupMember]:
    assigned: dict[str, list[tuple[str, int]]]
    if isinstance(group, ClassicGroup):
        assigned = {
            member_id: [
                (topic, index)
                for topic, indexes in (assigned_partitions([member.assignment]) or {}).items()
                for index in indexes
            ]
            for member_id, member in group.members.items()
        }
    elif isinstance(group, StreamsGroup):
        readers = group.topology.readers if group.topology else {}
        assigned = {
            member_id: [
                (topic, index)
                for subtopology, index in member.assigned.active
                for topic, reader in readers.items()
                if reader == subtopology and topic in image.by_name and index in image.by_name[topic].partitions
            ]
            for member_id, member in group.members.items()
        }
    else:
        assigned = {
            member_id: [
                (image.by_id[topic_id].name, index)
                for topic_id, indexes in member.assigned.items()
                if topic_id in image.by_id
                for index in indexes
            ]
            for member_id, member in group.members.items()
        }
    return [GroupMember(member.client_id, sorted(assigned[member_id])) for member_id, member in group.members.items()]


async def rebalance(services: NodeServices, request: Rebalance) -> list[float] | None:
    def begin(shard: GroupShard, group: AnyGroup, now_ms: int) -> CoordinatorResult[None]:
        if isinstance(group, ClassicGroup):
            return shard.classic.rebalances.prepare_or_complete_join(group, REASON, now_ms)
        if isinstance(group, StreamsGroup):
            record = streams_records.epoch_record(group.group_id, replace(group.metadata, epoch=group.epoch + 1))
        else:
            records = share_records if isinstance(group, ShareGroup) else consumer_records
            record = records.epoch_record(group.group_id, group.epoch + 1, group.metadata_hash)
        return CoordinatorResult(None, [record])

    began_s = time.monotonic()
    error = await resolve(_change(services, request.group, begin))
    return None if is_elsewhere(error) else [began_s]


async def expire(services: NodeServices, request: Expire) -> list[float] | None:
    """Removes all members and sets the offsets, before any member can join again."""
    began_s, topics = time.monotonic(), services.metadata.image.topics.by_name
    offsets = [(topics[name], index, offset) for name, index, offset in request.offsets if name in topics]

    def remove_and_rewind(shard: GroupShard, group: AnyGroup, now_ms: int) -> CoordinatorResult[None]:
        removal = _remove_members(shard, group, now_ms)
        commits = [
            build_offset_record(
                OffsetKey(request.group, topic.name, index), OffsetAndMetadata(offset, topic_id=topic.id), now_ms
            )
            for topic, index, offset in offsets
        ]
        return replace(removal, records=[*removal.records, *commits])

    group = find_group(services.groups, request.group)
    if not isinstance(group, ShareGroup):
        code = await resolve(_change(services, request.group, remove_and_rewind))
        return None if is_elsewhere(code) else [began_s]
    # These operations all start before the first `await` yields, so the group is still empty for `alter_offsets`.
    removals = [_change(services, request.group, _remove_members) for _ in list(group.members)]
    starts = {SharePartitionKey(request.group, topic.id, index): offset for topic, index, offset in offsets}
    try:
        results = await services.groups.share.alter_offsets(request.group, starts) if starts else {}
        errors = [*[await resolve(each) for each in removals], *(each.error for each in results.values())]
    except ApiError as error:
        if error.code == ErrorCode.NON_EMPTY_GROUP:  # A busy disk has let a member join in between.
            return None
        errors = [error.code]
    return None if any(map(is_elsewhere, errors)) else [began_s]


def _remove_members(shard: GroupShard, group: AnyGroup, now_ms: int) -> CoordinatorResult[None]:
    """Removes all members of a group, or one member of a share group, whose records have no form for several."""
    if isinstance(group, ClassicGroup):
        rebalances = shard.classic.rebalances
        for member_id in (*group.members, *group.pending_join_members):
            rebalances.end_session(group, member_id)
            if member_id in group.members:
                rebalances.drop(group, group.members[member_id])
            else:
                group.remove(member_id)
        return rebalances.prepare_or_complete_join(group, REASON, now_ms)
    reason = "was expired by a test"
    if isinstance(group, ShareGroup):
        return shard.share.sessions.remove(group, list(group.members.values())[:1], None, now_ms, reason)
    if isinstance(group, StreamsGroup):
        return shard.streams.kind.sessions.remove(group, list(group.members.values()), None, now_ms, reason)
    return shard.consumer.sessions.remove(group, list(group.members.values()), None, now_ms, reason)


def _change(
    services: NodeServices, group_id: str, change: Callable[[GroupShard, AnyGroup, int], CoordinatorResult[None]]
) -> ResultOrFuture[ErrorCode]:
    def operation(shard: GroupShard, now_ms: int) -> CoordinatorResult[ErrorCode]:
        group = shard.groups.get(group_id)
        if not isinstance(group, AnyGroup) or not group.members:
            raise ApiError(ErrorCode.UNKNOWN_MEMBER_ID)  # The last member has just left.
        result = change(shard, group, now_ms)
        return CoordinatorResult(ErrorCode.NONE, result.records, on_done=result.on_done)

    return services.groups.perform(group_id, "test-changes-group", operation, lambda error: error)


def close_queue(services: NodeServices, group_id: str) -> None:
    """Ends a share group's sessions on this node, which releases its records, and unloads its partitions.

    Otherwise expired members could still acknowledge records, and the leader would notice new offsets only later.
    """
    manager = services.sharing.manager
    for session in [each for each in manager.sessions if each.group.group_id == group_id]:
        manager.close_session(session)
    for partition in manager.partitions(group_id):
        partition.close(ApiError(ErrorCode.NOT_LEADER_OR_FOLLOWER))
