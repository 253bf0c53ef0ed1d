"""The lag monitor's state for one group: the group's progress in each partition, and its worst backlog in any topic."""

from __future__ import annotations

import math
from collections.abc import Collection, Generator, Iterator, Mapping
from typing import TYPE_CHECKING

from broker.lag.backlog import RANKS, BacklogTracker, GroupPolicy
from broker.lag.expiring_offsets import ExpiringOffsets
from broker.lag.group_offsets import (
    CONSOLE_GROUPS,
    NO_COMMIT,
    Key,
    TopicKey,
    TopicOffsets,
    find_partly_subscribed,
    has_left_topic,
    has_members,
    read_assignments,
)
from broker.lag.history import EndOffsetHistory
from broker.lag.member_backlog import has_old_records, note_progress, track_commits
from broker.lag.ownership import Ownership
from broker.lag.position import Position, Thresholds
from protocol.extensions.group_backlog import Backlog, BacklogKind, WatchedGroup, WatchedTopic
from protocol.ids import TopicPartition, Uuid, uuid_to_string

if TYPE_CHECKING:
    from broker.coordinator.groups.group_shard import GroupShard
    from broker.environment.environment import Clock
    from broker.metadata.image import MetadataImage

Histories = Mapping[TopicKey, Mapping[int, EndOffsetHistory]]


