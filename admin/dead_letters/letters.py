"""Reads the dead letters of a share group, and keeps track of the ones that were replayed (sent to their source again).

Each group stores its replay progress in a compacted topic of its own, the progress topic. For each partition of the
dead letter topic, the progress topic has one `_Progress` record. Committed offsets could not store the progress. They
expire, and they cannot express that only the dead letters from a certain period were replayed.

A progress topic's name begins with the group's name. So a prefix ACL can give an application access to its own progress
topic and to no other. In release 0.4.0, all groups shared one progress topic, and some users still have ACLs only for
that shared topic. So this module reads and writes both the group's own topic and the shared topic. It skips a topic
that the user may not access.
"""

from __future__ import annotations

import re
from bisect import bisect_left, bisect_right
from collections.abc import Callable, Iterator, Sequence
from hashlib import sha256
from operator import itemgetter
from typing import Final, NamedTuple

import msgspec

from admin.dead_letters.topics import topics_of_groups
from client.advice import command
from client.any_group import find_group
from client.client import Client
from client.errors import ClientError, RefusedError, UnreachableError
from client.groups import SHARE
from client.offsets import leaders, offsets_at, offsets_since
from client.producer import NewRecord, Producer
from client.range_reader import RangeReader
from client.reader import FetchConfig
from client.topics import NewTopic, create_replicated_topic
from config.dead_letters import HEADER_PREFIX, TOPIC_NAME, VALUE_MISSING, original_headers
from protocol.constants import EARLIEST, LATEST
from protocol.errors import ErrorCode
from protocol.ids import TopicPartition, uuid_to_string
from protocol.internal_topics import REPLAYS_TOPIC
from protocol.messages.metadata import MetadataRequest, MetadataResponse
from protocol.records.record import Record

PROGRESS_TOPIC: Final = REPLAYS_TOPIC
"""The replay progress topic that all groups share."""
_GROUP_CHARACTERS_MAX: Final = 200
READ_TIMEOUT_S: Final = 30.0
_PROGRESS_CONFIGS: Final = {"cleanup.policy": "compact", "segment.bytes": str(16 << 20)}
_END: Final = itemgetter(1)


class DeadLetter(NamedTuple):
    partition: TopicPartition
    record: Record
    """The record in the dead letter topic."""
    source: TopicPartition
    source_offset: int
    deliveries: str
    cause: str
    value_missing: str | None
    """Why the broker could not copy the original record's value into the dead letter, or None if nothing failed."""

    @property
    def has_copy(self) -> bool:
        """Whether the dead letter contains a copy of the original record.

        If copying is disabled for the group, dead letters have neither a key nor a value.
        """
        return self.value_missing is None and (self.record.key is not None or self.record.value is not None)

    @property
    def has_original_headers(self) -> bool:
        """Whether the copy has headers. Apache Kafka 4.4 and Barnabas 0.10 copy none."""
        return bool(original_headers(self.record.headers))


def parse_letter(group: str, partition: TopicPartition, record: Record) -> DeadLetter | None:
    """Parses a record as a dead letter of `group`. Returns None for another group's letter or any other record."""
    headers = {name: bytes(value or b"").decode("utf-8", "surrogateescape") for name, value in record.headers}
    names = "group", "topic", "partition", "offset", "delivery.count", "message"
    owner, topic, number, offset, deliveries, cause = (headers.get(HEADER_PREFIX + name, "") for name in names)
    if owner != group or not topic or not all(each.isdecimal() and len(each) < 19 for each in (number, offset)):
        return None
    source = TopicPartition(topic, int(number))
    return DeadLetter(partition, record, source, int(offset), deliveries, cause, headers.get(VALUE_MISSING))


class OffsetRanges:
    """A set of offsets, stored as sorted half-open ranges. Overlapping and adjacent ranges are merged."""

    def __init__(self, ranges: Sequence[tuple[int, int]] = ()) -> None:
        self.ranges = list(ranges)

    def __contains__(self, offset: int) -> bool:
        index = bisect_right(self.ranges, offset, key=_END)
        return index < len(self.ranges) and self.ranges[index][0] <= offset

    def add(self, start: int, end: int) -> None:
        first = last = bisect_left(self.ranges, start, key=_END)
        while last < len(self.ranges) and self.ranges[last][0] <= end:
            start, end = min(start, self.ranges[last][0]), max(end, self.ranges[last][1])
            last += 1
        self.ranges[first:last] = [(start, end)]

    def gaps(self, start: int, end: int) -> Iterator[range]:
        """Yields the ranges of offsets from `start` up to `end` (exclusive) that are not in this set."""
        for first, after in [*self.ranges, (end, end)]:
            if start < min(first, end):
                yield range(start, min(first, end))
            start = max(start, after)


