"""Searches offset ranges of a log for the first offset at which two replicas have different records.

Each of the two brokers reads the same offset range from its replica, and computes a digest. If the digests differ, the
search halves the range and compares each half. A small range is compared record by record.

This module does no I/O: `exchange.py` does the reading.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final, NamedTuple

from broker.repair.comparison.messages import TEMPORARY_OMISSIONS, Bounds, Omission, QueryKind, Result, TryLater
from broker.repair.comparison.rules import Proof, find_proof
from storage.damage.range_reader import RangeDigest, RangeRecords, UnreadableRange

SMALL_RANGE_BYTES: Final = 16 << 10
MISMATCHES_MAX: Final = 512
"""The maximum number of digest mismatches while searching two replicas for a differing record. Beyond it, the search
gives up. Replicas that were compacted differently have mismatches everywhere, and those mismatches prove nothing."""
FIRST_STEP_BACK: Final = 64


class Read(NamedTuple):
    kind: QueryKind
    start_offset: int
    end_offset: int


class Search:
    def __init__(self, ranges: Iterable[range], *, goes_back: bool = False, max_bytes: int | None = None) -> None:
        """Creates a search of the offset `ranges` for a record that differs between two replicas.

        With `goes_back`, finding a differing record makes the search continue backwards, to find where the difference
        begins. The search stops early once `max_bytes` of batches have been found equal.
        """
        ordered = sorted(ranges, key=lambda each: each.start, reverse=True)
        self._reads = [Read(QueryKind.DIGEST, each.start, each.stop) for each in ordered if each]
        """The reads still to do, as a stack with the lowest offsets on top."""
        self._step_back = FIRST_STEP_BACK if goes_back else 0
        self._max_bytes = max_bytes
        self._mismatches = 0
        self.equal_bytes = 0
        self.omissions: set[Omission] = set()
        self.proof: Proof | None = None
        self._resume_offset: int | None = None
        """The offset at which a later search must continue. It is set only if `max_bytes` or a temporary failure has
        stopped this search early."""

    @property
    def next_read(self) -> Read | None:
        return self._reads[-1] if self._reads else None

    def find_next_offset(self, wanted: range, searched_end: int) -> int | None:
        """Returns the offset at which the next search must start, or None if all offsets in `wanted` are done.

        `wanted` is the whole offset range in which two replicas must be compared. The comparison may take several
        searches. The current search was asked to cover only the offsets below `searched_end`.

        The next search normally starts where the current search stopped. But if a differing record was found, the next
        search starts at that record.
        """
        if self.proof is not None:
            return self.proof.offset
        offset = max(wanted.start, searched_end if self._resume_offset is None else self._resume_offset)
        return offset if offset < wanted.stop else None

    def give_up(self, reason: Omission) -> None:
        if reason in TEMPORARY_OMISSIONS:
            self._postpone()
        self._reads.clear()
        self.omissions.add(reason)

    def _postpone(self) -> None:
        self._resume_offset = self._reads[-1].start_offset if self._reads else None
        self._reads.clear()

    def take(self, own: Result, other: Result) -> None:
        """Advances the search for a record that differs between two replicas.

        `own` and `other` are the results of executing `next_read` on this broker and on the other broker. Either read
        may have stopped before the end of the requested range. The caller must ensure that `own` does not extend beyond
        the end of `other`.
        """
        if isinstance(own, TryLater) or isinstance(other, TryLater):
            return
        read = self._reads.pop()
        if isinstance(own, RangeDigest) and isinstance(other, RangeDigest):
            self._continue_at(read, own.end_offset)
            self._compare_digests(own, other)
        elif isinstance(own, RangeRecords) and isinstance(other, RangeRecords):
            self._continue_at(read, own.end_offset)
            self._compare_records(own, other)
        else:
            self._skip(read, own if isinstance(other, RangeDigest | RangeRecords) else other)
        if self._mismatches > MISMATCHES_MAX:
            self.give_up(Omission.COMPACTED)
        elif self._max_bytes is not None and self.equal_bytes >= self._max_bytes and self._reads:
            self._postpone()

    def _continue_at(self, read: Read, offset: int) -> None:
        if read.start_offset < offset < read.end_offset:
            self._reads.append(read._replace(start_offset=offset))

    def _skip(self, read: Read, result: Result) -> None:
        if isinstance(result, UnreadableRange):
            self.omissions.add(Omission.DAMAGED)
            self._continue_at(read, result.end_offset)
        elif isinstance(result, Bounds) and read.start_offset < result.start_offset:
            self.omissions.add(Omission.DELETED)
            self._continue_at(read, result.start_offset)
        else:
            self._reads.append(read)
            self.give_up(Omission.NOT_IN_SYNC)

    def _compare_digests(self, own: RangeDigest, other: RangeDigest) -> None:
        start, end = own.start_offset, own.end_offset
        if end < other.end_offset:
            self._reads.append(Read(QueryKind.DIGEST, start, end))
        elif own.sum == other.sum:
            self.equal_bytes += own.size
        elif max(own.size, other.size) <= SMALL_RANGE_BYTES or end - start == 1:
            self._reads.append(Read(QueryKind.RECORDS, min(own.first_offset, other.first_offset), end))
        else:
            self._mismatches += 1
            middle = (start + end) // 2
            self._reads += [Read(QueryKind.DIGEST, middle, end), Read(QueryKind.DIGEST, start, middle)]

    def _compare_records(self, own: RangeRecords, other: RangeRecords) -> None:
        proof = find_proof(own.records, other.records)
        if proof is None:
            self._mismatches += 1
            self.omissions.add(Omission.COMPACTED)
            return
        self.proof = proof
        self._mismatches = 0
        self.give_up(Omission.DIFFERENT)
        if self._step_back and proof.offset:
            self._reads.append(Read(QueryKind.DIGEST, max(proof.offset - self._step_back, 0), proof.offset))
            self._step_back *= 2
