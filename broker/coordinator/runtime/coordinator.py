"""The common part of all coordinators: startup, shutdown, and routing to shards.

Counterpart: the common part of GroupCoordinatorService and TransactionCoordinator.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Iterator, Sequence
from itertools import islice
from typing import Any, Final

import msgspec

from broker.coordinator.runtime.partition_writer import PartitionWriter
from broker.coordinator.runtime.results import ResultOrFuture, resolve, result_or_future
from broker.coordinator.runtime.runtime_context import RuntimeContext, RuntimeCounters, RuntimeSettings
from broker.coordinator.runtime.shard import (
    CoordinatorResult,
    CoordinatorShard,
    ShardTimers,
    TransactionContext,
    TransactionMarker,
)
from broker.coordinator.runtime.shard_context import Completion, Operation, ShardContext, ShardState
from broker.coordinator.runtime.timers import AlarmClock
from broker.environment.deferred import Deferred
from broker.environment.environment import Clock
from protocol.coordinator.partitioning import partitioner
from protocol.errors import ErrorCode
from protocol.ids import TopicPartition

LISTED_AT_ONCE: Final = 1000
"""How many groups or transactional ids a listing request handles in one iteration of the event loop."""

logger = logging.getLogger(__name__)


class CoordinatorRuntime[S: CoordinatorShard]:
    """A coordinator's runtime for one internal topic. It holds a shard for each partition that this node leads.

    One runtime serves any kind of shard: groups on `__consumer_offsets`, transactions on `__transaction_state`, and so
    on. It passes each operation to the shard of the right partition. It loads a shard when this node becomes the
    partition's leader, and unloads the shard when the node loses leadership. shard_context.py manages the lifecycle of
    each shard. Everything runs on the event loop, and nothing blocks. Kafka's counterpart: CoordinatorRuntime.
    """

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
        self.contexts: dict[int, ShardContext[S]] = {}

    @property
    def counters(self) -> RuntimeCounters:
        return self._shared.counters

    def elect(self, partition: int, leader_epoch: int) -> None:
        """Starts loading a partition's shard, because this node has become the partition's leader.

        If the node was already the leader, only the shard's leader epoch changes.
        """
        context = self.contexts.get(partition)
        if context is None:
            topic_partition = TopicPartition(self._topic, partition)
            self.contexts[partition] = ShardContext(topic_partition, leader_epoch, self._shared)
        elif context.leader_epoch < leader_epoch:
            context.renew(leader_epoch)

    def resign(self, partition: int, leader_epoch: int | None) -> None:
        """Unloads a partition's shard because this node is no longer the leader. Fails pending requests at once.

        `leader_epoch` is None if the partition was deleted or its directory has failed.
        """
        context = self.contexts.get(partition)
        if context is None or (leader_epoch is not None and leader_epoch <= context.leader_epoch):
            return
        del self.contexts[partition]
        context.close()
        logger.debug("%s coordinator of %s-%d has ended", self._shared.settings.name, self._topic, partition)

    def close(self) -> None:
        for partition in list(self.contexts):
            self.resign(partition, None)

    def partitions(self) -> list[int]:
        """Returns the internal topic's partitions that have a shard on this node, whether or not the shard is
        loaded.
        """
        return list(self.contexts)

    def state(self, partition: int) -> ShardState | None:
        context = self.contexts.get(partition)
        return None if context is None else context.state

    def leader_epoch(self, partition: int) -> int | None:
        """Returns the epoch in which this node leads the partition, or None if it does not."""
        context = self.contexts.get(partition)
        return None if context is None else context.leader_epoch

    def active_shard(self, partition: int) -> S | None:
        """Returns a partition's shard, or None if the shard is not loaded. The caller must not change the shard."""
        context = self.contexts.get(partition)
        return None if context is None else context.shard

    def active_shards(self) -> list[S]:
        """Returns the loaded shards, for example for metrics. The caller must not change them."""
        return [context.shard for context in self.contexts.values() if context.shard is not None]

    def perform[T](
        self,
        partition: int,
        name: str,
        operation: Operation[S, T],
        complete: Completion[T],
        transaction: TransactionContext | None = None,
    ) -> None:
        """Runs an operation on the partition's shard. The operation's records may belong to a `transaction`.

        `complete` is called once, and must not start another operation. On success, `complete` gets the operation's
        reply. The reply is held back until the records that the operation wrote or read are committed. On failure,
        `complete` gets one of these errors:

        - an error from the operation or from the append
        - NOT_COORDINATOR or UNKNOWN_SERVER_ERROR
        - COORDINATOR_LOAD_IN_PROGRESS, if the shard does not finish loading soon
        - REQUEST_TIMED_OUT after the write timeout, in which case the records may still be committed later
        """
        context = self.contexts.get(partition)
        if context is None:
            complete(ErrorCode.NOT_COORDINATOR, None)
        else:
            context.perform(name, operation, complete, transaction)

    def complete_transaction(self, partition: int, marker: TransactionMarker, complete: Completion[None]) -> None:
        """Writes a transaction marker to the partition's log, and applies it to the shard.

        `complete` is called once, with the same outcomes as in `perform`. In addition, the log may reject the marker
        with INVALID_PRODUCER_EPOCH or TRANSACTION_COORDINATOR_FENCED.
        """
        context = self.contexts.get(partition)
        if context is None:
            complete(ErrorCode.NOT_COORDINATOR, None)
        else:
            context.complete_transaction(marker, complete)

    def for_each_shard(self, action: Callable[[S], None]) -> None:
        """Calls `action` for every shard on this node, at once or as soon as the shard is loaded."""
        for context in list(self.contexts.values()):
            context.when_active(action)