class _Progress(msgspec.Struct):
    ranges: list[tuple[int, int]] = []
    newest_ms: int = -1
    """The highest timestamp among the dead letters that have been read.

    After the dead letter topic is truncated, new dead letters can reuse offsets that `ranges` marks as replayed. The
    new dead letters can be recognized by their timestamps, which are above `newest_ms`. They are replayed even if their
    offsets are in `ranges`.
    """


def name_progress_topic(group: str) -> str:
    """Returns the name of the topic that stores a group's replay progress, such as `orders-barnabas-replays`.

    To keep the topics of two groups from colliding, the topic name includes a hash of the group's name in these cases:

    - The group's name is too long for a topic name, or has characters that a topic name cannot have.
    - The group's name has an underscore. Kafka does not allow both `a_b` and `a.b` as topics.
    - The group's name has an upper-case letter. A case-insensitive file system cannot store both `Orders` and `orders`.
    """
    name = re.sub(r"[^a-zA-Z0-9.-]", "_", group)[:_GROUP_CHARACTERS_MAX]
    if name != group.lower() or "_" in name:
        name += "-" + sha256(group.encode("utf-8", "surrogateescape")).hexdigest()[:8]
    return f"{name}-barnabas-replays"


class DeadLetterQueue:
    """The dead letter topic of one group. Its methods raise ClientError."""

    def __init__(self, client: Client, group: str) -> None:
        name = topics_of_groups(client, [group]).get(group)
        if name is None:
            if (found := find_group(client, group)) is not None and found.type != SHARE:
                raise ClientError(
                    f"Group {group} has no dead letter topic: it is a {found.type} group, and only share groups have "
                    "one. To replay a topic that your application fills, pipe `barnabas consume DEAD_LETTERS -e` "
                    "into `barnabas produce TOPIC -f json -p any`"
                )
            setting = command("config", "set", "group", names=[group])
            raise ClientError(f"Group {group} has no dead letter topic (`{setting} {TOPIC_NAME}=TOPIC`)")
        self.client, self.group, self.topic = client, group, name
        self.offsets = log_ranges(client, name)
        """The offset range of each partition of the dead letter topic, read once when this object is created.

        If a replayed record fails again, its new dead letter is beyond this range. So this object never replays a
        record twice.
        """
        if not self.offsets:
            raise ClientError(f"The dead letter topic {name} of group {group} does not exist")
        self.done = {each: OffsetRanges() for each in self.offsets}
        """For each partition, the offsets that need no replay.

        The record at such an offset was already replayed, or is not a dead letter of this group.
        """
        self._newest_ms = dict.fromkeys(self.offsets, -1)
        self._topic_id = _topic_id(client, name)
        self._own_topic = name_progress_topic(group)
        self._progress_topics = [PROGRESS_TOPIC, self._own_topic]
        """The replay progress topics that this object uses.

        A topic is dropped from the list if access to it is denied.
        """
        self._stored: dict[str, dict[TopicPartition, _Progress]] = {}
        """The replay progress that this object has loaded, by progress topic. Topics that do not exist are left out."""
        self._use_progress_topics(self._load_progress)

    def unfinished(self) -> Iterator[DeadLetter]:
        """Yields the group's dead letters that have not been replayed, ordered by partition and offset."""
        for partition, offsets in self.offsets.items():
            done = self.done[partition]
            for gap in list(done.gaps(offsets.start, offsets.stop)):
                unread = gap.start
                for record in read_records(self.client, partition, gap):
                    self._newest_ms[partition] = max(self._newest_ms[partition], record.timestamp)
                    letter = parse_letter(self.group, partition, record)
                    # Offsets without a letter count as done, so that the stored ranges stay few.
                    if (end := record.offset + (letter is None)) > unread:
                        done.add(unread, end)
                    unread = record.offset + 1
                    if letter is not None:
                        yield letter

    def newest(self, count: int) -> list[DeadLetter]:
        """Returns the group's dead letters among the last `count` records of each partition, newest first."""
        found = (
            parse_letter(self.group, partition, record)
            for partition, offsets in self.offsets.items()
            for record in read_records(self.client, partition, offsets[-count:])
        )
        return sorted(filter(None, found), key=lambda each: (each.record.timestamp, each.record.offset), reverse=True)

    def _key(self, partition: TopicPartition) -> bytes:
        """Returns the key of the record that stores the replay progress for one partition of the dead letter topic.

        The key contains the topic id, so a recreated dead letter topic starts without progress.
        """
        return f"{self._topic_id}:{partition.partition}:{self.group}".encode("utf-8", "surrogateescape")

    def _use_progress_topics(self, use: Callable[[str], None]) -> None:
        """Calls `use` with the name of each replay progress topic that the user may access.

        Raises RefusedError if the user may access none of them.
        """
        for topic in list(self._progress_topics):
            try:
                use(topic)
            except RefusedError as error:
                if error.code != ErrorCode.TOPIC_AUTHORIZATION_FAILED or self._progress_topics == [topic]:
                    raise
                self._progress_topics.remove(topic)

    def _load_progress(self, topic: str) -> None:
        partitions = {self._key(each): each for each in self.offsets}
        stored: dict[TopicPartition, _Progress] = {}
        for partition, offsets in log_ranges(self.client, topic).items():
            self._stored[topic] = stored
            for record in read_records(self.client, partition, offsets):
                if (key := bytes(record.key or b"")) in partitions:
                    try:
                        stored[partitions[key]] = msgspec.json.decode(record.value or b"{}", type=_Progress)
                    except msgspec.DecodeError as error:
                        raise ClientError(f"Offset {record.offset} of {partition} is invalid: {error}") from error
        for partition, progress in stored.items():
            limit = offsets_since(self.client, [partition], progress.newest_ms + 1)[0][partition]
            for start, end in progress.ranges:
                if start < limit:
                    self.done[partition].add(start, min(end, limit))
            self._newest_ms[partition] = max(self._newest_ms[partition], progress.newest_ms)

    def copy_shared_progress(self, producer: Producer) -> None:
        """Copies the replay progress from the topic that all groups share to the group's own progress topic.

        Without the copy, an application that may read only the group's own topic would not see that progress.
        """
        own = self._stored.get(self._own_topic, {})
        for partition, progress in self._stored.get(PROGRESS_TOPIC, {}).items():
            if own.get(partition) != progress and self._own_topic in self._progress_topics:
                self.save_progress(producer, partition)

    def save_progress(self, producer: Producer, partition: TopicPartition) -> None:
        done = self.done[partition]
        done.add(0, self.offsets[partition].start)  # The ranges of deleted letters merge into one.
        record = NewRecord(
            self._key(partition), msgspec.json.encode(_Progress(done.ranges, self._newest_ms[partition]))
        )
        self._use_progress_topics(lambda topic: self._write_progress(producer, topic, record))

    def _write_progress(self, producer: Producer, topic: str, record: NewRecord) -> None:
        if topic not in self._stored:
            create_replicated_topic(self.client, NewTopic(topic, 1, 3, configs=_PROGRESS_CONFIGS))
            self._stored[topic] = {}
        for outcome in producer.write(self.client, topic, [record]):
            if isinstance(outcome, ClientError):
                raise outcome


