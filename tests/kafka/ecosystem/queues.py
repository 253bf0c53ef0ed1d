"""A share group with more workers than partitions, over three nodes; the workers and the nodes are killed.

Jobs are written continuously. In the end a worker has accepted each job, or it is in the dead letter topic, and the
group has no lag. Two confirmed deliveries of one job never overlap, and none follows a confirmed end.
"""

from __future__ import annotations

import random
import re
import sys
import threading
import time
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import closing, contextmanager
from itertools import pairwise
from pathlib import Path
from typing import Any, NamedTuple

from confluent_kafka import Consumer, Message, Producer, TopicPartition
from confluent_kafka.admin import AlterConfigOpType, ConfigEntry, ConfigResource, ResourceType  # type: ignore[attr-defined]
from confluent_kafka.cimpl import NewTopic

from protocol.messages.describe_share_group_offsets import DescribeShareGroupOffsetsRequest as DescribeOffsets
from protocol.messages.describe_share_group_offsets import DescribeShareGroupOffsetsResponse
from tests.kafka.ecosystem import queue_worker
from tests.kafka.ecosystem.faults import DEADLINE_S, Faults, Node
from tests.kafka.ecosystem.program import AnyProgram, kill_all
from tests.kafka.ecosystem.queue_worker import ACCEPT, RELEASE, is_hopeless
from tests.support import wire
from tests.support.librdkafka import admin, read_all
from tests.support.waiting import wait_until

GROUP, TOPIC, DEAD_LETTERS = "workers", "jobs", "dlq.jobs"
PARTITIONS, WORKERS = 2, 3
JOBS_A_SECOND = 100
LOCK_S = 15
DELIVERIES_MAX = 10
"""A good job does not meet so many kills."""
SETTINGS = {
    "share.auto.offset.reset": "earliest",
    "share.record.lock.duration.ms": str(LOCK_S * 1000),
    "share.delivery.count.limit": str(DELIVERIES_MAX),
    "errors.deadletterqueue.topic.name": DEAD_LETTERS,
    "errors.deadletterqueue.copy.record.enable": "true",
}
_LINE = re.compile(r"^(sent|confirmed) (\d+) (\d) (\S+) (\S+) (\S+);", re.MULTILINE)


class Delivery(NamedTuple):
    is_confirmed: bool
    job: int
    verdict: int
    asked_s: float
    got_s: float
    sent_s: float


class Queue:
    """Writes jobs until `finish`, and collects its workers' output."""

    def __init__(self, bootstrap: str, workers: list[AnyProgram], producer_class: type[Producer]) -> None:
        self.workers = workers
        self.jobs = 0
        self._bootstrap = bootstrap
        self._failures: list[str] = []
        self._stopping = threading.Event()
        settings = {"enable.idempotence": True, "message.timeout.ms": 600_000, "log_level": 2}
        self._producer = producer_class({"bootstrap.servers": bootstrap, **settings})
        self._thread = threading.Thread(target=self._write, daemon=True)
        self._thread.start()

    def _write(self) -> None:
        def delivered(error: object, _: Message) -> None:
            if error is not None:
                self._failures.append(str(error))

        while not self._stopping.wait(5 / JOBS_A_SECOND):
            for job in range(self.jobs, self.jobs + 5):
                self._producer.produce(TOPIC, str(job), partition=job % PARTITIONS, on_delivery=delivered)
            self.jobs += 5
            self._producer.poll(0)

    def stop_writing(self) -> None:
        self._stopping.set()
        self._thread.join()

    def count(self) -> int:
        """How many acknowledgements were confirmed so far."""
        return sum(worker.log_text().count("\nconfirmed ") for worker in self.workers)

    def finish(self) -> str:
        """Waits until the group has no lag, checks all that has happened, and returns a summary."""
        self.stop_writing()
        assert self._producer.flush(DEADLINE_S) == 0 and self._failures == []
        stored = len(read_all(self._bootstrap, TOPIC, PARTITIONS))
        assert stored == self.jobs, f"the topic has {stored} records for {self.jobs} jobs"
        wait_until(self._has_no_lag, "the queue is empty", DEADLINE_S)
        deliveries = [
            Delivery(kind == "confirmed", int(job), int(verdict), float(asked), float(got), float(sent))
            for worker in self.workers
            for kind, job, verdict, asked, got, sent in _LINE.findall(worker.log_text())
        ]
        set_aside = self._set_aside()
        check_queue(self.jobs, deliveries, set_aside)
        count = sum(not each.is_confirmed for each in deliveries)
        return f"{self.jobs} jobs, {count} deliveries, {len(set_aside)} set aside, none lost"

    def _set_aside(self) -> set[int]:
        """Goes by the headers, because Apache Kafka copies no value once it has lost the partition."""
        jobs = set()
        with closing(Consumer({"bootstrap.servers": self._bootstrap, "group.id": "unused"})) as consumer:
            _, end_offset = consumer.get_watermark_offsets(TopicPartition(DEAD_LETTERS, 0), DEADLINE_S)
            consumer.assign([TopicPartition(DEAD_LETTERS, 0, 0)])
            for letter in consumer.consume(end_offset, DEADLINE_S):
                headers: Any = dict(letter.headers() or ())
                jobs.add(int(headers["__dlq.errors.offset"]) * PARTITIONS + int(headers["__dlq.errors.partition"]))
        return jobs

    def _has_no_lag(self) -> bool:
        topic = DescribeOffsets.DescribeShareGroupOffsetsRequestTopic(topic_name=TOPIC, partitions=[*range(PARTITIONS)])
        request = DescribeOffsets(
            groups=[DescribeOffsets.DescribeShareGroupOffsetsRequestGroup(group_id=GROUP, topics=[topic])]
        )
        (group,) = wire.ask(self._bootstrap.partition(",")[0], request, 1, DescribeShareGroupOffsetsResponse).groups
        return [each.lag for found in group.topics for each in found.partitions] == [0] * PARTITIONS


