"""TLS on a server: requests and responses, the client's identity, and failed handshakes."""

from __future__ import annotations

import asyncio
import logging
import os
import socket
import ssl
import struct
from collections.abc import Callable
from random import Random
from unittest.mock import Mock

import pytest

from broker.network.server.connection import Connection
from broker.network.server.handshake_queue import AUTHENTICATION_TIMEOUT_S, SHORT_TIMEOUT_S
from broker.network.server.limits import SLOW_SENDER_GRACE_S
from broker.network.server.listeners import ServerLimits
from broker.network.server.quota import ConnectionLimits
from broker.network.tls import TlsTransport
from broker.security.listener_security import ListenerSecurity
from credentials.contexts import server_context
from credentials.outgoing import Outgoing, read_file
from credentials.stores import read_stores
from tests.support.certificates import Authority
from tests.support.waiting import until
from tests.unit.broker.network.server.harness import Harness, frame, serving

AUTHORITY = Authority()
SERVER = AUTHORITY.identity()
UNTRUSTED = Authority().identity("x@y")
NAMELESS = Outgoing("SSL", AUTHORITY.trust)
MUTUAL = {**SERVER, **AUTHORITY.trust, "ssl.client.auth": "required"}

assert SHORT_TIMEOUT_S < SLOW_SENDER_GRACE_S


@pytest.mark.parametrize("version", ["TLSv1.2", "TLSv1.3"])
async def test_frames_of_any_size_in_pieces_of_any_size(version: str) -> None:
    async with serving(security=ListenerSecurity("SSL", {**SERVER, "ssl.enabled.protocols": version})) as harness:
        client = await harness.connect(NAMELESS.tls())
        assert client.writer.get_extra_info("ssl_object").version() == version
        bodies = [b"a" + os.urandom(size) for size in (0, 1, 100, 16_379, 70_000, 3, 300_000, 1_000_000, 2)]
        stream = b"".join(struct.pack(">i", len(body)) + body for body in bodies)
        position = 0
        for step in (1, 2, 3, 5, 200, 69_999, 400_000, 250_001, len(stream)):
            client.writer.write(stream[position : position + step])
            await asyncio.sleep(0.002)
            position += step
        for body in bodies:
            assert await client.receive() == body[1:]


async def test_a_client_that_does_not_read_is_waited_for() -> None:
    async with serving(security=ListenerSecurity("SSL", SERVER)) as harness:
        harness.toy.parts[b"big"] = [bytes(3 * 1024 * 1024), b"end"]
        client = await harness.connect(NAMELESS.tls())
        client.send(*[b"abig"] * 20)
        await asyncio.sleep(0.1)
        assert len(harness.toy.started) < 20
        for _ in range(20):
            assert (await client.receive()).endswith(b"end")


async def test_a_client_is_identified_by_its_certificate() -> None:
    rules = {"ssl.principal.mapping.rules": "RULE:^CN=([^,]+),.*$/$1/L"}
    async with serving(security=ListenerSecurity("SSL", {**MUTUAL, **rules})) as harness:
        known = Outgoing("SSL", {**AUTHORITY.trust, **AUTHORITY.identity("x@y", common_name="Billing")})
        client = await harness.connect(known.tls())
        client.send(b"aone")
        assert await client.receive() == b"one"
        assert [each.principal for each in harness.server.connections] == ["User:billing"]


@pytest.mark.parametrize(
    ("client", "cause"),
    [
        (NAMELESS, "it shows no certificate, and ssl.client.auth is required"),
        (
            Outgoing("SSL", {**AUTHORITY.trust, **Authority().identity("x@y")}),
            "the client's certificate is not trusted",
        ),
        (Outgoing("SSL", Authority().trust), "it does not trust the certificate of this side"),
        (Outgoing("SSL", {**AUTHORITY.trust, "ssl.enabled.protocols": "TLSv1.2"}), "no TLS version"),
    ],
)
async def test_the_cause_of_a_failed_handshake_is_reported(
    client: Outgoing, cause: str, caplog: pytest.LogCaptureFixture
) -> None:
    caplog.set_level(logging.INFO)
    async with serving(security=ListenerSecurity("SSL", {**MUTUAL, "ssl.enabled.protocols": "TLSv1.3"})) as harness:
        await asyncio.to_thread(_fail_to_connect, harness.port, client)
        await until(lambda: harness.server.failed_authentications["PLAINTEXT"] == 1)
        assert cause in caplog.text
        assert not harness.server.connection_count


