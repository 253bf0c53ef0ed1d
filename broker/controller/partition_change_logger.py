"""Logs the active controller's partition changes: leader elections with their reasons, and reassignments.

In each period of `PERIOD_S`, the first few changes get a line each. The rest are counted and summarized in one line at
the end of the period. Counterpart: the log lines of ReplicationControlManager.
"""

from __future__ import annotations

import asyncio
import logging
from collections import Counter
from collections.abc import Iterable, Sequence
from typing import Final

from broker.controller.candidates import candidate_ids
from broker.controller.event_queue import Steps
from broker.metadata.image import MetadataImage
from broker.metadata.image_records import VersionedRecord
from broker.metadata.partitions import NO_LEADER_CHANGE, RECOVERING, PartitionRegistration, without
from protocol.constants import NO_LEADER
from protocol.messages.alter_partition import AlterPartitionRequest
from protocol.messages.alter_partition_reassignments import AlterPartitionReassignmentsRequest
from protocol.messages.assign_replicas_to_dirs import AssignReplicasToDirsRequest
from protocol.messages.broker_heartbeat import BrokerHeartbeatRequest
from protocol.messages.broker_registration import BrokerRegistrationRequest
from protocol.messages.elect_leaders import ElectLeadersRequest
from protocol.messages.unregister_broker import UnregisterBrokerRequest
from protocol.metadata.topics import PartitionChangeRecord
from protocol.schema import Message

logger = logging.getLogger(__name__)

LINES_MAX: Final = 10
"""The maximum number of log lines for each kind of change in one period of `PERIOD_S`."""
PERIOD_S: Final = 10.0
GROUPS_MAX: Final = 5
"""The maximum number of groups of similar partition changes that one summary line lists.

For example, all moves from broker 1 to broker 2 form one group. The largest groups are chosen.
"""


class _ChangeCategory:
    """Logs one kind of partition change.

    In each period of `PERIOD_S`, the first few changes get a line each. The rest are counted for a summary line.
    """

    def __init__(self, summary: str, group: str, level: int = logging.INFO) -> None:
        """Creates a category of partition changes. Changes beyond the limit on log lines are reported in one summary
        line, such as:

            12 more partitions have been moved: 8 from 1 to 2; 4 from 1 to 3

        `summary` is the format of the line's beginning, here "{} more partitions have been moved". `group` is the
        format for each group of similar changes, here "from %s to %s".
        """
        self._summary = summary
        self._group = group
        self._level = level
        self._lines = 0
        self._rest: Counter[tuple[object, ...]] = Counter()

    def log_change(self, line: str, *values: object) -> None:
        """Logs one partition change. If `LINES_MAX` lines have already been logged in the current period, the change is
        only counted for the summary line.

        `line` is a format string, and `values` are its arguments. The first two values must be the topic and the
        partition. The remaining values, such as broker ids, decide which changes the summary line counts together.
        """
        if self._lines < LINES_MAX:
            self._lines += 1
            logger.log(self._level, line, *values)
        else:
            self._rest[values[2:]] += 1

    @property
    def is_open(self) -> bool:
        return self._lines > 0

    def end_period(self) -> None:
        count = self._rest.total()
        if count:
            groups = self._rest.most_common(GROUPS_MAX)
            others = count - sum(size for _, size in groups)
            parts = [f"{size} {self._group % group}" for group, size in groups] + (
                [f"{others} otherwise"] if others else []
            )
            logger.log(self._level, "%s: %s", self._summary.format(count), "; ".join(parts))
        self._lines = 0
        self._rest.clear()


