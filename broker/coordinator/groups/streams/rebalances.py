"""Bumps the epoch of a streams group, and computes the target assignment for the new epoch.

A new epoch begins after a change in the members, the topics or the assignor's settings. When an empty group gets a
member, the first assignment is delayed so that more members can join. Each later assignment waits until the assignment
interval has passed since the previous one. The methods only produce records; the stored state changes when the records
are replayed. Counterpart: the streams part of GroupMetadataManager.
"""

from __future__ import annotations

import logging
from collections.abc import Collection, Mapping
from dataclasses import dataclass
from typing import Final, NamedTuple

from msgspec.structs import replace

from broker.coordinator.groups.counters import GroupCounters
from broker.coordinator.groups.settings import GroupSettings, StreamsSettings
from broker.coordinator.groups.streams import records, sticky
from broker.coordinator.groups.streams.layout import TopologyLayout
from broker.coordinator.groups.streams.members import StreamsMember
from broker.coordinator.groups.streams.statuses import Status, StatusCode
from broker.coordinator.groups.streams.streams_group import StreamsGroup
from broker.coordinator.groups.streams.tasks import NO_TASKS, Tasks
from broker.coordinator.groups.streams.topology import Topology
from broker.coordinator.runtime.shard import NOTHING, CoordinatorResult, ShardTimers
from protocol.coordinator.serde import CoordinatorRecord
from protocol.coordinator.streams_group import StreamsGroupMetadataValue

logger = logging.getLogger(__name__)

NOT_VALIDATED: Final = -1

_AT_FIRST: Final = Status(
    StatusCode.ASSIGNMENT_DELAYED, "Assignment delayed due to the configured initial rebalance delay."
)
_TOO_SOON: Final = Status(
    StatusCode.ASSIGNMENT_DELAYED, "Assignment delayed due to the configured assignment interval."
)


class RebalanceContext(NamedTuple):
    """A streams group, together with the current values of everything that its assignment depends on."""

    group: StreamsGroup
    topology: Topology
    metadata_hash: int
    layout: TopologyLayout
    settings: StreamsSettings
    now_ms: int


@dataclass(eq=False, repr=False)
class StreamsRebalancer:
    _groups: Mapping[str, StreamsGroup]
    _settings: GroupSettings
    _timers: ShardTimers
    _counters: GroupCounters

    def context(self, group: StreamsGroup, topology: Topology, now_ms: int) -> RebalanceContext:
        return RebalanceContext(
            group, topology, *group.layout(topology), self._settings.streams(group.group_id), now_ms
        )

    def next_epoch(self, at: RebalanceContext, reason: str | None, new: list[CoordinatorRecord]) -> int:
        """Returns the group epoch, after bumping it if the group needs a new assignment.

        The epoch is bumped if the topics or settings have changed, or if the caller passes a `reason`, such as a new
        member.
        """
        group, last = at.group, at.group.metadata
        validated = at.topology.epoch if at.layout.problem is None else NOT_VALIDATED
        configs = _assignment_configs(at.settings)
        if (at.metadata_hash, validated) != (last.metadata_hash, last.validated_topology_epoch):
            reason = reason or "its topics have changed"
        if configs != {each.key: each.value for each in last.last_assignment_configs or ()}:
            reason = reason or "its settings have changed"
        if reason is None:
            return group.epoch
        self._counters.streams_rebalances += 1
        group.last_rebalance = at.now_ms, reason
        value = replace(
            last,
            epoch=group.epoch + 1,
            metadata_hash=at.metadata_hash,
            validated_topology_epoch=validated,
            last_assignment_configs=[
                StreamsGroupMetadataValue.LastAssignmentConfig(key=key, value=value) for key, value in configs.items()
            ],
        )
        new.append(records.epoch_record(group.group_id, value))
        return value.epoch

    def delay(self, at: RebalanceContext, epoch: int) -> Status | None:
        """Returns a status that says why the assignment for `epoch` must wait, or None if it need not wait."""
        group = at.group
        if group.is_empty and not group.is_delayed and at.settings.initial_rebalance_delay_ms:
            group.is_delayed = True
            key = "streams-initial-delay", group.group_id
            self._timers.schedule(key, at.settings.initial_rebalance_delay_ms, lambda now: self._end_delay(group, now))
        if group.is_delayed:
            return _AT_FIRST
        interval_ms = at.settings.timings.assignment_interval_ms
        return None if group.assignment_epoch >= epoch or group.may_assign(at.now_ms, interval_ms) else _TOO_SOON

    def _end_delay(self, group: StreamsGroup, now_ms: int) -> CoordinatorResult[None]:
        group.is_delayed = False
        if self._groups.get(group.group_id) is not group or group.is_empty or group.topology is None:
            return NOTHING
        new: list[CoordinatorRecord] = []
        at = self.context(group, group.topology, now_ms)
        self.assign(at, self.next_epoch(at, None, new), group.members.values(), new)
        return CoordinatorResult(None, new)

    def assign(
        self, at: RebalanceContext, epoch: int, members: Collection[StreamsMember], new: list[CoordinatorRecord]
    ) -> dict[str, Tasks]:
        """Computes the target assignment of all members. No member gets a task while the topology's topics are missing
        or have wrong partition counts.
        """
        group = at.group
        if at.layout.problem is None:
            stateful = {name for name, each in at.topology.subtopologies.items() if each.state_changelog_topics}
            replicas = at.settings.standby_replicas
            target = sticky.assign(members, group.task_offsets, at.layout.task_counts, stateful, replicas)
        else:
            logger.info("group %s is not ready: %s", group.group_id, at.layout.problem.detail)
            target = {member.member_id: NO_TASKS for member in members}
        new += records.RECORDS.target_records(group, target, epoch, at.now_ms, sticky.NAME)
        return target


def _assignment_configs(settings: StreamsSettings) -> dict[str, str]:
    configs = {"num.standby.replicas": str(settings.standby_replicas)}
    if settings.rack_aware_tags:
        configs["rack.aware.assignment.tags"] = ",".join(settings.rack_aware_tags)
    return configs
