"""Private calls between transaction coordinators and partition leaders, used to recover after a loss of records.

This module also defines `Commit`, which stores which records a transaction's commit covered. A call and its reply are
tagged fields of a WriteTxnMarkers request without markers. Calls go only to brokers that have registered
`LOG_RECOVERY_FEATURE`. Each call names the leader epochs that its sender knows, and fails if the receiver has different
ones.
"""

from __future__ import annotations

from enum import IntEnum
from typing import TypeAlias

import msgspec

from protocol.ids import Uuid


class OpenTransaction(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """Identifies an open transaction in a partition by its first record.

    The leader epoch is part of the identity, because a log that has lost records may reuse the offset.
    """

    topic_id: Uuid
    partition: int
    leader_epoch: int | None
    """The leader epoch of the transaction's first record.

    None once retention or DeleteRecords has removed that record.
    """
    first_offset: int
    producer_id: int
    producer_epoch: int

    def is_same_as(self, earlier: OpenTransaction) -> bool:
        if self.leader_epoch is None:
            return self == msgspec.structs.replace(earlier, leader_epoch=None)
        return self == earlier


class Commit(msgspec.Struct, frozen=True, array_like=True):
    """Records which transactions the last commit of a transactional id has committed.

    After a loss of records, a partition may find a transaction open again. `covers` then tells whether that transaction
    belongs to this commit.
    """

    producer_id: int
    own_epoch: int | None
    """The producer epoch of the committed transaction, if that epoch identifies it. From transaction version 2 on, each
    transaction has its own epoch. None for older clients, which use one epoch for many transactions."""
    starts: tuple[OpenTransaction, ...] = ()

    def covers(self, found: OpenTransaction) -> bool:
        return found.producer_id == self.producer_id and (
            found.producer_epoch == self.own_epoch or any(map(found.is_same_as, self.starts))
        )


class CheckPartitions(msgspec.Struct, frozen=True, array_like=True):
    """A call that asks a partition leader for a producer's open transactions, and can also make it sync the logs."""

    producer_id: int
    partitions: list[tuple[str, int, int]]
    """The partitions to check, as (topic, partition, leader epoch)."""
    syncs: bool


class FindOutcomes(msgspec.Struct, frozen=True, array_like=True):
    """Asks a transaction coordinator whether each of some open transactions must be committed, aborted or left open."""

    shards: list[tuple[int, int]]
    """Partitions of `__transaction_state`, with their leader epochs."""
    transactions: list[tuple[OpenTransaction, int | None]]
    """The open transactions to decide, as (transaction, loss epoch).

    The loss epoch is the leader epoch in which the transaction's partition last lost records. It is None unless the
    transaction was already open at that time.
    """


class Outcome(IntEnum):
    """A coordinator's decision about an open transaction.

    If the partitions of `__transaction_state` give different answers, the highest value applies.
    """

    ABORT_AND_FENCE = 0
    """Abort the transaction, and bump the producer epoch to fence the producer.

    This is the default outcome. A coordinator chooses another only if it knows a producer that may still be using the
    producer id.
    """
    RETRY = 1
    CONTINUE = 2
    ABORT = 3
    COMMIT = 4


class Call(msgspec.Struct, frozen=True, array_like=True):
    check: CheckPartitions | None = None
    find: FindOutcomes | None = None


CheckResult: TypeAlias = list[OpenTransaction] | None
"""The open transactions that a `CheckPartitions` call found, or None if a partition is unavailable."""


class Reply(msgspec.Struct, frozen=True, array_like=True):
    checked: CheckResult = None
    outcomes: list[Outcome] | None = None
