"""Builds the TLS and SASL settings for each listener, and for this node's connections to other nodes.

Keys and certificates are read before anything listens, so an error in them fails the start. They are reloaded, for new
connections, when the configuration or their files change. That runs on a thread, because a key store takes many
milliseconds to read. If the new keys or certificates are unusable, the error is logged and the old ones stay in use.

Counterpart: the ChannelBuilder part of DynamicBrokerConfig. Kafka does not watch the files.
"""

from __future__ import annotations

import asyncio
import logging
import math
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from datetime import UTC, datetime, timedelta
from typing import TYPE_CHECKING, Final

from broker.environment.environment import Environment, Executor
from broker.environment.errors import StartupError
from broker.environment.periodic import PeriodicJobs
from broker.metadata.image import MetadataImage
from broker.security import listener_security
from broker.security.listener_security import ListenerSecurity
from config.broker_changes import STORE_KEYS
from config.definition import ConfigError
from config.dynamic import ConfigLayers
from config.listeners import Endpoint
from config.node_config import NodeConfig
from config.single_node import is_single_node
from credentials import outgoing
from credentials.errors import CredentialsError
from credentials.outgoing import OVER_SASL, PLAINTEXT, Outgoing
from protocol.extensions.client_access import ClientListener
from protocol.extensions.forecast_status import CertificateExpiry, choose_warning_ms
from protocol.extensions.tags import Tag
from protocol.extensions.voter_conditions import Conditions

if TYPE_CHECKING:
    from broker.node.client_listener import ListenerReport
    from broker.security.sasl_config import SaslListenerConfig
    from broker.security.tls_state import TlsState
    from credentials.sasl_login import Login
    from credentials.stores import Stores

logger = logging.getLogger("broker.node.node")

CHECK_INTERVAL_S: Final = 5.0
"""How often key and certificate files are checked for changes."""
DAY_S: Final = 24 * 60 * 60.0
CONTROLLER_MECHANISM: Final = "sasl.mechanism.controller.protocol"
BROKER_MECHANISM: Final = "sasl.mechanism.inter.broker.protocol"
FILE_KEYS: Final = ("ssl.keystore.location", "ssl.truststore.location")


class _SecuredListener:
    """The security state for a listener that uses TLS or SASL.

    This node may use the listener for incoming connections, for outgoing connections to other nodes, or for both.
    """

    def __init__(self, name: str, properties: dict[str, str]) -> None:
        self.name = name
        self.properties = properties
        self.incoming: ListenerSecurity | None = None
        self.outgoing: Outgoing | None = None
        self.is_between_brokers = False
        self.load_controller_state: Callable[[dict[str, str]], TlsState | None] | None = None
        """A function that loads the TLS keys and certificates with which this node connects to controllers. It is set
        only on the controller listener.

        The function is needed only if this node is not a controller. A controller accepts connections on this listener,
        so it reuses the keys that it has loaded for those connections.
        """
        self.controller_state: TlsState | None = None
        """The TLS keys and certificates with which the node connects to controllers."""
        self.expires_ms = math.inf
        """When the certificate in `controller_state` expires."""
        self.overdue_ms = math.inf
        """The first time at which the certificate in `controller_state`, or a required CA, is overdue for renewal."""

    def adopt_controller_state(self, state: TlsState | None) -> None:
        self.controller_state = state
        self.expires_ms = math.inf if state is None else state.certificate.expires.timestamp() * 1000
        self.overdue_ms = min((each.overdue_ms for each in self.find_expiries(state)), default=math.inf)

    def find_expiries(self, state: TlsState | None) -> list[CertificateExpiry]:
        if state is None:
            return []
        from credentials.expiry import find_expiries  # only needed with TLS

        return [CertificateExpiry(self.name, *each) for each in find_expiries(state.stores)]

    def renew(self, properties: dict[str, str], *, only_check: bool = False) -> None:
        """Reloads the listener's key and trust stores. If this raises CredentialsError, the old stores stay in use."""
        tls_state = context = controller_state = None
        with _about(self.name):
            if self.incoming is not None:
                tls_state = self.incoming.prepared(properties)
                self.incoming.check(tls_state, is_between_brokers=self.is_between_brokers)
            if self.outgoing is not None:
                context = self.outgoing.prepared(properties, None if tls_state is None else tls_state.stores)
            if self.load_controller_state is not None:
                from broker.security.tls_state import check_to_controllers  # only needed with TLS

                controller_state = tls_state or self.load_controller_state(properties)
                if self.controller_state is not None and controller_state is not None:
                    check_to_controllers(self.controller_state, controller_state)
        if only_check:
            return
        self.properties = properties
        self.adopt_controller_state(controller_state)
        if self.incoming is not None:
            self.incoming.adopt(tls_state)
        if self.outgoing is not None:
            self.outgoing.adopt(context)

    @property
    def stores(self) -> Stores | None:
        """The contents of the key and trust stores that are used for incoming connections, or None if the listener
        accepts no TLS connections.
        """
        tls_state = None if self.incoming is None else self.incoming.tls_state
        return None if tls_state is None else tls_state.stores

    def with_stores_of(self, config: NodeConfig) -> dict[str, str]:
        """Returns the listener's properties, with the key and trust store settings taken from `config`. Only these
        settings are taken, because the other properties cannot change while the listener is open.
        """
        stores = {key: text for key, text in config.listener_properties(self.name).items() if key in STORE_KEYS}
        return {key: text for key, text in self.properties.items() if key not in STORE_KEYS} | stores


