"""Consumers of the three Python libraries behind one interface. They poll, note the values, and commit."""

import asyncio
from contextlib import contextmanager, suppress
from threading import Event, Thread

import aiokafka
import confluent_kafka
import kafka

POLL_S = 0.05


class Consumer:
    """`is_quick` shortens heartbeats and fetches. Otherwise the settings are the library's defaults."""

    def __init__(self):
        self.values = []
        self.revoked = 0
        """How many partitions were revoked or lost."""
        self.refused_commits = 0

    def note_revoked(self, partitions):
        self.revoked += len(partitions)

    def poll(self):
        if self.read():
            self.commit()

    def read(self):
        values = self._read()
        self.values += values
        return values


class Confluent(Consumer):
    settings = {}  # noqa: RUF012

    def __init__(self, servers, group, topics, *, is_quick=True, auto_commit=False, client_id="rdkafka"):
        super().__init__()
        settings = {"bootstrap.servers": servers, "group.id": group, "client.id": client_id, **self.settings}
        if is_quick:
            settings |= {"fetch.wait.max.ms": 50, "fetch.error.backoff.ms": 20, "auto.commit.interval.ms": 50}
            settings |= {} if "group.protocol" in settings else {"heartbeat.interval.ms": 100}
        self.client = confluent_kafka.Consumer({**settings, "enable.auto.commit": auto_commit})
        self.client.subscribe(topics, on_revoke=lambda _, partitions: self.note_revoked(partitions))

    def _read(self):
        return [each.value() for each in self.client.consume(100, POLL_S) if not each.error()]

    def commit(self):
        try:
            self.client.commit(asynchronous=False)
        except confluent_kafka.KafkaException:
            self.refused_commits += 1

    def close(self):
        self.client.close()


class Cooperative(Confluent):
    settings = {"partition.assignment.strategy": "cooperative-sticky"}  # noqa: RUF012


class ConsumerProtocol(Confluent):
    settings = {"group.protocol": "consumer"}  # noqa: RUF012


def _python_settings(servers, group, is_quick, auto_commit):
    quick = {"heartbeat_interval_ms": 100, "fetch_max_wait_ms": 50, "auto_commit_interval_ms": 50} if is_quick else {}
    return {"bootstrap_servers": servers.split(","), "group_id": group, "enable_auto_commit": auto_commit, **quick}


def _listener(base, consumer):
    class Listener(base):
        def on_partitions_revoked(self, revoked):
            consumer.note_revoked(revoked)

        def on_partitions_assigned(self, assigned):
            pass

    return Listener()


class KafkaPython(Consumer):
    def __init__(self, servers, group, topics, *, is_quick=True, auto_commit=False):
        super().__init__()
        self.client = kafka.KafkaConsumer(**_python_settings(servers, group, is_quick, auto_commit))
        # Version 3.0 loses its assignment if a join ends between two polls, so each poll must finish its join.
        coordinator = self.client._coordinator
        coordinator.ensure_active_group = lambda timeout_ms=None, join=coordinator.ensure_active_group: join()
        self.client.subscribe(topics, listener=_listener(kafka.ConsumerRebalanceListener, self))

    def _read(self):
        return [each.value for some in self.client.poll(POLL_S * 1000).values() for each in some]

    def commit(self):
        try:
            self.client.commit()
        except kafka.errors.KafkaError:
            self.refused_commits += 1

    def close(self):
        self.client.close()


class Aiokafka(Consumer):
    """Its event loop runs only during its calls."""

    def __init__(self, servers, group, topics, *, is_quick=True, auto_commit=False):
        super().__init__()

        async def start():
            self.client = aiokafka.AIOKafkaConsumer(**_python_settings(servers, group, is_quick, auto_commit))
            await self.client.start()
            self.client.subscribe(topics, listener=_listener(aiokafka.ConsumerRebalanceListener, self))

        self._loop = asyncio.new_event_loop()
        self._loop.run_until_complete(start())

    def _read(self):
        found = self._loop.run_until_complete(self.client.getmany(timeout_ms=POLL_S * 1000))
        return [each.value for some in found.values() for each in some]

    def commit(self):
        try:
            self._loop.run_until_complete(self.client.commit())
        except aiokafka.errors.KafkaError:
            self.refused_commits += 1

    def close(self):
        with suppress(asyncio.CancelledError):  # aiokafka lets the cancellation of its own tasks escape.
            self._loop.run_until_complete(self.client.stop())
        self._loop.close()


class Queue(Consumer):
    def __init__(self, servers, group, topics, *, is_quick=True):
        super().__init__()
        quick = {"fetch.wait.max.ms": 50} if is_quick else {}
        self.client = confluent_kafka.ShareConsumer({"bootstrap.servers": servers, "group.id": group, **quick})
        self.client.subscribe(topics)

    def _read(self):
        return [each.value() for each in self.client.poll(POLL_S) if not each.error()]

    def commit(self):
        self.refused_commits += any(self.client.commit_sync().values())

    def close(self):
        self.client.close()


LIBRARIES = [Confluent, Cooperative, ConsumerProtocol, Aiokafka, KafkaPython]


@contextmanager
def polled_in_thread(consumer):
    stop = Event()

    def run():
        while not stop.is_set():
            consumer.poll()

    thread = Thread(target=run)
    thread.start()
    try:
        yield consumer
    finally:
        stop.set()
        thread.join()
        consumer.close()
