"""The limit of a distant consumer's responses follows its link, and not its pauses."""

import socket
import sys

import pytest

from broker.network.server.response_limit import (
    FIRST_BYTES,
    KEPT_S,
    PAUSED_CONSUMERS_MAX,
    PausedConsumers,
    ResponseLimit,
)
from broker.security.listener_security import OPEN, ListenerSecurity
from common.tcp_info import TcpInfo
from tests.support.waiting import until
from tests.unit.broker.network.server.harness import serving
from tests.unit.broker.network.server.test_tls import NAMELESS, SERVER

START = TcpInfo(0, 0.003, 0, 0, 65536, 0.003, 0)
FAST = START._replace(acked_bytes=FIRST_BYTES, busy_s=0.01)
GROWN_BYTES = 8 * FIRST_BYTES


def after_transfer(size, busy_s, window_full_s, smoothed_s, window_bytes, rate):
    limit = ResponseLimit("any", START._replace(window_bytes=window_bytes), 0)
    limit.update(TcpInfo(size, 0.003, busy_s, window_full_s, window_bytes, smoothed_s, rate), busy_s)
    return limit.max_bytes


# The numbers are from Linux, with Java's receive buffer of 64 KiB.
@pytest.mark.parametrize(
    ("statistics", "low", "high"),
    [
        pytest.param((1 << 20, 2.06, 2.0, 0.006, 103_116, 10_830_000), 8 << 20, 8 << 20, id="3 ms, one pause"),
        pytest.param((1 << 20, 2.06, 2.0, 0.006, 0, 10_830_000), 8 << 20, 8 << 20, id="the same before Linux 5.4"),
        pytest.param((1_020_000, 1.02, 0.98, 0.042, 78_188, 130_000), 8e6, 9e6, id="3 ms, a read every 100 ms"),
        pytest.param((400_000, 1.52, 1.21, 0.302, 85_510, 210_000), 400_000, 600_000, id="300 ms, a full window"),
        pytest.param((500_000, 4.42, 3.72, 0.71, 81_120, 120_000), 200_000, 250_000, id="1 Mbit/s, a full window"),
        pytest.param((500_000, 14.42, 13.72, 0.71, 81_120, 120_000), 190_000, 250_000, id="1 Mbit/s and a pause"),
        pytest.param((500_000, 4, 3, 0.7, 0, 0), 250_000, 250_000, id="an unknown rate excuses no time"),
    ],
)
def test_a_full_window_counts_only_as_far_as_the_link_explains_it(statistics, low, high):
    assert low <= after_transfer(*statistics) <= high


def connect_and_grow(paused, consumer="shop"):
    limit = paused.create_limit(consumer, START, 0)
    limit.update(FAST, 0)
    return limit


PAUSED = FAST._replace(acked_bytes=FIRST_BYTES + 65536, busy_s=40, window_full_s=39.98, window_bytes=0)


def test_each_connection_that_closes_during_a_pause_passes_its_limit_to_one_other():
    paused = PausedConsumers()
    for limit in [connect_and_grow(paused), connect_and_grow(paused)]:
        paused.on_closed(limit, PAUSED, 40)
    limits = [paused.create_limit(each, START, 41).max_bytes for each in ("other", "shop", "shop", "shop")]
    assert limits == [FIRST_BYTES, GROWN_BYTES, GROWN_BYTES, FIRST_BYTES]


@pytest.mark.parametrize(
    ("info", "closed_s", "opened_s"),
    [
        pytest.param(FAST, 0.5, 1, id="the application has exited"),
        pytest.param(PAUSED._replace(window_full_s=0), 40, 41, id="the link has become slow"),
        pytest.param(FAST._replace(busy_s=1.9), 2.5, 3, id="it has exited, and the node learns that late"),
        pytest.param(None, 40, 41, id="the statistics are unknown"),
        pytest.param(PAUSED, 40, 40 + KEPT_S, id="the limit is old"),
    ],
)
def test_other_connections_start_small(info, closed_s, opened_s):
    paused = PausedConsumers()
    paused.on_closed(connect_and_grow(paused), info, closed_s)
    assert paused.create_limit("shop", START, opened_s).max_bytes == FIRST_BYTES


def test_a_limit_under_which_no_response_has_arrived_is_not_passed_on_again():
    paused = PausedConsumers()
    paused.on_closed(connect_and_grow(paused), PAUSED, 40)
    paused.on_closed(paused.create_limit("shop", START, 41), PAUSED, 81)
    assert paused.create_limit("shop", START, 82).max_bytes == FIRST_BYTES


def test_the_oldest_consumer_is_forgotten_first():
    paused = PausedConsumers()
    for number in range(PAUSED_CONSUMERS_MAX + 1):
        paused.on_closed(connect_and_grow(paused, number), PAUSED, 40)
    assert [paused.create_limit(each, START, 41).max_bytes for each in (0, 1)] == [FIRST_BYTES, GROWN_BYTES]


@pytest.mark.skipif(sys.platform != "linux", reason="TCP_INFO needs Linux")
@pytest.mark.parametrize("has_tls", [False, True])
@pytest.mark.parametrize("closes_first", [False, True])
async def test_a_real_connection_that_ends_during_a_response_passes_its_limit_on(has_tls, closes_first):
    """Java closes first if it has just emptied its socket. The rest of the response then causes the reset."""
    async with serving(security=ListenerSecurity("SSL", SERVER) if has_tls else OPEN) as harness:
        client, server = await harness.connect(NAMELESS.tls() if has_tls else None), harness.server
        client.send(b"aping")
        await client.receive()
        [connection] = server.connections
        info, fetched_s = connection.read_tcp_info(), server.monotonic() - 40
        connection.response_limit = ResponseLimit("shop", info._replace(acked_bytes=info.acked_bytes - FIRST_BYTES), 0)
        connection.response_limit.update(info, fetched_s)
        harness.toy.parts[b"big"] = [bytes(30 << 20)]
        client.send(b"abig")
        await until(lambda: connection.read_tcp_info().window_full_s)
        if closes_first:
            with client.writer.get_extra_info("socket").dup() as duplicate:  # uvloop's own socket has no `shutdown`.
                duplicate.shutdown(socket.SHUT_WR)
        client.writer.transport.abort()
        await until(lambda: not server.connections)
        assert server.paused_consumers.create_limit("shop", START, server.monotonic()).max_bytes >= GROWN_BYTES
