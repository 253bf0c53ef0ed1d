"""Asks transaction coordinators to add partitions to a transaction, or to verify that the transaction already includes
them.

A partition's leader asks before a producer's first append to the partition in a transaction (KIP-890). For newer
clients, the coordinator is asked to add the partition. Older clients add it themselves, so for them the coordinator
only verifies. The coordinator is the leader of the `__transaction_state` partition that the transactional id hashes to.

At most one request is in flight to each remote broker. Calls that arrive meanwhile are queued, and sent together in the
next request. That request can have only one entry per transactional id. A call may arrive while another call for the
same id is queued. The producer has then given up on the queued call, so the new call replaces it. But if the queued
call has a newer producer epoch, the new call fails instead.

If the coordinator does not respond, the call fails with NETWORK_EXCEPTION, which makes the producer retry. Counterpart:
AddPartitionsToTxnManager.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass, field
from typing import Protocol

from broker.coordinator.runtime.results import ResultOrFuture, map_result, result_or_future
from broker.coordinator.transactions.transaction_verification import ProducerTransaction, SupportedOperation
from broker.environment.deferred import Deferred
from broker.metadata.image import MetadataImage
from broker.metadata.registrations import Endpoint
from protocol.coordinator.partitioning import TRANSACTION_STATE_TOPIC, partition_for
from protocol.errors import ErrorCode
from protocol.ids import TopicPartition
from protocol.messages.add_partitions_to_txn import AddPartitionsToTxnRequest, AddPartitionsToTxnResponse
from protocol.schema import Message, UnsupportedVersionError

logger = logging.getLogger(__name__)

Errors = Mapping[TopicPartition, ErrorCode]
"""The error code of each partition that could not be verified or added to the transaction."""

RequestTransaction = AddPartitionsToTxnRequest.AddPartitionsToTxnTransaction


class CoordinatorConnection(Protocol):
    async def send(self, request: Message) -> Message: ...

    def close(self) -> None: ...


LocalCoordinator = Callable[[ProducerTransaction, Collection[TopicPartition], bool], ResultOrFuture[Errors]]
"""A function that asks this broker's own transaction coordinator to add or verify partitions. Its boolean argument is
`verify_only`. It returns an error code for each partition."""


@dataclass(slots=True, eq=False, repr=False)
class _PendingRequest:
    transaction: ProducerTransaction
    partitions: Collection[TopicPartition]
    operation: SupportedOperation
    deferred: Deferred[Errors] = field(default_factory=Deferred)
    """The request's eventual result. If a result is set more than once, only the first counts."""

    def fail(self, code: ErrorCode) -> None:
        self.deferred.give(dict.fromkeys(self.partitions, code))

    def request(self) -> RequestTransaction:
        topics: dict[str, list[int]] = {}
        for topic, partition in self.partitions:
            topics.setdefault(topic, []).append(partition)
        return RequestTransaction(
            transactional_id=self.transaction.transactional_id,
            producer_id=self.transaction.producer_id,
            producer_epoch=self.transaction.producer_epoch,
            verify_only=not self.operation.supports_epoch_bump,
            topics=[
                AddPartitionsToTxnRequest.AddPartitionsToTxnTopic(name=name, partitions=partitions)
                for name, partitions in topics.items()
            ],
        )


class AddPartitionsToTxnManager:
    def __init__(
        self,
        node_id: int,
        image: Callable[[], MetadataImage],
        endpoint_of: Callable[[int], Endpoint | None],
        connect: Callable[[Endpoint], CoordinatorConnection],
        local: LocalCoordinator,
    ) -> None:
        """Creates the manager. `endpoint_of` returns a live broker's endpoint on the inter-broker listener."""
        self._node_id = node_id
        self._image = image
        self._endpoint_of = endpoint_of
        self._connect = connect
        self.local = local
        self.failures = 0
        """The number of partitions whose verification failed. Either the partition was not in the transaction, or the
        coordinator gave no answer.
        """
        self._brokers: dict[int, _BrokerQueue] = {}
        self._is_closed = False

    def ask(
        self, transaction: ProducerTransaction, partitions: Collection[TopicPartition], operation: SupportedOperation
    ) -> ResultOrFuture[Errors]:
        """Asks the transaction's coordinator to verify or add partitions, and returns the errors to report to the
        producer.
        """

        def for_producer(errors: Errors) -> Errors:
            if not any(errors.values()):
                return {}
            failed = {each: _error_for_producer(code, operation) for each, code in errors.items() if code}
            self.failures += len(failed)
            return failed

        broker_id = None if self._is_closed else self._coordinator_of(transaction.transactional_id)
        if broker_id == self._node_id:
            return map_result(self.local(transaction, partitions, not operation.supports_epoch_bump), for_producer)
        if broker_id is None or (endpoint := self._endpoint_of(broker_id)) is None:
            return for_producer(dict.fromkeys(partitions, ErrorCode.COORDINATOR_NOT_AVAILABLE))
        broker = self._brokers.get(broker_id)
        if broker is None or broker.endpoint != endpoint:
            if broker is not None:
                broker.close()
            broker = self._brokers[broker_id] = _BrokerQueue(endpoint, self._connect(endpoint))
        pending = _PendingRequest(transaction, partitions, operation)
        pending.deferred.map(for_producer)
        broker.ask(pending)
        return result_or_future(pending.deferred)

    def _coordinator_of(self, transactional_id: str) -> int | None:
        topic = self._image().topics.by_name.get(TRANSACTION_STATE_TOPIC)
        if topic is None or not topic.partitions:
            return None
        partition = topic.partitions.get(partition_for(transactional_id, len(topic.partitions)))
        return None if partition is None or partition.leader < 0 else partition.leader

    def close(self) -> None:
        """Fails all pending requests."""
        self._is_closed = True
        for broker in self._brokers.values():
            broker.close()
        self._brokers.clear()


