"""Creates and connects this node's components for the metadata quorum:

- Raft and its log.
- The loader, which turns commits into images.
- The controller, if the node has that role.

`broker_role.py` does the same for the broker.

Counterparts: SharedServer, and the part of ControllerServer that creates the controller.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable, Sequence
from typing import TYPE_CHECKING, Final

from broker.api.api import ListenerKind, served_on
from broker.cluster.channel import ClusterControllerChannel
from broker.cluster.registration import ControllerIdentity, ControllerRegistrar
from broker.controller.broker_monitor import BrokerMonitor
from broker.controller.config_rules import NodeConfigRules
from broker.controller.controller import Controller
from broker.controller.periodic_tasks import TaskIntervals
from broker.controller.requests import ControllerRequests
from broker.controller.view import ControllerSettings
from broker.environment.environment import Environment
from broker.metadata.bootstrap import read_bootstrap
from broker.metadata.cache import MetadataCache
from broker.metadata.loader import MetadataLoader
from broker.metadata.log_damage import set_damage_aside
from broker.metadata.normalized_keys import with_choice
from broker.metadata.publishers import Publisher
from broker.metadata.raft_log import DIRECTORY_NAME, KafkaMetadataLog, MetadataLogConfig
from broker.metadata.registrations import Endpoint
from broker.metadata.snapshots import SnapshotGenerator
from broker.metadata.unsupported import level_refusals
from broker.network.generations import REMEDY, OtherGenerationError, check_generation
from broker.network.raft_transport import RaftTransport
from broker.network.reachability import Reachability
from broker.network.server.address_quota import AddressQuota
from broker.network.server.connection import Connection
from broker.network.server.outcome import CloseConnectionError
from broker.network.traffic import Traffic
from broker.node.generation import NodeGeneration, read_generation
from broker.node.metadata_scrubber import MetadataScrubber
from broker.node.outdated_marker import refuse_if_outdated, store_outdated
from broker.security.audit import AuditLog
from broker.security.quotas.node_quotas import NodeQuotas
from common.peer_errors import PeerErrorLog
from config.authorizer import super_users
from config.node_config import NodeConfig
from credentials.outgoing import Outgoing
from protocol.extensions.migration_call import MIGRATION_FEATURE, MIGRATION_LEVEL
from protocol.extensions.protection import PROTECTION_FEATURE
from protocol.extensions.tags import Tag
from protocol.extensions.voter_conditions import Conditions
from protocol.features import VersionRange, supported_features
from protocol.ids import OffsetAndEpoch, Uuid
from raft.driver import RaftDriver
from raft.events import QuorumConfig
from raft.outdated_voter import OutdatedVoterError
from raft.quorum_state import FILE_NAME, QuorumStateFile
from raft.voters import NO_VOTERS, Address, Endpoints, Node, ReplicaKey, VoterNode, VoterSet
from storage.disk_space import DiskSpace
from storage.identity import ignores_letter_case

if TYPE_CHECKING:
    from broker.security.authorizer import Authorizer
    from broker.security.tokens import TokenSettings

logger = logging.getLogger("broker.node.node")

APPEND_LINGER: Final = "controller.quorum.append.linger.ms"

Fault = Callable[[BaseException], None]

CHECK_INTERVAL_S: Final = 0.2
"""The interval at which a stopping node checks whether the quorum still has a majority. The node also waits this long
before the first check. Most shutdowns finish during that first wait, and so need no check."""
CONNECT_TIMEOUT_S: Final = 1.0

IsRefused = Callable[[str, int, float], Awaitable[bool]]
"""A function that tests whether an address refuses connections. Its arguments are host, port and timeout in seconds."""


class MajorityMonitor:
    """Detects, during shutdown, that the controller quorum has lost its majority.

    When a whole cluster is stopped, its last nodes have no quorum, and their controlled shutdown can never complete. So
    a stopping node keeps connecting to the other voters. A voter that refuses the connection is down. Once the running
    voters no longer form a majority, the node stops waiting for the controlled shutdown. A hung or unreachable voter
    does not refuse connections, and still counts as running.

    Apache Kafka has no counterpart: its last node waits for a controller until the shutdown times out.
    """

    def __init__(self, node_id: int, voters: Callable[[], VoterSet], listener_name: str, is_refused: IsRefused) -> None:
        """Creates the monitor. `listener_name` is the listener on which controllers reach each other."""
        self._node_id = node_id
        self._voters = voters
        self._listener_name = listener_name
        self._is_refused = is_refused
        self.is_gone = False

    async def until_gone(self) -> None:
        while not self.is_gone:
            await asyncio.sleep(CHECK_INTERVAL_S)
            self.is_gone = await self._check()

    async def _check(self) -> bool:
        voters = self._voters()
        others = [voters.node(each, self._listener_name) for each in voters.ids if each != self._node_id]
        refusals = await asyncio.gather(*(self._refuses(node) for node in others if node is not None))
        left = len(voters) - sum(refusals)
        return len(voters) > 0 and left <= len(voters) // 2

    async def _refuses(self, node: Node) -> bool:
        return await self._is_refused(node.host, node.port, CONNECT_TIMEOUT_S)


class QuorumMember:
    """This node's membership in the metadata quorum, as a voter or an observer.

    `open` loads the metadata log from disk, and `start` joins the quorum. Metadata publishers can be installed any time
    after `open`.
    """

    def __init__(
        self,
        config: NodeConfig,
        environment: Environment,
        on_fault: Fault,
        security: Outgoing,
        authorizer: Authorizer | None,
        space: DiskSpace,
        certificate_conditions: Callable[[], Conditions],
    ) -> None:
        """Prepares the quorum member. `security` is for connections to controllers. `space` tracks the free space of
        the metadata log's directory.
        """
        self._space = space
        self._certificate_conditions = certificate_conditions
        self._security = security
        self.authorizer = authorizer
        self._config = config
        self._environment = environment
        self._on_fault = on_fault
        self._is_open = False
        self._scrubbing: asyncio.Task[None] | None = None
        self._registrar: ControllerRegistrar | None = None
        self.quotas = NodeQuotas(config, environment.clock)
        self.address_quota = AddressQuota(self.quotas.windows, environment.clock)
        self.controller: Controller | None = None
        """The controller, or None if this node does not have the controller role."""
        self.requests: ControllerRequests | None = None

    async def open(self, cluster_id: str, directory_id: Uuid, incarnation: Uuid, endpoints: list[Endpoint]) -> None:
        """Reads the metadata log, and creates the quorum's components without starting them.

        `endpoints` are the listeners of this node's controller, if it has that role. `incarnation` is the id of this
        process.
        """
        config, environment = self._config, self._environment
        clock, executor, files = environment.clock, environment.executor, environment.files
        directory = config.metadata_log_dir
        await executor.run(refuse_if_outdated, files, directory)
        has_other_voters = not config.is_controller or len(config.controller_quorum_voters) > 1
        lost_end = await executor.run(
            lambda: set_damage_aside(
                files,
                directory,
                config.node_id,
                has_other_voters=has_other_voters,
                names_other_controllers=len(config.controller_quorum_bootstrap_servers) > 1,
            )
        )
        self.metadata_log = metadata_log = await executor.run(
            lambda: KafkaMetadataLog.open(files, directory, _log_config(config), now_ms=clock.wall_ms)
        )
        bootstrap = with_choice(await executor.run(read_bootstrap, files, directory), config)
        stored_generation = await executor.run(read_generation, files, directory, metadata_log)
        self.generation = NodeGeneration(metadata_log, stored_generation, lambda: self.loader.image)
        self.peer_errors = PeerErrorLog(logger, clock.monotonic)
        quorum_config = _quorum_config(
            config, cluster_id, directory_id, endpoints, lost_end, metadata_log.stored_committed_offset
        )
        self.reachability = Reachability(
            self.peer_errors, lambda: self.raft.voters, lambda: self.cache.image, quorum_config.bootstrap_servers
        )
        self._transport = RaftTransport(
            config.node_id,
            config.controller_quorum_request_timeout_ms / 1000,
            clock,
            environment.random,
            self._security,
            self.reachability.attempted,
            self.generation,
        )
        self.raft = RaftDriver(
            quorum_config,
            metadata_log,
            QuorumStateFile(files, f"{directory}/{DIRECTORY_NAME}/{FILE_NAME}"),
            clock=clock,
            random=environment.random,
            executor=executor,
            on_fault=self._on_raft_fault,
            transport=self._transport,
            append_linger_ms=_append_linger_ms(config),
            peer_errors=self.peer_errors,
            conditions=self._conditions,
        )
        self.majority = MajorityMonitor(
            config.node_id, lambda: self.raft.voters, config.controller_listener_names[0], _is_refused
        )
        self._is_open = True
        rules = NodeConfigRules(config)
        self.loader = MetadataLoader(clock, lambda: self.raft.high_watermark, self._on_fault, rules.is_known)
        self.audit = AuditLog(clock, lambda: self.loader.image.offset)
        self.cache = MetadataCache(lambda: self.raft.kraft_version)
        if config.is_controller:
            self.controller = Controller(
                _settings(config, cluster_id, ignores_case=await executor.run(ignores_letter_case, files, directory)),
                rules,
                self.raft,
                self.loader,
                bootstrap,
                clock,
                environment.random,
                _timing(config, self._space),
                self._on_fault,
                local_incarnation=incarnation if config.is_broker else None,
                is_known_config=rules.is_known,
            )
            self._broker_monitor = BrokerMonitor(
                config.node_id, self.controller, config.inter_broker_listener_name, _accepts
            )
            acls = {
                key: api.required_acls(ListenerKind.CONTROLLER).whole
                for key, api in served_on(ListenerKind.CONTROLLER).items()
            }
            self.requests = ControllerRequests(
                self.controller,
                self.raft,
                self._broker_monitor,
                self.quotas.mutations,
                self.audit,
                self.authorizer,
                acls,
            )
        listener_name = config.controller_listener_names[0]
        self.channel = ClusterControllerChannel(
            config.node_id,
            self.requests,
            lambda: self.raft.leader_node(listener_name),
            clock,
            environment.random,
            config.request_timeout_ms / 1000,
            self._security,
            self.reachability.attempted,
            self.generation,
        )
        self.loader.add_leader_listener(lambda leader_id, epoch: self.channel.on_change())
        self.snapshots = SnapshotGenerator(
            self.raft,
            clock,
            self._on_fault,
            max_bytes_between_snapshots=config.metadata_log_max_record_bytes_between_snapshots,
            max_interval_s=config.metadata_log_max_snapshot_interval_ms / 1000,
        )
        self._scrubber = MetadataScrubber(environment, metadata_log, self.raft, self._replace_snapshot)
        if config.is_controller:
            features = {
                **supported_features(),
                MIGRATION_FEATURE: VersionRange(0, MIGRATION_LEVEL),
                PROTECTION_FEATURE: VersionRange(0, 1),
            }
            self._registrar = ControllerRegistrar(
                ControllerIdentity(config.node_id, incarnation, endpoints, features),
                self.channel,
                config.controller_quorum_retry_backoff_ms / 1000,
            )
            self.loader.add_idle_listener(self._register_controller)

    def _on_raft_fault(self, fault: BaseException) -> None:
        if isinstance(fault, OutdatedVoterError):
            # This blocks the event loop on purpose: the node must serve nothing more, and may exit right afterwards.
            store_outdated(self._environment.files, self._config.metadata_log_dir, str(fault))
        self._on_fault(fault)

    def _conditions(self) -> Conditions:
        full = (Tag.DISK_FULL,) if self._space.is_full else ()
        return full + self._certificate_conditions()

    @property
    def traffic(self) -> Traffic:
        """The traffic counters for this node's requests to other members of the quorum."""
        return self._transport.traffic

    @property
    def is_active_controller(self) -> bool:
        return self.controller is not None and self.controller.is_active

    async def start(self) -> None:
        await self.raft.start()
        self.raft.register(self.loader)
        self._scrubbing = asyncio.get_running_loop().create_task(self._scrubber.run(), name="metadata scrubber")

    def _replace_snapshot(self) -> None:
        if self.loader.is_replayed:
            self.snapshots.begin(self.loader.image, "older files are damaged")

    async def scrub(self) -> bool:
        return await self._scrubber.scrub()

    def check_generation(self, connection: Connection) -> None:
        """Raises CloseConnectionError if the connected node's data and this node's data come from different backup
        restores."""
        try:
            check_generation(self.generation(), connection.generation)
        except OtherGenerationError as error:
            subject = f"the node at {connection.client_host}"
            self.peer_errors.report(("generation", subject), subject, str(error), detail=REMEDY, log_after_s=0.0)
            raise CloseConnectionError(f"{subject} {error}") from None

    def install_last_publishers(self) -> None:
        """Installs the metadata publishers that must run last, such as the controller.

        Because it runs last, the controller responds to a request only after the rest of this node has seen the
        request's metadata change.
        """
        last: list[Publisher] = [self.snapshots]
        if self._registrar is not None and self.controller is not None:
            last = [self._registrar, self._broker_monitor, self.snapshots, self.controller]
        self.loader.install(*last)

    def _register_controller(self) -> None:
        """Registers the controller as soon as the metadata.version is known.

        This method does not wait for the first metadata image. On a node that is also a broker, that image appears only
        after the broker has registered. Without that wait, the controller and the broker register at about the same
        time, so one disk sync can cover both registrations.
        """
        if self._registrar is None or self._registrar.has_begun:
            return
        features = self.loader.features
        if features.metadata_version_level is None or level_refusals(features):
            return  # The node does not know it yet, or is about to stop.
        if features.metadata_version.is_controller_registration_supported:
            self._registrar.begin()

    async def close(self) -> None:
        if not self._is_open:
            return
        if self._scrubbing is not None:
            self._scrubbing.cancel()
        if self._registrar is not None:
            await self._registrar.close()
        if self.controller is not None:
            self._broker_monitor.close()
            self.controller.close()
        self.channel.close()
        await self.snapshots.close()
        self.loader.close()
        self.address_quota.close()
        nobody_left = asyncio.ensure_future(self.majority.until_gone())
        try:
            await self.raft.close(nobody_left=nobody_left)
        finally:
            nobody_left.cancel()
        self._transport.close()


