"""Finds the subscribed partitions that a stable group has assigned to no member, and measures for how long.

The coordinator only reports them. A custom assignor may leave partitions out on purpose, and a forced rebalance can
make a group skip or repeat records.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from typing import TYPE_CHECKING

from broker.lag.group_offsets import TopicKey, read_assignments, read_subscriptions
from protocol.extensions.unowned_partitions import UnownedPartitions
from protocol.ids import by_topic

if TYPE_CHECKING:
    from broker.coordinator.groups.group_shard import GroupShard
    from broker.metadata.image import MetadataImage


class Ownership:
    def __init__(self, group_id: str, shard: GroupShard) -> None:
        self._group_id = group_id
        self._shard = shard
        self._inputs: tuple[int, dict[TopicKey, int]] | None = None
        """The generation and the topics' sizes at the last comparison. Assignments are parsed only if these change."""
        self._since_s: dict[TopicKey, dict[int, float]] = {}

    def sample(self, image: MetadataImage, now_s: float) -> None:
        """Compares the assignments with the subscribed topics. A rebalance that leaves a partition out again does not
        restart its time."""
        group = self._shard.groups.get(self._group_id)
        if group is None or group.is_empty:
            self._inputs, self._since_s = None, {}
            return
        inputs = self._read_inputs(image)
        if inputs is None or inputs == self._inputs:
            return
        earlier, self._inputs, self._since_s = self._since_s, inputs, {}
        if (owned := self._read_owned(image)) is None:
            return
        for key, count in inputs[1].items():
            if unowned := set(range(count)).difference(owned.get(key[0], ())):
                self._since_s[key] = {each: earlier.get(key, {}).get(each, now_s) for each in sorted(unowned)}

    def report(self, image: MetadataImage, now_s: float) -> Iterator[UnownedPartitions]:
        """Yields nothing if the group or its topics have changed since the last sample."""
        if not self._since_s or self._read_inputs(image) != self._inputs:
            return
        for (topic, _), partitions in self._since_s.items():
            for since_s in sorted(set(partitions.values())):
                numbers = [number for number, each in partitions.items() if each == since_s]
                yield UnownedPartitions(self._group_id, topic, numbers, now_s - since_s)

    def _read_inputs(self, image: MetadataImage) -> tuple[int, dict[TopicKey, int]] | None:
        """Returns None unless this is a stable group of consumers. Streams groups and share groups have no owners."""
        classic = self._shard.classic.groups.get(self._group_id)
        consumer = self._shard.consumer.groups.get(self._group_id)
        if classic is not None and classic.state_name == "Stable":
            generation = classic.generation_id
        elif consumer is not None and consumer.state_name == "Stable":
            generation = consumer.epoch
        else:
            return None
        topics = filter(None, map(image.topics.by_name.get, sorted(read_subscriptions(self._shard, self._group_id))))
        return generation, {(each.name, each.id): len(each.partitions) for each in topics}

    def _read_owned(self, image: MetadataImage) -> Mapping[str, Collection[int]] | None:
        """Returns None if a leader has written the assignments in a format of its own."""
        if (classic := self._shard.classic.groups.get(self._group_id)) is not None:
            return classic.find_assigned()
        return by_topic(each for owned in read_assignments(self._shard, self._group_id, image) for each in owned)
