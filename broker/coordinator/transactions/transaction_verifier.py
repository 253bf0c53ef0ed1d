"""Verifies, before records are appended in a transaction, that the transaction is open (KIP-890).

A log knows of a transaction only once the log has some of the transaction's records. So before the first append, the
leader asks the transaction coordinator. Before it asks, it gets a token (a guard) from the log, and it must present
that guard with the append. If the transaction ends meanwhile, the guard becomes invalid. So a transaction's records are
never appended after its marker. Such records would leave a hanging transaction.

Counterpart: ReplicaManager.maybeSendPartitionsToTransactionCoordinator and handleProduceAppend.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Final

from broker.coordinator.runtime.results import ResultOrFuture, resolve
from broker.coordinator.transactions.add_partitions_to_txn import AddPartitionsToTxnManager, Errors
from broker.coordinator.transactions.transaction_verification import (
    ProducerTransaction,
    SupportedOperation,
    VerificationResult,
    Verifying,
)
from broker.environment.environment import Clock
from broker.replication.replica_manager import ReplicaManager
from common.backoff import Backoff
from config.node_config import NodeConfig
from protocol.errors import ApiError, ErrorCode
from protocol.ids import TopicPartition
from storage.producer_entry import VerificationGuard

FIRST_PAUSE_MS: Final = 1
"""The pause before the first retry of a verification. A verification is retried if the producer's previous transaction
is still being completed.

Completion usually takes a few milliseconds. Each further pause is twice as long, up to the configured backoff. Kafka
waits for the configured backoff every time.
"""
_NO_ERRORS: Final[Errors] = {}
_NOTHING_TO_VERIFY: Final = VerificationResult({}, {})


@dataclass(eq=False, repr=False)
class TransactionVerifier:
    """Asks the transaction coordinator whether a transaction is open (implements Verifier).

    A partition leader asks before it appends the transaction's first records to the partition.
    """

    _replicas: ReplicaManager
    _coordinators: AddPartitionsToTxnManager
    _clock: Clock
    _config: Callable[[], NodeConfig]

    def verify(
        self,
        transaction: ProducerTransaction,
        sequences: Mapping[TopicPartition, int],
        operation: SupportedOperation,
        *,
        asks_again: bool = False,
    ) -> Verifying:
        if not operation.supports_epoch_bump and not self._config().transaction_partition_verification_enable:
            return _NOTHING_TO_VERIFY
        if any(map(self._is_written_to, sequences)):
            return self._ask(transaction, sequences, operation, asks_again)
        begun = _PendingVerifications(transaction, operation)
        for partition, sequence in sequences.items():
            begun.start(self._replicas, partition, sequence)
        if not begun.guards:
            return begun.verified()
        outcome = self._coordinators.ask(transaction, begun.guards.keys(), operation)
        if isinstance(outcome, asyncio.Future) or (
            asks_again and ErrorCode.CONCURRENT_TRANSACTIONS in outcome.values()
        ):
            return self._ask(transaction, sequences, operation, asks_again, (begun, outcome))
        return begun.verified(outcome)

    def _is_written_to(self, partition: TopicPartition) -> bool:
        replica = self._replicas.by_name.get(partition)
        return replica is not None and replica.writes is not None and replica.is_writing

    async def _begin(
        self, transaction: ProducerTransaction, sequences: Mapping[TopicPartition, int], operation: SupportedOperation
    ) -> _PendingVerifications:
        """Starts a verification in each partition's log, and collects the tokens (guards) that the logs issue.

        If a write to a log is still in progress on a slow disk, the verification waits for that write, because both use
        the log's producer state.
        """
        begun = _PendingVerifications(transaction, operation)
        for partition, sequence in sequences.items():
            replica = self._replicas.find(*partition)
            if replica is None or not replica.is_writing:
                begun.start(self._replicas, partition, sequence)
                continue
            started: asyncio.Future[None] = asyncio.get_running_loop().create_future()

            def start(
                partition: TopicPartition = partition,
                sequence: int = sequence,
                started: asyncio.Future[None] = started,
            ) -> None:
                begun.start(self._replicas, partition, sequence)
                if not started.done():
                    started.set_result(None)

            replica.when_idle(start)
            await started
        return begun

    async def _ask(
        self,
        transaction: ProducerTransaction,
        sequences: Mapping[TopicPartition, int],
        operation: SupportedOperation,
        asks_again: bool,
        requested: tuple[_PendingVerifications, ResultOrFuture[Errors]] | None = None,
    ) -> VerificationResult:
        """Asks the coordinator to verify the partitions. With `asks_again`, it retries on CONCURRENT_TRANSACTIONS.

        If the caller has already sent the first request, `requested` is (the verifications that were started, the
        coordinator's pending response).
        """
        config = self._config()
        timeout_s = min(config.add_partitions_to_txn_retry_backoff_max_ms, config.request_timeout_ms) / 1000
        give_up_s = self._clock.monotonic() + timeout_s
        backoff = Backoff(FIRST_PAUSE_MS, config.add_partitions_to_txn_retry_backoff_ms)
        while True:
            if requested is None:
                begun = await self._begin(transaction, sequences, operation)
                if not begun.guards:
                    return begun.verified()
                requested = begun, self._coordinators.ask(transaction, begun.guards.keys(), operation)
            begun, outcome = requested
            errors = await resolve(outcome)
            if (
                not asks_again
                or ErrorCode.CONCURRENT_TRANSACTIONS not in errors.values()
                or self._clock.monotonic() >= give_up_s
            ):
                return begun.verified(errors)
            await asyncio.sleep(backoff.next_delay() / 1000)
            requested = None


class _PendingVerifications:
    """The partitions in which a transaction is being verified, with the tokens (guards) that their logs have issued."""

    def __init__(self, transaction: ProducerTransaction, operation: SupportedOperation) -> None:
        self._transaction = transaction
        self._operation = operation
        self.errors: dict[TopicPartition, ErrorCode] = {}
        self.guards: dict[TopicPartition, VerificationGuard] = {}

    def start(self, replicas: ReplicaManager, partition: TopicPartition, sequence: int) -> None:
        transaction = self._transaction
        try:
            guard = replicas.replica(*partition).start_verification(
                transaction.producer_id, sequence, transaction.producer_epoch, self._operation.supports_epoch_bump
            )
        except ApiError as error:
            self.errors[partition] = error.code
        else:
            if guard is not None:
                self.guards[partition] = guard

    def verified(self, errors: Errors = _NO_ERRORS) -> VerificationResult:
        """Returns the verification's result, including the `errors` that the coordinator reported."""
        return VerificationResult({**self.errors, **errors}, self.guards)
