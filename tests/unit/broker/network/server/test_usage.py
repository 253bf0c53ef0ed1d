"""The sample of requests from which the node estimates each user's CPU time."""

import asyncio
from unittest.mock import Mock

from broker.network.server import usage
from broker.network.server.connection import Connection
from tests.unit.broker.network.server.harness import frame, serving


def open_connection(connection, host):
    transport = Mock(get_extra_info=lambda name: (host, 1) if name == "peername" else None)
    transport.get_write_buffer_size.return_value = 0
    transport.abort = lambda: asyncio.get_running_loop().call_soon(connection.connection_lost, None)
    connection.connection_made(transport)
    return connection


def send(connection, count):
    for _ in range(count):
        connection.get_buffer(-1)[:5] = frame(b"a")
        connection.buffer_updated(5)


async def test_a_connection_that_is_created_during_a_sample_and_opened_after_it_is_like_any_other(monkeypatch):
    monkeypatch.setattr(usage, "SAMPLED_REQUESTS", 3)
    async with serving() as harness:
        server, sampler = harness.server, harness.server.sampler
        busy = open_connection(Connection(server, "PLAINTEXT"), "10.0.0.1")
        sampler.start()
        late = Connection(server, "PLAINTEXT")
        send(busy, 3)
        send(open_connection(late, "10.0.0.2"), 1)
        assert list(sampler.cpu_ns.take()) == ["10.0.0.1"]
        sampler.start()
        send(busy, 3)
        send(late, 1)
        assert list(sampler.cpu_ns.take()) == ["10.0.0.1"]
        assert len(harness.toy.started) == 8
