"""Checks that the records of a batch decode, and that their count and offsets agree with the header.

Compaction removes records and keeps the others' offsets, so there may be fewer records than offsets. For a batch that
is unchanged since it was produced, the C extension checks them without creating objects.
"""

from __future__ import annotations

from typing import Final

from fsck.checks.findings import FindingKind
from protocol.errors import DecodeError
from protocol.records.batch import CURRENT_MAGIC, RecordBatch
from protocol.records.compression import DecompressionLimitError
from protocol.records.walk import decode_records, walk_records

DECOMPRESSED_BYTES_MAX: Final = 128 << 20


def problem_with_records(batch: RecordBatch) -> tuple[FindingKind, str] | None:
    """Returns the problem with the records of a batch whose CRC matches; None if they are valid."""
    count, offsets_count = batch.records_count, batch.last_offset_delta + 1
    if not 0 <= count <= offsets_count:
        return FindingKind.DAMAGE, f"a batch of {count} records for {offsets_count} offsets"
    try:
        if batch.magic < CURRENT_MAGIC:
            for _ in batch.records(DECOMPRESSED_BYTES_MAX):
                pass
            return None
        payload = batch.payload(DECOMPRESSED_BYTES_MAX)
        if count == offsets_count:
            walk_records(payload, count, batch.base_timestamp)
            return None
        deltas = [record[0] for record in decode_records(payload, count)]
    except DecompressionLimitError as error:
        return FindingKind.NOTE, f"the records of a batch were not looked at: {error}"
    except DecodeError as error:
        return FindingKind.DAMAGE, f"a batch cannot be read: {error}"
    if any(map(int.__ge__, deltas, deltas[1:])) or (deltas and not 0 <= deltas[0] <= deltas[-1] < offsets_count):
        return FindingKind.DAMAGE, "the offsets of the records in a batch do not ascend within it"
    return None
