"""A worker that takes one job at a time from a queue, retries failed jobs, and rejects invalid ones.

The broker does the waiting and keeps the dead letters. `barnabas apply cluster.yaml` sets them up.

`barnabas group replay workers` queues the dead letters again.
"""

import json
import logging
import signal
from collections.abc import Callable
from threading import Event
from typing import Any

from confluent_kafka import AcknowledgeType, Message, ShareConsumer

logger = logging.getLogger(__name__)


class Worker:
    def __init__(self, bootstrap_servers: str, handle: Callable[[Any], None]) -> None:
        """`handle` must be idempotent, because a job can be delivered more than once."""
        self._handle = handle
        self._config = {
            "bootstrap.servers": bootstrap_servers,
            "group.id": "workers",
            "share.acknowledgement.mode": "explicit",
            "max.poll.records": 1,  # All jobs of one poll must finish within one lock.
        }

    def run(self, stop: Event) -> None:
        with ShareConsumer(self._config) as consumer:
            consumer.subscribe(["jobs"])
            while not stop.is_set():
                for message in consumer.poll(0.2):
                    consumer.acknowledge(message, self._process(message))
                for partition, error in consumer.commit_sync().items():
                    if error is not None:
                        logger.warning("jobs of partition %d may run again: %s", partition.partition, error)

    def _process(self, message: Message) -> AcknowledgeType:
        if message.error() is not None:
            logger.error("offset %s cannot be read: %s", message.offset(), message.error())
            return AcknowledgeType.RELEASE
        try:
            job = json.loads(message.value() or b"")
        except ValueError:
            logger.exception("offset %s is not a job", message.offset())
            return AcknowledgeType.REJECT  # A retry cannot help, so it becomes a dead letter at once.
        try:
            self._handle(job)
        except Exception:
            logger.exception("offset %s has failed", message.offset())
            return AcknowledgeType.RELEASE  # It comes back after the backoff, up to the delivery limit.
        return AcknowledgeType.ACCEPT


if __name__ == "__main__":
    stopping = Event()
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, lambda *_: stopping.set())
    Worker("localhost:9092", print).run(stopping)
