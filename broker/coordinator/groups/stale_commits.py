"""Keeps a running consumer from committing its position in a deleted topic onto a new topic of the same name.

Before version 10, OffsetCommit names no topic id. But a member's positions are no newer than its generation or epoch.
So the deletion of a subscribed topic ends that generation, and its commits for the topic count as made just before the
deletion: they succeed, and are gone with the topic. Apache Kafka stores them, and the group skips records.
"""

from __future__ import annotations

from collections.abc import Collection
from functools import partial
from typing import TYPE_CHECKING, Final

from broker.coordinator.groups.classic.classic_group import ClassicGroup, GroupState
from broker.coordinator.runtime.shard import NOTHING, CoordinatorResult, ShardTimers

if TYPE_CHECKING:
    from broker.coordinator.groups.classic.classic_groups import ClassicGroups
    from broker.coordinator.groups.consumer.consumer_group import ConsumerGroup
    from broker.coordinator.groups.consumer.consumer_groups import ConsumerGroups
    from broker.coordinator.groups.group import Group

TOPICS_PER_GROUP_MAX: Final = 1000


class StaleCommits:
    def __init__(self, classic: ClassicGroups, consumer: ConsumerGroups, timers: ShardTimers) -> None:
        self._classic = classic
        self._consumer = consumer
        self._timers = timers
        self.by_group: dict[str, tuple[Group, dict[str, int]]] = {}
        """The last epoch in which members may have read each deleted topic. A new group of the same id has none."""

    def on_topics_deleted(self, names: Collection[str]) -> None:
        for group_id, (group, _) in list(self.by_group.items()):
            if group.is_empty:
                del self.by_group[group_id]
        for classic in self._classic.groups.values():
            if self._note(classic, classic.generation_id, classic.subscribed_topics or (), names):
                self._timers.schedule(("deleted-topic", classic.group_id), 0, partial(self._rebalance, classic))
        for consumer in self._consumer.groups.values():
            # Its next heartbeat notices the deletion, and raises the epoch.
            self._note(consumer, consumer.epoch, consumer.subscribers, names)

    def _note(
        self, group: ClassicGroup | ConsumerGroup, epoch: int, subscribed: Collection[str], names: Collection[str]
    ) -> bool:
        deleted = [name for name in names if name in subscribed]
        if group.is_empty or not deleted:
            return False
        known, epochs = self.by_group.get(group.group_id, (None, {}))
        if known is not group or len(epochs) > TOPICS_PER_GROUP_MAX:
            epochs = {}
        self.by_group[group.group_id] = group, epochs | dict.fromkeys(deleted, epoch)
        return True

    def _rebalance(self, group: ClassicGroup, now_ms: int) -> CoordinatorResult[None]:
        if group.state not in (GroupState.STABLE, GroupState.COMPLETING_REBALANCE):
            return NOTHING
        return self._classic.rebalances.prepare_rebalance(group, "a subscribed topic was deleted", now_ms)

    def stale_topics(self, group: Group | None, group_id: str, epoch: int) -> set[str]:
        """Returns the topics whose positions a member in this epoch may have from before their deletion."""
        known, epochs = self.by_group.get(group_id, (None, {}))
        return {name for name, last in epochs.items() if 0 <= epoch <= last} if known is group else set()
