"""Random clients under tight limits, in virtual time: order, orderly closes, counted input, progress, and no leak.

The checks see only the sockets, the handler and the memory's counter.
"""

from random import Random

import pytest

from broker.network.server.listeners import SCRATCH_BYTES, ServerLimits
from broker.network.server.quota import ConnectionLimits
from broker.network.server.request_memory import SMALL_REQUEST_BYTES
from tests.unit.broker.network.server.simulated_clients import FAST, Ending, Handling, Node, Request, run

LARGE_BYTES = 400_000
TLS_INPUT_BYTES = 40_000
"""Two records and a small read."""
FAST_WAIT_MAX_S = 4.0
"""Slow handlers can delay a request by a second or two. A slow sender needs more than ten for its request."""
EVICTED = "it is too slow, and another request needs its memory (queued.max.request.bytes)"
_SLOW_HANDLINGS = [Handling.PARKED, Handling.RETAINED, Handling.BLOCKING, Handling.THROTTLED]


def add_pipelining_client(node, rng, has_tls):
    sizes = rng.choice([[20, 300], [50_000], [20, 3000, 50_000, 100_000, LARGE_BYTES]])
    handlings = rng.choice(
        [[Handling.SILENT], [Handling.PARKED], [Handling.AT_ONCE, Handling.SILENT, *_SLOW_HANDLINGS]]
    )
    pauses_s = rng.choice([[0], [0, 0, 0, 0.01, 2]])
    requests = [
        Request(rng.choice(sizes), rng.choice(handlings), rng.uniform(0, 0.2), rng.choice(pauses_s))
        for _ in range(rng.randint(1, {300: 150, 50_000: 80}.get(sizes[-1], 12)))
    ]
    ending = rng.choice(list(Ending))
    if ending in (Ending.CLOSE, Ending.CLOSE_SOCKET) and rng.random() < 0.5:
        requests.append(Request(50, Handling.ENDLESS))
    node.connect(requests, FAST, ending, has_tls=has_tls, start_s=rng.uniform(0, 40))


def add_slow_client(node, rng, has_tls):
    request = Request(
        rng.randint(LARGE_BYTES // 2, LARGE_BYTES), rng.choice([Handling.AT_ONCE, Handling.RETAINED]), 0.1
    )
    ending = rng.choice([Ending.WAIT, Ending.WAIT, Ending.CLOSE, Ending.STALL, Ending.RESET])
    node.connect([request], rng.choice([2600, 8000, 15_000]), ending, has_tls=has_tls, start_s=rng.uniform(0, 10))


class Scenario:
    def __init__(self, seed):
        self.rng = rng = Random(seed)
        self.limits = ServerLimits(
            max_frame_bytes=rng.choice([LARGE_BYTES, 10 * LARGE_BYTES]),
            request_memory_bytes=rng.choice([100_000, 500_000, 1_000_000, 20_000_000]),
            in_flight_max=rng.choice([1, 5, 100]),
            connections=ConnectionLimits(max_connections=rng.choice([-1, -1, -1, 4])),
            max_idle_s=100.0,
        )
        self.violations = {}
        """The first one of each rule."""

    def check(self, rule, holds, details):
        if not holds:
            self.violations.setdefault(rule, details)

    async def run(self):
        rng = self.rng
        self.node = node = await Node(self.limits, rng.random()).listen()
        node.on_read = self.check_memory
        tls_share = rng.choice([0, 0.5, 1])
        for add in [add_pipelining_client] * rng.randint(1, 5) + [add_slow_client] * rng.randint(0, 6):
            add(node, rng, rng.random() < tls_share)
        requests = [Request(20), *(Request(LARGE_BYTES // 2, pause_s=rng.uniform(5, 15)) for _ in range(5))]
        fast = node.connect(requests, has_tls=rng.random() < tls_share)
        self.check("every connection ends", await node.wait_for_closes(2000), node.server.connection_count)
        for client in node.clients:
            self.check_requests(client)
        waits_s = [each.started_s - each.begun_s for each in fast.requests[1:] if each.started_s]
        if self.limits.connections.max_connections < 0:
            self.check("slow senders delay no fast one", max(waits_s, default=0) < FAST_WAIT_MAX_S, waits_s)
        pools = [(each.used_bytes, each.is_exhausted, len(each.waiting)) for each in node.server.pools]
        self.check("all memory is returned", pools == [(0, False, 0)] * len(pools), pools)
        await node.server.stop(0)

    def check_memory(self):
        pools, clients = self.node.server.pools, self.node.clients
        held_bytes, used_bytes = sum(each.held_bytes for each in clients), sum(each.used_bytes for each in pools)
        overhead_bytes = held_bytes // 10 + 100 * len(clients)  # TLS adds 22 bytes to each record.
        self.check("all input is counted", held_bytes <= used_bytes + overhead_bytes + 4000, (held_bytes, used_bytes))
        if pools.clients.is_exhausted and not any(each.socket and each.socket.is_closed for each in clients):
            self.check("only arrived bytes fill the memory", used_bytes <= held_bytes + 4000, (held_bytes, used_bytes))
        bound_bytes = self.limits.request_memory_bytes + self.limits.max_frame_bytes + SCRATCH_BYTES
        bound_bytes += sum(self.allowance_bytes(each) for each in clients if each.held_bytes)
        self.check("the memory is bounded", max(held_bytes, used_bytes) <= bound_bytes, (held_bytes, used_bytes))

    def allowance_bytes(self, client):
        """A connection may always hold one small request, or the beginning of a large one."""
        return min(client.held_bytes, SMALL_REQUEST_BYTES + TLS_INPUT_BYTES * client.has_tls)

    def check_requests(self, client):
        name = f"client {client.number}, {client.bytes_per_s} B/s, {client.ending.name}, TLS: {client.has_tls}"
        started, wanted = client.started, len(client.complete_requests)
        self.check("requests start whole and in order", started == list(range(len(started))), (name, started))
        expected = client.expected_responses
        self.check("responses are in order", client.responses == expected[: len(client.responses)], name)
        is_slow = client.bytes_per_s < FAST
        may_be_closed = is_slow and self.limits.max_frame_bytes == LARGE_BYTES and EVICTED in self.node.close_reasons
        if client.ending is Ending.RESET or may_be_closed:
            return
        is_closing = client.ending in (Ending.CLOSE, Ending.CLOSE_SOCKET) and not is_slow
        rule = "requests before a close take effect" if is_closing else "steady senders finish"
        self.check(rule, len(started) == wanted, (name, len(started), wanted, self.node.close_reasons))
        if client.ending is Ending.WAIT:
            self.check(rule, client.responses == expected, name)


def find_violations(seed):
    scenario = Scenario(seed)
    run(scenario.run)
    return scenario.violations


@pytest.mark.parametrize(
    "seeds",
    [
        range(8),
        pytest.param(range(8, 60), marks=pytest.mark.extended),
        pytest.param(range(60, 1000), marks=[pytest.mark.long, pytest.mark.timeout(1200)]),
    ],
    ids=str,
)
def test_random_clients_keep_the_rules(seeds):
    for seed in seeds:
        assert find_violations(seed) == {}, f"seed {seed}"
