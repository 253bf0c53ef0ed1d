"""A committed record within its retention is not destroyed or skipped while an in-sync replica or the tiered store has
a healthy copy, unless the user asked for that.

Topics keep their records forever here, and faults never take the last healthy copy for good. So no leader may start its
log above the offset to which a user has trimmed it, or end it below the committed offset, even if its own files are
damaged. `check_tiering.py` watches the records that leave a disk, and the clients report skipped records.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from broker.replication.replica import Replica
from protocol.coordinator.partitioning import SHARE_STATE_TOPIC
from protocol.ids import Uuid
from tests.faults.simulation.check import Check, all_replicas_of, running
from tests.faults.simulation.machine import Machine

if TYPE_CHECKING:
    from tests.faults.simulation.world import World


class KeptRecordsCheck(Check):
    def __init__(self, world: World) -> None:
        super().__init__(world)
        self._committed: dict[tuple[Uuid, int], tuple[int, int]] = {}
        """By topic id and partition: the highest high watermark of any leader, and the epoch of that leader."""

    def watch(self) -> None:
        for machine, node in running(self.world.brokers, with_damaged=True):
            for replica in all_replicas_of(node):
                if replica.state.is_leader and not replica.is_writing:
                    self._check_start(machine, replica)
                    self._check_end(machine, replica)

    def _check_start(self, machine: Machine, replica: Replica) -> None:
        if replica.topic_partition.topic == SHARE_STATE_TOPIC:
            return  # Its coordinator trims it.
        asked = max(each.trimmed.get(replica.topic_id, 0) for each in self.world.resumers)
        if (start := replica.log.log_start_offset) > asked:
            self.violation(f"{machine} starts {replica.topic_partition} at {start}, but the user asked for {asked}")

    def _check_end(self, machine: Machine, replica: Replica) -> None:
        key, log = (replica.topic_id, replica.topic_partition.partition), replica.log
        committed, epoch = self._committed.get(key, (0, -1))
        if log.high_watermark > committed:
            self._committed[key] = log.high_watermark, replica.state.leader_epoch
        elif log.log_end_offset < committed and replica.state.leader_epoch >= epoch:
            end = log.log_end_offset
            self.violation(f"{machine} leads {replica.topic_partition} up to {end}, but {committed} was committed")