def test_a_reason_is_heard_that_comes_right_before_the_end() -> None:
    """Handshakes are queued, but closing a connection is not."""
    steps: list[Callable[[], None]] = []
    owner, socket_transport = Mock(), Mock()
    socket_transport.get_extra_info.return_value = None
    context = server_context(SERVER, read_stores(SERVER, read_file))
    ours = TlsTransport(owner, context, schedule=lambda step, _: steps.append(step))
    ours.connection_made(socket_transport)
    received, sent = ssl.MemoryBIO(), ssl.MemoryBIO()
    distrustful = Outgoing("SSL", Authority().trust).tls()
    assert distrustful is not None
    client = distrustful.wrap_bio(received, sent, server_hostname="localhost")

    def send() -> None:
        data = sent.read()
        ours.get_buffer(-1)[: len(data)] = data
        ours.buffer_updated(len(data))

    with pytest.raises(ssl.SSLWantReadError):
        client.do_handshake()
    send()
    steps.pop()()
    received.write(socket_transport.write.call_args.args[0])
    with pytest.raises(ssl.SSLCertVerificationError):
        client.do_handshake()
    send()
    ours.eof_received()
    ours.connection_lost(None)
    assert "does not trust the certificate" in str(owner.connection_lost.call_args.args[0])


def _fail_to_connect(port: int, security: Outgoing) -> None:
    """This blocks. asyncio's streams would disconnect without sending the reason to the peer."""
    context = security.tls()
    assert context is not None
    with (
        socket.create_connection(("127.0.0.1", port), 10) as raw,
        pytest.raises(OSError),
        context.wrap_socket(raw, server_hostname="127.0.0.1") as secured,
    ):
        secured.recv(1)


async def test_plain_text_on_a_tls_port_is_reported(caplog: pytest.LogCaptureFixture) -> None:
    caplog.set_level(logging.INFO)
    async with serving(security=ListenerSecurity("SSL", SERVER)) as harness:
        client = await harness.connect()
        client.send(b"aone")
        assert await client.is_closed()
        assert "it sent plaintext to a TLS listener" in caplog.text


async def test_a_port_probe_is_not_a_failure() -> None:
    async with serving(security=ListenerSecurity("SSL", SERVER)) as harness:
        client = await harness.connect()
        client.writer.close()
        await until(lambda: harness.server.closed_count["PLAINTEXT"] == 1)
        assert not harness.server.failed_authentications


async def test_a_handshake_that_never_ends_is_cut_off() -> None:
    async with serving(security=ListenerSecurity("SSL", SERVER)) as harness:
        harness.server._ticker.cancel()  # Only the test lets time pass.
        served, silent = await harness.connect(NAMELESS.tls()), await harness.connect()
        served.send(b"aone")
        await served.receive()
        await until(lambda: harness.server.connection_count == 2)
        handshakes = harness.server.handshakes
        handshakes.tick(SHORT_TIMEOUT_S - 1, is_crowded=False)
        assert harness.server.connection_count == 2
        handshakes.tick(1, is_crowded=False)
        assert await silent.is_closed()
        served.send(b"atwo")
        assert await served.receive() == b"two"


async def test_a_handshake_waits_for_the_connection_s_turn() -> None:
    limits = ServerLimits(connections=ConnectionLimits(max_connections=1))
    async with serving(limits, ListenerSecurity("SSL", SERVER)) as harness:
        first = await harness.connect(NAMELESS.tls())
        second = asyncio.ensure_future(harness.connect(NAMELESS.tls()))
        await until(lambda: harness.server.accepted["PLAINTEXT"] == 2)
        await asyncio.sleep(0.02)
        harness.server.handshakes.tick(AUTHENTICATION_TIMEOUT_S + 1, is_crowded=True)
        assert not second.done()
        first.writer.close()
        client = await second
        client.send(b"aone")
        assert await client.receive() == b"one"


