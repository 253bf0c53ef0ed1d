"""Verifies a segment's batches, and checks the segment's three indexes against the batches. The verification only
reads, and works on any thread.

Ordinary batches take a fast path in C. The fast path stops before any unusual batch, which `BatchChain` and `_add` then
check in Python.
"""

from __future__ import annotations

from array import array
from collections import deque
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from itertools import chain
from typing import Final, Self

from protocol.errors import DecodeError
from protocol.native import native as _native
from protocol.records.batch import CURRENT_MAGIC, RecordBatch
from protocol.records.control import ControlRecordType, decode_control_key
from protocol.records.record import NO_TIMESTAMP
from storage.damage.batch_chain import CHUNK_BYTES, BatchChain
from storage.damage.digests import DigestBuilder
from storage.damage.holes import Defect, Evidence, Verdict
from storage.files import PositionalReader
from storage.leader_epochs import LeaderEpochs
from storage.offset_index import RELATIVE_OFFSET_MAX, OffsetIndex
from storage.time_index import TimeIndex
from storage.transaction_index import AbortedTransaction

DOUBTS_MAX: Final = 8
"""The maximum number of offset gaps and suspect leader epochs to report for one segment.

If a segment has more, none of them is reported. Damaged batches are unlikely to cause that many. More likely the log
was compacted, or the leader epoch checkpoint is wrong.
"""
_NEW_TRANSACTIONS: Final = array("q", bytes(16 * 64))
"""A zeroed array in which the C code reports the transactions that begin during one call."""
_NO_DIGESTS: Final = DigestBuilder(0, 0, 0)