def _topic_id(client: Client, name: str) -> str:
    request = MetadataRequest(topics=[MetadataRequest.MetadataRequestTopic(name=name)], allow_auto_topic_creation=False)

    def attempt() -> str:
        (topic,) = client.ask(request, MetadataResponse).topics
        if topic.error_code:
            raise UnreachableError(f"The topic {name} is not available: {RefusedError(topic.error_code)}")
        return uuid_to_string(topic.topic_id)

    return client.retry(attempt)


def log_ranges(client: Client, topic: str) -> dict[TopicPartition, range]:
    """Returns the range of offsets in each partition of a topic. The result is empty if the topic is missing."""
    partitions = sorted(leaders(client, [topic]))
    starts, ends = offsets_at(client, partitions, EARLIEST), offsets_at(client, partitions, LATEST)
    return {each: range(starts[each], ends[each]) for each in partitions}


def read_records(client: Client, partition: TopicPartition, offsets: Sequence[int]) -> Iterator[Record]:
    """Yields the partition's records at `offsets`, which must be sorted. Offsets without a record are skipped."""
    if not offsets:
        return
    with RangeReader(client, FetchConfig(max_wait_ms=0), READ_TIMEOUT_S) as reader:
        for part in reader.read({partition: range(offsets[0], offsets[-1] + 1)}):
            end = bisect_left(offsets, part.offsets.stop)
            wanted = set(offsets[bisect_left(offsets, part.offsets.start) : end])
            yield from (each for each in part.records() if each.offset in wanted)
            if end < len(offsets):
                reader.skip_to(partition, offsets[end])
