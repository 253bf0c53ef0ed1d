"""The broker lifecycle (registration, heartbeats, controlled shutdown), and the registration of controllers.

    STARTING    registers, and waits until it reads its own registration in the metadata log
    RECOVERY    caught up; still fenced until the node says that it is ready
    RUNNING     unfenced: leads, follows, serves
    PENDING_CONTROLLED_SHUTDOWN    asked to leave; the controller moves its leaderships, then lets it go
    SHUTTING_DOWN    nothing more is sent

The broker reports its state in heartbeats, with at most one in flight. It sends one every
`broker.heartbeat.interval.ms`. It also sends one at once when it has registered, caught up or become ready. So startup
has no fixed delays. A heartbeat also goes out at once at shutdown, and when a directory fails or fills up.

A heartbeat may also carry reports on the broker's logs and health. If a report cannot be built, encoded or decoded, the
heartbeat goes ahead without that report.

Counterpart: BrokerLifecycleManager, ControllerRegistrationManager (KIP-631, KIP-858, KIP-919).
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Mapping, Sequence, Set
from enum import Enum
from typing import NamedTuple

from broker.cluster.channel import ControllerChannel
from broker.environment.environment import Clock
from broker.environment.report_guard import ReportGuard
from broker.environment.retry import RetryBackoff
from broker.metadata.delta import MetadataDelta
from broker.metadata.image import MetadataImage
from broker.metadata.publishers import LoaderManifest
from broker.metadata.registrations import BrokerRegistration, Endpoint
from common.peer_errors import LOG_AFTER_S, PeerErrorLog
from common.shielding import shield
from protocol.constants import NO_EPOCH
from protocol.errors import ApiError, ErrorCode
from protocol.extensions.full_directories import set_full_directories
from protocol.extensions.log_recovery import IntactLogs, LogReports
from protocol.extensions.node_health import HealthReport, Impairment
from protocol.extensions.tags import Tag, decode_tag, encode_tag
from protocol.features import VersionRange
from protocol.ids import Uuid
from protocol.messages.broker_heartbeat import BrokerHeartbeatRequest, BrokerHeartbeatResponse
from protocol.messages.broker_registration import BrokerRegistrationRequest, BrokerRegistrationResponse
from protocol.messages.controller_registration import ControllerRegistrationRequest
from raft.events import ReplacedNodeError

logger = logging.getLogger(__name__)

# The heartbeat interval during a controlled shutdown, while leaderships are moving.
SHUTDOWN_POLL_S = 0.05
# The longest pause between two attempts of a controller to register.
RETRY_MAX_S = 1.0
# After this many shutdown heartbeats find no controller, the broker stops; the next controller will not know of it.
FAILED_SHUTDOWN_HEARTBEATS_MAX = 2


class BrokerState(Enum):
    """The states of a broker, numbered as in Kafka's BrokerState metric."""

    NOT_RUNNING = 0
    STARTING = 1
    RECOVERY = 2
    RUNNING = 3
    PENDING_CONTROLLED_SHUTDOWN = 6
    SHUTTING_DOWN = 7


class RegistrationError(Exception):
    """The broker could not register within `initial.broker.registration.timeout.ms`."""


class BrokerIdentity(NamedTuple):
    """The contents of a broker's registration. `directories` are the ids of its log directories. `previous_epoch` is
    the broker epoch of its previous run, or -1 if that run did not shut down cleanly."""

    broker_id: int
    cluster_id: str
    incarnation_id: Uuid
    listeners: Sequence[Endpoint]
    rack: str | None
    features: Mapping[str, VersionRange]
    directories: Sequence[Uuid]
    previous_epoch: int = NO_EPOCH


