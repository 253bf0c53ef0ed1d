"""The order of requests and responses, and the limits of a connection, over real sockets."""

from __future__ import annotations

import asyncio
import os
import socket
import struct
from pathlib import Path
from random import Random

import pytest

from broker.environment import file_range as file_range_module
from broker.environment.file_range import FileRange
from broker.network.server import sender as sender_module
from broker.network.server.listeners import SCRATCH_BYTES, ServerLimits
from broker.network.server.quota import ConnectionLimits
from broker.network.server.receiver import SPARING_BYTES
from broker.network.sockets import bind
from broker.security.listener_security import ListenerSecurity
from protocol.apis import API_VERSIONS
from storage.files import DiskFiles
from tests.support.needs import needs_linux
from tests.support.waiting import DEADLINE_S, NEVER_S, until
from tests.unit.broker.network.server.harness import Client, Harness, frame, serving

pytestmark = pytest.mark.extended

IN_FLIGHT_MAX = ServerLimits().in_flight_max


async def test_answers_at_once() -> None:
    async with serving() as harness:
        client = await harness.connect()
        client.send(b"aone", b"n", b"atwo")
        assert [await client.receive(), await client.receive()] == [b"one", b"two"]
        assert harness.toy.started == [b"aone", b"n", b"atwo"]


async def test_parked_requests_overlap_and_answer_in_order() -> None:
    async with serving() as harness:
        client = await harness.connect()
        client.send(b"p1", b"p2", b"athree")
        await until(lambda: len(harness.toy.started) == 3)
        harness.toy.future(b"2").set_result(b"two")
        await asyncio.sleep(0.01)
        harness.toy.future(b"1").set_result(b"one")
        assert [await client.receive() for _ in range(3)] == [b"one", b"two", b"three"]


async def test_a_held_request_lets_nothing_start() -> None:
    async with serving() as harness:
        client = await harness.connect()
        client.send(b"h1", b"atwo")
        await until(lambda: harness.toy.started == [b"h1"])
        client.send(b"athree")
        await asyncio.sleep(0.02)
        assert harness.toy.started == [b"h1"]
        harness.toy.future(b"1").set_result(b"one")
        assert [await client.receive() for _ in range(3)] == [b"one", b"two", b"three"]


async def test_a_held_request_does_not_hold_up_another_connection() -> None:
    async with serving() as harness:
        first, second = await harness.connect(), await harness.connect()
        first.send(b"h1")
        second.send(b"atwo")
        assert await second.receive() == b"two"


async def test_slow_requests_of_a_connection_do_not_hold_up_another() -> None:
    async with serving() as harness:
        first, second = await harness.connect(), await harness.connect()
        first.send(*(b"s%d" % number for number in range(10)))
        second.send(b"aquick")
        assert [await first.receive() for _ in range(10)] == [b"%d" % number for number in range(10)]
        assert await second.receive() == b"quick"
        assert harness.toy.started.index(b"aquick") <= 3


async def test_a_refused_request_closes_behind_the_answers_due() -> None:
    async with serving() as harness:
        client = await harness.connect()
        client.send(b"aone", b"p2", b"x", b"anever")
        assert await client.receive() == b"one"
        await until(lambda: b"x" in harness.toy.started)
        harness.toy.future(b"2").set_result(b"two")
        assert await client.receive() == b"two"
        assert await client.is_closed()
        assert b"anever" not in harness.toy.started


async def test_an_internal_error_closes_only_its_connection() -> None:
    async with serving() as harness:
        bad, good = await harness.connect(), await harness.connect()
        bad.send(b"b")
        good.send(b"afine")
        assert await bad.is_closed()
        assert await good.receive() == b"fine"


@pytest.mark.parametrize("size", [-1, -(2**31), 101, 2**31 - 1])
async def test_a_size_out_of_range_closes_after_the_earlier_responses(size: int) -> None:
    async with serving(ServerLimits(max_frame_bytes=100)) as harness:
        client = await harness.connect()
        client.writer.write(frame(b"aone") + struct.pack(">i", size) + b"x" * 10)
        assert await client.receive() == b"one"
        assert await client.is_closed()


