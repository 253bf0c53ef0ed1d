"""Builds the records that store classic groups in `__consumer_offsets`.

Counterpart: GroupCoordinatorRecordHelpers.
"""

from __future__ import annotations

from collections.abc import Mapping

from msgspec.structs import replace

from broker.coordinator.groups.classic.classic_group import ClassicGroup
from broker.coordinator.groups.classic.members import ClassicMember
from protocol.coordinator.group import GroupMetadataKey, GroupMetadataValue
from protocol.coordinator.serde import CoordinatorRecord
from protocol.extensions.group_details_header import GroupDetails, details_of, with_details


def group_metadata_record(group: ClassicGroup, assignments: Mapping[str, bytes], version: int) -> CoordinatorRecord:
    """Returns the `__consumer_offsets` record that stores the group's current generation and the given assignments."""
    members = []
    for member in group.members.values():
        assert group.protocol_name is not None
        subscription = member.metadata(group.protocol_name)
        assert subscription is not None
        members.append(
            GroupMetadataValue.MemberMetadata(
                member_id=member.member_id,
                group_instance_id=member.group_instance_id,
                client_id=member.client_id,
                client_host=member.client_host,
                rebalance_timeout=member.rebalance_timeout_ms,
                session_timeout=member.session_timeout_ms,
                subscription=subscription,
                assignment=assignments[member.member_id],
            )
        )
    value = GroupMetadataValue(
        protocol_type=group.protocol_type or "",
        generation=group.generation_id,
        protocol=group.protocol_name,
        leader=group.leader_id,
        current_state_timestamp=_timestamp_of(group),
        members=members,
    )
    return detailed_record(group, value, version)


def detailed_record(group: ClassicGroup, value: GroupMetadataValue, version: int) -> CoordinatorRecord:
    """Returns a record with `value` and the group's current details. A member that has left keeps its stored ones."""
    earlier = details_of(value).index_protocols()
    lists: dict[tuple[str, ...], list[int]] = {}
    for index, stored in enumerate(value.members):
        member = group.members.get(stored.member_id)
        names = earlier.get(index) if member is None else tuple(member.protocol_names)
        if names and names != (value.protocol,):
            lists.setdefault(names, []).append(index)
    protocols = tuple((names, tuple(indexes)) for names, indexes in lists.items())
    missing = tuple(sorted(name for name, size in group.checked_sizes.items() if not size))
    value = with_details(value, GroupDetails(protocols, missing, group.had_commits))
    return CoordinatorRecord(GroupMetadataKey(group=group.group_id), value, version)


def replacement_record(group: ClassicGroup, version: int) -> CoordinatorRecord:
    """Returns the group record to write after a static member has rejoined a stable group with a new member id.

    If the member's subscription has changed, the group needs a rebalance (`outdated_reason`). But this coordinator
    could fail before the rebalance. So until the rebalance, the record keeps the old subscription of every static
    member. After a failure, the next coordinator loads the old subscriptions. When the member rejoins, that coordinator
    notices the change and starts the rebalance.
    """
    record = group_metadata_record(group, {each.member_id: each.assignment for each in group.members.values()}, version)
    if group.outdated_reason is not None and group.stored is not None:
        stored = {each.group_instance_id: each.subscription for each in group.stored.members}
        assert isinstance(record.value, GroupMetadataValue)
        for member in record.value.members:
            if member.group_instance_id is not None:
                member.subscription = stored.get(member.group_instance_id, member.subscription)
    return record


def renaming_record(group: ClassicGroup, member: ClassicMember, version: int) -> CoordinatorRecord | None:
    """Returns a copy of the group's stored record, with the static member's new member id in place of the old one.

    Returns None if the stored record has no member with the same instance id.
    """
    stored, instance_id = group.stored, member.group_instance_id
    if stored is None or instance_id is None:
        return None
    old = next((each for each in stored.members if each.group_instance_id == instance_id), None)
    if old is None:
        return None
    value = replace(
        stored,
        leader=member.member_id if stored.leader == old.member_id else stored.leader,
        members=[replace(each, member_id=member.member_id) if each is old else each for each in stored.members],
    )
    return detailed_record(group, value, version)


def empty_group_record(group: ClassicGroup, version: int) -> CoordinatorRecord:
    """Makes the record of a new group, which has no generation yet."""
    value = GroupMetadataValue(
        protocol_type="",
        generation=0,
        protocol=None,
        leader=None,
        current_state_timestamp=_timestamp_of(group),
        members=[],
    )
    return CoordinatorRecord(GroupMetadataKey(group=group.group_id), value, version)


def _timestamp_of(group: ClassicGroup) -> int:
    return -1 if group.current_state_timestamp_ms is None else group.current_state_timestamp_ms
