"""Verifies a log's producer snapshots and aborted transactions against its batches.

The check replays the batches as log recovery does. When it reaches the offset of a snapshot, it compares the replayed
producer state with the snapshot. If they match, the replay continues from the snapshot's state. That way, the check
holds no more producers in memory than the node did. A wrong snapshot is not adopted, so it causes only one finding.

Compaction and retention may have removed batches that a snapshot still reflects. So if the log has gaps, a difference
from the snapshot is reported only if removed batches cannot explain it.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import cast

from protocol.records.batch import RecordBatch
from protocol.records.record import NO_TIMESTAMP
from storage.files import Files, ReadableFiles
from storage.producer_entry import ProducerStateEntry
from storage.producer_snapshot import decode_snapshot
from storage.producer_state import ProducerState
from storage.recovery import replay_batch
from storage.transaction_index import AbortedTransaction


class ProducerCheck:
    """Replays a log's batches in order, and compares the resulting state with the log's producer snapshots and
    transaction indexes.
    """

    def __init__(self, files: ReadableFiles, directory: str, first_offset: int) -> None:
        # Nothing is written, because the state is never asked to take a snapshot.
        self._files = files
        self._directory = directory
        self._state = self._new_state()
        self._start_offset = first_offset
        """The offset at which the current replay of batches began."""
        self._is_start_known = first_offset == 0
        self._is_whole = True
        """Whether the replayed batches have no gap in their offsets. Becomes True again when the replay starts
        over from a producer snapshot.
        """
        self._has_gaps = False
        """Whether any offset has been missing in the log so far."""
        self._next_offset = first_offset
        self._has_segment_gaps = False
        """Whether an offset has been missing in the current segment."""
        self._aborted: list[AbortedTransaction] = []
        self._needless: list[AbortedTransaction] = []
        self._with_records: set[int] = set()
        """The ids of the producers that have an open transaction, with at least one of its records still in the log."""

    def _new_state(self) -> ProducerState:
        return ProducerState(cast("Files", self._files), self._directory, is_new=True)

    def add(self, batch: RecordBatch) -> None:
        if batch.base_offset != self._next_offset or batch.records_count <= batch.last_offset_delta:
            self._note_gap()
        self._next_offset = batch.next_offset
        if batch.producer_id < 0:
            return
        if batch.is_outside_transactions:
            sequence, delta = batch.base_sequence, batch.last_offset_delta
            producer = self._state.next_in_order(batch.producer_id, batch.producer_epoch, sequence)
            if producer is not None:
                producer.add_in_order(sequence, delta, batch.last_offset, batch.max_timestamp, NO_TIMESTAMP)
                return
        count = len(self._aborted)
        replay_batch(self._state, batch, self._aborted, NO_TIMESTAMP)
        if batch.is_control:
            if len(self._aborted) > count and self._has_gaps and batch.producer_id not in self._with_records:
                # All records of the transaction are gone. The index may still list it, but need not.
                self._needless.append(self._aborted.pop())
            self._with_records.discard(batch.producer_id)
        elif batch.is_transactional and batch.records_count:
            self._with_records.add(batch.producer_id)

    def _note_gap(self) -> None:
        self._is_whole, self._has_gaps, self._has_segment_gaps = False, True, True

    def skip(self) -> None:
        """Skips a damaged range of the log. The producer state is then unknown until the next snapshot."""
        self._state = self._new_state()
        self._is_start_known = False
        self._note_gap()

    @property
    def first_undecided_offset(self) -> int | None:
        """The first offset of the earliest open transaction."""
        return self._state.first_undecided_offset

    # snapshots

    def begin_with(self, data: bytes, offset: int) -> None:
        """Starts replaying batches from the producer snapshot `data`, which was taken at `offset`. Raises DecodeError
        if the snapshot is invalid.
        """
        self._restart(decode_snapshot(data), offset)

    def compare(self, data: bytes, offset: int) -> str | None:
        """Compares the producer snapshot at `offset` with the batches replayed so far, and returns the problem, if any.

        Raises DecodeError if the snapshot is invalid.
        """
        entries = decode_snapshot(data)
        if offset != self._next_offset:
            self._note_gap()
        problem = next((found for entry in entries if (found := self._problem_with(entry, offset))), None)
        if problem is None and self._is_whole:
            problem = self._problem_with_missing({entry.producer_id for entry in entries})
        if problem is None:
            self._restart(entries, offset)
        return problem

    def _restart(self, entries: Sequence[ProducerStateEntry], offset: int) -> None:
        self._state = self._new_state()
        for entry in entries:
            self._state.load_entry(entry)
        self._start_offset = self._next_offset = offset
        self._is_start_known = self._is_whole = True

    def _problem_with(self, entry: ProducerStateEntry, offset: int) -> str | None:
        transaction = entry.current_txn_first_offset
        if max(entry.last_data_offset, -1 if transaction is None else transaction) >= offset:
            return f"producer {entry.producer_id} has written beyond offset {offset} in it"
        known = self._state.producers.get(entry.producer_id)
        if known is None:
            is_missing = self._is_whole and (self._is_start_known or entry.last_data_offset >= self._start_offset)
            return f"producer {entry.producer_id} is in it, and has not written to the log" if is_missing else None
        recorded, found = entry.last_data_offset, known.last_data_offset
        is_older = entry.producer_epoch == known.producer_epoch and recorded < found
        if is_older or (self._is_whole and recorded != found):
            return f"the last batch of producer {entry.producer_id} ends with offset {found}, and not with {recorded}"
        is_known = self._is_whole and (self._is_start_known or (transaction or 0) >= self._start_offset)
        if is_known and transaction != known.current_txn_first_offset:
            return f"the open transaction of producer {entry.producer_id} is another one"
        return None

    def _problem_with_missing(self, producer_ids: set[int]) -> str | None:
        """Checks that a producer snapshot has every producer with an open transaction. Returns the problem, or None.

        `producer_ids` are the producers in the snapshot. Producers without an open transaction are not checked, because
        they may have expired before the snapshot was written.
        """
        for producer_id, known in self._state.producers.items():
            if known.current_txn_first_offset is not None and producer_id not in producer_ids:
                return f"producer {producer_id} is missing, whose transaction is open"
        return None

    # aborted transactions

    def compare_aborted(self, entries: Sequence[AbortedTransaction]) -> tuple[str, int] | None:
        """Compares the `entries` of a segment's transaction index with the aborted transactions found in the segment's
        batches.

        Call this after the segment's last batch. Returns None if the index and the batches agree. Otherwise returns the
        first problem, and the offset of the affected transaction's abort marker.
        """
        aborted, self._aborted = self._aborted, []
        is_known = self._is_start_known and not self._has_segment_gaps
        self._has_segment_gaps = False
        self._state.on_high_watermark(self._next_offset)  # It would keep all transactions otherwise.
        recorded = {entry.last_offset: entry for entry in entries}
        for needless in self._needless:
            recorded.pop(needless.last_offset, None)
        self._needless.clear()
        for found in aborted:
            entry = recorded.pop(found.last_offset, None)
            if entry is None or entry.producer_id != found.producer_id:
                return f"the aborted transaction of producer {found.producer_id} is missing", found.last_offset
            if entry.first_offset > found.first_offset or (is_known and entry.first_offset != found.first_offset):
                problem = f"producer {found.producer_id} began its transaction at {found.first_offset}"
                return f"{problem}, and not at {entry.first_offset}", found.last_offset
            if entry.decided_up_to > found.last_stable_offset:
                problem = f"the last stable offset was {found.last_stable_offset} after offset {found.last_offset}"
                return f"{problem}, and not {entry.last_stable_offset}", found.last_offset
        if recorded and is_known:
            last_offset, entry = recorded.popitem()
            return f"producer {entry.producer_id} has aborted nothing at offset {last_offset}", last_offset
        return None