class BrokerLifecycle:
    def __init__(
        self,
        identity: BrokerIdentity,
        channel: ControllerChannel,
        clock: Clock,
        metadata_offset: Callable[[], int],
        *,
        heartbeat_interval_s: float,
        registration_timeout_s: float,
        directory_failure_timeout_s: float,
        on_directory_unreported: Callable[[Uuid], None],
        cordoned_directories: Callable[[], Sequence[Uuid]] | None = None,
        full_directories: Callable[[], Set[Uuid]],
        log_reports: Callable[[], LogReports | None],
        health_report: Callable[[], HealthReport | None],
        stored_registration: Callable[[], BrokerRegistration | None],
    ) -> None:
        """Creates the lifecycle of a broker that has not registered yet.

        - `metadata_offset` returns the last metadata offset that this node has published.
        - `on_directory_unreported` is called if a failed directory cannot be reported to the controller in time.
        - `cordoned_directories` returns the directories that take no new replicas. Heartbeats report them once the
          metadata.version supports that.
        - `stored_registration` returns this broker's registration in the metadata, even if it is not published yet.
        """
        self._identity = identity
        self._channel = channel
        self._clock = clock
        self._metadata_offset = metadata_offset
        self._heartbeat_interval_s = heartbeat_interval_s
        self._registration_timeout_s = registration_timeout_s
        self._directory_failure_timeout_s = directory_failure_timeout_s
        self._on_directory_unreported = on_directory_unreported
        self._cordoned_directories = cordoned_directories
        self._full_directories = full_directories
        self._log_reports = log_reports
        self._stored_registration = stored_registration
        self._health_report = health_report
        self.impairment: Impairment | None = None
        """The impairment (a hung disk or a blocked port) that the controller's last heartbeat response reported, or
        None. The impaired broker may be this one or another one."""
        self._intact_logs: IntactLogs | None = None
        self._reported_full: Set[Uuid] = frozenset()
        self._state = BrokerState.NOT_RUNNING
        self._epoch = NO_EPOCH
        self._is_registered = False
        self.is_unsupported = False
        """Whether the controller has rejected the registration because this broker does not support some of the
        cluster's features."""
        self._is_ready = False
        self._reports_cordoned = False
        self._failed_shutdown_heartbeats = 0
        self._peer_errors = PeerErrorLog(logger, clock.monotonic)
        self._reports = ReportGuard(logger, clock.monotonic)
        self._offline_directories: list[Uuid] = []
        self._unreported: dict[Uuid, float] = {}
        """The failed log directories that the controller has not acknowledged yet, each with the deadline for that
        acknowledgement."""
        self._wake = asyncio.Event()
        self._task: asyncio.Task[None] | None = None
        loop = asyncio.get_running_loop()
        self._caught_up: asyncio.Future[None] = loop.create_future()
        self._unfenced: asyncio.Future[None] = loop.create_future()
        self._may_stop: asyncio.Future[None] = loop.create_future()

    @property
    def state(self) -> BrokerState:
        return self._state

    @property
    def broker_epoch(self) -> int:
        """The epoch of the last registration; -1 before the first."""
        return self._epoch

    def forget_clean_shutdown(self) -> None:
        """Makes the broker report an unclean shutdown when it registers. Call this if a log lost records during the
        broker's downtime."""
        self._identity = self._identity._replace(previous_epoch=NO_EPOCH)

    def start(self, intact_logs: IntactLogs | None = None) -> None:
        self._intact_logs = intact_logs
        self._state = BrokerState.STARTING
        self._task = asyncio.get_running_loop().create_task(self._run())

    async def wait_until_caught_up(self) -> None:
        """Waits until this node has replayed the metadata log up to the broker's own registration record. Raises
        RegistrationError if the broker could not register."""
        await shield(self._caught_up)

    async def wait_until_unfenced(self) -> None:
        """Tells the controller that this broker is ready to serve, and waits until it is unfenced."""
        self._is_ready = True
        self._wake.set()
        await shield(self._unfenced)

    def register_again(self) -> None:
        """Makes the broker register again. Called when its registration in the metadata log is out of date."""
        self._is_registered = False
        self._wake.set()

    def on_directory_failure(self, directory: Uuid) -> None:
        if directory not in self._offline_directories:
            self._offline_directories.append(directory)
            self._unreported[directory] = self._clock.monotonic() + self._directory_failure_timeout_s
            self._wake.set()

    def on_disk_full(self) -> None:
        """Triggers a heartbeat if the set of full log directories has changed. Called for every rejected write."""
        if self._full_directories() != self._reported_full:
            self._wake.set()

    def on_leader_change(self, leader_id: int | None, epoch: int) -> None:
        """Sends the next heartbeat immediately, so that the new controller hears from this broker before the broker's
        session expires."""
        if leader_id is not None:
            self._wake.set()

    def send_heartbeat(self) -> None:
        self._wake.set()

    def on_metadata(self, delta: MetadataDelta, image: MetadataImage, manifest: LoaderManifest) -> None:
        """Watches the metadata for this broker's own registration, which shows that the broker has caught up.

        The broker counts as caught up as soon as this method sees the registration. So install this publisher after all
        publishers that have to process the metadata first.
        """
        self._reports_cordoned = (
            self._cordoned_directories is not None and image.features.metadata_version.is_cordoned_log_dirs_supported
        )
        has_changes = delta.cluster_delta is not None or delta.topics_delta is not None
        if has_changes and _has_broker_shutting_down(image):
            self._wake.set()  # it is waiting for the other brokers to catch up
        if self._state is BrokerState.STARTING:
            own = image.cluster.brokers.get(self._identity.broker_id)
            if own is not None and own.incarnation_id == self._identity.incarnation_id:
                self._wake.set()

    async def controlled_shutdown(self, timeout_s: float, nobody_left: asyncio.Future[None] | None = None) -> None:
        """Asks the controller to move this broker's leaderships away, and waits until the broker is allowed to stop.

        The wait also ends after `timeout_s`, or when the future `nobody_left` is done. That future signals that too few
        controllers are left for a majority, so the leaderships can no longer be moved.
        """
        if self._state is BrokerState.RUNNING:
            self._state = BrokerState.PENDING_CONTROLLED_SHUTDOWN
            self._wake.set()
            ends = (self._may_stop,) if nobody_left is None else (self._may_stop, nobody_left)
            ended, _ = await asyncio.wait(ends, timeout=timeout_s, return_when=asyncio.FIRST_COMPLETED)
            if nobody_left in ended:
                logger.info("The other controllers have stopped: there is none to hand over to.")
            elif not ended:
                logger.warning(
                    "The controller did not move the leaders of this broker within %.1f s; the broker stops "
                    "nevertheless.",
                    timeout_s,
                )
        await self.close()

    async def close(self) -> None:
        self._state = BrokerState.SHUTTING_DOWN
        if self._task is not None:
            self._task.cancel()
            await asyncio.wait([self._task])
        for future in (self._caught_up, self._unfenced, self._may_stop):
            future.cancel()

    async def _run(self) -> None:
        give_up_s = self._clock.monotonic() + self._registration_timeout_s
        while self._state is not BrokerState.SHUTTING_DOWN:
            self._wake.clear()
            delay_s = self._heartbeat_interval_s
            try:
                delay_s = await self._communicate()
                self._peer_errors.resolve(self, "is accepted by the controller")
                self.is_unsupported = False
            except ApiError as error:
                # The response has no field for the reason, so this node looks it up in the metadata.
                stored = self._stored_registration() if error.code == ErrorCode.INVALID_REGISTRATION else None
                if stored is not None and stored.has_replaced(self._identity.directories):
                    self._fail(_replaced_error(stored))
                    return
                self._peer_errors.report(
                    self,
                    f"broker {self._identity.broker_id}",
                    f"is not accepted by the controller: {error}",
                    log_after_s=0.0 if self._epoch == NO_EPOCH else LOG_AFTER_S,
                )
                self._maybe_stop_without_controller(error)
                self.is_unsupported = error.code == ErrorCode.UNSUPPORTED_VERSION
                is_hopeless = error.code == ErrorCode.INCONSISTENT_CLUSTER_ID
                if self._epoch == NO_EPOCH and (is_hopeless or self._clock.monotonic() >= give_up_s):
                    self._fail(RegistrationError(f"Broker {self._identity.broker_id} could not register: {error}"))
                    return
                if error.code == ErrorCode.STALE_BROKER_EPOCH:
                    self._on_registration_lost()
            except Exception:
                logger.exception("A request to the controller failed.")
            self._check_unreported()
            await self._sleep(delay_s)

    def _check_unreported(self) -> None:
        now_s = self._clock.monotonic()
        for directory in [directory for directory, deadline_s in self._unreported.items() if now_s >= deadline_s]:
            del self._unreported[directory]
            self._on_directory_unreported(directory)

    def _on_registration_lost(self) -> None:
        """Handles STALE_BROKER_EPOCH, which means that this broker was unregistered or replaced by another process.

        The reaction depends on the broker's state:

        - A broker in controlled shutdown stops, because it has no leaderships left to hand over.
        - A starting broker registers again. Its first registration may have gone to the wrong quorum, because a
          controller with an empty disk can form a second quorum by mistake (raft/second_quorum.py).
        """
        if self._state is BrokerState.STARTING:
            self._is_registered = False
        elif self._state is BrokerState.PENDING_CONTROLLED_SHUTDOWN:
            self._may_stop.set_result(None)
            self._state = BrokerState.SHUTTING_DOWN

    def _maybe_stop_without_controller(self, error: ApiError) -> None:
        """Stops waiting for the controller's permission to shut down, once several heartbeats have found no controller.

        This happens to the last nodes when a whole cluster is stopped.
        """
        if self._state is not BrokerState.PENDING_CONTROLLED_SHUTDOWN or error.code != ErrorCode.REQUEST_TIMED_OUT:
            return
        self._failed_shutdown_heartbeats += 1
        if self._failed_shutdown_heartbeats >= FAILED_SHUTDOWN_HEARTBEATS_MAX and not self._may_stop.done():
            logger.warning("No controller can move the leaders of this broker; the broker stops nevertheless.")
            self._may_stop.set_result(None)

    def _fail(self, error: RegistrationError | ReplacedNodeError) -> None:
        for future in (self._caught_up, self._unfenced):
            if not future.done():
                future.set_exception(error)
                future.exception()  # marks it as retrieved, in case there is no waiter

    async def _sleep(self, delay_s: float) -> None:
        try:
            async with asyncio.timeout(delay_s):
                await self._wake.wait()
        except TimeoutError:
            pass

    async def _communicate(self) -> float:
        """Sends one request to the controller. Returns the seconds to wait before the next request."""
        if not self._is_registered:
            await self._register()
            return 0.0
        self._check_epoch_is_own()
        return await self._heartbeat()

    def _check_epoch_is_own(self) -> None:
        """Raises ApiError (STALE_BROKER_EPOCH) if the metadata assigns this broker's epoch to another process.

        That can happen if two separate quorums have each given the same epoch to a different process. The controller
        cannot detect it, because a heartbeat has only the epoch, and not the process's incarnation id.
        """
        stored = self._stored_registration()
        if (
            stored is not None
            and stored.epoch == self._epoch
            and stored.incarnation_id != self._identity.incarnation_id
        ):
            raise ApiError(ErrorCode.STALE_BROKER_EPOCH, f"Epoch {self._epoch} belongs to an earlier process.")

    async def _register(self) -> None:
        identity = self._identity
        request = BrokerRegistrationRequest(
            broker_id=identity.broker_id,
            cluster_id=identity.cluster_id,
            incarnation_id=identity.incarnation_id,
            listeners=[
                BrokerRegistrationRequest.Listener(
                    name=each.name, host=each.host, port=each.port, security_protocol=each.security_protocol
                )
                for each in identity.listeners
            ],
            features=[
                BrokerRegistrationRequest.Feature(
                    name=name, min_supported_version=range_.min, max_supported_version=range_.max
                )
                for name, range_ in identity.features.items()
            ],
            rack=identity.rack,
            log_dirs=sorted(identity.directories),
            previous_broker_epoch=identity.previous_epoch,
        )
        if self._intact_logs is not None:
            with self._reports.optional("The list of intact logs"):
                encode_tag(request, Tag.INTACT_LOGS, self._intact_logs)
        response = await self._channel.send(request, timeout_s=self._registration_timeout_s)
        assert isinstance(response, BrokerRegistrationResponse)
        self._is_registered = True
        self._epoch = response.broker_epoch
        logger.info("Broker %d is registered with epoch %d.", identity.broker_id, self._epoch)

    async def _heartbeat(self) -> float:
        reported_offline = list(self._offline_directories)
        request = BrokerHeartbeatRequest(
            broker_id=self._identity.broker_id,
            broker_epoch=self._epoch,
            current_metadata_offset=self._metadata_offset(),
            want_fence=not self._is_ready,
            want_shut_down=self._state is BrokerState.PENDING_CONTROLLED_SHUTDOWN,
            offline_log_dirs=reported_offline,
        )
        self._add_reports(request)
        response = await self._channel.send(request, timeout_s=self._heartbeat_interval_s)
        assert isinstance(response, BrokerHeartbeatResponse)
        self.impairment = None
        with self._reports.optional("The controller's report of an impaired broker"):
            self.impairment = decode_tag(response, Tag.IMPAIRMENT, Impairment)
        for directory in reported_offline:
            self._unreported.pop(directory, None)
        return self._on_heartbeat_response(response)

    def _add_reports(self, request: BrokerHeartbeatRequest) -> None:
        with self._reports.optional("The report of cordoned directories"):
            if self._reports_cordoned and self._caught_up.done() and self._cordoned_directories is not None:
                request.cordoned_log_dirs = list(self._cordoned_directories())
        with self._reports.optional("The current report of full directories"):
            self._reported_full = self._full_directories()
        # Without this tag, every disk would count as having space. So after an error, the last report is repeated.
        set_full_directories(request, self._reported_full)
        with self._reports.optional("The report of leaderless logs"):
            if self._is_ready and (reports := self._log_reports()) is not None:
                encode_tag(request, Tag.LOG_REPORTS, reports)
        with self._reports.optional("The health report"):
            if (health := self._health_report()) is not None:
                encode_tag(request, Tag.HEALTH_REPORT, health)

    def _on_heartbeat_response(self, response: BrokerHeartbeatResponse) -> float:
        match self._state:
            case BrokerState.STARTING:
                if not response.is_caught_up:
                    return self._heartbeat_interval_s  # or as soon as its registration has been published here
                self._state = BrokerState.RECOVERY
                self._caught_up.set_result(None)
                return 0.0 if self._is_ready else self._heartbeat_interval_s
            case BrokerState.RECOVERY:
                if not response.is_fenced:
                    self._state = BrokerState.RUNNING
                    self._unfenced.set_result(None)
                    logger.info("Broker %d is unfenced and serves.", self._identity.broker_id)
            case BrokerState.PENDING_CONTROLLED_SHUTDOWN:
                if not response.should_shut_down:
                    return SHUTDOWN_POLL_S
                self._may_stop.set_result(None)
                self._state = BrokerState.SHUTTING_DOWN
            case _:
                pass
        return self._heartbeat_interval_s


