"""Tracks transactions during a scan of a log, to identify aborted batches and obsolete markers.

The caller must give every batch to the tracker, in log order. A marker is obsolete if the tracker has seen no data
batch of the marker's transaction. Kafka's counterpart: CleanedTransactionMetadata.
"""

from __future__ import annotations

from collections.abc import Iterable
from operator import attrgetter

from protocol.records.batch import RecordBatch
from protocol.records.control import ControlRecordType, decode_control_key
from storage.transaction_index import AbortedTransaction


class TransactionTracker:
    def __init__(self, aborted: Iterable[AbortedTransaction]) -> None:
        """Creates the tracker.

        `aborted` are the aborted transactions that have a record or marker in the scanned range.
        """
        self._coming = sorted(aborted, key=attrgetter("first_offset"), reverse=True)
        self._aborted: dict[int, AbortedTransaction] = {}
        """The aborted transactions that have begun but not yet ended at the scan's position, by producer id."""
        self._met: set[int] = set()
        """The ids of the producers that are in the middle of a transaction at the scan's position.

        An id is added when the scan sees a transactional data batch, even an aborted one. The id is removed at the
        transaction's marker.
        """
        self.still_aborted: list[AbortedTransaction] = []
        """The aborted transactions that still have batches in the log, and so need an entry in the cleaned segment's
        transaction index. The caller empties this list whenever it begins a new cleaned segment.
        """

    def is_aborted(self, batch: RecordBatch) -> bool:
        """Tells the tracker about the next data batch. Returns whether the batch belongs to an aborted transaction."""
        self._begin_up_to(batch.last_offset)
        if not batch.is_transactional:
            return False
        self._met.add(batch.producer_id)
        return batch.producer_id in self._aborted

    def on_control_batch(self, batch: RecordBatch) -> bool:
        """Tells the tracker about the next control batch. Returns whether the batch is obsolete, so that compaction may
        remove it.
        """
        self._begin_up_to(batch.last_offset)
        record = next(batch.records(), None)
        if record is None:
            return True  # an earlier pass has emptied it
        producer_id = batch.producer_id
        match decode_control_key(record.key):
            case ControlRecordType.ABORT:
                aborted = self._aborted.pop(producer_id, None)
                if aborted is None or producer_id not in self._met:
                    self._met.discard(producer_id)
                    return True
                self._met.discard(producer_id)
                self.still_aborted.append(aborted)
                return False
            case ControlRecordType.COMMIT:
                if producer_id not in self._met:
                    return True
                self._met.discard(producer_id)
                return False
            case _:
                return False

    def _begin_up_to(self, offset: int) -> None:
        coming = self._coming
        while coming and coming[-1].first_offset <= offset:
            transaction = coming.pop()
            self._aborted.setdefault(transaction.producer_id, transaction)
