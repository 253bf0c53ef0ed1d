"""Samples the groups that this broker coordinates, and reports their backlogs and their lag, measured in time.

The monitor keeps one `Position` for each pair of group and partition. For each partition that any group reads, it also
keeps one bounded history of end offsets. A partition with no new and no unread records costs only a few comparisons per
sample.
"""

from __future__ import annotations

import asyncio
import math
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Iterator
from copy import copy
from heapq import nsmallest
from itertools import chain
from typing import TYPE_CHECKING, Final, NamedTuple

from msgspec.structs import replace

from broker.coordinator.groups.end_offsets import EndOffsets
from broker.environment.time_slicing import TimeSlicer, in_slices, portions
from broker.lag.group_offsets import (
    NO_COMMIT,
    TopicKey,
    TopicOffsets,
    find_expected,
    has_members,
    read_commits,
    read_policy,
    read_queue,
)
from broker.lag.history import EndOffsetHistory
from broker.lag.lag_sample import LagSample, sum_positions
from broker.lag.position import Position, Thresholds, summarize
from broker.lag.retention import RetentionUsage
from broker.lag.sampled_group import SampledGroup
from broker.lag.watched_groups import WatchedGroupStore
from protocol.acls import ResourceType
from protocol.constants import EARLIEST
from protocol.extensions.group_backlog import Backlog, BacklogKind, WatchedGroup, WatchedShards
from protocol.extensions.group_lag import Age, GroupLag, Progress, TimeLag
from protocol.extensions.refusals import RefusalKey, RefusalKind
from protocol.extensions.unowned_partitions import UnownedPartitions
from protocol.ids import TopicPartition

if TYPE_CHECKING:
    from broker.coordinator.groups.group_coordinator import GroupCoordinator
    from broker.coordinator.groups.group_shard import GroupShard
    from broker.environment.environment import Clock
    from broker.environment.refusals import RefusalTable
    from broker.metadata.image import MetadataImage
    from broker.replication.replica_manager import ReplicaManager
    from config.dynamic import ConfigLayers

PARTITIONS_AT_ONCE: Final = 500
LOCAL_PARTITIONS_AT_ONCE: Final = 32
SEARCHES_MAX: Final = 200
"""The maximum number of partitions in which one lag sample searches for the next readable record. Other partitions wait
for a later sample.
"""
UNUSED_GROUP_INTERVALS: Final = 6
"""How often the lag monitor reads the offsets of unused groups: once in this many samples. A group is unused if it has
neither members nor recent commits, and there can be thousands of such groups.
"""
OVERDUE_S: Final = 30.0
"""A lag sample counts as outdated once its age exceeds the sampling interval plus this many seconds."""


class _RemotePartition(NamedTuple):
    name: TopicPartition
    history: EndOffsetHistory
    lowest_commit: int


def _free_in_steps[T](items: list[T]) -> Iterator[None]:
    """Empties a list that may have the last references to its items, as after thousands of topics were deleted. Freeing
    them all at once would block the event loop."""
    while items:
        items.pop()
        yield


