"""Handles ShareGroupHeartbeat, with which members join, stay in and leave a share group.

This module only produces records. They change the group when they are replayed.

The group epoch is bumped when subscriptions or topics change, and when further partitions have had their share state
initialized. Counterpart: shareGroupHeartbeat of GroupMetadataManager.
"""

from __future__ import annotations

import logging
from typing import Final, NamedTuple

from msgspec.structs import replace

from broker.coordinator.groups.group import ClientInfo
from broker.coordinator.groups.modern.assignments import Partitions, listed_as
from broker.coordinator.groups.modern.members import JOINING_EPOCH, LEAVING_EPOCH
from broker.coordinator.groups.modern.modern_group import NOTHING_ASSIGNED
from broker.coordinator.groups.modern.topics import TopicMetadataCache
from broker.coordinator.groups.share import records
from broker.coordinator.groups.share.assignor import NAME, Subscriber, assign
from broker.coordinator.groups.share.members import ShareMember
from broker.coordinator.groups.share.share_group import ShareGroup
from broker.coordinator.groups.share.share_groups import ShareGroups
from broker.coordinator.groups.share.state_changes import lacks_state
from broker.coordinator.runtime.shard import CoordinatorResult
from protocol.coordinator.serde import CoordinatorRecord
from protocol.errors import ApiError, ErrorCode
from protocol.messages.share_group_heartbeat import ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse

logger = logging.getLogger(__name__)

SHORT_INTERVAL_MS: Final = 500
"""The heartbeat interval for a member that is waiting for its first partitions.

A member receives its partitions in a heartbeat response, so a short interval lets the member start sooner. Apache Kafka
uses the normal interval here.

An interval below this value could break one of Apache Kafka's tests. Right after a member's first poll, that test
asserts that the member has no share session. The assertion could fail if the member already had its partitions.
"""
SHORT_INTERVALS_FOR_MS: Final = 3000
"""The time limit for using `SHORT_INTERVAL_MS` while the share coordinator initializes a group's partitions.

The period starts at the timestamp of the group's latest epoch record.
"""


class HeartbeatResult(NamedTuple):
    response: ShareGroupHeartbeatResponse
    needs_state: bool = False
    """Whether some of the group's partitions need their share state initialized or verified."""


def heartbeat(
    groups: ShareGroups, client: ClientInfo, request: ShareGroupHeartbeatRequest, now_ms: int
) -> CoordinatorResult[HeartbeatResult]:
    if request.member_epoch == LEAVING_EPOCH:
        group = groups.group(request.group_id)
        member = group.member(request.member_id)
        logger.info("group %s: member %s leaves", group.group_id, member.member_id)
        response = ShareGroupHeartbeatResponse(member_id=member.member_id, member_epoch=LEAVING_EPOCH)
        return groups.sessions.remove(group, [member], HeartbeatResult(response), now_ms)
    # A member of a deleted group gets UNKNOWN_MEMBER_ID and joins again. Kafka's GROUP_ID_NOT_FOUND would end it.
    return _Heartbeat(groups, groups.group(request.group_id, may_create=True), now_ms).respond(client, request)