class SegmentVerification:
    """Checks one segment file for damage, in a single pass.

    To have the indexes checked too, first call the `expect_` methods. Then call `run` or `steps`. The results are in
    the public attributes.
    """

    def __init__(
        self,
        file: PositionalReader,
        size: int,
        base_offset: int,
        end_offset: int | None,
        epochs: LeaderEpochs,
        *,
        is_compacted: bool = True,
    ) -> None:
        self._chain = BatchChain(file, size, base_offset, end_offset)
        self._base_offset = base_offset
        self._end_offset = end_offset
        self._epochs = epochs
        self._is_compacted = is_compacted
        self._offset_index = OffsetIndex(base_offset)
        self._time_index = TimeIndex(base_offset)
        self._offset_slot = self._time_slot = 0
        self._stored_aborted: dict[int, AbortedTransaction] = {}
        self._may_be_removed: Callable[[int], bool] = lambda offset: False
        self._digests = _NO_DIGESTS
        self.holes: list[Defect] = []
        self.doubts: list[Defect] = []
        """The offset ranges that may be damaged but may also be harmless. They have to be compared with other
        replicas.
        """
        self.max_timestamp = NO_TIMESTAMP
        self.last_epoch_start: RecordBatch | None = None
        """The first batch of the segment's latest leader epoch."""
        self.has_wrong_entries = False
        """Whether the offset index or the time index contradicts the batches.

        This value is reliable only if `holes` is empty, that is, if no records are damaged or missing. The same goes
        for `aborted` and `open_transactions`.
        """
        self.aborted: list[AbortedTransaction] = []
        self.open_transactions: dict[int, int] = {}
        """The first offset of each open transaction, by producer id."""

    def expect_indexes(self, offset_index: OffsetIndex, time_index: TimeIndex) -> None:
        self._offset_index = offset_index
        self._time_index = time_index

    def expect_transactions(
        self, open_at_start: dict[int, int], stored: Sequence[AbortedTransaction], may_be_removed: Callable[[int], bool]
    ) -> None:
        """Makes the verification also check the segment's transaction index. `stored` has the entries of that index.

        `open_at_start` has the first offset of each transaction that is open at the segment's start, by producer id.

        An index entry may point to a batch that no longer exists. For example, the entry says that a transaction starts
        at offset 10, but the transaction's first remaining batch is at 15. The verification then calls
        `may_be_removed(10)` to ask whether retention or compaction may have removed offset 10. If so, the entry counts
        as correct.
        """
        self.open_transactions = dict(open_at_start)
        self._stored_aborted = {each.last_offset: each for each in stored}
        self._may_be_removed = may_be_removed

    def collect_digests(self, digests: DigestBuilder) -> None:
        """Makes the verification add each valid batch to `digests`."""
        self._digests = digests

    @property
    def next_offset(self) -> int:
        return self._chain.next_offset

    def run(self) -> Self:
        deque(self.steps(), 0)
        return self

    def steps(self) -> Iterator[int]:
        """Runs the verification. It yields the number of newly read bytes, about once per megabyte."""
        batches = self._chain
        expected = self._base_offset
        reported = 0
        for found in batches.with_holes(epoch_at=self._epochs.epoch_for_offset):
            if isinstance(found, Defect):
                self._note(found)
                expected = found.end_offset
                continue
            if found.magic == CURRENT_MAGIC:  # A compressed message of an old format shows only its last offset.
                self._note(Defect(Evidence.GAP, expected, found.base_offset, found.position, found.position))
            self._add(found)
            self._digests.add(found)
            if _native is not None and found.magic == CURRENT_MAGIC:
                self._take_fast_path(found)
            expected = batches.next_offset
            if batches.position - reported >= CHUNK_BYTES // 2:
                yield batches.position - reported
                reported = batches.position
        self._note(Defect(Evidence.GAP, expected, self._end_offset or 0, batches.position, batches.position))
        if len(self.doubts) > DOUBTS_MAX:
            self.doubts = []
        self.has_wrong_entries |= self._offset_slot < len(self._offset_index) or self._time_slot < len(self._time_index)
        self.has_wrong_entries |= bool(self._offset_index) and self._offset_index.last_offset >= batches.next_offset
        yield batches.position - reported

    def _note(self, defect: Defect) -> None:
        """Records a suspect offset range.

        The range goes to `holes` if the damage is certain. It goes to `doubts` if it must be compared with other
        replicas. An offset gap in a compacted log is ignored.
        """
        if defect.verdict is Verdict.HOLE:
            self.holes.append(defect)
        elif defect.verdict is Verdict.COMPARE:
            is_expected = self._is_compacted and defect.evidence is Evidence.GAP
            if defect.start_offset < defect.end_offset and not is_expected and len(self.doubts) <= DOUBTS_MAX:
                self.doubts.append(defect)

    def _add(self, batch: RecordBatch) -> None:
        """Checks a valid batch against the leader epochs and the indexes, and tracks its transaction."""
        position = batch.position
        offsets = self._offset_index
        times = self._time_index
        if self._epochs.contradict(batch.base_offset, batch.partition_leader_epoch):
            self._note(
                Defect(Evidence.OTHER_EPOCH, batch.base_offset, batch.next_offset, position, position + batch.size)
            )
        if (start := self.last_epoch_start) is None or start.partition_leader_epoch != batch.partition_leader_epoch:
            self.last_epoch_start = batch
        self.max_timestamp = max(self.max_timestamp, batch.max_timestamp)
        first = batch.base_offset - self._base_offset
        last = batch.last_offset - self._base_offset
        # An entry by Apache Kafka may have the position of one batch, and the offset of a later one.
        while (slot := self._offset_slot) < len(offsets) and offsets.positions[slot] <= position:
            self.has_wrong_entries |= offsets.positions[slot] < position or offsets.relative_offsets[slot] < first
            self._offset_slot += 1
        while (slot := self._time_slot) < len(times) and times.relative_offsets[slot] <= last:
            self.has_wrong_entries |= times.timestamps[slot] != self.max_timestamp
            self._time_slot += 1
        if batch.is_control:
            with suppress(DecodeError):
                self._end_transaction(batch)
        elif batch.is_transactional:
            self.open_transactions.setdefault(batch.producer_id, batch.base_offset)

    def _end_transaction(self, marker: RecordBatch) -> None:
        """Ends the marker's transaction. For an abort, adds the entry that the transaction index should have."""
        first_offset = self.open_transactions.pop(marker.producer_id, None)
        if not any(decode_control_key(record.key) == ControlRecordType.ABORT for record in marker.records()):
            return
        offset = marker.last_offset
        stable_offset = min(self.open_transactions.values(), default=offset + 1)
        stored = self._stored_aborted.get(offset)
        if stored is not None and stored.producer_id == marker.producer_id:
            is_earlier = stored.first_offset < (offset if first_offset is None else first_offset)
            if is_earlier and self._may_be_removed(stored.first_offset):
                first_offset = stored.first_offset
            if stored.decided_up_to <= stable_offset:
                stable_offset = stored.last_stable_offset
        if first_offset is not None:
            self.aborted.append(AbortedTransaction(marker.producer_id, first_offset, offset, stable_offset))

    def _take_fast_path(self, last: RecordBatch) -> None:
        """Lets the C code verify the buffered batches after `last`, up to the first unusual batch."""
        batches = self._chain
        offsets = self._offset_index
        times = self._time_index
        end_offset = self._end_offset or self._base_offset + RELATIVE_OFFSET_MAX
        epoch_end = self._epochs.end_offset_for(last.partition_leader_epoch, end_offset).offset
        if epoch_end >= last.next_offset:
            end_offset = min(end_offset, epoch_end)
        if batches.next_offset >= end_offset:
            return
        table = array("q", chain.from_iterable(self.open_transactions.items())) + _NEW_TRANSACTIONS
        slots = self._offset_slot, self._time_slot, len(self.open_transactions)
        digests = self._digests
        progress = _native.verify_batches(
            batches.buffered,
            (batches.position, batches.next_offset, self.max_timestamp, *slots),
            (self._base_offset, end_offset, last.partition_leader_epoch, self._is_compacted),
            *(offsets.positions, offsets.relative_offsets, times.timestamps, times.relative_offsets, table),
            (digests.start_offset, digests.end_offset, digests.shift),
            digests.table,
        )
        batches.position, batches.next_offset, self.max_timestamp, self._offset_slot, self._time_slot, count = progress
        self.open_transactions = dict(zip(table[: 2 * count : 2], table[1 : 2 * count : 2], strict=True))