class ReplacementCheck:
    """A metadata publisher that stops a running broker once another machine has registered with the same broker id.

    That can happen during a long network partition. The metadata then assigns this broker id's partitions and roles to
    the other machine. This publisher runs first, so that no other publisher in this process acts on these assignments.
    """

    def __init__(self, identity: BrokerIdentity) -> None:
        self._identity = identity

    def on_metadata(self, delta: MetadataDelta, image: MetadataImage, manifest: LoaderManifest) -> None:
        stored = image.cluster.brokers.get(self._identity.broker_id)
        if stored is None or stored.incarnation_id == self._identity.incarnation_id:
            return
        if stored.directories and set(stored.directories).isdisjoint(self._identity.directories):
            raise _replaced_error(stored)


def _replaced_error(replacement: BrokerRegistration) -> ReplacedNodeError:
    addresses = ", ".join(f"{each.host}:{each.port}" for each in replacement.listeners.values())
    return ReplacedNodeError(replacement.id, f"a broker with other log directories at {addresses}")


def _has_broker_shutting_down(image: MetadataImage) -> bool:
    return any(broker.in_controlled_shutdown and not broker.fenced for broker in image.cluster.brokers.values())


class ControllerIdentity(NamedTuple):
    controller_id: int
    incarnation_id: Uuid
    listeners: Sequence[Endpoint]
    features: Mapping[str, VersionRange]


