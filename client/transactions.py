"""Lists and describes transactions. Also finds and aborts hanging transactions (KIP-664).

A transaction hangs if a partition still waits for the commit or abort marker, but the coordinator no longer knows about
the transaction. Such a transaction never ends, and blocks read_committed consumers. Counterparts:
`Admin.listTransactions`, `describeTransactions`, `describeProducers`, `abortTransaction`, `fenceProducers`.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence, Set
from itertools import chain
from operator import attrgetter
from typing import Final, NamedTuple

from client.client import OF_TRANSACTION, Client, Node
from client.coordinators import list_completely
from client.errors import check
from client.offsets import leaders
from protocol.coordinator.partitioning import TRANSACTION_STATE_TOPIC
from protocol.errors import ErrorCode
from protocol.ids import TopicPartition
from protocol.messages.describe_producers import DescribeProducersRequest, DescribeProducersResponse

ONGOING: Final = "Ongoing"
ENDED: Final = frozenset({"Empty", "CompleteCommit", "CompleteAbort", "Dead"})
"""The transaction states that mean that no transaction is in progress.

In these states, no partition should be waiting for the transaction's commit or abort marker.
"""
QUICK_ATTEMPTS: Final = 20
QUICK_PAUSE_S: Final = 0.05
TIMEOUT_MS: Final = 60_000
"""The transaction timeout in the InitProducerId request that fences a producer."""


class Listing(NamedTuple):
    id: str
    state: str
    producer_id: int
    coordinator: int


class Transaction(NamedTuple):
    id: str
    state: str
    coordinator: Node
    producer_id: int
    producer_epoch: int
    timeout_ms: int
    started_ms: int | None
    partitions: list[TopicPartition]


class OpenTransaction(NamedTuple):
    """A transaction that is open in one partition."""

    partition: TopicPartition
    start_offset: int
    producer_id: int
    producer_epoch: int
    coordinator_epoch: int
    last_ms: int
    """The time of the producer's last record in this partition."""


def list_transactions(client: Client, states: Collection[str] = (), longer_than_ms: int = -1) -> list[Listing]:
    """Lists the transactional ids, sorted by name. An id is left out if its coordinator is unavailable."""

    def attempt() -> list[Listing]:
        found = client.map(lambda each: list_transactions_at(client, each, states, longer_than_ms), client.view().nodes)
        # While an id moves to another coordinator, both may list it.
        by_id: dict[str, Listing] = {}
        for each in sorted(chain.from_iterable(found), key=attrgetter("id", "coordinator")):
            by_id.setdefault(each.id, each)
        return list(by_id.values())

    return client.retry(attempt)


def list_transactions_at(
    client: Client, broker: int, states: Collection[str] = (), longer_than_ms: int = -1
) -> list[Listing]:
    """Returns the transactional ids that the broker `broker` coordinates. Nothing is retried."""
    from protocol.messages.list_transactions import ListTransactionsRequest, ListTransactionsResponse

    request = ListTransactionsRequest(state_filters=sorted(states), duration_filter=longer_than_ms)
    response = client.ask(request, ListTransactionsResponse, broker)
    check(response.error_code)
    return [
        Listing(each.transactional_id, each.transaction_state, each.producer_id, broker)
        for each in response.transaction_states
    ]


def find_transactions(client: Client, is_enough: Callable[[list[Listing]], bool]) -> list[Listing]:
    """Lists transactional ids, and waits for unavailable coordinators only if the caller needs the missing ids.

    This function first gets the transactional ids from the coordinators that are available now, and passes that list to
    `is_enough`. If `is_enough` returns True, that list is the result. Otherwise the function waits for all
    coordinators, and raises UnreachableError on timeout.
    """
    found = list_transactions(client)
    if is_enough(found):
        return found
    return list_completely(client, TRANSACTION_STATE_TOPIC, lambda: list_transactions(client))


def transactional_ids(client: Client, producers: Set[int]) -> dict[int, str]:
    """Returns a map from producer id to transactional id.

    If a producer id in `producers` is missing from the result, then no coordinator knows that producer.
    """
    listed = find_transactions(client, lambda found: producers <= {each.producer_id for each in found})
    return {each.producer_id: each.id for each in listed}


def describe_transaction(client: Client, transactional_id: str) -> Transaction:
    """Returns the state of a transactional id.

    Raises RefusedError with TRANSACTIONAL_ID_NOT_FOUND if the id is unknown.
    """
    from protocol.messages.describe_transactions import DescribeTransactionsRequest, DescribeTransactionsResponse

    request = DescribeTransactionsRequest(transactional_ids=[transactional_id])

    def attempt() -> Transaction:
        coordinator = client.coordinator(transactional_id, OF_TRANSACTION)
        (found,) = client.ask_at(coordinator.address, request, DescribeTransactionsResponse).transaction_states
        check(found.error_code, operation="describe", transactional_id=transactional_id)
        return Transaction(
            transactional_id,
            found.transaction_state,
            coordinator,
            found.producer_id,
            found.producer_epoch,
            found.transaction_timeout_ms,
            found.transaction_start_time_ms if found.transaction_start_time_ms >= 0 else None,
            sorted(TopicPartition(topic.topic, number) for topic in found.topics for number in topic.partitions),
        )

    return client.retry(attempt)


