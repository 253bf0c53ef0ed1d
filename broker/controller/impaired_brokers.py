"""Lets the active controller collect the brokers' health reports, and act when `impairment.py` finds an impaired
broker.

A broker is impaired if it sends heartbeats, but its disk hangs or a firewall blocks it. The controller moves such a
broker's leaderships to other replicas, and marks the broker as *demoted*. Elections choose a demoted broker only if no
other replica can lead. The mark is removed once the broker has been healthy for some minutes.

Reports and marks are kept only in memory, so a new controller starts from fresh reports.
"""

from __future__ import annotations

import logging
import math
from typing import Final, NamedTuple

from msgspec.structs import replace

from broker.controller import leadership
from broker.controller.event_queue import Steps
from broker.controller.heartbeats import BrokerIncarnation
from broker.controller.impairment import Evidence, Reports, can_elect_without, summarize
from broker.controller.view import ActiveController, ControllerResult, MetadataQuorum
from broker.environment.environment import Clock
from broker.metadata.broker_hosts import list_hosts
from broker.metadata.image import ClusterImage
from common.machines import find_machines
from protocol.extensions.node_health import FAULT_AFTER_MS, HealthReport, Impairment
from protocol.ids import Uuid

logger = logging.getLogger(__name__)

DEMOTION_S: Final = 180.0
RESIGN_INTERVAL_S: Final = 60.0
"""The minimum time between two resignations of a controller on an impaired machine.

An active controller normally resigns if its machine has a hung disk or a blocked port. But the quorum might elect the
same controller again. Within this interval, the controller does not resign a second time. Instead, it moves the
partition leaderships away from the broker on its machine.
"""
VERDICTS_PER_ROUND: Final = 3
"""How many times per heartbeat interval the controller evaluates the brokers' health reports.

For example, 30 brokers send 30 reports per interval, so the controller evaluates after every 10 reports. A changed
report triggers an evaluation at once.
"""


class _ReceivedReport(NamedTuple):
    report: HealthReport
    broker_epoch: int
    metadata_offset: int
    received_s: float
    summary: object

    def drop_restarted_peers(self, cluster: ClusterImage) -> HealthReport:
        """Returns a copy of the health report, without the probe results for peers that have since restarted.

        A peer registers again when it restarts, and its broker epoch is the offset of the new registration record. The
        report's sender had replayed the metadata log up to `metadata_offset`. If the peer's broker epoch is higher than
        `metadata_offset`, the sender had not seen the restart yet. The probe results then describe the peer's previous
        process.
        """
        current = (each for each in self.report.listeners if cluster.broker_epoch(each.node) <= self.metadata_offset)
        return replace(self.report, listeners=tuple(current))


