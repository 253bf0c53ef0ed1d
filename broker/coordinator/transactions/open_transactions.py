"""Ends the transactions that remain open in this broker's partitions because a log has lost records.

A transaction can stay open forever in two cases: a partition has lost the transaction's marker, or the coordinator has
lost the transaction's state. So the partition's leader asks the coordinator how to end the transaction
(loss_recovery.py).

The leader cannot tell which coordinator to ask. That depends on the transactional id, and the partition's log has only
the producer id. So the leader asks all coordinator shards. If every shard replies that it does not know the producer
id, the leader aborts the transaction.

This module is a metadata publisher, and runs after the publishers that tell the coordinators which shards they lead.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterable, Sequence, Set
from functools import partial
from typing import Final

from broker.coordinator.runtime.results import ResultOrFuture, map_result, resolve
from broker.coordinator.runtime.shard import TransactionMarker
from broker.coordinator.transactions.partition_checks import PartitionChecks, find_open_transaction
from broker.coordinator.transactions.transaction import EPOCH_MAX
from broker.coordinator.transactions.transaction_coordinator import TransactionCoordinator
from broker.coordinator.transactions.transaction_markers import TransactionMarkers
from broker.environment.time_slicing import slices
from broker.metadata.delta import MetadataDelta
from broker.metadata.image import MetadataImage
from broker.metadata.losses import Adjustment
from broker.metadata.publishers import LoaderManifest
from broker.replication.replica import Replica
from broker.replication.replica_manager import ReplicaManager
from common.backoff import Backoff
from protocol.coordinator.partitioning import TRANSACTION_STATE_TOPIC
from protocol.extensions.transaction_calls import Call, FindOutcomes, OpenTransaction, Outcome, Reply
from protocol.ids import TopicPartition
from storage.producer_entry import RECOVERY_MARKER_VERSION

RETRY_S: Final = 0.05
RETRY_MAX_S: Final = 1.0
LATE_APPEND_S: Final = 30.0
"""The delay before a second search for open transactions. This broker makes the first search as soon as it learns that
a coordinator's log has lost records.

