"""The application's process. Each client writes what it was told into the ledger.

SIGUSR1 ends the writing, and SIGTERM everything. A client that fails is started again, as by a supervisor.
"""

from __future__ import annotations

import json
import os
import random
import signal
import sys
import threading
import time
import uuid
import zlib
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from typing import ClassVar
from weakref import WeakSet

from confluent_kafka import AcknowledgeType, KafkaException, Producer, ShareConsumer, TopicPartition
from confluent_kafka.admin import AdminClient
from confluent_kafka.cimpl import NewTopic

from tests.faults.soak.access import USER, Access
from tests.faults.soak.ledger import Ledger

RATES = {
    "app.orders": 15,
    "app.events": 25,
    "app.clicks": 12,
    "app.logs": 10,
    "app.profiles": 12,
    "app.sessions": 3,
    "app.jobs": 4,
    "app.scratch": 3,
    "app.typed": 1,
    "app.rare": 1 / 70,
}
"""Records per second."""
GROUPS = {
    "app.classic": ("classic", ["app.orders", "app.logs", "app.invoices", "app.scratch", "app.rare"]),
    "app.modern": ("consumer", ["app.events", "app.clicks", "app.invoices", "app.scratch"]),
}
SHORT_LIVED_RECORDS = 20
SHORT_LIVED_CONFIGS = (
    {},
    {"cleanup.policy": "compact"},
    {"remote.storage.enable": "true", "local.retention.ms": "5000"},
)


def number_of(message) -> int:
    """A record's unique number: the microsecond at which it was sent."""
    return int(dict(message.headers())["number"])


def checksum_of(message) -> int | None:
    return None if message.value() is None else zlib.crc32(message.value())


def place_of(message):
    return {"topic": message.topic(), "partition": message.partition(), "offset": message.offset()}


def is_poison(number: int) -> bool:
    return number % 23 == 0


class TransactionalProducer(Producer):
    """One that hangs is abandoned, but keeps logging in. With an old password, the watcher would rightly report it."""

    alive: ClassVar[WeakSet] = WeakSet()

    def __init__(self, settings):
        super().__init__(settings)
        self.alive.add(self)


class PasswordUpdater:
    def __init__(self, access: Access, *clients) -> None:
        self._access, self._clients, self._password = access, clients, ""

    def update(self) -> None:
        if (password := self._access.password()) != self._password:
            self._password = password
            for client in (*self._clients, *TransactionalProducer.alive):
                client.set_sasl_credentials(USER, password)


