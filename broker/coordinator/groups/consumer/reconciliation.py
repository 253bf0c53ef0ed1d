"""Reconciles a member's assignment with its target assignment, one heartbeat at a time.

First the member revokes the partitions that are moving to other members. It stays in its epoch until it confirms the
revocation. Then it advances to the target assignment's epoch and receives the partitions that no other member owns. It
receives the remaining partitions as their owners release them. The functions have no side effects. Counterpart:
CurrentAssignmentBuilder.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence
from typing import NamedTuple

from msgspec.structs import replace

from broker.coordinator.groups.consumer.members import ConsumerMember
from broker.coordinator.groups.modern.assignments import OwnedPartitions, Partitions, TopicPartitions, has_any
from broker.coordinator.groups.modern.members import MemberState
from broker.coordinator.groups.modern.modern_group import NOTHING_ASSIGNED
from protocol.errors import ApiError, ErrorCode
from protocol.ids import Uuid

type Reported = Sequence[TopicPartitions] | None
"""The partitions that a member reports as owned, or None if it reports nothing."""


class TargetAssignment(NamedTuple):
    epoch: int
    partitions: Partitions


def reconcile(
    member: ConsumerMember,
    target: TargetAssignment,
    reported: Reported,
    subscribed: Callable[[], Collection[Uuid]],
    owners: Mapping[Uuid, Mapping[int, str]],
    has_new_subscription: bool,
    withheld: Partitions = NOTHING_ASSIGNED,
) -> ConsumerMember:
    """Moves a member one step towards its target assignment. Returns the member, unchanged if it has to wait.

    - `subscribed` returns the ids of the topics that the member subscribes to. The member gets no partitions of other
      topics, even if an outdated target assignment has them.
    - `owners` maps each partition to its current owner.
    - `withheld` has partitions that the member must not get yet. They are treated as if another member still owned
      them.
    """
    match member.state:
        case MemberState.STABLE if member.epoch == target.epoch:
            return _without_unsubscribed(member, reported, subscribed()) if has_new_subscription else member
        case MemberState.UNREVOKED_PARTITIONS if _still_has(reported, member.revoking):
            return _without_unsubscribed(member, reported, subscribed()) if has_new_subscription else member
        case MemberState.UNKNOWN if reported is None or reported:
            raise ApiError(
                ErrorCode.FENCED_MEMBER_EPOCH,
                "The member is in a state that this coordinator does not know. It must give up all partitions and "
                "join again.",
            )
        case MemberState.UNKNOWN:
            member = replace(member, epoch=target.epoch)
    return _next(member, target, reported, subscribed(), owners, withheld)


def _next(
    member: ConsumerMember,
    target: TargetAssignment,
    reported: Reported,
    subscribed: Collection[Uuid],
    owners: Mapping[Uuid, Mapping[int, str]],
    withheld: Partitions,
) -> ConsumerMember:
    wanted = {topic_id: partitions for topic_id, partitions in target.partitions.items() if topic_id in subscribed}
    kept, given_up = _split(member.assigned, lambda topic_id, partition: partition in wanted.get(topic_id, ()))
    if given_up and _still_has(reported, given_up):
        return replace(
            member,
            state=MemberState.UNREVOKED_PARTITIONS,
            previous_epoch=member.epoch,
            assigned=kept,
            revoking=given_up,
        )
    assigned = {topic_id: dict(partitions) for topic_id, partitions in kept.items()}
    is_waiting = False
    for topic_id, partitions in wanted.items():
        new = partitions - kept.get(topic_id, {}).keys()
        owned = owners.get(topic_id, {})
        free = {partition for partition in new if owned.get(partition, member.member_id) == member.member_id}
        free.difference_update(withheld.get(topic_id, ()))
        is_waiting |= len(free) < len(new)
        if free:
            assigned.setdefault(topic_id, {}).update(dict.fromkeys(free, target.epoch))
    state = MemberState.UNRELEASED_PARTITIONS if is_waiting else MemberState.STABLE
    if (member.state, member.epoch, member.assigned) == (state, target.epoch, assigned):
        return member  # It continues waiting.
    return replace(member, state=state, epoch=target.epoch, previous_epoch=member.epoch, assigned=assigned, revoking={})


def _without_unsubscribed(member: ConsumerMember, reported: Reported, subscribed: Collection[Uuid]) -> ConsumerMember:
    """Returns the member without the partitions of topics that it has unsubscribed from.

    This takes effect at once, before a new target assignment is computed. If the member still holds partitions of those
    topics, it must revoke them.
    """
    kept, given_up = _split(member.assigned, lambda topic_id, _: topic_id in subscribed)
    if not given_up:
        return member
    revoking = {**member.revoking, **given_up}
    for topic_id in member.revoking.keys() & given_up.keys():
        revoking[topic_id] = {**member.revoking[topic_id], **given_up[topic_id]}
    member = replace(member, previous_epoch=member.epoch, assigned=kept)
    if _still_has(reported, revoking):
        return replace(member, state=MemberState.UNREVOKED_PARTITIONS, revoking=revoking)
    return member


def _split(
    owned: OwnedPartitions, is_kept: Callable[[Uuid, int], bool]
) -> tuple[dict[Uuid, dict[int, int]], dict[Uuid, dict[int, int]]]:
    """Splits owned partitions into those that `is_kept` accepts and the rest."""
    kept: dict[Uuid, dict[int, int]] = {}
    rest: dict[Uuid, dict[int, int]] = {}
    for topic_id, partitions in owned.items():
        for partition, epoch in partitions.items():
            part = kept if is_kept(topic_id, partition) else rest
            part.setdefault(topic_id, {})[partition] = epoch
    return kept, rest


def _still_has(reported: Reported, given_up: OwnedPartitions) -> bool:
    return reported is None or has_any(reported, given_up)
