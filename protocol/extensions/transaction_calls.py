"""Barnabas-specific calls between transaction coordinators and partition leaders, used to recover after a loss of
records.

A call is sent as a tagged field in a WriteTxnMarkers request that has no markers. The reply is a tagged field in the
response. Calls go only to brokers that have registered `LOG_RECOVERY_FEATURE`. A call names each partition together
with its leader epoch, as known to the sender. The call fails if the receiver knows a different epoch.

This module also defines `Commit`, which identifies the records of a committed transaction.
"""

from __future__ import annotations

from enum import IntEnum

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
    """Identifies the records that belong to the last committed transaction of a transactional id.

    If a partition loses its newest records, it may lose the commit marker too. The committed transaction then looks
    open again in that partition. The method `covers` tells whether a transaction that looks open is really this
    committed one.
    """

    producer_id: int
    own_epoch: int | None
    """The producer epoch of the committed transaction, or None if the epoch does not identify the transaction.

    From transaction version 2 on, each transaction has its own epoch. An older client uses one epoch for many
    transactions, so this field is None for such a client.
    """
    starts: tuple[OpenTransaction, ...] = ()

    def covers(self, found: OpenTransaction) -> bool:
        return found.producer_id == self.producer_id and (
            found.producer_epoch == self.own_epoch or any(map(found.is_same_as, self.starts))
        )


class CheckPartitions(msgspec.Struct, frozen=True, array_like=True):
    """A call that asks a partition leader for a producer's open transactions. The call can also make the leader sync
    the partitions' logs to disk.
    """

    producer_id: int
    partitions: list[tuple[str, int, int]]
    """The partitions to check, as (topic, partition, leader epoch)."""
    syncs: bool


class FindOutcomes(msgspec.Struct, frozen=True, array_like=True):
    """A call that asks a transaction coordinator to decide for each listed open transaction: commit it, abort it, or
    leave it open.
    """

    shards: list[tuple[int, int]]
    """Partitions of `__transaction_state`, with their leader epochs."""
    transactions: list[tuple[OpenTransaction, int | None]]
    """The open transactions that the coordinator must decide about, as (transaction, loss epoch) pairs.

    The loss epoch says whether the transaction's partition may have lost records while the transaction was open:

    - None: no loss affects the transaction.
    - A leader epoch: records may have been lost, and the partition's latest loss happened in this epoch.
    - 0: records may have been lost, but the partition's metadata lists no loss.
    """


class Outcome(IntEnum):
    """A coordinator's decision about an open transaction.

    A partition leader asks the coordinators of all `__transaction_state` partitions about the transaction. If their
    decisions differ, the `Outcome` with the highest number wins.
    """

    ABORT_AND_FENCE = 0
    """Abort the transaction, and bump the producer epoch to fence the producer.

    This is the default, which applies for example if no coordinator knows the transaction's producer id.
    """
    RETRY = 1
    CONTINUE = 2
    ABORT = 3
    COMMIT = 4


class Call(msgspec.Struct, frozen=True, array_like=True):
    check: CheckPartitions | None = None
    find: FindOutcomes | None = None


type CheckResult = list[OpenTransaction] | None
"""The open transactions that a `CheckPartitions` call found, or None if a partition is unavailable."""


class Reply(msgspec.Struct, frozen=True, array_like=True):
    checked: CheckResult = None
    outcomes: list[Outcome] | None = None
