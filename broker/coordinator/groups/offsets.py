"""The offsets of all groups of a shard: committed ones, and those that wait for the end of their transaction.

All of this state is rebuilt from the log. An offset that is committed in a transaction is pending until the
transaction's marker is written. A tombstone removes both committed and pending offsets.

If a partition has several offsets, the one whose record is last in the log wins. It does not matter where a
transaction's marker is. For example, a transaction writes offset 10, an ordinary commit writes offset 20, and then the
transaction commits. The group's offset is 20. Compaction also keeps the last record of a key, so it cannot change the
outcome.

Counterparts: OffsetMetadataManager, OffsetAndMetadata; KIP-98, KIP-447.
"""

from __future__ import annotations

from collections.abc import Container, Iterator
from operator import attrgetter
from typing import Final, NamedTuple

import msgspec

from protocol.ids import ZERO_UUID, Uuid
from protocol.messages.offset_commit import OffsetCommitRequest

NO_EXPIRY = -1
_INDEX: Final = attrgetter("partition_index")


class OffsetAndMetadata(msgspec.Struct, frozen=True, gc=False):
    """A committed offset of a group.

    `record_offset` says where the commit's record is in `__consumer_offsets`. The leader epoch and the expiry time are
    -1 if absent.
    """

    committed_offset: int
    leader_epoch: int = -1
    metadata: str = ""
    commit_timestamp_ms: int = -1
    expire_timestamp_ms: int = NO_EXPIRY
    topic_id: Uuid = ZERO_UUID
    record_offset: int = -1


type Replaced = dict[int, OffsetAndMetadata | None]
"""Maps the log offset of a commit's record to the value that it has replaced, or to None if there was none."""


class OffsetKey(NamedTuple):
    """The key of an offset. A group has one offset per partition."""

    group_id: str
    topic: str
    partition: int


class Offsets:
    """Maps group -> topic -> partition -> offset. None of the inner mappings is empty."""

    __slots__ = ("by_group", "count")

    def __init__(self) -> None:
        self.by_group: dict[str, dict[str, dict[int, OffsetAndMetadata]]] = {}
        self.count = 0

    def get(self, group_id: str, topic: str, partition: int) -> OffsetAndMetadata | None:
        topics = self.by_group.get(group_id)
        partitions = None if topics is None else topics.get(topic)
        return None if partitions is None else partitions.get(partition)

    def put(self, group_id: str, topic: str, partition: int, offset: OffsetAndMetadata) -> None:
        try:
            partitions = self.by_group[group_id][topic]
        except KeyError:
            partitions = self.by_group.setdefault(group_id, {}).setdefault(topic, {})
        if partition not in partitions:
            self.count += 1
        partitions[partition] = offset

    def put_commit(
        self, request: OffsetCommitRequest, now_ms: int, record_offset: int, replaced: Replaced | None
    ) -> None:
        """Puts all offsets of a request, whose first record is at `record_offset` in the log. Adds the previous values
        to `replaced`.

        A call of `put` for each would make a commit of 12 offsets take over a tenth more instructions.
        """
        for topic in request.topics:
            if not topic.partitions:
                continue
            try:
                partitions = self.by_group[request.group_id][topic.name]
            except KeyError:
                partitions = self.by_group.setdefault(request.group_id, {}).setdefault(topic.name, {})
            if replaced is not None:
                replaced.update(enumerate(map(partitions.get, map(_INDEX, topic.partitions)), record_offset))
            count_before, topic_id = len(partitions), topic.topic_id
            for each in topic.partitions:
                partitions[each.partition_index] = OffsetAndMetadata(
                    each.committed_offset,
                    each.committed_leader_epoch,
                    each.committed_metadata or "",
                    now_ms,
                    NO_EXPIRY,
                    topic_id,
                    record_offset,
                )
                record_offset += 1
            self.count += len(partitions) - count_before

    def remove(self, group_id: str, topic: str, partition: int) -> None:
        topics = self.by_group.get(group_id)
        partitions = None if topics is None else topics.get(topic)
        if topics is None or partitions is None or partitions.pop(partition, None) is None:
            return
        self.count -= 1
        if not partitions:
            del topics[topic]
            if not topics:
                del self.by_group[group_id]

    def __iter__(self) -> Iterator[tuple[str, str, int, OffsetAndMetadata]]:
        for group_id, topics in self.by_group.items():
            for topic, partitions in topics.items():
                for partition, offset in partitions.items():
                    yield group_id, topic, partition, offset


