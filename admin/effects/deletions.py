"""The records that a change deletes and who has not read them, as sentences and as JSON. No I/O."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from enum import Enum
from typing import Final, NamedTuple

from admin.effects.readers import Reader, Readers
from admin.effects.usage import Usage
from client.groups import SHARE
from common.listing import NAMED_MAX, some_of
from common.quantities import pluralize, size_text
from protocol.ids import TopicPartition

_TIME_UNITS: Final = {"day": 86_400_000, "hour": 3_600_000, "minute": 60_000, "second": 1000, "millisecond": 1}


class Cause(Enum):
    TOPIC = "topic"
    TRIM = "trim"
    AGE = "age"
    SIZE = "size"
    REMOTE = "remote"
    COMPACTION = "compaction"
    TOMBSTONES = "tombstones"


_CONDITIONS: Final = {
    Cause.AGE: "are older than {age}",
    Cause.SIZE: "exceed the limit of {size} for each partition",
    Cause.REMOTE: "are only in the object store",
    Cause.COMPACTION: "have no key or are not the latest of their key",
    Cause.TOMBSTONES: "are tombstones older than {age}",
}


class Rule(NamedTuple):
    cause: Cause
    limit: int = 0
    """The bytes that a partition keeps, or the age in milliseconds below which it keeps every record."""
    kept_min: int = 0
    """How many records a limit in bytes keeps, even if each has the largest size that the topic accepts."""

    def describe(self) -> str:
        unit = next(unit for unit, ms in _TIME_UNITS.items() if self.limit % ms == 0 and ms <= max(self.limit, 1))
        age = pluralize(self.limit // _TIME_UNITS[unit], unit)
        return _CONDITIONS.get(self.cause, "").format(age=age, size=size_text(self.limit))


class DeletedRange(NamedTuple):
    partition: TopicPartition
    rule: Rule
    start: int
    end: int
    """The first offset that is expected to stay."""
    end_max: int
    """The first offset that is certain to stay. It exceeds `end` only where that is estimated from sizes."""


class Count(NamedTuple):
    records: int
    records_max: int


class Unread(NamedTuple):
    group: str
    type: str
    records: int
    records_max: int
    uncommitted: int = 0
    """How many of `records` are in partitions where the group has no offset. Its lag leaves those out."""

    def describe(self) -> str:
        # A queue may have finished some of the records after its start offset.
        subject, verb = (f"The queue {self.group}", "finished up to") if self.type == SHARE else (self.group, "read")
        if not self.records:
            return (
                f"{subject} loses up to {pluralize(self.records_max, 'unread record')} if the newer records are larger."
            )
        bound = f", or up to {self.records_max:,} if the newer records are larger"
        text = f"{subject} has not {verb} {self.records:,} of them{bound if self.records < self.records_max else ''}."
        if self.uncommitted and self.type != SHARE:
            text += f" That includes {self.uncommitted:,} in partitions without a commit, which its lag leaves out."
        return text


class TopicDeletion(NamedTuple):
    topic: str
    losses: Sequence[DeletedRange]
    unknown: Mapping[TopicPartition, str]
    """The partitions in which the effect cannot be determined, each with the reason."""
    unread: Sequence[Unread]
    """The readers that have not read all of those records. The one that misses most comes first."""
    is_compacted: bool = False
    usage: Usage | None = None
    """Set if the topic itself is deleted, which also affects the groups that have read everything."""

    @property
    def records(self) -> int:
        return _count(self.losses, {}).records

    def describe(self) -> Iterator[str]:
        if self.losses:
            yield self._describe_losses()
        yield from (each.describe() for each in self.unread[:NAMED_MAX])
        if others := self.unread[NAMED_MAX:]:
            yield f"Some are also unread by {some_of(each.group for each in others)}."
        for reason in dict.fromkeys(self.unknown.values()):
            partitions = some_of(key for key, each in sorted(self.unknown.items()) if each == reason)
            yield f"It is unknown how many records of {partitions} this deletes: {reason}."
        if self.usage is not None:
            yield from self.usage.describe()

    def _describe_losses(self) -> str:
        rules = list(dict.fromkeys(each.rule for each in self.losses))
        causes, amount = {each.cause for each in rules}, pluralize(self.records, "record")
        if self.is_compacted or causes & {Cause.COMPACTION, Cause.TOMBSTONES}:
            amount = f"up to {amount}" if self.records else amount
        elif causes & {Cause.AGE, Cause.SIZE}:  # Retention waits until it can delete a whole segment.
            amount = f"about {amount}"
        if Cause.TOPIC in causes:
            return f"This deletes the topic {self.topic} with {amount}."
        conditions = " or ".join(filter(None, map(Rule.describe, rules)))
        return f"This deletes {amount} of {self.topic}{f' that {conditions}' if conditions else ''}."

    def to_json(self) -> dict[str, object]:
        return {
            "topic": self.topic,
            "causes": sorted({each.rule.cause.value for each in self.losses}),
            **_count(self.losses, {})._asdict(),
            "unread": [each._asdict() for each in self.unread],
            "unknown_partitions": sorted(each.partition for each in self.unknown),
            **({} if self.usage is None else self.usage.to_json()),
        }


class Deletions(NamedTuple):
    """The effect of a change on records. The default value is that of a change that deletes nothing."""

    topics: Sequence[TopicDeletion] = ()
    """The topics that lose records or may lose some. The one that loses most comes first."""
    readers: Readers = Readers()
    may_hide_topics: bool = False
    """Whether the change may also delete records of topics that the login cannot see."""
    notes: Sequence[str] = ()
    details: Mapping[str, object] = {}
    """Further fields for JSON."""

    @property
    def needs_confirmation(self) -> bool:
        return bool(self.topics) or self.may_hide_topics

    def with_usage(self, usage: Mapping[str, Usage]) -> Deletions:
        return self._replace(topics=[each._replace(usage=usage.get(each.topic)) for each in self.topics])

    def describe(self) -> list[str]:
        """Returns a few sentences, however many topics and groups there are."""
        if not self.needs_confirmation:
            return ["This deletes no records now."]
        sentences = [sentence for each in self.topics[:NAMED_MAX] for sentence in each.describe()]
        if others := self.topics[NAMED_MAX:]:
            sentences += _summarize(others)
        if self.may_hide_topics:
            sentences.append("This may delete records of topics that this login has no right to describe.")
        return [*sentences, *self.readers.describe_gaps(), *self.notes]

    def to_json(self) -> dict[str, object]:
        """Returns the sentences, and the numbers of all topics and groups."""
        return {
            "needs_confirmation": self.needs_confirmation,
            "records": sum(each.records for each in self.topics),
            "are_records_known": not (self.may_hide_topics or any(each.unknown for each in self.topics)),
            "are_groups_known": self.readers.is_complete,
            "topics": [each.to_json() for each in self.topics],
            "sentences": self.describe(),
            **self.details,
        }


def _summarize(topics: Sequence[TopicDeletion]) -> Iterator[str]:
    amount = pluralize(sum(each.records for each in topics), "record")
    yield f"It also deletes about {amount} of {pluralize(len(topics), 'more topic')}."
    if groups := sorted({each.group for topic in topics for each in topic.unread}):
        yield f"Some of those are unread by {some_of(groups)}."
    usages = [each.usage for each in topics if each.usage is not None]
    if groups := sorted({group for usage in usages for group in (*usage.running, *usage.others)}):
        yield f"Those topics are read by {some_of(groups)}."
    if unknown := [each.topic for each in topics if each.unknown]:
        yield f"It is unknown how many records of {some_of(unknown)} this deletes."


def count_deletions(
    losses: Collection[DeletedRange],
    unknown: Mapping[TopicPartition, str],
    readers: Readers,
    compacted: Collection[str] = (),
) -> Deletions:
    """Adds the losses up by topic and by reader. A partition may have several losses, for different rules."""
    losses_of: dict[str, list[DeletedRange]] = {}
    for loss in losses:
        losses_of.setdefault(loss.partition.topic, []).append(loss)
    unknown_of: dict[str, dict[TopicPartition, str]] = {}
    for partition, reason in unknown.items():
        unknown_of.setdefault(partition.topic, {})[partition] = reason
    readers_of: dict[str, list[Reader]] = {}
    for reader in readers.groups:
        for topic in {each.topic for each in reader.offsets}:
            readers_of.setdefault(topic, []).append(reader)

    def count_topic(topic: str) -> TopicDeletion:
        own = losses_of.get(topic, [])
        unread = [_count_unread(own, each) for each in readers_of.get(topic, ())]
        behind = sorted(
            (each for each in unread if each.records_max), key=lambda each: (-each.records, -each.records_max)
        )
        return TopicDeletion(topic, own, unknown_of.get(topic, {}), behind, topic in compacted)

    topics = map(count_topic, sorted(losses_of.keys() | unknown_of.keys()))
    return Deletions(sorted(topics, key=lambda each: -each.records), readers)


def _count_unread(losses: Sequence[DeletedRange], reader: Reader) -> Unread:
    uncommitted = [each for each in losses if reader.offsets.get(each.partition) is None]
    return Unread(reader.id, reader.type, *_count(losses, reader.offsets), _count(uncommitted, {}).records)


def _count(losses: Sequence[DeletedRange], read: Mapping[TopicPartition, int | None]) -> Count:
    """Counts the lost records from the offsets `read` on. A partition without such an offset counts in full."""
    expected: dict[TopicPartition, int] = {}
    most: dict[TopicPartition, int] = {}
    for partition, _, start, end, end_max in losses:
        first = max(start, read.get(partition) or 0)
        expected[partition] = max(expected.get(partition, 0), end - first)
        most[partition] = max(most.get(partition, 0), end_max - first)
    return Count(sum(expected.values()), sum(most.values()))