class Application:
    def __init__(self, access: Access, slowdown: float) -> None:
        self._access = access
        self._slowdown = slowdown
        self._ledger = Ledger(access.directory)
        self._writing_ends, self._reading_ends = threading.Event(), threading.Event()

    def run(self) -> None:
        # Creating app.scratch again can stop its producer, so that topic has its own.
        writers = [(self._produce, RATES.keys() - {"app.scratch"}), (self._produce, {"app.scratch"})]
        occasional = [(self._replay,), (self._use_short_lived_topic,), (self._register_schemas,)]
        readers = [(self._bill,), (self._work,), (self._work,), *[(self._consume, group) for group in GROUPS] * 2]
        clients = [(self._writing_ends, *each) for each in (*writers, *occasional)]
        clients += [(self._reading_ends, *each) for each in readers]
        for number in (signal.SIGUSR1, signal.SIGTERM):
            signal.signal(number, self._end)
        threads = [threading.Thread(target=self._supervise, args=each) for each in clients]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()

    def _end(self, number, _frame):
        self._writing_ends.set()
        if number == signal.SIGTERM:
            self._reading_ends.set()

    def _supervise(self, ends, client, *arguments):
        while not ends.is_set():
            try:
                client(*arguments)
            except Exception as error:
                self._ledger.add("client-errors", client=client.__name__, text=repr(error))
                ends.wait(2)

    def _produce(self, topics):
        tuning = {"enable.idempotence": True, "compression.type": "lz4", "linger.ms": 20}
        producer = Producer(self._access.settings("producer") | tuning)
        password, due, number = PasswordUpdater(self._access, producer), dict.fromkeys(topics, time.time()), 0
        try:
            while not self._writing_ends.wait(0.5 * self._slowdown):
                password.update()
                for topic in topics:
                    while due[topic] < time.time():
                        due[topic] += self._slowdown / RATES[topic]
                        number = max(number + 1, time.time_ns() // 1000)
                        is_tombstone = topic == "app.profiles" and random.random() < 0.1
                        value = None if is_tombstone else f"{number} {random.randbytes(150).hex()}"
                        key = f"k{int(random.paretovariate(0.3)) % 2000}"
                        report = partial(self._record_delivery, number)
                        producer.produce(topic, value, key, headers={"number": str(number)}, on_delivery=report)
                producer.poll(0)
        finally:
            producer.flush(60)

    def _record_delivery(self, number, error, message):
        fields = {"number": number, "key": message.key().decode(), "checksum": checksum_of(message)}
        self._ledger.add("failed" if error else "acked", **place_of(message), **fields, error=error and error.name())

    def _consume(self, group):
        """A member that is deployed again every few minutes."""
        protocol, topics = GROUPS[group]
        # Otherwise librdkafka's close() commits past the unread records of a transaction, also with Apache Kafka.
        consumer = self._access.consumer(group, {"group.protocol": protocol, "enable.auto.offset.store": False})
        password, end = PasswordUpdater(self._access, consumer), time.monotonic() + random.uniform(400, 1200)
        consumer.subscribe(topics)
        try:
            while not self._reading_ends.is_set() and time.monotonic() < end:
                password.update()
                if (message := consumer.poll(0.5)) is None:
                    continue
                if not message.error():
                    attempt = message.value().decode() if message.topic() == "app.invoices" else None
                    self._ledger.add(group, **place_of(message), number=number_of(message), attempt=attempt)
                    consumer.store_offsets(message)
                elif message.error().fatal():
                    raise KafkaException(message.error())
                else:
                    self._ledger.add("client-errors", client=group, text=str(message.error()))
        finally:
            consumer.close()

    def _bill(self):
        """Copies each order to the invoices exactly once."""
        producer = TransactionalProducer(self._access.settings("billing") | {"transactional.id": "app.billing"})
        consumer = self._access.consumer("app.billing", {"enable.auto.commit": False})
        password, orders = PasswordUpdater(self._access, producer, consumer), []
        retry = partial(self._retry, password)
        try:
            retry(producer.init_transactions)
            consumer.subscribe(["app.orders"], on_revoke=lambda *_: orders.clear(), on_lost=lambda *_: orders.clear())
            while not self._reading_ends.is_set():
                password.update()
                orders.clear()
                end = time.monotonic() + self._slowdown
                while time.monotonic() < end:
                    if (message := consumer.poll(0.2)) is not None and not message.error():
                        orders.append(message)
                if orders:
                    self._write_invoices(producer, consumer, orders, retry)
        finally:
            consumer.close()

    def _write_invoices(self, producer, consumer, orders, retry):
        """One transaction. Every tenth is aborted on purpose."""
        attempt, commits = uuid.uuid4().hex, random.random() > 0.1
        producer.begin_transaction()
        try:
            for order in orders:
                producer.produce("app.invoices", attempt, order.key(), headers=order.headers())
            ends = {order.partition(): order.offset() + 1 for order in orders}
            offsets = [TopicPartition("app.orders", *each) for each in ends.items()]
            retry(producer.send_offsets_to_transaction, offsets, consumer.consumer_group_metadata())
            retry(producer.commit_transaction if commits else producer.flush)
        except KafkaException as error:
            if not error.args[0].txn_requires_abort():
                raise
            commits = False
        if not commits:
            retry(producer.abort_transaction)
            for each in {order.partition(): order.offset() for order in reversed(orders)}.items():
                consumer.seek(TopicPartition("app.orders", *each))
        self._ledger.add("transactions", attempt=attempt, committed=commits)

    def _retry(self, password, call, *arguments):
        while True:
            password.update()
            # librdkafka's send_offsets_to_transaction can ignore its timeout, also with Apache Kafka.
            thread = ThreadPoolExecutor(1)
            try:
                return thread.submit(call, *arguments, 15).result(20)
            except KafkaException as error:
                self._ledger.add("client-errors", client="billing", text=f"{call.__name__}: {error}")
                if not error.args[0].retriable() or self._reading_ends.wait(0.5):
                    raise
            finally:
                thread.shutdown(wait=False)

    def _work(self):
        settings = self._access.settings("worker")
        with ShareConsumer(settings | {"group.id": "app.workers", "share.acknowledgement.mode": "explicit"}) as worker:
            worker.subscribe(["app.jobs"])
            while not self._reading_ends.is_set() and settings["sasl.password"] == self._access.password():
                jobs, confirmed = [], set()
                for message in worker.poll(1.0):
                    verdict = _verdict_on(message)
                    worker.acknowledge(message, getattr(AcknowledgeType, verdict))
                    if not message.error():
                        fields = {"number": number_of(message), "verdict": verdict, "received": time.time()}
                        jobs.append(place_of(message) | fields)
                try:
                    if jobs:
                        confirmed = {each.partition for each, error in worker.commit_sync().items() if error is None}
                finally:
                    for job in jobs:
                        self._ledger.add("jobs", **job, confirmed=job["partition"] in confirmed)

    def _replay(self):
        """Reads a topic from its start now and then, mostly from tiered storage."""
        while not self._writing_ends.wait(75 * self._slowdown):
            topic = random.choice(["app.events", "app.clicks", "app.invoices", "app.logs", "app.profiles"])
            self._ledger.add("replays", topic=topic, records=len(self._access.read_all(topic)))

    def _use_short_lived_topic(self):
        """With its own transactional producer and group. Half of the groups are left to expire."""
        if self._writing_ends.wait(5):
            return
        name = f"app.tmp{int(time.time()) % 100_000}"
        admin = AdminClient(self._access.settings(name))
        try:
            admin.create_topics([NewTopic(name, 2, config=random.choice(SHORT_LIVED_CONFIGS))])[name].result()
            self._ledger.add("short-lived", topic=name, read=self._write_and_read(name))
            self._writing_ends.wait(30)
        finally:
            admin = AdminClient(self._access.settings(name))  # The password may have changed.
            admin.delete_topics([name])[name].result()
        if random.random() < 0.5:
            admin.delete_consumer_groups([name])[name].exception()

    def _write_and_read(self, name):
        producer = TransactionalProducer(self._access.settings(name) | {"transactional.id": name})
        producer.init_transactions(60)
        producer.begin_transaction()
        for key in range(SHORT_LIVED_RECORDS):
            producer.produce(name, "value", str(key))
        producer.commit_transaction(60)
        consumer = self._access.consumer(name, {"group.protocol": random.choice(["classic", "consumer"])})
        consumer.subscribe([name])
        password, keys, end = PasswordUpdater(self._access, consumer), set(), time.monotonic() + 120
        while len(keys) < SHORT_LIVED_RECORDS and time.monotonic() < end:
            password.update()
            if (message := consumer.poll(1)) is not None and not message.error():
                keys.add(message.key())
        consumer.close()
        return len(keys)

    def _register_schemas(self):
        while not self._writing_ends.wait(10 * self._slowdown):
            field = f"f{time.time_ns()}"
            schema = {"type": "record", "name": "R", "fields": [{"name": field, "type": "int", "default": 0}]}
            url = f"{random.choice(self._access.registries)}/subjects/s{random.randrange(10)}-value/versions"
            response = self._access.ask_registry(url, {"schema": json.dumps(schema)})
            self._ledger.add("schemas", id=response["id"], field=field)


def _verdict_on(job):
    if job.error() or random.random() < 0.03:
        return "RELEASE"
    return "REJECT" if is_poison(number_of(job)) else "ACCEPT"


if __name__ == "__main__":
    directory, slowdown, bootstrap, *registries = sys.argv[1:]
    Application(Access(Path(directory), bootstrap, registries), float(slowdown)).run()
    os._exit(0)  # A client that hangs cannot be closed.
