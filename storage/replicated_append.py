"""The fast path for a follower's appends.

Each batch goes through `Log.append_next`, which is the leader's fast path and includes the producer checks.
"""

from __future__ import annotations

from typing import Final

from protocol.native import native
from protocol.records.batch import CONTROL_FLAG, HEADER_BYTES
from protocol.records.control import decode_usual_marker
from protocol.records.crc import crc32c
from protocol.wire import Buffer
from storage.log import Log
from storage.producer_entry import TRANSACTION_VERSION_UNKNOWN, VERIFIED_BY_LEADER, CommitMarker, TransactionBoundary

_SINGLE_WRITES_MAX: Final = 16
"""The maximum number of batches that a follower appends one by one. If a fetch response has more, a single write for
all of them is cheaper.
"""


def append_replicated(log: Log, records: Buffer, leader_epoch: int, now_ms: int) -> int | None:
    """Appends a follower's fetched batches one by one, and returns how many bytes it appended. Needs the C extension.

    Every batch must be intact, complete, in `leader_epoch`, and next in offset order. Otherwise the function appends
    nothing and returns None.

    Even if all batches are valid, the function may leave some unappended. The caller must append those with
    `Log.append_as_follower`:

    - If there are more than `_SINGLE_WRITES_MAX` batches, it leaves all of them and returns 0.
    - Otherwise it stops at the first batch that the fast path cannot handle, such as an abort marker.
    """
    batches = native.read_replicated(records, log.log_end_offset, leader_epoch, crc32c)
    if batches is None:
        return None
    if len(batches) > _SINGLE_WRITES_MAX:
        return 0
    for batch in batches:
        start, size, _, producer_id, producer_epoch, _, _, flags = batch
        boundary: TransactionBoundary | None = None
        if flags & CONTROL_FLAG:
            marker = decode_usual_marker(bytes(records[start + HEADER_BYTES : start + size]))
            if marker is None or not marker.is_commit:
                return start
            boundary = CommitMarker(marker.coordinator_epoch, TRANSACTION_VERSION_UNKNOWN)
        elif flags and not log.producer_state.has_ongoing_transaction(producer_id, producer_epoch):
            boundary = VERIFIED_BY_LEADER
        if log.append_next(records, batch, leader_epoch, now_ms, boundary) < 0:
            return start
    return len(records)
