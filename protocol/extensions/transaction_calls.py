"""Calls between transaction coordinators and partition leaders, and the evidence that a commit stores.

A call and its reply are tagged fields of a WriteTxnMarkers without markers. Only brokers with the feature of
log_recovery.py get one. Each call names the leader epochs that its sender knows, and fails if the receiver has others.
"""

from __future__ import annotations

from enum import IntEnum
from typing import TypeAlias

import msgspec

from protocol.ids import Uuid


class OpenTransaction(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """The first record of a transaction in a partition. With the leader epoch, it is unique even if a loss has made
    the log assign the offset again."""

    topic_id: Uuid
    partition: int
    leader_epoch: int | None
    """None once retention or a trim has removed the record."""
    first_offset: int
    producer_id: int
    producer_epoch: int

    def is_same_as(self, earlier: OpenTransaction) -> bool:
        if self.leader_epoch is None:
            return self == msgspec.structs.replace(earlier, leader_epoch=None)
        return self == earlier


class Commit(msgspec.Struct, frozen=True, array_like=True):
    """The records that the last commit of a transactional id covers."""

    producer_id: int
    own_epoch: int | None
    """From transaction version 2 on, the epoch that only this transaction had. Older clients reuse theirs."""
    starts: tuple[OpenTransaction, ...] = ()

    def covers(self, found: OpenTransaction) -> bool:
        return found.producer_id == self.producer_id and (
            found.producer_epoch == self.own_epoch or any(map(found.is_same_as, self.starts))
        )


class CheckPartitions(msgspec.Struct, frozen=True, array_like=True):
    """Asks a leader for a producer's open transactions, and optionally to sync the logs."""

    producer_id: int
    partitions: list[tuple[str, int, int]]
    """Topic, partition and leader epoch."""
    syncs: bool


class FindOutcomes(msgspec.Struct, frozen=True, array_like=True):
    """Asks a coordinator how open transactions must end."""

    shards: list[tuple[int, int]]
    """Partitions of `__transaction_state`, with their leader epochs."""
    transactions: list[tuple[OpenTransaction, int | None]]
    """Each with the leader epoch of its partition's last loss, if it was open then."""


class Outcome(IntEnum):
    """Ordered so that the highest of all shards' replies applies."""

    ABORT_AND_FENCE = 0
    """The shard has no producer that may still use this id."""
    RETRY = 1
    CONTINUE = 2
    ABORT = 3
    COMMIT = 4


class Call(msgspec.Struct, frozen=True, array_like=True):
    check: CheckPartitions | None = None
    find: FindOutcomes | None = None


CheckResult: TypeAlias = list[OpenTransaction] | None
"""None if a partition is not available."""


class Reply(msgspec.Struct, frozen=True, array_like=True):
    checked: CheckResult = None
    outcomes: list[Outcome] | None = None
