"""Rebalances a classic group when its topics get new partitions and the group's leader fails to assign them.

In the classic protocol, the group's leader has to notice new partitions. If the leader misses them, Apache Kafka leaves
them unread. The leader can miss them in three ways:

- The leader is a static member that restarts and rejoins with an old JoinGroup version. It is not told that it is still
  the leader (KAFKA-13435).
- A consumer group is downgraded to a classic group without a rebalance. No member is told that it is the leader.
- The leader's client never checks for new partitions.

The coordinator normally gives the leader time to refresh its metadata. A rebalance before that refresh would often be
wasted, because the leader would assign only the partitions in its cached metadata. The coordinator skips this wait if
the leader might not know that it is the leader, as in the first two cases.

A coordinator starts at most one rebalance for each new partition. So an assignor that leaves partitions out on purpose
cannot cause endless rebalances. If a rebalance would cost the group its positions (`may_force_rebalance`), the new
partitions stay without an owner until the group commits, or rebalances by itself.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass
from functools import partial
from typing import Final

from broker.coordinator.groups.classic.classic_group import ClassicGroup, GroupState
from broker.coordinator.groups.classic.rebalances import ClassicRebalancer
from broker.coordinator.groups.modern.topics import TopicMetadataCache
from broker.coordinator.groups.uncommitted_partitions import EmptyLookup, UncommittedPartitions, choose_commit_wait_ms
from broker.coordinator.runtime.shard import NOTHING, CoordinatorResult, ShardTimers
from protocol.extensions.group_details_header import details_of
from protocol.ids import TopicPartition

CHECK_INTERVAL_MS: Final = 5000
"""How often a group with new partitions is checked. This delay also lets other brokers learn of the new partitions."""
LEADER_WAIT_MS: Final = 330_000
"""How long to wait for a group's leader to notice new partitions: the default `metadata.max.age.ms` plus time to
rejoin."""
GROUPS_PER_SCAN: Final = 200
SCAN_KEY: Final = ("scan-grown-topics",)


@dataclass(slots=True)
class _Wait:
    """The time that the coordinator has spent waiting for a group to assign new partitions.

    The time is counted only while the group is stable, and starts from zero with each generation.
    """

    group: ClassicGroup
    generation_id: int
    leader_ms: int = 0
    commits_ms: int = 0
    lookup: EmptyLookup | None = None


class GrowthRebalances:
    """Watches one shard's classic groups, and rebalances those that leave newly added partitions unassigned."""

    def __init__(
        self,
        groups: Mapping[str, ClassicGroup],
        rebalances: ClassicRebalancer,
        topics: TopicMetadataCache,
        timers: ShardTimers,
        uncommitted: UncommittedPartitions,
        has_due_commits: Callable[[str], bool],
    ) -> None:
        """Prepares to watch the classic groups of one group coordinator shard.

        The coordinator commits offset 0 in newly added partitions on behalf of a group (new_partitions.py).
        `has_due_commits` takes a group id, and returns True while any of these commits is still missing.
        """
        self._groups = groups
        self._rebalances = rebalances
        self._topics = topics
        self._timers = timers
        self._uncommitted = uncommitted
        self._has_due_commits = has_due_commits
        self._unscanned: deque[str] = deque()
        self._is_scan_due = False
        self._waits: dict[str, _Wait] = {}

    def on_topics_changed(self) -> None:
        """Looks for groups whose subscribed topics have new partitions. Called after topics were created or partitions
        were added.
        """
        self._is_scan_due = True
        self._timers.schedule(SCAN_KEY, 0, self._scan)

    def on_topics_deleted(self, names: Collection[str]) -> None:
        """Makes all partitions count as new if one of these topics is created again."""
        for group in self._groups.values():
            group.checked_sizes |= {name: 0 for name in group.checked_sizes if name in names}

    def _scan(self, now_ms: int) -> CoordinatorResult[None]:
        if not self._unscanned:
            self._unscanned.extend(self._groups)
            self._is_scan_due = False
        for _ in range(min(GROUPS_PER_SCAN, len(self._unscanned))):
            if (group := self._groups.get(self._unscanned.popleft())) is not None:
                self._watch(group)
        if self._unscanned or self._is_scan_due:
            self._timers.schedule(SCAN_KEY, 0, self._scan)
        return NOTHING

    def on_opened(self, group: ClassicGroup) -> None:
        """Starts watching a group for new partitions. Called when a group is loaded, or downgraded to a classic group.

        Partitions above the highest assigned one count as new. For example, if partitions 0-3 of a topic are assigned,
        partition 4 is new. A topic without any assigned partition is new only if it was missing at the assignment.
        Otherwise the assignor has left it out.
        """
        assigned = group.find_assigned() if group.subscribed_topics else None
        if assigned is None:
            return
        missing = details_of(group.stored).missing_topics
        for name in group.subscribed_topics or ():
            size = self._topics.count_partitions(name)
            highest = max(assigned.get(name, ()), default=size)
            group.checked_sizes[name] = 0 if name in missing else min(highest + 1, size)
        self._watch(group)

    def _watch(self, group: ClassicGroup) -> None:
        wait = self._waits.get(group.group_id)
        has_grown = any(self._topics.count_partitions(name) > size for name, size in group.checked_sizes.items())
        if has_grown and (wait is None or wait.group is not group):
            self._check_later(_Wait(group, group.generation_id))

    def _check_later(self, wait: _Wait) -> CoordinatorResult[None]:
        group_id = wait.group.group_id
        self._waits[group_id] = wait
        self._timers.schedule(("grown-topic", group_id), CHECK_INTERVAL_MS, partial(self._check, group_id))
        return NOTHING

    def _check(self, group_id: str, now_ms: int) -> CoordinatorResult[None]:
        """Checks whether a group has assigned the partitions that were added to its topics.

        If so, the periodic checks of the group end. If not, this method either waits longer or starts a rebalance.
        """
        wait = self._waits.pop(group_id)
        group = wait.group
        if self._groups.get(group_id) is not group or group.is_empty:
            return NOTHING
        if group.state is not GroupState.STABLE or group.generation_id != wait.generation_id:
            return self._check_later(_Wait(group, group.generation_id))
        assigned = group.find_assigned()
        unassigned = None if assigned is None else self._find_unassigned(group, assigned)
        if assigned is None or unassigned is None:
            self._mark_checked(group)
            return NOTHING
        if any(name in assigned and self._topics.id_of(name) is None for name in group.checked_sizes):
            # Some clients assign nothing while a topic is missing. Its creation starts this check again.
            return NOTHING
        wait.leader_ms += CHECK_INTERVAL_MS
        is_early = wait.leader_ms < LEADER_WAIT_MS and not group.may_lack_leader
        if is_early or self._has_due_commits(group_id) or not self._uncommitted.may_force_rebalance(group):
            return self._check_later(wait)
        if (result := self._protect_positions(wait, assigned, now_ms)) is not None:
            self._check_later(wait)
            return result
        self._mark_checked(group)
        reason = f"the new partition {unassigned.topic}-{unassigned.partition} has no owner"
        return self._rebalances.prepare_rebalance(group, reason, now_ms)

    def _find_unassigned(self, group: ClassicGroup, assigned: Mapping[str, set[int]]) -> TopicPartition | None:
        """Returns the first newly added partition that is not assigned to any member, or None.

        A partition is skipped if a member's JoinGroup request listed it as owned. Such a partition is unassigned only
        because a cooperative rebalance is moving it.
        """
        moving = group.find_kept()
        for name, size in sorted(group.checked_sizes.items()):
            for index in range(size, self._topics.count_partitions(name)):
                if index not in assigned.get(name, ()) and (name, index) not in moving:
                    return TopicPartition(name, index)
        return None

    def _mark_checked(self, group: ClassicGroup) -> None:
        group.checked_sizes = {name: self._topics.count_partitions(name) for name in group.checked_sizes}

    def _protect_positions(
        self, wait: _Wait, assigned: Mapping[str, set[int]], now_ms: int
    ) -> CoordinatorResult[None] | None:
        """Tries to get an offset committed in each of a group's assigned partitions, before the group is rebalanced.

        Returns None when the rebalance may start: all these partitions have a committed offset, or the wait has timed
        out. Until then, the caller must call again later, and the result contains any offset commits to write.

        After a rebalance, a consumer applies `auto.offset.reset` to any partition without a committed offset, and so
        can skip records. If such a partition is empty, this method commits its start offset. If it has records, this
        method waits for the group to commit.

        A cooperative group need not wait, because its members keep their positions through a rebalance.
        """
        group, uncommitted = wait.group, self._uncommitted
        if group.is_cooperative:
            return None
        missing = {
            each: topic_id
            for each, topic_id in uncommitted.find(group).items()
            if each.partition in assigned.get(each.topic, ())
        }
        if not missing or wait.commits_ms >= choose_commit_wait_ms(group):
            return None
        wait.commits_ms += CHECK_INTERVAL_MS
        if wait.lookup is not None and wait.lookup.starts.done():
            lookup, wait.lookup = wait.lookup, None
            return CoordinatorResult(None, uncommitted.commit_empty(group.group_id, lookup, missing, now_ms))
        wait.lookup = wait.lookup or uncommitted.look_up(missing)
        return NOTHING
