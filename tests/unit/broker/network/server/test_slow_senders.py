"""Slow and stalled senders while request memory is full, in virtual time."""

import asyncio

import pytest

from broker.network.server.limits import STALLED_S
from broker.network.server.listeners import ServerLimits
from broker.network.server.quota import ConnectionLimits
from tests.unit.broker.network.server.simulated_clients import Ending, Handling, Node, Request, run

SIZE = 300_000
OTHERS_WAIT = "it is too slow, and others wait for its request's memory (queued.max.request.bytes)"
with_and_without_tls = pytest.mark.parametrize("has_tls", [False, True])


async def start_node(memory_bytes, max_frame_bytes=10 * SIZE, **more):
    return await Node(ServerLimits(max_frame_bytes, memory_bytes, **more)).listen()


def wait_s(client):
    return client.requests[0].started_s - client.requests[0].begun_s


@with_and_without_tls
def test_more_slow_senders_than_the_memory_holds_finish_at_their_own_pace(has_tls):
    async def scenario():
        node = await start_node(5 * SIZE)
        clients = [node.connect([Request(SIZE)], SIZE // 45, has_tls=has_tls) for _ in range(8)]
        assert await node.wait_for_closes(60)
        assert [each.responses for each in clients] == [[0]] * 8 and not node.close_reasons

    run(scenario)


@with_and_without_tls
def test_a_slow_sender_gives_its_turn_to_fast_ones_and_still_finishes(has_tls):
    async def scenario():
        node = await start_node(SIZE // 10)
        slow = node.connect([Request(SIZE)], 20_000, has_tls=has_tls)
        fast = [node.connect([Request(SIZE)], has_tls=has_tls, start_s=5 + n) for n in range(3)]
        assert await node.wait_for_closes(20)
        assert max(map(wait_s, fast)) < 0.2
        assert slow.responses == [0]

    run(scenario)


def test_fast_senders_that_always_wait_do_not_starve_a_slow_one():
    async def scenario():
        node = await start_node(SIZE // 10)
        slow = node.connect([Request(SIZE)], 50_000)
        fast = [node.connect([Request(100_000, Handling.BLOCKING, 0.2) for _ in range(20)]) for _ in range(3)]
        assert await node.wait_for_closes(60)
        assert wait_s(slow) < 8 < min(each.requests[-1].started_s for each in fast) - slow.requests[0].begun_s

    run(scenario)


def test_an_interrupted_sender_is_closed_if_both_requests_would_exceed_the_bound():
    async def scenario():
        node = await start_node(SIZE // 10, max_frame_bytes=SIZE)
        slow, fast = node.connect([Request(SIZE)], 20_000), node.connect([Request(SIZE)], start_s=12)
        assert await node.wait_for_closes(20)
        assert wait_s(fast) < 0.2 and not slow.started
        assert node.close_reasons == ["it is too slow, and another request needs its memory (queued.max.request.bytes)"]

    run(scenario)


@with_and_without_tls
@pytest.mark.parametrize(
    ("bytes_per_s", "do_others_wait", "is_closed"), [(1000, True, True), (1000, False, False), (2400, True, False)]
)
def test_a_sender_below_2_kb_per_second_is_closed_only_while_others_wait(
    has_tls, bytes_per_s, do_others_wait, is_closed
):
    async def scenario():
        node = await start_node(SIZE)
        slow = node.connect([Request(20), Request(SIZE)], bytes_per_s, has_tls=has_tls)
        await asyncio.sleep(20)  # The first TLS record, which has the request's size, has arrived.
        for _ in range(3 if do_others_wait else 0):
            node.connect([Request(SIZE, Handling.BLOCKING, 6)])
        await asyncio.sleep(20)
        assert (slow.socket.is_closed, node.close_reasons) == (is_closed, [OTHERS_WAIT] * is_closed)

    run(scenario)


def test_the_time_in_which_the_node_does_not_read_is_not_the_senders_fault():
    async def scenario():
        node = await start_node(SIZE // 10)
        node.connect([Request(SIZE, Handling.BLOCKING, 20 * STALLED_S)])
        waiting = node.connect([Request(SIZE)], 10_000, start_s=1)
        assert await node.wait_for_closes(200)
        assert waiting.responses == [0] and wait_s(waiting) > 19 * STALLED_S

    run(scenario)


@with_and_without_tls
@pytest.mark.parametrize("in_flight_max", [1, 2, 100])
def test_parked_requests_keep_no_closed_connection(has_tls, in_flight_max):
    async def scenario():
        node = await start_node(SIZE, in_flight_max=in_flight_max)
        requests = [Request(50, Handling.ENDLESS), Request(50, Handling.ENDLESS), Request(50, Handling.BLOCKING, 1)]
        client = node.connect([*requests, Request(50, Handling.SILENT)], ending=Ending.CLOSE, has_tls=has_tls)
        assert await node.wait_for_closes(2)
        assert client.started == [0, 1, 2, 3]

    run(scenario)


@pytest.mark.parametrize(
    ("has_tls", "size", "pause_s"),
    [(False, 20, 0), (False, SIZE, 0), (True, 20, 0), (False, 20, 26)],
    ids=["a small request", "a large request", "a TLS handshake", "silence until just after the admission"],
)
def test_a_connection_is_not_idle_while_it_waits_for_its_admission(has_tls, size, pause_s):
    async def scenario():
        node = await start_node(10 * SIZE, connections=ConnectionLimits(max_connections=1), max_idle_s=10.0)
        node.connect([Request(20, Handling.PARKED, delay_s=21)])
        waiting = node.connect([Request(size, pause_s=pause_s)], has_tls=has_tls, start_s=1)
        assert await node.wait_for_closes(60)
        assert (waiting.responses, node.close_reasons) == ([0], [])

    run(scenario)
