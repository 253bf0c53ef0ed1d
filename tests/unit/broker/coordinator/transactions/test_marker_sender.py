"""The sending of markers: their destination brokers, their batching into requests, and retries."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from operator import itemgetter

from broker.coordinator.transactions.marker_sender import RETRY_S, MarkerSender, errors_of
from broker.coordinator.transactions.pending_markers import PendingMarkers
from broker.coordinator.transactions.transaction import Transaction, TransactionState
from broker.environment.deferred import then
from broker.environment.time_slicing import group_by
from broker.metadata.delta import MetadataDelta
from broker.metadata.image import EMPTY_IMAGE, MetadataImage, MetadataProvenance
from broker.metadata.publishers import LoaderManifest
from broker.metadata.registrations import Endpoint
from protocol.errors import ErrorCode
from protocol.ids import TopicPartition, Uuid
from protocol.messages.write_txn_markers import WriteTxnMarkersRequest, WriteTxnMarkersResponse
from protocol.metadata.topics import PartitionChangeRecord, PartitionRecord, RemoveTopicRecord, TopicRecord
from protocol.schema import Message
from tests.support.coordinator_log import VirtualTime
from tests.unit.broker import transactions

OWN, OTHER, THIRD = 1, 2, 3
TOPIC_ID = Uuid(b"t" * 16)
FENCED = ErrorCode.TRANSACTION_COORDINATOR_FENCED

Errors = Callable[[TopicPartition], ErrorCode]


def t(partition: int) -> TopicPartition:
    return TopicPartition("t", partition)


def answer_to(request: WriteTxnMarkersRequest, error_of: Errors) -> WriteTxnMarkersResponse:
    result = WriteTxnMarkersResponse
    return result(
        markers=[
            result.WritableTxnMarkerResult(
                producer_id=marker.producer_id,
                topics=[
                    result.WritableTxnMarkerTopicResult(
                        name=topic.name,
                        partitions=[
                            result.WritableTxnMarkerPartitionResult(
                                partition_index=index, error_code=error_of(TopicPartition(topic.name, index))
                            )
                            for index in topic.partition_indexes
                        ],
                    )
                    for topic in marker.topics
                ],
            )
            for marker in request.markers
        ]
    )


class Broker:
    """A broker, this one or another. It keeps the requests that it gets, and answers when the test says so."""

    def __init__(self) -> None:
        self.asked: list[tuple[WriteTxnMarkersRequest, asyncio.Future[WriteTxnMarkersResponse]]] = []
        self.is_closed = False

    def write(self, request: WriteTxnMarkersRequest) -> asyncio.Future[WriteTxnMarkersResponse]:
        future: asyncio.Future[WriteTxnMarkersResponse] = asyncio.get_running_loop().create_future()
        self.asked.append((request, future))
        return future

    def write_markers(self, markers):
        partitions = group_by(markers, itemgetter(0))
        request = WriteTxnMarkersRequest(
            markers=[
                transactions.marker(*(each for _, each in of_marker), producer_id=marker.producer_id)
                for marker, of_marker in partitions.items()
            ]
        )
        return then(self.write(request), errors_of)

    async def send(self, request: WriteTxnMarkersRequest) -> Message:
        return await self.write(request)

    def close(self) -> None:
        self.is_closed = True
        for _, future in self.asked:
            if not future.done():
                future.set_exception(ConnectionError("the connection was given up"))

    def answer(self, error: ErrorCode = ErrorCode.NONE) -> None:
        request, future = self.asked.pop(0)
        future.set_result(answer_to(request, lambda _: error))

    def fail(self) -> None:
        self.asked.pop(0)[1].set_exception(ConnectionError("lost"))

    def partitions(self) -> list[list[tuple[int, list[int]]]]:
        """Returns the producer id and partitions of each marker, for each request that waits."""
        return [
            [(marker.producer_id, [i for topic in marker.topics for i in topic.partition_indexes])
             for marker in request.markers]
            for request, _ in self.asked
        ]  # fmt: skip


class Bench:
    def __init__(self, *leaders: int) -> None:
        self.image: MetadataImage = EMPTY_IMAGE
        self.time = VirtualTime()
        self.local = Broker()
        self.remote: dict[int, Broker] = {}
        self.ports = {OTHER: 92, THIRD: 93}
        self.coordinator_epoch: int | None = 4
        self.written: list[int] = []
        self.reports = 0
        self.sender = MarkerSender(
            OWN, self.local, lambda: self.image, self.endpoint_of, self.connect, self.time, self.time  # type: ignore[arg-type]
        )  # fmt: skip
        self.publish(
            TopicRecord(name="t", topic_id=TOPIC_ID),
            *(
                PartitionRecord(
                    partition_id=index,
                    topic_id=TOPIC_ID,
                    replicas=[OWN, OTHER, THIRD],
                    isr=[OWN, OTHER, THIRD],
                    leader=leader,
                )
                for index, leader in enumerate(leaders)
            ),
        )

    def endpoint_of(self, broker_id: int) -> Endpoint | None:
        port = self.ports.get(broker_id)
        return None if port is None else Endpoint(name="L", host="h", port=port, security_protocol=0)

    def connect(self, endpoint: Endpoint) -> Broker:
        broker = self.remote[endpoint.port] = Broker()
        return broker

    def publish(self, *records: Message) -> None:
        delta = MetadataDelta(self.image)
        for record in records:
            delta.replay(record)
        self.image = delta.apply(MetadataProvenance(1, 1, 0, True))
        self.sender.on_metadata(delta, self.image, LoaderManifest(is_snapshot=False))

    def lead(self, partition: int, leader: int) -> None:
        self.publish(PartitionChangeRecord(partition_id=partition, topic_id=TOPIC_ID, leader=leader))

    def decide(self, producer_id: int, *partitions: int) -> PendingMarkers:
        transaction = Transaction(
            transactional_id=str(producer_id),
            producer_id=producer_id,
            epoch=1,
            timeout_ms=1,
            state=TransactionState.PREPARE_COMMIT,
            partitions=frozenset(map(t, partitions)),
            last_update_ms=0,
            client_version=2,
        )
        pending = PendingMarkers(transaction, lambda: self.coordinator_epoch, self.on_written)
        self.sender.send(pending)
        return pending

    def on_written(self, finished):
        self.reports += 1
        self.written += [each.producer_id for each in finished]

    async def run_tasks(self) -> None:
        for _ in range(10):
            await asyncio.sleep(0)

    async def retry(self) -> None:
        self.time.pass_ms(RETRY_S * 1000)
        await self.run_tasks()


async def test_each_leader_gets_its_own_markers() -> None:
    bench = Bench(OWN, OTHER, THIRD, OTHER)
    bench.decide(7, 0, 1, 2, 3)
    await bench.run_tasks()
    other, third = bench.remote[92], bench.remote[93]
    assert bench.local.partitions() == [[(7, [0])]]
    assert other.partitions() == [[(7, [1, 3])]]
    assert third.partitions() == [[(7, [2])]]
    (marker,) = other.asked[0][0].markers
    assert (marker.producer_epoch, marker.transaction_result, marker.coordinator_epoch) == (1, True, 4)
    assert marker.transaction_version == 2
    for broker in (bench.local, other, third):
        assert bench.written == []
        broker.answer()
        await bench.run_tasks()
    assert bench.written == [7]


async def test_the_transactions_of_one_response_are_reported_together() -> None:
    bench = Bench(OWN, OWN)
    bench.decide(7, 0)
    bench.decide(8, 0, 1)
    await bench.run_tasks()
    bench.local.answer()
    await bench.run_tasks()
    assert (bench.written, bench.reports) == ([7, 8], 1)


async def test_markers_queued_during_a_request_share_the_next_one() -> None:
    bench = Bench(OTHER, OTHER, OTHER)
    bench.decide(7, 0)
    await bench.run_tasks()
    bench.decide(8, 1)
    bench.decide(9, 2)
    await bench.run_tasks()
    other = bench.remote[92]
    assert other.partitions() == [[(7, [0])]]
    other.answer()
    await bench.run_tasks()
    assert other.partitions() == [[(8, [1]), (9, [2])]]
    other.answer()
    await bench.run_tasks()
    assert bench.written == [7, 8, 9]


async def test_retriable_errors() -> None:
    bench = Bench(OWN, OTHER)
    bench.decide(7, 0, 1)
    await bench.run_tasks()
    for error in (ErrorCode.NOT_LEADER_OR_FOLLOWER, ErrorCode.NOT_ENOUGH_REPLICAS, ErrorCode.UNKNOWN_SERVER_ERROR):
        bench.local.answer(error)
        bench.remote[92].answer(error)
        await bench.run_tasks()
        assert bench.sender.waiting_count == 2 and not bench.local.asked
        await bench.retry()
    bench.local.answer()
    bench.remote[92].answer()
    await bench.run_tasks()
    assert bench.written == [7] and bench.sender.waiting_count == 0


async def test_an_answer_that_says_nothing_of_a_partition() -> None:
    bench = Bench(OTHER)
    bench.decide(7, 0)
    await bench.run_tasks()
    bench.remote[92].asked.pop(0)[1].set_result(WriteTxnMarkersResponse())
    await bench.run_tasks()
    await bench.retry()
    assert bench.remote[92].partitions() == [[(7, [0])]]


async def test_a_lost_connection_and_another_leader() -> None:
    bench = Bench(OTHER)
    bench.decide(7, 0)
    await bench.run_tasks()
    bench.remote[92].fail()
    await bench.run_tasks()
    bench.lead(0, OWN)
    await bench.run_tasks()
    assert bench.local.partitions() == [[(7, [0])]], "without waiting for the end of the pause"
    bench.local.answer()
    await bench.run_tasks()
    assert bench.written == [7]


async def test_a_hung_broker_does_not_hold_markers_of_partitions_with_new_leaders() -> None:
    bench = Bench(OTHER, OTHER)
    bench.decide(7, 0)
    await bench.run_tasks()
    bench.decide(8, 1)
    bench.lead(1, THIRD)
    await bench.run_tasks()
    assert bench.remote[93].partitions() == [[(8, [1])]]
    bench.lead(0, THIRD)
    await bench.run_tasks()
    await bench.retry()
    bench.remote[93].answer()
    await bench.run_tasks()
    assert bench.remote[93].partitions() == [[(7, [0])]]


async def test_a_partition_without_a_leader_gets_its_marker_later() -> None:
    bench = Bench(-1)
    bench.decide(7, 0)
    for _ in range(20):
        await bench.retry()
    assert bench.sender.waiting_count == 1
    bench.lead(0, OTHER)
    await bench.run_tasks()
    bench.remote[92].answer()
    await bench.run_tasks()
    assert bench.written == [7]


async def test_a_partition_that_is_gone_needs_none() -> None:
    bench = Bench(OTHER, -1)
    bench.decide(7, 0, 1)
    await bench.run_tasks()
    bench.remote[92].answer()
    await bench.run_tasks()
    bench.publish(RemoveTopicRecord(topic_id=TOPIC_ID))
    await bench.run_tasks()
    assert bench.written == [7]
    bench.decide(8, 0)
    assert bench.written == [7], "nothing is called back before `send` returns"
    await bench.run_tasks()
    assert bench.written == [7, 8]


async def test_a_broker_with_a_new_address() -> None:
    bench = Bench(OTHER)
    bench.decide(7, 0)
    await bench.run_tasks()
    before = bench.remote[92]
    bench.ports[OTHER] = 94
    bench.decide(8, 0)
    await bench.run_tasks()
    assert before.is_closed and bench.remote[94].partitions() == [[(8, [0])]]
    await bench.retry()
    bench.remote[94].answer()
    await bench.run_tasks()
    assert bench.remote[94].partitions() == [[(7, [0])]]


async def test_a_broker_with_an_unknown_address() -> None:
    bench = Bench(9)
    bench.decide(7, 0)
    await bench.run_tasks()
    assert bench.sender.waiting_count == 1
    bench.ports[9] = 99
    await bench.retry()
    assert bench.remote[99].partitions() == [[(7, [0])]]


async def test_a_fenced_marker_is_cancelled_unless_our_own_epoch_has_risen() -> None:
    bench = Bench(OTHER)
    pending = bench.decide(7, 0)
    await bench.run_tasks()
    bench.coordinator_epoch = 5
    bench.remote[92].answer(FENCED)
    await bench.run_tasks()
    await bench.retry()
    assert bench.remote[92].asked[0][0].markers[0].coordinator_epoch == 5
    bench.remote[92].answer(FENCED)
    await bench.run_tasks()
    await bench.retry()
    assert pending.is_cancelled and not bench.remote[92].asked and bench.written == []


async def test_cancelled_markers_are_not_sent() -> None:
    bench = Bench(OTHER, OWN)
    first, second = bench.decide(7, 0), bench.decide(8, 0, 1)
    second.cancel()
    await bench.run_tasks()
    assert bench.remote[92].partitions() == [[(7, [0])]] and not bench.local.asked
    first.cancel()
    bench.remote[92].answer()
    await bench.run_tasks()
    assert bench.written == [] and bench.sender.waiting_count == 0
    bench.coordinator_epoch = None
    bench.decide(9, 0, 1)
    await bench.run_tasks()
    assert not bench.remote[92].asked and not bench.local.asked


async def test_a_local_write_that_breaks() -> None:
    bench = Bench(OWN)
    bench.decide(7, 0)
    await bench.run_tasks()
    bench.local.fail()
    await bench.run_tasks()
    await bench.retry()
    bench.local.answer()
    await bench.run_tasks()
    assert bench.written == [7]


async def test_large_transactions_go_in_parts() -> None:
    bench = Bench(*(OTHER for _ in range(2_500)))
    bench.decide(7, *range(2_500))
    await bench.run_tasks()
    assert [len(each) for [*markers] in bench.remote[92].partitions() for _, each in markers] == [1000]
    for _ in range(3):
        assert bench.written == []
        bench.remote[92].answer()
        await bench.run_tasks()
    assert bench.written == [7]


async def test_closing_cancels_pending_markers() -> None:
    bench = Bench(OTHER, OWN, -1)
    bench.decide(7, 0, 1, 2)
    await bench.run_tasks()
    local = bench.local.asked[0][1]
    await bench.sender.close()
    assert bench.remote[92].is_closed and local.cancelled() and bench.sender.waiting_count == 0
    bench.decide(8, 0, 1, 2)
    await bench.retry()
    assert len(bench.local.asked) == 1 and bench.sender.waiting_count == 0
