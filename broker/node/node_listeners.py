"""A node's listeners: bound before they are advertised, opened when the node can serve, and reconfigured at run time.

A listener added to `listeners` opens immediately, and a removed listener closes together with its connections. An
existing listener keeps its address until a restart. Changes to the connection limits apply immediately. Controller
listeners never change.

A broker's listeners accept connections even before the broker is unfenced. If they refused connections, the controller
would conclude that the broker is dead. Clients are served only once the broker is in the cluster's metadata.
Counterpart: SocketServer, DynamicListenerConfig.
"""

from __future__ import annotations

import asyncio
import errno
import logging
import socket
from collections.abc import Callable, Coroutine, Iterator, Mapping

from broker.environment.errors import StartupError
from broker.network.host_addresses import HostAddresses
from broker.network.server.listeners import Server, ServerLimits
from broker.network.server.quota import WAITING_MAX, ConnectionLimits, ListenerLimits
from broker.network.server.request_memory import choose_default_limit
from broker.network.sockets import (
    bind_all,
    bind_ipv6_loopback,
    close_all,
    connections_max,
    is_for_own_host_only,
    start_listening,
)
from broker.security.listener_security import OPEN, ListenerSecurity
from common.memory_limit import find_memory_limit
from config.checks import BUILT_IN
from config.definition import as_int
from config.descriptor_limit import raise_descriptor_limit
from config.dynamic import ConfigLayers
from config.listeners import Endpoint
from config.node_config import NodeConfig
from config.single_node import is_single_node
from credentials.errors import CredentialsError

logger = logging.getLogger("broker.node.node")

OVERRIDES = "max.connections.per.ip.overrides"


class NodeListeners:
    def __init__(
        self, config: NodeConfig, security: Callable[[Endpoint], ListenerSecurity] = lambda endpoint: OPEN
    ) -> None:
        """Creates the listeners without binding them. `security` returns a listener's TLS and SASL settings, and may
        raise CredentialsError.
        """
        self._config = config
        self._security = security
        self._bound: dict[str, list[socket.socket]] = {}
        """The bound sockets, by listener name. A listener has one socket for each address of its host."""
        self._broker_server: Server | None = None
        self._controller_server: Server | None = None
        self._hosts = HostAddresses(OVERRIDES, self._limit_connections)
        self._tasks: set[asyncio.Task[None]] = set()
        self.endpoints: list[Endpoint] = []
        """The endpoints of all listeners, with their real ports."""

    def bind(self) -> None:
        """Binds the sockets of all listeners.

        If that fails, it raises a StartupError that names the address and the configuration key.
        """
        for endpoint in self._config.listeners:
            try:
                self._bind(endpoint)
            except OSError as error:
                raise self._bind_error(error, endpoint) from error
        for host in self._config.max_connections_per_ip_overrides:
            try:
                self._hosts.find(host)
            except OSError as error:
                raise StartupError(f"{OVERRIDES}: no address of {host} is known: {error.strerror}") from error

    async def open_of_controller(self, server: Server) -> None:
        self._controller_server = server
        self._limit_connections()
        await self._open(server, is_controller=True)

    async def open_of_broker(self, server: Server) -> None:
        """Starts accepting connections on the broker's listeners. Requests are not handled until
        `server.serve_clients` is called."""
        server.hold_clients()
        self._broker_server = server
        self._limit_connections()
        await self._open(server, is_controller=False)
        self._apply(server)

    async def _open(self, server: Server, *, is_controller: bool) -> None:
        for endpoint in self.endpoints:
            if self._config.is_controller_listener(endpoint.listener_name) is is_controller:
                try:
                    await server.listen(
                        endpoint.listener_name,
                        *self._bound[endpoint.listener_name],
                        security=self._security(endpoint),
                    )
                except OSError as error:
                    raise self._bind_error(error, endpoint) from error

    def reconfigure(self, layers: ConfigLayers) -> None:
        self._config = layers.effective
        self._limit_connections()
        if self._broker_server is not None:
            self._apply(self._broker_server)

    def close(self) -> None:
        self._hosts.close()
        for task in self._tasks:
            task.cancel()
        for sockets in self._bound.values():
            close_all(sockets)

    def _limit_connections(self) -> None:
        if self._servers:
            self._hosts.ask_for(self._config.max_connections_per_ip_overrides)
        limits = connection_limits(self._config, self._hosts.found)
        for server in self._servers:
            server.limit_connections(limits)

    @property
    def _servers(self) -> list[Server]:
        return [each for each in (self._broker_server, self._controller_server) if each is not None]

    def _keep(self, work: Coroutine[None, None, None]) -> None:
        task = asyncio.get_running_loop().create_task(work)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    def _bind(self, endpoint: Endpoint, backlog: int | None = None) -> None:
        """Binds the sockets of one listener. If `backlog` is given, the sockets also start listening, so that the
        kernel queues connections from now on.
        """
        sockets = bind_all(endpoint.host, endpoint.port)
        if _serves_localhost(endpoint, self._config):
            sockets += bind_ipv6_loopback(sockets[0].getsockname()[1])
        for bound in sockets:
            _set_options(bound, self._config)
        if backlog is not None:
            try:
                start_listening(sockets, backlog)
            except OSError:
                close_all(sockets)
                raise
        if is_for_own_host_only(endpoint.host, sockets):
            logger.warning(
                "listener %s can be reached from this host only, which knows its name as %s (/etc/hosts); for others "
                "listen on 0.0.0.0, and keep the name in advertised.listeners",
                *(endpoint, sockets[0].getsockname()[0]),
            )
        self._bound[endpoint.listener_name] = sockets
        self.endpoints.append(endpoint._replace(port=sockets[0].getsockname()[1]))

    def _bind_error(self, error: OSError, endpoint: Endpoint) -> StartupError:
        return StartupError(f"listeners: {error.strerror}{self._suggest_fix(error, endpoint)}")

    def _suggest_fix(self, error: OSError, taken: Endpoint) -> str:
        if error.errno != errno.EADDRINUSE:
            return ""
        is_in_listeners = self._config.sources.get("listeners") not in (BUILT_IN, "--port")
        place = "set another one in listeners" if is_in_listeners else "choose another one with --port"
        return f". Stop the program that is using the port of {taken.listener_name}, perhaps another node, or {place}"

    def _apply(self, server: Server) -> None:
        wanted = {endpoint.listener_name: endpoint for endpoint in self._config.listeners}
        for name in [name for name in self._bound if name not in wanted]:
            server.close_listener(name)
            close_all(self._bound.pop(name))
            self.endpoints = [endpoint for endpoint in self.endpoints if endpoint.listener_name != name]
            logger.info("listener %s is closed", name)
        for name in [name for name in wanted if name not in self._bound]:
            try:
                security = self._security(wanted[name])
                self._bind(wanted[name], server.backlog)  # the server finds connections in a moment
            except (OSError, CredentialsError) as error:
                logger.error("listener %s cannot be opened: %s", wanted[name], error)
                continue
            self._keep(server.listen(name, *self._bound[name], security=security))
            logger.info("listener %s is open", self.endpoints[-1])


