"""Verifies the offset index and the time index against the batches.

Both indexes are sparse, so any subset of entries is a valid index. But each entry must be correct, or a lookup that
starts at the entry skips records. An entry written by Kafka may cover several batches that were appended together: it
has the position of the first batch and the offset of the last batch.
"""

from __future__ import annotations

from typing import Final

from protocol.records.batch import RecordBatch
from protocol.records.record import NO_TIMESTAMP
from storage import offset_index, time_index
from storage.offset_index import OffsetIndex
from storage.time_index import TimeIndex

_NEVER: Final = 2**63


class WrongEntries:
    """The incorrect entries of one offset index or time index. Only the first is reported in detail; the rest are
    counted."""

    def __init__(self, entry_bytes: int) -> None:
        self.count = 0
        self.position = 0
        """The byte position of the first wrong entry in the index file."""
        self.offset = 0
        self.problem = ""
        self._entry_bytes = entry_bytes

    def add(self, slot: int, offset: int, problem: str) -> None:
        self.count += 1
        if self.count == 1:
            self.position, self.offset, self.problem = slot * self._entry_bytes, offset, problem

    def __str__(self) -> str:
        others = f", and {self.count - 1} more entries are wrong" if self.count > 1 else ""
        return self.problem + others


class OffsetIndexCheck:
    """Checks an offset index against its segment's batches. The caller adds the batches in order."""

    def __init__(self, index: OffsetIndex) -> None:
        self.wrong = WrongEntries(offset_index.ENTRY_BYTES)
        self.due = 0
        """The position in the segment file that the next index entry points to. Batches before that position need not
        be passed to `add`.
        """
        self._index = index
        self._slot = 0
        self._awaited: int | None = None
        """The offset in the current index entry. It is None unless the check is looking for the batch that ends
        there."""
        self._next()

    def _next(self) -> None:
        positions = self._index.positions
        self.due = positions[self._slot] if self._slot < len(positions) else _NEVER

    def add(self, batch: RecordBatch) -> None:
        self._pass_over(batch.position, "no batch begins at position")
        if self.due == batch.position or self._awaited is not None:
            if self.due == batch.position:
                self._give_up()
                self._awaited = self._index.base_offset + self._index.relative_offsets[self._slot]
                self._slot += 1
            last_offset = batch.last_offset
            if self._awaited is not None and last_offset > self._awaited:
                self._give_up()
            elif last_offset == self._awaited:
                self._awaited = None
        if self._awaited is None:
            self._next()
        else:
            self.due = batch.position + 1  # The next batch may be the awaited one.

    def _pass_over(self, position: int, problem: str) -> None:
        """Marks as wrong all remaining index entries that point to a place before `position` in the segment file."""
        index = self._index
        while self._slot < len(index.positions) and index.positions[self._slot] < position:
            offset = index.base_offset + index.relative_offsets[self._slot]
            self.wrong.add(self._slot, offset, f"{problem} {index.positions[self._slot]}")
            self._slot += 1
        self._next()

    def _give_up(self) -> None:
        if self._awaited is not None:
            slot = self._slot - 1
            where = f"position {self._index.positions[slot]}"
            self.wrong.add(slot, self._awaited, f"the batch at {where} does not end with offset {self._awaited}")
            self._awaited = None

    def skip(self, end: int) -> None:
        """Skips the index entries that point into a damaged byte range of the segment, because they cannot be verified.
        The range ends at `end`.
        """
        positions = self._index.positions
        self._awaited = None
        while self._slot < len(positions) and positions[self._slot] < end:
            self._slot += 1
        self._next()

    def finish(self) -> None:
        self._give_up()
        self._pass_over(_NEVER, "the segment ends before position")


class TimeIndexCheck:
    """Checks a time index against its segment's batches. The caller adds the batches in order.

    The caller must stop adding batches at the first damaged one. That batch may have had the largest timestamp, so
    later entries cannot be verified.
    """

    def __init__(self, index: TimeIndex) -> None:
        self.wrong = WrongEntries(time_index.ENTRY_BYTES)
        self._index = index
        self.is_old = False
        """Whether the index is correct but out of date: it lacks an entry for the segment's largest timestamp."""
        self.is_torn = False
        """Whether the start of the time index was probably never written to disk.

        Unwritten bytes read as zeros, and so look like an index entry with the timestamp 0. In a correct index, the
        first entry's timestamp is at least the `max_timestamp` of the segment's first batch. This flag is set if the
        entry's timestamp is lower.
        """
        self._slot = 0
        self._newest = NO_TIMESTAMP

    def add(self, batch: RecordBatch) -> None:
        if batch.max_timestamp > self._newest:
            self._newest = batch.max_timestamp
        index = self._index
        if batch.position == 0 and len(index):
            self.is_torn = index.timestamps[0] < batch.max_timestamp
        while self._slot < len(index) and index.base_offset + index.relative_offsets[self._slot] <= batch.last_offset:
            timestamp = index.timestamps[self._slot]
            offset = index.base_offset + index.relative_offsets[self._slot]
            if offset < batch.base_offset:
                self.wrong.add(self._slot, offset, f"there is no batch with offset {offset}")
            elif not timestamp == batch.max_timestamp == self._newest:
                problem = (
                    f"timestamp {timestamp} is given for offset {offset}, up to which {self._newest} is the newest"
                )
                self.wrong.add(self._slot, offset, problem)
            self._slot += 1

    def finish(self) -> None:
        index = self._index
        for slot in range(self._slot, len(index)):
            offset = index.base_offset + index.relative_offsets[slot]
            self.wrong.add(slot, offset, f"the segment ends before offset {offset}")
        if not self.wrong.count and index.last_entry[0] < self._newest:
            # Retention uses the last entry.
            self.is_old = True
            problem = f"the newest timestamp of the segment, {self._newest}, is missing"
            self.wrong.add(len(index), index.last_entry[1], problem)