class _BrokerQueue:
    """The AddPartitionsToTxn requests that are pending for the coordinator on one remote broker."""

    def __init__(self, endpoint: Endpoint, connection: CoordinatorConnection) -> None:
        self.endpoint = endpoint
        self._connection = connection
        self._waiting: dict[str, _PendingRequest] = {}
        self._asking: asyncio.Task[None] | None = None
        self._is_closed = False

    def ask(self, pending: _PendingRequest) -> None:
        transactional_id, epoch = pending.transaction.transactional_id, pending.transaction.producer_epoch
        present = self._waiting.get(transactional_id)
        if present is not None:
            present_epoch = present.transaction.producer_epoch
            if present_epoch > epoch:
                pending.fail(ErrorCode.INVALID_PRODUCER_EPOCH)
                return
            is_same = present_epoch == epoch
            present.fail(ErrorCode.NETWORK_EXCEPTION if is_same else ErrorCode.INVALID_PRODUCER_EPOCH)
        self._waiting[transactional_id] = pending
        if self._asking is None:
            self._asking = asyncio.get_running_loop().create_task(self._run())

    async def _run(self) -> None:
        try:
            while self._waiting and not self._is_closed:
                requests, self._waiting = self._waiting, {}
                await self._send(requests)
        finally:
            self._asking = None

    async def _send(self, requests: dict[str, _PendingRequest]) -> None:
        request = AddPartitionsToTxnRequest(transactions=[each.request() for each in requests.values()])
        try:
            response = await self._connection.send(request)
        except UnsupportedVersionError as error:
            logger.warning("%s cannot verify transactions, so none is verified: %s", self.endpoint, error)
            for pending in requests.values():
                pending.deferred.give({})
        except OSError as error:
            # Another place logs which brokers cannot be reached, and not for each producer.
            logger.debug("%s could not be reached to verify transactions: %s", self.endpoint, str(error) or repr(error))
        except Exception:
            logger.exception("%s could not be reached to verify transactions", self.endpoint)
        else:
            assert isinstance(response, AddPartitionsToTxnResponse)
            _complete_requests(response, requests)
        finally:
            for pending in requests.values():
                pending.fail(ErrorCode.NETWORK_EXCEPTION)  # Only if it has no response yet.

    def close(self) -> None:
        self._is_closed = True
        self._connection.close()
        if self._asking is not None:
            self._asking.cancel()
        for pending in self._waiting.values():
            pending.fail(ErrorCode.NETWORK_EXCEPTION)


def _complete_requests(response: AddPartitionsToTxnResponse, requests: Mapping[str, _PendingRequest]) -> None:
    if response.error_code:
        code = ErrorCode(response.error_code)
        # A producer can do nothing about brokers that may not talk to each other.
        if code == ErrorCode.CLUSTER_AUTHORIZATION_FAILED:
            code = ErrorCode.INVALID_TXN_STATE
        for pending in requests.values():
            pending.fail(code)
        return
    for result in response.results_by_transaction:
        requested = requests.get(result.transactional_id)
        if requested is not None:
            requested.deferred.give(
                {
                    TopicPartition(topic.name, each.partition_index): ErrorCode(each.partition_error_code)
                    for topic in result.topic_results
                    for each in topic.results_by_partition
                    if each.partition_error_code
                }
            )


def _error_for_producer(code: ErrorCode, operation: SupportedOperation) -> ErrorCode:
    """Translates a coordinator's error into an error that is valid for the version of the producer's request."""
    if code == ErrorCode.PRODUCER_FENCED:
        return ErrorCode.INVALID_PRODUCER_EPOCH
    if code == ErrorCode.TRANSACTION_ABORTABLE and operation is SupportedOperation.VERIFY:
        return ErrorCode.INVALID_TXN_STATE
    return code
