"""A producer load that records every acknowledged record, for verification afterwards.

Values are unique numbers, increasing per producer. A record counts as acknowledged if the client's delivery report says
so. A record without a report may or may not be stored, but never twice if the producer is idempotent.
"""

from __future__ import annotations

import threading
import time

from confluent_kafka import Message, Producer

from tests.support.librdkafka import Settings, read_all
from tests.support.waiting import DEADLINE_S

UNTOLD = -1
"""The offset of a record that the client considers acknowledged because a later one was."""

Places = dict[int, list[tuple[int, int]]]
"""Every value in a topic, with all the (partition, offset) positions that hold it."""


class RecordedLoad:
    """A producer on a thread of its own, writing until stopped; `acknowledged` maps value -> (partition, offset)."""

    def __init__(
        self,
        bootstrap: str,
        topic: str,
        partitions: int,
        *,
        first: int = 0,
        burst: int = 64,
        pause_s: float = 0.002,
        producer_class: type[Producer] = Producer,
        **settings: object,
    ) -> None:
        """After `burst` records it pauses. `settings` are librdkafka's."""
        self.topic = topic
        self.partitions = partitions
        self.burst = burst
        self.pause_s = pause_s
        self.acknowledged: dict[int, tuple[int, int]] = {}
        self.failures: list[str] = []
        """The errors of records that the client gave up on; their outcome is unknown."""
        self.next_value = first
        self._stopping = threading.Event()
        defaults = {"enable.idempotence": True, "linger.ms": 1, "message.timeout.ms": 120_000}
        self._producer = producer_class({"bootstrap.servers": bootstrap, "log_level": 0, **defaults, **settings})
        self._thread = threading.Thread(target=self._run, daemon=True)

    def start(self) -> RecordedLoad:
        self._thread.start()
        return self

    def stop(self) -> None:
        """Stops writing and abandons the records in flight; their outcome is unknown."""
        self._stopping.set()
        self._thread.join(DEADLINE_S)
        self._producer.purge()
        self._producer.flush(DEADLINE_S)  # A report that is never served would keep the producer alive.

    def finish(self, deadline_s: float = 60) -> None:
        """Stops writing and waits until every record has its report."""
        self._stopping.set()
        self._thread.join(DEADLINE_S)
        assert self._producer.flush(deadline_s) == 0, "records without a delivery report"

    def _delivered(self, error: object, message: Message) -> None:
        if error is None:
            value, partition, offset = message.value(), message.partition(), message.offset()
            assert isinstance(value, bytes) and partition is not None
            self.acknowledged[int(value.split()[0])] = (partition, UNTOLD if offset is None else offset)
        else:
            self.failures.append(str(error))

    def _run(self) -> None:
        while not self._stopping.is_set():
            value = self.next_value
            try:
                text = f"{value} {'x' * (value % 300)}"
                self._producer.produce(
                    self.topic, text.encode(), partition=value % self.partitions, on_delivery=self._delivered
                )
            except BufferError:
                self._producer.poll(0.05)
                continue
            self.next_value += 1
            self._producer.poll(0)
            if value % self.burst == 0:
                time.sleep(self.pause_s)


def read_values(bootstrap: str, topic: str, partitions: int, settings: Settings | None = None) -> Places:
    places: Places = {}
    for each in read_all(bootstrap, topic, partitions, settings=settings):
        places.setdefault(int(each.value.split()[0]), []).append((each.partition, each.offset))
    return places


def assert_nothing_lost_or_duplicated(load: RecordedLoad, places: Places) -> None:
    lost = [
        value
        for value, (partition, offset) in load.acknowledged.items()
        if not any(there == partition and offset in (at, UNTOLD) for there, at in places.get(value, []))
    ]
    assert not lost, f"{len(lost)} of {len(load.acknowledged)} acknowledged records lost: {lost[:5]}"
    twice = [value for value, found in places.items() if len(found) > 1]
    assert not twice, f"{len(twice)} records stand twice: {[(value, places[value]) for value in twice[:5]]}"
    for partition in range(load.partitions):
        here = sorted((offset, value) for value, found in places.items() for p, offset in found if p == partition)
        values = [value for _, value in here]
        assert values == sorted(values), f"partition {partition} is out of order"
