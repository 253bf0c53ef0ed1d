"""A bank whose clients keep running while its cluster is lost and restored.

A transfer is a transaction of three records: a debit and a credit in two partitions, and its number in a compacted
topic. Two consumer groups and a queue read the transfers.
"""

from __future__ import annotations

import threading
import time
from collections import Counter
from contextlib import suppress

from confluent_kafka import KafkaException

from client.addresses import parse_addresses
from client.client import Client
from client.errors import ClientError
from client.groups import committed
from client.offsets import leaders, offsets_at
from client.share_consumer import Acknowledgement, ShareConsumer
from client.share_groups import start_offsets
from client.topics import NewTopic, create_topic
from protocol.constants import LATEST
from protocol.records.batch import iter_batches
from tests.support.librdkafka import group_consumer, producer, read_topics
from tests.support.queues import new_queue
from tests.support.waiting import DEADLINE_S, wait_until

TRANSFERS, LATEST_TRANSFER, QUEUE = "transfers", "latest-transfer", "auditors"
ACCOUNTS = 3
PROTOCOLS = ("classic", "consumer")
HALF = 0
"""The number of the transfer that is half written when the cluster is lost."""
RECONNECTING = {"reconnect.backoff.max.ms": 200, "log_level": 0}


def number_in(value):
    return int(value.split()[0])


def _positions(client):
    return [*(committed(client, each) for each in PROTOCOLS), start_offsets(client, QUEUE)]


class Bank:
    def __init__(self, bootstrap):
        self.bootstrap = bootstrap
        self.committed_at_ms = {}
        """When each transfer's commit was acknowledged."""
        self.last_number = HALF
        self.seen = {name: set() for name in (*PROTOCOLS, QUEUE)}
        self._stopping = threading.Event()
        self._threads = []
        self._errors = []

    def client(self):
        return Client(parse_addresses(self.bootstrap))

    def open(self, replicas):
        with self.client() as client:
            create_topic(client, NewTopic(TRANSFERS, ACCOUNTS, replicas))
            compacted = {"cleanup.policy": "compact", "segment.ms": "500", "min.cleanable.dirty.ratio": "0.01"}
            create_topic(client, NewTopic(LATEST_TRANSFER, 1, replicas, configs=compacted))
            wait_until(lambda: len(leaders(client, [TRANSFERS])) == ACCOUNTS)
            new_queue(client, QUEUE, TRANSFERS)
        for work, *arguments in ((self._transfer,), (self._audit,), *((self._read, each) for each in PROTOCOLS)):
            self._threads.append(threading.Thread(target=self._run, args=(work, *arguments), daemon=True))
            self._threads[-1].start()

    def close(self):
        self._stopping.set()
        for thread in self._threads:
            thread.join(DEADLINE_S)

    def _run(self, work, *arguments):
        try:
            work(*arguments)
        except Exception as error:
            self._errors.append(error)

    def _transactional(self, name):
        teller = producer(self.bootstrap, {"transactional.id": name, "linger.ms": 0, **RECONNECTING})
        self._retrying(teller.init_transactions)
        return teller

    def _retrying(self, call):
        while not self._stopping.is_set():
            try:
                return call(1)
            except KafkaException as error:
                if not error.args[0].retriable():
                    raise

    def _transfer(self):
        """Handles errors as librdkafka's documentation says: it retries, aborts, or creates a new producer."""
        teller = self._transactional("teller")
        while not self._stopping.wait(0.01):
            self.last_number = number = self.last_number + 1
            try:
                teller.begin_transaction()
                teller.produce(TRANSFERS, f"{number} {-number}", partition=number % ACCOUNTS)
                teller.flush(1)
                teller.produce(TRANSFERS, f"{number} {number}", partition=(number + 1) % ACCOUNTS)
                teller.produce(LATEST_TRANSFER, str(number), key="latest")
                self._retrying(teller.commit_transaction)
                if not self._stopping.is_set():
                    self.committed_at_ms[number] = time.time_ns() // 1_000_000
            except (KafkaException, SystemError) as error:
                teller = self._recover(teller, error)

    def _recover(self, teller, error):
        """Returns a producer that can begin a transaction."""
        # After a fatal error during a commit, librdkafka can reject every abort with a retriable error.
        if not (isinstance(error, KafkaException) and error.args[0].fatal()):
            with suppress(KafkaException):
                self._retrying(teller.abort_transaction)
                return teller
        return self._transactional("teller")

    def _read(self, protocol):
        settings = {"group.protocol": protocol, "enable.auto.commit": True, "auto.commit.interval.ms": 100}
        timing = {"heartbeat.interval.ms": 200} if protocol == "classic" else {}
        consumer = group_consumer(self.bootstrap, protocol, {**settings, **timing, **RECONNECTING})
        consumer.subscribe([TRANSFERS])
        while not self._stopping.is_set():
            self.seen[protocol].update(each.value() for each in consumer.consume(500, 0.1) if each.error() is None)
        consumer.close()

    def _audit(self):
        with self.client() as client:
            worker = ShareConsumer(client, QUEUE, [TRANSFERS])
            while not self._stopping.is_set():
                with suppress(ClientError):
                    for partition, data, runs in worker.poll(0.1, 500):
                        offsets = {each for run in runs for each in range(run.first_offset, run.last_offset + 1)}
                        records = [each for batch in iter_batches(data) for each in batch.records()]
                        self.seen[QUEUE].update(each.value for each in records if each.offset in offsets)
                        worker.acknowledge(partition, dict.fromkeys(offsets, Acknowledgement.ACCEPT))

    def await_transfers(self, count):
        """Waits until this many more are committed, and every reader has them."""
        after = self.last_number

        def later():
            assert not self._errors, self._errors
            return [number for number in list(self.committed_at_ms) if number > after]

        wait_until(lambda: len(later()) >= count, "transfers are committed")
        self.await_readers(later())

    def await_readers(self, numbers):
        values = {f"{number} {amount}".encode() for number in numbers for amount in (number, -number)}
        for name, seen in self.seen.items():
            wait_until(lambda seen=seen: values <= seen, f"{name} has read the transfers")

    def begin_half_transfer(self):
        teller = self._transactional("slow-teller")
        teller.begin_transaction()
        teller.produce(TRANSFERS, f"{HALF} -1000000", partition=0)
        assert teller.flush(DEADLINE_S) == 0
        return teller

    def has_positions(self, client):
        return all(
            len(each) == ACCOUNTS and all(one and one.offset for one in each.values()) for each in _positions(client)
        )

    def check(self):
        """Checks the books and the positions of the readers. Returns the numbers of the transfers."""
        with self.client() as client:
            positions = _positions(client)
            ends = offsets_at(client, leaders(client, [TRANSFERS]), LATEST)
        for of_group in positions:
            assert len(of_group) == ACCOUNTS
            assert all(0 < position.offset <= ends[partition] for partition, position in of_group.items())
        read = read_topics(self.bootstrap, {TRANSFERS: ACCOUNTS, LATEST_TRANSFER: 1}, "read_committed")
        parts = Counter(number_in(each.value) for each in read[TRANSFERS])
        assert set(parts.values()) == {2}, [number for number, count in parts.items() if count != 2]
        assert sum(int(each.value.split()[1]) for each in read[TRANSFERS]) == 0
        assert number_in(read[LATEST_TRANSFER][-1].value) == max(parts)
        return set(parts)
