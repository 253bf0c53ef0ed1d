"""Handles AddPartitionsToTxn in the format of version 4 and later. One request may have several transactions, which may
belong to different shards of this coordinator.

The API's request handler calls this module. Partition leaders in the same process call it directly. Counterpart: the
inner part of KafkaApis.handleAddPartitionsToTxnRequest.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence
from typing import Final

from broker.coordinator.runtime.results import ResultOrFuture, gather_results, map_result
from broker.coordinator.transactions.transaction import ProducerIdAndEpoch
from broker.coordinator.transactions.transaction_coordinator import TransactionCoordinator
from broker.coordinator.transactions.transaction_verification import ProducerTransaction
from protocol.errors import ErrorCode
from protocol.ids import TopicPartition
from protocol.messages.add_partitions_to_txn import AddPartitionsToTxnRequest, AddPartitionsToTxnResponse

NEWEST_VERSION: Final = 5
BATCH_VERSION: Final = 4
FENCED_VERSION: Final = 2
"""The first version of AddPartitionsToTxn whose clients know PRODUCER_FENCED (KIP-588)."""
CLIENT_TRANSACTION_VERSION: Final = 0
BROKER_TRANSACTION_VERSION: Final = 2
"""The transaction.version assumed for a producer when a broker adds partitions on its behalf."""

type Errors = Mapping[TopicPartition, ErrorCode]


class PartitionRequests:
    def __init__(self, coordinator: TransactionCoordinator, exists: Callable[[TopicPartition], bool]) -> None:
        """Creates the AddPartitionsToTxn handler. `exists` says whether a given partition is in the metadata."""
        self._coordinator = coordinator
        self._exists = exists

    def add_partitions(
        self,
        request: AddPartitionsToTxnRequest,
        version: int = NEWEST_VERSION,
        refused: Collection[str] = (),
    ) -> ResultOrFuture[AddPartitionsToTxnResponse]:
        """Handles an AddPartitionsToTxn request.

        `version` is the request version that the client sent, and determines the error codes. `refused` has the topics
        that the producer is not authorized to write to.
        """

        def respond(results: Sequence[Errors]) -> AddPartitionsToTxnResponse:
            return AddPartitionsToTxnResponse(
                results_by_transaction=[
                    AddPartitionsToTxnResponse.AddPartitionsToTxnResult(
                        transactional_id=transaction.transactional_id, topic_results=_results(transaction, errors)
                    )
                    for transaction, errors in zip(request.transactions, results, strict=True)
                ]
            )

        outcomes = [
            self.add(
                ProducerTransaction(each.transactional_id, each.producer_id, each.producer_epoch),
                [TopicPartition(topic.name, index) for topic in each.topics for index in topic.partitions],
                each.verify_only,
                version,
                refused,
            )
            for each in request.transactions
        ]
        if len(outcomes) == 1:  # Gathering would take a task.
            return map_result(outcomes[0], lambda errors: respond([errors]))
        return map_result(gather_results(outcomes), respond)

    def add(
        self,
        transaction: ProducerTransaction,
        partitions: Collection[TopicPartition],
        verify_only: bool,
        version: int = NEWEST_VERSION,
        refused: Collection[str] = (),
    ) -> ResultOrFuture[Errors]:
        """Adds partitions to one transaction, or only verifies them, and returns an error code for each partition."""
        if refused or not all(map(self._exists, partitions)):
            problems = {each: ErrorCode.UNKNOWN_TOPIC_OR_PARTITION for each in partitions if not self._exists(each)}
            problems |= {each: ErrorCode.TOPIC_AUTHORIZATION_FAILED for each in partitions if each.topic in refused}
            if problems:
                return {each: problems.get(each, ErrorCode.OPERATION_NOT_ATTEMPTED) for each in partitions}
        transactional_id, requested = transaction.transactional_id, frozenset(partitions)
        producer = ProducerIdAndEpoch(transaction.producer_id, transaction.producer_epoch)
        if verify_only:
            return map_result(
                self._coordinator.verify_partitions(transactional_id, producer, requested),
                lambda errors: {each: errors[each] for each in partitions},
            )
        is_of_broker = version >= BATCH_VERSION
        client_version = BROKER_TRANSACTION_VERSION if is_of_broker else CLIENT_TRANSACTION_VERSION

        def respond(error: ErrorCode) -> Errors:
            if version < FENCED_VERSION and error == ErrorCode.PRODUCER_FENCED:
                error = ErrorCode.INVALID_PRODUCER_EPOCH
            return dict.fromkeys(partitions, error)

        return map_result(
            self._coordinator.add_partitions(transactional_id, producer, requested, client_version), respond
        )


def _results(
    transaction: AddPartitionsToTxnRequest.AddPartitionsToTxnTransaction, errors: Errors
) -> list[AddPartitionsToTxnResponse.AddPartitionsToTxnTopicResult]:
    """Groups the partitions' error codes by topic, for the response.

    A requested topic without partitions gets an empty entry. If the request is `verify_only`, such a topic is left out,
    as in Kafka.
    """
    result = AddPartitionsToTxnResponse
    topics: dict[str, list[AddPartitionsToTxnResponse.AddPartitionsToTxnPartitionResult]]
    topics = {} if transaction.verify_only else {topic.name: [] for topic in transaction.topics}
    for partition, error in errors.items():
        topics.setdefault(partition.topic, []).append(
            result.AddPartitionsToTxnPartitionResult(
                partition_index=partition.partition, partition_error_code=int(error)
            )
        )
    return [
        result.AddPartitionsToTxnTopicResult(name=topic, results_by_partition=partitions)
        for topic, partitions in topics.items()
    ]
