"""Compares the committed records of a partition at the source with those of its copy. No I/O.

In a compacted log, a record may exist on one side only, because the other side has removed it. That is right only if a
later record has the same key, so such keys are remembered until that record appears. A key that remains was deleted by
a tombstone that one side has never seen.
"""

from __future__ import annotations

from collections.abc import Iterator
from enum import Enum
from hashlib import blake2b
from typing import Final, NamedTuple

from protocol.ids import TopicPartition
from protocol.records.batch import iter_batches
from protocol.records.fetched import Fetched, batches_of, next_offset
from protocol.records.record import Record

_FIELDS: Final = ("timestamp", "key", "value", "headers")


class Side(Enum):
    SOURCE = "the source"
    COPY = "the copy"


class Difference(NamedTuple):
    partition: TopicPartition
    text: str
    is_missed_deletion: bool = False
    """Whether the source has deleted a key, and removed the tombstone before it was copied."""

    def __str__(self) -> str:
        return f"{self.partition}: {self.text}"


class Comparison:
    """Compares the offsets from `start` to `end` of one partition, and stops at the first difference."""

    def __init__(
        self, partition: TopicPartition, start: int, end: int, compacted: frozenset[Side], *, follows_keys: bool
    ) -> None:
        """`compacted` has the sides that may have removed records.

        Without `follows_keys`, any record may be missing on such a side. That is enough to tell two logs apart.
        """
        self.partition, self.position, self.end = partition, start, end
        self.records_count = 0
        self.difference: Difference | None = None
        self.is_uncertain = False
        """Whether a key may have been deleted beyond `end`, where compaction has left no evidence."""
        self._start, self._compacted, self._follows_keys = start, compacted, follows_keys
        self._unexplained: dict[Side, dict[int, int]] = {Side.SOURCE: {}, Side.COPY: {}}
        """For each side, the offsets of the records that it lacks, by the hash of their key."""
        self._with_later_gaps: set[Side] = set()
        self._hash_mask = self._hash_bits = 0
        """Only the keys with `hash & mask == bits` are followed."""

    @property
    def is_done(self) -> bool:
        return self.position >= self.end or self.difference is not None

    @property
    def keys_count(self) -> int:
        return sum(map(len, self._unexplained.values()))

    @property
    def is_repetition(self) -> bool:
        """Whether this comparison comes from `split`, so that another one has counted the same records."""
        return self._hash_bits != 0

    def needs_later_records(self, side: Side) -> bool:
        return self.difference is None and bool(self._unexplained[side])

    def compare(self, source: Fetched, copy: Fetched) -> None:
        """Advances as far as both fetches reach. Neither may begin after `position`. Raises DecodeError."""
        end = min(next_offset(source), next_offset(copy), self.end)
        originals, copies = read_records(source, self.position, end), read_records(copy, self.position, end)
        original, copied = next(originals, None), next(copies, None)
        while self.difference is None and (original or copied):
            if original is not None and copied is not None and original.offset == copied.offset:
                self._compare_pair(original, copied)
                original, copied = next(originals, None), next(copies, None)
            elif original is not None and (copied is None or original.offset < copied.offset):
                self._note_missing(original, Side.COPY)
                original = next(originals, None)
            elif copied is not None:
                self._note_missing(copied, Side.SOURCE)
                copied = next(copies, None)
        self.position = end

    def skip_to(self, offset: int) -> None:
        """Continues at `offset`, because retention has deleted everything before it on one side."""
        self.position = offset
        for keys in self._unexplained.values():
            keys.clear()

    def add_later(self, side: Side, fetched: Fetched) -> None:
        """Takes in the next records that one side has beyond `end`, which may have replaced those that it lacks."""
        expected = fetched.start
        for batch in iter_batches(fetched.data, partial_tail=True):
            if batch.base_offset > expected or batch.records_count <= batch.last_offset_delta:
                self._with_later_gaps.add(side)
            expected = batch.next_offset
        for record in read_records(fetched, fetched.start, expected):
            self._explain(record)

    def conclude(self) -> None:
        """Judges the keys that no later record has explained."""
        for side, keys in self._unexplained.items():
            if keys and side in self._with_later_gaps:
                self.is_uncertain = True
            elif keys and self.difference is None:
                text = (
                    f"{side.value} lacks the record at offset {min(keys.values())}, and has no later one with its key"
                )
                self.difference = Difference(self.partition, text, is_missed_deletion=side is Side.SOURCE)
            keys.clear()

    def split(self) -> Comparison:
        """Stops following half of the keys, to save memory. Returns a new comparison for that half."""
        bit = self._hash_mask + 1
        other = Comparison(self.partition, self._start, self.end, self._compacted, follows_keys=True)
        other._hash_mask = self._hash_mask = self._hash_mask | bit
        other._hash_bits = self._hash_bits | bit
        for side, keys in self._unexplained.items():
            self._unexplained[side] = {key: offset for key, offset in keys.items() if not key & bit}
        return other

    def _compare_pair(self, original: Record, copied: Record) -> None:
        self.records_count += 1
        original.sequence = copied.sequence
        if original != copied:
            names = [name for name in _FIELDS if getattr(original, name) != getattr(copied, name)]
            text = f"the records at offset {original.offset} differ in {' and '.join(names)}"
            self.difference = Difference(self.partition, text)
        self._explain(original)

    def _note_missing(self, record: Record, side: Side) -> None:
        if side not in self._compacted:
            self.difference = Difference(self.partition, f"{side.value} lacks the record at offset {record.offset}")
            return
        self._explain(record)
        # Compaction also removes expired tombstones, and records without a key.
        if self._follows_keys and record.key is not None and record.value is not None:
            key = _hash(record.key)
            if key & self._hash_mask == self._hash_bits:
                self._unexplained[side][key] = record.offset

    def _explain(self, record: Record) -> None:
        for keys in self._unexplained.values():
            if keys and record.key is not None:
                keys.pop(_hash(record.key), None)


def read_records(fetched: Fetched, start: int, end: int) -> Iterator[Record]:
    for batch in batches_of(fetched):
        if batch.base_offset >= end:
            return
        if batch.next_offset > start:
            yield from (each for each in batch.records() if start <= each.offset < end)


def _hash(key: bytes) -> int:
    return int.from_bytes(blake2b(key, digest_size=11).digest())