class ControllerRegistrar:
    """A metadata publisher that keeps this controller's registration in the metadata log up to date."""

    def __init__(self, identity: ControllerIdentity, channel: ControllerChannel, retry_s: float) -> None:
        self._identity = identity
        self._channel = channel
        self._retry = RetryBackoff(
            logger, f"registering controller {identity.controller_id}", first_s=retry_s, longest_s=RETRY_MAX_S
        )
        self._is_registered = False
        self.has_begun = False
        self._task: asyncio.Task[None] | None = None

    def on_metadata(self, delta: MetadataDelta, image: MetadataImage, manifest: LoaderManifest) -> None:
        registration = image.cluster.controllers.get(self._identity.controller_id)
        self._is_registered = registration is not None and registration.incarnation_id == self._identity.incarnation_id
        knows_controllers = image.features.metadata_version.is_controller_registration_supported
        if not self._is_registered and knows_controllers:
            self.begin()

    def begin(self) -> None:
        self.has_begun = True
        if self._task is None:
            self._task = asyncio.get_running_loop().create_task(self._register())

    async def close(self) -> None:
        if self._task is not None:
            self._task.cancel()
            await asyncio.wait([self._task])

    async def _register(self) -> None:
        identity = self._identity
        request = ControllerRegistrationRequest(
            controller_id=identity.controller_id,
            incarnation_id=identity.incarnation_id,
            zk_migration_ready=False,
            listeners=[
                ControllerRegistrationRequest.Listener(
                    name=each.name, host=each.host, port=each.port, security_protocol=each.security_protocol
                )
                for each in identity.listeners
            ],
            features=[
                ControllerRegistrationRequest.Feature(
                    name=name, min_supported_version=range_.min, max_supported_version=range_.max
                )
                for name, range_ in identity.features.items()
            ],
        )
        try:
            while not self._is_registered:
                try:
                    await self._channel.send(request)
                    self._retry.succeeded()
                    return
                except ApiError as error:
                    await asyncio.sleep(self._retry.failed(error))
        finally:
            self._task = None
