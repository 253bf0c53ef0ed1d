"""The start of a node that knows many remote segments: `python -m bench.remote_segments [COUNT ...]`.

For each count it writes the records of so many finished copies to `__remote_log_metadata`, and restarts the node a few
times. The times are medians, from the start of the process:

    local      until a fetch of a local record succeeds
    loaded     until the remote segments are known
    slowest    the slowest local fetch between the two
"""

from __future__ import annotations

import argparse
import json
import statistics
import sys
import tempfile
import time
from pathlib import Path

import psutil

from broker.tiering.metadata_topic import metadata_partition
from protocol.ids import Uuid
from protocol.internal_topics import REMOTE_LOG_METADATA_TOPIC
from protocol.messages.fetch import FetchRequest, FetchResponse
from protocol.messages.metadata import MetadataRequest, MetadataResponse
from storage.remote.segment_metadata import RemoteSegment, SegmentState, encode_event, update_of
from tests.support.librdkafka import create_topic, produce, producer
from tests.support.node import BarnabasNode
from tests.support.tiering import offset_at
from tests.support.waiting import wait_until
from tests.support.wire import ask

TOPIC = "tiered"
METADATA_PARTITIONS = 50
EARLIEST_PENDING_UPLOAD = -6
STARTS = 3


def write_segments(bootstrap: str, count: int) -> None:
    request = MetadataRequest(topics=[MetadataRequest.MetadataRequestTopic(name=TOPIC)])
    topic_id = ask(bootstrap, request, 12, MetadataResponse).topics[0].topic_id
    partition, now_ms = metadata_partition(topic_id, 0, METADATA_PARTITIONS), int(time.time() * 1000)
    # A broker writes each record in a batch of its own.
    writer = producer(bootstrap, {"batch.num.messages": 1, "queue.buffering.max.messages": 0, "acks": 0})
    for number in range(count):
        segment = RemoteSegment(
            topic=TOPIC,
            topic_id=topic_id,
            partition=0,
            id=Uuid((number + 2).to_bytes(16)),
            start_offset=number * 1000,
            end_offset=number * 1000 + 999,
            max_timestamp_ms=now_ms,
            broker_id=1,
            event_timestamp_ms=now_ms,
            size=1 << 30,
            leader_epochs=((0, number * 1000),),
        )
        for event in (segment, update_of(segment, SegmentState.COPY_FINISHED, 1, now_ms)):
            writer.produce(REMOTE_LOG_METADATA_TOPIC, encode_event(event), partition=partition)
    assert writer.flush(200) == 0
    wait_until(lambda: _end_offset(bootstrap, partition) == 2 * count, "the records are written")


def _end_offset(bootstrap: str, partition: int) -> int:
    topic = FetchRequest.FetchTopic(
        topic=REMOTE_LOG_METADATA_TOPIC, partitions=[FetchRequest.FetchPartition(partition=partition)]
    )
    return ask(bootstrap, FetchRequest(topics=[topic]), 12, FetchResponse).responses[0].partitions[0].high_watermark


def fetch_local(bootstrap: str) -> bool:
    topic = FetchRequest.FetchTopic(topic=TOPIC, partitions=[FetchRequest.FetchPartition(partition_max_bytes=1000)])
    return bool(ask(bootstrap, FetchRequest(topics=[topic]), 12, FetchResponse).responses[0].partitions[0].records)


def is_loaded(bootstrap: str) -> bool:
    return offset_at(bootstrap, TOPIC, EARLIEST_PENDING_UPLOAD, version=11) >= 0


def measure_start(node: BarnabasNode) -> dict[str, float]:
    node.stop()
    started_s = time.monotonic()
    node.start()
    while not fetch_local(node.bootstrap):
        time.sleep(0.002)
    local_s, slowest_s = time.monotonic() - started_s, 0.0
    while not is_loaded(node.bootstrap):
        before_s = time.monotonic()
        assert fetch_local(node.bootstrap)
        slowest_s = max(slowest_s, time.monotonic() - before_s)
        time.sleep(0.02)
    loaded_s, memory_mb = time.monotonic() - started_s, psutil.Process(node.pid).memory_info().rss / 1e6
    return {"local_s": local_s, "loaded_s": loaded_s, "slowest_ms": slowest_s * 1000, "memory_mb": memory_mb}


def prepare(directory: Path, count: int) -> BarnabasNode:
    (directory / "store").mkdir(parents=True)
    node = BarnabasNode(directory, {"barnabas.tiered.url": (directory / "store").as_uri()}).start()
    try:
        create_topic(node.bootstrap, TOPIC, config={"remote.storage.enable": "true"})
        produce(node.bootstrap, TOPIC, [b"local"])
        wait_until(lambda: is_loaded(node.bootstrap), f"{REMOTE_LOG_METADATA_TOPIC} exists")
        write_segments(node.bootstrap, count)
    finally:
        node.stop()
    return node


def measure(node: BarnabasNode) -> dict[str, float]:
    try:
        starts = [measure_start(node) for _ in range(STARTS)]
    finally:
        node.stop()
    return {name: round(statistics.median(each[name] for each in starts), 2) for name in starts[0]}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("counts", type=int, nargs="*", default=[0, 25_000, 50_000, 100_000])
    with tempfile.TemporaryDirectory() as root:
        for count in parser.parse_args().counts:
            figures = measure(prepare(Path(root, str(count)), count))
            sys.stdout.write(json.dumps({"segments": count, **figures}) + "\n")


if __name__ == "__main__":
    main()