class SampledGroup:
    def __init__(self, group_id: str, shard: GroupShard) -> None:
        self.id = group_id
        self.shard = shard
        self.policy = GroupPolicy(math.inf)
        self.topics: Mapping[TopicKey, Mapping[int, Position]] = {}
        """The group's progress in each partition, by topic and then by partition number."""
        self.offsets: TopicOffsets | None = None
        """The group's committed offsets, while a lag sample is being taken. None between samples."""
        self.is_unused = False
        self.backlog: Backlog | None = Backlog(group_id, BacklogKind.UNDECIDED)
        self._trackers: dict[Uuid, BacklogTracker] = {}
        self.expiry = ExpiringOffsets(group_id, shard)
        self.ownership = Ownership(group_id, shard)
        self.lost_records: dict[tuple[str, bool], int] = {}
        """The number of offsets whose records were deleted before the group read them, as found by the last sample.

        The key is (topic, is_certain). `is_certain` is False if a consumer may have fetched the records before their
        deletion.
        """

    def list_positions(self) -> dict[Key, Position]:
        return {
            (TopicPartition(name, number), topic_id): position
            for (name, topic_id), positions in self.topics.items()
            for number, position in positions.items()
        }

    def find_uncommitted(self, stored: WatchedGroup) -> dict[str, dict[int, int]]:
        """For each partition where the group has no committed offset, returns the offset from which to measure the lag.

        The result is keyed by topic and then by partition number.
        """
        found = {
            name: {number: each.committed for number, each in positions.items() if not each.has_commit}
            for (name, _), positions in self.topics.items()
        }
        for name, topic in stored.items():
            if stalled := {number: each.offset for number, each in topic.stalls.items() if not each.has_commit}:
                found[name] = found.get(name, {}) | stalled
        return found

    def sample(
        self, histories: Histories, stored: WatchedGroup, thresholds: Thresholds, now_s: float
    ) -> Iterator[None]:
        """Updates the group's positions from `self.offsets`, and then clears that field."""
        uncommitted = self.find_uncommitted(stored)
        topics = {}
        for key, offsets in (self.offsets or {}).items():
            steps = self._sample_topic(key, offsets, histories[key], uncommitted.get(key[0], {}), thresholds, now_s)
            if positions := (yield from steps):
                topics[key] = positions
            yield
        self.topics, self.offsets = topics, None

    def _sample_topic(
        self,
        key: TopicKey,
        offsets: Mapping[int, int],
        histories: Mapping[int, EndOffsetHistory],
        uncommitted: Mapping[int, int],
        thresholds: Thresholds,
        now_s: float,
    ) -> Generator[None, None, dict[int, Position]]:
        positions, before = {}, self.topics.get(key, {})
        is_subscribed = has_members(self.shard, self.id, key[0])
        commits = self.shard.store.committed.by_group.get(self.id, {}).get(key[0], {})
        for number, offset in offsets.items():
            history = histories[number]
            has_commit = offset != NO_COMMIT
            committed = offset if has_commit else uncommitted.get(number, history.end)
            if committed is None:
                continue
            position = before.get(number)
            if position is None or position.has_commit != has_commit or position.history is not history:
                position = Position(history, committed, now_s, has_commit=has_commit)
            positions[number] = position
            position.has_members = is_subscribed
            position.sample(committed, now_s, thresholds)
            if number in commits and (commit_id := commits[number].record_offset) != position.commit_id:
                position.note_commit(commit_id, now_s)
            if not position.idle_inputs:
                yield
        return positions

    def sample_members(self, image: MetadataImage, now_s: float) -> Iterator[None]:
        """Tracks each member's total lag. Call this method after `sample`.

        Partitions without a known member are treated as belonging to one consumer.
        """
        limit_s = self.policy.limit_s
        positions = [each for of_topic in self.topics.values() for each in of_topic.values()]
        if any(
            has_old_records(each, limit_s) and each.is_expected_to_read for each in positions if not each.idle_inputs
        ):
            unassigned = {key[0]: each for key, each in self.list_positions().items() if each.is_expected_to_read}
            for partitions in read_assignments(self.shard, self.id, image):
                note_progress([unassigned.pop(each) for each in partitions if each in unassigned], limit_s, now_s)
                yield
            note_progress(unassigned.values(), limit_s, now_s)
        else:
            track_commits([each for each in positions if not each.idle_inputs or each.above_commit])
        for each in positions:
            each.is_member_catching_up = each.new_low_s > each.moved_s and each.new_low_s > now_s - limit_s

    def find_doubtful(self, thresholds: Thresholds, now_s: float) -> list[tuple[TopicPartition, Position]]:
        return [
            (TopicPartition(name, number), each)
            for (name, _), positions in self.topics.items()
            for number, each in positions.items()
            if not each.idle_inputs and each.needs_search(now_s, thresholds)
        ]

    def judge(self, stored: WatchedGroup, thresholds: Thresholds, clock: Clock) -> WatchedGroup:
        """Decides whether the group has a backlog to report, and stores the result in `self.backlog`.

        Returns the part of the group's state that must survive a restart.
        """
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
        self.expiry.note_stalls(stalled, self.list_positions)
        self.backlog = max(backlogs, key=lambda each: (RANKS[each.kind], each.waited_s), default=None)
        self.is_unused = bool(self.topics) and all(
            each.is_unused(now_s, thresholds) for positions in self.topics.values() for each in positions.values()
        )
        return states

    def _count_lost_records(self, topic: str, positions: Mapping[int, Position], reported: Collection[int]) -> None:
        limit_s = self.policy.limit_s
        for number, each in positions.items():
            if not each.idle_inputs:
                count, is_certain = each.take_lost(limit_s, is_reported=number in reported)
                if count and limit_s < math.inf:
                    self.lost_records[topic, is_certain] = self.lost_records.get((topic, is_certain), 0) + count

    def _find_topics(self, stored: WatchedGroup) -> Iterator[tuple[str, Uuid, Mapping[int, Position]]]:
        for (name, topic_id), positions in self.topics.items():
            # The subscription of another service in the same group says nothing about this topic.
            has_own_members = name in stored and stored[name].has_own_members
            is_given_up = not has_own_members and has_left_topic(self.shard, self.id, name)
            if not self.id.startswith(CONSOLE_GROUPS) and not is_given_up:
                yield name, topic_id, positions
            else:
                for position in positions.values():
                    position.is_watched = False
                    position.deleted.discard()
