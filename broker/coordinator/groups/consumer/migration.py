"""Migrates a group online from the classic protocol to the consumer protocol, or back.

    upgrade     A member of the new protocol joins a classic group of consumers. The classic members stay, and keep
                their protocol (classic_members.py) until each is restarted with `group.protocol=consumer`.
    downgrade   The last member of the new protocol has left, and classic members remain.

Each migration is a single batch: the tombstones of the old group, and the records of the new group.
group.consumer.migration.policy decides which directions are allowed. Counterparts: fromClassicGroup of ConsumerGroup,
fromConsumerGroup of ClassicGroup.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping
from typing import Final

from broker.coordinator.groups.classic.classic_group import ClassicGroup, GroupState
from broker.coordinator.groups.classic.members import CONSUMER_PROTOCOL_TYPE, ClassicMember
from broker.coordinator.groups.classic.records import group_metadata_record
from broker.coordinator.groups.consumer import records
from broker.coordinator.groups.consumer.consumer_group import ConsumerGroup
from broker.coordinator.groups.consumer.members import ClassicMemberMetadata, ConsumerMember
from broker.coordinator.groups.modern.assignments import Partitions, union
from broker.coordinator.groups.modern.members import MemberState
from broker.coordinator.groups.modern.modern_group import NOTHING_ASSIGNED
from broker.coordinator.groups.modern.topics import TopicMetadataCache
from broker.coordinator.groups.settings import GroupSettings
from protocol.coordinator.serde import CoordinatorRecord
from protocol.errors import ApiError, DecodeError, ErrorCode
from protocol.ids import Uuid
from protocol.messages.consumer_group_heartbeat import ConsumerGroupHeartbeatRequest
from protocol.messages.consumer_protocol import ConsumerProtocolAssignment, ConsumerProtocolSubscription
from protocol.versioned import decode_versioned, encode_versioned

BUILT_IN_ASSIGNORS: Final = frozenset({"range", "roundrobin", "sticky", "cooperative-sticky"})
"""The client-side assignors that never prevent the upgrade of a classic group to a consumer group.