async def test_frames_of_any_size_in_pieces_of_any_size() -> None:
    async with serving() as harness:
        client = await harness.connect()
        bodies = [b"a" + os.urandom(size) for size in (0, 1, 100, 70_000, 3, 300_000, 1_000_000, 2)]
        stream = b"".join(map(frame, bodies))
        position = 0
        for step in (1, 2, 3, 5, 200, 69_999, 400_000, 250_001, len(stream)):
            client.writer.write(stream[position : position + step])
            await asyncio.sleep(0.002)
            position += step
        for body in bodies:
            assert await client.receive() == body[1:]


async def test_outstanding_answers_are_bounded() -> None:
    async with serving() as harness:
        client = await harness.connect()
        client.send(*(b"p%d" % number for number in range(IN_FLIGHT_MAX + 50)))
        await until(lambda: len(harness.toy.started) == IN_FLIGHT_MAX)
        await asyncio.sleep(0.02)
        assert len(harness.toy.started) == IN_FLIGHT_MAX
        for number in range(IN_FLIGHT_MAX + 50):
            harness.toy.future(b"%d" % number).set_result(b"%d" % number)
            assert await client.receive() == b"%d" % number


async def test_a_client_that_does_not_read_starts_nothing_more() -> None:
    async with serving() as harness:
        harness.toy.parts[b"big"] = [bytes(8 * 1024 * 1024)]
        client = await harness.connect()
        client.send(*[b"abig"] * 20)
        await asyncio.sleep(0.1)
        begun = len(harness.toy.started)
        assert begun < 20
        for _ in range(20):
            assert len(await client.receive()) == 8 * 1024 * 1024


async def test_a_client_that_never_reads_is_idle() -> None:
    async with serving(ServerLimits(max_idle_s=1.0)) as harness:
        harness.toy.parts[b"big"] = [bytes(1024 * 1024)]
        client = await harness.connect()
        client.writer.transport.pause_reading()  # type: ignore[attr-defined]
        client.send(*[b"abig"] * 64)
        await until(lambda: harness.server.wheel.idle_closed == 1)
        await until(lambda: harness.server.connection_count == 0)


async def test_ranges_of_a_file_are_sent_in_order(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sender_module, "FILE_PIECE_BYTES", 10_000)
    content = os.urandom(100_001)
    path = tmp_path / "log"
    path.write_bytes(content)
    file = DiskFiles().open(str(path))
    async with serving() as harness:
        client = await harness.connect()
        harness.toy.parts[b"f"] = [b"before", FileRange(file, 1, 100_000), b"after", FileRange(file, 0, 5)]
        client.send(b"af", b"anext")
        assert await client.receive() == b"before" + content[1:] + b"after" + content[:5]
        assert await client.receive() == b"next"


def reluctant(send_cached):
    """Sends nothing, or part of the header, file or tail, like a full socket or a cold page. The seed is fixed."""
    random = Random(7)

    def send(socket, head, file, offset, size, tail):
        match random.randrange(4):
            case 0:
                return 0
            case 1 if head:
                head, size, tail = memoryview(head)[: random.randrange(len(head)) + 1], 0, b""
            case 2:
                tail = tail[: random.randrange(len(tail) + 1)]
            case _:
                size, tail = random.randrange(size + 1), b""
        return send_cached(socket, head, file, offset, size, tail)

    return send


