"""Replays the dead letters that Spring Kafka, Kafka Connect and Kafka Streams write.

Every committed record of such a topic counts as a dead letter, also one without any headers. A letter that cannot be
sent stays pending.
"""

from __future__ import annotations

import re
from collections import Counter, defaultdict
from collections.abc import Collection, Sequence
from dataclasses import dataclass, field
from fnmatch import fnmatchcase
from typing import Final, NamedTuple, override

from admin.dead_letters.headers import Failure, read_failure, remove_framework_headers
from admin.dead_letters.log import DeadLetterLog
from admin.dead_letters.replay import ANY_TIME, BaseReplay, Origin, Resend, TimeRange
from admin.stream_topics import classify
from client.errors import RefusedError
from client.offsets import offsets_at
from client.partitioners import JAVA_PARTITIONER, choose_partition
from client.producer import NewRecord
from protocol.constants import LATEST
from protocol.errors import ErrorCode
from protocol.ids import TopicPartition
from protocol.internal_topics import INTERNAL_TOPICS, REPLAYS_SUFFIX, REPLAYS_TOPIC
from protocol.records.record import Record

KINDS_MAX: Final = 100
"""The most combinations of source, reason and obstacle that a preview counts separately."""


class FrameworkLetter(NamedTuple):
    partition: TopicPartition
    record: Record
    """The record in the dead letter topic."""
    failure: Failure

    @property
    def source(self) -> TopicPartition | None:
        return self.failure.source


class FrameworkLog(DeadLetterLog[FrameworkLetter]):
    """A dead letter topic that applications write."""

    @override
    def parse(self, partition: TopicPartition, record: Record) -> FrameworkLetter:
        return FrameworkLetter(partition, record, read_failure(record.headers))

    def find_open_transactions(self) -> list[TopicPartition]:
        """Returns the partitions in which an open transaction keeps later letters from being read."""
        ends = offsets_at(self.client, self.offsets, LATEST)
        stable = offsets_at(self.client, self.offsets, LATEST, isolation=1)
        return [each for each, offsets in self.offsets.items() if offsets.stop == stable[each] < ends[each]]


class Destination(NamedTuple):
    """Where the letters go whose headers name no source."""

    topic: str
    partitioner: str = JAVA_PARTITIONER


class LetterKind(NamedTuple):
    source_topic: str | None
    reason: str
    obstacle: str | None
    """Why such letters cannot be sent, or None if they can."""


@dataclass
class Preview:
    """What a replay would do."""

    counts: Counter[LetterKind] = field(default_factory=Counter)
    uncounted: int = 0
    """The number of letters that are not in `counts`, because it has reached `KINDS_MAX`."""
    sendable: int = 0
    failed_groups: defaultdict[str, set[str]] = field(default_factory=lambda: defaultdict(set))
    """For each topic that gets records, the groups in which they have failed. An unknown group is an empty name."""


