"""Merges another replica's batches into a compacted log that has holes. All of this blocks on the disk.

Each replica compacts on its own, so filling only the hole could bring a deleted key back:

    a later tombstone is gone here, and the source still has the value    all its later batches are added too
    the hole had a tombstone or marker that is gone at the source         batches before it that are gone there go too

The second rule is the only one that removes intact batches, and a source that has accepted a loss looks the same. So it
applies only if compaction here had not reached the hole, or to the offsets of a transaction that is open there.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from protocol.records.batch import RecordBatch
from storage.damage.holes import Defect
from storage.damage.segment_copy import SegmentCopy
from storage.log import Log
from storage.segment import Segment


def find_dependent_offsets(log: Log, holes: Sequence[Defect]) -> range:
    """Returns the offsets whose batches may need a tombstone or marker from these holes.

    Until compaction has passed a hole, any earlier record may have its tombstone there. Afterwards, only the
    transactions that are open at a hole depend on it."""
    end_offset = holes[-1].end_offset if holes else 0
    if end_offset > (log.first_dirty_offset or 0):
        return range(end_offset)
    start_offset = end_offset
    open_transactions = dict[int, int]()
    ahead = list(holes)
    for batch in (batch for each in log.segments if each.base_offset < end_offset for batch in each.intact_batches(0)):
        while ahead and ahead[0].end_offset <= batch.base_offset:
            start_offset = min((start_offset, *open_transactions.values()))
            del ahead[0]
        if not ahead:
            break
        if batch.is_control:
            open_transactions.pop(batch.producer_id, None)
        elif batch.is_transactional:
            open_transactions.setdefault(batch.producer_id, batch.base_offset)
    return range(min((start_offset, *open_transactions.values())), end_offset)


class SegmentMerge:
    def __init__(self, old: Segment, copy: SegmentCopy, dependent: range, clean_end: int) -> None:
        """Below `clean_end`, no local batch needs a local tombstone any more."""
        self._holes = old.holes
        self._copy = copy
        self._dependent = dependent
        self._source_decides_below = max(clean_end, dependent.stop)
        self._batches = old.intact_batches(0)
        self._next = next(self._batches, None)
        self._next_offset = 0

    def add(self, found: Sequence[RecordBatch] | range) -> None:
        """Takes the source's next batches, or offsets that it cannot read."""
        copy = self._copy
        if not isinstance(found, range):
            return copy.append_batches(self._merge(found))
        self.finish(found.start)
        for hole in self._holes:
            if left := range(max(hole.start_offset, found.start), min(hole.end_offset, found.stop)):
                copy.append_batches(self._take_local(left.start, range(0)))
                copy.keep_part(hole, left)
        copy.append_batches(self._take_local(found.stop, range(0)))

    def finish(self, end_offset: int) -> None:
        """Copies the remaining local batches below this offset, of which the source has none."""
        self._copy.append_batches(self._take_local(end_offset, self._dependent))

    def _take_local(self, end_offset: int, removed: range) -> Iterator[RecordBatch]:
        """Yields the next local batches below `end_offset`, except the data batches in `removed`."""
        while (batch := self._next) is not None and batch.base_offset < end_offset:
            self._next = next(self._batches, None)
            if batch.is_control or batch.base_offset not in removed:
                self._next_offset = batch.next_offset
                yield batch

    def _merge(self, batches: Sequence[RecordBatch]) -> Iterator[RecordBatch]:
        for batch in batches:
            yield from self._take_local(batch.base_offset, self._dependent)
            local = self._next
            if local is not None and local.base_offset < batch.next_offset:
                if not self._replaces(batch, local):
                    yield from self._take_local(batch.next_offset, range(0))
                    continue
                self._next = next(self._batches, None)
            if batch.base_offset >= self._next_offset:
                yield batch

    def _replaces(self, batch: RecordBatch, local: RecordBatch) -> bool:
        """Whether the source's batch takes the place of the local one that it overlaps."""
        # Compaction keeps a batch's offsets and epoch. The empty batch that stands for an accepted loss has no epoch.
        if len({(each.base_offset, each.next_offset, each.partition_leader_epoch) for each in (batch, local)}) > 1:
            return False
        is_decided = batch.base_offset < self._source_decides_below and not batch.is_control
        return is_decided or batch.records_count > local.records_count
