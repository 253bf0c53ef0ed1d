"""Partitions: each epoch has one leader and ends with that leader's process, and data that any replica considers
committed is the same everywhere, forever. In the end all replicas are equal byte for byte; `check_tables.py` compares
compacted ones. A follower that its leader no longer checks is fully up to date."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any, Final
from unittest.mock import patch

from broker.metadata.partitions import PartitionRegistration
from broker.replication.host import ReplicaHost
from broker.replication.replica import Replica
from protocol.coordinator.partitioning import GROUP_METADATA_TOPIC, SHARE_STATE_TOPIC, TRANSACTION_STATE_TOPIC
from protocol.ids import TopicPartition, Uuid
from storage.log import Log
from storage.segment_replacement import SegmentReplacement
from tests.faults.simulation.check import Check, LogReader, replicas_of, running
from tests.faults.simulation.check_tables import COMPACTED
from tests.faults.simulation.idle_partitions import IdlePartitions

if TYPE_CHECKING:
    from tests.faults.simulation.world import World

CHANGES: Final = {
    GROUP_METADATA_TOPIC: "group coordinator changes",
    TRANSACTION_STATE_TOPIC: "coordinator changes",
    SHARE_STATE_TOPIC: "coordinator changes",
}
"""The counter names for leader changes of topics other than the clients' topics."""


class ReplicaCheck(Check):
    def __init__(self, world: World) -> None:
        super().__init__(world)
        self._leaders: dict[tuple[TopicPartition, int], int] = {}
        self._committed: dict[tuple[TopicPartition, int], object] = {}
        self._reader = LogReader()
        self._leads: dict[TopicPartition, int] = {}
        self._idle_partitions = IdlePartitions()
        self._reigns: dict[tuple[Uuid, int, int], ReplicaHost] = {}
        """The leader's process, by topic id, partition and leader epoch."""

    @contextmanager
    def listening(self) -> Iterator[None]:
        """Counts the truncations that remove data, and checks every new leader, however briefly it leads."""
        truncate, become_leader, counts = Log.truncate_to, Replica.become_leader, self.world.counts
        settle = SegmentReplacement._settle

        def truncating(log: Log, offset: int, now_ms: int) -> bool:
            is_metadata = log.topic_partition.topic == "__cluster_metadata"
            has_cut = truncate(log, offset, now_ms)
            counts["truncations of the metadata" if is_metadata else "truncations"] += has_cut
            return has_cut

        def replaced(replacement: SegmentReplacement, now_ms: int) -> Any:
            counts["segments that were compacted"] += 1
            return settle(replacement, now_ms)

        def beginning(replica: Replica, registration: PartitionRegistration, now_s: float) -> None:
            become_leader(replica, registration, now_s)
            key = replica.topic_id, replica.topic_partition.partition, registration.leader_epoch
            if self._reigns.setdefault(key, replica._host) is not replica._host:
                self.violation(f"another process leads {replica.topic_partition} in epoch {registration.leader_epoch}")

        advance = Replica.advance_high_watermark

        def advancing(replica: Replica) -> None:
            before = replica.log.high_watermark
            advance(replica)
            for follower in replica.state.followers.values():
                is_passed = replica.log.high_watermark > max(before, follower.log_end_offset)
                if is_passed and follower.broker_id in replica.state.isr:
                    self.violation(
                        f"{replica.topic_partition} commits records that {follower.broker_id} has not confirmed"
                    )

        with (
            patch.object(Log, "truncate_to", truncating),
            patch.object(Replica, "advance_high_watermark", advancing),
            patch.object(Replica, "become_leader", beginning),
            patch.object(SegmentReplacement, "_settle", replaced),
        ):
            yield

    def read_again(self) -> None:
        self._reader = LogReader()

    def watch(self) -> None:
        for machine, node in running(self.world.brokers):
            assert machine.life is not None
            for replica in replicas_of(node):
                if replica.is_writing:
                    continue
                if replica.state.is_leader:
                    self._check_leader(machine.id, replica)
                for problem in self._idle_partitions.problems(replica):
                    self.violation(f"{machine.id} skips {replica.topic_partition} in a fetch session, but {problem}")
                self._check_committed(machine.life.name, replica)

    def _check_leader(self, node_id: int, replica: Replica) -> None:
        partition, epoch = replica.topic_partition, replica.state.leader_epoch
        before = self._leaders.setdefault((partition, epoch), node_id)
        last = self._leads.setdefault(partition, node_id)
        if last != node_id and all(at <= epoch for each, at in self._leaders if each == partition):
            self._leads[partition] = node_id
            if self.world.is_under_load:
                self.world.counts[CHANGES.get(partition.topic, "leader changes")] += 1
                self.world.say(f"{partition} has gone from {last} to {node_id}")
        if before != node_id:
            self.violation(f"{before} and {node_id} lead {partition} in epoch {epoch}")

    def _check_committed(self, name: str, replica: Replica) -> None:
        partition, log = replica.topic_partition, replica.log
        for batch in self._reader.batches((name, partition), log, log.high_watermark):
            if batch.next_offset <= log.log_start_offset:
                continue  # A leader forgets the epochs of deleted records, so a follower may keep other ones there.
            if partition.topic in COMPACTED:
                # Each replica removes different records, at its own time.
                contents: list[tuple[int, object]] = [
                    (each.offset, (each.timestamp, each.key, each.value)) for each in batch.records()
                ]
            else:
                contents = [(batch.base_offset, bytes(batch.buffer))]
            for offset, content in contents:
                if self._committed.setdefault((partition, offset), content) != content:
                    self.violation(f"{name} holds something else at {offset} of {partition} as committed")

    def finish(self) -> None:
        contents: dict[TopicPartition, dict[bytes, list[int]]] = {}
        for machine, node in running(self.world.brokers):
            for replica in replicas_of(node):
                if replica.topic_partition.topic in (*COMPACTED, SHARE_STATE_TOPIC):
                    continue  # Each replica removes records at its own time.
                of_partition = contents.setdefault(replica.topic_partition, {})
                of_partition.setdefault(self.world.tiering_check.whole_log(replica.log), []).append(machine.id)
        for partition, found in contents.items():
            if len(found) != 1:
                holders = {node: len(content) for content, nodes in found.items() for node in nodes}
                self.violation(f"the replicas of {partition} differ; their bytes: {holders}")
        self.world.counts["leaders"] = len(self._leaders)
