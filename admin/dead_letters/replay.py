"""Sends dead letters back to their source topics, with at-least-once delivery.

A replayed record is a new record in the source partition. It has the original key, value and headers, and the current
time as its timestamp. The progress is saved after each chunk of dead letters. So a dead letter is sent twice only if a
run is interrupted, or if two runs overlap.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections import OrderedDict, defaultdict
from collections.abc import Collection, Hashable, Iterator, Sequence
from contextlib import suppress
from enum import Enum
from typing import Final, NamedTuple, Protocol, override

from admin.dead_letters.letters import DeadLetter, DeadLetterQueue
from admin.dead_letters.log import DeadLetterLog
from admin.dead_letters.reading import log_ranges, read_records
from client.any_group import find_group, positions_of
from client.client import Client
from client.configs import TOPIC, Resource, describe_configs
from client.errors import ClientError, RefusedError
from client.groups import Listing, list_all_groups
from client.producer import NewRecord, Producer
from config.dead_letters import original_headers
from protocol.errors import ErrorCode
from protocol.ids import TopicPartition
from protocol.records.record import Record

CHUNK_RECORDS: Final = 200
CHUNK_BYTES: Final = 8 << 20
REMEMBERED_MAX: Final = 10_000
"""A duplicate of a dead letter is recognized if at most this many others were sent in between."""
CLOCK_SKEW_MS: Final = 3_600_000
"""How far a producer's clock may be ahead of the broker's, by default (message.timestamp.after.max.ms)."""


class Origin(Enum):
    ORIGINAL = "original"
    COPY = "copy"
    """The replay uses the key, value and headers that were copied into the dead letter."""
    DUPLICATE = "duplicate"
    """The dead letter is a duplicate of an earlier one, and is not replayed.

    Brokers and frameworks write dead letters at least once, so duplicates can occur.
    """


class Letter(Protocol):
    @property
    def partition(self) -> TopicPartition: ...
    @property
    def record(self) -> Record: ...
    @property
    def source(self) -> TopicPartition | None: ...


class ReplayResult[L](NamedTuple):
    letter: L
    origin: Origin | None
    error: str | None = None
    """If the dead letter was not replayed because of an error, the reason."""


class Resend(NamedTuple):
    """The record that a replay writes for a dead letter."""

    topic: str
    record: NewRecord
    origin: Origin
    identity: Hashable
    """Equal for the dead letters of the same original record."""


class TimeRange(NamedTuple):
    """The time range in which the selected dead letters were written. `until_ms` is exclusive."""

    since_ms: int | None = None
    until_ms: int | None = None

    def has(self, timestamp_ms: int) -> bool:
        is_early = self.since_ms is not None and timestamp_ms < self.since_ms
        return not is_early and (self.until_ms is None or timestamp_ms < self.until_ms)


ANY_TIME: Final = TimeRange()


class BaseReplay[L: Letter](ABC):
    """Sends the selected letters of a dead letter topic, and saves the progress. Subclasses choose what is sent."""

    def __init__(self, log: DeadLetterLog[L], times: TimeRange, *, is_dry_run: bool) -> None:
        self._log = log
        self._client = log.client
        self._times = times
        self._is_dry_run = is_dry_run
        self._producer = Producer(compresses_oversized=True)
        self._has_saved = False
        self._topics: dict[str, dict[TopicPartition, range]] = {}
        self._sent: OrderedDict[Hashable, None] = OrderedDict()

    @abstractmethod
    def _is_selected(self, letter: L) -> bool: ...

    @abstractmethod
    def _prepare(self, letters: Sequence[L]) -> list[Resend | str]:
        """Returns what to send for each of the letters, which have the same source, or why nothing can be sent."""

    def pending(self) -> Iterator[L]:
        """Yields the selected dead letters that have not been replayed yet."""
        for letter in self._log.unfinished():
            if self._times.has(letter.record.timestamp) and self._is_selected(letter):
                yield letter

    def run(self) -> Iterator[ReplayResult[L]]:
        """Replays the pending dead letters, and yields a result for each.

        Raises ClientError if a topic cannot be read, or the progress cannot be saved.
        """
        for letters in _chunks(self.pending()):
            by_source: defaultdict[TopicPartition | None, list[L]] = defaultdict(list)
            for letter in letters:
                by_source[letter.source].append(letter)
            by_topic: defaultdict[str, list[tuple[L, Resend]]] = defaultdict(list)
            for of_source in by_source.values():
                for letter, prepared in zip(of_source, self._prepare(of_source), strict=True):
                    if isinstance(prepared, Resend):
                        by_topic[prepared.topic].append((letter, prepared))
                    else:
                        yield ReplayResult(letter, None, prepared)
            for topic, of_topic in by_topic.items():
                yield from self._send_and_save(letters[0].partition, topic, of_topic)

    def _send_and_save(
        self, partition: TopicPartition, topic: str, letters: Sequence[tuple[L, Resend]]
    ) -> list[ReplayResult[L]]:
        if self._is_dry_run:
            return self._send(topic, letters)
        if not self._has_saved:  # A missing ACL must show before anything is sent.
            self._log.progress.save(partition, [letter.record.offset for letter, _ in letters])
            self._has_saved = True
        results = self._send(topic, letters)
        sent = [each.letter.record.offset for each in results if each.error is None]
        for offset in sent:
            self._log.done[partition].add(offset, offset + 1)
        if sent:
            self._log.progress.save(partition, sent)
        return results

    def _send(self, topic: str, letters: Sequence[tuple[L, Resend]]) -> list[ReplayResult[L]]:
        new = {resend.identity: resend.record for _, resend in letters if resend.identity not in self._sent}
        errors = {}
        if new and not self._is_dry_run:
            outcomes = zip(new, self._producer.write(self._client, topic, list(new.values())), strict=True)
            errors = {identity: str(outcome) for identity, outcome in outcomes if isinstance(outcome, ClientError)}
        results = []
        for letter, resend in letters:
            if resend.identity in errors:
                results.append(ReplayResult(letter, resend.origin, errors[resend.identity]))
            elif resend.identity in self._sent:
                results.append(ReplayResult(letter, Origin.DUPLICATE))
            else:
                results.append(ReplayResult(letter, resend.origin))
                self._sent[resend.identity] = None
        while len(self._sent) > REMEMBERED_MAX:
            self._sent.popitem(last=False)
        return results

    def _offsets_of(self, topic: str) -> dict[TopicPartition, range]:
        """Returns the offsets in a topic's partitions, as of the first call. They are empty for a missing topic."""
        if topic not in self._topics:
            self._topics[topic] = log_ranges(self._client, topic)
        return self._topics[topic]

    def _read_originals(self, source: TopicPartition, offsets: Collection[int]) -> dict[int, Record]:
        in_log = self._offsets_of(source.topic)[source]
        wanted = sorted(offset for offset in offsets if offset in in_log)
        return {record.offset: record for record in read_records(self._client, source, wanted)}


