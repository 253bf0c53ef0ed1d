"""A node: starts its components in order, and stops them in reverse order.

Startup:

1. Lock the directories and check their identity.
2. Bind the sockets, so that the ports are known. Nothing accepts connections yet.
3. Start Raft, the metadata loader and the controller's listener, which the quorum needs for an election. Load the
   partitions' logs meanwhile.
4. Install the metadata publishers. The broker registers and catches up with the metadata.
5. Accept connections on the broker's listeners. Serve clients once the broker is unfenced.

Shutdown:

1. Hand over the partition leaderships in a controlled shutdown, which fences the broker.
2. Stop the coordinators, and answer the requests in progress.
3. Stop Raft. No more metadata arrives, so the replicas no longer change. The controller's listener stays open until
   another node leads the quorum, because Raft needs it.
4. Flush and close the logs, mark the shutdown as clean, and release the locks.

`broker_role.py` and `quorum_member.py` create the components, and `node_logs.py` opens the logs. A node is a broker, a
controller, or both. Only a broker hosts partitions. On a node that is not a controller, Raft runs as an observer: it
fetches the metadata log, but does not vote.

Each started component immediately registers its shutdown step (`_down`), so a start that fails half way undoes itself.

If the node cannot continue, it sets `failed`, and the code that runs the node must then stop it. That happens if some
in-memory state may no longer match its log, or if all log directories have failed.

Counterpart: KafkaRaftServer, SharedServer, BrokerServer, ControllerServer.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable, Coroutine, Sequence
from contextlib import AsyncExitStack
from typing import TYPE_CHECKING, Any, Protocol

from broker.api.api import ListenerKind
from broker.api.dispatch import Dispatcher
from broker.api.handlers.context import ControllerServices
from broker.cluster.cluster_file_state import ClusterFileState
from broker.cluster.registration import BrokerIdentity, BrokerState, RegistrationError, ReplacementCheck
from broker.environment.environment import Environment, thread_cpu_s
from broker.environment.errors import StartupError
from broker.environment.loop_monitor import LoopMonitor
from broker.environment.periodic import PeriodicJobs
from broker.metadata.dynamic_config import DynamicConfig
from broker.metadata.elections import ElectionCounts
from broker.metadata.history_choice import HistoryChoice, read_choice
from broker.metadata.out_of_sync import OutOfSyncReplicas
from broker.metadata.registrations import Endpoint as RegisteredEndpoint
from broker.metadata.unsupported import UnsupportedMetadataError, UnsupportedMetadataPublisher, level_refusals
from broker.network.server.listeners import Server
from broker.node import saturation
from broker.node.broker_role import STOP_GRACE_S, BrokerRole
from broker.node.disk_monitor import DiskMonitor
from broker.node.health_monitor import HealthMonitor
from broker.node.lost_metadata import problem_with_unknown_topics
from broker.node.migrated_identity import MigratedIdentity
from broker.node.node_listeners import NodeListeners, server_limits
from broker.node.node_logs import NodeLogs, is_disk_failure
from broker.node.node_security import NodeSecurity
from broker.node.quorum_member import QuorumMember
from broker.node.series_wiring import start_series
from broker.node.status_sources import broker_sources, controller_sources
from broker.node.wait_reporter import A_LEADER, WaitReporter
from broker.repair.single_replicas import accept_lost_ends, find_lost_ends, select_acceptable
from broker.security.audit_persister import AuditPersister, open_audit_file
from common.audit import Fields
from common.host_name import own_host_name
from config.authorizer import allows_without_acl, has_authorizer, super_users
from config.listeners import SECURITY_PROTOCOLS, Endpoint
from config.node_config import NodeConfig
from config.single_node import is_single_node
from protocol.errors import DecodeError, StorageError
from protocol.extensions.client_access import RegistryStatus
from protocol.extensions.forecast_status import ForecastStatus
from protocol.extensions.log_recovery import LOG_RECOVERY_FEATURE
from protocol.extensions.migration_call import MIGRATION_FEATURE, MIGRATION_LEVEL
from protocol.extensions.node_health import HEALTH_FEATURE
from protocol.extensions.protection import PROTECTION_FEATURE
from protocol.features import VersionRange, supported_features
from protocol.ids import Uuid
from raft.events import DuplicateNodeIdError, QuorumInvariantError
from raft.quorum_state import QuorumStateError
from raft.snapshots import SnapshotError
from raft.voters import ReplicaKey
from storage.directory import DirectoryError
from storage.failures import explain
from storage.log import Log

if TYPE_CHECKING:
    from broker.security.authorizer import Authorizer, DenialListener
    from broker.security.origin import Origin
    from protocol.acls import Operation, ResourceType


logger = logging.getLogger("broker.node.node")


class StatusServer(Protocol):
    """The HTTP server for metrics, health and readiness."""

    async def start(self) -> None:
        """Starts listening for HTTP requests. The server responds in every state of the node."""
        ...

    def close(self) -> None: ...


class Gateway(Protocol):
    """The component that launches the node's HTTP services: the console, the schema registry and the REST proxy."""

    @property
    def problems(self) -> Sequence[str]: ...

    def describe_registry(self) -> RegistryStatus | None: ...


