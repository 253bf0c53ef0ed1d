"""The positions of one group or queue, and the verdict on all its topics."""

from __future__ import annotations

import math
from collections import defaultdict
from collections.abc import Iterator, Mapping
from typing import TYPE_CHECKING

from broker.lag.backlog import RANKS, BacklogTracker, GroupPolicy
from broker.lag.group_offsets import CONSOLE_GROUPS, NO_COMMIT, Key, find_partly_subscribed, has_left_topic, has_members
from broker.lag.history import EndOffsetHistory
from broker.lag.position import Position, Thresholds
from protocol.extensions.group_backlog import Backlog, BacklogKind, WatchedGroup, WatchedTopic
from protocol.ids import TopicPartition, Uuid, uuid_to_string

if TYPE_CHECKING:
    from broker.coordinator.groups.group_shard import GroupShard
    from broker.environment.environment import Clock


class SampledGroup:
    def __init__(self, group_id: str, shard: GroupShard) -> None:
        self.id = group_id
        self.shard = shard
        self.policy = GroupPolicy(math.inf)
        self.positions: Mapping[Key, Position] = {}
        self.offsets: Mapping[Key, int] | None = None
        """Those of the sample that is being taken."""
        self.is_unused = False
        self.backlog: Backlog | None = Backlog(group_id, BacklogKind.UNDECIDED)
        self._trackers: dict[Uuid, BacklogTracker] = {}

    def find_uncommitted(self, stored: WatchedGroup) -> dict[TopicPartition, int]:
        """Returns the offsets from which the wait is measured in partitions without a commit."""
        found = {key[0]: each.committed for key, each in self.positions.items() if not each.has_commit}
        for name, topic in stored.items():
            found |= {TopicPartition(name, n): each.offset for n, each in topic.stalls.items() if not each.has_commit}
        return found

    def sample(
        self, histories: Mapping[Key, EndOffsetHistory], stored: WatchedGroup, thresholds: Thresholds, now_s: float
    ) -> Iterator[None]:
        """Moves the positions to `offsets`."""
        uncommitted = self.find_uncommitted(stored)
        positions = {}
        for key, offset in (self.offsets or {}).items():
            history = histories[key]
            has_commit = offset != NO_COMMIT
            committed = offset if has_commit else uncommitted.get(key[0], history.end)
            if committed is not None:
                position = self.positions.get(key)
                if position is None or position.has_commit != has_commit or position.history is not history:
                    position = Position(history, committed, now_s, has_commit=has_commit)
                position.has_members = has_members(self.shard, self.id, key[0].topic)
                position.sample(committed, now_s, thresholds)
                positions[key] = position
            yield
        self.positions, self.offsets = positions, None

    def judge(self, stored: WatchedGroup, thresholds: Thresholds, clock: Clock) -> WatchedGroup:
        """Updates `backlog`, and returns the state to store."""
        now_s = clock.monotonic()
        trackers = {}
        states = {}
        backlogs = []
        partly_subscribed = find_partly_subscribed(self.shard, self.id)
        for name, topic_id, positions in self._find_topics(stored):
            new = WatchedTopic(uuid_to_string(topic_id))
            tracker = trackers[topic_id] = self._trackers.get(topic_id) or BacklogTracker(new)
            if name in stored and stored[name].topic_id == new.topic_id:
                tracker.state = stored[name]
            if partly_subscribed is not None and has_members(self.shard, self.id, name):
                tracker.note_subscriptions(name in partly_subscribed, thresholds, now_s)
            if found := tracker.update(positions, self.policy, thresholds, now_s, clock.wall_ms()):
                backlogs.append(
                    Backlog(self.id, found.kind, name, found.partition, found.waited_s, self.policy.limit_s)
                )
            if tracker.state != new:
                states[name] = tracker.state
        self._trackers = trackers
        self.backlog = max(backlogs, key=lambda each: (RANKS[each.kind], each.waited_s), default=None)
        self.is_unused = bool(self.positions) and all(
            each.is_unused(now_s, thresholds) for each in self.positions.values()
        )
        return states

    def _find_topics(self, stored: WatchedGroup) -> Iterator[tuple[str, Uuid, dict[int, Position]]]:
        topics: defaultdict[tuple[str, Uuid], dict[int, Position]] = defaultdict(dict)
        for (partition, topic_id), position in self.positions.items():
            position.is_watched = False
            topics[partition.topic, topic_id][partition.partition] = position
        for (name, topic_id), positions in topics.items():
            # The subscription of another service in the same group says nothing about this topic.
            has_own_members = name in stored and stored[name].has_own_members
            is_given_up = not has_own_members and has_left_topic(self.shard, self.id, name)
            if not self.id.startswith(CONSOLE_GROUPS) and not is_given_up:
                yield name, topic_id, positions
