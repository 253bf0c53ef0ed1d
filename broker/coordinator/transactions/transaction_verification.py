"""The types for verifying a transaction before its records are appended to a log.

The Produce handler, the group coordinator and the verifier share them.

Counterparts: TransactionSupportedOperation of AddPartitionsToTxnManager; KIP-890.
"""

from __future__ import annotations

from collections.abc import Coroutine, Mapping
from enum import Enum
from typing import Any, Protocol

import msgspec

from protocol.errors import ErrorCode
from protocol.ids import TopicPartition
from storage.producer_entry import VerificationGuard


class SupportedOperation(Enum):
    """The operation that the client expects from the broker, derived from its request version."""

    VERIFY = "verify"
    """The client itself has added the partition to the transaction. It does not know the error
    TRANSACTION_ABORTABLE.
    """
    VERIFY_ABORTABLE = "verify, and report abortable errors"
    ADD = "add"
    """The client expects the broker to add the partition to the transaction (transaction version 2)."""

    def __init__(self, _: str) -> None:
        self.supports_epoch_bump = self.name == "ADD"


class ProducerTransaction(msgspec.Struct, frozen=True):
    transactional_id: str
    producer_id: int
    producer_epoch: int


class VerificationResult(msgspec.Struct, frozen=True):
    """The outcome of verifying a transaction before an append.

    `errors` has the partitions that must not be appended to. `guards` has a token for each partition whose log has no
    records of the transaction yet. The caller must pass that token to the log when it appends the records.
    """

    errors: Mapping[TopicPartition, ErrorCode]
    guards: Mapping[TopicPartition, VerificationGuard]


type Verifying = VerificationResult | Coroutine[Any, Any, VerificationResult]


class Verifier(Protocol):
    def verify(
        self,
        transaction: ProducerTransaction,
        sequences: Mapping[TopicPartition, int],
        operation: SupportedOperation,
        *,
        asks_again: bool = False,
    ) -> Verifying:
        """Verifies that the given partitions are part of the producer's open transaction.

        Returns the result if it is available at once, and otherwise a coroutine. `sequences` has the first sequence
        number to be appended to each partition. With `asks_again`, the verification is retried for a short while if the
        producer's previous transaction is not complete yet.
        """
        ...
