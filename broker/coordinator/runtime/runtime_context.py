"""The context that all shards of a runtime share: settings, counters, the log, clocks and timers."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import Final, Generic, TypeVar

from broker.coordinator.runtime.partition_writer import PartitionWriter
from broker.coordinator.runtime.shard import CoordinatorShard, ShardTimers
from broker.coordinator.runtime.timers import AlarmClock
from broker.environment.environment import Clock
from protocol.ids import TopicPartition

S = TypeVar("S", bound=CoordinatorShard)

LOADS_MAX: Final = 4
"""The number of shards that load concurrently. Without a limit, a node elected for fifty would hold parts of fifty logs
in memory. Kafka loads one at a time, so all wait while it blocks on the disk."""


class RuntimeCounters:
    """The counters of one runtime, for the metrics page."""

    __slots__ = (
        "append_failures",
        "load_failures",
        "loads",
        "operations",
        "records_loaded",
        "records_written",
        "replay_failures",
        "timeouts",
        "unloads",
    )

    def __init__(self) -> None:
        self.append_failures = 0
        self.load_failures = 0
        self.loads = 0
        self.operations = 0
        self.records_loaded = 0
        self.records_written = 0
        self.replay_failures = 0
        self.timeouts = 0
        self.unloads = 0


class RuntimeSettings:
    __slots__ = ("compression", "is_compacted", "load_buffer_bytes", "name", "write_timeout_ms")

    def __init__(
        self,
        name: str,
        *,
        write_timeout_ms: int,
        load_buffer_bytes: int,
        compression: int = 0,
        is_compacted: bool = True,
    ) -> None:
        self.name = name
        self.write_timeout_ms = write_timeout_ms
        self.load_buffer_bytes = load_buffer_bytes
        self.compression = compression
        self.is_compacted = is_compacted
        """Whether the last record of each key is enough to load a shard."""


class RuntimeContext(Generic[S]):
    __slots__ = ("alarms", "clock", "counters", "loads", "make_shard", "settings", "writer")

    def __init__(
        self,
        settings: RuntimeSettings,
        make_shard: Callable[[TopicPartition, ShardTimers], S],
        writer: PartitionWriter,
        alarms: AlarmClock,
        clock: Clock,
    ) -> None:
        self.settings = settings
        self.make_shard = make_shard
        self.writer = writer
        self.alarms = alarms
        self.clock = clock
        self.counters = RuntimeCounters()
        self.loads = asyncio.Semaphore(LOADS_MAX)