class OffsetStore:
    __slots__ = ("committed", "open_producers", "pending")

    def __init__(self) -> None:
        self.committed = Offsets()
        self.pending: dict[int, Offsets] = {}
        """The offsets that were committed in transactions that are still open, by producer id."""
        self.open_producers: dict[str, dict[tuple[str, int], set[int]]] = {}
        """Maps group -> (topic, partition) -> the ids of the producers whose open transactions have an offset for that
        partition.
        """

    def has_pending(self, group_id: str, topic: str, partition: int) -> bool:
        return (topic, partition) in self.open_producers.get(group_id, ())

    def pending_partitions(self, group_id: str) -> list[tuple[str, int]]:
        return list(self.open_producers.get(group_id, ()))

    def group_ids(self) -> Iterator[str]:
        """Yields the ids of the groups that have offsets, either committed or pending in a transaction.

        The store may be modified during the iteration.
        """
        yield from list(self.committed.by_group)
        for group_id in list(self.open_producers):
            if group_id not in self.committed.by_group:
                yield group_id

    def keys_in(self, group_id: str, topics: Container[str]) -> Iterator[OffsetKey]:
        """Yields the keys of a group's committed and pending offsets in the given topics."""
        committed = self.committed.by_group.get(group_id, {})
        for topic in [topic for topic in committed if topic in topics]:
            for partition in list(committed.get(topic, ())):
                yield OffsetKey(group_id, topic, partition)
        for topic, partition in self.pending_partitions(group_id):
            if topic in topics and self.committed.get(group_id, topic, partition) is None:
                yield OffsetKey(group_id, topic, partition)

    def all_of(self, group_id: str, topic: str, partition: int) -> Iterator[OffsetAndMetadata]:
        """Yields a group's committed offset in a partition, and then its offsets for that partition that are pending in
        open transactions.
        """
        producers = self.open_producers.get(group_id, {}).get((topic, partition), ())
        for offsets in (self.committed, *(self.pending[producer_id] for producer_id in producers)):
            offset = offsets.get(group_id, topic, partition)
            if offset is not None:
                yield offset

    def replay_pending(
        self, producer_id: int, group_id: str, topic: str, partition: int, offset: OffsetAndMetadata
    ) -> None:
        self.pending.setdefault(producer_id, Offsets()).put(group_id, topic, partition, offset)
        self.open_producers.setdefault(group_id, {}).setdefault((topic, partition), set()).add(producer_id)

    def replay_tombstone(self, group_id: str, topic: str, partition: int) -> None:
        self.committed.remove(group_id, topic, partition)
        partitions = self.open_producers.get(group_id, {})
        for producer_id in partitions.pop((topic, partition), ()):
            self.pending[producer_id].remove(group_id, topic, partition)
            if not self.pending[producer_id].count:
                del self.pending[producer_id]
        if not partitions:
            self.open_producers.pop(group_id, None)

    def replay_end_transaction(self, producer_id: int, is_commit: bool) -> set[str]:
        """Applies or drops the offsets of a producer's transaction. Returns the ids of the groups that had offsets in
        it.
        """
        ended = self.pending.pop(producer_id, None)
        if ended is None:
            return set()
        for group_id, topic, partition, offset in ended:
            self._close(group_id, topic, partition, producer_id)
            if is_commit:
                present = self.committed.get(group_id, topic, partition)
                if present is None or present.record_offset < offset.record_offset:
                    self.committed.put(group_id, topic, partition, offset)
        return set(ended.by_group)

    def _close(self, group_id: str, topic: str, partition: int, producer_id: int) -> None:
        partitions = self.open_producers[group_id]
        producers = partitions[topic, partition]
        producers.discard(producer_id)
        if not producers:
            del partitions[topic, partition]
            if not partitions:
                del self.open_producers[group_id]


def is_valid_for(stored: Uuid, topic_id: Uuid | None) -> bool:
    """Whether a committed offset belongs to the current topic rather than a deleted topic with the same name.

    `stored` is the topic id that was stored with the offset. `topic_id` is the current topic's id, or None if the topic
    does not exist. An offset from an older release has no stored id, and always counts as valid.
    """
    return stored in (topic_id, ZERO_UUID)
