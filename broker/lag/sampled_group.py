"""The positions of one group or queue, and the verdict on all its topics."""

from __future__ import annotations

import math
from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping
from typing import TYPE_CHECKING

from broker.lag.backlog import RANKS, BacklogTracker, GroupPolicy
from broker.lag.expiring_offsets import ExpiringOffsets
from broker.lag.group_offsets import (
    CONSOLE_GROUPS,
    NO_COMMIT,
    Key,
    find_partly_subscribed,
    has_left_topic,
    has_members,
    read_assignments,
)
from broker.lag.history import EndOffsetHistory
from broker.lag.member_backlog import has_old_records, note_progress
from broker.lag.position import Position, Thresholds
from protocol.extensions.group_backlog import Backlog, BacklogKind, WatchedGroup, WatchedTopic
from protocol.ids import TopicPartition, Uuid, uuid_to_string

if TYPE_CHECKING:
    from broker.coordinator.groups.group_shard import GroupShard
    from broker.environment.environment import Clock
    from broker.metadata.image import MetadataImage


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
        self.expiry = ExpiringOffsets(group_id, shard)
        self.lost_records: dict[str, int] = {}
        """The offsets that the last sample has found deleted unread, by topic."""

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
                if (commit := self.shard.store.committed.get(self.id, *key[0])) is not None:
                    position.note_commit(commit.record_offset, now_s)
                positions[key] = position
            yield
        self.positions, self.offsets = positions, None

    def sample_members(self, image: MetadataImage, now_s: float) -> Iterator[None]:
        """Is called after `sample`. The partitions without a known member count as those of one consumer."""
        limit_s = self.policy.limit_s
        unassigned = {key[0]: each for key, each in self.positions.items() if each.is_expected_to_read}
        if any(has_old_records(each, limit_s) for each in unassigned.values()):
            for partitions in read_assignments(self.shard, self.id, image):
                note_progress([unassigned.pop(each) for each in partitions if each in unassigned], limit_s, now_s)
                yield
            note_progress(unassigned.values(), limit_s, now_s)
        for each in self.positions.values():
            each.is_member_catching_up = each.new_low_s > max(each.moved_s, now_s - limit_s)

    def judge(self, stored: WatchedGroup, thresholds: Thresholds, clock: Clock) -> WatchedGroup:
        """Updates `backlog`, and returns the state to store."""
        now_s = clock.monotonic()
        trackers = {}
        states = {}
        backlogs = []
        self.lost_records = {}
        stalled: list[Key] = []
        partly_subscribed = find_partly_subscribed(self.shard, self.id)
        for name, topic_id, positions in self._find_topics(stored):
            new = WatchedTopic(uuid_to_string(topic_id))
            tracker = trackers[topic_id] = self._trackers.get(topic_id) or BacklogTracker(new)
            if name in stored and stored[name].topic_id == new.topic_id:
                tracker.state = stored[name]
            if partly_subscribed is not None and has_members(self.shard, self.id, name):
                tracker.note_subscriptions(name in partly_subscribed, thresholds, now_s)
            reported = tracker.state.stalls
            if found := tracker.update(positions, self.policy, thresholds, now_s, clock.wall_ms()):
                backlogs.append(
                    Backlog(self.id, found.kind, name, found.partition, found.waited_s, self.policy.limit_s)
                )
            self._count_lost_records(name, positions, reported)
            stalled += [(TopicPartition(name, number), topic_id) for number in tracker.state.stalls]
            if tracker.state != new:
                states[name] = tracker.state
        self._trackers = trackers
        self.expiry.note_stalls(stalled, self.positions)
        self.backlog = max(backlogs, key=lambda each: (RANKS[each.kind], each.waited_s), default=None)
        self.is_unused = bool(self.positions) and all(
            each.is_unused(now_s, thresholds) for each in self.positions.values()
        )
        return states

    def _count_lost_records(self, topic: str, positions: Mapping[int, Position], reported: Collection[int]) -> None:
        limit_s = self.policy.limit_s
        count = sum(each.take_lost(limit_s, is_reported=number in reported) for number, each in positions.items())
        if count and limit_s < math.inf:
            self.lost_records[topic] = count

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
            else:
                for position in positions.values():
                    position.deleted.discard()
