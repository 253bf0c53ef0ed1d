"""Tracks how far the group has read and committed. Fails on a skipped or repeated record, or an offset that expires
early."""

from __future__ import annotations

from typing import NamedTuple

from protocol.ids import Uuid
from tests.unit.broker.coordinator.groups.bench import GROUP, is_parked, now

RETENTION_S = 120


class Position(NamedTuple):
    offset: int
    topic_id: Uuid | None
    leader_epoch: int
    """That of the record before the offset."""


class Records:
    """Every partition gets one record per second."""

    def __init__(self, deployment):
        self._deployment = deployment
        self._created_s = {}
        self._epoch_starts = {}
        """The first offset of each leader epoch that began with a crash, by partition."""
        self._read_until = {}
        self._committed_s = {}
        """When each partition last got a commit. From its first one on, no record may be skipped."""
        self._unread_s = {}
        """When each topic last had no reader. Only then may its offsets expire."""
        self._commits = []
        """The commits without a response."""
        self._last_sent = {}
        self._floors = {}
        """Each partition's last commit. No record below it may be repeated."""
        self._promised = {}
        """The new partitions whose commit by the coordinator may not be replicated yet."""
        self._disturbed = set()
        """The partitions without commits whose readers the coordinator has made rejoin."""
        self._stored_elsewhere = {}
        self._recreated_in = {}
        """The group's generation when each deleted topic was last created."""
        self._had_epochs = set()
        """The partitions whose stored offset had a leader epoch when their topic was last deleted."""
        self._crashed_in = None

    def end_of(self, partition):
        return self._deployment.now_s - self._created_s.get(partition, 0)

    def find_topic_id(self, partition):
        topic = self._deployment.bench.image.topics.by_name.get(partition[0])
        return topic.id if topic is not None and partition[1] in topic.partitions else None

    def _locate(self, partition, offset):
        first = self._deployment.bench.image.topics.first_leader_epoch(partition[0])
        later = [epoch for epoch, start in self._epoch_starts.get(partition, {}).items() if start < offset]
        return Position(offset, self.find_topic_id(partition), max([first, *later]))

    # ---- reading

    def read(self, partition, position, settings):
        """Reads a partition up to the consumer's backlog, and returns the new position."""
        topic_id, offset, end = self.find_topic_id(partition), position.offset, self.end_of(partition)
        if topic_id is None:
            return position
        if topic_id != position.topic_id:
            offset = 0 if settings.library.validates_positions else min(offset, end)
        offset = max(offset, end - settings.backlog)
        self._read_until[partition] = max(offset, self._read_until.get(partition, 0))
        position = self._locate(partition, offset)
        if settings.offsets == "elsewhere":
            self._stored_elsewhere[partition] = position
        return position

    def begin(self, partition, committed):
        """Returns the position of a consumer that has fetched this committed offset."""
        if self.find_topic_id(partition) is None:
            return Position(0, None, -1)
        if partition in self._stored_elsewhere:
            return self._stored_elsewhere[partition]
        if committed < 0 and self._may_have_expired(partition):
            self._committed_s.pop(partition, None)
        if committed >= 0:
            self._check_floor(partition, committed)
        end = self.end_of(partition)
        offset = committed if 0 <= committed <= end else end
        skipped = offset - self._read_until.get(partition, 0)
        assert skipped <= 0 or partition not in self._committed_s, f"records are skipped: {skipped} of {partition}"
        assert skipped <= 0 or partition not in self._disturbed, f"a forced rebalance skips {skipped} of {partition}"
        self._disturbed.discard(partition)
        self._read_until[partition] = max(offset, self._read_until.get(partition, 0))
        return self._locate(partition, offset)

    def _check_floor(self, partition, offset):
        floor = self._floors.get(partition, 0)
        assert offset >= floor, f"records are repeated: {partition} continues at {offset}, after a commit of {floor}"

    def _may_have_expired(self, partition):
        committed_s = self._committed_s.get(partition, 0)
        is_old = self._deployment.now_s - committed_s >= RETENTION_S
        return is_old and self._unread_s.get(partition[0], 0) >= committed_s

    # ---- commits

    def on_commit(self, consumer, positions, answer):
        binding = {each for each, position in positions.items() if self._is_binding(consumer, each, position)}
        for partition, position in positions.items():
            self._floors[partition] = min(position.offset, self._floors.get(partition, 0))
            self._last_sent[partition] = positions
        self._commits.append((positions, binding, answer, self._deployment.now_s))

    def _is_binding(self, consumer, partition, position):
        """Whether the coordinator must store the offset as it is. It may move back one that it cannot tell from a
        position in a deleted topic, or from one before a crash."""
        if position.topic_id != self.find_topic_id(partition):
            return False
        sent_epoch = consumer.settings.library.choose_commit_epoch(position)
        has_proof = sent_epoch > 0 and partition in self._had_epochs
        if not has_proof and 0 <= consumer.epoch <= self._recreated_in.get(partition[0], -1):
            return False
        if self._crashed_in is None:
            return True
        return sent_epoch != 0 if consumer.settings.protocol == "assign" else consumer.epoch > self._crashed_in

    def _on_committed(self, positions, binding, sent_s):
        self._committed_s |= {each: sent_s for each in positions if each[0] not in self._recreated_in}
        for partition in binding:
            if self._last_sent.get(partition) is positions:
                self._floors[partition] = positions[partition].offset
                for shard in self._deployment.bench.coordinator.active_shards():
                    self._check_floor(partition, shard.store.committed.get(GROUP, *partition).committed_offset)

    # ---- events

    def on_partitions_added(self, topic, indexes, has_reader):
        """A group that reads the topic, and has committed in it, must read the new partitions from their start."""
        now_s = self._deployment.now_s
        has_commit = any(
            name == topic and now_s - at_s < RETENTION_S / 2 for (name, _), at_s in self._committed_s.items()
        )
        if topic in self._recreated_in and 0 in indexes:
            self._recreated_in[topic] = self._deployment.highest_epoch
        for index in indexes:
            self._created_s[topic, index] = now_s
            if has_reader and has_commit:
                self._promised[topic, index] = self._committed_s[topic, index] = now_s

    def on_topic_deleted(self, topic):
        """The group may skip records of the topic's successor, as on Apache Kafka."""
        self._recreated_in[topic] = self._deployment.highest_epoch
        self._disturbed = {each for each in self._disturbed if each[0] != topic}
        self._had_epochs = {each for each in self._had_epochs if each[0] != topic}
        for shard in self._deployment.bench.coordinator.active_shards():
            stored = shard.store.committed.by_group.get(GROUP, {}).get(topic, {})
            self._had_epochs |= {(topic, index) for index, each in stored.items() if each.leader_epoch >= 0}
        tables = self._epoch_starts, self._read_until, self._committed_s, self._last_sent, self._floors, self._promised
        for table in (*tables, self._stored_elsewhere):
            for partition in [each for each in table if each[0] == topic]:
                del table[partition]

    def on_crash(self, leader_epochs):
        self._crashed_in = self._deployment.highest_epoch
        for partition, epoch in leader_epochs.items():
            self._epoch_starts.setdefault(partition, {})[epoch] = self.end_of(partition)

    def on_coordinator_moved(self):
        self._had_epochs = set()

    def on_forced_rebalance(self, consumers):
        """In a group that commits, only partitions with a commit are protected, and `begin` always checks those."""
        for consumer in consumers:
            if consumer.settings.offsets == "never":
                self._disturbed |= {
                    each for each in consumer.positions if consumer.epoch > self._recreated_in.get(each[0], -1)
                }

    def forget_unstored_promises(self):
        """A restarted broker cannot know that a partition is new, and one whose group changes meanwhile cannot know
        that the group was reading it."""
        for partition in self._promised:
            self._committed_s.pop(partition, None)
        self._promised = {}

    def on_tick(self, read_topics, is_replicating):
        now_s, bench = self._deployment.now_s, self._deployment.bench
        self._unread_s |= dict.fromkeys(bench.image.topics.by_name.keys() - read_topics, now_s)
        commits, self._commits = self._commits, []
        for positions, binding, answer, sent_s in commits:
            if is_parked(answer):
                self._commits.append((positions, binding, answer, sent_s))
            elif not now(answer).topics[0].partitions[0].error_code:
                self._on_committed(positions, binding, sent_s)
        if is_replicating:
            self._promised = {}
        if is_replicating and now_s % 10 == 0:
            stored = bench.offsets()
            for partition, at_s in self._committed_s.items():
                is_lost = partition not in stored and now_s - at_s < RETENTION_S
                assert not is_lost, f"an offset is missing: {partition}, {now_s - at_s} s after its commit or creation"
