"""Listeners that open and close while connections are served, with a toy protocol on them."""

from __future__ import annotations

import asyncio
import errno
import logging
import socket
from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import asynccontextmanager

import pytest

from broker.environment.environment import SystemClock, ThreadExecutor
from broker.environment.errors import StartupError
from broker.network.server.listeners import Server
from broker.network.server.quota import ListenerLimits
from broker.network.sockets import bind
from broker.node import node_listeners
from broker.node.node_listeners import NodeListeners, connection_limits, server_limits
from config.dynamic import ConfigLayers
from config.properties import load_node_config
from config.single_node import settings_at
from tests.support.needs import needs_linux
from tests.unit.broker.network.server.harness import Client, Toy

LISTENERS = "PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0"
STATIC = [
    f"listeners={LISTENERS}",
    "advertised.listeners=PLAINTEXT://127.0.0.1:9092",
    "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,EXTRA:PLAINTEXT",
]


class Bench:
    def __init__(self, listeners: NodeListeners, layers: ConfigLayers, servers: Sequence[Server]) -> None:
        self.broker_server, self.controller_server = servers
        self.listeners = listeners
        self.layers = layers

    def set(self, settings: Mapping[str, str]) -> None:
        self.layers = self.layers.with_dynamic({}, settings)
        self.listeners.reconfigure(self.layers)

    @property
    def ports(self) -> dict[str, int]:
        return {endpoint.listener_name: endpoint.port for endpoint in self.listeners.endpoints}

    async def connect(self, name: str) -> Client:
        return Client(*await asyncio.open_connection("127.0.0.1", self.ports[name]))


@asynccontextmanager
async def opened(settings: Mapping[str, str] | None = None) -> AsyncIterator[Bench]:
    """`settings` take effect before the listeners open, like those in the metadata at startup."""
    layers = ConfigLayers(load_node_config(overrides=STATIC).config)
    listeners, executor = NodeListeners(layers.static), ThreadExecutor()
    servers = [
        Server(Toy().start, server_limits(layers.static), SystemClock(), executor, on_login_failed=None)
        for _ in range(2)
    ]
    bench = Bench(listeners, layers, servers)
    try:
        listeners.bind()
        if settings:
            bench.set(settings)
        await listeners.open_of_controller(servers[1])
        await listeners.open_of_broker(servers[0])
        servers[0].serve_clients()
        yield bench
    finally:
        for server in servers:
            await server.stop(0.0)
        listeners.close()
        executor.close()


async def answers(client: Client) -> bool:
    client.send(b"ahello")
    return await client.receive() == b"hello"


async def test_a_listener_opens_and_closes_with_its_connections() -> None:
    async with opened() as bench:
        before = bench.ports
        bench.set({"listeners": f"{LISTENERS},EXTRA://127.0.0.1:0"})
        extra, plain = await bench.connect("EXTRA"), await bench.connect("PLAINTEXT")
        assert await answers(extra) and await answers(plain)
        bench.set({})
        assert await extra.is_closed()
        assert await answers(plain)
        assert bench.ports == before


async def test_a_listener_that_stays_keeps_its_address() -> None:
    async with opened() as bench:
        before = bench.ports
        bench.set({"listeners": "PLAINTEXT://127.0.0.1:1,CONTROLLER://127.0.0.1:2"})
        assert bench.ports == before


async def test_settings_from_before_the_start_apply_from_the_start() -> None:
    async with opened({"listeners": f"{LISTENERS},EXTRA://127.0.0.1:0", "max.connections.per.ip": "1"}) as bench:
        assert await answers(await bench.connect("EXTRA"))
        assert await (await bench.connect("PLAINTEXT")).is_closed()


async def test_limits_change_for_all_listeners_of_the_node() -> None:
    async with opened() as bench:
        clients = [await bench.connect("PLAINTEXT") for _ in range(3)]
        for client in clients:
            assert await answers(client)
        bench.set({"max.connections": "2"})
        assert await clients[0].is_closed()
        assert await answers(clients[1]) and await answers(clients[2])
        assert bench.controller_server.quota.limits.max_connections == 2
        late = await bench.connect("PLAINTEXT")
        late.send(b"ahello")
        while not bench.broker_server.quota.waiting:
            await asyncio.sleep(0.001)
        bench.set({"max.connections": "3"})
        assert await late.receive() == b"hello"


@pytest.mark.parametrize("host", ["localhost", "127.0.0.1", "::ffff:127.0.0.1"])
async def test_an_address_is_limited_however_it_is_written(host: str) -> None:
    async with opened() as bench:
        bench.set({"max.connections.per.ip.overrides": f"{host}:1, 127.0.0.9:5"})
        while "127.0.0.1" not in bench.broker_server.quota.limits.per_ip_overrides:
            await asyncio.sleep(0.001)
        assert await answers(await bench.connect("PLAINTEXT"))
        assert await (await bench.connect("PLAINTEXT")).is_closed()


async def test_a_host_without_address_limits_nobody_and_keeps_nothing_up(caplog: pytest.LogCaptureFixture) -> None:
    async with opened() as bench:
        bench.set({"max.connections.per.ip.overrides": "nobody.invalid:1,127.0.0.1:1"})
        assert await answers(await bench.connect("PLAINTEXT"))
        assert await (await bench.connect("PLAINTEXT")).is_closed()
        while "nobody.invalid has no effect" not in caplog.text:
            await asyncio.sleep(0.001)


