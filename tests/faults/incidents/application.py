"""An application with its own topic and group, from which the situations are built."""

import json
import math
import time
from contextlib import closing, contextmanager

from confluent_kafka import OFFSET_END, AcknowledgeType, Consumer, Producer, ShareConsumer, TopicPartition
from confluent_kafka.admin import NewTopic

from protocol.extensions.files import WATCHED_GROUPS
from tests.support.waiting import DEADLINE_S

LIMIT_S = 30
"""It stands for the default of 15 minutes."""


def never():
    return False


def after(seconds):
    end_s = time.monotonic() + seconds
    return lambda: time.monotonic() >= end_s


def read_login(node, user):
    return json.loads((node.folder.parent / user / "confluent-kafka.json").read_text()) | {"log_level": 0}


class Application:
    def __init__(self, case, node, admin, producer, messages, stopping):
        self.user = f"app-{case.replace('_', '-')}"
        """The user of a situation that changes passwords or ACLs."""
        self.name = f"shop.{self.user}"
        self.node = node
        self.login = read_login(node, "shop")
        self.inputs = []
        """The partitions that get a record every second."""
        self.successes = 0
        """The records that it has read, accepted, written with its own producer, or kept as dead letters."""
        self.ended_by_itself = []
        """The findings that had ended before any repair."""
        self.is_repaired = False
        """Whether the test has begun to follow the remedy."""
        self._admin = admin
        self._producer = producer
        self._messages = messages
        self._stopping = stopping

    def create_topic(self, config=None, *, partitions=1, has_input=True, prefix="", suffix=""):
        name = prefix + self.name + suffix
        self._admin.create_topics([NewTopic(name, partitions, config=config or {})])[name].result(DEADLINE_S)
        if has_input:
            self.inputs += [(name, number) for number in range(partitions)]

    def write(self, partitions):
        for topic, number in partitions:
            self._producer.produce(topic, b"order", b"key", partition=number)

    def delete_records(self):
        for each in self._admin.delete_records([TopicPartition(self.name, 0, OFFSET_END)]).values():
            each.result(DEADLINE_S)

    def count_delivery(self, error, _):
        self.successes += error is None

    def use_own_user(self):
        self.node.run("client", self.user)
        self.node.run("acl", "allow", f"User:{self.user}", "produce,consume", "topic", self.name, "group", self.name)
        self.login = read_login(self.node, self.user)

    def pause(self, seconds=None):
        """Returns whether the test still runs."""
        return not self._stopping.wait(seconds)

    def find_reports(self, part="findings"):
        return [each for message in list(self._messages) for each in message[part] if self.user in each["text"]]

    def is_steady(self):
        return self.has_stored("is_steady")

    def has_stored(self, field):
        file = self.node.folder / "data" / WATCHED_GROUPS
        shards = json.loads(file.read_text()).values() if file.exists() else ()
        return any(each.get(self.name, {}).get(self.name, {}).get(field) for each in shards)

    @contextmanager
    def open_consumer(self, settings=None, *, is_member=True, suffix=""):
        own = {"group.id": self.name, "auto.offset.reset": "earliest", "enable.auto.commit": False}
        with closing(Consumer(self.login | own | {"fetch.wait.max.ms": 1000} | (settings or {}))) as consumer:
            if is_member:
                consumer.subscribe([self.name + suffix])
            else:
                consumer.assign([TopicPartition(self.name, 0)])
            yield consumer

    def read(self, consumer, until=never, count=math.inf):
        while count and not until() and self.pause(0):
            record = consumer.poll(1)
            if record is not None and record.error() is None:
                count -= 1
                self.successes += 1
                yield record

    def consume(self, consumer, until=never, count=math.inf, pause_s=0):
        for record in self.read(consumer, until, count):
            consumer.commit(record)
            self.pause(pause_s)

    def read_without_commits(self, consumer, until=never, count=math.inf):
        for _ in self.read(consumer, until, count):
            pass

    def retry_record(self, consumer, until=never):
        for record in self.read(consumer, until):
            consumer.seek(TopicPartition(record.topic(), record.partition(), record.offset()))
            self.pause(2)

    def run_consumer(self, until=never, count=math.inf, **options):
        with self.open_consumer(**options) as consumer:
            self.consume(consumer, until, count)

    def run_worker(self, results=(AcknowledgeType.ACCEPT,), until=never):
        with ShareConsumer(self.login | {"group.id": self.name, "share.acknowledgement.mode": "explicit"}) as worker:
            worker.subscribe([self.name])
            while not until() and self.pause(0):
                for job in worker.poll(1):
                    result = results[job.offset() % len(results)]
                    worker.acknowledge(job, result)
                    self.successes += result is AcknowledgeType.ACCEPT
                worker.commit_sync()

    def open_transactional_producer(self, timeout_ms=900_000):
        producer = Producer(self.login | {"transactional.id": self.name, "transaction.timeout.ms": timeout_ms})
        producer.init_transactions(DEADLINE_S)
        return producer