class LagMonitor:
    def __init__(
        self,
        groups: GroupCoordinator,
        replicas: ReplicaManager,
        offsets: EndOffsets,
        image: Callable[[], MetadataImage],
        layers: Callable[[], ConfigLayers],
        clock: Clock,
        watched: WatchedGroupStore,
        refusals: RefusalTable,
    ) -> None:
        self._groups = groups
        self._replicas = replicas
        self._offsets = offsets
        self._image = image
        self._layers = layers
        self._clock = clock
        self._watched = watched
        self._refusals = refusals
        self._histories: dict[TopicKey, dict[int, EndOffsetHistory]] = {}
        self._sampled: dict[str, SampledGroup] = {}
        self._samples = 0
        self._sampled_shards: set[int] = set()
        self._sampled_s = -math.inf
        self._lowest: TopicOffsets = {}
        """For each partition, the lowest committed offset among all groups.

        Only a sample that reads all groups rebuilds this mapping. Most samples are partial: they skip the unused
        groups, which have neither members nor recent commits. A skipped group may have the lowest offset. So a partial
        sample can lower an offset in this mapping, but never increases one.
        """

    def close(self) -> None:
        self._offsets.close()

    def _thresholds(self) -> Thresholds:
        config = self._layers().effective
        return Thresholds(config.barnabas_lag_sample_interval_ms / 1000, config.barnabas_lag_stuck_ms / 1000)

    def _find_shards(self) -> dict[int, GroupShard]:
        return {each.topic_partition.partition: each for each in self._groups.active_shards()}

    def _find_stored(self, group: SampledGroup) -> WatchedGroup:
        return self._watched.find(group.shard.topic_partition.partition).get(group.id, {})

    def receive_watched(self, shards: WatchedShards) -> None:
        self._watched.receive(shards, self._find_shards())

    # Sampling.

    async def sample(self) -> None:
        shards = self._find_shards()
        if not self._watched.is_loaded:
            await self._watched.load()
        self._samples += 1
        reads_all = not self._samples % UNUSED_GROUP_INTERVALS
        groups: list[SampledGroup] = []
        await in_slices(self._read_groups(shards, reads_all, groups), self._clock)
        await asyncio.gather(*(self._read_queue(each) for each in groups if each.policy.is_queue))
        groups = [each for each in groups if each.offsets is not None]
        lowest = self._lowest = {} if reads_all or len(groups) == len(self._sampled) else self._lowest
        await in_slices(self._find_partitions(groups, lowest), self._clock)
        await self._sample_partitions(lowest)
        doubtful: list[tuple[TopicPartition, Position]] = []
        await in_slices(self._sample_positions(groups, doubtful), self._clock)
        if doubtful:
            await self._search_records(doubtful)
        await in_slices(self._judge(shards, groups), self._clock)
        self._sampled_shards, self._sampled_s = set(shards), self._clock.monotonic()
        await self._watched.replicate(self._image(), self._find_shards())
        await self._watched.save()

    def _read_groups(self, shards: dict[int, GroupShard], reads_all: bool, due: list[SampledGroup]) -> Iterator[None]:
        sampled = {}
        for shard in shards.values():
            live = [each.group_id for each in shard.with_members()]
            for group_id in dict.fromkeys([*shard.store.committed.by_group, *live]):
                group = self._sampled.get(group_id)
                if group is None or group.shard is not shard:
                    group = SampledGroup(group_id, shard)
                sampled[group_id] = group
                if reads_all or not group.is_unused or ((state := shard.groups.get(group_id)) and not state.is_empty):
                    due.append(group)
                    yield from self._read_group(group)
                yield
        for group in self._sampled.values():
            if shards.get(group.shard.topic_partition.partition) is group.shard:
                self._report_expired_offsets(group)
                yield
        earlier, self._sampled = list(self._sampled.values()), sampled
        yield from _free_in_steps(earlier)

    def _report_expired_offsets(self, group: SampledGroup) -> None:
        for topic, count in group.expiry.take_expired(self._image(), self._clock.wall_ms()).items():
            # It has no kind of its own, because the tools of 0.10.0 expect this form.
            key = RefusalKey(RefusalKind.EXPIRED, name=topic, group=group.id, resource=ResourceType.GROUP)
            self._refusals.add(key, count)

    def _read_group(self, group: SampledGroup) -> Iterator[None]:
        group.policy = read_policy(group.id, group.id in group.shard.share.groups, self._image(), self._layers())
        group.ownership.sample(self._image(), self._clock.monotonic())
        earlier = group.find_uncommitted(self._find_stored(group))
        expected = find_expected(group.shard, group.id, self._image(), self._layers(), earlier)
        offsets: TopicOffsets = {}
        for key, some in chain(expected, read_commits(group.shard, group.id, self._image)):
            offsets[key] = offsets[key] | some if key in offsets else some
            yield
        group.offsets = offsets

    async def _read_queue(self, group: SampledGroup) -> None:
        """Reads a share group's offsets into `group.offsets`.

        If the read fails, the group's reported backlog stays unchanged.
        """
        group.offsets = await read_queue(self._groups, group.shard, group.id, self._image())

    def _find_partitions(self, groups: list[SampledGroup], lowest: TopicOffsets) -> Iterator[None]:
        """Fills `lowest` with the lowest offset that any of the groups has committed in each partition.

        Each `yield` lets other work run on the event loop.
        """
        for group in groups:
            for key, offsets in (group.offsets or {}).items():
                positions, found = group.topics.get(key, {}), lowest.setdefault(key, {})
                for number, committed in offsets.items():
                    offset = (
                        positions[number].committed if committed == NO_COMMIT and number in positions else committed
                    )
                    if number not in found or offset < found[number]:
                        found[number] = offset
                yield

    async def _sample_partitions(self, lowest: TopicOffsets) -> None:
        remote: list[_RemotePartition] = []
        await in_slices(self._sample_local_partitions(lowest, remote), self._clock)
        slicer = TimeSlicer(self._clock)
        for some in portions(remote, PARTITIONS_AT_ONCE):
            high_watermarks = await self._offsets.of(each.name for each in some)
            ends = await self._offsets.of(high_watermarks, is_read_committed=True)
            now_s = self._clock.monotonic()
            behind = {}
            for name, history, lowest_commit in some:
                if name not in ends:
                    history.failures += 1
                elif history.sample(ends[name], high_watermarks[name], lowest_commit, now_s):
                    behind[name] = history
                await slicer.pause()
            for partition, start in (await self._offsets.of(behind, EARLIEST)).items():
                behind[partition].start = start

    def _sample_local_partitions(self, lowest: TopicOffsets, remote: list[_RemotePartition]) -> Iterator[None]:
        """Samples the end offsets of the partitions that this broker leads. Appends all other partitions to
        `remote`.
        """
        histories: dict[TopicKey, dict[int, EndOffsetHistory]] = {}
        for key, offsets in lowest.items():
            known = self._histories.get(key, {})
            of_topic = histories[key] = {each: known[each] if each in known else EndOffsetHistory() for each in offsets}
            for numbers in portions(offsets, LOCAL_PARTITIONS_AT_ONCE):
                logs, now_s = self._offsets.find_local_logs(key[0], numbers), self._clock.monotonic()
                for number in numbers:
                    history = of_topic[number]
                    if number not in logs:
                        remote.append(_RemotePartition(TopicPartition(key[0], number), history, offsets[number]))
                        continue
                    log = logs[number]
                    if history.sample(log.last_stable_offset, log.high_watermark, offsets[number], now_s):
                        history.start = log.log_start_offset
                yield
        earlier, self._histories = list(self._histories.values()), histories
        yield from _free_in_steps(earlier)

    def _sample_positions(
        self, groups: list[SampledGroup], doubtful: list[tuple[TopicPartition, Position]]
    ) -> Iterator[None]:
        now_s = self._clock.monotonic()
        interval_s = self._thresholds().interval_s
        for group in groups:
            own = Thresholds(interval_s, group.policy.limit_s)
            yield from group.sample(self._histories, self._find_stored(group), own, now_s)
            yield from group.sample_members(self._image(), now_s)
            doubtful += group.find_doubtful(own, now_s)
            yield  # A group whose topics were all deleted has not yielded yet.

    def _judge(self, shards: dict[int, GroupShard], groups: list[SampledGroup]) -> Iterator[None]:
        thresholds = self._thresholds()
        changes: WatchedShards = {
            number: {each: {} for each in self._watched.find(number) if each not in self._sampled} for number in shards
        }
        for group in groups:
            stored = self._find_stored(group)
            if (state := group.judge(stored, thresholds, self._clock)) != stored:
                changes[group.shard.topic_partition.partition][group.id] = state
            for (topic, is_certain), count in group.lost_records.items():
                key = RefusalKey(RefusalKind.EXPIRED, name=topic, group=group.id, is_uncertain=not is_certain)
                self._refusals.add(key, count)
            yield
        for number, shard in self._find_shards().items():
            if shards.get(number) is shard and changes[number]:
                self._watched.update(number, changes[number])

    async def _search_records(self, doubtful: list[tuple[TopicPartition, Position]]) -> None:
        from broker.lag.record_search import RecordSearch  # Many nodes never need it.

        search = RecordSearch(self._replicas, self._offsets.connections)
        slicer = TimeSlicer(self._clock)
        until_s = self._clock.monotonic() + self._thresholds().interval_s / 2
        chosen = nsmallest(
            SEARCHES_MAX, doubtful, key=lambda each: (not each[1].is_expected_to_read, each[1].searched_s)
        )
        for partition, position in chosen:
            result = await search.find(self._image(), partition, range(position.next_offset, position.history.end or 0))
            position.record_search(result, self._clock.monotonic())
            if self._clock.monotonic() > until_s:
                return
            await slicer.pause()

    # Reporting.

    def has_sampled(self, shards: Iterable[int] = ()) -> bool:
        """Whether there is a recent enough lag sample that covers the groups of all `shards`.

        `shards` are partition numbers of `__consumer_offsets`.
        """
        is_current = self._clock.monotonic() - self._sampled_s <= self._thresholds().interval_s + OVERDUE_S
        return is_current and self._sampled_shards.issuperset(shards)

    def list_samples(self) -> Iterator[tuple[str, LagSample, bool, frozenset[str]]]:
        """Yields (group id, lag, whether the group is in use, the group's topics) for each group in the last sample.

        Share groups are included.
        """
        shards = self._find_shards() if self.has_sampled() else {}
        by_name = self._image().topics.by_name
        for group in self._sampled.values():
            if group.topics and shards.get(group.shard.topic_partition.partition) is group.shard:
                positions = [each for of_topic in group.topics.values() for each in of_topic.values()]
                topics = frozenset(name for name, _ in group.topics)
                partitions = sum(len(by_name[each].partitions) for each in topics if each in by_name)
                yield group.id, sum_positions(positions, partitions, self._sampled_s), not group.is_unused, topics

    def report_backlogs(self) -> Iterator[Backlog]:
        """Yields a `Backlog` for each group that has, or may have, records that have waited too long.

        The results come from the last sample. If a group has too few samples to rule out a problem, its `Backlog` has
        the kind UNDECIDED.
        """
        if self._thresholds().interval_s <= 0:
            return
        shards = self._find_shards()
        current = {
            key: each
            for key, each in self._sampled.items()
            if shards.get(each.shard.topic_partition.partition) is each.shard
        }
        yield from (each.backlog for each in current.values() if each.backlog is not None)
        for shard in shards.values():
            unsampled = {
                *shard.store.committed.by_group,
                *(each.group_id for each in shard.with_members()),
            } - current.keys()
            yield from (Backlog(each, BacklogKind.UNDECIDED) for each in sorted(unsampled))

    def report_unowned(self, only: str | None) -> Iterator[UnownedPartitions]:
        """Yields the subscribed partitions without an owner, of all stable groups or of the group `only`."""
        shards, image, now_s = self._find_shards(), self._image(), self._clock.monotonic()
        for group in self._sampled.values():
            if only in (None, group.id) and shards.get(group.shard.topic_partition.partition) is group.shard:
                yield from group.ownership.report(image, now_s)

    async def report(
        self,
        pause: Callable[[], Awaitable[None]],
        only: str | None = None,
        is_visible: Callable[[str, str], bool] = lambda group, topic: True,
    ) -> AsyncIterator[GroupLag]:
        """Yields the lag of each group that has offsets.

        If `only` names a group, just that group's lag is yielded, with details for each partition.

        `pause` is awaited regularly, to let other work run on the event loop.
        """
        thresholds = self._thresholds()
        if thresholds.interval_s <= 0:
            return
        retention = RetentionUsage(self._replicas, self._layers(), self._image())
        for shard, group_id in self._list_groups(only):
            own = thresholds._replace(stuck_s=read_policy(group_id, False, self._image(), self._layers()).limit_s)
            partitions = {}
            unmeasured = None
            for key, offsets in read_commits(shard, group_id, self._image):
                known = self._sampled[group_id].topics.get(key, {}) if group_id in self._sampled else {}
                is_subscribed = has_members(shard, group_id, key[0])
                for number, committed in offsets.items() if offsets and is_visible(group_id, key[0]) else ():
                    partition = TopicPartition(key[0], number)
                    position = self._preview(known.get(number), committed, is_subscribed)
                    partitions[str(partition)] = self._describe(partition, position, thresholds, own, retention)
                    unmeasured = str(partition) if position.is_unmeasured else unmeasured
                    await pause()
                await pause()
            if partitions:
                lag = summarize(group_id, partitions)
                is_good = lag.total.progress in (Progress.KEEPING_UP, Progress.CATCHING_UP)
                if is_good and any(
                    str(each) not in partitions and is_visible(group_id, each.topic)
                    for each in self._find_unknown_lags(group_id)
                ):
                    lag.total = replace(lag.total, progress=Progress.UNKNOWN)
                lag.unmeasured = unmeasured
                lag.partitions = {} if only is None else partitions
                yield lag

    def _find_unknown_lags(self, group_id: str) -> Iterator[TopicPartition]:
        """Yields the partitions in which a group's lag is unknown, because the group has not committed there yet.

        A partition is yielded only if it has received records since the group's members joined.
        """
        for (name, _), positions in self._sampled[group_id].topics.items() if group_id in self._sampled else ():
            for number, each in positions.items():
                if not each.has_commit and each.has_members and each.has_unread_offsets:
                    yield TopicPartition(name, number)

    def _list_groups(self, only: str | None) -> Iterator[tuple[GroupShard, str]]:
        for shard in self._groups.active_shards():
            for group_id in list(shard.store.committed.by_group) if only is None else [only]:
                yield shard, group_id

    def _preview(self, known: Position | None, committed: int, has_members: bool) -> Position:
        """Returns a group's current position in a partition, for a report between two samples.

        `known` is the position from the last sample, and is not modified. `committed` and `has_members` are the current
        values.
        """
        if known is not None and not known.has_commit:
            known = None
        if known is not None and known.committed == committed and known.has_members == has_members:
            return known
        now_s = self._clock.monotonic()
        position = Position(EndOffsetHistory(), committed, now_s) if known is None else copy(known)
        position.has_members = has_members
        if committed != position.committed:
            position.move(committed, now_s)
        return position

    def _describe(
        self,
        partition: TopicPartition,
        position: Position,
        thresholds: Thresholds,
        own: Thresholds,
        retention: RetentionUsage,
    ) -> TimeLag:
        """Returns a group's lag in one partition, measured in time.

        The lag is judged by the group's own lag limit, which is in `own`.

        The cluster-wide lag limit, in `thresholds`, has a different use. A group without members counts as active if
        its last commit is more recent than this limit.
        """
        now_s = self._clock.monotonic()
        waited = position.measure_wait(now_s)
        moved = Age(now_s - position.moved_s, not position.has_moved)
        # Consumers that assign their partitions themselves are no members.
        is_active = position.has_members or now_s - position.commit_s < thresholds.stuck_s
        used = 0.0
        if is_active and waited is not None and waited.seconds > thresholds.interval_s:
            used = retention.measure(partition, position.next_offset, waited.seconds)
        return TimeLag(position.judge(waited, own), waited, moved, used)
