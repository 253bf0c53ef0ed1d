"""Creates the topic of a cell, and fills it with plain requests, so that both builds get the same batches."""

import time

from client.topics import NewTopic, create_topic
from tests.faults.client_events.comparison.outcomes import ABORTED
from tests.faults.client_events.comparison.workload import PARTITIONS
from tests.faults.client_events.raw_producer import RawProducer
from tests.support.compacted_logs import is_clean
from tests.support.waiting import wait_until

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


class Backlog:
    """Each record's value is its unique key, and then spaces."""

    def __init__(self, cell, leader, coordinator):
        self._cell, self._leader, self._coordinator = cell, leader, coordinator
        self._now_ms = int(time.time() * 1000)
        self._count = 0
        self._producer = RawProducer(leader, coordinator, cell.name)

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
        RawProducer(self._leader, self._coordinator, self._cell.name).init().write(0, records[:1], self._now_ms)
        self._write(0, records)

    def _write_transactions(self, count):
        plain, name = self._producer, self._cell.name
        self._producer = RawProducer(self._leader, self._coordinator, name, transactional_id=name).init()
        for number in range(TRANSACTIONS):
            is_committed = number != 1
            self._producer.begin_transaction(range(PARTITIONS))
            self._fill(count // TRANSACTIONS, "backlog" if is_committed else ABORTED)
            self._producer.end_transaction(commits=is_committed)
        self._producer.init()
        self._producer = plain

    def _fill(self, count, prefix="backlog"):
        batch_records = 5 if self._cell.link == "slow" else 10
        for number in range(count // batch_records):
            self._write(number % PARTITIONS, self._build_records(batch_records, prefix))

    def _build_records(self, count, prefix="backlog"):
        keys = [f"{prefix}-{self._count + each}".encode() for each in range(count)]
        self._count += count
        return [(key, key.ljust(RECORD_BYTES)) for key in keys]

    def _write(self, partition, pairs, timestamp=None):
        self._producer.write(partition, pairs, timestamp or self._now_ms)