class _Reply(msgspec.Struct, eq=False):
    """Receives the result of an operation, which may complete at once or later."""

    failed: Callable[[ErrorCode], Any]
    error_for_client: Callable[[ErrorCode], ErrorCode]
    is_pending: bool = True
    result: Any = None
    """The operation's result if the operation completed at once. Otherwise a future for that result."""

    def complete(self, error: ErrorCode, reply: Any) -> None:
        if error:
            reply = self.failed(self.error_for_client(error))
        if self.result is None:
            self.result, self.is_pending = reply, False
        elif not self.result.done():
            self.result.set_result(reply)


def _not_started(entity: str) -> int:
    raise AssertionError("the number of partitions is unknown while the coordinator is not active")


class Coordinator[S: CoordinatorShard]:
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
        self.partition_for: Callable[[str], int] = _not_started
        """Returns the partition of the internal topic that a group id or transactional id hashes to."""
        self.runtime: CoordinatorRuntime[S] = CoordinatorRuntime(topic, settings, make_shard, writer, alarms, clock)

    # ---- lifecycle

    def startup(self, partitions: int) -> None:
        """Starts the coordinator. Before this call, every request gets COORDINATOR_NOT_AVAILABLE.

        `partitions` is the partition count of the internal topic, or the configured count if the topic does not exist
        yet.
        """
        self._partitions, self.partition_for = partitions, partitioner(partitions)

    def shutdown(self) -> None:
        self._partitions, self.partition_for = None, _not_started
        self.runtime.close()

    def on_election(self, partition: int, leader_epoch: int) -> None:
        self.runtime.elect(partition, leader_epoch)

    def on_resignation(self, partition: int, leader_epoch: int | None) -> None:
        """Unloads the shard of a partition that this node no longer leads.

        This must be called before this node truncates the partition's log or fetches from a new leader. See
        CoordinatorRuntime.resign.
        """
        self.runtime.resign(partition, leader_epoch)

    # ---- state

    @property
    def is_active(self) -> bool:
        return self._partitions is not None

    def active_shards(self) -> list[S]:
        return self.runtime.active_shards()

    # ---- routing to the shards

    def perform_on[T](
        self,
        partition: int,
        name: str,
        operation: Operation[S, T],
        failed: Callable[[ErrorCode], T],
        error_for_client: Callable[[ErrorCode], ErrorCode],
        transaction: TransactionContext | None = None,
    ) -> ResultOrFuture[T]:
        """Runs an operation on a partition's shard, like `CoordinatorRuntime.perform`, and returns its reply.

        If the operation fails, `error_for_client` translates the error code, and `failed` builds the reply from that
        code.
        """
        context = self.runtime.contexts.get(partition)
        if context is None:
            return failed(error_for_client(ErrorCode.NOT_COORDINATOR))
        reply = _Reply(failed, error_for_client)
        context.perform(name, operation, reply.complete, transaction)
        if reply.is_pending:
            reply.result = asyncio.get_running_loop().create_future()
        result: ResultOrFuture[T] = reply.result
        return result

    async def _list_from_shards[T](
        self,
        name: str,
        ids_of: Callable[[S], Iterator[str]],
        operation: Callable[[S, Sequence[str], int], CoordinatorResult[list[T]]],
    ) -> tuple[ErrorCode, list[T]]:
        """Collects the items of a listing, such as ListGroups, from all shards of this node.

        `ids_of` yields a shard's group ids or transactional ids, and `operation` turns ids into items. Only a limited
        number of ids is handled in each iteration of the event loop. If a shard is unloaded meanwhile, its remaining
        ids are skipped.

        Returns (NONE, all items), or (the first error, an empty list).
        """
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
                deferred = self._list_from_shard(partition, name, list_some)
                error, listed = await resolve(deferred)
                if error and error != ErrorCode.NOT_COORDINATOR:
                    return error, []
                is_done |= bool(error)
                items += listed
                await asyncio.sleep(0)
        return ErrorCode.NONE, items

    def _list_from_shard[T](
        self, partition: int, name: str, operation: Operation[S, list[T]]
    ) -> ResultOrFuture[tuple[ErrorCode, list[T]]]:
        deferred = Deferred[tuple[ErrorCode, list[T]]]()
        self.runtime.perform(partition, name, operation, lambda error, items: deferred.give((error, items or [])))
        return result_or_future(deferred)
