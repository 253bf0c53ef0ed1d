"""Stores which dead letters have been replayed.

A share group, or a framework's dead letter topic, has a compacted topic of its own for that, the progress topic.
Committed offsets could not store the progress. They expire, and they cannot express that only the dead letters from a
certain period were replayed.

A progress topic's name begins with the name of the group or the topic. So a prefix ACL can give an application access
to its own progress topic and to no other. Releases up to 0.10.0 also stored the progress of all groups in one shared
topic, which is still read.

Each record of a progress topic is a true statement by itself, and a partition's progress is the union of its records.
"""

from __future__ import annotations

import re
from bisect import bisect_left, bisect_right
from collections.abc import Iterable, Sequence
from hashlib import sha256
from operator import itemgetter
from typing import Final

import msgspec

from admin.dead_letters.reading import log_ranges, read_records
from client.client import Client
from client.errors import ClientError, RefusedError, UnreachableError
from client.leader_epochs import find_epoch_ends
from client.offsets import offsets_since
from client.producer import NewRecord, Producer
from client.topics import NewTopic, create_replicated_topic
from protocol.constants import NO_EPOCH
from protocol.errors import ErrorCode
from protocol.ids import TopicPartition, uuid_to_string
from protocol.internal_topics import REPLAYS_SUFFIX, REPLAYS_TOPIC
from protocol.messages.metadata import MetadataRequest, MetadataResponse
from protocol.records.batch import RecordBatch
from protocol.records.record import Record

RANGES_MAX: Final = 1000
"""The most ranges that a partition's main record holds. Replaying every second letter makes a range for each."""
BLOCK_OFFSETS: Final = 4096
"""With more ranges, each block of this many offsets has its own record, so that the cost of saving stays constant."""
_NAME_CHARACTERS_MAX: Final = 200
_PROGRESS_CONFIGS: Final = {"cleanup.policy": "compact", "segment.bytes": str(16 << 20)}
_START: Final = itemgetter(0)
_END: Final = itemgetter(1)


class OffsetRanges:
    """A set of offsets, stored as sorted half-open ranges. Overlapping and adjacent ranges are merged."""

    def __init__(self, ranges: Sequence[tuple[int, int]] = ()) -> None:
        self.ranges = list(ranges)

    def __contains__(self, offset: int) -> bool:
        return self.first_missing(offset) > offset

    def first_missing(self, offset: int) -> int:
        """Returns the lowest offset from `offset` on that is not in this set."""
        index = bisect_right(self.ranges, offset, key=_END)
        if index < len(self.ranges) and self.ranges[index][0] <= offset:
            return self.ranges[index][1]
        return offset

    def add(self, start: int, end: int) -> None:
        first = last = bisect_left(self.ranges, start, key=_END)
        while last < len(self.ranges) and self.ranges[last][0] <= end:
            start, end = min(start, self.ranges[last][0]), max(end, self.ranges[last][1])
            last += 1
        self.ranges[first:last] = [(start, end)]

    def overlapping(self, start: int, end: int) -> list[tuple[int, int]]:
        """Returns the ranges that have an offset from `start` up to `end` (exclusive)."""
        return self.ranges[bisect_right(self.ranges, start, key=_END) : bisect_left(self.ranges, end, key=_START)]


class _Progress(msgspec.Struct):
    """The offsets that need no replay, and the state of the log in which that was true.

    After the dead letter topic is truncated, new dead letters can reuse offsets that `ranges` marks as replayed. They
    are recognized by a timestamp above `newest_ms`, or by a leader epoch above `epoch`. The timestamp is not enough,
    because the letters of Kafka Connect and Kafka Streams keep the original's time.
    """

    ranges: list[tuple[int, int]] = []
    newest_ms: int = -1
    """The highest timestamp among the batches that have been read, including markers and aborted batches."""
    epoch: int = NO_EPOCH
    """The highest leader epoch among those batches. Release 0.10.0 stores none."""


