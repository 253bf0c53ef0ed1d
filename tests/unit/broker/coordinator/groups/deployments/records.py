"""Tracks how far the group has read and committed, and fails on a skipped record or an offset that expires early."""

from __future__ import annotations

from tests.unit.broker.coordinator.groups.bench import is_parked, now

RETENTION_S = 120


class Records:
    """Every partition gets one record per second."""

    def __init__(self, deployment):
        self._deployment = deployment
        self._created_s = {}
        self._read_until = {}
        self._committed_s = {}
        """When each partition last got a commit. From its first one on, no record may be skipped."""
        self._unread_s = {}
        """When each topic last had no reader. Only then may its offsets expire."""
        self._commits = []
        """The commits without a response."""
        self._promised = {}
        """The new partitions whose commit by the coordinator may not be replicated yet."""

    def _end_of(self, partition):
        return self._deployment.now_s - self._created_s.get(partition, 0)

    def read(self, partition):
        """Reads a partition to its end, and returns the position."""
        end = self._read_until[partition] = self._end_of(partition)
        return end

    def begin(self, partition, committed):
        """Returns the position of a consumer that has fetched this committed offset."""
        if committed < 0 and self._may_have_expired(partition):
            self._committed_s.pop(partition, None)
        position = self._end_of(partition) if committed < 0 else committed
        skipped = position - self._read_until.get(partition, 0)
        if partition in self._committed_s:
            assert skipped <= 0, f"records are skipped: {skipped} of {partition}"
        self._read_until[partition] = max(position, self._read_until.get(partition, 0))
        return position

    def _may_have_expired(self, partition):
        committed_s = self._committed_s.get(partition, 0)
        is_old = self._deployment.now_s - committed_s >= RETENTION_S
        return is_old and self._unread_s.get(partition[0], 0) >= committed_s

    def on_commit(self, offsets, answer):
        self._commits.append((offsets, answer, self._deployment.now_s))

    def on_partitions_added(self, topic, indexes, has_reader):
        """A group that reads the topic, and has committed in it, must read the new partitions from their start."""
        now_s = self._deployment.now_s
        has_commit = any(
            name == topic and now_s - at_s < RETENTION_S / 2 for (name, _), at_s in self._committed_s.items()
        )
        for index in indexes:
            self._created_s[topic, index] = now_s
            if has_reader and has_commit:
                self._promised[topic, index] = self._committed_s[topic, index] = now_s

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
        for offsets, answer, sent_s in commits:
            if is_parked(answer):
                self._commits.append((offsets, answer, sent_s))
            elif not now(answer).topics[0].partitions[0].error_code:
                self._committed_s |= dict.fromkeys(offsets, sent_s)
        if is_replicating:
            self._promised = {}
        if is_replicating and now_s % 10 == 0:
            stored = bench.offsets()
            for partition, at_s in self._committed_s.items():
                is_lost = partition not in stored and now_s - at_s < RETENTION_S
                assert not is_lost, f"an offset is missing: {partition}, {now_s - at_s} s after its commit or creation"