async def test_new_certificates_are_for_new_connections() -> None:
    security = ListenerSecurity("SSL", SERVER)
    async with serving(security=security) as harness:
        old = await harness.connect(NAMELESS.tls())
        successor = Authority()
        security.adopt(security.prepared(successor.identity()))
        await _check_served(harness, Outgoing("SSL", successor.trust))
        with pytest.raises(ssl.SSLCertVerificationError):
            await harness.connect(NAMELESS.tls())
        old.send(b"aold")
        assert await old.receive() == b"old"


async def _check_served(harness: Harness, security: Outgoing) -> None:
    client = await harness.connect(security.tls())
    client.send(b"anew")
    assert await client.receive() == b"new"


async def test_a_client_that_the_rules_have_no_name_for_is_refused(caplog: pytest.LogCaptureFixture) -> None:
    caplog.set_level(logging.INFO)
    rules = {"ssl.principal.mapping.rules": "RULE:^CN=([^,]+)$/$1/"}
    async with serving(security=ListenerSecurity("SSL", {**MUTUAL, **rules})) as harness:
        client = await harness.connect(Outgoing("SSL", {**AUTHORITY.trust, **AUTHORITY.identity("x@y")}).tls())
        client.send(b"aone")
        assert await client.is_closed()
        assert "no rule of ssl.principal.mapping.rules matches" in caplog.text
        assert harness.toy.started == []


async def test_a_repeated_failure_is_reported_once(caplog: pytest.LogCaptureFixture) -> None:
    caplog.set_level(logging.INFO)
    async with serving(security=ListenerSecurity("SSL", SERVER)) as harness:
        for _ in range(3):
            client = await harness.connect()
            client.send(b"aone")
            assert await client.is_closed()
        await until(lambda: harness.server.failed_authentications["PLAINTEXT"] == 3)
        assert caplog.text.count("it sent plaintext") == 1


async def test_a_damaged_handshake_harms_nobody_else() -> None:
    context, random = NAMELESS.tls(), Random(7)
    assert context is not None
    to_client, to_server = ssl.MemoryBIO(), ssl.MemoryBIO()
    with pytest.raises(ssl.SSLWantReadError):
        context.wrap_bio(to_client, to_server, server_hostname="localhost").do_handshake()
    hello = to_server.read()
    async with serving(security=ListenerSecurity("SSL", SERVER)) as harness:
        for _ in range(100):
            damaged = bytearray(hello)
            for _ in range(random.randrange(1, 9)):
                damaged[random.randrange(len(damaged))] = random.randrange(256)
            client = await harness.connect()
            client.writer.write(damaged + random.randbytes(random.randrange(400)))
        await _check_served(harness, NAMELESS)  # The server would not parse the handshake of a client that has left.
        for writer in harness.writers[:100]:
            writer.close()
        await until(lambda: harness.server.closed_count["PLAINTEXT"] == 100)
        await _check_served(harness, NAMELESS)
        assert harness.server.connection_count == 2


async def test_a_client_that_resumes_its_session_is_still_known() -> None:
    context = Outgoing("SSL", {**AUTHORITY.trust, **AUTHORITY.identity("x@y", common_name="billing")}).tls()
    assert context is not None

    def connect(port: int, session: ssl.SSLSession | None) -> ssl.SSLSession | None:
        with socket.create_connection(("127.0.0.1", port), 10) as raw:
            secured = context.wrap_socket(raw, server_hostname="127.0.0.1", session=session)
            secured.sendall(frame(b"aone"))
            assert secured.recv(100) and secured.session_reused is (session is not None)
            return secured.session

    async with serving(security=ListenerSecurity("SSL", MUTUAL)) as harness:
        names: list[str] = []
        proven = harness.server.on_authenticated

        def remember(connection: Connection) -> None:
            names.append(connection.principal)
            proven(connection)

        harness.server.on_authenticated = remember  # type: ignore[method-assign]
        session = await asyncio.to_thread(connect, harness.port, None)
        await asyncio.to_thread(connect, harness.port, session)
        assert names == ["User:CN=billing,OU=Tests,O=Example"] * 2