def test_a_start_with_a_limit_for_a_host_without_address_names_it() -> None:
    listeners = NodeListeners(load_node_config(overrides=[*STATIC, f"{node_listeners.OVERRIDES}=no.invalid:1"]).config)
    with pytest.raises(
        StartupError, match=r"^max\.connections\.per\.ip\.overrides: no address of no\.invalid is known"
    ):
        listeners.bind()
    listeners.close()


async def test_connections_have_keepalive_and_send_at_once() -> None:
    async with opened() as bench:
        for name, server in (("PLAINTEXT", bench.broker_server), ("CONTROLLER", bench.controller_server)):
            assert await answers(await bench.connect(name))
            (connection,) = server.connections
            assert connection._transport is not None
            accepted = connection._transport.get_extra_info("socket")
            assert accepted.getsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE)
            assert accepted.getsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY)


async def test_an_address_that_is_taken_is_logged(caplog: pytest.LogCaptureFixture) -> None:
    taken = bind("127.0.0.1", 0)
    taken.listen()
    async with opened() as bench:
        with caplog.at_level(logging.ERROR):
            bench.set({"listeners": f"{LISTENERS},EXTRA://127.0.0.1:{taken.getsockname()[1]}"})
        assert "EXTRA" not in bench.ports
        assert "cannot be opened" in caplog.text
        assert await answers(await bench.connect("PLAINTEXT"))
    taken.close()


@pytest.mark.parametrize("name", ["PLAINTEXT", "CONTROLLER"])
def test_a_start_on_a_port_that_is_taken_names_the_key(name: str) -> None:
    taken = bind("127.0.0.1", 0)
    taken.listen()
    address = f"127.0.0.1:{taken.getsockname()[1]}"
    texts = {"PLAINTEXT": "127.0.0.1:0", "CONTROLLER": "127.0.0.1:0", name: address}
    written = f"listeners={','.join(f'{each}://{text}' for each, text in texts.items())}"
    told = rf"^listeners: cannot listen on {address}: .*in use.*the port of {name}, .*set another one in listeners"
    listeners = NodeListeners(load_node_config(overrides=[written]).config)
    with pytest.raises(StartupError, match=f"{told}$"):
        listeners.bind()
    listeners.close()
    taken.close()


async def test_a_port_that_another_takes_during_the_start_names_the_key() -> None:
    """Both have bound the port, and the other program listens first."""
    needs_linux("other systems bind no address twice")
    layers = ConfigLayers(load_node_config(overrides=STATIC).config)
    listeners, executor = NodeListeners(layers.static), ThreadExecutor()
    server = Server(Toy().start, server_limits(layers.static), SystemClock(), executor, on_login_failed=None)
    listeners.bind()
    port = next(each.port for each in listeners.endpoints if each.listener_name == "PLAINTEXT")
    other = bind("127.0.0.1", port)
    other.listen()
    with pytest.raises(StartupError, match=rf"^listeners: cannot listen on 127\.0\.0\.1:{port}: .*in use.*PLAINTEXT"):
        await listeners.open_of_broker(server)
    await server.stop(0.0)
    listeners.close()
    executor.close()
    other.close()


def test_a_taken_default_port_explains_how_to_set_another(monkeypatch: pytest.MonkeyPatch) -> None:
    """The ports of the quick start behave as if they were in use."""

    def refuse(host: str | None, port: int) -> list[socket.socket]:
        raise OSError(errno.EADDRINUSE, f"cannot listen on {host}:{port}: Address already in use")

    monkeypatch.setattr(node_listeners, "bind_all", refuse)
    for settings in (None, settings_at(9192)):
        with pytest.raises(StartupError, match=r"choose another one with --port$"):
            NodeListeners(load_node_config(at_port=settings).config).bind()


def test_9000_connections_fit_into_16384_open_files(monkeypatch: pytest.MonkeyPatch) -> None:
    """The manual says so."""
    monkeypatch.setattr(node_listeners, "raise_descriptor_limit", lambda: 16_384)
    limits = connection_limits(load_node_config(overrides=STATIC).config, {})
    assert limits.max_connections == 10_752 and limits.max_per_ip > 9000


def test_limits_of_a_listener() -> None:
    settings = {"listener.name.plaintext.max.connections": "5", "max.connection.creation.rate": "7"}
    layers = ConfigLayers(load_node_config(overrides=STATIC).config, {}, settings)
    limits = connection_limits(layers.effective, {})
    assert limits.max_creation_rate == 7
    assert limits.of_listeners["PLAINTEXT"] == ListenerLimits(5, 7)
    assert limits.of_listeners["CONTROLLER"] == ListenerLimits(limits.max_connections, 7), (
        "no more than there are descriptors"
    )
    assert limits.protected_listener is None, "clients have no other"


def test_the_listener_of_brokers_is_protected_where_clients_have_another() -> None:
    static = [each for each in STATIC if not each.startswith("listeners=")]
    config = load_node_config(overrides=[*static, f"listeners={LISTENERS},EXTRA://127.0.0.1:0"]).config
    assert connection_limits(config, {}).protected_listener == "PLAINTEXT"


async def test_a_single_node_serves_clients_on_both_loopback_addresses() -> None:
    try:
        bind("::1", 0).close()
    except OSError:
        pytest.skip("no IPv6 here")
    async with opened() as bench:
        assert await answers(Client(*await asyncio.open_connection("::1", bench.ports["PLAINTEXT"])))
        with pytest.raises(ConnectionRefusedError):
            await asyncio.open_connection("::1", bench.ports["CONTROLLER"])
