"""Samples the groups that this broker coordinates, and reports their lag in time.

It keeps one `Position` for each committed offset, and one bounded history for each partition that has any.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from copy import copy
from heapq import nsmallest
from typing import TYPE_CHECKING, Final

from broker.coordinator.groups.end_offsets import EARLIEST, EndOffsets
from broker.coordinator.groups.offsets import is_valid_for
from broker.environment.time_slicing import TimeSlicer, in_slices, portions
from broker.lag.history import EndOffsetHistory
from broker.lag.position import Position, Thresholds, summarize
from broker.lag.retention import RetentionUsage
from protocol.extensions.group_lag import Age, GroupLag, TimeLag
from protocol.ids import TopicPartition, Uuid

if TYPE_CHECKING:
    from broker.coordinator.groups.group_coordinator import GroupCoordinator
    from broker.coordinator.groups.group_shard import GroupShard
    from broker.environment.environment import Clock
    from broker.metadata.image import MetadataImage
    from broker.replication.replica_manager import ReplicaManager
    from config.dynamic import ConfigLayers

PARTITIONS_AT_ONCE: Final = 500
SEARCHES_MAX: Final = 200
"""The limit for one sample. The others follow in the next ones."""
UNUSED_GROUP_INTERVALS: Final = 6
"""A cluster collects thousands of groups without members or commits. Only every so many samples read those."""

_Key = tuple[TopicPartition, Uuid]
"""With its id, a topic that is created again begins a new history."""
_Offset = tuple[_Key, int, bool]
"""A partition, the group's committed offset, and whether members subscribe to the topic."""


