"""More clients connect at once than a server can log in."""

import asyncio
import socket
import struct
from collections import Counter
from contextlib import ExitStack
from itertools import count
from random import Random

import pytest

from broker.environment import dns
from broker.network.node_addresses import find_node_addresses
from broker.network.server import acceptor, handshake_queue
from broker.network.server.handshake_queue import HandshakeQueue
from broker.network.server.listeners import Server, ServerLimits
from broker.network.server.quota import ConnectionLimits
from broker.security.listener_security import ListenerSecurity
from credentials.outgoing import Outgoing
from protocol.metadata.brokers import RegisterBrokerRecord
from tests.support import virtual_time
from tests.support.certificates import Authority
from tests.support.controller import image_of
from tests.support.tls_hello import build_client_hello
from tests.support.waiting import DEADLINE_S, until
from tests.support.work import calls_of
from tests.unit.broker.network.server.harness import Toy, serving
from tests.unit.broker.network.server.simulated_clients import Socket, run

AUTHORITY = Authority()
TLS = ListenerSecurity("SSL", AUTHORITY.identity())
HELLO = build_client_hello(Outgoing("SSL", AUTHORITY.trust).tls())


def connect_all(stack, port, number):
    """The loop does not run meanwhile, so they all wait in the kernel."""
    return [stack.enter_context(socket.create_connection(("127.0.0.1", port), DEADLINE_S)) for _ in range(number)]


async def test_connections_are_accepted_in_batches():
    async with serving() as harness:
        with ExitStack() as stack:
            connect_all(stack, harness.port, 100)
            for _ in range(10):
                await asyncio.sleep(0)
            assert harness.server.connection_count == 100
            assert harness.server.acceptor.behind_s < 0


async def test_a_server_knows_when_it_falls_behind(monkeypatch):
    monkeypatch.setattr(acceptor, "BATCH_MAX", 0)
    async with serving() as harness:
        before_s = harness.server.monotonic()
        await harness.connect()
        await until(lambda: harness.server.connection_count)
        assert harness.server.acceptor.behind_s >= before_s


async def test_a_batch_takes_no_descriptors_that_files_need(monkeypatch):
    accepted, accept = [], socket.socket.accept
    monkeypatch.setattr(socket.socket, "accept", lambda bound: accepted.append(accept(bound)) or accepted[-1])
    async with serving(ServerLimits(connections=ConnectionLimits(2, max_waiting=2))) as harness:
        with ExitStack() as stack:
            connect_all(stack, harness.port, 100)
            most = 0
            while harness.server.accepted["PLAINTEXT"] < 100:
                await asyncio.sleep(0)
                most = max(most, sum(each.fileno() >= 0 for each, _ in accepted))
            is_batching_itself = isinstance(asyncio.get_running_loop(), asyncio.BaseEventLoop)
            assert most <= 4 + 2 * acceptor.UNOPENED_MIN or is_batching_itself
            assert harness.server.connection_count == 2


@pytest.mark.parametrize("iterations", range(1, 5))
async def test_a_server_that_stops_closes_the_connections_of_a_batch(iterations):
    with ExitStack() as stack:
        async with serving() as harness:
            connect_all(stack, harness.port, 10)
            for _ in range(iterations):
                await asyncio.sleep(0)
        for _ in range(10):
            await asyncio.sleep(0)
        assert not harness.server.connection_count


@pytest.mark.parametrize("ending", ["close", "alert", "reset"])
async def test_a_client_that_has_given_up_gets_no_handshake_and_is_no_failure(ending, monkeypatch):
    async with serving(security=TLS) as harness:
        steps = []
        monkeypatch.setattr(TLS.tls(), "wrap_bio", lambda *_, **__: steps.append(1))
        with ExitStack() as stack:
            for each in connect_all(stack, harness.port, 20):
                each.sendall(HELLO + (b"\x15\x03\x03\x00\x02\x01\x00" if ending == "alert" else b""))
                each.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", ending == "reset", 0))
        last = await harness.connect()
        last.send(b"aplain")
        assert await last.is_closed()
        await until(lambda: not harness.server.connection_count)
        assert not steps
        assert harness.server.failed_authentications["PLAINTEXT"] == 1


class SimulatedServer:
    def __init__(self, limits=None, **options):
        clock = virtual_time.current_clock()
        self.server = Server(Toy().start, limits or ServerLimits(), clock, None, on_login_failed=None, **options)
        self.answered = []

    async def listen(self, name, security):
        bound = virtual_time.bind_free_port()
        await self.server.listen(name, bound, security=security)
        return bound.host.listeners[bound.port].factory

    def connect(self, factory, name, host, data=b""):
        protocol = factory()
        transport = Socket(protocol, lambda _: self.answered.append(name))
        transport._extra |= {"peername": (host, 1), "sockname": ("10.0.0.1", 9092)}
        protocol.connection_made(transport)
        if data:
            protocol.get_buffer(-1)[: len(data)] = data
            protocol.buffer_updated(len(data))
        return transport


@pytest.mark.parametrize(
    ("data", "limit_s"), [(b"", 10), (HELLO[:1], 60), (HELLO, 60)], ids=["silent", "byte", "hello"]
)
def test_a_login_may_take_a_minute_once_the_client_has_sent_something(data, limit_s):
    async def scenario():
        node = SimulatedServer()
        client = node.connect(await node.listen("CLIENTS", TLS), "slow", "10.1.0.1", data)
        await asyncio.sleep(limit_s - 1.5)
        assert not client.is_closed
        await asyncio.sleep(3)
        assert client.is_closed

    run(scenario)


