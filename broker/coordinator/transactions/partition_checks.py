"""Lets the transaction coordinator sync a transaction's partitions to disk, and find where the transaction begins in
each.

Without replication, only disk syncs protect a transaction from a power failure. To keep the transaction atomic, its
parts are synced in this order:

1. its records and offsets
2. the commit decision
3. the markers
4. the completion record

With a single replica, adding partitions to a transaction also waits for a sync. The flusher combines the syncs of
concurrent transactions.

A sync is skipped only if the leader's recovery point shows that the data is already on disk. The flush settings are no
proof of that, because they differ between nodes and may change during a transaction.

For step 1, the coordinator must always send a sync request to the partitions' leaders. The coordinator does not know
which records they have appended for the transaction, or which flush settings applied at the time.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Collection, Iterable, Sequence
from typing import Final

from broker.coordinator.runtime.results import ResultOrFuture, gather_results, map_result
from broker.metadata.image import MetadataImage
from broker.metadata.losses import Losses
from broker.network.broker_links import BrokerConnections
from broker.replication.directories.flusher import sync_replicas
from broker.replication.replica import Replica
from broker.replication.replica_manager import ReplicaManager
from protocol.coordinator.partitioning import TRANSACTION_STATE_TOPIC
from protocol.errors import ApiError, DecodeError
from protocol.extensions.tags import Tag, decode_tag, encode_tag
from protocol.extensions.transaction_calls import Call, CheckPartitions, CheckResult, OpenTransaction, Reply
from protocol.ids import TopicPartition
from protocol.messages.write_txn_markers import WriteTxnMarkersRequest
from protocol.schema import UnsupportedVersionError

CALL_TIMEOUT_S: Final = 5.0


class PartitionChecks:
    """Lets the transaction coordinator ask each partition's leader where a transaction begins in the leader's log.

    The coordinator can also ask the leaders to sync their logs to disk. This class implements `Partitions`.
    """

    def __init__(
        self,
        node_id: int,
        replicas: ReplicaManager,
        image: Callable[[], MetadataImage],
        connections: BrokerConnections,
        losses: Losses,
        is_synced: Callable[[str], bool] | None,
    ) -> None:
        """Creates the checker.

        The function `is_synced` says whether a topic has flush.messages=1. Transactions that write to such a topic wait
        for disk syncs. Pass None to turn off these syncs for all transactions.
        """
        self._node_id = node_id
        self._replicas = replicas
        self.image = image
        self._connections = connections
        self.losses = losses
        self._is_synced = is_synced

    def close(self) -> None:
        self._connections.close()

    @property
    def can_recover(self) -> bool:
        return all(each.has_log_recovery or each.fenced for each in self.image().cluster.brokers.values())

    def needs_sync(self, partitions: Iterable[TopicPartition]) -> bool:
        is_synced = self._is_synced
        return is_synced is not None and (
            is_synced(TRANSACTION_STATE_TOPIC) or any(map(is_synced, {each.topic for each in partitions}))
        )

    def is_synced_and_replicated(self, partition: TopicPartition) -> bool:
        replica = self._replicas.by_name.get(partition)
        return (
            replica is not None
            and replica.has_synced_committed
            and not (replica.state.is_single or replica.is_high_watermark_behind)
        )

    def surviving_end(self, partition: TopicPartition) -> int:
        replica = self._replicas.by_name.get(partition)
        return 0 if replica is None else replica.log.producer_state.surviving_end

    def partition_of(self, found: OpenTransaction) -> TopicPartition | None:
        topic = self.image().topics.by_id.get(found.topic_id)
        return None if topic is None else TopicPartition(topic.name, found.partition)

    def check(
        self, producer_id: int, partitions: Collection[TopicPartition], *, syncs: bool
    ) -> ResultOrFuture[CheckResult]:
        image = self.image()
        by_leader: dict[int, list[tuple[str, int, int]]] = {}
        for name, index in sorted(partitions):
            topic = image.topics.by_name.get(name)
            partition = None if topic is None else topic.partitions.get(index)
            if partition is None:
                continue  # It is deleted.
            leader = image.cluster.brokers.get(partition.leader)
            if leader is None:
                return None
            if leader.has_log_recovery:
                by_leader.setdefault(leader.id, []).append((name, index, partition.leader_epoch))
        results = [
            self._check_at(leader, CheckPartitions(producer_id, led, syncs)) for leader, led in by_leader.items()
        ]
        return results[0] if len(results) == 1 else map_result(gather_results(results), _combine)

    def _check_at(self, leader: int, call: CheckPartitions) -> ResultOrFuture[CheckResult]:
        if leader == self._node_id:
            return self.check_here(call)
        return asyncio.ensure_future(self._check_elsewhere(leader, call))

    async def _check_elsewhere(self, leader: int, call: CheckPartitions) -> CheckResult:
        return (await self.send(leader, Call(check=call))).checked

    async def send(self, broker_id: int, call: Call) -> Reply:
        """Sends a Barnabas-specific call to another broker, in a tagged field of an otherwise empty WriteTxnMarkers
        request.

        Returns an empty reply after any failure.
        """
        request = WriteTxnMarkersRequest()
        encode_tag(request, Tag.TRANSACTION_CALL, call)
        try:
            response = await self._connections.to(broker_id).send(request, timeout_s=CALL_TIMEOUT_S)
            return decode_tag(response, Tag.TRANSACTION_CALL, Reply) or Reply()
        except OSError, ApiError, DecodeError, UnsupportedVersionError:
            return Reply()

    def check_here(self, call: CheckPartitions) -> ResultOrFuture[CheckResult]:
        found, unsynced = [], []
        for topic, index, leader_epoch in call.partitions:
            replica = self._replicas.find(topic, index)
            if replica is None or not replica.leads_in(leader_epoch):
                return None
            if replica.log.producer_state.is_in_doubt(call.producer_id):
                return None
            if (start := find_open_transaction(replica, call.producer_id)) is not None:
                found.append(start)
            if call.syncs and replica.log.unsynced_messages > 0:
                unsynced.append(replica)
        return asyncio.ensure_future(_after_sync(unsynced, found)) if unsynced else found


async def _after_sync(replicas: list[Replica], found: list[OpenTransaction]) -> CheckResult:
    return found if await sync_replicas(replicas, CALL_TIMEOUT_S) else None


def _combine(results: Sequence[CheckResult]) -> CheckResult:
    return None if None in results else [each for result in results for each in result or ()]


def find_open_transaction(replica: Replica, producer_id: int) -> OpenTransaction | None:
    entry = replica.log.producer_state.producers.get(producer_id)
    if entry is None or (first_offset := entry.current_txn_first_offset) is None:
        return None
    leader_epoch = replica.log.leader_epochs.epoch_for_offset(first_offset)
    index = replica.topic_partition.partition
    return OpenTransaction(replica.topic_id, index, leader_epoch, first_offset, producer_id, entry.producer_epoch)
