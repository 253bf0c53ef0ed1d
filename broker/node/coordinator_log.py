"""Lets the coordinators read and write the local replicas of their internal topics. Implements PartitionWriter.

A coordinator's batches are subject to the topic's settings, like any others. The coordinator itself waits until they
are replicated. So `required_acks` only decides what happens if there are too few in-sync replicas. With -1, the append
is rejected, as in Kafka's transaction coordinator. With 1, it is accepted, as in Kafka's group coordinator.

The log is read only while a coordinator loads its state. A read that would block runs on a thread. Counterparts:
CoordinatorPartitionWriter, and the log's side of CoordinatorLoaderImpl.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from typing import Final

from broker.coordinator.runtime.partition_writer import HighWatermarkListener
from broker.coordinator.runtime.results import ResultOrFuture
from broker.environment.environment import Clock, Executor
from broker.replication.replica import ACKS_ALL, LATE_FETCH_S, Replica
from broker.replication.replica_manager import ReplicaManager
from protocol.errors import ApiError, ErrorCode, StorageError
from protocol.ids import TopicPartition
from protocol.schema import Buffer
from storage.log import Log
from storage.producer_entry import TRANSACTION_VERSION_UNKNOWN, VerificationGuard
from storage.transaction_index import AbortedTransaction
from storage.validation import AppendOrigin, prepare_append

ACKS_LEADER: Final = 1


class CoordinatorLog:
    """Gives a coordinator access to the local replicas of its internal topic. Implements `PartitionWriter`."""

    def __init__(
        self,
        replicas: ReplicaManager,
        clock: Clock,
        executor: Executor,
        is_metadata_current: Callable[[], Awaitable[bool]],
        *,
        required_acks: int = ACKS_LEADER,
    ) -> None:
        """Creates a `PartitionWriter`. `is_metadata_current` checks that this node's metadata is up to date."""
        assert required_acks in (ACKS_LEADER, ACKS_ALL)
        self._is_metadata_current = is_metadata_current
        self._replicas = replicas
        self._clock = clock
        self._executor = executor
        self._required_acks = required_acks

    def is_busy(self, topic_partition: TopicPartition) -> bool:
        replica = self._replicas.by_name.get(topic_partition)
        return replica is not None and replica.writes is not None and replica.is_writing

    def when_idle(self, topic_partition: TopicPartition, go_on: Callable[[], None]) -> None:
        self._replicas.by_name[topic_partition].when_idle(go_on)

    def append(
        self,
        topic_partition: TopicPartition,
        batch: bytes,
        leader_epoch: int,
        *,
        guard: VerificationGuard | None = None,
        transaction_version: int = TRANSACTION_VERSION_UNKNOWN,
    ) -> int:
        replica = self._leader_replica(topic_partition, leader_epoch)
        if (last_offset := replica.append_own(batch)) >= 0:
            return last_offset
        assert not replica.is_writing, "operations wait while they are held up"
        now_ms = self._clock.wall_ms()
        prepared = prepare_append(batch, replica.settings.rules, now_ms=now_ms, origin=AppendOrigin.COORDINATOR)
        return replica.append(
            prepared, self._required_acks, now_ms, AppendOrigin.COORDINATOR, guard, transaction_version
        ).last_offset

    def delete_records(
        self, topic_partition: TopicPartition, leader_epoch: int, offset: int, synced_offset: int
    ) -> bool:
        replica = self._leader_replica(topic_partition, leader_epoch)
        if replica.log.synced_end < synced_offset:
            self._replicas.request_sync(replica)
            return False
        replica.delete_records(offset)
        return True

    def batch_size_max(self, topic_partition: TopicPartition) -> int:
        return self._replicas.replica(*topic_partition).settings.rules.max_message_bytes

    def high_watermark(self, topic_partition: TopicPartition, leader_epoch: int) -> int:
        return self._leader_replica(topic_partition, leader_epoch).log.high_watermark

    def log_range(self, topic_partition: TopicPartition, leader_epoch: int) -> tuple[int, int]:
        log = self._leader_replica(topic_partition, leader_epoch).log
        return log.log_start_offset, log.log_end_offset

    def undecided(self, topic_partition: TopicPartition, leader_epoch: int) -> dict[int, int]:
        return self._leader_replica(topic_partition, leader_epoch).log.producer_state.undecided()

    def is_certainly_leader(self, topic_partition: TopicPartition) -> bool:
        replica = self._replicas.find(*topic_partition)
        return replica is not None and replica.is_certainly_leader()

    async def is_leader_per_controller(self, topic_partition: TopicPartition) -> bool:
        replica = self._replicas.find(*topic_partition)
        if replica is None:
            return False
        leader_epoch = replica.state.leader_epoch
        return await self._is_metadata_current() and replica.leads_in(leader_epoch)

    def confirm_leadership(self, topic_partition: TopicPartition) -> ResultOrFuture[bool]:
        replica = self._replicas.find(*topic_partition)
        if replica is None or replica.state.is_single:
            return self.is_certainly_leader(topic_partition)

        async def confirm() -> bool:
            if await self.is_leader_per_controller(topic_partition):
                return True
            # The controllers may be down. Then the followers' fetches decide, but only those from now on.
            await asyncio.sleep(self._replicas.fetchers.wait_max_s + LATE_FETCH_S)
            return self.is_certainly_leader(topic_partition)

        return asyncio.ensure_future(confirm())

    async def read(
        self, topic_partition: TopicPartition, leader_epoch: int, offset: int, max_bytes: int
    ) -> tuple[Buffer, Sequence[AbortedTransaction]]:
        log = self._leader_replica(topic_partition, leader_epoch).log
        try:
            found = _read_nowait(log, offset, max_bytes)
            if found is None:
                found = await self._executor.run(_read, log, offset, max_bytes)
        except StorageError as failure:
            self._replicas.storage_failed(failure)
            raise
        return found

    def add_listener(self, topic_partition: TopicPartition, listener: HighWatermarkListener) -> None:
        self._replicas.replica(*topic_partition).listeners[listener] = None

    def remove_listener(self, topic_partition: TopicPartition, listener: HighWatermarkListener) -> None:
        replica = self._replicas.find(*topic_partition)
        if replica is not None:
            replica.listeners.pop(listener, None)

    def _leader_replica(self, topic_partition: TopicPartition, leader_epoch: int) -> Replica:
        replica = self._replicas.by_name.get(topic_partition) or self._replicas.replica(*topic_partition)
        if not replica.state.is_leader or replica.state.leader_epoch != leader_epoch:
            raise ApiError(ErrorCode.NOT_LEADER_OR_FOLLOWER)
        return replica


def _read_nowait(log: Log, offset: int, max_bytes: int) -> tuple[Buffer, Sequence[AbortedTransaction]] | None:
    try:
        found = log.read(offset, max_bytes, max_offset=log.log_end_offset, wait=False)
        data = found.read_nowait()
        aborted = log.aborted_in(found, offset, wait=False)
    except BlockingIOError:
        return None
    if data is None:
        return None
    log.check_batches(found, data)
    return data, aborted


def _read(log: Log, offset: int, max_bytes: int) -> tuple[Buffer, Sequence[AbortedTransaction]]:
    found = log.read(offset, max_bytes, max_offset=log.log_end_offset)
    data = found.read()
    log.check_batches(found, data)
    return data, log.aborted_in(found, offset)
