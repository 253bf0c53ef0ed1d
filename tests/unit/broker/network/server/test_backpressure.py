"""Busy and stalled clients wait or are closed, while the others continue."""

import asyncio
from random import Random
from unittest.mock import Mock

import pytest

from broker.environment.file_range import FileRange
from broker.network.server import limits, request_window
from broker.network.server.listeners import SCRATCH_BYTES, ServerLimits
from broker.network.server.receiver import SPARING_BYTES
from broker.network.server.request_memory import LOGIN_MEMORY_BYTES, SMALL_REQUEST_BYTES
from broker.network.server.request_window import RequestWindow
from broker.network.server.sender import COPY_TURN_BYTES
from broker.network.tls import TlsTransport
from broker.security.listener_security import OPEN, UNAUTHENTICATED_BYTES_MAX, ListenerSecurity
from credentials.outgoing import Outgoing
from protocol.apis import FETCH
from storage.files import DiskFiles
from tests.support.certificates import Authority
from tests.support.waiting import until
from tests.unit.broker.network.server.harness import frame, serving

MB = 1_000_000
SMALL_NODE = ServerLimits(request_memory_bytes=MB + 100_000)
AUTHORITY = Authority()
TLS = ListenerSecurity("SSL", AUTHORITY.identity())
TLS_CLIENT = Outgoing("SSL", AUTHORITY.trust).tls()


@pytest.fixture(autouse=True)
def long_timeouts(monkeypatch):
    monkeypatch.setattr(limits, "STALLED_S", 3600)
    monkeypatch.setattr(limits, "SLOW_SENDER_GRACE_S", 3600)


async def stall(harness, count, size=MB, sent=MB - 100):
    """Returns clients that stop within a large request, once the node has read all that it will."""
    clients = [await harness.connect() for _ in range(count)]
    for client in clients:
        client.writer.write(frame(b"a" + bytes(size))[: 4 + sent])

    def has_ended(reader):
        return reader.arrived_bytes == sent or reader.is_waiting_for_memory

    await until(lambda: sum(has_ended(each.reader) for each in harness.server.connections) == count)
    return clients


async def test_a_producer_with_slow_responses_has_two_large_requests_unanswered(monkeypatch):
    monkeypatch.setattr(request_window, "QUICK_RESPONSE_S", -1)
    async with serving() as harness:
        client, started = await harness.connect(), harness.toy.started
        client.send(*(b"p%d" % number + bytes(MB) for number in range(6)))
        for answered in range(4):
            await until(lambda: started and not next(iter(harness.server.connections)).reader.is_reading)
            await until(lambda answered=answered: len(started) >= answered + 2)
            assert len(started) == answered + 2
            harness.toy.future(started[answered][1:]).set_result(b"done")
            assert await client.receive() == b"done"


def test_the_window_grows_with_quick_responses_and_shrinks_with_slow_ones():
    window, unanswered = RequestWindow(), 0
    for waited_s, expected in ((0.01, 17), (1.0, 2)):
        for _ in range(40):
            while not window.is_full:
                window.add(MB)
                unanswered += 1
            window.remove(MB, waited_s)
            unanswered -= 1
        assert unanswered + 1 == expected


async def test_small_requests_and_fetches_do_not_wait_for_memory():
    async with serving(SMALL_NODE) as harness:
        await stall(harness, 3)
        client, fetch = await harness.connect(), FETCH.to_bytes(2) + bytes(MB)
        client.send(b"a" + bytes(SMALL_REQUEST_BYTES - 1))
        assert len(await client.receive()) == SMALL_REQUEST_BYTES - 1
        client.send(fetch)
        await until(lambda: fetch in harness.toy.started)
        assert harness.server.pools.clients.is_exhausted and harness.server.pools.clients.waiting


async def test_a_request_above_the_limit_gets_through_and_delays_nobody():
    async with serving(SMALL_NODE) as harness:
        (slow,) = await stall(harness, 1, 5 * MB, 3 * MB)
        other = await harness.connect()
        other.send(b"a" + bytes(MB))
        assert len(await other.receive()) == MB
        slow.writer.write(frame(b"a" + bytes(5 * MB))[4 + 3 * MB :])
        assert len(await slow.receive()) == 5 * MB


async def test_announced_requests_delay_nobody():
    async with serving(SMALL_NODE) as harness:
        await stall(harness, 10, sent=100)
        other = await harness.connect()
        other.send(b"a" + bytes(MB))
        assert len(await other.receive()) == MB
        assert not harness.server.pools.clients.overflow.has_delayed
        assert harness.server.pools.clients.used_bytes <= 10 * SPARING_BYTES