async def test_random_responses_are_the_same_with_and_without_sendfile(tmp_path, monkeypatch):
    needs_linux("other systems send no files past the transport")
    random, content = Random(1), os.urandom(50_000)
    (tmp_path / "log").write_bytes(content)
    file, send_cached = DiskFiles().open(str(tmp_path / "log")), file_range_module.send_cached
    ways = (send_cached, reluctant(send_cached), None)
    monkeypatch.setattr(sender_module, "FILE_TURN_BYTES", 20_000)
    async with serving() as harness:
        client = await harness.connect()
        await until(lambda: harness.server.connection_count == 1)
        (connection,) = harness.server.connections
        connection._transport.get_extra_info("socket").setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        for _ in range(200):
            parts, expected = [], b""
            for _ in range(random.randint(1, 4)):
                position, size = random.randrange(20_000), random.choice((1, 3, 5000, 20_000, 20_001))
                data = content[position : position + size]
                parts.append(random.choice((data, FileRange(file, position, size))))
                expected += data
            harness.toy.parts[b"f"] = parts
            for way in ways:
                monkeypatch.setattr(file_range_module, "send_cached", way)
                client.send(*[b"af"] * (count := random.randint(1, 2)))
                assert [await client.receive() for _ in range(count)] == [expected] * count