def name_progress_topic(owner: str) -> str:
    """Returns the name of the progress topic of a group or a dead letter topic, such as `orders-barnabas-replays`.

    To keep two progress topics from colliding, the name includes a hash of the `owner` in these cases:

    - The owner's name is too long for a topic name, or has characters that a topic name cannot have.
    - The owner's name has an underscore. Kafka does not allow both `a_b` and `a.b` as topics.
    - The owner's name has an upper-case letter. A case-insensitive file system cannot store both `Orders` and `orders`.
    """
    name = re.sub(r"[^a-zA-Z0-9.-]", "_", owner)[:_NAME_CHARACTERS_MAX]
    if name != owner.lower() or "_" in name:
        name += "-" + sha256(owner.encode("utf-8", "surrogateescape")).hexdigest()[:8]
    return name + REPLAYS_SUFFIX


class ReplayProgress:
    """The replay progress of one dead letter topic. Its methods raise ClientError."""

    def __init__(self, client: Client, topic: str, offsets: dict[TopicPartition, range], group: str = "") -> None:
        """Loads the progress of the share group `group`, or without one, that of the topic itself."""
        self._client = client
        self._offsets = offsets
        self._group = group.encode("utf-8", "surrogateescape")
        self._topic_id = _topic_id(client, topic).encode()
        self._own_topic = name_progress_topic(group or topic)
        self._producer = Producer()
        self._existing_topics: set[str] = set()
        self._newest_ms = dict.fromkeys(offsets, -1)
        self._epochs = dict.fromkeys(offsets, NO_EPOCH)
        self.done = {each: OffsetRanges() for each in offsets}
        """For each partition, the offsets that have been replayed, or have no dead letter to replay."""
        self.is_stored = False
        """Whether an earlier replay has stored any progress."""
        self._only_shared: list[TopicPartition] = []
        """The partitions for which the shared topic has progress that the own topic lacks."""

        self._refusal = None if self._load_if_allowed(self._own_topic) else self._build_denial()
        """Why the own progress topic cannot be read. It must then not be overwritten either."""
        has_read_shared = bool(group) and self._load_shared()
        if self._refusal is not None and not has_read_shared:
            raise self._refusal

    def note_batch(self, partition: TopicPartition, batch: RecordBatch) -> None:
        """Call this for each batch of the dead letter topic, before any of its offsets is added to `done`."""
        self._note(partition, batch.max_timestamp, batch.partition_leader_epoch)

    def save(self, partition: TopicPartition, changed: Iterable[int] = ()) -> None:
        """Stores a partition's progress, or at least that for the `changed` offsets."""
        if self._refusal is not None:
            raise self._refusal
        done = self.done[partition]
        done.add(0, self._offsets[partition].start)  # The ranges of deleted letters merge into one.
        ranges_by_place = {b"%d" % partition.partition: done.ranges}
        if len(done.ranges) > RANGES_MAX:
            ranges_by_place = {}
            for block in {offset // BLOCK_OFFSETS for offset in changed}:
                start = block * BLOCK_OFFSETS
                place = b"%d/%d" % (partition.partition, block)
                ranges_by_place[place] = done.overlapping(start, start + BLOCK_OFFSETS)
        records = []
        for place, ranges in ranges_by_place.items():
            # With the topic id in the key, a recreated dead letter topic starts without progress.
            key = b":".join((self._topic_id, place, self._group))
            progress = _Progress(ranges, self._newest_ms[partition], self._epochs[partition])
            records.append(NewRecord(key, msgspec.json.encode(progress), partition=0))
        try:
            self._write(records)
        except RefusedError as error:
            if error.code == ErrorCode.TOPIC_AUTHORIZATION_FAILED:
                raise self._build_denial() from error
            raise

    def copy_shared(self) -> None:
        """Copies progress from the topic that all groups share, which an application may not read, to the own topic."""
        if self._refusal is None:
            for partition in self._only_shared:
                self.save(partition, [start for start, _ in self.done[partition].ranges])

    def _build_denial(self) -> RefusedError:
        """Returns an error that names all permissions on the progress topic, so that one command can grant them."""
        return RefusedError(ErrorCode.TOPIC_AUTHORIZATION_FAILED, operation="create,read,write", topic=self._own_topic)

    def _note(self, partition: TopicPartition, timestamp_ms: int, epoch: int) -> None:
        self._newest_ms[partition] = max(self._newest_ms[partition], timestamp_ms)
        self._epochs[partition] = max(self._epochs[partition], epoch)

    def _write(self, records: Sequence[NewRecord]) -> None:
        if self._own_topic not in self._existing_topics:
            create_replicated_topic(self._client, NewTopic(self._own_topic, 1, 3, configs=_PROGRESS_CONFIGS))
            self._existing_topics.add(self._own_topic)
        for outcome in self._producer.write(self._client, self._own_topic, records):
            if isinstance(outcome, ClientError):
                raise outcome

    def _load_shared(self) -> bool:
        """Adds the progress from the shared topic. Returns whether the user may read it."""
        own = {partition: list(done.ranges) for partition, done in self.done.items()}
        is_allowed = self._load_if_allowed(REPLAYS_TOPIC)
        self._only_shared = [partition for partition, done in self.done.items() if done.ranges != own[partition]]
        return is_allowed

    def _load_if_allowed(self, topic: str) -> bool:
        """Adds the progress that a topic stores. Returns whether the user may read it."""
        try:
            stored = self._read_latest(topic)
        except RefusedError as error:
            if error.code != ErrorCode.TOPIC_AUTHORIZATION_FAILED:
                raise
            return False
        for (partition, _), record in sorted(stored.items()):
            try:
                progress = msgspec.json.decode(record.value or b"{}", type=_Progress)
            except msgspec.DecodeError as error:
                raise ClientError(f"Offset {record.offset} of {topic} is invalid: {error}") from error
            self._add_stored(partition, progress)
        return True

    def _read_latest(self, topic: str) -> dict[tuple[TopicPartition, bytes], Record]:
        """Returns the last record of each key of this dead letter topic, by partition and block."""
        partitions = {b"%d" % each.partition: each for each in self._offsets}
        latest = {}
        for progress_partition, offsets in log_ranges(self._client, topic).items():
            self._existing_topics.add(topic)
            for record in read_records(self._client, progress_partition, offsets):
                topic_id, _, rest = bytes(record.key or b"").partition(b":")
                place, _, group = rest.partition(b":")
                number, _, block = place.partition(b"/")
                if topic_id == self._topic_id and group == self._group and number in partitions:
                    latest[partitions[number], block] = record
        return latest

    def _add_stored(self, partition: TopicPartition, progress: _Progress) -> None:
        self.is_stored = True
        done = self.done[partition]
        if all(done.first_missing(start) >= end for start, end in progress.ranges):
            return
        limit = self._find_first_new_offset(partition, progress)
        for start, end in progress.ranges:
            if start < limit:
                done.add(start, min(end, limit))
        self._note(partition, progress.newest_ms, progress.epoch)

    def _find_first_new_offset(self, partition: TopicPartition, progress: _Progress) -> int:
        """Returns the first offset that is known to have been written after `progress` was saved, or the log's end."""
        later, _ = offsets_since(self._client, [partition], progress.newest_ms + 1)
        if progress.epoch == NO_EPOCH:
            return later[partition]
        epoch_ends = find_epoch_ends(self._client, {partition: progress.epoch})
        return min([later[partition], *epoch_ends.values()])


def _topic_id(client: Client, name: str) -> str:
    request = MetadataRequest(topics=[MetadataRequest.MetadataRequestTopic(name=name)], allow_auto_topic_creation=False)

    def attempt() -> str:
        (topic,) = client.ask(request, MetadataResponse).topics
        if topic.error_code:
            raise UnreachableError(f"The topic {name} is not available: {RefusedError(topic.error_code)}")
        return uuid_to_string(topic.topic_id)

    return client.retry(attempt)
