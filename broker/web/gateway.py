"""Starts the node's console, schema registry and REST proxy on demand (socket activation).

The node holds the listening sockets, but accepts no connections on them. The first connection starts the gateway
process (`gateway/for_node.py`), which accepts the connections. That process exits when idle, and the node then waits
for the next connection.

If the process fails, the node refuses connections for a second. That pause doubles with each failure, up to 30 seconds.
"""

from __future__ import annotations

import asyncio
import errno
import logging
import socket
from collections.abc import Callable, Sequence
from contextlib import suppress
from ipaddress import ip_address
from itertools import chain
from typing import TYPE_CHECKING, Any, Final

from broker.environment.environment import Environment
from broker.environment.errors import StartupError
from broker.metadata.image import MetadataImage
from broker.metadata.normalized_keys import normalizes_keys
from broker.network.sockets import bind_all, bind_ipv6_loopback, close_all, start_listening
from common.audit import Fields
from common.backoff import Backoff
from common.shielding import shield
from config.gateway import (
    REST_HTTPS_KEY,
    ServiceBinding,
    advertised_host,
    client_properties,
    is_customized,
    list_client_addresses,
    listener_for,
    protocols_of,
    service_bindings,
)
from config.listeners import Endpoint, HostPort
from config.node_config import NodeConfig
from config.services import (
    APIS,
    CONSOLE,
    GATEWAY_STARTED,
    GATEWAY_STOPS,
    HEALTH_CHECK_FAILED,
    NORMALIZE_KEYS,
    REGISTRY,
    REST,
)
from config.single_node import CLUSTER_ID_KEY
from credentials.outgoing import PLAINTEXT
from protocol.acls import Operation
from protocol.extensions.client_access import RegistryStatus
from protocol.ids import uuid_to_string

if TYPE_CHECKING:
    from broker.environment.child_process import ChildProcess

logger = logging.getLogger(__name__)

COMMAND: Final = "gateway-for-node"
BACKLOG: Final = 1024
"""The length of the accept queue, in which connections wait while the gateway process starts."""
BIND_TRIES: Final = 20
BIND_PAUSE_S: Final = 0.1
"""The pause between attempts to bind a port of the console, schema registry or REST proxy.

The first attempt may fail if the node was killed and then immediately restarted. The previous gateway process then
keeps the ports open for a moment.
"""
RESTART_PAUSE_S: Final = 1.0
RESTART_PAUSE_MAX_S: Final = 30.0
"""The maximum pause before a failed gateway process is restarted. The pause doubles with each failure.

Restarting can help, because a failure may be temporary. For example, a key store may be missing during its renewal.
"""
LEAVE_S: Final = 3.0
"""How long a stopping node waits for its gateway process to exit.

During this time, the schema registry and the REST proxy's consumers leave their Kafka groups.
"""

RegistryDenialListener = Callable[[str, Operation, str], None]
"""A function that is called when the schema registry has denied a request. Its arguments are the user, the operation
and the topic.
"""
_LogRecord = tuple[str, int, str, tuple[str, Operation, str] | None, Fields | None]