class ImpairedBrokers:
    def __init__(
        self, controller: ActiveController, quorum: MetadataQuorum, clock: Clock, node_id: int, session_timeout_s: float
    ) -> None:
        self._controller = controller
        self._quorum = quorum
        self._clock = clock
        self._node_id = node_id
        self._fault_after_ms = max(FAULT_AFTER_MS, int(session_timeout_s * 1000))
        self._received: dict[int, _ReceivedReport] = {}
        self._resigned_s = -math.inf
        self._unjudged_reports = 0
        self._left_isrs: dict[Impairment, set[tuple[Uuid, int]]] = {}
        """For each impaired broker, the partitions in which the controller has already removed the broker from the ISR.
        Each partition is a pair of topic id and partition number.

        If the broker rejoins one of these ISRs as a follower, it is evidently able to replicate the partition, and is
        not removed again.
        """
        self._impairments: dict[int, Impairment] = {}
        self.demoted: dict[int, float] = {}
        """The brokers that leader elections avoid, because they are or recently were impaired (by a hung disk or a
        blocked port). Maps each broker id to the time when a health report last showed a sign of the fault."""

    def clear(self) -> None:
        self._received.clear()
        self._left_isrs.clear()
        self.demoted.clear()
        self._impairments = {}

    def choose_impairment(self, receiver: int) -> Impairment | None:
        """Chooses which impaired broker the controller reports when it answers a heartbeat from the broker `receiver`.

        If `receiver` itself is impaired, the result describes `receiver`. Otherwise it describes any one impaired
        broker. The result is None if all brokers are healthy.
        """
        return self._impairments.get(receiver) or next(iter(self._impairments.values()), None)

    def on_heartbeat(
        self, cluster: ClusterImage, sender: BrokerIncarnation, report: HealthReport | None, metadata_offset: int
    ) -> None:
        if report is None:  # It is another program, or the setting is off.
            self.clear()
            return
        last, summary = self._received.get(sender.id), summarize(report, self._fault_after_ms)
        now_s = self._clock.monotonic()
        self._received[sender.id] = _ReceivedReport(report, sender.epoch, metadata_offset, now_s, summary)
        self._unjudged_reports += 1
        has_news = last is None or last.summary != summary or sender.id in self._impairments
        if has_news or self._unjudged_reports * VERDICTS_PER_ROUND >= len(self._received):
            self._judge(cluster, sender.id)

    def _judge(self, cluster: ClusterImage, sender: int) -> None:
        self._unjudged_reports = 0
        self._drop_stale_reports(cluster)
        active = (each for each in cluster.brokers.values() if each.is_active)
        machines = find_machines(list_hosts(active, self._controller.view.settings.inter_broker_listener))
        newest_epoch = max((each.epoch for each in cluster.brokers.values()), default=-1)
        reports = {
            node: each.report if each.metadata_offset >= newest_epoch else each.drop_restarted_peers(cluster)
            for node, each in self._received.items()
            if node in machines
        }
        evidence = Evidence(machines, reports, self._fault_after_ms)
        previous, self._impairments = self._impairments, evidence.find_impairments()
        self._left_isrs = {each: self._left_isrs.get(each, set()) for each in self._impairments.values()}
        self._update_demotions(evidence)
        for node, impairment in self._impairments.items():
            # It is repeated, because topics are created and other replicas catch up while the fault lasts.
            if impairment != previous.get(node) or node == sender:
                is_local = machines[node] == machines.get(self._node_id)
                self._controller.do(self._hand_over(impairment, reports, is_local=is_local))

    def _drop_stale_reports(self, cluster: ClusterImage) -> None:
        oldest_s = self._clock.monotonic() - self._fault_after_ms / 1000 / 2
        self._received = {
            node: each
            for node, each in self._received.items()
            if each.received_s >= oldest_s and each.broker_epoch == cluster.broker_epoch(node)
        }

    def _update_demotions(self, evidence: Evidence) -> None:
        now_s = self._clock.monotonic()
        for node, impairment in self._impairments.items():
            if node not in self.demoted:
                logger.warning("Broker %d is impaired: %s. Other replicas take over.", node, impairment.reason)
                self.demoted[node] = now_s
        for node, since_s in list(self.demoted.items()):
            if evidence.has_symptoms(node):
                self.demoted[node] = now_s
            elif now_s - since_s >= DEMOTION_S:
                logger.info("Broker %d has not been impaired for %d s, and may lead again.", node, DEMOTION_S)
                del self.demoted[node]

    def _hand_over(self, impairment: Impairment, reports: Reports, *, is_local: bool) -> Steps[None]:
        """Moves partition leaderships away from an impaired broker (one with a hung disk or a blocked port).

        `is_local` says that the broker shares a machine with this controller. The controller may then resign instead of
        moving leaderships, so that another controller becomes active.
        """
        if impairment != self._impairments.get(impairment.node):
            return
        if is_local and self._should_resign(impairment, reports):
            logger.warning("This controller resigns, because its machine is impaired.")
            self._resigned_s = self._clock.monotonic()
            self._controller.resign()
            return
        records = yield from leadership.impaired_broker_records(
            self._controller.view, impairment, self._left_isrs[impairment], self._impairments.values()
        )
        if records:
            yield from self._controller.append(ControllerResult(records, None), f"broker {impairment.node} is impaired")

    def _should_resign(self, impairment: Impairment, reports: Reports) -> bool:
        return (
            not impairment.can_commit
            and self._clock.monotonic() - self._resigned_s >= RESIGN_INTERVAL_S
            and can_elect_without(
                {self._node_id, *self._impairments}, self._quorum.voters.ids, self._quorum.following_voters, reports
            )
        )