def open_transactions(client: Client, topics: Collection[str]) -> list[OpenTransaction]:
    """Returns the open transactions in the topics' partitions, as their leaders report them."""

    def attempt() -> list[OpenTransaction]:
        by_leader: dict[int, list[TopicPartition]] = {}
        for partition, leader in leaders(client, topics).items():
            if leader is not None:
                by_leader.setdefault(leader, []).append(partition)
        found = client.map(lambda leader: open_at(client, leader, by_leader[leader]), by_leader)
        return sorted(each for of_leader in found for each in of_leader)

    return client.retry(attempt)


def open_at(client: Client, leader: int, partitions: Iterable[TopicPartition]) -> list[OpenTransaction]:
    """Returns the open transactions in partitions that one broker leads."""
    topics: dict[str, DescribeProducersRequest.TopicRequest] = {}
    for topic, number in sorted(partitions):
        asked = topics.setdefault(topic, DescribeProducersRequest.TopicRequest(name=topic))
        asked.partition_indexes.append(number)
    if not topics:
        return []
    response = client.ask(DescribeProducersRequest(topics=list(topics.values())), DescribeProducersResponse, leader)
    found: list[OpenTransaction] = []
    for answered in response.topics:
        for each in answered.partitions:
            check(each.error_code, each.error_message, "read", topic=answered.name)
            found += _open_in(TopicPartition(answered.name, each.partition_index), each.active_producers)
    return found


def _open_in(
    partition: TopicPartition, producers: Iterable[DescribeProducersResponse.ProducerState]
) -> list[OpenTransaction]:
    return [
        OpenTransaction(
            partition,
            each.current_txn_start_offset,
            each.producer_id,
            each.producer_epoch,
            max(0, each.coordinator_epoch),
            each.last_timestamp,
        )
        for each in producers
        if each.current_txn_start_offset >= 0
    ]


def find_hanging(client: Client, topics: Collection[str], before_ms: int) -> list[OpenTransaction]:
    """Returns the hanging transactions in the topics.

    Only transactions that have written no record since `before_ms` are considered.
    """
    candidates = [each for each in open_transactions(client, topics) if each.last_ms < before_ms]
    if not candidates:
        return []
    ids = transactional_ids(client, {each.producer_id for each in candidates})
    wanted = {ids[each.producer_id] for each in candidates if each.producer_id in ids}
    known = {
        each.producer_id: each for each in client.map(lambda name: describe_transaction(client, name), sorted(wanted))
    }
    found = hanging(candidates, known)
    # Excludes transactions that ended meanwhile.
    return sorted({*found} & {*open_transactions(client, {each.partition.topic for each in found})})


def hanging(candidates: Sequence[OpenTransaction], known: Mapping[int, Transaction]) -> list[OpenTransaction]:
    """Returns the open transactions in `candidates` that hang, because no coordinator will end them.

    A transaction hangs in a partition if its coordinator does not list that partition as part of the transaction.
    `known` has the coordinators' descriptions of transactions, by producer id.
    """

    def is_awaited(each: OpenTransaction) -> bool:
        found = known.get(each.producer_id)
        return (
            found is not None
            and found.state not in ENDED
            and found.producer_epoch >= each.producer_epoch
            and each.partition in found.partitions
        )

    return [each for each in candidates if not is_awaited(each)]


def abort_open(client: Client, transaction: OpenTransaction) -> None:
    """Aborts a transaction in one partition, bypassing the transaction coordinator."""
    from protocol.messages.write_txn_markers import WriteTxnMarkersRequest, WriteTxnMarkersResponse

    topic, number = transaction.partition
    marker = WriteTxnMarkersRequest.WritableTxnMarker(
        producer_id=transaction.producer_id,
        producer_epoch=transaction.producer_epoch,
        transaction_result=False,
        topics=[WriteTxnMarkersRequest.WritableTxnMarkerTopic(name=topic, partition_indexes=[number])],
        coordinator_epoch=transaction.coordinator_epoch,
    )

    def attempt() -> None:
        leader = leaders(client, [topic]).get(transaction.partition)
        check(ErrorCode.LEADER_NOT_AVAILABLE if leader is None else 0)
        assert leader is not None
        response = client.ask(WriteTxnMarkersRequest(markers=[marker]), WriteTxnMarkersResponse, leader)
        for written in response.markers:
            for each in written.topics:
                for partition in each.partitions:
                    check(partition.error_code, operation="alter", topic=topic)

    client.retry(attempt)


def abort_transaction(client: Client, transactional_id: str) -> None:
    """Makes the coordinator end the current transaction of a transactional id, and fences the id's producer."""
    from protocol.messages.init_producer_id import InitProducerIdRequest, InitProducerIdResponse

    request = InitProducerIdRequest(transactional_id=transactional_id, transaction_timeout_ms=TIMEOUT_MS)

    def attempt() -> None:
        coordinator = client.coordinator(transactional_id, OF_TRANSACTION, is_new=True)
        for _ in range(QUICK_ATTEMPTS):
            code = client.ask_at(coordinator.address, request, InitProducerIdResponse, newest=5).error_code
            if code != ErrorCode.CONCURRENT_TRANSACTIONS:
                break
            time.sleep(
                QUICK_PAUSE_S
            )  # The first request makes the coordinator end the transaction, which takes a moment.
        check(code, operation="write", transactional_id=transactional_id)

    client.retry(attempt)
