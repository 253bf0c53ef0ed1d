"""Clients that run while nodes are killed, and measure how long they stall.

There are Java's (StallClient.java) and librdkafka's. Each has a group consumer, and a producer with the defaults plus
idempotence and acks=all.
"""

from __future__ import annotations

import subprocess
import threading
import time
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import NamedTuple, Protocol

from confluent_kafka import Consumer, KafkaError, Message, Producer

from tests.support.kafka_peer import QUICK, kafka_libs, programs
from tests.support.librdkafka import read_all
from tests.support.waiting import wait_until

INTERVAL_S = 0.005
WARM_UP_S = 0.5
DEADLINE_S = 180.0
QUIET_S = 1.0
"""How long it is watched, once everything is through, whether more comes of it."""
UNTOLD = -1
"""The offset of a record that the client considers acknowledged because a later one was."""


class Sample(NamedTuple):
    """The longest stalls since the mark, in seconds, and whether all records sent since the probe have arrived."""

    producer_s: float
    consumer_s: float
    has_acknowledged: bool
    has_consumed: bool


class End(NamedTuple):
    acknowledged: dict[int, int]
    """Value to offset."""
    failed: int
    """Given up by the producer."""
    unseen: int
    """Acknowledged, and never given to the consumer."""


class StallClient(Protocol):
    name: str

    def begin(self, bootstrap: str, topic: str, interval_s: float = INTERVAL_S) -> None: ...
    def mark(self) -> None: ...
    def probe(self) -> None: ...
    def look(self) -> Sample: ...
    def end(self) -> End: ...


def until[T](condition: Callable[[], T], what: str) -> T:
    return wait_until(condition, what, DEADLINE_S)


def measure_stalls(clients: Sequence[StallClient], strike: Callable[[], None]) -> list[float]:
    """Returns the longest stall of each client's producer and consumer, from the fault until all work again."""
    for client in clients:
        client.mark()
    strike()
    for client in clients:
        client.probe()
    for client in clients:
        until(lambda client=client: all(client.look()[2:]), f"{client.name} goes on")  # type: ignore[misc]
    time.sleep(QUIET_S)
    return [each for client in clients for each in client.look()[:2]]


def count_records(bootstrap: str, topic: str, end: End, settings: Mapping[str, str] | None = None) -> dict[str, int]:
    places: dict[int, list[int]] = {}
    for read in read_all(bootstrap, topic, settings=settings):
        places.setdefault(int(read.value), []).append(read.offset)
    lost = sum(
        value not in places or offset not in (*places[value], UNTOLD) for value, offset in end.acknowledged.items()
    )
    return {
        "acknowledged": len(end.acknowledged),
        "failed": end.failed,
        "lost": lost,
        "duplicated": sum(len(found) > 1 for found in places.values()),
        "unseen": end.unseen,
    }


class JavaClient:
    name = "java"

    def __init__(self, directory: Path, settings: Path | None = None) -> None:
        self._register = directory / "register"
        command = ["java", "-Xms256m", "-Xmx256m", *QUICK, "-cp", f"{programs()}:{kafka_libs()}/*", "StallClient"]
        if settings is not None:
            command.append(str(settings))
        self._process = subprocess.Popen(
            command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True
        )

    def _do(self, *words: object) -> dict[str, float]:
        assert self._process.stdin is not None and self._process.stdout is not None
        self._process.stdin.write("\t".join(map(str, words)) + "\n")
        self._process.stdin.flush()
        status, *answer = self._process.stdout.readline().strip().split("\t")
        if status != "ok":
            raise RuntimeError(f"{words}: {status} {' '.join(answer)}")
        return {name: float(value) for name, value in (word.split("=") for word in answer)}

    def controller(self, bootstrap: str) -> int:
        """The node that leads the quorum."""
        return int(self._do("controller", bootstrap)["id"])

    def begin(self, bootstrap: str, topic: str, interval_s: float = INTERVAL_S) -> None:
        self._do("begin", bootstrap, topic, round(interval_s * 1000))

    def mark(self) -> None:
        self._do("mark")

    def probe(self) -> None:
        self._do("probe")

    def look(self) -> Sample:
        told = self._do("look")
        return Sample(told["producer"], told["consumer"], bool(told["acknowledged"]), bool(told["consumed"]))

    def end(self) -> End:
        told = self._do("end", self._register)
        lines = (line.split() for line in self._register.read_text().splitlines())
        return End({int(value): int(offset) for value, offset in lines}, int(told["failed"]), int(told["unseen"]))

    def close(self) -> None:
        self._process.kill()
        self._process.wait()


