"""Writes batches and transactions with plain requests, so that the test decides what each batch contains."""

from protocol.errors import ErrorCode
from protocol.messages.add_partitions_to_txn import AddPartitionsToTxnRequest, AddPartitionsToTxnResponse
from protocol.messages.end_txn import EndTxnRequest, EndTxnResponse
from protocol.messages.init_producer_id import InitProducerIdRequest, InitProducerIdResponse
from protocol.messages.produce import ProduceRequest, ProduceResponse
from protocol.records.builder import build_batch
from protocol.records.record import Record
from tests.support.waiting import NEVER_MS, poll
from tests.support.wire import ask

RETRIED = (
    ErrorCode.NOT_LEADER_OR_FOLLOWER,
    ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
    ErrorCode.COORDINATOR_NOT_AVAILABLE,
    ErrorCode.COORDINATOR_LOAD_IN_PROGRESS,
    ErrorCode.NOT_COORDINATOR,
    ErrorCode.CONCURRENT_TRANSACTIONS,
)


def ask_until_accepted(node, request, version, response_type, find_error=lambda response: response.error_code):
    def attempt():
        return ask(node.bootstrap, request, version, response_type)

    response = poll(attempt, lambda each: find_error(each) not in RETRIED, f"a {type(request).__name__}", pause_s=0.02)
    assert not find_error(response), response
    return response


class RawProducer:
    """A producer for one topic. It is idempotent once `init` has been called."""

    def __init__(self, leader, coordinator, topic, transactional_id=None):
        self._leader, self._coordinator, self._topic = leader, coordinator, topic
        self._transactional_id = transactional_id
        self._identity = {}
        self._sequences = {}

    def init(self):
        """Also waits until the markers of the previous transaction are written."""
        request = InitProducerIdRequest(transactional_id=self._transactional_id, transaction_timeout_ms=NEVER_MS)
        response = ask_until_accepted(self._coordinator, request, 4, InitProducerIdResponse)
        self._identity = {"producer_id": response.producer_id, "producer_epoch": response.producer_epoch}
        self._sequences = {}
        return self

    def begin_transaction(self, partitions):
        request = AddPartitionsToTxnRequest(
            v3_and_below_transactional_id=self._transactional_id,
            v3_and_below_producer_id=self._identity["producer_id"],
            v3_and_below_producer_epoch=self._identity["producer_epoch"],
            v3_and_below_topics=[
                AddPartitionsToTxnRequest.AddPartitionsToTxnTopic(name=self._topic, partitions=list(partitions))
            ],
        )

        def find_error(response):
            return response.results_by_topic_v3_and_below[0].results_by_partition[0].partition_error_code

        ask_until_accepted(self._coordinator, request, 3, AddPartitionsToTxnResponse, find_error)

    def end_transaction(self, *, commits):
        request = EndTxnRequest(transactional_id=self._transactional_id, committed=commits, **self._identity)
        ask_until_accepted(self._coordinator, request, 3, EndTxnResponse)

    def write(self, partition, pairs, timestamp, compression=0):
        """Writes the keys and values as one batch, and returns its first offset."""
        records = [Record(offset, timestamp, *pair) for offset, pair in enumerate(pairs)]
        producer = {}
        if self._identity:
            sequence = self._sequences.get(partition, 0)
            self._sequences[partition] = sequence + len(records)
            producer = {"base_sequence": sequence, "is_transactional": self._transactional_id is not None}
        batch = build_batch(records, compression=compression, **self._identity, **producer)
        data = ProduceRequest.PartitionProduceData(index=partition, records=batch)
        topics = [ProduceRequest.TopicProduceData(name=self._topic, partition_data=[data])]
        request = ProduceRequest(transactional_id=self._transactional_id, acks=-1, timeout_ms=30_000, topic_data=topics)
        response = ask_until_accepted(
            self._leader, request, 9, ProduceResponse, lambda each: each.responses[0].partition_responses[0].error_code
        )
        return response.responses[0].partition_responses[0].base_offset