@pytest.mark.parametrize(
    "limits",
    [
        ServerLimits(connections=ConnectionLimits(max_connections=20)),
        ServerLimits(connections=ConnectionLimits(max_per_ip=20)),
    ],
    ids=["waiting", "refused"],
)
def test_abandoned_logins_keep_other_clients_out_for_only_ten_seconds(limits):
    async def scenario():
        node = SimulatedServer(limits)
        factory = await node.listen("CLIENTS", TLS)
        for _ in range(20):
            node.connect(factory, "abandoned", "10.1.0.1", HELLO)
        waited_s, client = 0, None
        while "new" not in node.answered and waited_s < 70:
            if client is None or client.is_closed:
                client = node.connect(factory, "new", "10.1.0.1")
                if not client.is_closed:
                    client.unread += HELLO
                    client.schedule_read()
            await asyncio.sleep(1)
            waited_s += 1
        assert 10 <= waited_s <= 12

    run(scenario)


def test_nodes_and_the_watcher_do_not_wait_behind_clients():
    async def scenario():
        node = SimulatedServer(find_node_addresses=lambda: {"10.0.0.2"})
        shared, own = await node.listen("SHARED", TLS), await node.listen("NODES", TLS)
        for number in range(20):
            node.connect(shared, "client", f"10.1.0.{number}", HELLO)
        node.connect(shared, "broker", "10.0.0.2", HELLO)
        node.connect(shared, "watcher", "10.0.0.1", HELLO)
        node.connect(own, "administrator", "10.2.0.1", HELLO)
        await asyncio.sleep(1)
        assert node.answered == ["client", "broker", "administrator", "client", "watcher", *["client"] * 18]

    run(scenario)


async def test_the_addresses_of_nodes_come_from_their_registrations(monkeypatch):
    monkeypatch.setattr(dns, "resolver", dns.Resolver(lambda name: ["10.0.0.3", "fe80::3%eth0"]))
    await dns.resolver.resolve("three.example")
    records = [
        RegisterBrokerRecord(
            broker_id=number, end_points=[RegisterBrokerRecord.BrokerEndpoint(name="SHARED", host=host, port=9092)]
        )
        for number, host in ((2, "10.0.0.2"), (3, "three.example"))
    ]
    assert find_node_addresses(image_of(*((each, 3) for each in records)).cluster) == {
        "10.0.0.2",
        "10.0.0.3",
        "fe80::3",
    }


def test_idle_connections_cost_nothing_in_a_tick():
    async def count_calls(connections):
        node = SimulatedServer()
        factory = await node.listen("CLIENTS", ListenerSecurity())
        for _ in range(connections):
            node.connect(factory, "idle", "10.1.0.1")
        await asyncio.sleep(5.5)
        assert node.server.connection_count == connections
        return calls_of(node.server._tick)

    assert run(lambda: count_calls(1000)) == run(lambda: count_calls(1))


class StormModel:
    """The real queue, on a loop that spends 50 ms of each iteration on connected clients.

    A first step takes 5 ms, and the login needs six more iterations. A client gives up after `patience_s`, and returns.
    """

    ROUND_TRIPS = 6

    def __init__(self, patience_s):
        self.now_s, self.patience_s, self.random = 0.0, patience_s, Random(1)
        self.handshakes = HandshakeQueue(self, lambda: self.now_s)
        self.ready, self.iteration = [], 0
        self.starts_s, self.attempts, self.finishes = {}, {}, {}
        self.logged_in_s, self.steps = {}, Counter()

    def call_soon(self, callback, *arguments):
        self.ready.append((callback, arguments))

    def connect(self, client):
        def step():
            self.now_s += 0.005
            self.steps[client] += 1
            self.finishes[client] = self.iteration + self.ROUND_TRIPS

        self.attempts[client] = step, self.now_s + self.patience_s(client)
        self.handshakes.step(step)

    def run_iteration(self):
        self.iteration += 1
        self.now_s += 0.05
        for client, (step, end_s) in list(self.attempts.items()):
            if self.now_s > end_s:
                del self.attempts[client]
                self.finishes.pop(client, None)
                self.handshakes.cancel(step)
                self.starts_s[client] = self.now_s + self.random.uniform(0.2, 1)
            elif self.finishes.get(client) == self.iteration:
                del self.attempts[client]
                self.logged_in_s[client] = self.now_s
        for client in [each for each, start_s in self.starts_s.items() if start_s <= self.now_s]:
            del self.starts_s[client]
            self.connect(client)
        ready, self.ready = self.ready, []
        for callback, arguments in ready:
            callback(*arguments)


def test_a_storm_of_impatient_clients_ends(monkeypatch):
    def count_logins():
        storm = StormModel(lambda _: 2.0)
        storm.starts_s = {client: client / 1000 for client in range(1000)}
        while storm.now_s < 35:  # The first steps alone need 22 s.
            storm.run_iteration()
        return len(storm.logged_in_s)

    assert count_logins() == 1000
    monkeypatch.setattr(handshake_queue, "OLDEST_EVERY", 1)
    assert count_logins() < 500, "first in, first out collapses in this model"


def test_a_patient_client_does_not_starve_in_an_endless_storm():
    storm = StormModel(lambda client: 60.0 if client == "patient" else 2.0)
    storm.starts_s["patient"], numbers = 3.0, count()
    while storm.now_s < 7:
        storm.starts_s |= {next(numbers): 0.0 for _ in range(20)}
        storm.run_iteration()
    assert "patient" in storm.logged_in_s and len(storm.attempts) > 500
