"""Moves a stopping broker's leaderships away a few at a time, before its controlled shutdown begins.

Apache Kafka moves all leaderships at once. With hundreds of partitions, the clients of all those partitions then
authenticate with the new leaders at the same moment, which delays writes.

Here the controller moves the leaderships in steps. Each step is a few ordinary elections among in-sync replicas.
Meanwhile, the stopping broker stays active, and remains in every ISR. The controlled shutdown follows, and moves any
leaderships that are left. A broker with few leaderships goes straight to the controlled shutdown.

The stopping broker's heartbeats trigger the steps; it sends one every 50 ms. The schedule of the steps is kept only in
memory, so a new controller starts it over.
"""

from __future__ import annotations

from typing import Final, NamedTuple

from broker.controller.event_queue import Steps
from broker.controller.heartbeats import BrokerIncarnation
from broker.controller.leadership import ELECTIONS_PER_S, ELECTIONS_PER_STEP, concerned_partitions, is_writable
from broker.controller.partition_change import PartitionChange
from broker.controller.view import ControllerView
from broker.metadata.image_records import VersionedRecord
from broker.metadata.partitions import PartitionRegistration

HANDOVER_MAX_S: Final = 3.0
"""The maximum time for gradually moving the leaderships off a stopping broker. The time is limited because a service
manager does not wait indefinitely for a shutdown. If a broker has many leaderships, they are moved faster to meet this
limit."""


class _Schedule(NamedTuple):
    epoch: int
    end_s: float
    per_s: float


class GradualHandovers:
    def __init__(self) -> None:
        self._schedules: dict[int, _Schedule] = {}

    def next_step(
        self, view: ControllerView, broker: BrokerIncarnation, now_s: float
    ) -> Steps[list[VersionedRecord] | None]:
        """Returns the metadata records for the next few leader elections that move leaderships off a stopping broker.

        The list is empty if no elections are due yet. The result is None once this gradual phase is over, which means
        that the controlled shutdown should begin.
        """
        cluster = view.image.cluster
        stopping = {broker.id} | {
            key for key, each in self._schedules.items() if each.epoch == cluster.broker_epoch(key)
        }

        def successors(partition: PartitionRegistration) -> list[int]:
            return [each for each in partition.isr if each not in stopping and is_writable(view, partition, each)]

        movable = yield from concerned_partitions(
            view.image, lambda partition: partition.leader == broker.id and bool(successors(partition))
        )
        schedule = self._schedules.get(broker.id)
        if schedule is None or schedule.epoch != broker.epoch:
            per_s = max(ELECTIONS_PER_S, len(movable) / HANDOVER_MAX_S)
            duration_s = (len(movable) - ELECTIONS_PER_STEP) / per_s  # The first step is due at once.
            schedule = self._schedules[broker.id] = _Schedule(broker.epoch, now_s + duration_s, per_s)
        if not movable or now_s >= schedule.end_s:
            return None
        due = len(movable) - round((schedule.end_s - now_s) * schedule.per_s)
        records = []
        for topic, partition_id, partition in movable[: due if due >= ELECTIONS_PER_STEP else 0]:
            change = PartitionChange(view, topic, partition_id, partition, successors(partition).__contains__)
            if change.has_clean_candidate and (record := change.build()) is not None:
                records.append(record)
            yield
        return records
