"""During a restore, aborts the transactions whose marker may be among a partition's lost offsets.

Suppose that a producer aborts transaction A and then commits transaction B, and that A's abort marker is lost. A and B
now look like one committed transaction, so A's aborted records become visible. To prevent that, the restore finds the
producers whose transaction is still open at the first lost offset. The restore turns the next marker of each such
producer into an abort marker.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from protocol.ids import TopicPartition
from protocol.records.batch import ATTRIBUTES_POSITION, HEADER_BYTES, RecordBatch
from protocol.records.builder import seal
from protocol.records.control import EndTransactionMarker, encode_end_transaction_marker
from restore.damage import Loss
from restore.segments import segment_paths
from storage.batch_search import batches_of
from storage.files import Files

_KEY_LENGTH: Final = b"\x08"
"""The length of a transaction marker's key, 4, encoded as a varint."""
_COMMIT_KEY, _ABORT_KEY = (
    _KEY_LENGTH + encode_end_transaction_marker(EndTransactionMarker(is_commit, 0))[0] for is_commit in (True, False)
)


def abort_transactions_at_gaps(
    files: Files, directory: str, name: TopicPartition, missing: Sequence[range], open_before: Mapping[int, int]
) -> Iterator[tuple[int, Loss]]:
    """Aborts each transaction whose commit or abort marker may be among the `missing` offsets.

    A transaction is affected if it is still open at the start of a range of missing offsets. With its own marker lost,
    the transaction would get the outcome of its producer's next marker. So this function rewrites that next marker as
    an abort marker. If the producer has no further marker in the log, the caller must append an abort marker.

    For each affected transaction, yields the producer id and a `Loss` with the transaction's offset range.

    `open_before` has the open transactions that began in the log's remote part (in tiered storage). It maps each
    producer id to the transaction's first offset.
    """
    gap_starts = {each.start for each in missing}
    spans = {producer_id: (offset, offset + 1) for producer_id, offset in open_before.items()}
    in_doubt: set[int] = set()

    def aborted(producer_id: int, end_offset: int) -> tuple[int, Loss]:
        reason = f"the transaction of producer {producer_id} is aborted, because its marker may be lost"
        return producer_id, Loss(name.topic, name.partition, spans[producer_id][0], end_offset, reason, is_aborted=True)

    for path in segment_paths(files, directory).values():
        file = files.open(path)
        try:
            for batch in batches_of(file, 0, files.file_size(path), path):
                producer_id = batch.producer_id
                if batch.base_offset in gap_starts:
                    in_doubt.update(spans)
                elif batch.is_control and batch.records_count:
                    if producer_id in in_doubt:
                        file.pwritev([_as_abort_marker(batch)], batch.position)
                        file.sync()
                        yield aborted(producer_id, batch.base_offset)
                        in_doubt.remove(producer_id)
                    spans.pop(producer_id, None)
                elif batch.is_transactional and not batch.is_control:
                    spans[producer_id] = spans.get(producer_id, (batch.base_offset,))[0], batch.next_offset
        finally:
            file.close()
    for producer_id in sorted(in_doubt):
        yield aborted(producer_id, max(spans[producer_id][1], missing[0].start))


def _as_abort_marker(marker: RecordBatch) -> bytes:
    """Returns a copy of a transaction marker's batch as an abort marker, with the same size."""
    covered = bytes(marker.buffer[ATTRIBUTES_POSITION:HEADER_BYTES])
    record = next(marker.records())
    payload = bytes(marker.buffer[HEADER_BYTES:])
    if _KEY_LENGTH + bytes(record.key or b"") == _COMMIT_KEY:
        payload = payload.replace(_COMMIT_KEY, _ABORT_KEY, 1)
    return seal(marker.base_offset, marker.partition_leader_epoch, covered, payload) + covered + payload
