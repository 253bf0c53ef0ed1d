"""Creates the topic of a cell, and fills it with plain requests, so that both builds get the same batches."""

import time

from client.topics import NewTopic, create_topic
from protocol.errors import ErrorCode
from protocol.messages.add_partitions_to_txn import AddPartitionsToTxnRequest, AddPartitionsToTxnResponse
from protocol.messages.end_txn import EndTxnRequest, EndTxnResponse
from protocol.messages.init_producer_id import InitProducerIdRequest, InitProducerIdResponse
from protocol.messages.produce import ProduceRequest, ProduceResponse
from protocol.records.builder import build_batch
from protocol.records.record import Record
from tests.faults.client_events.comparison.outcomes import ABORTED
from tests.faults.client_events.comparison.workload import PARTITIONS
from tests.support.compacted_logs import is_clean
from tests.support.waiting import poll, wait_until
from tests.support.wire import ask

RECORD_BYTES = 10_000
BACKLOG_RECORDS = 2400
"""Enough for the polls with pauses, at the usual 1 MB for each partition and response."""
SLOW_LINK_RECORDS = 60
LARGE_BATCH_RECORDS = 50
"""More than a response that is limited to a slow link."""
TRANSACTIONS = 4
SEGMENT_MS = 1_200_000
"""Segments roll by the timestamps of their records, so nothing waits for this time."""
COMPACTED = {"cleanup.policy": "compact", "segment.ms": str(SEGMENT_MS), "min.cleanable.dirty.ratio": "0"}
RETRIED = (
    ErrorCode.NOT_LEADER_OR_FOLLOWER,
    ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
    ErrorCode.COORDINATOR_NOT_AVAILABLE,
    ErrorCode.COORDINATOR_LOAD_IN_PROGRESS,
    ErrorCode.NOT_COORDINATOR,
    ErrorCode.CONCURRENT_TRANSACTIONS,
)


def _ask_until_accepted(node, request, version, response_type, find_error=lambda response: response.error_code):
    def attempt():
        return ask(node.bootstrap, request, version, response_type)

    response = poll(attempt, lambda each: find_error(each) not in RETRIED, f"a {type(request).__name__}", pause_s=0.05)
    assert not find_error(response), response
    return response


class Backlog:
    """Each record's value is its unique key, and then spaces."""

    def __init__(self, cell, leader, coordinator):
        self._cell, self._leader, self._coordinator = cell, leader, coordinator
        self._now_ms = int(time.time() * 1000)
        self._count = 0
        self._transactional_id = None
        self._producer = None
        self._sequences = {}

    def create(self, client):
        cell = self._cell
        configs = COMPACTED if cell.topic == "compacted" else {}
        create_topic(client, NewTopic(cell.name, assignment=[[self._leader.id]] * PARTITIONS, configs=configs))
        count = SLOW_LINK_RECORDS if cell.link == "slow" else BACKLOG_RECORDS
        if cell.topic == "compacted":
            self._write_empty_and_large_batch()
            self._fill(count - LARGE_BATCH_RECORDS)
        elif cell.topic == "transactional":
            self._write_transactions(count)
        else:
            self._fill(count)

    def compact(self):
        """Leaves a gap behind the records that the application has written so far, and waits for the cleaner."""
        for _ in range(2):
            self._write(0, [(b"twice", b"twice")])
        self._write(0, [(b"last", b"last")], self._now_ms + 2 * SEGMENT_MS)
        wait_until(lambda: is_clean(self._leader.data, self._cell.name), f"{self._cell.name} is compacted")

    def _write_empty_and_large_batch(self):
        """The cleaner keeps the last batch of an idempotent producer, even without its records."""
        records = self._build_records(LARGE_BATCH_RECORDS)
        self._start_producer()
        self._write(0, records[:1])
        self._producer = None
        self._write(0, records)

    def _write_transactions(self, count):
        self._transactional_id = name = self._cell.name
        self._start_producer()
        producer_id, epoch = self._producer.producer_id, self._producer.producer_epoch
        topic = AddPartitionsToTxnRequest.AddPartitionsToTxnTopic(name=name, partitions=[*range(PARTITIONS)])
        begin = AddPartitionsToTxnRequest(
            v3_and_below_transactional_id=name,
            v3_and_below_producer_id=producer_id,
            v3_and_below_producer_epoch=epoch,
            v3_and_below_topics=[topic],
        )

        def find_error(response):
            return response.results_by_topic_v3_and_below[0].results_by_partition[0].partition_error_code

        for number in range(TRANSACTIONS):
            is_committed = number != 1
            _ask_until_accepted(self._coordinator, begin, 3, AddPartitionsToTxnResponse, find_error)
            self._fill(count // TRANSACTIONS, "backlog" if is_committed else ABORTED)
            end = EndTxnRequest(
                transactional_id=name, producer_id=producer_id, producer_epoch=epoch, committed=is_committed
            )
            _ask_until_accepted(self._coordinator, end, 3, EndTxnResponse)
        self._start_producer()  # It is refused until the last markers are written.

    def _start_producer(self):
        request = InitProducerIdRequest(transactional_id=self._transactional_id, transaction_timeout_ms=600_000)
        self._producer = _ask_until_accepted(self._coordinator, request, 4, InitProducerIdResponse)

    def _fill(self, count, prefix="backlog"):
        batch_records = 5 if self._cell.link == "slow" else 10
        for number in range(count // batch_records):
            self._write(number % PARTITIONS, self._build_records(batch_records, prefix))

    def _build_records(self, count, prefix="backlog"):
        keys = [f"{prefix}-{self._count + each}".encode() for each in range(count)]
        self._count += count
        return [(key, key.ljust(RECORD_BYTES)) for key in keys]

    def _write(self, partition, pairs, timestamp=None):
        records = [Record(offset, timestamp or self._now_ms, *pair) for offset, pair in enumerate(pairs)]
        producer = {}
        if self._producer is not None:
            sequence = self._sequences.get(partition, 0)
            self._sequences[partition] = sequence + len(records)
            producer = {"producer_id": self._producer.producer_id, "producer_epoch": self._producer.producer_epoch}
            producer |= {"base_sequence": sequence, "is_transactional": self._transactional_id is not None}
        data = ProduceRequest.PartitionProduceData(index=partition, records=build_batch(records, **producer))
        topics = [ProduceRequest.TopicProduceData(name=self._cell.name, partition_data=[data])]
        request = ProduceRequest(transactional_id=self._transactional_id, acks=-1, timeout_ms=30_000, topic_data=topics)
        _ask_until_accepted(
            self._leader, request, 9, ProduceResponse, lambda each: each.responses[0].partition_responses[0].error_code
        )