async def test_stalled_senders_are_closed_once_others_wait(monkeypatch):
    async with serving(SMALL_NODE) as harness:
        (stalled,) = await stall(harness, 1, 5 * MB, 2 * MB)
        assert not any(each.reader.is_delaying_others for each in harness.server.connections)
        busy = await harness.connect()
        busy.send(b"hwork" + bytes(MB))
        await until(lambda: harness.toy.started)
        monkeypatch.setattr(limits, "STALLED_S", 0)
        assert await stalled.is_closed()
        harness.toy.future(harness.toy.started[0][1:]).set_result(b"done")
        assert await busy.receive() == b"done"


async def test_a_request_that_was_read_before_the_pause_leaves_the_queue():
    async with serving(SMALL_NODE) as harness:
        await stall(harness, 3)
        reader = next(iter(harness.server.pools.clients.waiting))
        (connection,) = [each for each in harness.server.connections if each.reader is reader]
        while not harness.toy.started:
            connection.buffer_updated(len(connection.get_buffer(-1)))
        assert reader not in harness.server.pools.clients.waiting


async def test_connections_without_a_login_have_their_own_small_budget():
    async with serving(security=ListenerSecurity("SASL_PLAINTEXT", sasl=Mock())) as harness:
        await stall(harness, 20, MB // 2, MB // 2 - 100)
        pools = harness.server.pools
        bound_bytes = LOGIN_MEMORY_BYTES + UNAUTHENTICATED_BYTES_MAX + SCRATCH_BYTES + 20 * SPARING_BYTES
        assert pools.logins.waiting and LOGIN_MEMORY_BYTES < pools.logins.used_bytes <= bound_bytes
        assert pools.clients.used_bytes == 0
        assert all(each.is_kept_waiting for each in harness.server.connections if each.reader in pools.logins.waiting)


@pytest.mark.parametrize("has_tls", [False, True])
async def test_mixed_requests_and_disconnects_neither_deadlock_nor_leak(has_tls):
    random, peaks = Random(0), []

    async def send_requests(harness, number, sizes):
        client = await harness.connect(TLS_CLIENT if has_tls else None)
        client.send(
            *(b"%c%d,%d" % (b"hhpa"[index % 4], number, index) + bytes(size) for index, size in enumerate(sizes))
        )
        for _ in sizes[: 2 if number % 3 == 0 else None]:
            await client.receive()
        client.writer.transport.abort()

    def answer_one(harness):
        peaks.append(harness.server.pools.clients.used_bytes)
        if pending := [each for each in harness.toy.futures.values() if not each.done()]:
            pending[0].set_result(b"done")
        return not pending and clients.done() and not harness.server.connection_count

    async with serving(SMALL_NODE, TLS if has_tls else OPEN) as harness:
        loads = [random.choices([10, 30_000, 200_000, MB, 2 * MB], k=8) for _ in range(9)]
        clients = asyncio.gather(*(send_requests(harness, *each) for each in enumerate(loads)))
        await until(lambda: answer_one(harness))
        await clients
        await until(lambda: not any(each.used_bytes or each.is_exhausted for each in harness.server.pools))
    assert MB < max(peaks) < 4 * MB, "the limit, one request beyond it, and a small one for each connection"


async def test_a_large_response_is_encrypted_in_turns(monkeypatch, tmp_path):
    (tmp_path / "log").write_bytes(stored := Random(1).randbytes(4 * MB))
    turns, write = [0], TlsTransport.write

    def count(transport, data):
        if not turns[-1]:
            asyncio.get_running_loop().call_soon(turns.append, 0)
        turns[-1] += len(data)
        write(transport, data)

    monkeypatch.setattr(TlsTransport, "write", count)
    async with serving(ServerLimits(write_buffer_bytes=100 * MB), TLS) as harness:
        parts = [Random(0).randbytes(4 * MB), *[b"x" * 10_000] * 400]
        harness.toy.parts[b"large"] = [*parts, FileRange(DiskFiles().open(str(tmp_path / "log")), 0, len(stored))]
        client = await harness.connect(TLS_CLIENT)
        client.send(b"alarge", b"anext")
        assert [await client.receive(), await client.receive()] == [b"".join(parts) + stored, b"next"]
    assert max(turns) <= 3 * COPY_TURN_BYTES
