"""Compares the intact batches of two replicas.

If the batches differ, the replicas have diverged, and a repair must not choose between them.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

from protocol.records.batch import RecordBatch
from storage.damage.batch_chain import BatchChain
from storage.damage.holes import BatchFault, Defect, Evidence
from storage.segment import Segment


class OtherRecordsError(Exception):
    def __init__(self, offset: int) -> None:
        super().__init__(f"this replica and another have different intact records at offset {offset}")
        self.offset = offset


def read_intact_batches(segment: Segment, defect: Defect) -> Iterator[RecordBatch]:
    """Yields the batches in a segment's damaged range `defect`, if nothing but their leader epoch is wrong. The records
    of such batches are still intact.

    Yields nothing for other kinds of damage. This blocks on the disk.
    """
    if defect.evidence is Evidence.OTHER_EPOCH or defect.fault is BatchFault.WRONG_EPOCH:
        chain = BatchChain(segment.file(), defect.end_position, defect.start_offset, defect.end_offset)
        chain.position = defect.position
        yield from (each for each in chain if isinstance(each, RecordBatch))


def check_replacement(segment: Segment, defect: Defect, fetched: Sequence[RecordBatch]) -> None:
    """Checks that the batches fetched for a repair agree with any local records that have survived in the damaged
    range.

    Raises OtherRecordsError if not.
    """
    for local in read_intact_batches(segment, defect):
        check_same_records(local, fetched)


def check_same_records(local: RecordBatch, others: Iterable[RecordBatch]) -> None:
    """Raises OtherRecordsError if `local` and `others` have different records at the same offset.

    Offsets that only one side has are ignored, because compaction may have removed any record.
    """
    for other in others:
        overlaps = other.base_offset < local.next_offset and local.base_offset < other.next_offset
        if overlaps and (other.base_offset, other.crc) != (local.base_offset, local.crc):
            own = {each.offset: each for each in local.records()}
            for record in other.records():
                if own.get(record.offset, record) != record:
                    raise OtherRecordsError(record.offset)