class Replay(BaseReplay[DeadLetter]):
    """The replay of a share group's dead letters."""

    def __init__(
        self,
        queue: DeadLetterQueue,
        times: TimeRange = ANY_TIME,
        *,
        is_dry_run: bool = False,
        chosen: Collection[tuple[int, int]] | None = None,
    ) -> None:
        """Prepares the replay of the dead letters written within `times`.

        `chosen` limits the replay to these (partition, offset) pairs of the dead letter topic. None means no such
        limit.
        """
        self._chosen = chosen
        super().__init__(queue, times, is_dry_run=is_dry_run)

    @override
    def _is_selected(self, letter: DeadLetter) -> bool:
        return self._chosen is None or (letter.partition.partition, letter.record.offset) in self._chosen

    @override
    def _prepare(self, letters: Sequence[DeadLetter]) -> list[Resend | str]:
        source = letters[0].source
        if source not in self._offsets_of(source.topic):
            return [f"{source} does not exist" for _ in letters]
        originals = self._read_originals(source, {each.source_offset for each in letters})
        prepared: list[Resend | str] = []
        for letter in letters:
            origin, record = _choose(letter, originals.get(letter.source_offset))
            if origin is None or record is None:
                why = f" ({letter.value_missing.rstrip('.').lower()})" if letter.value_missing else ""
                prepared.append(f"the original is gone, and the letter has no copy{why}")
            else:
                identity = (source, letter.source_offset, hash((letter.record.key, letter.record.value)))
                prepared.append(Resend(source.topic, record, origin, identity))
        return prepared