class GatewayLauncher:
    def __init__(
        self,
        config: NodeConfig,
        environment: Environment,
        on_registry_denial: RegistryDenialListener,
        on_registry_change: Callable[[Fields], None],
    ) -> None:
        self._on_registry_denial = on_registry_denial
        self._on_registry_change = on_registry_change
        self._config = config
        self._environment = environment
        self._bound: dict[socket.socket, ServiceBinding] = {}
        self._ipv6: dict[socket.socket, list[socket.socket]] = {}
        """For each socket in `_bound`, the extra sockets that serve the same port over IPv6.

        A socket on 127.0.0.1 has one extra socket, on ::1, if IPv6 is available. In all other cases the list is empty.
        """
        self._child: ChildProcess | None = None
        self._changing: asyncio.Task[None] | None = None
        """The task that starts the gateway process or waits for its exit."""
        self._launch_message: list[dict[str, Any]] = []
        self._pause: asyncio.TimerHandle | None = None
        self._backoff = Backoff(RESTART_PAUSE_S, RESTART_PAUSE_MAX_S)
        self._is_running = False
        self._has_crashed = False
        self._has_failed_check = False
        self._checked_s: float | None = None
        self.urls: dict[str, str] = {}
        """The URL of each service, by service name."""
        self.links: dict[str, str] = {}
        """Maps each service's title to the URL that is shown to users. The console's URL includes the access key, if
        any.
        """
        self.problems: list[str] = []
        """One message for each gateway service that is configured but cannot be offered, including the reason."""

    async def bind(self) -> None:
        """Binds the ports of the node's console, schema registry and REST proxy. Raises StartupError or ConfigError."""
        for binding in list(service_bindings(self._config)):
            try:
                self._bound[await _listen(binding)] = binding
            except OSError as error:
                self._release()
                raise StartupError(f"{binding.key}: {error.strerror or error}") from None

    def open(self, endpoints: Sequence[Endpoint], image: MetadataImage) -> None:
        """Logs the URLs of the gateway's services, and starts watching their ports for the first connection.

        `endpoints` are the node's Kafka listeners, and `image` is the cluster's metadata.
        """
        orders = []
        is_secured = any(each.security_protocol != PLAINTEXT for each in endpoints)
        for bound, binding in list(self._bound.items()):
            protocols = protocols_of(binding)
            listener = listener_for(self._config, endpoints, protocols)
            if listener is None:
                self.problems.append(f"there is no {_title(binding)}: {_unavailable_reason(binding, protocols)}")
                logger.warning("%s", self.problems[-1])
                del self._bound[bound]
                bound.close()
            else:
                self._ipv6[bound] = _listen_on_ipv6_loopback(bound)
                orders.append(self._launch_message_for(bound, self._with_key_choice(binding, image), listener))
                self._warn_of_plain_http(bound, binding, listener)
                if binding.name != CONSOLE and is_secured and _is_open_to_others(bound, listener):
                    logger.warning(
                        "anyone who reaches the %s uses listener %s without a login", _title(binding), listener
                    )
        self._launch_message = orders
        self._watch()

    def _with_key_choice(self, binding: ServiceBinding, image: MetadataImage) -> ServiceBinding:
        """Tells the REST proxy whether to normalize keys, unless its own properties do."""
        if binding.name != REST.name:
            return binding
        choice = {NORMALIZE_KEYS: str(normalizes_keys(self._config, image)).lower()}
        return binding._replace(properties={**choice, **binding.properties})

    def _warn_of_plain_http(self, bound: socket.socket, binding: ServiceBinding, listener: Endpoint) -> None:
        if binding.scheme == "https" or listener.security_protocol != "SASL_SSL":
            return
        if binding.name == REST.name and self._config.barnabas_cluster_id:
            remedy = f"set {REST_HTTPS_KEY}=true, and give its clients an https:// URL"
        elif ip_address(bound.getsockname()[0]).is_loopback:
            return
        elif binding.name == CONSOLE:
            remedy = "let its users reach it only through a reverse proxy with TLS"
        else:
            remedy = f"put a key store into the file of gateway.{binding.name}.config"
        logger.warning("the %s takes passwords over HTTP, without TLS: %s", _title(binding), remedy)

    def _launch_message_for(self, bound: socket.socket, binding: ServiceBinding, listener: Endpoint) -> dict[str, Any]:
        host, port = bound.getsockname()[:2]
        ip = ip_address(host)
        needs_key = (
            binding.name == CONSOLE and self._config.console_access_key_enable and _is_open_to_others(bound, listener)
        )
        key = uuid_to_string(self._environment.random.uuid()) if needs_key else ""
        local = HostPort("127.0.0.1" if ip.is_unspecified else host, port)
        url = self.urls[binding.name] = f"{binding.scheme}://{local}"
        self.links[_title(binding)] = url + (key and f"/?access_key={key}")
        if binding.name == CONSOLE:  # Browsers refuse a link to 0.0.0.0.
            logger.info("the console is at %s/%s", url, key and f"?access_key={key}")
            if ip.is_unspecified:
                logger.info("the console listens on all interfaces: %s", HostPort(host, port))
        else:
            logger.info("the %s is at %s://%s/", _title(binding), binding.scheme, HostPort(host, port))
        return {
            "name": binding.name,
            "descriptors": [each.fileno() for each in (bound, *self._ipv6[bound])],
            "url": url,
            "host": (ip.is_unspecified and advertised_host(self._config, listener)) or binding.host,
            "client": client_properties(self._config, listener),
            "advertised": [
                (each.host, each.port)
                for each in self._config.advertised_listeners
                if each.listener_name == listener.listener_name and each.host
            ],
            "client_addresses": list_client_addresses(self._config, listener.security_protocol),
            "is_generated": CLUSTER_ID_KEY in self._config.original,
            "properties": binding.properties,
            "is_read_only": self._config.console_read_only,
            "base_path": self._config.console_base_path,
            "key": key,
        }

    def describe_registry(self) -> RegistryStatus | None:
        for bound, binding in self._bound.items():
            if binding.name == REGISTRY.name:
                now_s = self._environment.clock.monotonic()
                return RegistryStatus(
                    port=bound.getsockname()[1],
                    has_tls=binding.scheme == "https",
                    is_customized=is_customized(self._config, binding),
                    is_running=self._is_running,
                    is_failing=self._has_crashed or self._has_failed_check,
                    checked_ago_s=None if self._checked_s is None else now_s - self._checked_s,
                )
        return None

    async def forget(self) -> None:
        """Discards the gateway's in-memory state by killing the gateway process. The next connection starts a new
        process.
        """
        await self._settle()
        if self._child is not None:
            self._child.process.kill()
            self._on_exit()
            await self._settle()

    async def close(self) -> None:
        await self._settle()
        self._release()
        if self._child is not None:
            process = self._child.process
            self._on_exit()  # The process exits when its standard input closes.
            assert self._changing is not None
            with suppress(TimeoutError):
                async with asyncio.timeout(LEAVE_S):
                    await shield(self._changing)
            process.kill()
            await self._settle()

    @property
    def _sockets(self) -> list[socket.socket]:
        return [*self._bound, *chain.from_iterable(self._ipv6.values())]

    async def _settle(self) -> None:
        while self._changing is not None and not self._changing.done():
            await self._changing

    def _release(self) -> None:
        self._unwatch()
        close_all(self._sockets)
        self._bound.clear()
        self._ipv6.clear()

    def _watch(self) -> None:
        self._unwatch()
        for bound in self._sockets:
            asyncio.get_running_loop().add_reader(bound.fileno(), self._wake)

    def _refuse_for_a_while(self, reason: str) -> None:
        """Refuses connections for a backoff period after the gateway process has failed.

        A new process would probably fail again at once, and clients should not be left waiting.
        """
        self._has_crashed = True
        pause_s = self._backoff.next_delay()
        logger.warning("%s; it is tried again in %g s", reason, pause_s)
        loop = asyncio.get_running_loop()
        for bound in self._sockets:
            bound.setblocking(False)
            loop.add_reader(bound.fileno(), _refuse, bound)
        self._pause = loop.call_later(pause_s, self._watch)

    def _unwatch(self) -> None:
        if self._pause is not None:
            self._pause.cancel()
        for bound in self._sockets:
            asyncio.get_running_loop().remove_reader(bound.fileno())

    def _wake(self) -> None:
        """Starts the gateway process, because a connection is waiting."""
        self._unwatch()
        self._changing = asyncio.get_running_loop().create_task(self._start())

    async def _start(self) -> None:
        from broker.environment.child_process import start_child_process  # slow to import, and few nodes need it

        descriptors = [bound.fileno() for bound in self._sockets]
        try:
            self._child = await start_child_process(self._environment.executor, COMMAND, descriptors)
        except OSError as error:
            self._refuse_for_a_while(f"the gateway cannot be started: {error}")
            return
        self._child.on_broken = self._on_exit
        self._child.on_message = self._on_message
        self._is_running = True
        self._child.send(self._launch_message)

    def _on_message(self, message: str | _LogRecord) -> None:
        """Handles a status event or a log record from the gateway process."""
        if not isinstance(message, str):
            self._log_for_child(message)
        elif message == GATEWAY_STARTED:
            self._has_crashed = False
        elif message == GATEWAY_STOPS:
            self._is_running = False
        else:
            self._has_failed_check = message == HEALTH_CHECK_FAILED
            self._checked_s = self._environment.clock.monotonic()

    def _on_exit(self) -> None:
        self._is_running = False
        assert self._child is not None
        self._child.close()
        self._changing = asyncio.get_running_loop().create_task(self._reap(self._child))

    async def _reap(self, child: ChildProcess) -> None:
        code = await child.wait()
        self._child = None
        if code > 0:
            self._refuse_for_a_while(f"the gateway exited with code {code}; see its standard error output")
        else:
            self._backoff.reset()
            self._watch()

    def _log_for_child(self, message: _LogRecord) -> None:
        name, level, text, denial, change = message
        logging.getLogger(name).log(level, "%s", text)
        if denial is not None:
            self._on_registry_denial(*denial)
        if change is not None:
            self._on_registry_change(change)


