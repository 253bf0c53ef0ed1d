"""Checks whether the last records of the metadata log leave the metadata unchanged.

Suppose that a cluster is restored from snapshots of its nodes' disks. The snapshots were taken at slightly different
times, and even an idle quorum keeps committing NoOpRecords. So a follower may have committed records that the new
leader lacks. Normally that means that the two nodes' logs have diverged, and the follower stops
(`raft/committed_records.py`). But if the follower's extra records change no metadata, the follower may simply drop
them.
"""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress

from broker.metadata.log_damage import is_no_op
from protocol.errors import ApiError, DecodeError
from protocol.records.batch import RecordBatch
from protocol.records.control import ControlRecordType, decode_control_key


def is_idle_end(batches: Iterable[RecordBatch], offset: int, end_offset: int) -> bool:
    """Whether the records from `offset` to `end_offset` are all readable and change no metadata.

    Only NoOpRecords and Raft's leader changes leave the metadata unchanged. `batches` may begin before `offset`.
    """
    with suppress(ApiError, DecodeError, OSError):
        for batch in batches:
            if batch.next_offset <= offset:
                continue
            if batch.base_offset != offset or not batch.is_valid_crc() or not _changes_nothing(batch):
                return False
            offset = batch.next_offset
    return offset == end_offset


def _changes_nothing(batch: RecordBatch) -> bool:
    if batch.is_control:
        return all(decode_control_key(each.key) == ControlRecordType.LEADER_CHANGE for each in batch.records())
    return is_no_op(batch)
