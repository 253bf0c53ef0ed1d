"""Rebalances classic groups after a log has lost records, so that their members read the corrected offsets.

After such a loss, the coordinator moves the group's committed offsets back (lost_offsets.py). But a running consumer
keeps its position in memory, and reads its committed offset again only after a rebalance.

A rebalance has costs, though. It waits for dead members. It also applies `auto.offset.reset` to partitions without a
committed offset, which can skip records. So not every group rebalances. The first matching rule decides:

1. A cooperative group never rebalances, because its members would keep their positions anyway.
2. A group that subscribes to a missing topic does not rebalance, because some clients would assign no partitions.
3. A group of only Java, librdkafka or franz-go consumers corrects its own positions, and normally does not rebalance.
4. A group that has committed in every partition rebalances at once.
5. Any other group rebalances only if it has provably read lost records: a committed offset is beyond the log's new end.
   Before the rebalance, the coordinator commits the start offset in each empty partition. It also gives the group time
   to commit in the other partitions (uncommitted_partitions.py).

Rule 3 has an exception. Some applications commit offsets without leader epochs. The coordinator then needs a new
generation to tell whether a member is committing its old position or a corrected one. So a group under rule 3 does
rebalance if it has committed in every partition, and none of its committed offsets has a leader epoch.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING, Final

from broker.coordinator.groups.classic.classic_group import ClassicGroup, GroupState
from broker.coordinator.groups.classic.members import COOPERATIVE_ASSIGNOR
from broker.coordinator.groups.modern.topics import TopicMetadataCache
from broker.coordinator.groups.offsets import OffsetStore
from broker.coordinator.groups.uncommitted_partitions import EmptyLookup, UncommittedPartitions, choose_commit_wait_ms
from broker.coordinator.runtime.shard import NOTHING, CoordinatorResult, ShardTimers
from broker.metadata.losses import RECENT_MS, Losses
from protocol.extensions.log_recovery import Loss

if TYPE_CHECKING:
    from broker.coordinator.groups.classic.classic_groups import ClassicGroups

CHECK_INTERVAL_MS: Final = 1000


@dataclass(slots=True)
class _OldGeneration:
    """A generation in which a group's topics have lost records. A rebalance must end this generation.

    `since_ms` is the time of the earliest loss.
    """

    group: ClassicGroup
    id: int
    since_ms: int
    wait_ms: int = 0
    lookup: EmptyLookup | None = None


class LossRebalances:
    """Tracks which groups of a shard must rebalance because a log lost records, and starts those rebalances."""

    def __init__(
        self,
        losses: Losses,
        store: OffsetStore,
        classic: ClassicGroups,
        topics: TopicMetadataCache,
        timers: ShardTimers,
        uncommitted: UncommittedPartitions,
    ) -> None:
        self._losses = losses
        self._store = store
        self._classic = classic
        self._topics = topics
        self._timers = timers
        self._uncommitted = uncommitted
        self.by_group: dict[str, _OldGeneration] = {}

    def forget_deleted_groups(self) -> None:
        self.by_group = {group_id: old for group_id, old in self.by_group.items() if self._find(group_id)}

    def _find(self, group_id: str) -> _OldGeneration | None:
        old = self.by_group.get(group_id)
        return old if old is not None and old.group is self._classic.groups.get(group_id) else None

    def is_ending(self, group_id: str, generation: int | None, loss: Loss) -> bool:
        """Whether `loss` caused a rebalance to be scheduled while the group was in `generation` or a later one.

        `loss` is an event in which a partition's log lost its last records. Suppose that the coordinator schedules the
        rebalance while the group is in generation 5. The result is then True for generations 0 to 5. It does not matter
        whether the rebalance has happened yet. The result is False if no such rebalance was scheduled.

        If `generation` is None, the group's current generation is checked.
        """
        old = self._find(group_id)
        if old is None or loss.time_ms < old.since_ms:
            return False
        return 0 <= (old.group.generation_id if generation is None else generation) <= old.id

    def end_generation(self, group: ClassicGroup, since_ms: int, has_read_lost_records: Callable[[], bool]) -> None:
        """Schedules a rebalance after a group's topics have lost records. The rebalance makes the members read their
        committed offsets again.

        Does nothing if a rebalance would not help. `since_ms` is the time of the earliest loss.
        """
        if not (self._can_reload_offsets(group) and self._needs_rebalance(group, has_read_lost_records)):
            return
        old = self._find(group.group_id)
        if old is None or old.id != group.generation_id:
            old = self.by_group[group.group_id] = _OldGeneration(group, group.generation_id, since_ms)
        old.wait_ms = choose_commit_wait_ms(group)
        self._schedule_check(group.group_id, 0)

    def stop_waiting(self, group_id: str) -> None:
        """Lets a group's pending rebalance start at the next periodic check.

        The rebalance was scheduled because a log has lost records. Without this call, the coordinator would first wait
        for the group to commit an offset in every partition.
        """
        self.by_group[group_id].wait_ms = 0

    def _can_reload_offsets(self, group: ClassicGroup) -> bool:
        """Whether a rebalance would make the members continue at their committed offsets.

        The result is False in three cases:

        - The group is cooperative. Its members keep their positions through a rebalance.
        - A subscribed topic is missing. Some clients would then assign no partitions at all.
        - The group has no commits.
        """
        topic_ids = map(self._topics.id_of, group.subscribed_topics or ())
        is_useful = group.protocol_name != COOPERATIVE_ASSIGNOR and None not in topic_ids
        return is_useful and self._uncommitted.may_force_rebalance(group)

    def _needs_rebalance(self, group: ClassicGroup, has_read_lost_records: Callable[[], bool]) -> bool:
        """Whether a group should rebalance after its topics have lost records.

        Both choices can make the group skip records, so this method picks the less risky one:

        - Without a rebalance, members may keep positions beyond the log's new end.
        - With a rebalance, members go to `auto.offset.reset` in partitions that have no committed offset.
        """
        has_all_offsets = self._classic.rebalances.has_all_offsets(group)
        if not group.validates_positions:
            return has_all_offsets or has_read_lost_records()
        # If the application commits offsets without their epochs, only the generation tells old ones from new ones.
        by_topic = self._store.committed.by_group.get(group.group_id, {})
        return has_all_offsets and all(
            each.leader_epoch < 0 for stored in by_topic.values() for each in stored.values()
        )

    def _schedule_check(self, group_id: str, delay_ms: int) -> None:
        self._timers.schedule(("lost-records", group_id), delay_ms, partial(self._check, group_id))

    def _check(self, group_id: str, now_ms: int) -> CoordinatorResult[None]:
        """Takes the next step towards a group's pending rebalance.

        A rebalance can make the group skip records in partitions that have no committed offset. So the first two steps
        handle those partitions:

        1. If the partition is empty, commit its log start offset for the group.
        2. If the partition has records, wait a limited time for the group to commit an offset there.
        3. Start the rebalance.
        """
        old = self._find(group_id)
        if old is None or old.id != old.group.generation_id or now_ms >= self._losses.latest_ms + RECENT_MS:
            return NOTHING
        if old.group.state not in (GroupState.STABLE, GroupState.COMPLETING_REBALANCE):
            return NOTHING
        missing = self._uncommitted.find(old.group)
        if old.lookup is not None and old.lookup.starts.done():
            lookup, old.lookup = old.lookup, None
            if records := self._uncommitted.commit_empty(group_id, lookup, missing, now_ms):
                self._schedule_check(group_id, 0)
                return CoordinatorResult(None, records)
        if missing and old.wait_ms > 0:
            old.lookup = old.lookup or self._uncommitted.look_up(missing)
            old.wait_ms -= CHECK_INTERVAL_MS
            self._schedule_check(group_id, CHECK_INTERVAL_MS)
            return NOTHING
        if not self._can_reload_offsets(old.group):
            del self.by_group[group_id]
            return NOTHING
        return self._classic.rebalances.reload_offsets(old.group, "a subscribed topic may have lost records", now_ms)