class NodeSecurity:
    def __init__(self, config: NodeConfig, environment: Environment, image: Callable[[], MetadataImage]) -> None:
        """Loads the keys and certificates of all listeners, or raises StartupError. The function `image` returns the
        metadata in which users are looked up, and is not called before the first authentication.
        """
        self._image = image
        self._config = config
        self._environment = environment
        self._now_ms = environment.clock.wall_ms
        self._secured: dict[str, _SecuredListener] = {}
        self._controller_listener: _SecuredListener | None = None
        self._changed_ms: dict[str, int] = {}
        """The last modification time of each key or certificate file."""
        self._jobs = PeriodicJobs()
        self._is_started = self._is_watching = False
        self._renewals: set[asyncio.Task[None]] = set()
        try:
            for endpoint in config.listeners:
                self.incoming(endpoint)
            self.to_controllers = self._to(config.controller_listener_names[0], CONTROLLER_MECHANISM)
            self.to_brokers = outgoing.OPEN
            if config.is_broker:
                self.to_brokers = self._to(config.inter_broker_listener_name, BROKER_MECHANISM)
            self._check_between_brokers()
            self._guard_controller_listener()
        except CredentialsError as error:
            raise StartupError(str(error)) from None

    def _check_between_brokers(self) -> None:
        """Raises CredentialsError if brokers with these keys and certificates would not accept each other.

        Apache Kafka also refuses to start in that case. The check is skipped for a single-node cluster, which may never
        connect to another broker.
        """
        secured = self._secured.get(self._config.inter_broker_listener_name)
        if secured is None or secured.incoming is None or is_single_node(self._config):
            return
        secured.is_between_brokers = True
        with _about(secured.name):
            secured.incoming.check(secured.incoming.tls_state, is_between_brokers=True)

    def _guard_controller_listener(self) -> None:
        """Turns on an extra check that runs whenever certificates are reloaded. The check rejects the new certificates
        if this node could not connect to the controllers with them.

        Apache Kafka has no such check.
        """
        if self.to_controllers.tls() is None or is_single_node(self._config):
            return
        secured = self._secured[self._config.controller_listener_names[0]]
        secured.load_controller_state = self._state_as_server
        incoming = secured.incoming
        state = self._state_as_server(secured.properties) if incoming is None else incoming.tls_state
        secured.adopt_controller_state(state)
        self._controller_listener = secured

    def voter_conditions(self) -> Conditions:
        """Returns the certificate warnings that this node reports to the quorum. They say whether the certificate with
        which the node connects to controllers has expired, or is overdue for renewal."""
        listener = self._controller_listener
        if listener is None or listener.overdue_ms >= self._now_ms():
            return ()
        return (Tag.CERTIFICATE_EXPIRED if listener.expires_ms < self._now_ms() else Tag.CERTIFICATE_EXPIRING,)

    def find_expiries(self) -> list[CertificateExpiry]:
        """Returns the expiry dates of the certificates that the node has loaded. The files on disk may have different
        certificates by now."""
        return [
            each
            for secured in self._secured.values()
            for each in secured.find_expiries(
                secured.incoming.tls_state if secured.incoming else secured.controller_state
            )
        ]

    def inspect_client_listener(self) -> ListenerReport | None:
        """Returns a report on the listener that applications connect to. Returns None unless the node was set up with
        `barnabas init` or `barnabas join`.
        """
        if not self._config.barnabas_cluster_id:
            return None
        from broker.node.client_listener import inspect_client_listener  # only needed with TLS

        return inspect_client_listener(self._config, self.incoming)

    def describe_client_listener(self) -> ClientListener | None:
        report = self.inspect_client_listener()
        return None if report is None else report.listener

    def _state_as_server(self, properties: dict[str, str]) -> TlsState | None:
        """Loads the TLS keys and certificates in `properties` as a server would use them.

        Returns None if the settings are enough only for a client, for example if there is a trust store but no key.
        """
        from broker.security.tls_state import load_tls_state  # only needed with TLS

        try:
            return load_tls_state(properties, self._read, self._now_ms)
        except CredentialsError:
            return None

    def start(self) -> None:
        """Starts watching for file changes and expiring certificates."""
        self._is_started = True
        self._watch()

    def _watch(self) -> None:
        if self._secured and not self._is_watching:
            self._is_watching = True
            self._changed_ms = self._file_times()
            self._jobs.start("certificates", CHECK_INTERVAL_S, self._reload_changed_files)
            self._jobs.start("ends of certificates", DAY_S, self._warn_of_expiry, delay_s=0.0)

    async def stop(self) -> None:
        await self._jobs.stop()
        for task in self._renewals:
            task.cancel()

    def incoming(self, endpoint: Endpoint) -> ListenerSecurity:
        """Returns a listener's security settings. Raises CredentialsError, which names the listener."""
        if endpoint.security_protocol == PLAINTEXT:
            return listener_security.OPEN
        secured = self._listener(endpoint.listener_name)
        if secured.incoming is None:
            with _about(secured.name):
                protocol, sasl = endpoint.security_protocol, None
                if protocol in OVER_SASL:
                    sasl = self._demands(secured)
                secured.incoming = ListenerSecurity(protocol, secured.properties, self._read, sasl, self._now_ms)
        return secured.incoming

    def _demands(self, secured: _SecuredListener) -> SaslListenerConfig:
        """Returns a listener's SASL settings. Raises CredentialsError."""
        from broker.security.sasl_config import LoginContext, SaslListenerConfig  # only needed with TLS or SASL

        clock, random, _, executor, *_ = self._environment
        login_context = LoginContext(clock, random, executor.lane("credentials"), self._image)
        return SaslListenerConfig(secured.name, secured.properties, self._read, login_context)

    def _login(self, secured: _SecuredListener, mechanism_key: str) -> Login:
        """Returns the SASL credentials with which this node logs in to other nodes. Raises CredentialsError."""
        from credentials.sasl_login import NoLogin, SaslLogin
        from credentials.sasl_properties import SaslProperties

        mechanism, environment = str(self._config.value(mechanism_key)), self._environment
        try:
            properties = SaslProperties(secured.properties, self._read, secured.name)
            return SaslLogin(properties, mechanism, environment.random.uuid, environment.clock.wall_ms)
        except CredentialsError as error:
            reason = f"{mechanism_key} = {mechanism}: {error}"
            if is_single_node(self._config):
                return NoLogin(reason)  # There is no other node to authenticate to.
            raise CredentialsError(reason) from None

    def _to(self, name: str, mechanism_key: str) -> Outgoing:
        protocol = self._config.listener_security_protocol_map[name]
        if protocol == PLAINTEXT:
            return outgoing.OPEN
        secured = self._listener(name)
        if secured.outgoing is None:
            with _about(name):
                login = self._login(secured, mechanism_key) if protocol in OVER_SASL else None
                secured.outgoing = Outgoing(
                    protocol, secured.properties, self._read, login, self._lane.run, secured.stores, self._now_ms
                )
        return secured.outgoing

    def _listener(self, name: str) -> _SecuredListener:
        if name not in self._secured:
            properties = self._config.listener_properties(name)
            if self._config.listener_security_protocol_map[name] in OVER_SASL:
                # SASL clients need no certificate, unless this key is set for the listener itself (KIP-684).
                properties["ssl.client.auth"] = properties.get(f"listener.name.{name.lower()}.ssl.client.auth", "none")
            self._secured[name] = _SecuredListener(name, properties)
            if self._is_started:
                self._watch()
        return self._secured[name]

    def _read(self, path: str) -> bytes:
        return self._environment.files.read_bytes(path)

    # Changes.

    async def check(self, config: NodeConfig) -> None:
        """Raises ConfigError if an open listener could not continue with the key and trust stores that `config`
        names.
        """
        for secured in self._secured.values():
            properties = secured.with_stores_of(config)
            if properties != secured.properties:
                try:
                    await self._lane.run(lambda each=secured, to=properties: each.renew(to, only_check=True))
                except CredentialsError as error:
                    raise ConfigError(str(error)) from None

    def reconfigure(self, layers: ConfigLayers) -> None:
        """Reloads a listener's key and trust stores if the new configuration changes their settings. The reload runs in
        the background.
        """
        self._config = layers.effective
        for secured in self._secured.values():
            if secured.with_stores_of(self._config) != secured.properties:
                task = asyncio.get_running_loop().create_task(self._renew(secured))
                self._renewals.add(task)
                task.add_done_callback(self._renewals.discard)

    async def _reload_changed_files(self) -> None:
        """Reloads a listener's keys and certificates if any of their files has changed. Checks all listeners."""
        times = await self._lane.run(self._file_times)
        changed = {path for path, changed_ms in times.items() if changed_ms != self._changed_ms.get(path, changed_ms)}
        self._changed_ms = times
        for secured in list(self._secured.values()):
            if changed.intersection(_files_of(secured)):
                await self._renew(secured)

    def _warn_of_expiry(self) -> None:
        now = datetime.fromtimestamp(self._environment.clock.wall_ms() / 1000, UTC)
        for secured in self._secured.values():
            tls_state = None if secured.incoming is None else secured.incoming.tls_state
            if tls_state is None:
                continue
            end = tls_state.certificate.expires
            if end < now + timedelta(milliseconds=choose_warning_ms(tls_state.certificate.lifetime_ms)):
                how = "has ended" if end < now else "ends"
                logger.warning("listener %s: its certificate %s on %s", secured.name, how, end.date())

    async def _renew(self, secured: _SecuredListener) -> None:
        try:
            await self._lane.run(secured.renew, secured.with_stores_of(self._config))
        except CredentialsError as error:
            logger.error("%s; its old keys and certificates stay in use", error)
        else:
            logger.info("listener %s: keys and certificates are renewed", secured.name)

    @property
    def _lane(self) -> Executor:
        return self._environment.executor.lane("credentials")

    def _file_times(self) -> dict[str, int]:
        times: dict[str, int] = {}
        for path in {path for secured in list(self._secured.values()) for path in _files_of(secured)}:
            try:
                times[path] = self._environment.files.modified_ms(path)
            except OSError:
                times[path] = 0  # The error is reported when the file is read.
        return times


def _files_of(secured: _SecuredListener) -> list[str]:
    return [secured.properties[key] for key in FILE_KEYS if key in secured.properties]


@contextmanager
def _about(listener_name: str) -> Iterator[None]:
    """Prefixes credential errors with the listener's name."""
    try:
        yield
    except CredentialsError as error:
        raise CredentialsError(f"listener {listener_name}: {error}") from None
