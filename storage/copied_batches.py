"""Validates the batches that `barnabas migrate topics` has read from another cluster, before a leader appends them.

The batches keep their offsets and timestamps, and get this leader's epoch. A topic's rules for new records do not
apply, because the source has accepted these records under the rules of their time.

No batch may have a producer id. This cluster would give the same id to a new producer, and drop that producer's records
as duplicates.
"""

from __future__ import annotations

from collections.abc import Iterator
from struct import Struct
from typing import Final, NamedTuple

from protocol.errors import ApiError, ErrorCode
from protocol.records.batch import (
    CONTROL_FLAG,
    CURRENT_MAGIC,
    HEADER_BYTES,
    LOG_OVERHEAD_BYTES,
    MARKER_ATTRIBUTES,
    NO_PRODUCER_ID,
)
from protocol.records.control import decode_usual_marker
from storage.offset_index import RELATIVE_OFFSET_MAX

RUN_BYTES: Final = 128 << 10
"""How many bytes are validated and written at once. With the smallest batches, that takes about 2 ms."""

_FIELDS: Final = Struct(">qi4xb4xhi16xq")
"""A batch's base offset, length, magic, attributes, last offset delta and producer id."""
_EPOCH: Final = Struct(">i")


class CopiedRun(NamedTuple):
    """Consecutive batches that fit into one segment."""

    batches: memoryview
    end_offset: int


def split_copied(batches: bytes, end_offset: int, leader_epoch: int, segment_bytes: int) -> Iterator[CopiedRun]:
    """Yields the batches in runs for `Log.append_as_follower`, which verifies their checksums.

    `end_offset` is the end of the log. Raises ApiError when it reaches an invalid batch.
    """
    data = memoryview(bytearray(batches))
    run_bytes, size = min(RUN_BYTES, segment_bytes), len(data)
    position = run_position = 0
    run_offset = end_offset
    while position < size:
        if size - position < HEADER_BYTES:
            raise _invalid(end_offset, "is incomplete")
        base_offset, length, magic, attributes, delta, producer_id = _FIELDS.unpack_from(data, position)
        following = position + LOG_OVERHEAD_BYTES + length
        if magic != CURRENT_MAGIC or not position + HEADER_BYTES <= following <= size:
            raise _invalid(end_offset, "is incomplete, or has an old format")
        if base_offset < end_offset or delta < 0 or base_offset + delta >= 1 << 62:
            raise _invalid(end_offset, f"has the offsets {base_offset} to {base_offset + delta}")
        if producer_id != NO_PRODUCER_ID:
            raise _invalid(end_offset, "has a producer id")
        if attributes & MARKER_ATTRIBUTES:
            marker = decode_usual_marker(bytes(data[position + HEADER_BYTES : following]))
            # The placeholders of 0.9.0's command are also transactional.
            if attributes not in (CONTROL_FLAG, MARKER_ATTRIBUTES) or marker is None or not marker.is_commit:
                raise _invalid(end_offset, "is a transactional or control batch, but not a commit marker")
        if position > run_position and (
            following - run_position > run_bytes or base_offset + delta - run_offset > RELATIVE_OFFSET_MAX
        ):
            yield CopiedRun(data[run_position:position], end_offset)
            run_position = position
        if position == run_position:
            run_offset = base_offset
        _EPOCH.pack_into(data, position + LOG_OVERHEAD_BYTES, leader_epoch)
        position, end_offset = following, base_offset + delta + 1
    if size:
        yield CopiedRun(data[run_position:], end_offset)


def _invalid(end_offset: int, problem: str) -> ApiError:
    return ApiError(ErrorCode.INVALID_RECORD, f"the batch that follows offset {end_offset - 1} {problem}")