async def _is_refused(host: str, port: int, timeout_s: float) -> bool:
    from broker.network.connector import is_refused  # a node by itself never needs it

    return await is_refused(host, port, timeout_s)


async def _accepts(host: str, port: int, timeout_s: float) -> bool | None:
    from broker.network.connector import accepts

    return await accepts(host, port, timeout_s)


def _settings(config: NodeConfig, cluster_id: str, *, ignores_case: bool) -> ControllerSettings:
    return ControllerSettings(
        node_id=config.node_id,
        cluster_id=cluster_id,
        default_replication_factor=config.default_replication_factor,
        num_partitions=config.num_partitions,
        inter_broker_listener=config.inter_broker_listener_name,
        delete_topic_enable=config.delete_topic_enable,
        voter_ids=tuple(voter.id for voter in config.controller_quorum_voters),
        tokens=_token_settings(config),
        revokes_tokens=config.barnabas_sasl_revocation_enable,
        super_users=super_users(config),
        ignores_letter_case=ignores_case,
        election_wait_s=config.barnabas_election_wait_ms / 1000,
    )


def _token_settings(config: NodeConfig) -> TokenSettings | None:
    if not config.delegation_token_secret_key:
        return None
    from broker.security.tokens import TokenSecret, TokenSettings  # few clusters have tokens

    return TokenSettings(
        secret=TokenSecret(config.delegation_token_secret_key),
        max_lifetime_ms=config.delegation_token_max_lifetime_ms,
        renewal_ms=config.delegation_token_expiry_time_ms,
    )