class LagMonitor:
    def __init__(
        self,
        groups: GroupCoordinator,
        replicas: ReplicaManager,
        offsets: EndOffsets,
        image: Callable[[], MetadataImage],
        layers: Callable[[], ConfigLayers],
        clock: Clock,
    ) -> None:
        self._groups = groups
        self._replicas = replicas
        self._offsets = offsets
        self._image = image
        self._layers = layers
        self._clock = clock
        self._histories: dict[_Key, EndOffsetHistory] = {}
        self._positions: dict[str, dict[_Key, Position]] = {}
        self._samples = 0
        self._unused: set[str] = set()
        self._lowest: dict[_Key, int] = {}
        """The lowest committed offsets at the last sample, which still count for the unused groups."""

    def close(self) -> None:
        self._offsets.close()

    def _thresholds(self) -> Thresholds:
        config = self._layers().effective
        return Thresholds(config.barnabas_lag_sample_interval_ms / 1000, config.barnabas_lag_stuck_ms / 1000)

    def _read_groups(self, only: str | None = None) -> Iterator[tuple[str, Iterator[_Offset]]]:
        """The coordinator may change between two steps, here and in `_read_offsets`."""
        for shard in self._groups.active_shards():
            for group_id in list(shard.store.committed.by_group) if only is None else [only]:
                yield group_id, self._read_offsets(shard, group_id)

    def _read_used_groups(self) -> Iterator[tuple[str, Iterator[_Offset]]]:
        for shard in self._groups.active_shards():
            for group_id in list(shard.store.committed.by_group):
                if group_id not in self._unused or ((group := shard.groups.get(group_id)) and not group.is_empty):
                    yield group_id, self._read_offsets(shard, group_id)

    def _read_offsets(self, shard: GroupShard, group_id: str) -> Iterator[_Offset]:
        group = shard.groups.get(group_id)
        for name, offsets in list(shard.store.committed.by_group.get(group_id, {}).items()):
            if (topic := self._image().topics.by_name.get(name)) is None:
                continue
            has_members = group is not None and not group.is_empty and group.is_subscribed_to(name)
            for number, each in list(offsets.items()):
                if each.committed_offset >= 0 and number in topic.partitions and is_valid_for(each.topic_id, topic.id):
                    yield (TopicPartition(name, number), topic.id), each.committed_offset, has_members

    # Sampling.

    async def sample(self) -> None:
        self._samples += 1
        if not self._samples % UNUSED_GROUP_INTERVALS:
            self._unused.clear()
        lowest = self._lowest = self._lowest if self._unused else {}
        await in_slices(self._find_partitions(lowest), self._clock)
        await self._sample_partitions(lowest)
        doubtful: list[tuple[TopicPartition, Position]] = []
        await in_slices(self._sample_positions(doubtful), self._clock)
        if doubtful:
            await self._search_records(doubtful)

    def _find_partitions(self, lowest: dict[_Key, int]) -> Iterator[None]:
        """Fills in the lowest committed offset of each partition."""
        for _, offsets in self._read_used_groups():
            for key, committed, _ in offsets:
                lowest[key] = min(committed, lowest.get(key, committed))
                yield

    async def _sample_partitions(self, lowest: dict[_Key, int]) -> None:
        histories = {}
        slicer = TimeSlicer(self._clock)
        for keys in portions(lowest, PARTITIONS_AT_ONCE):
            ends = await self._offsets.of([partition for partition, _ in keys], is_read_committed=True)
            now_s = self._clock.monotonic()
            behind = {}
            for key in keys:
                history = histories[key] = self._histories[key] if key in self._histories else EndOffsetHistory()
                if (end := ends.get(key[0])) is None:
                    history.failures += 1
                    continue
                if lowest[key] < (end if history.end is None else history.end):
                    behind[key[0]] = history
                history.add(end, now_s)
                history.forget_before(max(lowest[key], history.start))
                await slicer.pause()
            for partition, start in (await self._offsets.of(behind, EARLIEST)).items():
                behind[partition].start = start
        self._histories = histories

    def _sample_positions(self, doubtful: list[tuple[TopicPartition, Position]]) -> Iterator[None]:
        now_s = self._clock.monotonic()
        thresholds = self._thresholds()
        gone = self._positions.keys() - self._unused
        for group_id, offsets in self._read_used_groups():
            gone.discard(group_id)
            known = self._positions.get(group_id, {})
            positions = {}
            for key, committed, has_members in offsets:
                if (history := self._histories.get(key)) is not None:
                    position = positions[key] = known.get(key) or Position(history, committed, now_s)
                    position.has_members = has_members
                    position.sample(committed, now_s, thresholds)
                    if position.needs_search(now_s, thresholds):
                        doubtful.append((key[0], position))
                yield
            self._positions[group_id] = positions
            if all(each.is_unused(now_s, thresholds) for each in positions.values()) and positions:
                self._unused.add(group_id)
            else:
                self._unused.discard(group_id)
        for group_id in gone:
            del self._positions[group_id]

    async def _search_records(self, doubtful: list[tuple[TopicPartition, Position]]) -> None:
        from broker.lag.record_search import RecordSearch  # Many nodes never need it.

        search = RecordSearch(self._replicas, self._offsets.connections)
        slicer = TimeSlicer(self._clock)
        until_s = self._clock.monotonic() + self._thresholds().interval_s / 2
        chosen = nsmallest(SEARCHES_MAX, doubtful, key=lambda each: (not each[1].has_members, each[1].searched_s))
        for partition, position in chosen:
            result = await search.find(self._image(), partition, range(position.next_offset, position.history.end or 0))
            position.record_search(result, self._clock.monotonic())
            if self._clock.monotonic() > until_s:
                return
            await slicer.pause()

    # Reporting.

    async def report(
        self,
        pause: Callable[[], Awaitable[None]],
        only: str | None = None,
        is_visible: Callable[[str, str], bool] = lambda group, topic: True,
    ) -> AsyncIterator[GroupLag]:
        """Yields all groups that have offsets, or `only` one with its partitions. `pause` ends a time slice."""
        thresholds = self._thresholds()
        if thresholds.interval_s <= 0:
            return
        retention = RetentionUsage(self._replicas, self._layers(), self._image())
        for group_id, offsets in self._read_groups(only):
            partitions = {}
            unmeasured = None
            for key, committed, has_members in offsets:
                partition = key[0]
                if is_visible(group_id, partition.topic):
                    position = self._preview(group_id, key, committed, has_members)
                    partitions[str(partition)] = self._describe(partition, position, thresholds, retention)
                    unmeasured = str(partition) if position.is_unmeasured else unmeasured
                await pause()
            if partitions:
                lag = summarize(group_id, partitions)
                lag.unmeasured = unmeasured
                lag.partitions = {} if only is None else partitions
                yield lag

    def _preview(self, group_id: str, key: _Key, committed: int, has_members: bool) -> Position:
        """Returns the position with the changes since the last sample, without storing them."""
        known = self._positions.get(group_id, {}).get(key)
        if known is not None and known.committed == committed and known.has_members == has_members:
            return known
        now_s = self._clock.monotonic()
        position = Position(EndOffsetHistory(), committed, now_s) if known is None else copy(known)
        position.has_members = has_members
        if committed != position.committed:
            position.move(committed, now_s)
        return position

    def _describe(
        self, partition: TopicPartition, position: Position, thresholds: Thresholds, retention: RetentionUsage
    ) -> TimeLag:
        now_s = self._clock.monotonic()
        history = position.history
        waited = None if history.end is None else history.measure_wait(position.next_offset, now_s)
        moved = Age(now_s - position.moved_s, not position.has_moved)
        # Consumers that assign their partitions themselves are no members.
        is_active = position.has_members or (position.has_moved and moved.seconds < thresholds.stuck_s)
        used = 0.0
        if is_active and waited is not None and waited.seconds > thresholds.interval_s:
            used = retention.measure(partition, position.next_offset, waited.seconds)
        return TimeLag(position.judge(waited, thresholds), waited, moved, used)
