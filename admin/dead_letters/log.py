"""Reads the pending letters of a dead letter topic."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Iterator

from admin.dead_letters.progress import ReplayProgress
from admin.dead_letters.reading import READ_TIMEOUT_S, log_ranges
from client.client import Client
from client.errors import ClientError
from client.range_reader import RangePart, RangeReader
from client.reader import FetchConfig
from protocol.ids import TopicPartition
from protocol.records.batch import iter_batches
from protocol.records.record import Record


class DeadLetterLog[L](ABC):
    """The committed records of a dead letter topic, as letters of the type `L`. Its methods raise ClientError."""

    def __init__(self, client: Client, topic: str, group: str = "") -> None:
        self.client, self.topic, self.group = client, topic, group
        self.offsets = log_ranges(client, topic, is_committed=True)
        """The offset range of each partition of the dead letter topic, read once when this object is created.

        If a replayed record fails again, its new dead letter is beyond this range. So this object never replays a
        record twice.
        """
        if not self.offsets:
            of_group = f" of group {group}" if group else ""
            raise ClientError(f"The dead letter topic {topic}{of_group} does not exist")
        self.progress = ReplayProgress(client, topic, self.offsets, group)
        self.done = self.progress.done

    @abstractmethod
    def parse(self, partition: TopicPartition, record: Record) -> L | None:
        """Returns the record as a letter, or None if it is never to be replayed."""

    def unfinished(self) -> Iterator[L]:
        """Yields the dead letters that have not been replayed, ordered by partition and offset."""
        config = FetchConfig(max_wait_ms=0, is_committed=True)
        for partition in self.offsets:
            with RangeReader(self.client, config, READ_TIMEOUT_S) as reader:
                yield from self._read_partition(reader, partition)

    def _read_partition(self, reader: RangeReader, partition: TopicPartition) -> Iterator[L]:
        offsets, done = self.offsets[partition], self.done[partition]
        after_letter = done.first_missing(offsets.start)
        for part in reader.read({partition: range(after_letter, offsets.stop)}):
            self._note_batches(part)
            for record in part.records():
                letter = None if record.offset in done else self.parse(partition, record)
                if letter is not None:
                    # Offsets without a letter count as done, so that the stored ranges stay few.
                    if after_letter < record.offset:
                        done.add(after_letter, record.offset)
                    after_letter = record.offset + 1
                    yield letter
            next_offset = done.first_missing(part.offsets.stop)
            if next_offset < offsets.stop:
                reader.skip_to(partition, next_offset)
            else:
                reader.drop(partition)

    def _note_batches(self, part: RangePart) -> None:
        for batch in iter_batches(part.fetched.data, partial_tail=True):
            if batch.base_offset < part.offsets.stop:
                self.progress.note_batch(part.partition, batch)
