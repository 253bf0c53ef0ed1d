"""Broker sessions on the active controller: registration, heartbeats, and fencing when a session expires.

A change of a broker's state, such as fencing, is recorded in the metadata log. Two things are kept only in memory:

- The sessions. A new active controller starts a new session for each unfenced broker.
- The brokers' reports of full disks. A new controller gets them quickly, because every heartbeat repeats them, and
  brokers send a heartbeat as soon as the controller changes.

Counterpart: the broker part of QuorumController, ClusterControlManager.
"""

from __future__ import annotations

import logging
from collections.abc import Sequence
from typing import Final

from broker.controller import brokers, leadership
from broker.controller.event_queue import Steps
from broker.controller.gradual_handover import GradualHandovers
from broker.controller.heartbeats import BrokerControlState, BrokerHeartbeats, BrokerIncarnation
from broker.controller.impaired_brokers import ImpairedBrokers
from broker.controller.reported_logs import ReportedLogs
from broker.controller.view import ActiveController, ControllerResult, MetadataQuorum, check_broker_epoch
from broker.environment.environment import Clock
from broker.environment.report_guard import ReportGuard
from broker.metadata.image import MetadataImage
from broker.metadata.image_records import VersionedRecord
from broker.metadata.registrations import BrokerRegistration, Endpoint
from protocol.extensions.full_directories import read_full_directories
from protocol.extensions.log_recovery import LogReports
from protocol.extensions.node_health import HealthReport
from protocol.extensions.tags import Tag, decode_tag, encode_tag
from protocol.ids import Uuid
from protocol.messages.broker_heartbeat import BrokerHeartbeatRequest
from protocol.messages.broker_registration import BrokerRegistrationRequest
from protocol.metadata.brokers import RegisterBrokerRecord
from protocol.schema import Message

logger = logging.getLogger(__name__)

PARTITIONS_AT_ONCE: Final = 500
"""The batch size, in partitions, for removing a broker from its ISRs.

The controller handles other requests between the batches.
"""


