"""Predicts what added partitions do to the records that a topic already has.

A producer derives a key's partition from the number of partitions. So the key's later records go to another partition
than its earlier ones, where neither a reader nor compaction puts them in order. `admin/topic_changes.py` has the
warnings that apply to an empty topic too.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from typing import NamedTuple

from admin.effects.logs import LogReader
from admin.effects.readers import TIMEOUT_S, Readers, find_readers
from admin.effects.topics import read_compaction
from client.client import Client
from client.errors import ClientError
from client.offsets import leaders
from common.listing import NAMED_MAX, some_of
from protocol.ids import TopicPartition


class MovedKeys(NamedTuple):
    """A topic that has records, or may have some."""

    topic: str
    unread: Mapping[str, int]
    """The unread offsets of each group that has some. The group with the most comes first."""
    is_compacted: bool | None
    """None if the topic's settings cannot be read."""
    unknown: Sequence[TopicPartition] = ()
    """The partitions whose records cannot be counted."""
    gaps: Sequence[str] = ()
    """Sentences that say why groups may be missing."""

    def describe(self) -> Iterator[str]:
        yield (
            f"Most keys of {self.topic} will move to another partition, so a key's new records can be read before its "
            "old ones. This cannot be undone."
        )
        if self.unread:
            groups = some_of(f"{group} (up to {count:,})" for group, count in self.unread.items())
            yield f"Groups with unread records: {groups}. Stop the producers, and let them catch up first."
        if self.unknown:
            yield f"The unread records of {some_of(self.unknown)} cannot be counted, because no leader responds."
        if self.is_compacted is not False:
            subject = "The topic is compacted, so" if self.is_compacted else "If the topic is compacted,"
            yield (
                f"{subject} a moved key keeps its old value in the old partition, where no new value or tombstone "
                "replaces it. Copy the records to a new topic instead."
            )
        yield from self.gaps

    def to_json(self) -> dict[str, object]:
        return {
            "topic": self.topic,
            "unread": [{"group": group, "records_max": count} for group, count in self.unread.items()],
            "is_compacted": self.is_compacted,
            "sentences": list(self.describe()),
        }


def predict_moved_keys(client: Client, topics: Collection[str]) -> list[MovedKeys]:
    """Returns the effect on each of the topics, except those that are known to be empty."""
    if not topics:
        return []
    reader = LogReader(client)
    logs: dict[str, dict[TopicPartition, range]] = {topic: {} for topic in topics}
    for partition, log in reader.read_offsets(leaders(client, topics)).items():
        logs[partition.topic][partition] = log
    unknown: dict[str, list[TopicPartition]] = {topic: [] for topic in topics}
    for partition in sorted(reader.unknown):
        unknown[partition.topic].append(partition)
    affected = [topic for topic in topics if unknown[topic] or not logs[topic] or any(logs[topic].values())]
    if not affected:
        return []
    readers = find_readers(client, affected, with_members=True)
    compaction: Mapping[str, bool] = {}
    with suppress(ClientError), client.timeout(TIMEOUT_S):
        compaction = read_compaction(client, affected)
    gaps = list(readers.describe_gaps())
    return [
        MovedKeys(topic, _count_unread(topic, logs[topic], readers), compaction.get(topic), unknown[topic], gaps)
        for topic in affected
    ]


def _count_unread(topic: str, logs: Mapping[TopicPartition, range], readers: Readers) -> dict[str, int]:
    """A partition in which a group has no offset counts in full."""
    offsets: dict[str, Mapping[TopicPartition, int | None]] = {
        group: {} for group, topics in readers.members.items() if topic in (topics or ())
    }
    offsets |= {each.id: each.offsets for each in readers.groups if not logs.keys().isdisjoint(each.offsets)}

    def count(read: Mapping[TopicPartition, int | None]) -> int:
        return sum(len(range(max(log.start, read.get(key) or 0), log.stop)) for key, log in logs.items())

    unread = {group: count(read) for group, read in sorted(offsets.items())}
    return {group: unread[group] for group in sorted(unread, key=lambda each: -unread[each]) if unread[group]}


def describe_moved_keys(topics: Sequence[MovedKeys]) -> list[str]:
    """Returns a few sentences, however many topics there are."""
    sentences = [sentence for each in topics[:NAMED_MAX] for sentence in each.describe()]
    if others := topics[NAMED_MAX:]:
        sentences.append(f"Keys will also move in {some_of(each.topic for each in others)}.")
        if groups := sorted({group for each in others for group in each.unread}):
            sentences.append(f"Some records of those topics are unread by {some_of(groups)}.")
        if compacted := [each.topic for each in others if each.is_compacted]:
            sentences.append(f"Moved keys keep their old values in the compacted topics {some_of(compacted)}.")
    return sentences
