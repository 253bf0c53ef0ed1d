"""A broker's recorder, sampler and file, on counters and metadata that the caller sets.

Whole nodes send millions of heartbeats in a week. These need only the loop's timers, so a week takes seconds.
"""

from __future__ import annotations

import asyncio
import random
from types import SimpleNamespace

import msgspec

from admin.series import ClusterSeries
from broker.environment.counters import TopicsStats
from broker.environment.time_slicing import run_to_completion
from broker.lag.lag_sample import LagSample
from broker.series.history import SeriesHistory
from broker.series.persister import SeriesPersister
from broker.series.query import read_series
from broker.series.recorder import SeriesRecorder
from broker.series.sampler import SeriesSampler
from broker.series.series_file import SeriesFile
from protocol.extensions.series_call import MINUTES, POINTS_KEPT, NodeValues, ReadSeries, SeriesReply
from storage.files import DiskFiles
from tests.support.loop_executor import LoopExecutor, Slowness
from tests.support.virtual_time import new_loop, simulated_process

MINUTE_MS = 60_000
START_MS = 1_800_000_000_000
"""The beginning of a quarter of an hour."""


def run_in_virtual_time(coroutine):
    """For programs. Tests use the mark `virtual_time`."""
    loop = new_loop()
    try:
        with simulated_process():
            return loop.run_until_complete(coroutine)
    finally:
        loop.end()


class SeriesCluster:
    def __init__(self, loop, directory, size=1):
        self.id = "cluster"
        self.topics, self.logs = {}, {}
        self.groups = {}
        """Each with its coordinator, lag and topics."""
        self.brokers = {
            each: SeriesBroker(self, loop, each, f"{directory}/series-{each}") for each in range(1, size + 1)
        }
        self.image = SimpleNamespace(topics=SimpleNamespace(by_name=self.topics), cluster=self)

    def create(self, name, *leaders):
        ids = list(self.brokers)
        partitions = {n: SimpleNamespace(leader=each, replicas=ids, isr=ids) for n, each in enumerate(leaders)}
        self.topics[name] = SimpleNamespace(id=name, partitions=partitions)
        self.logs.update({(name, n): SimpleNamespace(log=SimpleNamespace(size_bytes=0)) for n in partitions})

    def delete(self, name):
        del self.topics[name]
        for each in self.brokers.values():
            each.topics_stats.forget(name)

    def write(self, name, records, number=0):
        stats = self.brokers[self.topics[name].partitions[number].leader].topics_stats.of(name)
        stats.messages_in += records
        stats.bytes_in += 10 * records
        self.logs[name, number].log.size_bytes += 10 * records

    def read(self, resolution=MINUTES, count=None, may_describe=lambda resource, name: True, window_ms=None, **options):
        options = {"with_topics": True, "with_groups": True} | options
        call = ReadSeries(resolution=resolution, count=count or POINTS_KEPT[resolution], **options)
        replies = {n: each.answer(call, may_describe) for n, each in self.brokers.items() if not each.fenced}
        return ClusterSeries(
            call, {n: msgspec.msgpack.decode(each, type=SeriesReply) for n, each in replies.items()}, window_ms
        )


class SeriesBroker:
    """It is its own clock, replica manager and lag monitor."""

    def __init__(self, cluster, loop, node_id, path):
        self.id, self.path, self.by_id = node_id, path, cluster.logs
        self.monotonic = loop.time
        self.offset_ms = START_MS - round(loop.time() * 1000)
        self.files, self.executor = DiskFiles(), LoopExecutor(random.Random(0), Slowness(0), 1)
        self.has_room = self.is_ready = True
        self.fenced = False
        self._cluster = cluster

    def start(self):
        self.topics_stats, self.history = TopicsStats(), SeriesHistory(MINUTE_MS)
        file = SeriesFile(self.files, self.path, f"{self._cluster.id} {self.id}", MINUTE_MS)
        persister = SeriesPersister(self.history, file, self.executor, lambda: self.has_room)
        sampler = SeriesSampler(
            self.id, self, self, lambda: self._cluster.image, self._read_node, lambda: self.is_ready
        )
        self._recorder = SeriesRecorder(self.history, sampler, persister, self)

    def stop(self):
        self._recorder.stop()

    def crash(self):
        self._recorder._timer.cancel()

    def pause(self, seconds):
        """As SIGSTOP does: both clocks run on, and the timer fires late."""
        self._recorder._timer.cancel()
        asyncio.get_running_loop().call_later(seconds, self._recorder._begin_sample)

    def answer(self, call, may_describe):
        return msgspec.msgpack.encode(run_to_completion(read_series(self.history, call, may_describe, self.wall_ms())))

    def wall_ms(self):
        return self.offset_ms + round(self.monotonic() * 1000)

    def has_sampled(self, shards):
        return True

    def list_samples(self):
        for name, (coordinator, lag, topics) in self._cluster.groups.items():
            if coordinator == self.id:
                yield name, LagSample(lag, lag / 100, False, False), True, frozenset(topics)

    def _read_node(self):
        now_s = self.monotonic()
        return NodeValues(now_s / 50, 0, 60_000_000 + int(now_s), 20_000_000_000 - int(now_s), 12, None)