def server_limits(config: NodeConfig) -> ServerLimits:
    """Returns a server's fixed limits. The connection limits are separate, because they can change at run time."""
    default = ServerLimits()
    memory_bytes, is_backlog_set = config.queued_max_request_bytes, "socket.listen.backlog.size" in config.original
    return ServerLimits(
        max_frame_bytes=config.socket_request_max_bytes,
        request_memory_bytes=memory_bytes if memory_bytes > 0 else choose_default_limit(find_memory_limit()),
        max_idle_s=config.connections_max_idle_ms / 1000 if config.connections_max_idle_ms >= 0 else None,
        backlog=config.socket_listen_backlog_size if is_backlog_set else default.backlog,
        in_flight_max=config.barnabas_connection_max_queued_requests,
        write_buffer_bytes=config.barnabas_connection_max_queued_bytes,
        refusal_delay_s=config.connection_failed_authentication_delay_ms / 1000,
    )


def connection_limits(config: NodeConfig, addresses: Mapping[str, frozenset[str]]) -> ConnectionLimits:
    """Returns the connection limits from the configuration, capped by the process's limit on file descriptors.

    `addresses` maps each host in max.connections.per.ip.overrides to its IP addresses.
    """
    overrides = config.max_connections_per_ip_overrides
    room = connections_max(raise_descriptor_limit())
    # Connections waiting for a slot use descriptors too.
    max_waiting = min(WAITING_MAX, room // 8)
    room -= max_waiting
    return ConnectionLimits(
        max_connections=min(config.max_connections, room),
        max_per_ip=config.max_connections_per_ip,
        per_ip_overrides={address: overrides[host] for host in overrides for address in addresses.get(host, ())},
        max_creation_rate=config.max_connection_creation_rate,
        of_listeners=dict(_listener_limits(config, room)),
        protected_listener=config.inter_broker_listener_name if len(config.broker_listeners) > 1 else None,
        max_waiting=max_waiting,
    )


def _listener_limits(config: NodeConfig, room: int) -> Iterator[tuple[str, ListenerLimits]]:
    """Yields (listener name, connection limits) for each listener.

    A listener gets the node's limits, unless it has its own limits (listener.name.NAME.max.connections).
    """
    for endpoint in config.listeners:
        connections, rate = (
            as_int(config.listener_value(endpoint.listener_name, name))
            for name in ("max.connections", "max.connection.creation.rate")
        )
        yield endpoint.listener_name, ListenerLimits(min(connections, room), rate)


def _serves_localhost(endpoint: Endpoint, config: NodeConfig) -> bool:
    """Whether a listener on 127.0.0.1 should also listen on ::1.

    This is true for the client listeners of a single-node cluster without an authorizer. With an authorizer, ACLs for
    the host 127.0.0.1 would not match clients that connect over ::1.
    """
    is_for_clients = endpoint.host == "127.0.0.1" and endpoint not in config.controller_listeners
    return is_for_clients and is_single_node(config) and not config.authorizer_class_name


def _set_options(bound: socket.socket, config: NodeConfig) -> None:
    """Sets the socket options of a listening socket. The connections that it accepts inherit them.

    The options are TCP keepalive, TCP_NODELAY and the buffer sizes. A buffer size is set only if the user has
    configured it. Otherwise the kernel tunes the size, which works better than Kafka's fixed default of 100 KB.
    """
    bound.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    bound.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    for key, option, size in (
        ("socket.receive.buffer.bytes", socket.SO_RCVBUF, config.socket_receive_buffer_bytes),
        ("socket.send.buffer.bytes", socket.SO_SNDBUF, config.socket_send_buffer_bytes),
    ):
        if key in config.original and size > 0:
            _set_buffer_size(bound, option, size)


def _set_buffer_size(bound: socket.socket, option: int, size: int) -> None:
    """Sets a socket buffer to `size`, or to as much as the system allows.

    If a size is too large, Linux reduces it, but macOS returns an error.
    """
    try:
        bound.setsockopt(socket.SOL_SOCKET, option, size)
    except OSError as error:
        if error.errno != errno.ENOBUFS:
            raise
        _set_buffer_size(bound, option, size // 2)