def _choose(letter: DeadLetter, original: Record | None) -> tuple[Origin | None, NewRecord | None]:
    """Chooses the record to replay for a dead letter: the original in the source topic, or the dead letter's copy.

    Returns (which of the two was chosen, the record), or (None, None) if neither is usable.

    `original` is whatever the source partition now has at the offset of the failed record. If the log was truncated or
    the topic recreated, that is an unrelated record. So `original` must pass a check:

    - If the dead letter has a copy, `original` must have the same key and value.
    - Otherwise, `original` must not be newer than the dead letter, apart from clock skew.

    The copy is used only if `original` is missing or fails the check.
    """
    copy, partition = letter.record, letter.source.partition
    if original is not None:
        is_same = (original.key, original.value) == (copy.key, copy.value)
        if is_same if letter.has_copy else original.timestamp <= copy.timestamp + CLOCK_SKEW_MS:
            return Origin.ORIGINAL, NewRecord(original.key, original.value, partition, original.headers)
    if not letter.has_copy:
        return None, None
    return Origin.COPY, NewRecord(copy.key, copy.value, partition, original_headers(copy.headers))


def _chunks[L: Letter](letters: Iterator[L]) -> Iterator[list[L]]:
    """Splits dead letters into chunks of limited size, each from a single partition."""
    chunk: list[L] = []
    size = 0
    for letter in letters:
        if chunk and (len(chunk) >= CHUNK_RECORDS or size >= CHUNK_BYTES or letter.partition != chunk[0].partition):
            yield chunk
            chunk, size = [], 0
        chunk.append(letter)
        size += len(letter.record.value or b"")
    if chunk:
        yield chunk


def find_originals(client: Client, letters: Sequence[DeadLetter]) -> Iterator[tuple[TopicPartition, Record]]:
    """Yields the original records of dead letters, if they are still in the log and the user may read them."""
    for topic in {each.source.topic for each in letters}:
        with suppress(RefusedError):
            for source, offsets in log_ranges(client, topic).items():
                wanted = {each.source_offset: each for each in letters if each.source == source}
                for record in read_records(client, source, sorted(filter(offsets.__contains__, wanted))):
                    if _choose(wanted[record.offset], record)[0] is Origin.ORIGINAL:
                        yield source, record


def describe_overwrites(client: Client, topics: Collection[str]) -> Iterator[str]:
    """Yields a warning for each topic that is or may be compacted, where a replay can overwrite a newer value."""
    effect = "a replayed record becomes the newest of its key, and may overwrite a newer value"
    for topic in sorted(topics):
        resource = Resource(TOPIC, topic)
        try:
            entries = describe_configs(client, [resource], keys=["cleanup.policy"])[resource]
        except RefusedError as error:
            if error.code != ErrorCode.UNKNOWN_TOPIC_OR_PARTITION:
                yield f"the settings of {topic} cannot be read. If it is compacted, {effect}"
            continue
        if any("compact" in (each.value or "") for each in entries):
            yield f"{topic} is compacted: {effect}"


class OtherReaders(NamedTuple):
    certain: list[str]
    possible: list[str]
    """The groups that are rebalancing, and so do not report their topics."""


def other_readers(client: Client, group: str, topics: Collection[str]) -> OtherReaders:
    """Returns the other groups that read any of the topics. Groups that the user may not describe are left out."""

    def is_reader(listing: Listing) -> bool | None:
        try:
            read = {each.topic for each in positions_of(client, listing.id, listing.type)}
            found = find_group(client, listing.id) if read.isdisjoint(topics) and listing.state != "Empty" else None
        except RefusedError as error:
            if error.code not in (ErrorCode.GROUP_AUTHORIZATION_FAILED, ErrorCode.GROUP_ID_NOT_FOUND):
                raise
            return False
        for member in () if found is None else found.members:
            read.update(member.topics)
        if not read.isdisjoint(topics):
            return True
        return None if found is not None and found.hides_topics else False

    answers = client.map_by_key(is_reader, [each for each in list_all_groups(client) if each.id != group])
    return OtherReaders(
        certain=[each.id for each, reads in answers.items() if reads],
        possible=[each.id for each, reads in answers.items() if reads is None],
    )