class TopicReplay(BaseReplay[FrameworkLetter]):
    def __init__(
        self,
        log: FrameworkLog,
        times: TimeRange = ANY_TIME,
        *,
        reasons: Collection[str] = (),
        destination: Destination | None = None,
        is_dry_run: bool = False,
    ) -> None:
        """Prepares the replay of the letters within `times` that have one of the `reasons`, or any if that is empty.

        With a `destination`, nothing is written to another topic. Someone who names a test topic must not find the
        letters in production.
        """
        super().__init__(log, times, is_dry_run=is_dry_run)
        self._reasons = reasons
        self._destination = destination
        self._topic_obstacles: dict[str, str | None] = {}

    def preview(self) -> Preview:
        preview = Preview()
        for letter in self.pending():
            obstacle = self.find_obstacle(letter)
            source_topic = None if letter.source is None else letter.source.topic
            kind = LetterKind(source_topic, letter.failure.reason, obstacle)
            if kind in preview.counts or len(preview.counts) < KINDS_MAX:
                preview.counts[kind] += 1
            else:
                preview.uncounted += 1
            topic = self.find_topic(letter)
            if obstacle is None and topic is not None:
                preview.sendable += 1
                preview.failed_groups[topic].add(letter.failure.group)
        return preview

    def find_topic(self, letter: FrameworkLetter) -> str | None:
        """Returns the topic that a letter is meant for."""
        if letter.source is not None:
            return letter.source.topic
        return None if self._destination is None else self._destination.topic

    def find_obstacle(self, letter: FrameworkLetter) -> str | None:
        """Returns why a letter cannot be sent, or None if no reason is known."""
        if letter.failure.is_of_queue:
            return f"it belongs to the queue {letter.failure.group}; use `barnabas group replay`"
        if letter.record.key is None and letter.record.value is None:
            return "it has neither a key nor a value"
        topic = self.find_topic(letter)
        if topic is None:
            return "its headers name no origin; add --to TOPIC"
        if (obstacle := self.find_topic_obstacle(topic)) is not None:
            return obstacle
        if self._destination is not None and topic != self._destination.topic:
            return f"it came from {topic}; replay it without --to"
        if letter.source is not None and letter.source not in self._offsets_of(topic):
            return f"{letter.source} does not exist"
        return None

    def find_topic_obstacle(self, topic: str) -> str | None:
        """Returns why no letter can be sent to a topic, or None if no reason is known."""
        if topic not in self._topic_obstacles:
            self._topic_obstacles[topic] = self._check_topic(topic)
        return self._topic_obstacles[topic]

    def _check_topic(self, topic: str) -> str | None:
        if (internal := classify(topic)) is not None:
            return f"{topic} is a {internal.role} topic of {internal.library}, which only its application may write"
        if topic in INTERNAL_TOPICS or topic == REPLAYS_TOPIC or topic.endswith(REPLAYS_SUFFIX):
            return f"{topic} is an internal topic"
        if topic == self._log.topic:
            return f"{topic} is the dead letter topic itself"
        try:
            return None if self._offsets_of(topic) else f"the topic {topic} does not exist"
        except RefusedError as error:
            return _describe_denial(error)

    @override
    def _is_selected(self, letter: FrameworkLetter) -> bool:
        return not self._reasons or any(matches_reason(letter.failure.reason, each) for each in self._reasons)

    @override
    def _prepare(self, letters: Sequence[FrameworkLetter]) -> list[Resend | str]:
        source = letters[0].source
        obstacles = [self.find_obstacle(each) for each in letters]
        pairs = list(zip(letters, obstacles, strict=True))
        if source is None:
            return [obstacle or self._address_to_destination(letter) for letter, obstacle in pairs]
        offsets = {each.failure.offset for each, obstacle in pairs if not obstacle and each.failure.offset is not None}
        try:
            originals = self._read_originals(source, offsets) if offsets else {}
        except RefusedError as error:
            # The letters' copies could differ from the originals, so they are no substitute.
            return [obstacle or _describe_denial(error) for obstacle in obstacles]
        return [obstacle or _address_to_source(letter, source, originals) for letter, obstacle in pairs]

    def _address_to_destination(self, letter: FrameworkLetter) -> Resend:
        assert self._destination is not None
        topic, partitioner = self._destination
        partition = choose_partition(partitioner, letter.record.key, len(self._offsets_of(topic)))
        return Resend(topic, _renew(letter.record, partition), Origin.COPY, (letter.partition, letter.record.offset))


def matches_reason(reason: str, pattern: str) -> bool:
    """Whether an exception's class has this name or matches this pattern, with or without its package."""
    simple_name = re.split(r"[.$]", reason)[-1]
    return fnmatchcase(reason, pattern) or fnmatchcase(simple_name, pattern)


def _describe_denial(error: RefusedError) -> str:
    """Returns the text of a missing permission on a topic, and raises any other error."""
    if error.code != ErrorCode.TOPIC_AUTHORIZATION_FAILED:
        raise error
    return str(error)


def _address_to_source(letter: FrameworkLetter, source: TopicPartition, originals: dict[int, Record]) -> Resend:
    """Chooses the original record if it is still there, because Spring may have serialized the letter again.

    After a truncation, or in a recreated topic, the offset has an unrelated record. So its key and time must match.
    """
    copy, offset = letter.record, letter.failure.offset
    if offset is None:
        return Resend(source.topic, _renew(copy, source.partition), Origin.COPY, (letter.partition, copy.offset))
    # Kafka Connect and Kafka Streams give the letter itself the original's time.
    timestamp = copy.timestamp if letter.failure.timestamp is None else letter.failure.timestamp
    original = originals.get(offset)
    chosen, origin = copy, Origin.COPY
    if original is not None and (original.key, original.timestamp) == (copy.key, timestamp):
        is_empty = original.key is None and original.value is None
        if not is_empty:
            chosen, origin = original, Origin.ORIGINAL
    identity = (source, offset, hash((timestamp, chosen.key, chosen.value)))
    return Resend(source.topic, _renew(chosen, source.partition), origin, identity)


def _renew(record: Record, partition: int) -> NewRecord:
    return NewRecord(record.key, record.value, partition, remove_framework_headers(record.headers))