def _refuse(bound: socket.socket) -> None:
    with suppress(OSError):
        bound.accept()[0].close()


async def _listen(binding: ServiceBinding) -> socket.socket:
    """Returns a listening socket on the first free port among `binding.ports`. Raises OSError if none is free."""
    *others, last = binding.ports
    for port in others:
        with suppress(OSError):
            return _listen_at(binding.host, port)
    for _ in range(BIND_TRIES):
        try:
            return _listen_at(binding.host, last)
        except OSError as error:
            if error.errno != errno.EADDRINUSE:
                raise
        await asyncio.sleep(BIND_PAUSE_S)
    return _listen_at(binding.host, last)


def _listen_at(host: str, port: int) -> socket.socket:
    first, *others = bind_all(host, port)
    close_all(others)  # A name such as localhost has several addresses, and clients try each.
    try:
        start_listening([first], BACKLOG)
    except OSError:
        first.close()
        raise
    return first


def _listen_on_ipv6_loopback(bound: socket.socket) -> list[socket.socket]:
    """Opens a listening socket on ::1, with the same port as `bound`. Some clients resolve `localhost` only to ::1.

    Returns a list with the new socket. The list is empty unless `bound` is on 127.0.0.1 and IPv6 is available.
    """
    host, port = bound.getsockname()[:2]
    found = bind_ipv6_loopback(port) if host == "127.0.0.1" else []
    try:
        start_listening(found, BACKLOG)
    except OSError:
        close_all(found)
        return []
    return found


def _is_open_to_others(bound: socket.socket, listener: Endpoint) -> bool:
    return listener.security_protocol == PLAINTEXT and not ip_address(bound.getsockname()[0]).is_loopback


def _title(binding: ServiceBinding) -> str:
    return APIS[binding.name].title if binding.name in APIS else binding.name


def _unavailable_reason(binding: ServiceBinding, protocols: Sequence[str]) -> str:
    lack = f"it needs a {' or '.join(protocols)} listener for clients"
    if binding.name == CONSOLE:
        return f"{lack}. `barnabas console --command-config FILE` brings a certificate"
    keys = f"{APIS[binding.name].client}security.protocol"
    return f"{lack}. For another listener, put {keys} and a login into the file of gateway.{binding.name}.config"