The coordinator may have allowed a transaction's first append just before the loss. If that append is still waiting for
a slow disk, the first search misses the transaction.
"""
ASKED_AT_ONCE: Final = 200

_Open = tuple[Replica, OpenTransaction]


class OpenTransactions:
    def __init__(
        self,
        node_id: int,
        replicas: ReplicaManager,
        checks: PartitionChecks,
        coordinator: TransactionCoordinator,
        markers: TransactionMarkers,
    ) -> None:
        self._node_id = node_id
        self._replicas = replicas
        self._checks = checks
        self._losses = checks.losses
        self._coordinator = coordinator
        self._markers = markers
        self._due: dict[Replica, None] = {}
        self._task: asyncio.Task[None] | None = None
        self._timer: asyncio.TimerHandle | None = None
        self._is_closed = False
        self._losses.listeners.append(self._on_losses)

    def close(self) -> None:
        self._is_closed = True
        for each in (self._task, self._timer):
            if each is not None:
                each.cancel()

    def serve(self, call: Call) -> ResultOrFuture[Reply]:
        """Handles a private call from another broker about open transactions.

        There are two kinds of call. In one, a coordinator asks for a producer's open transactions in the partitions
        that this broker leads. In the other, a partition leader asks whether its open transactions were committed or
        aborted.
        """
        if call.check is not None:
            return map_result(self._checks.check_here(call.check), Reply)
        return Reply() if call.find is None else asyncio.ensure_future(self._ask(self._node_id, call.find))

    def _on_losses(self, partitions: Set[TopicPartition]) -> None:
        if any(each.topic == TRANSACTION_STATE_TOPIC for each in partitions):
            self._add(self._replicas)
            if self._timer is not None:
                self._timer.cancel()
            self._timer = asyncio.get_running_loop().call_later(LATE_APPEND_S, self._add, self._replicas)

    def on_metadata(self, delta: MetadataDelta, image: MetadataImage, manifest: LoaderManifest) -> None:
        if delta.topics_delta is None or not self._losses.by_topic:
            return
        for topic in delta.topics_delta.changed.values():
            for index, partition in topic.partition_changes.items():
                if partition.leader == self._node_id and (replica := self._replicas.find(topic.name, index)):
                    replica.when_idle(partial(self._add, (replica,)))

    def _add(self, replicas: Iterable[Replica]) -> None:
        self._due.update((each, None) for each in replicas if self._find_suspects(each))
        if self._due and self._task is None and not self._is_closed:
            self._task = asyncio.get_running_loop().create_task(self._run())

    def _find_suspects(self, replica: Replica) -> list[_Open]:
        state = replica.log.producer_state
        if not replica.state.is_leader or replica.is_stopped:
            return []
        has_forgotten = TRANSACTION_STATE_TOPIC in self._losses.by_topic
        producers = [each for each in list(state.producers) if has_forgotten or state.is_in_doubt(each)]
        return [(replica, found) for each in producers if (found := find_open_transaction(replica, each))]

    async def _run(self) -> None:
        backoff = Backoff(RETRY_S, RETRY_MAX_S)
        try:
            while self._due:
                await asyncio.sleep(backoff.next_delay())
                due, self._due = self._due, {}
                if not self._checks.can_recover:
                    for replica in due:
                        replica.log.producer_state.in_doubt.clear()  # Their coordinators will send ordinary markers.
                    continue
                for some in slices([each for replica in due for each in self._find_suspects(replica)], ASKED_AT_ONCE):
                    outcomes = await self._find_outcomes(some)
                    await asyncio.gather(
                        *(self._end(*each, outcome) for each, outcome in zip(some, outcomes, strict=True))
                    )
        finally:
            self._task = None

    async def _find_outcomes(self, suspects: Sequence[_Open]) -> list[Outcome]:
        asked = [(found, self._loss_epoch(replica, found)) for replica, found in suspects]
        log = self._checks.image().topics.by_name.get(TRANSACTION_STATE_TOPIC)
        by_leader: dict[int, list[tuple[int, int]]] = {}
        for index, partition in () if log is None else log.partitions.items():
            by_leader.setdefault(partition.leader, []).append((index, partition.leader_epoch))
        replies = await asyncio.gather(
            *(self._ask(leader, FindOutcomes(shards, asked)) for leader, shards in by_leader.items())
        )
        outcomes = [Outcome.ABORT_AND_FENCE] * len(asked)
        for reply in replies:
            outcomes = list(map(max, outcomes, reply.outcomes or [Outcome.RETRY] * len(asked), strict=False))
        return outcomes

    def _loss_epoch(self, replica: Replica, found: OpenTransaction) -> int | None:
        if not replica.log.producer_state.is_in_doubt(found.producer_id):
            return None
        partition = self._checks.image().topics.partition(found.topic_id, found.partition)
        return partition.losses[-1].leader_epoch if partition and partition.losses else 0

    async def _ask(self, broker_id: int, call: FindOutcomes) -> Reply:
        if broker_id == self._node_id:
            return Reply(outcomes=await self._coordinator.find_outcomes(call))
        return await self._checks.send(broker_id, Call(find=call))

    async def _end(self, replica: Replica, found: OpenTransaction, outcome: Outcome) -> None:
        if outcome is Outcome.CONTINUE or replica.is_stopped:
            return
        if outcome is Outcome.RETRY or find_open_transaction(replica, found.producer_id) != found:
            self._due[replica] = None
            return
        is_commit = outcome is Outcome.COMMIT
        epoch = found.producer_epoch + 1 if outcome is Outcome.ABORT_AND_FENCE else found.producer_epoch
        epoch = min(epoch, EPOCH_MAX)
        coordinator_epoch = max(replica.log.producer_state.producers[found.producer_id].coordinator_epoch, 0)
        marker = TransactionMarker(found.producer_id, epoch, coordinator_epoch, is_commit, RECOVERY_MARKER_VERSION)
        await resolve(self._markers.write_markers([(marker, replica.topic_partition)]))
        if find_open_transaction(replica, found.producer_id) == found:
            self._due[replica] = None
        else:
            adjustment = Adjustment.COMMIT if is_commit else Adjustment.ABORT
            self._losses.report(adjustment, f"{replica.topic_partition} from {found.first_offset}")
