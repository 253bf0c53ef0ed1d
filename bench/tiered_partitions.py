"""How the work of tiered storage grows with the partitions: `python -m bench.tiered_partitions [COUNT ...]`.

Each partition gets a few small segments that are only in a folder store. The figures are CPU seconds of the node and
its I/O process:

    restart    from the start of the process until the remote segments of every partition are known
    replay     while one consumer reads all partitions from their start
    deletion   from the deletion of the topic until the store is empty
"""

from __future__ import annotations

import argparse
import json
import os
import sys
import tempfile
import time
from pathlib import Path

import psutil
from confluent_kafka import OFFSET_BEGINNING, Consumer, TopicPartition

from client.addresses import parse_addresses
from client.client import Client
from client.topics import delete_topics
from protocol.messages.list_offsets import ListOffsetsRequest, ListOffsetsResponse
from tests.support.librdkafka import create_topic, producer
from tests.support.node import BarnabasNode
from tests.support.tiering import EARLIEST_LOCAL, LATEST_TIERED
from tests.support.wire import ask

TOPIC = "tiered"
SEGMENTS = 3
DEADLINE_S = 600
POLL_S = 0.25
SETTINGS = {"log.retention.check.interval.ms": "5000", "log.initial.task.delay.ms": "0"}


def cpu_s(node: BarnabasNode) -> float:
    process = psutil.Process(node.pid)
    return sum(sum(each.cpu_times()[:4]) for each in (process, *process.children()))


def wait_for_offsets(node: BarnabasNode, count: int, timestamp: int, offset: int) -> None:
    partitions = [ListOffsetsRequest.ListOffsetsPartition(partition_index=n, timestamp=timestamp) for n in range(count)]
    topics = [ListOffsetsRequest.ListOffsetsTopic(name=TOPIC, partitions=partitions)]
    for _ in range(round(DEADLINE_S / POLL_S)):
        (found,) = ask(node.bootstrap, ListOffsetsRequest(replica_id=-1, topics=topics), 9, ListOffsetsResponse).topics
        if all(each.offset >= offset for each in found.partitions):
            return
        time.sleep(POLL_S)
    raise TimeoutError(f"not all partitions have reached offset {offset}")


def fill(node: BarnabasNode, count: int) -> None:
    config = {"remote.storage.enable": "true", "local.retention.ms": "1", "segment.ms": "60000", "retention.ms": "-1"}
    create_topic(node.bootstrap, TOPIC, count, config=config)
    writer, first_ms = producer(node.bootstrap), int(time.time() * 1000) - 3_600_000
    for number in range(SEGMENTS + 1):  # Each timestamp is late enough to begin a segment.
        for partition in range(count):
            writer.produce(TOPIC, bytes(10_000), partition=partition, timestamp=first_ms + number * 120_000)
        assert writer.flush(DEADLINE_S) == 0
    wait_for_offsets(node, count, EARLIEST_LOCAL, SEGMENTS + 1)


def replay(node: BarnabasNode, count: int) -> None:
    consumer = Consumer({"bootstrap.servers": node.bootstrap, "group.id": "replay", "enable.auto.commit": False})
    consumer.assign([TopicPartition(TOPIC, each, OFFSET_BEGINNING) for each in range(count)])
    for _ in range(count * (SEGMENTS + 1)):
        record = consumer.poll(DEADLINE_S)
        assert record is not None and record.error() is None
    consumer.close()


def delete(node: BarnabasNode, store: Path) -> None:
    with Client(parse_addresses(node.bootstrap)) as client:
        delete_topics(client, [TOPIC])
    for _ in range(round(DEADLINE_S / POLL_S)):
        if not any(name.startswith("0") for _, _, names in os.walk(store) for name in names):
            return
        time.sleep(POLL_S)
    raise TimeoutError("the store still has objects")


def measure(directory: Path, count: int) -> dict[str, float]:
    (store := directory / "store").mkdir(parents=True)
    node = BarnabasNode(directory, {"barnabas.tiered.url": store.as_uri(), **SETTINGS}).start()
    try:
        fill(node, count)
        node.stop()
        wait_for_offsets(node.start(), count, LATEST_TIERED, SEGMENTS)
        restarted = cpu_s(node)
        replay(node, count)
        replayed = cpu_s(node)
        delete(node, store)
        figures = {"restart": restarted, "replay": replayed - restarted, "deletion": cpu_s(node) - replayed}
    finally:
        node.kill()
    return {name: round(seconds, 2) for name, seconds in figures.items()}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("counts", type=int, nargs="*", default=[100, 1000])
    for count in parser.parse_args().counts:
        with tempfile.TemporaryDirectory() as root:
            sys.stdout.write(json.dumps({"partitions": count, **measure(Path(root), count)}) + "\n")


if __name__ == "__main__":
    main()
