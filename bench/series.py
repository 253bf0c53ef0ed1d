"""Measures the CPU time, memory and disk space of a full week of time series, with the fleet's topics and groups.

    python -m bench.series [--topics 200] [--partitions 10] [--interval-ms 200] [--samples 30]

A real node records a sample, which is copied into every point of a day and a week. The node then runs once without
series, and once with that file and a short sampling interval; the differences are the cost. Memory is read after the
console's largest queries. The disk space is the peak during a rewrite of the file. It needs Linux.
"""

from __future__ import annotations

import argparse
import sys
import tempfile
import time
from pathlib import Path
from typing import NamedTuple

from confluent_kafka import Producer
from msgspec.structs import replace

from bench.churn import rss_mb
from bench.fleet.load import Load
from bench.servers import cpu_clock_s
from broker.series.history import SeriesHistory
from broker.series.series_file import SeriesFile, restore_entries
from client.addresses import parse_addresses
from client.client import Client
from client.groups import commit
from client.series import ask_series, with_series_access
from client.settings import Settings
from client.topics import NewTopic, create_topic
from protocol.extensions.files import TIME_SERIES
from protocol.extensions.series_call import MINUTES, POINTS_KEPT, QUARTERS, ReadSeries, SeriesReply
from protocol.ids import TopicPartition
from storage.files import DiskFiles
from tests.support.node import BarnabasNode, running_node
from tests.support.waiting import DEADLINE_S, wait_until

INTERVAL_KEY = "barnabas.series.interval.ms"
LAG_INTERVAL_S = 2


class Usage(NamedTuple):
    cpu_s: float
    memory_mb: float
    query_cpu_s: float


def read(node: BarnabasNode, resolution: int, count: int) -> SeriesReply:
    addresses = parse_addresses(node.bootstrap)
    call = ReadSeries(resolution=resolution, count=count, with_topics=True, with_groups=True)
    with Client(addresses, with_series_access(Settings())) as client:
        reply = ask_series(client, addresses[0], call)
    assert reply is not None
    return reply


def fill_node(node: BarnabasNode, topics: int, partitions: int, groups: int) -> str:
    """Each group lags in two topics. Returns the cluster's id."""
    with Client(parse_addresses(node.bootstrap)) as client:
        names = [f"topic-{each}" for each in range(topics)]
        for name in names:
            create_topic(client, NewTopic(name, partitions))
        producer = Producer({"bootstrap.servers": node.bootstrap})
        for name in names[: 2 * groups]:
            producer.produce(name, bytes(200))
        assert producer.flush(DEADLINE_S) == 0
        for group in range(groups):
            own = [names[(2 * group + each) % topics] for each in range(2)]
            commit(client, f"group-{group}", {TopicPartition(name, n): 0 for name in own for n in range(partitions)})
        wait_until(lambda: len((reply := read(node, MINUTES, 1)).groups) == groups and not reply.is_loading)
        return str(client.view().cluster_id)


def fill_file(path: Path, cluster_id: str, interval_ms: int) -> float:
    """Returns the most megabytes that the file and its new copy take together."""
    history, file = SeriesHistory(interval_ms), SeriesFile(DiskFiles(), str(path), f"{cluster_id} 1", interval_ms)
    for batch in file.read_batches():
        restore_entries(history, batch)
    sample = max(history, key=lambda each: len(each.topics.packed_ids) + len(each.groups.packed_ids))
    now = time.time_ns() // 1_000_000 // interval_ms
    for resolution, count in POINTS_KEPT.items():
        for number in range(now // resolution - count, now // resolution):
            last = history.put(replace(sample, resolution=resolution, number=number))
    path.unlink()
    before = 0
    while True:
        file.write([last], [history.catalog, *history])
        if (size := path.stat().st_size) < before:
            return (before + size) / 1e6
        before = size


def measure(node: BarnabasNode, interval_ms: int, duration_s: float) -> Usage:
    node.properties[INTERVAL_KEY] = str(interval_ms)
    node.start()
    assert node.process is not None
    pid = node.process.pid
    time.sleep(2.5 * LAG_INTERVAL_S)
    wait_until(lambda: interval_ms < 0 or not read(node, MINUTES, 1).is_loading)
    begun_s = cpu_clock_s(pid)
    time.sleep(duration_s)
    sampled_s = cpu_clock_s(pid)
    if interval_ms > 0:
        for resolution in (MINUTES, QUARTERS):
            assert len(read(node, resolution, POINTS_KEPT[resolution]).points) > 0.8 * POINTS_KEPT[resolution]
    usage = Usage(sampled_s - begun_s, rss_mb(pid), cpu_clock_s(pid) - sampled_s)
    assert node.stop() == 0
    return usage


def main() -> None:
    fleet = Load()
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--topics", type=int, default=fleet.topics)
    parser.add_argument("--partitions", type=int, default=fleet.topic_partitions)
    parser.add_argument("--interval-ms", type=int, default=200, help="must be longer than a sample takes")
    parser.add_argument("--samples", type=int, default=30)
    options = parser.parse_args()
    duration_s = options.samples * options.interval_ms / 1000
    settings = {INTERVAL_KEY: str(options.interval_ms), "barnabas.lag.sample.interval.ms": str(1000 * LAG_INTERVAL_S)}
    with tempfile.TemporaryDirectory() as directory, running_node(Path(directory), settings) as node:
        cluster_id = fill_node(node, options.topics, options.partitions, fleet.groups)
        assert node.stop() == 0
        off = measure(node, -1, duration_s)
        disk_mb = fill_file(node.data / TIME_SERIES, cluster_id, options.interval_ms)
        on = measure(node, options.interval_ms, duration_s)
    sample_s = (on.cpu_s - off.cpu_s) / options.samples
    sys.stdout.write(
        f"CPU time: {1000 * sample_s:.0f} ms per sample, which is {sample_s / 60:.3%} of a core\n"
        f"CPU time of the overview's day and week: {1000 * on.query_cpu_s:.0f} ms\n"
        f"memory: {on.memory_mb - off.memory_mb:.1f} MB more than {off.memory_mb:.1f} MB\n"
        f"disk: {disk_mb:.1f} MB\n"
    )


if __name__ == "__main__":
    main()