def check_queue(jobs: int, deliveries: Iterable[Delivery], set_aside: set[int]) -> None:
    accepted = set()
    confirmed: dict[int, list[Delivery]] = defaultdict(list)
    for each in deliveries:
        if each.verdict == ACCEPT:
            accepted.add(each.job)
        # After its lock expires, a worker may get a confirmation for a record that another worker has finished.
        if each.is_confirmed and each.sent_s - each.asked_s < LOCK_S / 2:
            confirmed[each.job].append(each)
    lost = set(range(jobs)) - accepted - set_aside
    assert not lost, f"{len(lost)} jobs are lost, such as {min(lost)}"
    assert set_aside == set(filter(is_hopeless, range(jobs))), "other jobs are set aside than the hopeless ones"
    for job, of_job in confirmed.items():
        for first, second in pairwise(sorted(of_job, key=lambda each: each.got_s)):
            assert first.sent_s < second.got_s, f"two workers had job {job} at once"
            assert first.verdict == RELEASE, f"job {job} was delivered again after its end"


@contextmanager
def working_queue(directory: Path, bootstrap: str, producer_class: type[Producer] = Producer) -> Iterator[Queue]:
    client = admin(bootstrap)
    topics = [
        NewTopic(TOPIC, PARTITIONS),
        NewTopic(DEAD_LETTERS, 1, config={"errors.deadletterqueue.group.enable": "true"}),
    ]
    for created in client.create_topics(topics).values():
        created.result(DEADLINE_S)
    entries = [
        ConfigEntry(name, value, incremental_operation=AlterConfigOpType.SET) for name, value in SETTINGS.items()
    ]
    group = ConfigResource(ResourceType.GROUP, GROUP, incremental_configs=entries)
    client.incremental_alter_configs([group])[group].result(DEADLINE_S)
    command = [sys.executable, "-P", queue_worker.__file__, bootstrap, GROUP, TOPIC]
    workers = [AnyProgram(directory / f"worker{number}", command) for number in range(WORKERS)]
    queue = Queue(bootstrap, workers, producer_class)
    try:
        for worker in queue.workers:
            worker.start()
        yield queue
    finally:
        queue.stop_writing()
        kill_all(queue.workers)


def run(directory: Path, nodes: Mapping[int, Node], *, kills: int, seed: int, say: Callable[[str], None]) -> Faults:
    with working_queue(directory, ",".join(each.bootstrap for each in nodes.values())) as queue:
        faults = Faults(nodes, queue.workers, GROUP, queue.count, random.Random(seed), queue=TOPIC)
        faults.until_more()
        while faults.kills < kills:
            began = time.monotonic()
            say(f"[{faults.kills}] {faults.round()}: {time.monotonic() - began:.1f} s, {queue.count()} confirmed")
        say(queue.finish())
        faults.seen = queue.jobs
    return faults