class PartitionChangeLogger:
    def __init__(self) -> None:
        self._leaders = _ChangeCategory("The leaders of {} more partitions have changed", "from %s to %s (%s)")
        self._unclean = _ChangeCategory(
            "{} more partitions are led by replicas that were not in sync", "by %s, after %s (%s)", logging.WARNING
        )
        self._again = _ChangeCategory(
            "{} more partitions are led again by the last leader, which had not stopped cleanly",
            "by %s (%s)",
            logging.WARNING,
        )
        self._incomplete = _ChangeCategory(
            "{} more partitions are led by the longest log present", "on %s (%s)", logging.WARNING
        )
        self._begun = _ChangeCategory("{} more partitions are being moved", "from %s to %s")
        self._done = _ChangeCategory("{} more partitions have been moved", "from %s to %s")
        self._cancelled = _ChangeCategory("The moves of {} more partitions are cancelled", "on %s")
        self._period: asyncio.TimerHandle | None = None

    def on_records(self, before: MetadataImage, records: Iterable[VersionedRecord], reason: str) -> Steps[None]:
        """Logs the leader changes and reassignments in `records`. `before` is the metadata image from before these
        records, and `reason` says why the controller writes them.
        """
        for record, _ in records:
            yield
            if not isinstance(record, PartitionChangeRecord):
                continue
            is_moved = not (record.replicas is record.removing_replicas is record.adding_replicas is None)
            if not is_moved and record.leader == NO_LEADER_CHANGE:
                continue
            topic = before.topics.by_id.get(record.topic_id)
            partition = None if topic is None else topic.partitions.get(record.partition_id)
            if topic is None or partition is None:
                continue
            if record.leader not in (NO_LEADER_CHANGE, partition.leader):
                self._on_leader(topic.name, partition, record, reason)
            if is_moved:
                self._on_move(topic.name, partition, record)
        if self._period is None and any(kind.is_open for kind in self._kinds):
            self._period = asyncio.get_running_loop().call_later(PERIOD_S, self._end_period)

    def close(self) -> None:
        if self._period is not None:
            self._period.cancel()
            self._end_period()

    @property
    def _kinds(self) -> tuple[_ChangeCategory, ...]:
        return self._leaders, self._unclean, self._again, self._incomplete, self._begun, self._done, self._cancelled

    def _end_period(self) -> None:
        self._period = None
        for kind in self._kinds:
            kind.end_period()

    def _on_leader(self, topic: str, before: PartitionRegistration, record: PartitionChangeRecord, reason: str) -> None:
        number, was, new = record.partition_id, _leader(before.leader), _leader(record.leader)
        is_last = (record.leader,) == before.last_known_elr
        # A sole replica cannot lack records that another has.
        if record.leader == NO_LEADER or _was_in_sync(before, record) or (is_last and len(before.replicas) == 1):
            self._leaders.log_change(
                "The leader of %s-%d has changed from %s to %s: %s.", topic, number, was, new, reason
            )
        elif is_last and before.pending_election is None:
            self._again.log_change(
                "%s-%d is led again by %s, its last leader, as no replica in sync has stopped cleanly: %s. Records "
                "that its disk has not kept are lost.",
                topic,
                number,
                new,
                reason,
            )
        elif record.leader in candidate_ids(before):
            self._incomplete.log_change(
                "%s-%d is led by %s, the longest log present: %s. Records that only an absent replica has are lost.",
                topic,
                number,
                new,
                reason,
            )
        else:
            self._unclean.log_change(
                "%s-%d is led by %s, which was not in sync, after %s: %s. Records that it lacks are lost.",
                topic,
                number,
                new,
                was,
                reason,
            )

    def _on_move(self, topic: str, before: PartitionRegistration, record: PartitionChangeRecord) -> None:
        number = record.partition_id
        removing = _apply_change(before.removing_replicas, record.removing_replicas)
        adding = _apply_change(before.adding_replicas, record.adding_replicas)
        # During a reassignment new replicas stand before those to be removed, so the old order is known only at its
        # beginning.
        old = before.replicas
        if before.is_reassigning:
            old = tuple(sorted(without(old, before.adding_replicas)))
        new = without(_apply_change(before.replicas, record.replicas), removing)
        if removing or adding:
            if new != without(before.replicas, before.removing_replicas):
                self._begun.log_change(
                    "%s-%d is being moved from %s to %s.", topic, number, _format_ids(old), _format_ids(new)
                )
        elif before.is_reassigning and set(new) == set(old):
            self._cancelled.log_change(
                "The move of %s-%d is cancelled: it stays on %s.", topic, number, _format_ids(new)
            )
        elif new != old:
            self._done.log_change(
                "%s-%d has been moved from %s to %s.", topic, number, _format_ids(old), _format_ids(new)
            )


def _was_in_sync(before: PartitionRegistration, record: PartitionChangeRecord) -> bool:
    """Whether a partition's newly elected leader has all data that was acknowledged to producers.

    `record` is the metadata change that elects the leader. The result is True if the new leader was in the ISR or ELR
    before the change.

    A change can also add a replica to the ISR and elect that replica in one step. If the change completes a
    reassignment, the replica has caught up, and the result is True. If the change cancels a reassignment, the result is
    False, because the replica may never have caught up.
    """
    if record.leader in before.isr or record.leader in before.elr:
        return True
    after = before.merge(record)
    is_as_before_the_move = set(after.replicas) == set(without(before.replicas, before.adding_replicas))
    is_cancelled = before.is_reassigning and is_as_before_the_move
    return after.leader_recovery_state != RECOVERING and not is_cancelled


def _leader(broker_id: int) -> str:
    return "nobody" if broker_id == NO_LEADER else f"broker {broker_id}"


def _format_ids(brokers: Sequence[int]) -> str:
    return ", ".join(map(str, brokers))


def reason_of(request: Message) -> str:
    """Returns a phrase for the log that explains why `request` changes partitions, such as "broker 2 is back"."""
    match request:
        case BrokerHeartbeatRequest() if request.want_shut_down:
            return f"broker {request.broker_id} is about to stop"
        case BrokerHeartbeatRequest() if request.offline_log_dirs:
            return f"broker {request.broker_id} has lost a log directory"
        case BrokerHeartbeatRequest() if request.want_fence:
            return f"broker {request.broker_id} does not serve yet"
        case BrokerHeartbeatRequest():
            return f"broker {request.broker_id} is back"
        case BrokerRegistrationRequest():
            return f"broker {request.broker_id} has restarted"
        case UnregisterBrokerRequest():
            return f"broker {request.broker_id} is unregistered"
        case AssignReplicasToDirsRequest():
            return f"broker {request.broker_id} has it in a log directory that is offline"
        case AlterPartitionRequest():
            return "its replicas in sync have changed"
        case AlterPartitionReassignmentsRequest():
            return "its replicas are reassigned"
        case ElectLeadersRequest():
            return "an election was requested"
        case _:
            return f"by {type(request).__name__}"


def _apply_change(current: tuple[int, ...], change: Sequence[int] | None) -> tuple[int, ...]:
    return current if change is None else tuple(change)