class Node:
    def __init__(
        self,
        config: NodeConfig,
        environment: Environment,
        new_status_server: Callable[[Node], StatusServer] | None = None,
        security: NodeSecurity | None = None,
        *,
        gateway: Gateway | None,
    ) -> None:
        """Creates a node without starting it.

        By default, the node creates its own `NodeSecurity` when it starts. A caller that wants to report configuration
        errors earlier can create that object itself, and pass it as `security`.
        """
        self.gateway = gateway
        self._config = config
        self._environment = environment
        self.failed = asyncio.Event()
        """An event that is set when the node cannot continue. The code that started the node must then stop it."""
        self._given_security = security
        self.listeners = NodeListeners(config, lambda endpoint: self.security.incoming(endpoint))
        self._fault: BaseException | None = None
        self._faulted: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self.controller_server: Server | None = None
        self.controller_dispatcher: Dispatcher | None = None
        self._loading: asyncio.Future[None] | None = None
        self._audit_persister: AuditPersister | None = None
        self._is_started = False
        self._has_replicas = False
        self._is_stopping = False
        self.is_wired = False
        """Whether all of the node's components have been created. They may not have started yet."""
        self.election_counts = ElectionCounts(config.node_id)
        self._out_of_sync = OutOfSyncReplicas(config.node_id)
        self.loop_monitor = LoopMonitor(environment.clock, thread_cpu_s)
        self.status_server = None if new_status_server is None else new_status_server(self)
        self.cluster_file = ClusterFileState(environment.clock)
        self.pending_startup: str | None = None
        """The reason why the node, although started, does not report itself as ready yet. None if there is no such
        reason."""
        self._down = AsyncExitStack()
        self._down.callback(environment.executor.close)

    # ---- up

    def start_background_task(self, work: Coroutine[Any, Any, None]) -> None:
        """Runs `work` as a background task until the node shuts down.

        If the task raises an exception, the node fails.
        """
        task = asyncio.ensure_future(work)

        def on_end(_: object) -> None:
            if not task.cancelled() and (fault := task.exception()) is not None:
                self._on_fault(fault)

        async def end() -> None:
            task.cancel()
            await asyncio.wait((task,))

        task.add_done_callback(on_end)
        self._down.push_async_callback(end)

    async def start(self) -> None:
        """Starts the node, and returns once the node can answer requests.

        If the start fails, the node is stopped again before StartupError, StorageError or OSError is raised.
        """
        try:
            await self._start()
        except _REFUSALS as error:
            reason = str(error)
            if isinstance(error, RegistrationError):
                reason = "; ".join([reason, *self.quorum.peer_errors.active_errors()])
            await self.stop()
            raise StartupError(reason) from error
        except BaseException:
            await self.stop()
            raise

    async def _start(self) -> None:
        self._plain_environment = self._environment
        self._logs = NodeLogs(self._config, self._environment)
        self.directories, self._environment = self._logs.directories, self._logs.environment
        self._down.push_async_callback(self._close_logs)
        self._down.push(lambda _, error, __: self._take_disk_failure(error))
        await self._logs.open(self._down)
        log_dirs = self._config.log_dirs if self._config.is_broker else ()
        self._disk_monitor = DiskMonitor(
            self._logs.spaces.values(),
            self._environment.clock,
            self._environment.executor,
            log_dirs,
            self._logs.directories.all_logs,
        )
        self._down.push_async_callback(self._disk_monitor.stop)
        await self._disk_monitor.start()
        self._down.callback(self.listeners.close)
        self.security = self._given_security or NodeSecurity(
            self._config, self._environment, lambda: self.quorum.cache.image
        )
        self._down.push_async_callback(self.security.stop)
        self.security.start()
        self.listeners.bind()
        self.loop_monitor.start()
        self._down.callback(self.loop_monitor.stop)
        if self.status_server is not None:
            self._down.callback(self.status_server.close)
            await self.status_server.start()
        incarnation = self._environment.random.uuid()
        self.quorum = QuorumMember(
            self._config,
            self._environment,
            self._on_fault,
            self.security.to_controllers,
            new_authorizer(self._config, self._add_denial if self.is_broker else None),
            self._logs.spaces[self._config.metadata_log_dir],
            self.security.voter_conditions,
        )
        self._down.push_async_callback(self._close_audit_history)
        self._down.push_async_callback(self._stop_controller_server)
        self._down.push_async_callback(self.quorum.close)
        await self.quorum.open(
            self._logs.cluster_id,
            self._logs.metadata_directory_id,
            incarnation,
            self._registered_endpoints(is_controller=True),
        )
        self._open_audit_history()
        self.dynamic_config = DynamicConfig(self._config, self.security.check)
        if self._config.is_broker:
            self._make_broker(incarnation)
        self._waiting = WaitReporter(self.quorum.peer_errors, self._waits_for, lambda: self._is_started)
        self._down.callback(self._waiting.stop)
        self._waiting.start()
        self.is_wired = True
        environment = self._environment
        choice = await environment.executor.run(read_choice, environment.files, self._config.metadata_log_dir)
        # Logs that need recovery wait for the metadata, which says whether they are compacted and may have gaps.
        is_clean = self._config.is_broker and self._logs.previous_broker_epoch >= 0
        if is_clean and choice is None:
            self._loading = asyncio.ensure_future(self._load_logs())
        await self._unless_failed(self.quorum.start())
        self._refuse_lost_quorum()
        if choice is None:  # Otherwise the log is empty on purpose, and a restore would be the wrong advice.
            self._look_for_backup()
        await self._serve_controller()
        if choice is not None:
            await self._follow_kept_history(choice)
        if self._config.is_broker:
            await self._start_broker(incarnation)
        else:
            self._install_publishers()
        self._is_started = True
        if self._config.barnabas_migrated_cluster:
            kept = MigratedIdentity(self._environment, [*self._config.log_dirs, self._config.metadata_log_dir])
            self.dynamic_config.add_listener(kept.settle)
            kept.settle(self.dynamic_config.layers)

    def _open_audit_history(self) -> None:
        # The plain environment keeps these writes out of the disk's reserved space and of the detection of slow disks.
        environment, audit = self._plain_environment, self.quorum.audit
        if environment.new_detached_executor is not None:
            space = self._logs.spaces[self._config.metadata_log_dir]
            self._audit_persister = AuditPersister(
                audit.history,
                open_audit_file(environment.files, space.path, self.cluster_id, self._config.node_id),
                environment.new_detached_executor(),
                lambda: not space.is_low,
                self.quorum.metadata_log.end_offset,
            )
            audit.on_entry = self._audit_persister.save

    async def _close_audit_history(self) -> None:
        if self._audit_persister is not None:
            self.quorum.audit.flush()
            # A refused start leaves the directory as it was.
            await self._audit_persister.close(self.quorum.metadata_log.end_offset if self._is_started else None)

    def _add_denial(self, origin: Origin, operation: Operation, resource: ResourceType, name: str) -> None:
        self.broker.refusal_monitor.add_denial(origin, operation, resource, name)

    async def _follow_kept_history(self, choice: HistoryChoice) -> None:
        from broker.node.discarded_logs import set_logs_aside  # Most nodes never need this.

        await self._unless_failed(self._until_replayed())
        environment = self._environment
        image = self.quorum.loader.image
        await environment.executor.run(set_logs_aside, choice, image, self._config, self.directories, environment)

    def _refuse_lost_quorum(self) -> None:
        """Raises StartupError if this node is the quorum's only member, but its metadata does not list it as a voter.
        The node could never elect itself, and would wait forever for a leader.
        """
        voters = self.quorum.raft.voters
        if not voters.ids and self.quorum.metadata_log.end_offset and is_single_node(self._config):
            raise StartupError(
                f"{self._config.metadata_log_dir} was formatted with controller.quorum.voters, and needs that setting "
                "at every start. Start the node with its former settings, including a line such as "
                f"controller.quorum.voters={self._config.node_id}@127.0.0.1:9093"
            )
        own_key = ReplicaKey.of(self._config.node_id, self._logs.metadata_directory_id)
        if voters.ids == [self._config.node_id] and not voters.is_only_voter(own_key):
            raise StartupError(
                f"the quorum knows this node with another directory.id than that of {self._config.metadata_log_dir}: "
                "its meta.properties is not the one that the metadata log was made with"
            )

    def _look_for_backup(self) -> None:
        url, quorum = self._config.barnabas_backup_url, self.quorum
        if (
            url
            and self._config.is_controller
            and not quorum.raft.config.may_create_cluster
            and quorum.metadata_log.end_offset == 0
        ):
            from broker.node.new_cluster import allow_new_cluster_without_backup  # only needed with a backup

            self.start_background_task(allow_new_cluster_without_backup(url, self._config, quorum, self._environment))

    async def _serve_controller(self) -> None:
        requests = self.quorum.requests
        if requests is None:
            return
        environment = self._environment
        services = ControllerServices(
            dynamic_config=self.dynamic_config,
            clock=environment.clock,
            executor=environment.executor,
            metadata=self.quorum.cache,
            quotas=self.quorum.quotas,
            cluster_id=self._logs.cluster_id,
            statuses=controller_sources(self),
            audit=self.quorum.audit,
            authorizer=self.quorum.authorizer,
            quorum_leader=lambda: requests.leader_id,
            requests=requests,
            generation=self.quorum.generation,
            check_generation=self.quorum.check_generation,
        )
        self.controller_dispatcher = Dispatcher(services, ListenerKind.CONTROLLER)
        self.controller_server = Server(
            self.controller_dispatcher.start,
            server_limits(self._config),
            environment.clock,
            environment.executor,
            self.quorum.address_quota,
            on_login_failed=None,
            expects_probes=self.health.has_peers if self.is_broker else None,
        )
        await self.listeners.open_of_controller(self.controller_server)

    async def _start_broker(self, incarnation: Uuid) -> None:
        needs_recovery = self._loading is None
        if self._loading is None:
            await self._read_settings()
            self._loading = asyncio.ensure_future(self._load_logs())
        await self._unless_failed(self._loading)
        run_state, loader = self.broker.run_state, self.quorum.loader
        await self._register(incarnation, is_clean=not needs_recovery)
        own = loader.broker(self._config.node_id)
        assert own is not None
        await run_state.begin(own.epoch)
        self.directories.set_broker_epoch(own.epoch)
        for directory in self.directories.online:
            if directory.manifests:
                self.broker.replicas.checkpoints.write(directory.path)
        problem = problem_with_unknown_topics(self.directories, self.quorum.loader.image.topics)
        if problem is not None:
            raise StartupError(problem)
        self._install_publishers()
        await self._unless_failed(self.broker.lifecycle.wait_until_caught_up())
        self._has_replicas = True
        self.broker.start_jobs()
        self._down.push_async_callback(self.health.stop)
        self.health.start()
        await self.listeners.open_of_broker(self.broker.server)
        await self._unless_failed(self.broker.lifecycle.wait_until_unfenced())
        self._start_series()
        self._down.push_async_callback(self._hand_over)
        # The controller's response may arrive before its record does.
        await self._unless_failed(self._until_loaded(lambda: self.quorum.cache.is_alive(self._config.node_id)))
        self.broker.server.serve_clients()

    async def _read_settings(self) -> None:
        """Replays the metadata log and loads the topics' settings. Some startup steps need these settings before the
        first metadata image is published.
        """
        await self._unless_failed(self._until_replayed())
        self.dynamic_config.take(self.quorum.loader.image)
        self.broker.replica_publisher.foresee(self.quorum.loader.image)

    async def _register(self, incarnation: Uuid, *, is_clean: bool) -> None:
        """Registers the broker with the controller, and deals with records that were lost since the previous run.

        Records may be lost after a crash, or because a log's last segments are missing. In both cases, the registration
        tells the controller which logs are provably still complete.

        If the only replica of a partition lacks its last segments, no other broker can supply the missing records. The
        broker then accepts the loss, and the log continues without these records.
        """
        broker = self.broker
        loader = self.quorum.loader
        executor = self._environment.executor

        def select(found: dict[Log, range]) -> dict[Log, range]:
            return select_acceptable(found, loader.image, self._config.node_id, broker.replica_publisher.is_tiered)

        lost_ends = await executor.run(find_lost_ends, self.directories)
        if lost_ends and is_clean:
            await self._read_settings()
        lost_ends = select(lost_ends)
        intact = None
        if lost_ends or not is_clean:
            broker.lifecycle.forget_clean_shutdown()
            intact = await broker.run_state.find_intact_logs(loader.image, {each.topic_partition for each in lost_ends})
        broker.lifecycle.start(intact)
        await self._unless_failed(self._until_registered(incarnation))
        if lost_ends := select(lost_ends):  # The metadata may have been behind.
            await executor.run(accept_lost_ends, self.directories, lost_ends, self._environment.clock.wall_ms())

    async def _until_registered(self, incarnation: Uuid) -> None:
        """Waits until the metadata shows that this process has registered. `incarnation` is the id of this process.

        Until then, the metadata may still show the broker's previous process as the leader of partitions. That process
        may have lost unsynced records which its followers still have. If this process continued to lead in the same
        leader epoch, it could write different records with the same offsets and epoch.

        Raises RegistrationError or UnsupportedMetadataError.
        """
        loader, lifecycle = self.quorum.loader, self.broker.lifecycle

        def unserved_levels() -> list[str]:
            # The controller rejects a broker for unsupported feature levels without naming them. Until then the local
            # levels may be outdated, because the log is still being replayed.
            return level_refusals(loader.features) if lifecycle.is_unsupported and loader.is_replayed else []

        def is_decided() -> bool:
            own = loader.broker(self._config.node_id)
            return bool(unserved_levels()) or (own is not None and own.incarnation_id == incarnation)

        registered = asyncio.ensure_future(self._until_loaded(is_decided))
        refused = asyncio.ensure_future(self.broker.lifecycle.wait_until_caught_up())
        try:
            await asyncio.wait((registered, refused), return_when=asyncio.FIRST_COMPLETED)
            if problems := unserved_levels():
                raise UnsupportedMetadataError(problems)
            if refused.done():
                await refused
        finally:
            registered.cancel()
            refused.cancel()

    async def _until_replayed(self) -> None:
        """Waits until the metadata log is replayed.

        The replay needs an active controller, which says how much of the log is committed. Raises RegistrationError if
        no controller responds within initial.broker.registration.timeout.ms.
        """
        clock, timeout_s = self._environment.clock, self._config.initial_broker_registration_timeout_ms / 1000
        begun_s = clock.monotonic()
        replayed = asyncio.ensure_future(self._until_loaded(lambda: self.quorum.loader.is_replayed))
        try:
            while not replayed.done():
                silence_s = min(clock.monotonic() - begun_s, self.quorum.raft.leader_silence_s)
                if silence_s >= timeout_s:
                    raise RegistrationError(
                        f"Broker {self._config.node_id} could not register: no active controller has responded "
                        f"for {timeout_s:g} s (initial.broker.registration.timeout.ms)"
                    )
                await asyncio.wait((replayed,), timeout=timeout_s - silence_s)
            await replayed
        finally:
            replayed.cancel()

    async def _until_loaded(self, condition: Callable[[], bool]) -> None:
        """Waits until `condition` is true, checking it whenever the metadata loader becomes idle."""
        fulfilled = asyncio.Event()
        self.quorum.loader.add_idle_listener(lambda: fulfilled.set() if condition() else None)
        if not condition():
            await fulfilled.wait()

    async def _unless_failed[T](self, work: Awaitable[T]) -> T:
        """Awaits `work` and returns its result. If the node fails before `work` ends, raises the node's error."""
        task = asyncio.ensure_future(work)
        try:
            await asyncio.wait((task, self._faulted), return_when=asyncio.FIRST_COMPLETED)
            if self._fault is not None:
                raise self._fault
        except BaseException:
            if task is not self._loading:  # The load is stopped elsewhere, because its threads are using the logs.
                task.cancel()
                await asyncio.wait((task,))
            raise
        return await task

    @property
    def is_broker(self) -> bool:
        return self._config.is_broker

    @property
    def endpoints(self) -> list[Endpoint]:
        """The endpoints that this node listens on, with their real ports."""
        return self.listeners.endpoints

    def _registered_endpoints(self, *, is_controller: bool) -> list[RegisteredEndpoint]:
        """Returns the endpoints that this node registers in the cluster's metadata: the advertised listeners. An empty
        host is replaced with this machine's host name, and port 0 with the port that the listener is bound to."""
        config = self._config
        advertised = config.advertised_controller_listeners if is_controller else config.advertised_listeners
        ports = {endpoint.listener_name: endpoint.port for endpoint in self.endpoints}
        return [
            RegisteredEndpoint(
                endpoint.listener_name,
                endpoint.host or own_host_name(),
                endpoint.port or ports[endpoint.listener_name],
                SECURITY_PROTOCOLS.index(endpoint.security_protocol),
            )
            for endpoint in advertised
        ]

    def _make_broker(self, incarnation: Uuid) -> None:
        config = self._config
        identity = BrokerIdentity(
            config.node_id,
            self._logs.cluster_id,
            incarnation,
            self._registered_endpoints(is_controller=False),
            config.broker_rack,
            supported_features()
            | dict.fromkeys((LOG_RECOVERY_FEATURE, HEALTH_FEATURE, PROTECTION_FEATURE), VersionRange(0, 1))
            | {MIGRATION_FEATURE: VersionRange(0, MIGRATION_LEVEL)},
            [each.id for each in self.directories.directories.values() if each.id is not None],
            self._logs.previous_broker_epoch,
        )
        self._replacement_check = ReplacementCheck(identity)
        self.broker = BrokerRole(
            config,
            self._environment,
            self.quorum,
            self.dynamic_config,
            self.directories,
            identity,
            self._on_fault,
            self.security.to_brokers,
            self.cluster_file,
            broker_sources(self),
            self._logs.timers,
            self._make_health_monitor,
        )
        self._start_saturation_monitor()
        self.broker.follow_configuration()
        self.dynamic_config.add_listener(self.security.reconfigure)
        self.dynamic_config.add_listener(self.listeners.reconfigure)
        self.broker.stop_with(self._down, lambda: self._fault is None)

    def _make_health_monitor(self, broker: BrokerRole) -> HealthMonitor:
        self.health = HealthMonitor(broker, self.quorum.raft, self._logs.timers, self.loop_monitor)
        return self.health

    def _start_saturation_monitor(self) -> None:
        self.saturation = saturation.SaturationMonitor(self.broker.server, self.broker.services.new_producers)
        jobs = PeriodicJobs()
        jobs.start("saturation", saturation.INTERVAL_S, self.saturation.sample)
        self._down.push_async_callback(jobs.stop)

    def _start_series(self) -> None:
        if self._config.barnabas_series_interval_ms > 0:
            spaces = self._logs.spaces
            recorder = start_series(
                self.broker, self._plain_environment, spaces, self._out_of_sync, self._is_in_contact
            )
            self._down.callback(recorder.stop)

    def _is_in_contact(self) -> bool:
        """Whether the broker is started, unfenced and in contact with the quorum leader. The node's readiness check is
        stricter: it can also fail while a metadata change is being replayed."""
        is_cut_off = self.quorum.raft.leader_silence_s * 1000 > self._config.broker_session_timeout_ms
        return not is_cut_off and self._why_broker_not_ready() is None

    def forecast(self) -> ForecastStatus:
        return ForecastStatus(self.security.find_expiries(), self._disk_monitor.predict_full_in_s())

    def add_registry_denial(self, user: str, operation: Operation, topic: str) -> None:
        if self.is_broker:
            self.broker.refusal_monitor.add_registry_denial(user, operation, topic)

    def add_registry_change(self, fields: Fields) -> None:
        self.quorum.audit.record_registry_change(fields)

    def describe_registry(self) -> RegistryStatus | None:
        return None if self.gateway is None else self.gateway.describe_registry()

    def _install_publishers(self) -> None:
        config, quorum = self._config, self.quorum
        authorizer = quorum.authorizer
        if config.is_broker:
            quorum.loader.install(self._replacement_check)
        quorum.loader.install(
            UnsupportedMetadataPublisher(
                config.insecure_ignore,
                lambda text: logger.warning("%s", text),
                has_authorizer=authorizer is not None,
            ),
            quorum.cache,
            *(() if authorizer is None else (authorizer,)),
            self.dynamic_config,
            quorum.quotas,
            quorum.address_quota,
        )
        if config.barnabas_sasl_revocation_enable:
            from broker.network.server.revocation import RevocationPublisher  # only needed with SASL

            servers = (self.controller_server, self.broker.server if config.is_broker else None)
            quorum.loader.install(RevocationPublisher([each for each in servers if each is not None]))
        if config.is_broker:
            self.broker.install_publishers()
        quorum.loader.install(self.election_counts, self._out_of_sync)
        quorum.install_last_publishers()

    async def _load_logs(self) -> None:
        threads = self.dynamic_config.config.num_recovery_threads_per_data_dir
        epoch = self._logs.previous_broker_epoch
        if epoch < 0:
            epoch = self.quorum.loader.image.cluster.broker_epoch(self._config.node_id)
        self.directories.set_broker_epoch(epoch)
        await self.broker.repair_history.load()
        await self.broker.replicas.removed_tombstones.load()
        await self.broker.run_state.prepare_load(self._logs.previous_broker_epoch)
        try:
            await self._logs.load(self.broker.replica_publisher.log_config, threads)
        finally:
            if self.directories.offline or self._logs.has_load_failure:
                await self.broker.run_state.withdraw()

    # ---- state

    @property
    def has_fault(self) -> bool:
        return self._fault is not None

    @property
    def cluster_id(self) -> str:
        return self._logs.cluster_id

    @property
    def is_stopping(self) -> bool:
        return self._is_stopping

    def why_not_ready(self) -> str | None:
        """Returns the reason why this node cannot serve clients, or None."""
        if self._fault is not None:
            return f"the node has failed: {self._fault}"
        if self._is_stopping:
            return "the node stops"
        problem = self._why_not_ready()
        if problem is None:
            return self.pending_startup
        return self._waiting.explained(problem) if self.is_wired else problem

    def _why_not_ready(self) -> str | None:
        problem = self._why_broker_not_ready() if self._config.is_broker else None
        if problem is not None:
            return problem
        if not self._is_started:
            return "the node is starting"
        # Tolerate silence for a broker session timeout, which outlasts an election. Otherwise each election would make
        # all nodes unready at once, and a load balancer would turn clients away from working brokers.
        if self.quorum.raft.leader_silence_s * 1000 > self._config.broker_session_timeout_ms:
            return "the metadata quorum has no leader, or this node cannot reach it"
        if not self.quorum.loader.is_replayed:
            return "committed metadata has not been replayed yet"
        return None

    def _waits_for(self) -> str | None:
        """Returns what this node needs from other nodes, as a phrase to follow "waiting for". An example is "the
        controller to register it". Returns None if the node is not waiting."""
        if self._is_stopping or self._fault is not None:
            return None
        if self.quorum.raft.responsive_leader_id is None:
            return A_LEADER
        if self._is_started or not self._logs.is_loaded:
            return None
        match self.broker.lifecycle.state:
            case BrokerState.STARTING:
                return "the controller to register it"
            case BrokerState.RECOVERY:
                return "the controller to let it serve"
            case _:
                return None

    def _why_broker_not_ready(self) -> str | None:
        if not self._logs.is_loaded:
            return "the node is starting: metadata and logs are being loaded"
        if not self._is_started:
            return f"the node is starting: the broker is {self.broker.lifecycle.state.name}"
        own = self.quorum.cache.image.cluster.brokers.get(self._config.node_id)
        return "the broker is fenced" if own is None or own.fenced else None

    # ---- down

    async def stop(self) -> None:
        """Stops all components in order, even if the node has only partly started. Raises StorageError if a disk fails
        meanwhile.
        """
        self._is_stopping = True
        known = self._list_disk_failures()
        await self._down.aclose()
        if failure := next((each for each in self._list_disk_failures() if each not in known), None):
            advice = "Start the node again before you reboot the machine, because only the page cache may have the data"
            raise StorageError(failure.directory, f"{failure.message}. {advice}")

    def _take_disk_failure(self, error: BaseException | None) -> bool:
        """Returns whether `error`, which was raised during shutdown, is a disk failure.

        If so, this also reports the error as a node fault, so that the shutdown is not marked as clean.
        """
        if isinstance(error, StorageError) and is_disk_failure(error):
            self._on_fault(error)
            return True
        return False

    def _list_disk_failures(self) -> list[StorageError]:
        if not self.is_wired:
            return []
        failures = (*(each.failure for each in self.directories.offline), self._logs.close_failure, self._fault)
        return [each for each in failures if isinstance(each, StorageError) and is_disk_failure(each)]

    async def _hand_over(self) -> None:
        if self._fault is not None:
            return
        await self.broker.assignments.finish()
        if self._config.controlled_shutdown_enable:
            timeout_s = self._config.controller_socket_timeout_ms / 1000
            nobody_left = asyncio.ensure_future(self.quorum.majority.until_gone())
            try:
                await self.broker.lifecycle.controlled_shutdown(timeout_s, nobody_left)
            finally:
                nobody_left.cancel()

    async def _stop_controller_server(self) -> None:
        if self.controller_server is not None:
            await self.controller_server.stop(STOP_GRACE_S)

    async def _close_logs(self) -> None:
        logs = self._logs
        if self._loading is not None and not logs.is_loaded:
            # After a clean shutdown the load is quick, and finishing it allows another one. A recovery is aborted.
            if logs.previous_broker_epoch < 0 or self._fault is not None:
                logs.give_up_recovery()
            await asyncio.gather(self._loading, return_exceptions=True)
        if not logs.is_loaded or self._fault is not None:
            if self.is_wired and self.is_broker and (logs.directories.offline or is_disk_failure(self._fault)):
                await self.broker.run_state.withdraw()
            if self.is_wired and self.is_broker:
                await self.broker.replicas.journals.stop()
            logs.directories.release_locks()
            return
        await self.broker.replicas.finish_writes()
        await self.broker.run_state.wait_until_written()
        if self._has_replicas:
            await self.broker.maintenance.checkpoint_high_watermarks()
        is_flushed = await logs.close(self.broker.lifecycle.broker_epoch)
        if not is_flushed or max(self.broker.lifecycle.broker_epoch, logs.previous_broker_epoch) >= 0:
            await self.broker.run_state.withdraw()

    def _on_fault(self, fault: BaseException) -> None:
        if self._fault is not None:
            return
        self._fault = fault
        is_plain = isinstance(
            fault,
            UnsupportedMetadataError
            | DuplicateNodeIdError
            | QuorumInvariantError
            | StartupError
            | StorageError
            | OSError,
        )
        if self._is_started or not is_plain:  # otherwise the caller of `start` reports the failure
            reason = explain(fault, self._config.metadata_log_dir) if isinstance(fault, OSError) else fault
            logger.critical("this node cannot continue: %s", reason, exc_info=None if is_plain else fault)
        self.failed.set()
        if not self._faulted.done():
            self._faulted.set_result(None)


_REFUSALS = (
    UnsupportedMetadataError,
    DuplicateNodeIdError,
    QuorumInvariantError,
    RegistrationError,
    DirectoryError,
    QuorumStateError,
    SnapshotError,
    DecodeError,
)
"""Expected startup errors, which are reported without a traceback."""


def new_authorizer(config: NodeConfig, on_denied: DenialListener | None) -> Authorizer | None:
    """Returns the node's authorizer, or None if authorization is disabled."""
    if not has_authorizer(config):
        return None
    from broker.security.authorizer import Authorizer  # only needed with an authorizer
    from broker.security.mechanisms import as_java_reads

    names = super_users(config)
    return Authorizer(names.union(map(as_java_reads, names)), on_denied, allows_without_acl=allows_without_acl(config))