class _Gaps:
    """The longest time between two events in a row."""

    def __init__(self) -> None:
        self._last_s = time.monotonic()
        self._longest_s = 0.0
        self.newest = -1

    def event(self, value: int) -> None:
        now_s = time.monotonic()
        self._longest_s = max(self._longest_s, now_s - self._last_s)
        self._last_s = now_s
        self.newest = max(self.newest, value)

    def mark(self) -> None:
        self._longest_s = 0.0

    @property
    def longest_s(self) -> float:
        return max(self._longest_s, time.monotonic() - self._last_s)


class LibrdkafkaClient:
    name = "librdkafka"

    def __init__(self, producer: Mapping[str, str] | None = None, consumer: Mapping[str, str] | None = None) -> None:
        self._producer_settings = producer or {}
        self._consumer_settings = consumer or {}

    def begin(self, bootstrap: str, topic: str, interval_s: float = INTERVAL_S) -> None:
        self._topic = topic
        self._interval_s = interval_s
        self._acknowledged: dict[int, int] = {}
        self._consumed: set[int] = set()
        self._failed = 0
        self._next = self._first_probed = 0
        self._produced, self._read = _Gaps(), _Gaps()
        self._is_sending = self._is_reading = True
        quiet = {"bootstrap.servers": bootstrap, "log_level": 0}
        self._producer = Producer({**self._producer_settings, **quiet, "enable.idempotence": True})
        self._consumer = Consumer(
            {**self._consumer_settings, **quiet, "group.id": topic, "auto.offset.reset": "earliest"}
        )
        self._consumer.subscribe([topic])
        self._threads = [threading.Thread(target=run, daemon=True) for run in (self._send, self._receive)]
        for thread in self._threads:
            thread.start()
        self._until(round(WARM_UP_S / interval_s))

    def _until(self, count: int) -> None:
        deadline = time.monotonic() + DEADLINE_S
        target = self._next + count
        while min(self._produced.newest, self._read.newest) < target:
            if time.monotonic() > deadline:
                raise RuntimeError(f"no progress: {self._produced.newest} {self._read.newest} of {target}")
            time.sleep(0.01)

    def _send(self) -> None:
        due_s = time.monotonic()
        while self._is_sending:
            due_s += self._interval_s
            self._producer.poll(max(0.0, due_s - time.monotonic()))
            while time.monotonic() < due_s:
                self._producer.poll(max(0.0, due_s - time.monotonic()))
            try:
                self._producer.produce(self._topic, str(self._next).encode(), on_delivery=self._delivered)
            except BufferError:
                continue
            self._next += 1

    def _delivered(self, error: KafkaError | None, message: Message) -> None:
        if error is not None:
            self._failed += 1
            return
        value, offset = int(message.value() or b""), message.offset()
        self._acknowledged[value] = UNTOLD if offset is None else offset
        self._produced.event(value)

    def _receive(self) -> None:
        while self._is_reading:
            message = self._consumer.poll(0.1)
            if message is not None and message.error() is None:
                value = int(message.value() or b"")
                self._consumed.add(value)
                self._read.event(value)

    def mark(self) -> None:
        self._produced.mark()
        self._read.mark()

    def probe(self) -> None:
        self._first_probed = self._next

    def look(self) -> Sample:
        first = self._first_probed
        return Sample(
            self._produced.longest_s, self._read.longest_s, self._produced.newest >= first, self._read.newest >= first
        )

    def end(self) -> End:
        self._is_sending = False
        self._threads[0].join()
        self._failed += self._producer.flush(DEADLINE_S)
        deadline = time.monotonic() + DEADLINE_S
        while not self._consumed.issuperset(self._acknowledged) and time.monotonic() < deadline:
            time.sleep(0.02)
        self._is_reading = False
        self._threads[1].join()
        self._consumer.close()
        return End(self._acknowledged, self._failed, len(set(self._acknowledged) - self._consumed))
