"""Merges another replica's batches into a compacted log that has holes (damaged or missing offset ranges). This module
does blocking disk I/O.

The other replica is the *source*. Each replica compacts on its own schedule, so copying only the hole's offsets could
bring a deleted key back, in two ways:

1. The hole had a record with a value. A later tombstone deleted that record's key, and this log has already removed
   that tombstone. The source still has the record and the tombstone, and copying only the record would bring the key
   back. So the merge also adds the source's batches after the hole, which include the tombstone.
2. The hole had a tombstone or a transaction marker, and this log still has the earlier records to which it applied. The
   source has already compacted all of these away. Filling the hole then cannot bring the tombstone or marker back, and
   the earlier records would stay in effect. So the merge also removes the earlier batches that the source no longer
   has.

Removing intact batches is risky, because the source may have lost those batches instead of compacting them away. So the
merge removes batches only at the offsets that `find_dependent_offsets` returns.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from protocol.records.batch import RecordBatch
from storage.damage.holes import Defect
from storage.damage.other_records import check_same_records
from storage.damage.segment_copy import SegmentCopy
from storage.log import Log
from storage.segment import Segment


def find_dependent_offsets(log: Log, holes: Sequence[Defect]) -> range:
    """Returns the range of offsets that a lost tombstone or transaction marker may have applied to.

    `holes` are the log's damaged ranges. A hole may have held a tombstone that deleted earlier records, or a marker
    that aborted them.

    The range ends with the last hole. Its start depends on where the holes are:

    - A hole in the uncompacted part of the log may have held a tombstone for any earlier record. The range then starts
      at 0.
    - In the compacted part, tombstones have already taken effect, so only a lost marker matters. The range then starts
      with the earliest transaction that is open at a hole.
    """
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
    """Writes the repaired copy of a compacted segment, by merging its intact batches with the batches of another
    replica (the source).
    """

    def __init__(self, old: Segment, copy: SegmentCopy, dependent: range, clean_end: int) -> None:
        """Prepares the merge of one segment.

        `dependent` is the range of offsets that a lost tombstone or transaction marker may have applied to. In that
        range, the merge drops each local data batch that the source replica does not have.

        The local log is compacted up to the offset `clean_end`, so the tombstones below that offset have already taken
        effect.
        """
        self._holes = old.holes
        self._copy = copy
        self._dependent = dependent
        self._source_decides_below = max(clean_end, dependent.stop)
        self._batches = old.intact_batches(0)
        self._next = next(self._batches, None)
        self._next_offset = 0

    def add(self, found: Sequence[RecordBatch] | range) -> None:
        """Merges the next batches from the other replica into the repaired copy of the segment.

        If the other replica could not read the next batches, pass their offsets as a `range` instead. The local batches
        at those offsets are then kept, and any local damage there stays unrepaired.
        """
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
        """Copies the remaining local batches below `end_offset`.

        Call this when the source replica has no more batches below that offset.
        """
        self._copy.append_batches(self._take_local(end_offset, self._dependent))

    def _take_local(self, end_offset: int, removed: range) -> Iterator[RecordBatch]:
        """Yields the next local batches below `end_offset`, except for data batches whose base offset is in
        `removed`."""
        while (batch := self._next) is not None and batch.base_offset < end_offset:
            self._next = next(self._batches, None)
            if batch.is_control or batch.base_offset not in removed:
                self._next_offset = batch.next_offset
                yield batch

    def _merge(self, batches: Sequence[RecordBatch]) -> Iterator[RecordBatch]:
        """Yields the source replica's batches and the local batches in offset order. If a batch from the source
        overlaps a local batch, only one of the two is yielded.
        """
        for batch in batches:
            yield from self._take_local(batch.base_offset, self._dependent)
            local = self._next
            if local is not None and local.base_offset < batch.next_offset:
                if not self._replaces(batch, local):
                    yield from self._take_local(batch.next_offset, range(0))
                    continue
                check_same_records(local, [batch])
                self._next = next(self._batches, None)
            if batch.base_offset >= self._next_offset:
                yield batch

    def _replaces(self, batch: RecordBatch, local: RecordBatch) -> bool:
        """Whether `batch`, which comes from another replica, should replace the local batch that it overlaps."""
        # Compaction keeps a batch's offsets and epoch. The empty batch that stands for an accepted loss has no epoch.
        if len({(each.base_offset, each.next_offset, each.partition_leader_epoch) for each in (batch, local)}) > 1:
            return False
        is_decided = batch.base_offset < self._source_decides_below and not batch.is_control
        return is_decided or batch.records_count > local.records_count
