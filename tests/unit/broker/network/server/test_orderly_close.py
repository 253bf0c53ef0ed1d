"""A client that closes right after its last request, over real sockets."""

import asyncio
import socket
import ssl
from contextlib import suppress

import pytest

from broker.network.server.connection import BATCH_REQUESTS_MAX
from broker.network.server.listeners import ServerLimits
from broker.network.server.quota import ConnectionLimits
from broker.security.listener_security import OPEN, ListenerSecurity
from credentials.outgoing import Outgoing
from tests.support.certificates import Authority
from tests.support.needs import needs_linux
from tests.support.waiting import DEADLINE_S, until
from tests.unit.broker.network.server.harness import frame, serving

AUTHORITY = Authority()
TLS = ListenerSecurity("SSL", AUTHORITY.identity())


def connect(port, has_tls):
    """This blocks. It reads a response, because a close with unread input, such as a session ticket, is a reset."""
    stream = socket.create_connection(("127.0.0.1", port), DEADLINE_S)
    if has_tls:
        stream = Outgoing("SSL", AUTHORITY.trust).tls().wrap_socket(stream, server_hostname="127.0.0.1")
    stream.sendall(frame(b"a"))
    assert stream.recv(4) == bytes(4)
    return stream


def close(stream):
    if isinstance(stream, ssl.SSLSocket):
        stream.setblocking(False)
        with suppress(ssl.SSLWantReadError):
            stream.unwrap()
    stream.close()


@pytest.mark.parametrize("has_tls", [False, True])
@pytest.mark.parametrize("kind", [b"n", b"a"], ids=["without responses", "with responses that nobody reads"])
async def test_all_requests_take_effect(has_tls, kind):
    if kind == b"a":
        needs_linux("other systems discard a socket's input at a reset")
    # Without free memory, the node reads in small pieces, so most requests are still in the socket when a write fails.
    async with serving(ServerLimits(request_memory_bytes=-1), TLS if has_tls else OPEN) as harness:
        stream = await asyncio.to_thread(connect, harness.port, has_tls)
        bodies = [kind + b"%0100d" % number for number in range(10 * BATCH_REQUESTS_MAX)]
        stream.sendall(b"".join(map(frame, bodies)) + frame(b"nincomplete")[:-1])
        close(stream)
        await until(lambda: not harness.server.connection_count)
        assert harness.toy.started[1:] == bodies
        assert not any(each.used_bytes for each in harness.server.pools)


async def test_a_request_takes_effect_although_its_connection_was_closed_before_its_admission():
    async with serving(ServerLimits(connections=ConnectionLimits(max_connections=1))) as harness:
        first = await harness.connect()
        await until(lambda: harness.server.connection_count == 1)
        second = await harness.connect()
        second.send(b"nlast")
        second.writer.close()
        await until(lambda: any(not each.reader.is_reading for each in harness.server.connections))
        assert not harness.toy.started
        first.writer.close()
        await until(lambda: harness.server.closed_count["PLAINTEXT"] == 2)
        assert harness.toy.started == [b"nlast"]
