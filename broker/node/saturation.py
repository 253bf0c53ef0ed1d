"""Finds out whether a broker has been short of CPU time or memory for minutes, and which Kafka users cause the load."""

from __future__ import annotations

from collections import Counter, deque
from typing import Final, NamedTuple

from broker.environment.environment import resident_bytes, thread_cpu_s, thread_waits
from broker.network.server.listeners import Server
from broker.network.server.usage import UserCounts
from common.memory_limit import find_memory_limit
from protocol.extensions.saturation_status import Saturation, SaturationStatus

INTERVAL_S: Final = 10.0
SAMPLES: Final = 18
HIGH_SAMPLES_MIN: Final = 15
"""A resource such as CPU or memory counts as saturated only if at least this many recent samples show high usage. A
burst, such as the start of many applications, affects only a few samples.
"""
CPU_HIGH: Final = 0.85
MEMORY_HIGH: Final = 0.7
"""Memory usage counts as high once it reaches this fraction of the memory limit. The node's child processes and the
page cache need the remaining memory."""
NEW_PRODUCERS_HIGH_PER_S: Final = 2.0
"""The rate of new producer ids that counts as high.

The broker keeps each producer's state in memory for a day. At this rate, these states add up to about 70 MB, or more if
the producers write to several partitions.
"""
CONNECTION_BYTES: Final = 28 * 1024
NAMED_SHARE_MIN: Final = 0.1


class Sample(NamedTuple):
    level: float
    users: Counter[str]
    total: int
    """The total use of the resource, such as CPU or memory. Each Kafka user's share is a fraction of this total."""


class LevelHistory:
    """The recent usage samples of one resource, such as CPU or memory, from which saturation is detected."""

    def __init__(self, high_level: float) -> None:
        self._high_level = high_level
        self._samples: deque[Sample] = deque(maxlen=SAMPLES)

    def add(self, level: float, users: Counter[str], total: int = 0) -> None:
        self._samples.append(Sample(level, users, max(total, users.total())))

    def find_saturation(self, with_users: bool) -> Saturation | None:
        high = [each for each in self._samples if each.level >= self._high_level]
        if len(high) < HIGH_SAMPLES_MIN:
            return None
        users: Counter[str] = Counter()
        if with_users:
            for each in high:
                users += each.users
        total = sum(each.total for each in high)
        shares = {user: amount / total for user, amount in users.most_common() if amount >= NAMED_SHARE_MIN * total}
        return Saturation(sum(each.level for each in high) / len(high), shares)


class SaturationMonitor:
    def __init__(self, server: Server, new_producers: UserCounts) -> None:
        self._server = server
        self._new_producers = new_producers
        self._cpu = LevelHistory(CPU_HIGH)
        self._memory = LevelHistory(MEMORY_HIGH)
        self._request_memory = LevelHistory(1)
        self._producers = LevelHistory(NEW_PRODUCERS_HIGH_PER_S)
        self._sampled_s = server.monotonic()
        self._busy_s = _measure_busy_s()

    def status(self, with_users: bool) -> SaturationStatus:
        return SaturationStatus(
            cpu=self._cpu.find_saturation(with_users),
            memory=self._memory.find_saturation(with_users),
            request_memory=self._request_memory.find_saturation(with_users),
            new_producers=self._producers.find_saturation(with_users),
        )

    def sample(self) -> None:
        now_s = self._server.monotonic()
        elapsed_s, self._sampled_s = now_s - self._sampled_s, now_s
        self._sample_cpu(elapsed_s)
        self._sample_memory()
        producers = self._new_producers.take()
        self._producers.add(producers.total() / elapsed_s, producers)

    def _sample_cpu(self, elapsed_s: float) -> None:
        busy_s = _measure_busy_s()
        level = min(1.0, (busy_s - self._busy_s) / elapsed_s)
        self._busy_s = busy_s
        self._cpu.add(level, self._server.sampler.cpu_ns.take())
        if level >= CPU_HIGH:
            self._server.sampler.start()

    def _sample_memory(self) -> None:
        used_bytes = resident_bytes()
        level = used_bytes / find_memory_limit()
        waiting_count = len(self._server.pools.clients.waiting)
        all_bytes, request_bytes = UserCounts(), UserCounts()
        if level >= MEMORY_HIGH or waiting_count:
            for each in self._server.connections:
                all_bytes.add(each, CONNECTION_BYTES + each.reader.charged_bytes + each.unsent_bytes)
                request_bytes.add(each, each.reader.charged_bytes)
        self._memory.add(level, all_bytes.take(), used_bytes)
        self._request_memory.add(waiting_count, request_bytes.take())


def _measure_busy_s() -> float:
    """Returns the time that this thread has spent running or waiting for a CPU.

    Waiting counts because a node may share its core, or have a CPU limit. Such a node is already saturated while its
    running time is still well below 100 %.
    """
    return thread_cpu_s() + thread_waits().run_queue_s