An upgrade drops the user data in the members' assignments. These assignors work without that data.
"""
OUTDATED_HASH: Final = 0
"""A metadata hash that matches no real set of topics. Giving a group this hash forces a new group epoch and a new
assignment.
"""

# ---- from classic to consumer


def check_upgrade(group: ClassicGroup, settings: GroupSettings) -> None:
    """Raises ApiError unless the classic group may be upgraded to a consumer group (KIP-848)."""
    reason = None
    if not settings.may_upgrade:
        reason = "group.consumer.migration.policy does not allow it"
    elif not group.is_consumer_group:
        reason = f"its members are not consumers, but of the type {group.protocol_type}"
    elif len(group.members) > settings.consumer_group_size_max:
        reason = f"it has more than {settings.consumer_group_size_max} members"
    if reason is not None:
        raise _cannot_upgrade(group, reason)


def upgrade_group(
    group: ClassicGroup, new_group: Callable[[str], ConsumerGroup], topics: TopicMetadataCache
) -> ConsumerGroup:
    """Returns a consumer group with the members and assignments of a classic one.

    A cooperative member keeps reading the partitions that its last assignment has taken away, until it has handled that
    assignment. So what it reported as owned in its last JoinGroup is pending revocation, unless it is in an assignment.
    A partition that a client's assignor has given to several members stays with the first.
    """
    result = new_group(group.group_id)
    result.epoch = result.assignment_epoch = group.generation_id
    subscriptions: dict[str, ConsumerProtocolSubscription] = {}
    owned: dict[Uuid, set[int]] = {}
    has_overlaps = False
    for member in group.members.values():
        try:
            subscriptions[member.member_id], listed = _read_member(group, member, topics)
        except DecodeError as error:
            raise _cannot_upgrade(group, f"{member.member_id} has sent invalid consumer metadata: {error}") from error
        result.target[member.member_id] = _claim(listed, owned)
        has_overlaps |= result.target[member.member_id] != listed
    for member in group.members.values():
        subscription, assigned = subscriptions[member.member_id], result.target[member.member_id]
        revoking = _claim(_by_id(subscription.owned_partitions, topics), owned)
        epoch = group.generation_of(member.member_id)
        result.put(
            ConsumerMember(
                member_id=member.member_id,
                epoch=epoch,
                previous_epoch=epoch,
                state=MemberState.UNREVOKED_PARTITIONS if revoking else MemberState.STABLE,
                instance_id=member.group_instance_id,
                rack_id=subscription.rack_id or None,
                client_id=member.client_id,
                client_host=member.client_host,
                topics=frozenset(subscription.topics),
                assigned={topic_id: dict.fromkeys(partitions, epoch) for topic_id, partitions in assigned.items()},
                revoking={topic_id: dict.fromkeys(partitions, epoch) for topic_id, partitions in revoking.items()},
                rebalance_timeout_ms=member.rebalance_timeout_ms,
                classic=ClassicMemberMetadata(member.session_timeout_ms, member.protocols),
            )
        )
    is_current = group.state is GroupState.STABLE and not has_overlaps and _is_complete(result, topics)
    result.metadata_hash = result.hash_of(result.topics, topics) if is_current else OUTDATED_HASH
    return result


def _claim(partitions: Partitions, owned: dict[Uuid, set[int]]) -> Partitions:
    """Returns the partitions that are not in `owned` yet, and adds them to it."""
    claimed = {}
    for topic_id, of_topic in partitions.items():
        taken = owned.setdefault(topic_id, set())
        if free := of_topic - taken:
            claimed[topic_id] = free
            taken.update(free)
    return claimed


def _is_complete(group: ConsumerGroup, topics: TopicMetadataCache) -> bool:
    """Whether every partition of the group's topics is assigned to a member that subscribes to that topic.

    When Kafka upgrades a classic group to a consumer group, it assumes that the assignment is complete. That assumption
    can be wrong:

    1. A partition is added to a topic.
    2. Before the group has assigned the partition, a static member restarts with the consumer protocol.
    3. The restart upgrades the group, but does not bump the group epoch.

    Without this check, no new assignment would be computed, and the new partition would stay unassigned.
    """
    read: dict[Uuid, set[int]] = {}
    for member in group.members.values():
        for topic_id, partitions in member.assigned.items():
            if topics.name_of(topic_id) in member.topics:
                read.setdefault(topic_id, set()).update(partitions)
    subscribed = filter(None, map(topics.image.by_name.get, group.topics))
    return all(topic.partitions.keys() <= read.get(topic.id, set()) for topic in subscribed)


def _read_member(
    group: ClassicGroup, member: ClassicMember, topics: TopicMetadataCache
) -> tuple[ConsumerProtocolSubscription, Partitions]:
    metadata = member.metadata(group.protocol_name or "")
    subscription = read_subscription(member.protocols[0][1] if metadata is None else metadata)
    if not member.assignment:
        return subscription, NOTHING_ASSIGNED
    assignment, _ = decode_versioned(ConsumerProtocolAssignment, member.assignment, allow_newer=True)
    if assignment.user_data and group.protocol_name not in BUILT_IN_ASSIGNORS:
        # The data would be lost. Kafka's own tests compare this response word by word.
        raise ApiError(
            ErrorCode.GROUP_ID_NOT_FOUND,
            f"Cannot upgrade classic group {group.group_id} to consumer group because an unsupported custom assignor "
            "is in use. Please refer to the documentation or switch to a default assignor before re-attempting the "
            "upgrade.",
        )
    return subscription, _by_id(assignment.assigned_partitions, topics)


def _cannot_upgrade(group: ClassicGroup, reason: str) -> ApiError:
    return ApiError(
        ErrorCode.GROUP_ID_NOT_FOUND, f"The classic group {group.group_id} cannot become a consumer group: {reason}."
    )


def records_of(group: ConsumerGroup) -> list[CoordinatorRecord]:
    """Returns the records that store a whole consumer group."""
    group_id, members = group.group_id, group.members.values()
    return [
        *(records.member_record(group_id, member) for member in members),
        records.epoch_record(group_id, group.epoch, group.metadata_hash),
        *(records.target_record(group_id, member_id, partitions) for member_id, partitions in group.target.items()),
        records.RECORDS.assignment_epoch_record(group_id, group.assignment_epoch, group.assigned_ms),
        *(records.current_record(group_id, member) for member in members),
    ]


# ---- from consumer to classic


def may_downgrade(members: Collection[ConsumerMember], settings: GroupSettings) -> bool:
    """Whether a consumer group with only these members should be converted to a classic group."""
    is_classic = all(member.classic is not None for member in members)
    return is_classic and settings.may_downgrade and 0 < len(members) <= settings.group_size_max


def downgrade_records(
    group: ConsumerGroup,
    members: Collection[ConsumerMember],
    topics: TopicMetadataCache,
    version: int,
    stable_ms: int | None,
) -> list[CoordinatorRecord]:
    """Returns the records that replace a consumer group with a classic group of these members.

    If the classic group needs no rebalance, pass the current time as `stable_ms`. If it needs a rebalance, pass None
    (see `ClassicGroup.is_rebalance_due`).
    """
    classic = ClassicGroup(group.group_id, 0)
    classic.generation_id, classic.current_state_timestamp_ms = group.epoch, stable_ms
    for member in members:
        assert member.classic is not None
        classic.add(
            ClassicMember(
                member.member_id,
                member.instance_id,
                member.client_id,
                member.client_host,
                rebalance_timeout_ms=member.rebalance_timeout_ms,
                session_timeout_ms=member.classic.session_timeout_ms,
                protocol_type=CONSUMER_PROTOCOL_TYPE,
                protocols=member.classic.protocols,
            ),
            None,
        )
    classic.protocol_name = classic.select_protocol()
    # Kafka records the target assignment. After another upgrade, an unrevoked partition would then have two owners.
    assignments = {member.member_id: assignment_for(member, _owned_by(member), topics) for member in members}
    return [*group.tombstones(), group_metadata_record(classic, assignments, version)]


def _owned_by(member: ConsumerMember) -> Partitions:
    return union(
        {topic_id: frozenset(each[topic_id]) for topic_id in each} for each in (member.assigned, member.revoking)
    )


# ---- the embedded protocol of classic consumers


def read_subscription(metadata: bytes) -> ConsumerProtocolSubscription:
    return decode_versioned(ConsumerProtocolSubscription, metadata, allow_newer=True)[0]


def reported_by(
    subscription: ConsumerProtocolSubscription, topics: TopicMetadataCache
) -> list[ConsumerGroupHeartbeatRequest.TopicPartitions]:
    """Returns the partitions that a classic member reports as owned. With eager rebalancing it reports none."""
    owned = _by_id(subscription.owned_partitions, topics)
    return [
        ConsumerGroupHeartbeatRequest.TopicPartitions(topic_id=topic_id, partitions=sorted(partitions))
        for topic_id, partitions in owned.items()
    ]


def assignment_for(
    member: ConsumerMember, partitions: Mapping[Uuid, Iterable[int]], topics: TopicMetadataCache
) -> bytes:
    """Encodes partitions as a classic member's assignment, in the format version of the member's subscription."""
    assert member.classic is not None
    _, version = decode_versioned(ConsumerProtocolSubscription, member.classic.protocols[0][1], allow_newer=True)
    named = {topics.name_of(topic_id): sorted(of_topic) for topic_id, of_topic in partitions.items()}
    assignment = ConsumerProtocolAssignment(
        assigned_partitions=[
            ConsumerProtocolAssignment.TopicPartition(topic=name, partitions=named[name])
            for name in sorted(name for name in named if name is not None)
        ]
    )
    return encode_versioned(assignment, version)


def _by_id(
    listed: Iterable[ConsumerProtocolAssignment.TopicPartition | ConsumerProtocolSubscription.TopicPartition],
    topics: TopicMetadataCache,
) -> Partitions:
    by_name = topics.image.by_name
    known = [each for each in listed if each.topic in by_name and each.partitions]
    return union({by_name[each.topic].id: frozenset(each.partitions)} for each in known)
