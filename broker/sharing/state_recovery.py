"""Reads a share partition's stored state. Repairs the state if it refers to records that the log has lost.

The state and the records are in different logs. Suppose that a group has processed the offsets up to 100. Then a power
failure or an unclean election truncates the partition to offset 90. The state survives. New records get the offsets
from 90 on, which the state marks as already processed. Apache Kafka would never deliver these records.

Once the log has grown past 100 again, its end offset no longer reveals the loss. But the leader epochs do. The state
includes the epoch of the leader that last used the state, say 5. The log shows that the records from offset 90 on were
written in epoch 6. The leader of epoch 5 cannot have delivered them, so the state must refer to lost records.

This test can give a false alarm, because the state's epoch can also be outdated for harmless reasons, such as an offset
reset (see `find_truncation`). If the test is inconclusive, the broker consults the controller's list of elections that
may have lost records. The state is repaired if a listed election explains the loss. The state is also repaired if the
list is incomplete.

The repair happens only when a member fetches from the partition. Until then, the reported lag is too low.
"""

from __future__ import annotations

import logging
from collections.abc import Generator, Sequence

from broker.coordinator.share_state.values import (
    Call,
    Initialize,
    Read,
    ReadSummary,
    StateBatch,
    StateResult,
    Write,
    complete_count_from,
)
from protocol.extensions.log_recovery import LOSSES_MAX, UNKNOWN, Loss
from storage.checkpoints import EpochEntry
from storage.log import Log

logger = logging.getLogger(__name__)


def recover_state(
    group_id: str, log: Log, leader_epoch: int, losses: Sequence[Loss]
) -> Generator[Call, StateResult, StateResult]:
    """Reads and, if necessary, repairs a share partition's stored state. Returns that state, or the first error.

    This generator does no I/O. It yields each call to the share coordinator, and the caller sends the result back in.
    The `leader_epoch` in the returned state is the epoch that was stored before the recovery, not the current leader
    epoch.
    """
    summary = yield ReadSummary()
    if summary.error:
        return summary
    # A read with the new epoch would overwrite the stored one, and an interrupted repair could not be repeated.
    stored_epoch = min(summary.leader_epoch, leader_epoch)
    stored = yield Read(stored_epoch)
    if stored.error:
        return stored
    epochs = log.leader_epochs.entries
    end_offset = find_truncation(stored, stored_epoch, leader_epoch, epochs, log.log_end_offset, losses)
    if end_offset is not None:
        logger.warning(
            "share group %r has a position up to offset %d in %s, but the log has lost or never had its records from "
            "offset %d on (a power failure, an unclean election, or a seek past the end); the group continues there",
            *(group_id, _end_of(stored), log.topic_partition, end_offset),
        )
        for call in _repair_calls(stored, leader_epoch, end_offset):
            if (result := (yield call)).error:
                return result
    if end_offset is not None or stored_epoch != leader_epoch:
        stored = yield Read(leader_epoch)
    return stored._replace(leader_epoch=stored_epoch)


def find_truncation(
    stored: StateResult,
    stored_epoch: int,
    leader_epoch: int,
    epochs: Sequence[EpochEntry],
    log_end_offset: int,
    losses: Sequence[Loss],
) -> int | None:
    """Detects whether a share partition's stored state refers to records that the log has lost. If so, returns the
    offset at which the loss begins. Otherwise returns None.
    """
    end_offset = _end_of(stored)
    later = [(epoch, start_offset) for epoch, start_offset in epochs if epoch > stored_epoch]
    if not later:
        return log_end_offset if end_offset > log_end_offset else None
    (next_epoch, next_start), (last_epoch, last_start) = later[0], later[-1]
    if end_offset <= next_start:
        return None
    # Kafka and earlier releases leave the stored epoch behind in two harmless cases: after a seek, which leaves no
    # batches, and when a leader stays through a reassignment, which begins the very next epoch. Neither explains a
    # position in the current epoch.
    is_certain = end_offset > (last_start if last_epoch == leader_epoch else log_end_offset)
    if is_certain or (stored.batches and next_epoch > stored_epoch + 1):
        return next_start
    surviving_ends = [each.end_offset for each in losses if each.leader_epoch > stored_epoch]
    if UNKNOWN in surviving_ends or len(surviving_ends) >= LOSSES_MAX:
        return next_start  # The lowest end may not be among them.
    return min((each for each in surviving_ends if each < end_offset), default=None)


def _end_of(stored: StateResult) -> int:
    return stored.batches[-1].last_offset + 1 if stored.batches else stored.start_offset


def _repair_calls(stored: StateResult, leader_epoch: int, end_offset: int) -> list[Call]:
    """Returns the two share coordinator calls that truncate a share partition's stored state to `end_offset`.

    The first call is `Initialize`, because no other call can lower the start offset. But `Initialize` also clears the
    rest of the state. So the second call, a `Write`, restores the state of the offsets below `end_offset`. If that
    write is lost, some records are delivered twice.
    """
    start_offset = min(stored.start_offset, end_offset)
    kept: list[StateBatch] = [
        each._replace(last_offset=min(each.last_offset, end_offset - 1))
        for each in stored.batches
        if each.first_offset < end_offset
    ]
    count = complete_count_from(kept, start_offset)
    return [
        Initialize(stored.state_epoch, start_offset),
        Write(stored.state_epoch, leader_epoch, start_offset, count, kept),
    ]
