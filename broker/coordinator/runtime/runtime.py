"""The runtime of a coordinator: it has the shards of one internal topic whose partitions this node leads.

One runtime serves any kind of shard: groups on `__consumer_offsets`, transactions on `__transaction_state`, and so on.
It passes operations to shards by partition, and loads and unloads shards as leadership comes and goes. The life of one
shard is in shard_context.py. Everything runs on the event loop, and nothing blocks. Kafka's counterpart:
CoordinatorRuntime.
"""

from __future__ import annotations

import logging
from collections.abc import Callable
from typing import Generic, TypeVar

from broker.coordinator.runtime.partition_writer import PartitionWriter
from broker.coordinator.runtime.runtime_context import RuntimeContext, RuntimeCounters, RuntimeSettings
from broker.coordinator.runtime.shard import CoordinatorShard, ShardTimers, TransactionContext, TransactionMarker
from broker.coordinator.runtime.shard_context import Completion, Operation, ShardContext, ShardState
from broker.coordinator.runtime.timers import AlarmClock
from broker.environment.environment import Clock
from protocol.errors import ErrorCode
from protocol.ids import TopicPartition

logger = logging.getLogger(__name__)

S = TypeVar("S", bound=CoordinatorShard)
T = TypeVar("T")


class CoordinatorRuntime(Generic[S]):
    def __init__(
        self,
        topic: str,
        settings: RuntimeSettings,
        make_shard: Callable[[TopicPartition, ShardTimers], S],
        writer: PartitionWriter,
        alarms: AlarmClock,
        clock: Clock,
    ) -> None:
        self._topic = topic
        self._shared = RuntimeContext(settings, make_shard, writer, alarms, clock)
        self._contexts: dict[int, ShardContext[S]] = {}

    @property
    def counters(self) -> RuntimeCounters:
        return self._shared.counters

    def elect(self, partition: int, leader_epoch: int) -> None:
        """Learns that this node leads the partition in `leader_epoch`. The shard loads, or continues if this node led
        before."""
        context = self._contexts.get(partition)
        if context is None:
            topic_partition = TopicPartition(self._topic, partition)
            self._contexts[partition] = ShardContext(topic_partition, leader_epoch, self._shared)
        elif context.leader_epoch < leader_epoch:
            context.renew(leader_epoch)

    def resign(self, partition: int, leader_epoch: int | None) -> None:
        """Learns that this node does not lead the partition any more, as of `leader_epoch`. The epoch is None if the
        partition is deleted or its directory has failed. Parked requests have failed when this returns."""
        context = self._contexts.get(partition)
        if context is None or (leader_epoch is not None and leader_epoch <= context.leader_epoch):
            return
        del self._contexts[partition]
        context.close()
        logger.debug("%s coordinator of %s-%d has ended", self._shared.settings.name, self._topic, partition)

    def close(self) -> None:
        for partition in list(self._contexts):
            self.resign(partition, None)

    def partitions(self) -> list[int]:
        """Returns the partitions whose shards are on this node, in any state."""
        return list(self._contexts)

    def state(self, partition: int) -> ShardState | None:
        context = self._contexts.get(partition)
        return None if context is None else context.state

    def leader_epoch(self, partition: int) -> int | None:
        """Returns the epoch in which this node leads the partition, or None if it does not."""
        context = self._contexts.get(partition)
        return None if context is None else context.leader_epoch

    def active_shard(self, partition: int) -> S | None:
        """Returns the shard of a partition if it is loaded. The caller must not change it."""
        context = self._contexts.get(partition)
        return None if context is None else context.shard

    def active_shards(self) -> list[S]:
        """Returns the loaded shards, for example for metrics. The caller must not change them."""
        return [context.shard for context in self._contexts.values() if context.shard is not None]

    def perform(
        self,
        partition: int,
        name: str,
        operation: Operation[S, T],
        complete: Completion[T],
        transaction: TransactionContext | None = None,
    ) -> None:
        """Runs an operation on the partition's shard. Its records may belong to a transaction.

        `complete` is called once, when everything that the reply shows is committed, or with an error. This is
        COORDINATOR_LOAD_IN_PROGRESS if the shard is not loaded within a moment, NOT_COORDINATOR, REQUEST_TIMED_OUT if
        the write timeout has passed (the records may still be committed later), UNKNOWN_SERVER_ERROR, an error of the
        append, or one that the operation has raised. `complete` must not start another operation before it returns.
        """
        context = self._contexts.get(partition)
        if context is None:
            complete(ErrorCode.NOT_COORDINATOR, None)
        else:
            context.perform(name, operation, complete, transaction)

    def complete_transaction(self, partition: int, marker: TransactionMarker, complete: Completion[None]) -> None:
        """Ends a transaction in the partition's log and in its shard. `complete` is called as by `perform`. The log may
        refuse the marker with INVALID_PRODUCER_EPOCH or TRANSACTION_COORDINATOR_FENCED."""
        context = self._contexts.get(partition)
        if context is None:
            complete(ErrorCode.NOT_COORDINATOR, None)
        else:
            context.complete_transaction(marker, complete)

    def for_each_shard(self, action: Callable[[S], None]) -> None:
        """Calls `action` for every shard on this node, at once or as soon as the shard is loaded."""
        for context in list(self._contexts.values()):
            context.when_active(action)
