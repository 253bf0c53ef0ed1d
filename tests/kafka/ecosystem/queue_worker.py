"""A worker of a queue, with librdkafka: `python queue_worker.py BOOTSTRAP GROUP TOPIC`.

A job is a number, and its verdict follows from that. The worker prints each delivery before it acknowledges, and again
if the leader confirms. So a kill loses no line that matters.
"""

from __future__ import annotations

import os
import sys
import time
from typing import Any

import confluent_kafka
from confluent_kafka import KafkaException

ACCEPT, RELEASE, REJECT = 1, 2, 3
WORK_S = 0.02


def is_hopeless(job: int) -> bool:
    """Whether the job has to end in the dead letter topic."""
    return verdict_of(job, 2) != ACCEPT


def verdict_of(job: int, delivery_count: int) -> int:
    if job % 50 == 7:
        return REJECT
    return RELEASE if job % 97 == 3 or (job % 10 == 0 and delivery_count == 1) else ACCEPT


def _print(lines: list[str]) -> None:
    os.write(sys.stdout.fileno(), "".join(f"\n{line};" for line in lines).encode())


def main(bootstrap: str, group: str, topic: str) -> None:
    library: Any = confluent_kafka
    settings = {"bootstrap.servers": bootstrap, "group.id": group, "share.acknowledgement.mode": "explicit"}
    consumer = library.ShareConsumer({**settings, "log_level": 2})
    consumer.subscribe([topic])
    while True:
        asked_s = time.monotonic()
        try:
            messages = [each for each in consumer.poll(1.0) if each.error() is None]
        except KafkaException as error:
            _print([f"poll: {error}"])
            continue
        if not messages:
            continue
        got_s = time.monotonic()
        time.sleep(WORK_S)
        verdicts = [verdict_of(int(each.value()), each.delivery_count()) for each in messages]
        times = f"{asked_s} {got_s} {time.monotonic()}"
        lines = [f"{int(each.value())} {verdict} {times}" for each, verdict in zip(messages, verdicts, strict=True)]
        _print([f"sent {line}" for line in lines])
        for each, verdict in zip(messages, verdicts, strict=True):
            consumer.acknowledge(each, library.AcknowledgeType(verdict))
        good = {each.partition for each, error in consumer.commit_sync(30).items() if error is None}
        _print([f"confirmed {line}" for each, line in zip(messages, lines, strict=True) if each.partition() in good])


if __name__ == "__main__":
    main(*sys.argv[1:])
