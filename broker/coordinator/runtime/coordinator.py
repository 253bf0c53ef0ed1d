"""The common part of all coordinators: startup, shutdown, and routing to shards.

Counterpart: the common part of GroupCoordinatorService and TransactionCoordinator.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterator, Sequence
from itertools import islice
from typing import Final, Generic, TypeVar, cast

from broker.coordinator.runtime.partition_writer import PartitionWriter
from broker.coordinator.runtime.results import Answer, answer_of
from broker.coordinator.runtime.runtime import CoordinatorRuntime
from broker.coordinator.runtime.runtime_context import RuntimeCounters, RuntimeSettings
from broker.coordinator.runtime.shard import CoordinatorResult, CoordinatorShard, ShardTimers, TransactionContext
from broker.coordinator.runtime.shard_context import Operation
from broker.coordinator.runtime.timers import AlarmClock
from broker.environment.deferred import Deferred
from broker.environment.environment import Clock
from protocol.coordinator.partitioning import partition_for
from protocol.errors import ErrorCode
from protocol.ids import TopicPartition

S = TypeVar("S", bound=CoordinatorShard)
T = TypeVar("T")

LISTED_AT_ONCE: Final = 1000
"""How many groups or transactional ids one loop iteration lists."""


class Coordinator(Generic[S]):
    def __init__(
        self,
        topic: str,
        settings: RuntimeSettings,
        make_shard: Callable[[TopicPartition, ShardTimers], S],
        writer: PartitionWriter,
        alarms: AlarmClock,
        clock: Clock,
    ) -> None:
        self._partitions: int | None = None
        self.runtime: CoordinatorRuntime[S] = CoordinatorRuntime(topic, settings, make_shard, writer, alarms, clock)

    # ---- lifecycle

    def startup(self, partitions: int) -> None:
        """Starts the coordinator. Until then every answer is COORDINATOR_NOT_AVAILABLE. `partitions` is the number that
        the internal topic has, or will have once it is created. It never changes."""
        self._partitions = partitions

    def shutdown(self) -> None:
        self._partitions = None
        self.runtime.close()

    def on_election(self, partition: int, leader_epoch: int) -> None:
        self.runtime.elect(partition, leader_epoch)

    def on_resignation(self, partition: int, leader_epoch: int | None) -> None:
        """Gives up a partition. This must be called before its log is truncated or learns anything from another leader;
        see CoordinatorRuntime.resign."""
        self.runtime.resign(partition, leader_epoch)

    # ---- state

    @property
    def is_active(self) -> bool:
        return self._partitions is not None

    def partition_for(self, entity: str) -> int:
        """Returns the partition of a group or transactional id."""
        assert self._partitions is not None
        return partition_for(entity, self._partitions)

    @property
    def runtime_counters(self) -> RuntimeCounters:
        return self.runtime.counters

    def active_shards(self) -> list[S]:
        return self.runtime.active_shards()

    # ---- routing to the shards

    def perform_on(
        self,
        partition: int,
        name: str,
        operation: Operation[S, T],
        failed: Callable[[ErrorCode], T],
        error_for_client: Callable[[ErrorCode], ErrorCode],
        transaction: TransactionContext | None = None,
    ) -> Answer[T]:
        answer: Deferred[T] = Deferred()

        def complete(error: ErrorCode, reply: T | None) -> None:
            answer.give(failed(error_for_client(error)) if error else cast(T, reply))

        self.runtime.perform(partition, name, operation, complete, transaction)
        return answer_of(answer)

    async def _list_from_shards(
        self,
        name: str,
        ids_of: Callable[[S], Iterator[str]],
        operation: Callable[[S, Sequence[str], int], CoordinatorResult[list[T]]],
    ) -> tuple[ErrorCode, list[T]]:
        """Performs an operation for all that `ids_of` finds in the shards of this node, and returns the items of all
        results, or the first error. Each loop iteration does some of one shard. Shards that are lost meanwhile are left
        out."""
        items: list[T] = []
        for partition in self.runtime.partitions():
            ids: Iterator[str] | None = None
            is_done = False

            def list_some(shard: S, now_ms: int) -> CoordinatorResult[list[T]]:
                nonlocal ids, is_done
                ids = ids or ids_of(shard)
                some = list(islice(ids, LISTED_AT_ONCE))
                is_done = len(some) < LISTED_AT_ONCE
                return operation(shard, some, now_ms)

            while not is_done:
                answer = self._list_from_shard(partition, name, list_some)
                error, listed = await answer if isinstance(answer, asyncio.Future) else answer
                if error and error != ErrorCode.NOT_COORDINATOR:
                    return error, []
                is_done |= bool(error)
                items += listed
                await asyncio.sleep(0)
        return ErrorCode.NONE, items

    def _list_from_shard(
        self, partition: int, name: str, operation: Operation[S, list[T]]
    ) -> Answer[tuple[ErrorCode, list[T]]]:
        answer = Deferred[tuple[ErrorCode, list[T]]]()
        self.runtime.perform(partition, name, operation, lambda error, items: answer.give((error, items or [])))
        return answer_of(answer)