class _Heartbeat:
    def __init__(self, groups: ShareGroups, group: ShareGroup, now_ms: int) -> None:
        self._groups = groups
        self._group = group
        self._now_ms = now_ms
        self._timings = groups.settings.share_timings(group.group_id)
        self._new: list[CoordinatorRecord] = []

    def respond(self, client: ClientInfo, request: ShareGroupHeartbeatRequest) -> CoordinatorResult[HeartbeatResult]:
        group, names = self._group, request.subscribed_topic_names
        before = self._sender(request)
        member = replace(
            before,
            rack_id=request.rack_id or before.rack_id,
            topics=before.topics if names is None else frozenset(names),
            client_id=client.client_id,
            client_host=client.client_host,
        )
        if member != before:
            self._new.append(records.member_record(group.group_id, member))
        topics = group.topics_after(member.member_id, member.topics)
        epoch = self._next_epoch(before, member, topics)
        member = self._reconcile(member, epoch)
        self._groups.sessions.prolong(group.group_id, member)
        is_lacking = lacks_state(group.tracked, topics, self._groups.topics.image)
        response = ShareGroupHeartbeatResponse(
            member_id=member.member_id,
            member_epoch=member.epoch,
            heartbeat_interval_ms=self._interval_ms(member, epoch, is_lacking),
        )
        if names is not None or member.assigned != before.assigned:
            partitions = listed_as(ShareGroupHeartbeatResponse.TopicPartitions, member.assigned)
            response.assignment = ShareGroupHeartbeatResponse.Assignment(topic_partitions=partitions)
        return CoordinatorResult(
            HeartbeatResult(response, is_lacking or not group.is_verified),
            self._new,
            waits_for_commit_of=(group.group_id,),
        )

    def _sender(self, request: ShareGroupHeartbeatRequest) -> ShareMember:
        """Returns the state that the sending member had before this heartbeat. Raises ApiError to reject the member.

        The member may have missed the response with its current epoch. So a request with its previous epoch is
        accepted too.
        """
        group, member_id, epoch = self._group, request.member_id, request.member_epoch
        size_max = self._groups.settings.share_group_size_max
        if member_id not in group.members and len(group.members) >= size_max:
            message = f"The share group has reached its maximum capacity of {size_max} members."
            raise ApiError(ErrorCode.GROUP_MAX_SIZE_REACHED, message)
        if epoch == JOINING_EPOCH:
            logger.info("group %s: member %s joins", group.group_id, member_id)
            return group.members.get(member_id) or ShareMember(member_id=member_id)
        member = group.member(member_id)
        if epoch not in (member.epoch, member.previous_epoch):
            message = f"The member is in epoch {member.epoch}, not {epoch}. It must join again."
            raise ApiError(ErrorCode.FENCED_MEMBER_EPOCH, message)
        return member

    def _next_epoch(self, before: ShareMember, member: ShareMember, names: frozenset[str]) -> int:
        group, topics = self._group, self._groups.topics
        metadata_hash = group.hash_of(names, topics)
        if before.topics != member.topics:
            does = "subscribes to other topics" if member.member_id in group.members else "joins"
            reason = f"{member.client_id} {does}"
        elif metadata_hash != group.metadata_hash:
            reason = "its topics have changed"
        elif group.assignment_epoch >= group.epoch and group.covered != _assignable(group, names, topics):
            reason = "further partitions are ready"
        else:
            return group.epoch
        self._groups.counters.share_rebalances += 1
        group.last_rebalance = self._now_ms, reason
        self._new.append(records.epoch_record(group.group_id, group.epoch + 1, metadata_hash))
        return group.epoch + 1

    def _reconcile(self, member: ShareMember, epoch: int) -> ShareMember:
        """Gives the member the partitions of its target assignment, and returns the updated member.

        Topics that the member no longer subscribes to are left out.
        """
        group = self._group
        target_epoch, target = group.assignment_epoch, group.target.get(member.member_id, NOTHING_ASSIGNED)
        if target_epoch < epoch and self._may_assign(member):
            target_epoch, target = epoch, self._assign(member, epoch)
        if member.epoch == target_epoch and epoch == group.epoch:
            return member
        subscribed = self._groups.topics.ids(member.topics)
        after = replace(member, assigned={each: target[each] for each in target if each in subscribed})
        if member.epoch != target_epoch:
            after = replace(after, epoch=target_epoch, previous_epoch=member.epoch)
        if after != member:
            self._new.append(records.current_record(group.group_id, after))
        return after

    def _may_assign(self, member: ShareMember) -> bool:
        """Whether a new target assignment may be computed now.

        Normally the assignment interval must have passed since the last target assignment. A group that is about to get
        its first partitions need not wait.
        """
        group = self._group
        is_first = not group.covered and bool(_assignable(group, member.topics, self._groups.topics))
        return is_first or group.may_assign(self._now_ms, self._timings.assignment_interval_ms)

    def _assign(self, updated: ShareMember, epoch: int) -> Partitions:
        """Computes a new target assignment, and adds the coordinator records that store it. Returns the partitions that
        it gives to the member `updated`."""
        group, topics = self._group, self._groups.topics
        members = {**group.members, updated.member_id: updated}.values()
        ids = {names: topics.ids(names) for names in {member.topics for member in members}}
        subscribers = [
            Subscriber(member.member_id, ids[member.topics], group.target.get(member.member_id, NOTHING_ASSIGNED))
            for member in members
        ]
        assigned = assign(subscribers, group.tracked.initialized)
        self._new += records.RECORDS.target_records(group, assigned, epoch, self._now_ms, NAME)
        return assigned[updated.member_id]

    def _interval_ms(self, member: ShareMember, epoch: int, is_lacking: bool) -> int:
        group, interval_ms = self._group, self._timings.heartbeat_interval_ms
        if member.assigned:
            return interval_ms
        if is_lacking and (epoch > group.epoch or self._now_ms - group.recorded_ms < SHORT_INTERVALS_FOR_MS):
            return min(interval_ms, SHORT_INTERVAL_MS)
        if member.epoch < epoch:
            due_in_ms = group.assigned_ms + self._timings.assignment_interval_ms - self._now_ms
            return min(interval_ms, max(due_in_ms, SHORT_INTERVAL_MS))
        return interval_ms


def _assignable(group: ShareGroup, names: frozenset[str], topics: TopicMetadataCache) -> Partitions:
    initialized = group.tracked.initialized
    return {topic_id: initialized[topic_id] for topic_id in topics.ids(names) if topic_id in initialized}
