"""Queues: in the end a worker has accepted each record, or it is in the dead letter topic for a reason.
No record is delivered before its delay or its backoff has passed.

The check listens at the leaders, because the answer with a delivery may never reach its worker.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from typing import Any
from unittest.mock import patch

from broker.coordinator.share_state.values import StateResult
from broker.metadata.image import ConfigResource, ConfigResourceType
from broker.sharing.acquisition import AcquireParams
from broker.sharing.context import SharingContext
from broker.sharing.in_flight import StateChange
from broker.sharing.manager import SharePartitionManager
from broker.sharing.runs import AVAILABLE, Run
from broker.sharing.sessions import ShareSession
from broker.sharing.share_partition import Delivery, SharePartition
from protocol.errors import ErrorCode
from tests.faults.simulation.check import Check
from tests.faults.simulation.check_records import final_records, records_at_leaders
from tests.faults.simulation.clients import TOPIC
from tests.faults.simulation.machine import Machine
from tests.faults.simulation.queue_history import Fate, Verdict
from tests.faults.simulation.workers import DEAD_LETTERS, DELIVERIES_MAX, QUEUE


class QueueCheck(Check):
    def knows_settings(self, machine: Machine) -> bool:
        if machine.node is None or not machine.is_started:
            return False
        return bool(machine.node.quorum.cache.image.configs.of(ConfigResource(ConfigResourceType.GROUP, QUEUE)))

    @contextmanager
    def listening(self) -> Iterator[None]:
        history, loop = self.world.queue_history, self.world.loop
        acquire, on_write = SharePartition.acquire, SharePartition._on_write
        write, close_session = SharePartition._write, SharePartitionManager.close_session
        begun_s: dict[Run, float] = {}
        is_strict = self.world.plan.queue_settings.get("barnabas.share.strict.limit") == "true"

        def acquiring(
            partition: SharePartition, params: AcquireParams, *arguments: Any, **options: Any
        ) -> Delivery | None:
            delivery = acquire(partition, params, *arguments, **options)
            if delivery is not None:
                offsets = _offsets(delivery.runs)
                broker_id, epoch = _broker_id(partition.group.context), partition._leader_epoch
                history.handed_out(params.member_id, broker_id, epoch, partition.key.partition, offsets, loop.now)
                if is_strict and len(offsets) > params.max_records:
                    self.violation(f"{params.member_id} asks for {params.max_records} records, and gets {len(offsets)}")
                for run in delivery.runs:
                    history.check_backoff(epoch, partition.key.partition, _offsets([run]), run.delivery_count, loop.now)
                now_ms = partition.group.context.clock.wall_ms()
                for fate in (history.fates[partition.key.partition, offset] for offset in offsets):
                    fate.earliest_ms = min(fate.earliest_ms, now_ms)
            return delivery

        def writing(partition: SharePartition, change: StateChange, *then: Any) -> None:
            begun_s.update(dict.fromkeys(change.runs, loop.now))
            write(partition, change, *then)

        def written(
            partition: SharePartition, records: Any, change: StateChange, progress: Any, then: Any, result: StateResult
        ) -> None:
            if result.error == ErrorCode.NONE:
                ended = _offsets(run for run in change.runs if run.state is not AVAILABLE)
                history.end_stored(partition._leader_epoch, partition.key.partition, ended)
                for run in (each for each in change.runs if each.state is AVAILABLE):
                    count, due_s = run.delivery_count, begun_s[run] + self._backoff_s(run.delivery_count)
                    history.failure_stored(
                        partition._leader_epoch, partition.key.partition, _offsets([run]), count, due_s
                    )
            elif result.error == ErrorCode.FENCED_LEADER_EPOCH:
                self.world.counts["fenced writes"] += 1
            on_write(partition, records, change, progress, then, result)

        def closing(manager: SharePartitionManager, session: ShareSession) -> None:
            history.session_ended(session.member_id, _broker_id(manager.context))
            close_session(manager, session)

        with (
            patch.object(SharePartition, "acquire", acquiring),
            patch.object(SharePartition, "_write", writing),
            patch.object(SharePartition, "_on_write", written),
            patch.object(SharePartitionManager, "close_session", closing),
        ):
            yield

    def _setting_ms(self, name: str) -> int:
        return int(self.world.plan.queue_settings.get(f"barnabas.share.{name}.ms", 0))

    def _backoff_s(self, delivery_count: int) -> float:
        """Returns the minimum duration of a backoff, allowing for errors of the leader's clock."""
        first_ms, max_ms = self._setting_ms("backoff"), self._setting_ms("backoff.max")
        return min(first_ms << (delivery_count - 1), max(first_ms, max_ms)) / 1000 * (1 - self.world.plan.drift)

    def _check_delay(self) -> None:
        delay_ms, fates = self._setting_ms("delay"), self.world.queue_history.fates
        for partition, record in records_at_leaders(self.world, TOPIC) if delay_ms else ():
            age_ms = fates.get((partition, record.offset), Fate()).earliest_ms - record.timestamp
            if age_ms < delay_ms:
                self.violation(f"early: offset {record.offset} of {partition} is delivered at the age of {age_ms} ms")

    def finish(self) -> None:
        world, fates = self.world, self.world.queue_history.fates
        if not world.plan.workers:
            return
        self._check_delay()
        set_aside = set()
        for _, letter in records_at_leaders(world, DEAD_LETTERS):
            headers = {name: bytes(value or b"") for name, value in letter.headers}
            set_aside.add((int(headers["__dlq.errors.partition"]), int(headers["__dlq.errors.offset"])))
        for partition, records in final_records(world).items():
            for offset in records:
                fate = fates.get((partition, offset), Fate())
                if (partition, offset) not in set_aside:
                    if Verdict.ACCEPT not in fate.sent:
                        self.violation(f"lost: offset {offset} of {partition}, after {fate.deliveries} deliveries")
                elif Verdict.REJECT not in fate.sent and fate.deliveries < DELIVERIES_MAX:
                    self.violation(f"offset {offset} of {partition} is set aside after {fate.deliveries} deliveries")
        world.counts["records of queues"] = len(fates)
        world.counts["deliveries"] = sum(fate.deliveries for fate in fates.values())
        world.counts["dead letters"] = len(set_aside)


def _offsets(runs: Iterable[Run]) -> list[int]:
    return [offset for run in runs for offset in range(run.first_offset, run.last_offset + 1)]


def _broker_id(context: SharingContext) -> int:
    return context.layers().effective.node_id