def _log_config(config: NodeConfig) -> MetadataLogConfig:
    return MetadataLogConfig(
        segment_bytes=config.metadata_log_segment_bytes,
        segment_ms=config.metadata_log_segment_ms,
        retention_bytes=config.metadata_max_retention_bytes,
        retention_ms=config.metadata_max_retention_ms,
    )


def _quorum_config(
    config: NodeConfig,
    cluster_id: str,
    directory_id: Uuid,
    endpoints: Sequence[Endpoint],
    lost_end: OffsetAndEpoch | None,
    stored_committed_offset: int,
) -> QuorumConfig:
    listener_name = config.controller_listener_names[0]
    static_voters = NO_VOTERS
    if config.controller_quorum_voters:
        static_voters = VoterSet(
            VoterNode(ReplicaKey(voter.id), Endpoints({listener_name: Address(voter.host, voter.port)}))
            for voter in config.controller_quorum_voters
        )
    return QuorumConfig(
        node_id=config.node_id,
        directory_id=directory_id,
        cluster_id=cluster_id,
        directory=config.metadata_log_dir,
        listener_name=listener_name,
        endpoints=Endpoints({each.name: Address(each.host, each.port) for each in endpoints}),
        can_become_voter=config.is_controller,
        static_voters=static_voters,
        bootstrap_servers=tuple(Address(each.host, each.port) for each in config.controller_quorum_bootstrap_servers),
        election_timeout_ms=config.controller_quorum_election_timeout_ms,
        election_backoff_max_ms=config.controller_quorum_election_backoff_max_ms,
        fetch_timeout_ms=config.controller_quorum_fetch_timeout_ms,
        fetch_max_bytes=config.controller_quorum_fetch_max_bytes,
        fetch_snapshot_max_bytes=config.controller_quorum_fetch_snapshot_max_bytes,
        request_timeout_ms=config.controller_quorum_request_timeout_ms,
        retry_backoff_ms=config.controller_quorum_retry_backoff_ms,
        auto_join=config.controller_quorum_auto_join_enable,
        lost_end=lost_end,
        stored_committed_offset=stored_committed_offset,
        may_create_cluster=not config.barnabas_backup_url,
    )


def _append_linger_ms(config: NodeConfig) -> int:
    """Returns how long an append to the metadata log waits for further appends to batch with. This is 0 unless the user
    has configured a value.

    Apache Kafka's default is not used, because it would delay a request even if no other request follows.
    """
    return config.controller_quorum_append_linger_ms if APPEND_LINGER in config.original else 0


def _timing(config: NodeConfig, space: DiskSpace) -> TaskIntervals:
    idle_ms = config.metadata_max_idle_interval_ms
    return TaskIntervals(
        broker_session_timeout_s=config.broker_session_timeout_ms / 1000,
        max_idle_interval_s=idle_ms / 1000 if idle_ms else None,
        leader_imbalance_check_interval_s=(
            float(config.leader_imbalance_check_interval_seconds) if config.auto_leader_rebalance_enable else None
        ),
        unclean_election_interval_s=config.unclean_leader_election_interval_ms / 1000,
        token_check_interval_s=(
            config.delegation_token_expiry_check_interval_ms / 1000 if config.delegation_token_secret_key else None
        ),
        is_disk_full=lambda: space.is_low,
    )
