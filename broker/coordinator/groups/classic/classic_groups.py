"""The classic groups of a shard: replays the groups' records, and starts the members' sessions once the shard is
loaded.

A client that commits offsets without being a member creates a *simple* group, which is a classic group that has offset
records but no group metadata record.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator

from broker.coordinator.groups.classic.classic_group import ClassicGroup, GroupState
from broker.coordinator.groups.classic.growth_rebalances import GrowthRebalances
from broker.coordinator.groups.classic.membership import Membership
from broker.coordinator.groups.classic.rebalances import ClassicRebalancer
from broker.coordinator.groups.counters import GroupCounters
from broker.coordinator.groups.group import Groups
from broker.coordinator.groups.modern.topics import TopicMetadataCache
from broker.coordinator.groups.settings import GroupSettings
from broker.coordinator.groups.uncommitted_partitions import UncommittedPartitions
from broker.coordinator.runtime.shard import ShardTimers
from protocol.coordinator.group import GroupMetadataKey, GroupMetadataValue
from protocol.coordinator.serde import record_types_of
from protocol.errors import ErrorCode
from protocol.schema import Message


class ClassicGroups:
    record_types = decoded_record_types = record_types_of(GroupMetadataKey)

    def __init__(
        self,
        all_groups: Groups,
        topics: TopicMetadataCache,
        settings: GroupSettings,
        timers: ShardTimers,
        new_id: Callable[[], str],
        counters: GroupCounters,
        has_all_offsets: Callable[[ClassicGroup], bool],
        uncommitted: UncommittedPartitions,
        has_due_commits: Callable[[str], bool],
    ) -> None:
        """Creates a shard's empty set of classic groups.

        `all_groups` includes the groups of other types. `new_id` generates the random part of member ids.
        """
        self.groups: dict[str, ClassicGroup] = {}
        self._settings = settings
        self._is_loaded = False
        self.member_epochs: dict[str, dict[str, int]] = {}
        """The member epochs of each consumer group that is being downgraded, by group id and then by member id."""
        self.rebalances = ClassicRebalancer(self.groups, settings, timers, counters, has_all_offsets)
        self.growth = GrowthRebalances(self.groups, self.rebalances, topics, timers, uncommitted, has_due_commits)
        self.membership = Membership(self.groups, all_groups, self.rebalances, topics, settings, new_id)

    # ---- the log

    def replay(self, key: GroupMetadataKey, value: Message | None, timestamp_ms: int) -> None:
        if value is None:
            self.forget(key.group)
            return
        assert isinstance(value, GroupMetadataValue)
        was_consumer_group = self._is_loaded and key.group not in self.groups
        self._group_for_replay(key.group).stored = value
        if was_consumer_group and value.members:
            group = ClassicGroup.from_stored(key.group, value)
            group.member_epochs = self.member_epochs.pop(key.group, {})
            group.generation_ms = 0  # The members keep the positions that they had in the consumer group.
            # Only a static member's return downgrades a group without a rebalance, which would name a leader.
            group.may_lack_leader = bool(group.static_members)
            self._open(group, timestamp_ms)

    def replay_simple(self, group_id: str) -> None:
        """Creates a classic group without members, if the group does not exist yet.

        Called when an offset commit of the group is replayed from the log.
        """
        self._group_for_replay(group_id)

    def _group_for_replay(self, group_id: str) -> ClassicGroup:
        group = self.groups.get(group_id)
        if group is None:
            group = self.groups[group_id] = ClassicGroup(group_id, 0)
        group.is_replayed = True
        return group

    def forget(self, group_id: str) -> None:
        if self.groups.pop(group_id, None) is not None:
            self.rebalances.cancel_phase_timers(group_id)

    def hard_state(self) -> dict[str, GroupMetadataValue | None]:
        return {group.group_id: group.stored for group in self.groups.values() if group.is_replayed}

    # ---- loading and unloading

    def finish_loading(self, now_ms: int) -> Iterator[None]:
        for group_id in list(self.groups):
            loaded = self.groups[group_id]
            if loaded.stored is not None:
                self._open(ClassicGroup.from_stored(group_id, loaded.stored), now_ms)
            yield
        self._is_loaded = True

    def _open(self, group: ClassicGroup, now_ms: int) -> None:
        self.groups[group.group_id] = group
        for member in group.members.values():
            self.rebalances.start_session(group, member)
        self.growth.on_opened(group)
        # No member can have joined yet, so `prepare` makes no records.
        if group.is_rebalance_due:
            self.rebalances.prepare_rebalance(group, "the last member of the consumer protocol has gone", now_ms)
        elif len(group.members) > self._settings.group_size_max:
            self.rebalances.prepare_rebalance(group, "it has more members than group.max.size allows by now", now_ms)

    def on_unloaded(self) -> None:
        """Answers all waiting requests with NOT_COORDINATOR."""
        for group in self.groups.values():
            group.transition_to(GroupState.DEAD, 0)
            group.fail_pending_requests(ErrorCode.NOT_COORDINATOR)