class BrokerSessions:
    def __init__(
        self,
        controller: ActiveController,
        quorum: MetadataQuorum,
        clock: Clock,
        node_id: int,
        session_timeout_s: float,
        local_incarnation: Uuid | None,
    ) -> None:
        """Creates the session table. `local_incarnation` is the incarnation id of the broker in this process, if
        any.
        """
        self._controller = controller
        self._quorum = quorum
        self._clock = clock
        self._node_id = node_id
        self._session_timeout_s = session_timeout_s
        self._local_incarnation = local_incarnation
        self._heartbeats = BrokerHeartbeats(session_timeout_s)
        self._handovers = GradualHandovers()
        self._reports = ReportGuard(logger, clock.monotonic)
        self._claim_offset = -1
        self._registration_offsets: dict[int, int] = {}
        self.full_directories: dict[int, frozenset[Uuid]] = {}
        """The ids of the full log directories, by broker id. Brokers without a full disk have no entry."""
        self.reported_logs = ReportedLogs(clock)
        self.impaired = ImpairedBrokers(controller, quorum, clock, node_id, session_timeout_s)

    def begin(self, image: MetadataImage) -> None:
        """Starts a session for each unfenced broker in the image, when the controller becomes active."""
        self._claim_offset = image.offset
        self._registration_offsets.clear()
        self._heartbeats.begin(image.cluster, self._clock.monotonic())
        self._end_previous_session(image)

    def end(self) -> None:
        """Drops all broker sessions, and forgets everything that the brokers have reported in heartbeats. Called when
        the controller stops being active.
        """
        self._registration_offsets.clear()
        self.full_directories.clear()
        self.impaired.clear()
        self._handovers = GradualHandovers()
        self.reported_logs = ReportedLogs(self._clock)
        self._heartbeats = BrokerHeartbeats(self._session_timeout_s)

    def _end_previous_session(self, image: MetadataImage) -> None:
        own = image.cluster.brokers.get(self._node_id)
        if own is not None and self._local_incarnation is not None and own.incarnation_id != self._local_incarnation:
            self._heartbeats.forget_others(own.id, None)

    def on_records(self, base_offset: int, records: Sequence[VersionedRecord]) -> None:
        """Notes the broker registrations among the records that the controller has just appended. Forgets the sessions
        of those brokers' earlier incarnations."""
        for offset, (record, _) in enumerate(records, base_offset):
            if isinstance(record, RegisterBrokerRecord):
                self._registration_offsets[record.broker_id] = offset
                self._heartbeats.forget_others(record.broker_id, record.broker_epoch)
                self.reported_logs.update(record.broker_id, None)

    def silent_brokers(self, image: MetadataImage) -> set[int]:
        return {
            broker.id
            for broker in image.cluster.brokers.values()
            if not broker.fenced
            and broker.incarnation_id != self._local_incarnation
            and self._heartbeats.is_silent(broker.id, broker.epoch)
        }

    # ---- requests

    def register(self, request: BrokerRegistrationRequest, version: int) -> Steps[ControllerResult[Message]]:
        existing = self._controller.view.image.cluster.brokers.get(request.broker_id)
        has_valid_session = (
            existing is not None
            and self._heartbeats.has_valid_session(existing.id, existing.epoch, self._clock.monotonic())
            and not self._is_replaced(existing, request)
        )
        voter = self._quorum.voters.get(request.broker_id)
        context = brokers.RegistrationContext(
            request_version=version,
            next_offset=self._quorum.log_end_offset,
            kraft_version=self._quorum.kraft_version,
            has_valid_session=has_valid_session,
            voter_directory=None if voter is None else voter.key.directory_id,
        )
        return (yield from brokers.register_broker(self._controller.view, request, context))

    def _is_replaced(self, existing: BrokerRegistration, request: BrokerRegistrationRequest) -> bool:
        """Whether a new process may replace the registered broker before that broker's session expires.

        This is allowed if the old process is known to be dead. Two things together prove that: the old process's
        heartbeat connection is broken, and the new process has locked one of the old process's log directories.
        """
        is_same_place = not set(existing.directories).isdisjoint(request.log_dirs)
        return is_same_place and self._heartbeats.is_lost(existing.id, existing.epoch)

    def heartbeat(self, request: BrokerHeartbeatRequest) -> Steps[ControllerResult[Message]]:
        view, heartbeats = self._controller.view, self._heartbeats
        check_broker_epoch(view.image, request.broker_id, request.broker_epoch)
        broker = view.image.cluster.brokers[request.broker_id]
        heartbeats.touch(broker.id, broker.epoch, self._clock.monotonic())
        self._note_full_directories(broker.id, read_full_directories(request))
        reports = health = None
        with self._reports.optional(f"The report of the leaderless logs of broker {broker.id}"):
            reports = decode_tag(request, Tag.LOG_REPORTS, LogReports)
        with self._reports.optional(f"The health report of broker {broker.id}"):
            health = decode_tag(request, Tag.HEALTH_REPORT, HealthReport)
        self.reported_logs.update(broker.id, reports)
        sender = BrokerIncarnation(broker.id, broker.epoch)
        self.impaired.on_heartbeat(view.image.cluster, sender, health, request.current_metadata_offset)
        current = BrokerControlState.FENCED if broker.fenced else BrokerControlState.UNFENCED
        if heartbeats.is_shutting_down(broker.id, broker.epoch):
            current = BrokerControlState.CONTROLLED_SHUTDOWN
        registration_offset = self._registration_offsets.get(broker.id, self._claim_offset)
        leads = request.want_shut_down and (yield from leadership.has_leaderships(view.image, broker.id))
        following = brokers.next_control_state(
            current,
            request,
            registration_offset=registration_offset,
            has_leaderships=leads,
            may_shut_down=request.want_shut_down and heartbeats.may_shut_down(broker, view.image.cluster),
        )
        is_leaving = current is BrokerControlState.UNFENCED and following is BrokerControlState.CONTROLLED_SHUTDOWN
        elections = None
        if is_leaving and not (request.offline_log_dirs or broker.in_controlled_shutdown):
            elections = yield from self._handovers.next_step(view, sender, self._clock.monotonic())
        if elections is not None:
            following = current
        records = [*(elections or ()), *(yield from brokers.heartbeat_records(view, request, current, following))]
        heartbeats.set_metadata_offset(broker.id, broker.epoch, request.current_metadata_offset)
        if following is BrokerControlState.CONTROLLED_SHUTDOWN:
            last_offset = self._quorum.log_end_offset + len(records) - 1
            heartbeats.begin_controlled_shutdown(broker.id, broker.epoch, last_offset)
        elif following is not BrokerControlState.UNFENCED:
            heartbeats.end_controlled_shutdown(broker.id, broker.epoch)
        if broker.id in self.full_directories and following is BrokerControlState.UNFENCED:
            self._controller.do(self._move_leaders_off_full_disks(broker.id))
        if reports is not None and current is following is BrokerControlState.UNFENCED:
            self._controller.do(self._elect_reported(reports))
        if current is not following:
            logger.info("Broker %d goes from %s to %s.", broker.id, current.name, following.name)
        response = brokers.heartbeat_response(request, following, registration_offset)
        if (impairment := self.impaired.choose_impairment(broker.id)) is not None:
            encode_tag(response, Tag.IMPAIRMENT, impairment)
        return ControllerResult(records, response)

    def _elect_reported(self, reports: LogReports) -> Steps[None]:
        records = yield from leadership.reported_log_records(self._controller.view, reports)
        if records:
            yield from self._controller.append(ControllerResult(records, None), "its replicas have reported their logs")

    def _note_full_directories(self, broker_id: int, full: frozenset[Uuid]) -> None:
        if full:
            self.full_directories[broker_id] = full
        else:
            self.full_directories.pop(broker_id, None)

    def _move_leaders_off_full_disks(self, broker_id: int) -> Steps[None]:
        """Moves the leadership of each partition on the broker's full disks to another replica.

        This runs after every heartbeat, because one run may not be enough. For example, a new topic may be created
        later, or a follower may catch up and become able to lead.
        """
        records = yield from leadership.full_disk_records(self._controller.view, broker_id)
        if records:
            yield from self._controller.append(ControllerResult(records, None), f"a disk of broker {broker_id} is full")

    # ---- the end of sessions

    def next_expiry_s(self) -> float | None:
        return self._heartbeats.next_expiry_s()

    def restart_sessions(self, now_s: float) -> None:
        """Restarts the timeout of every broker session.

        Called after this process has stalled, because it could not receive heartbeats during the stall.
        """
        self._heartbeats.restart_sessions(now_s)

    def fence_expired(self, now_s: float) -> None:
        """Fences the brokers whose sessions have expired."""
        while (silent := self._heartbeats.expired(now_s)) is not None:
            self.fence(silent, "it sent no heartbeat for a whole session")

    def fence(self, incarnation: BrokerIncarnation, reason: str) -> None:
        self._heartbeats.expire(incarnation)
        broker = self._unfenced_broker(incarnation)
        if broker is None:
            return
        if broker.incarnation_id == self._local_incarnation:
            # That broker runs in this process: the stall that delayed its heartbeats also stalled this controller.
            self._heartbeats.touch(broker.id, broker.epoch, self._clock.monotonic())
            return
        logger.warning("Fencing broker %d: %s.", broker.id, reason)
        self._controller.do(self._leave(incarnation))

    def _unfenced_broker(self, incarnation: BrokerIncarnation) -> BrokerRegistration | None:
        broker = self._controller.view.image.cluster.brokers.get(incarnation.id)
        return None if broker is None or broker.epoch != incarnation.epoch or broker.fenced else broker

    def _leave(self, incarnation: BrokerIncarnation) -> Steps[None]:
        """Removes a broker from the ISRs, a batch of partitions at a time, and fences the broker with the last batch.
        Other requests are handled between the batches.

        Fencing comes last in case the active controller changes midway. The new controller then sees an unfenced
        broker, and finishes the job.
        """
        broker = self._unfenced_broker(incarnation)
        if broker is None:
            return
        view = self._controller.view
        records = yield from brokers.leaving_records(view, broker, PARTITIONS_AT_ONCE)
        if len(records) < PARTITIONS_AT_ONCE:
            records, reason = (yield from brokers.fencing_records(view, broker)), f"broker {broker.id} is fenced"
        else:
            reason = f"the ISR shrinks to exclude broker {broker.id}"
        yield from self._controller.append(ControllerResult(records, None), reason)
        self._controller.do(self._leave(incarnation))

    # ---- the interface for BrokerMonitor

    def unfenced_brokers(self) -> list[BrokerIncarnation]:
        if not self._controller.is_active:
            return []
        return [
            BrokerIncarnation(broker.id, broker.epoch)
            for broker in self._controller.view.image.cluster.brokers.values()
            if not broker.fenced and broker.incarnation_id != self._local_incarnation
        ]

    def endpoint_of(self, incarnation: BrokerIncarnation, listener_name: str) -> Endpoint | None:
        broker = self._controller.view.image.cluster.brokers.get(incarnation.id) if self._controller.is_active else None
        if broker is None or broker.epoch != incarnation.epoch or broker.fenced:
            return None
        return broker.endpoint(listener_name)

    def last_heartbeat_s(self, incarnation: BrokerIncarnation) -> float | None:
        return self._heartbeats.last_heartbeat_s(incarnation)

    def on_connection_lost(self, incarnation: BrokerIncarnation) -> None:
        self._heartbeats.lose(incarnation)

    def fence_dead(self, incarnation: BrokerIncarnation) -> None:
        if self._controller.is_active:
            self.fence(incarnation, "its process is gone")
