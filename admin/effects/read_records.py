"""Finds the records that every group and queue has read, for `topic trim --read`.

A *hold* is the offset from which a partition's records stay, with the reason. Whatever is unknown holds all records.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterator, Mapping
from enum import StrEnum
from typing import Final, NamedTuple

from admin.dead_letters.letters import DeadLetterQueue
from admin.dead_letters.topics import topics_of_groups
from admin.effects.deletions import Deletions
from admin.effects.freed_space import describe_freed_space, estimate_freed_space
from admin.effects.readers import Reader, Readers, find_readers
from admin.effects.topics import Trim, plan_trim, predict_trim
from client.client import Client
from client.errors import ClientError
from client.groups import SHARE
from client.leader_epochs import find_epoch_ends
from client.offsets import Offsets, leaders, offsets_at
from client.share_groups import start_offsets
from common.listing import NAMED_MAX, some_of
from common.quantities import pluralize
from protocol.constants import LATEST, READ_COMMITTED
from protocol.ids import TopicPartition

_UNSEEN_READERS: Final = "Readers whose offsets have expired, or that keep their offsets elsewhere, are not seen."


class Reason(StrEnum):
    UNREAD = "unread"
    UNFINISHED = "unfinished"
    NO_OFFSET = "no-offset"
    BEYOND_END = "offset-beyond-end"
    UNKNOWN_TOPICS = "unknown-topics"
    DEAD_LETTERS = "dead-letters"
    UNKNOWN_LETTERS = "unknown-dead-letters"
    NO_READER = "no-reader"
    TRANSACTION = "open-transaction"


_EXPLANATIONS: Final = {
    Reason.UNREAD: "{group} holds back {records} of {topic}, which it has not read.",
    Reason.UNFINISHED: "The queue {group} holds back {records} of {topic}, because it has not finished all of them.",
    Reason.NO_OFFSET: "{group} holds back {records} of {topic}, because it has no offset in {partitions}.",
    Reason.BEYOND_END: "{group} holds back {records} of {topic}, because its offset is beyond the end of {partitions}.",
    Reason.UNKNOWN_TOPICS: (
        "{group} holds back {records} of {topic}, because its members' topics are unknown, as during a rebalance."
    ),
    Reason.DEAD_LETTERS: "{group} holds back {records} of {topic}, because replaying its dead letters needs some.",
    Reason.UNKNOWN_LETTERS: "{group} holds back {records} of {topic}, because its dead letters cannot be read.",
    Reason.NO_READER: "{topic} keeps its {records}, because no group or queue has offsets in it.",
    Reason.TRANSACTION: "An open transaction holds back {records} of {topic}, in {partitions}.",
}


class Hold(NamedTuple):
    offset: int
    reason: Reason
    group: str | None = None


class ReadRecords(NamedTuple):
    trim: Trim
    readers: Readers
    holds: Mapping[TopicPartition, Hold]

    @property
    def new_starts(self) -> Offsets:
        """The new start offsets of the partitions that have records which everyone has read."""
        return self.trim.select({key: each.offset for key, each in self.holds.items()})

    def count_held(self, partition: TopicPartition) -> int:
        return self.trim.ends[partition] - max(self.holds[partition].offset, self.trim.starts[partition])

    def describe_holds(self) -> list[str]:
        """Returns a few sentences about the records that stay, beginning with the most."""
        counts: Counter[tuple[str, Reason, str | None]] = Counter()
        partitions: dict[tuple[str, Reason, str | None], list[TopicPartition]] = {}
        for partition, hold in sorted(self.holds.items()):
            if count := self.count_held(partition):
                key = partition.topic, hold.reason, hold.group
                counts[key] += count
                partitions.setdefault(key, []).append(partition)
        ranked = counts.most_common()
        sentences = [
            _EXPLANATIONS[reason].format(
                group=group,
                topic=topic,
                records=pluralize(count, "record"),
                partitions=some_of(partitions[topic, reason, group]),
            )
            for (topic, reason, group), count in ranked[:NAMED_MAX]
        ]
        if others := ranked[NAMED_MAX:]:
            topics = some_of(dict.fromkeys(topic for (topic, _, _), _ in others))
            sentences.append(f"{pluralize(sum(count for _, count in others), 'more record')} of {topics} will stay.")
        return sentences


def find_read_records(client: Client, partitions: Collection[TopicPartition]) -> ReadRecords:
    """Raises ClientError if a group could be hidden, or if a partition has no leader."""
    # The offsets of the readers come first. A busy one then never seems to be beyond the end, and no dead letter of a
    # record before them can be missed.
    readers = find_readers(client, {each.topic for each in partitions}, with_members=True)
    if not readers.is_complete:
        raise ClientError(" ".join([*readers.describe_gaps(), "Nothing was deleted."]))
    trim = plan_trim(client, partitions)
    stable = offsets_at(client, trim.ends, LATEST, isolation=READ_COMMITTED)
    readers = readers._replace(
        groups=list(client.map(lambda each: _correct_queue(client, each, trim.ends, stable), readers.groups))
    )
    letters = {each.id: _find_needed(client, each.id, trim.starts) for each in readers.groups if each.type == SHARE}
    wanted = {key: end for key, end in trim.ends.items() if key.topic not in trim.refused}
    return ReadRecords(trim, readers, choose_holds(wanted, stable, readers, letters))


def predict_read_trim(client: Client, found: ReadRecords) -> Deletions:
    """Returns what deleting the records that everyone has read loses, and how much space that frees."""
    freed = estimate_freed_space(client, found.trim, found.new_starts)
    holds = [
        {**key._asdict(), "records": count, "group": each.group, "reason": each.reason.value}
        for key, each in sorted(found.holds.items())
        if (count := found.count_held(key))
    ]
    return predict_trim(client, found.trim, found.new_starts, found.readers)._replace(
        notes=[describe_freed_space(freed), _UNSEEN_READERS],
        details={
            "holds": holds,
            "freed_bytes_min": None if freed is None else sum(each.bytes_min for each in freed),
            "freed_bytes_max": None if freed is None else sum(each.bytes_max for each in freed),
        },
    )


def choose_holds(
    ends: Offsets, stable: Offsets, readers: Readers, letters: Mapping[str, Offsets | ClientError]
) -> dict[TopicPartition, Hold]:
    """Returns the earliest hold of each partition in `ends`. `stable` has the last stable offsets.

    `letters` has an entry for every queue, with the first offsets that its dead letters need.
    """
    offsets = {each.id: each.offsets for each in readers.groups}
    groups_of: dict[str, set[str]] = {each.topic: set() for each in ends}
    committed = {group: {each.topic for each in own} for group, own in offsets.items()}
    for group, topics in (*committed.items(), *readers.members.items()):
        for topic in filter(groups_of.__contains__, topics or ()):
            groups_of[topic].add(group)
    undecided = sorted(group for group, topics in readers.members.items() if topics is None)

    def list_holds(partition: TopicPartition) -> Iterator[Hold]:
        groups = groups_of[partition.topic]
        if not groups:
            yield Hold(0, Reason.NO_READER)
        for group in sorted(groups):
            if (offset := offsets.get(group, {}).get(partition)) is None:
                yield Hold(0, Reason.NO_OFFSET, group)
            elif offset > ends[partition]:  # It may be from before a loss, so the records at lower offsets may be new.
                yield Hold(0, Reason.BEYOND_END, group)
            else:
                yield Hold(offset, Reason.UNFINISHED if group in letters else Reason.UNREAD, group)
            if isinstance(needed := letters.get(group, {}), ClientError):
                yield Hold(0, Reason.UNKNOWN_LETTERS, group)
            elif partition in needed:
                yield Hold(needed[partition], Reason.DEAD_LETTERS, group)
        yield from (Hold(0, Reason.UNKNOWN_TOPICS, group) for group in undecided if group not in groups)
        yield Hold(stable[partition], Reason.TRANSACTION)

    return {partition: min(list_holds(partition), key=lambda each: each.offset) for partition in ends}


def _correct_queue(client: Client, reader: Reader, ends: Offsets, stable: Offsets) -> Reader:
    """Returns a reader with the offsets before which it has really finished. The log offsets must be older.

    A queue's stored start offset moves only with the next acknowledgement, so without lag, it has reached the end. And
    if a log has lost records, the offset is repaired only when a worker fetches. But the queue cannot have had records
    that were written after its stored leader epoch.
    """
    if reader.type != SHARE:
        return reader
    positions = {
        key: each for key, each in start_offsets(client, reader.id).items() if key in ends and each is not None
    }
    epoch_ends = find_epoch_ends(client, {key: max(each.leader_epoch, 0) for key, each in positions.items()})

    def correct(key: TopicPartition, earlier: int | None) -> int | None:
        if earlier is None or key not in ends or earlier > ends[key]:
            return earlier
        if key not in epoch_ends:
            return None
        offset = min(earlier, positions[key].offset)
        return min(max(offset, stable[key]) if positions[key].lag == 0 else offset, epoch_ends[key])

    return reader._replace(offsets={key: correct(key, each) for key, each in reader.offsets.items()})


def _find_needed(client: Client, queue: str, starts: Offsets) -> Offsets | ClientError:
    """Returns each partition's first record whose dead letter has no copy of it, and has not been replayed."""
    first: Offsets = {}
    try:
        if leaders(client, topics_of_groups(client, [queue]).values()):
            for letter in DeadLetterQueue(client, queue).unfinished():
                source, offset = letter.source, letter.source_offset
                if not letter.has_copy and source in starts and offset >= starts[source]:
                    first[source] = min(offset, first.get(source, offset))
    except ClientError as error:
        return error
    return first
