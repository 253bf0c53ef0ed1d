"""The reported cause when a listener cannot be reached."""

from __future__ import annotations

import asyncio
import socket

import pytest

from broker.network.connector import connect, is_refused
from broker.network.sockets import bind
from tests.support.dns import fake_dns


async def test_a_listener_is_found_and_left_alone() -> None:
    bound = bind("127.0.0.1", 0)
    server = await asyncio.start_server(lambda reader, writer: writer.close(), sock=bound)
    port = bound.getsockname()[1]
    assert not await is_refused("127.0.0.1", port, 10)
    assert not await is_refused("localhost", port, 10)
    server.close()
    await server.wait_closed()
    assert await is_refused("127.0.0.1", port, 10)


async def test_connections_to_other_nodes_have_keepalive() -> None:
    bound = bind("127.0.0.1", 0)
    server = await asyncio.start_server(lambda reader, writer: None, sock=bound)
    transports: list[asyncio.BaseTransport] = []

    class Caller(asyncio.Protocol):
        def connection_made(self, transport: asyncio.BaseTransport) -> None:
            transports.append(transport)

    await connect(Caller, "127.0.0.1", bound.getsockname()[1])
    (transport,) = transports
    assert transport.get_extra_info("socket").getsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE)
    transport.close()
    server.close()


@pytest.mark.parametrize("host", ["127.0.0.1", "localhost"])
async def test_a_refusal_is_reported_as_such_for_any_resolved_addresses(host: str) -> None:
    bound = bind("127.0.0.1", 0)
    port = bound.getsockname()[1]
    bound.close()
    with pytest.raises(ConnectionRefusedError):
        await connect(asyncio.Protocol, host, port)


async def test_no_answer_is_no_refusal(monkeypatch: pytest.MonkeyPatch) -> None:
    with fake_dns(monkeypatch):
        assert not await is_refused("name.invalid", 1, 10)