@pytest.mark.parametrize("way", ["past the transport", "reluctantly", "by reading"])
async def test_large_ranges_are_whole_and_in_order(way: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    if way != "by reading":
        needs_linux("other systems send no files past the transport")
    send_cached = file_range_module.send_cached
    passed = 0

    def counted(*arguments):
        nonlocal passed
        assert send_cached is not None, "the C extension is missing"
        taken = send_cached(*arguments)
        passed += taken
        return taken

    ways = {
        "past the transport": counted,
        "reluctantly": reluctant(counted),
        "by reading": None,
    }
    monkeypatch.setattr(file_range_module, "send_cached", ways[way])
    monkeypatch.setattr(sender_module, "FILE_TURN_BYTES", 3_000_000)
    content = os.urandom(12_000_000)
    path = tmp_path / "log"
    path.write_bytes(content)
    file = DiskFiles().open(str(path))
    async with serving() as harness:
        client = await harness.connect()
        ranges = [(0, 9_000_000), (9_000_000, 1), (123, 17), (4095, 4097), (1_000_001, 10_999_999)]
        harness.toy.parts[b"f"] = [
            part
            for position, size in ranges
            for part in (b"head", bytes(position % 70_000), FileRange(file, position, size))
        ] + [b"end"]
        expected = b"".join(
            b"head" + bytes(position % 70_000) + content[position : position + size] for position, size in ranges
        )
        for _ in range(3):
            client.send(b"af", b"anext", b"af")
            await asyncio.sleep(0.01)  # so that the socket is full
            for answer in (expected + b"end", b"next", expected + b"end"):
                assert await client.receive() == answer
    size_sent = 6 * len(expected)
    assert passed == 0 if way == "by reading" else passed > size_sent // 3


async def test_a_client_that_goes_away_within_a_range(tmp_path: Path) -> None:
    path = tmp_path / "log"
    path.write_bytes(bytes(30_000_000))
    file = DiskFiles().open(str(path))
    async with serving() as harness:
        client = await harness.connect()
        harness.toy.parts[b"f"] = [b"head", FileRange(file, 0, 30_000_000)]
        client.send(b"af")
        await client.reader.read(1)
        client.writer.transport.abort()
        await until(lambda: harness.server.connection_count == 0)


class ColdFile:
    """Nothing is in the page cache."""

    def __init__(self, content: bytes) -> None:
        self.content = content

    def pread_nowait(self, size: int, offset: int) -> None:
        return None

    def pread(self, size: int, offset: int) -> bytes:
        return self.content[offset : offset + size]

    def fileno(self) -> int:
        return -1


async def test_cold_ranges_are_read_off_the_loop_and_keep_the_order(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sender_module, "FILE_PIECE_BYTES", 10_000)
    content = os.urandom(45_000)
    async with serving() as harness:
        client = await harness.connect()
        harness.toy.parts[b"f"] = [b"head", FileRange(ColdFile(content), 0, len(content))]
        client.send(b"af", b"anext", b"af")
        assert await client.receive() == b"head" + content
        assert await client.receive() == b"next"
        assert await client.receive() == b"head" + content


async def test_a_file_that_ends_too_early_closes_the_connection() -> None:
    async with serving() as harness:
        client = await harness.connect()
        harness.toy.parts[b"f"] = [FileRange(ColdFile(b"short"), 0, 100)]
        client.send(b"af")
        with pytest.raises((asyncio.IncompleteReadError, ConnectionError)):
            await client.receive()


async def test_parked_requests_of_a_lost_connection_are_given_up() -> None:
    async with serving() as harness:
        client = await harness.connect()
        client.send(b"p1")
        await until(lambda: b"1" in harness.toy.futures)
        client.writer.close()
        await until(lambda: harness.toy.futures[b"1"].cancelled())
        await until(lambda: harness.server.connection_count == 0)


async def test_connections_are_limited_by_address() -> None:
    async with serving(ServerLimits(connections=ConnectionLimits(max_per_ip=2))) as harness:
        await _expect_third_refused(harness)
    overrides = {"127.0.0.1": 2}
    async with serving(ServerLimits(connections=ConnectionLimits(max_per_ip=0, per_ip_overrides=overrides))) as harness:
        await _expect_third_refused(harness)


async def test_a_connection_above_the_limit_waits_until_another_has_gone() -> None:
    async with serving(ServerLimits(connections=ConnectionLimits(max_connections=2))) as harness:
        clients = [await harness.connect() for _ in range(5)]
        for number, client in enumerate(clients):
            client.send(API_VERSIONS.to_bytes(2) if number == 2 else b"a%d" % number)
        assert [await client.receive() for client in clients[:2]] == [b"0", b"1"]
        await until(lambda: harness.server.quota.waiting == 3)
        clients[2].writer.close()  # It gives up its place in the queue, because its request has no effect.
        await until(lambda: harness.server.quota.waiting == 2)
        clients[0].writer.close()
        assert await clients[3].receive() == b"3"
        assert sorted(harness.toy.started) == [b"a0", b"a1", b"a3"]  # The first two may come in any order.


async def test_a_waiting_connection_cannot_send_unlimited_requests() -> None:
    async with serving(ServerLimits(connections=ConnectionLimits(max_connections=1))) as harness:
        first, second = await harness.connect(), await harness.connect()
        await until(lambda: harness.server.quota.waiting == 1)
        size, sent = 100_000, 200
        second.send(*[b"a" + bytes(size)] * sent)
        (waiting,) = [each for each in harness.server.connections if not each.is_admitted]
        await until(lambda: waiting.queued_requests > 0)
        await asyncio.sleep(0.05)
        assert waiting.queued_requests * size <= 4 * SCRATCH_BYTES
        first.writer.close()
        for _ in range(sent):
            assert len(await second.receive()) == size


async def test_everybody_waits_until_the_node_serves() -> None:
    async with serving() as harness:
        harness.server.hold_clients()
        client = await harness.connect()
        client.send(b"ahello")
        await until(lambda: harness.server.quota.waiting == 1)
        harness.server.serve_clients()
        assert await client.receive() == b"hello"


async def test_a_broker_gets_in_and_the_client_that_was_idle_longest_makes_room() -> None:
    limits = ConnectionLimits(max_connections=2, protected_listener="INNER")
    async with serving(ServerLimits(connections=limits)) as harness:
        bound = bind("127.0.0.1", 0)
        port = bound.getsockname()[1]
        await harness.server.listen("INNER", bound, security=ListenerSecurity())
        clients = [await harness.connect() for _ in range(3)]
        await until(lambda: harness.server.quota.waiting == 1)
        harness.server.wheel.tick(harness.server.wheel.now_s + 10)
        clients[0].send(b"ahello")
        assert await clients[0].receive() == b"hello"
        broker = Client(*await asyncio.open_connection("127.0.0.1", port))
        broker.send(b"ahello")
        assert await broker.receive() == b"hello"
        assert await clients[1].is_closed()
        assert harness.server.quota.waiting == 1
        broker.writer.close()
        clients[2].send(b"ahello")
        assert await clients[2].receive() == b"hello"


async def test_a_storm_of_connections_is_not_dropped_while_the_loop_is_busy() -> None:
    async with serving() as harness:
        sockets = []
        try:
            # Nothing is accepted in between: a connection for which there is no room would time out.
            for _ in range(300):
                sockets.append(socket.create_connection(("127.0.0.1", harness.port), timeout=DEADLINE_S))
            await until(lambda: harness.server.connection_count == 300)
        finally:
            for each in sockets:
                each.close()


async def _expect_third_refused(harness: Harness) -> None:
    clients = [await harness.connect() for _ in range(2)]
    for client in clients:
        client.send(b"ahello")
        assert await client.receive() == b"hello"
    third = await harness.connect()
    assert await third.is_closed()
    clients[0].writer.close()
    await until(lambda: harness.server.connection_count == 1)
    fourth = await harness.connect()
    fourth.send(b"ahello")
    assert await fourth.receive() == b"hello"


async def test_request_memory_is_bounded_and_everyone_gets_through() -> None:
    size, count = 400_000, 8
    async with serving(ServerLimits(request_memory_bytes=500_000)) as harness:
        clients = [await harness.connect() for _ in range(count)]
        body = b"a" + bytes(size)
        for client in clients:
            client.writer.write(frame(body)[: size // 2])
        await asyncio.sleep(0.05)
        peak = harness.server.pools.clients.used_bytes
        assert peak <= 500_000 + size + SCRATCH_BYTES + count * SPARING_BYTES
        for client in clients:
            client.writer.write(frame(body)[size // 2 :])
        for client in clients:
            assert len(await client.receive()) == size
        assert harness.server.pools.clients.used_bytes == 0


async def test_a_held_request_counts_as_memory_until_it_is_done() -> None:
    size = 400_000
    async with serving(ServerLimits(request_memory_bytes=500_000)) as harness:
        memory = harness.server.pools.clients
        names = [f"h{number}".encode() + bytes(size) for number in range(8)]
        clients = [await harness.connect() for _ in names]
        for client, name in zip(clients, names, strict=True):
            client.send(name)
        await until(lambda: memory.is_exhausted and bool(harness.toy.started))
        await asyncio.sleep(0.05)
        assert len(harness.toy.started) <= 2, "the limit, and one request beyond it"
        for number in range(len(names)):
            await until(lambda number=number: len(harness.toy.started) > number)  # type: ignore[misc]
            harness.toy.future(harness.toy.started[number][1:]).set_result(b"done")
        for client in clients:
            assert await client.receive() == b"done"
        await until(lambda: memory.used_bytes == 0)


async def test_a_held_request_counts_as_memory_after_its_connection_has_gone() -> None:
    name = b"h" + bytes(1000)
    async with serving() as harness:
        client = await harness.connect()
        client.send(name)
        await until(lambda: bool(harness.toy.started))
        (connection,) = harness.server._connections
        connection.close_for("a test")
        await until(lambda: harness.server.connection_count == 0)
        assert harness.server.pools.clients.used_bytes == len(name)
        harness.toy.future(name[1:]).set_result(b"done")
        await until(lambda: harness.server.pools.clients.used_bytes == 0)


async def test_stop_answers_what_was_begun() -> None:
    async with serving() as harness:
        client = await harness.connect()
        client.send(b"p1")
        await until(lambda: b"1" in harness.toy.futures)
        stopping = asyncio.create_task(harness.server.stop(NEVER_S))
        await asyncio.sleep(0.02)
        harness.toy.future(b"1").set_result(b"one")
        assert await client.receive() == b"one"
        assert await client.is_closed()
        await stopping
        with pytest.raises(OSError):
            await harness.connect()


async def test_an_idle_connection_is_small() -> None:
    async with serving() as harness:
        client = await harness.connect()
        client.send(b"ahello")
        await client.receive()
        (connection,) = harness.server._connections
        assert connection._receiver.allocated_bytes == 0
        assert not hasattr(connection, "__dict__")
