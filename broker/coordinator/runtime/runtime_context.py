"""The context that all shards of a runtime share: settings, counters, the log, clocks and timers."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from dataclasses import KW_ONLY, dataclass, field
from typing import Final

from broker.coordinator.runtime.partition_writer import PartitionWriter
from broker.coordinator.runtime.shard import CoordinatorShard, ShardTimers
from broker.coordinator.runtime.timers import AlarmClock
from broker.environment.environment import Clock
from protocol.ids import TopicPartition

LOADS_MAX: Final = 4
"""The maximum number of shards that load concurrently.

Without a limit, a node that becomes the leader of fifty partitions would hold parts of fifty logs in memory. With a
limit of one, as in Kafka, a load that waits for the disk would delay all others.
"""


@dataclass(slots=True, eq=False, repr=False)
class RuntimeCounters:
    """The counters of one runtime, for the metrics page."""

    append_failures: int = 0
    load_failures: int = 0
    loads: int = 0
    operations: int = 0
    records_loaded: int = 0
    records_written: int = 0
    replay_failures: int = 0
    timeouts: int = 0
    unloads: int = 0


@dataclass(slots=True, eq=False, repr=False)
class RuntimeSettings:
    name: str
    _: KW_ONLY
    write_timeout_ms: int
    load_buffer_bytes: int
    compression: int = 0
    is_compacted: bool = True
    """Whether each record replaces all earlier records with the same key, as in a compacted topic.

    If so, the replaced records may be skipped when a shard is loaded.
    """


@dataclass(slots=True, eq=False, repr=False)
class RuntimeContext[S: CoordinatorShard]:
    settings: RuntimeSettings
    make_shard: Callable[[TopicPartition, ShardTimers], S]
    writer: PartitionWriter
    alarms: AlarmClock
    clock: Clock
    counters: RuntimeCounters = field(default_factory=RuntimeCounters)
    loads: asyncio.Semaphore = field(default_factory=lambda: asyncio.Semaphore(LOADS_MAX))
