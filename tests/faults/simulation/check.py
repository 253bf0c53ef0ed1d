"""Shared code of the checkers: access to the running nodes and their logs."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING, Final

from broker.node.node import Node
from broker.replication.replica import Replica
from protocol.coordinator.partitioning import GROUP_METADATA_TOPIC, SHARE_STATE_TOPIC, TRANSACTION_STATE_TOPIC
from protocol.records.batch import RecordBatch, iter_batches
from raft.driver import RaftDriver
from storage.log import Log
from tests.faults.simulation.clients import TOPIC
from tests.faults.simulation.copiers import COPIES
from tests.faults.simulation.machine import Machine
from tests.faults.simulation.tables import TABLE
from tests.faults.simulation.transactors import LEDGER
from tests.faults.simulation.workers import DEAD_LETTERS

if TYPE_CHECKING:
    from tests.faults.simulation.world import World

TOPICS: Final = frozenset(
    {TOPIC, LEDGER, COPIES, TABLE, DEAD_LETTERS, GROUP_METADATA_TOPIC, SHARE_STATE_TOPIC, TRANSACTION_STATE_TOPIC}
)
"""The topics that are never deleted."""


class Check:
    """`watch` is called repeatedly while the simulation runs, and `finish` when the cluster is healthy again."""

    def __init__(self, world: World) -> None:
        self.world = world

    def watch(self) -> None:
        pass

    def finish(self) -> None:
        pass

    def violation(self, text: str) -> None:
        self.world.violation(f"{type(self).__name__}: {text}")


def running(machines: list[Machine], *, with_damaged: bool = False) -> Iterator[tuple[Machine, Node]]:
    for machine in machines:
        is_wanted = with_damaged or not machine.is_damaged
        if is_wanted and machine.is_alive and machine.node is not None and not machine.disk.is_dead:
            yield machine, machine.node


def raft_of(node: Node) -> RaftDriver | None:
    member = getattr(node, "quorum", None)
    raft = getattr(member, "raft", None)
    return raft if raft is not None and raft._quorum is not None and raft._fault is None else None


def replicas_of(node: Node) -> Iterator[Replica]:
    return (replica for replica in all_replicas_of(node) if replica.topic_partition.topic in TOPICS)


def all_replicas_of(node: Node) -> Iterator[Replica]:
    manager = getattr(getattr(node, "broker", None), "replicas", None)
    if manager is None or not node._logs.is_loaded or node._is_stopping:
        return
    for replica in list(manager):
        if not replica.is_stopped:
            yield replica


def whole_log(log: Log) -> bytes:
    return b"".join(segment.file().pread(segment.size, 0) for segment in log.segments)


class LogReader:
    """Reads logs incrementally."""

    def __init__(self) -> None:
        self._read: dict[tuple[object, int], tuple[int, bytes]] = {}
        """By owner and segment: the position, and the last batch read, to check that it is still there."""
        self._ends: dict[object, tuple[int, int, int]] = {}
        """The last seen log end, by owner. A log whose end is unchanged is read after its next change."""

    def batches(self, owner: object, log: Log, end_offset: int) -> list[RecordBatch]:
        """Returns the new batches since this owner's last call, up to the offset; more if the log was truncated
        meanwhile."""
        found: list[RecordBatch] = []
        ends = end_offset, log.log_end_offset, log.active.size
        if self._ends.get(owner) == ends:
            return found
        self._ends[owner] = ends
        for segment in log.segments:
            key = (owner, segment.base_offset)
            position, last = self._read.get(key, (0, b""))
            if position == segment.size and segment is not log.active:
                continue
            data = b""
            if position <= segment.size:
                data = segment.file().pread(segment.size - position + len(last), position - len(last))
            if position > segment.size or not data.startswith(last):
                position, last = 0, b""
                data = segment.file().pread(segment.size, 0)
            for batch in iter_batches(data[len(last) :], partial_tail=True):
                if batch.next_offset > end_offset:
                    break
                found.append(batch)
                last = bytes(batch.buffer)
                position += len(last)
            self._read[key] = position, last
        return found
