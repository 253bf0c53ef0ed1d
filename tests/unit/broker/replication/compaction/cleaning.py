"""A node whose logs are compacted, and compactors that a test can pause."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager
from pathlib import Path

from broker.environment.compactors import Report
from broker.environment.environment import Environment, SystemClock
from broker.environment.local_compactor import LocalCompactor
from broker.environment.retention_clock import RetentionClock
from broker.replication.compaction.log_cleaner import LogCleaner
from broker.replication.replica import Replica
from protocol.errors import ErrorCode
from protocol.metadata.configs import ConfigRecord
from protocol.records.batch import iter_batches
from protocol.records.builder import build_batch
from protocol.records.record import Record
from storage.compaction.job import CompactionJob, CompactionResult, Replacement
from storage.files import DiskFiles
from tests.support.waiting import until
from tests.support.wire import WireClient
from tests.unit.broker.mini_node import MiniNode, fetch, mini_node, produce

COMPACTED = {
    "cleanup.policy": "compact",
    "internal.segment.bytes": "1000",
    "min.cleanable.dirty.ratio": "0.01",
    "file.delete.delay.ms": "0",
}
KEYS = 3
PROPERTIES = {"log.cleaner.backoff.ms": "2"}


class ClockAhead(SystemClock):
    """The host's clock, advanced as far as a test wants."""

    def __init__(self) -> None:
        self.ahead_s = 0.0

    def monotonic(self) -> float:
        return SystemClock.monotonic() + self.ahead_s

    def wall_ms(self) -> int:
        return super().wall_ms() + int(self.ahead_s * 1000)


class Compactors:
    """The cleaner's factory of compactors, which records the outcome of each."""

    def __init__(self, node: MiniNode) -> None:
        self._environment = Environment(node.clock, node.random, DiskFiles(), node.executor)
        self.may_go_on = asyncio.Event()
        """While cleared, it pauses each compactor before its next report."""
        self.may_go_on.set()
        self.failures: dict[str, Exception] = {}
        """The exception to raise in passes over each topic."""
        self.jobs: list[CompactionJob] = []
        self.waiting: set[Held] = set()
        """The compactors that are paused."""
        self.alive: set[Held] = set()
        self.made = 0

    def new(self) -> Held:
        self.made += 1
        compactor = Held(self._environment, self)
        self.alive.add(compactor)
        return compactor

    def topics(self) -> list[str]:
        """The topics of the passes so far, in order."""
        return [topic_of(job) for job in self.jobs]


def topic_of(job: CompactionJob) -> str:
    return job.directory.rpartition("/")[2].rpartition("-")[0]


class Held(LocalCompactor):
    def __init__(self, environment: Environment, compactors: Compactors) -> None:
        super().__init__(environment)
        self._compactors = compactors
        self.limits: list[float] = []
        self.was_killed = False
        self._topic = ""

    @property
    def is_gone(self) -> bool:
        return self.was_killed

    async def begin(self, job: CompactionJob) -> None:
        self._compactors.jobs.append(job)
        self._topic = topic_of(job)
        await super().begin(job)

    async def report(self) -> Report:
        report = await super().report()
        failure = self._compactors.failures.get(self._topic)
        if failure is not None:
            raise failure
        self._compactors.waiting.add(self)
        try:
            await self._compactors.may_go_on.wait()
        finally:
            self._compactors.waiting.discard(self)
        assert isinstance(report, Replacement | CompactionResult)
        return report

    def limit(self, bytes_per_second: float) -> None:
        self.limits.append(bytes_per_second)
        super().limit(bytes_per_second)

    async def end(self) -> None:
        self._compactors.alive.discard(self)
        await super().end()


class Cleaning:
    """A node's cleaner, with helpers for tests."""

    def __init__(self, node: MiniNode) -> None:
        self.node = node
        self.clock = ClockAhead()
        node.replicas.clock = self.clock
        node.replicas.retention_clock = RetentionClock(self.clock, node.replicas.safeguards)
        self.compactors = Compactors(node)
        self.cleaner = LogCleaner(node.replicas, self.compactors.new, node.dynamic_config.config)
        node.dynamic_config.add_listener(self.cleaner.reconfigure)

    async def hold(self) -> None:
        """Starts the cleaner, and pauses the first pass when its first segment is ready."""
        self.compactors.may_go_on.clear()
        self.cleaner.start()
        await until(lambda: self.compactors.waiting)

    def go_on(self) -> None:
        self.compactors.may_go_on.set()

    async def until_idle(self) -> None:
        """Waits until no pass is running."""
        await until(lambda: not self.cleaner._passes)

    async def until_done(self, topic: str) -> None:
        """Waits until everything that can be compacted has been compacted."""
        await until(lambda: self.is_clean(topic), f"{topic} is compacted")

    def is_clean(self, topic: str) -> bool:
        log = replica_of(self.node, topic).log
        return log.first_dirty_offset == log.active.base_offset and log.replacement is None


@asynccontextmanager
async def cleaning(
    directory: Path, properties: Mapping[str, str] | None = None, log_dirs: int = 1
) -> AsyncIterator[Cleaning]:
    async with mini_node(directory, {**PROPERTIES, **(properties or {})}, log_dirs=log_dirs) as node:
        found = Cleaning(node)
        try:
            yield found
        finally:
            await found.cleaner.stop()
            assert not found.compactors.alive


def replica_of(node: MiniNode, topic: str) -> Replica:
    return node.replicas.replica(topic, 0)


def record(key: bytes | None, value: bytes | None, timestamp: int | None = None) -> bytes:
    now_ms = SystemClock().wall_ms() if timestamp is None else timestamp
    return build_batch([Record(0, now_ms, key, value)], base_offset=0)


async def fill(client: WireClient, topic: str, count: int = 40, timestamp: int | None = None) -> None:
    """Writes values of a few keys, each a batch of some 130 bytes."""
    for number in range(count):
        data = record(b"%d" % (number % KEYS), b"%d " % number + b"x" * 50, timestamp)
        result = await produce(client, topic, data)
        assert result.error_code == ErrorCode.NONE, (number, result)


async def read(client: WireClient, topic: str, offset: int = 0) -> dict[int, tuple[bytes | None, bytes | None]]:
    """Returns key and value of each record from the offset on."""
    found: dict[int, tuple[bytes | None, bytes | None]] = {}
    while True:
        data = await fetch(client, topic, offset)
        assert data.error_code == ErrorCode.NONE and isinstance(data.records, bytes | bytearray | memoryview)
        if not data.records:
            return found
        for batch in iter_batches(data.records):
            found |= {each.offset: (each.key, each.value) for each in batch.records() if each.offset >= offset}
            offset = batch.next_offset


async def latest(client: WireClient, topic: str) -> dict[bytes | None, bytes | None]:
    return dict((await read(client, topic)).values())


async def configure(node: MiniNode, topic: str, **values: str) -> None:
    """Changes settings of a topic; `_` stands for a dot."""
    await node.publish(
        *(
            ConfigRecord(resource_type=2, resource_name=topic, name=name.replace("_", "."), value=value)
            for name, value in values.items()
        )
    )


async def configure_brokers(node: MiniNode, **values: str) -> None:
    await node.publish(
        *(
            ConfigRecord(resource_type=4, resource_name="", name=name.replace("_", "."), value=value)
            for name, value in values.items()
        )
    )
