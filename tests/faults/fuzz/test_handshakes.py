"""Broken TLS and SASL handshakes: the node disconnects, leaks no memory, and authenticates nobody."""

from __future__ import annotations

import contextlib
import socket
import ssl
import struct
import sys
from collections.abc import Callable, Iterator
from functools import cache

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from protocol.apis import request_header_version
from protocol.messages.header import RequestHeader
from protocol.messages.sasl_authenticate import SaslAuthenticateRequest
from protocol.messages.sasl_handshake import SaslHandshakeRequest
from protocol.schema import Message, encode
from tests.faults.fuzz.mutations import mutations
from tests.faults.fuzz.test_running_node import MEGABYTE, is_closed, resident_bytes
from tests.kafka.conformance.secured.secured_listeners import CLEAR, ENDPOINTS, FRONT, PASSWORD, Endpoint, SecuredBroker
from tests.support.launcher import BARNABAS
from tests.support.node import BarnabasNode
from tests.support.sasl import plain, scram
from tests.support.waiting import DEADLINE_S, NEVER_S

pytestmark = pytest.mark.long

PRE_AUTHENTICATION_BYTES = 524288
WITHOUT_AUTHENTICATION_TIMEOUT = f"""
import runpy
from broker.network.server import handshake_queue
assert handshake_queue.AUTHENTICATION_TIMEOUT_S and handshake_queue.SHORT_TIMEOUT_S
handshake_queue.AUTHENTICATION_TIMEOUT_S = handshake_queue.SHORT_TIMEOUT_S = {NEVER_S}
runpy.run_module("barnabas", run_name="__main__")
"""
"""That timeout would also close the connections that the node has failed to refuse."""

Guarded = tuple[BarnabasNode, SecuredBroker]


@pytest.fixture(scope="module")
def guarded(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Guarded]:
    directory = tmp_path_factory.mktemp("guarded")
    house = SecuredBroker(directory / "certificates")
    node = BarnabasNode(directory / "node", house.properties)
    arguments = node.command()[len(BARNABAS) :]
    node.spawn(command=[sys.executable, "-c", WITHOUT_AUTHENTICATION_TIMEOUT, *arguments])
    try:
        node.await_ready()
        house.let_in()
        yield node, house
        assert "Traceback" not in node.log_text()
    finally:
        node.kill()


def assert_serving(house: SecuredBroker) -> None:
    """Checks that the fuzzed listeners still serve clients."""
    for endpoint in (FRONT, CLEAR):
        client = house.client(endpoint, "mallory", "serving")
        assert client.quietly("ApiVersions", client_software_name="test", client_software_version="1")["api_keys"]
        client.close()


def connect(house: SecuredBroker, endpoint: Endpoint) -> socket.socket:
    return socket.create_connection(("127.0.0.1", house.ports[endpoint]), timeout=DEADLINE_S)


def frame(request: Message, version: int) -> bytes:
    key = request.SPEC.key
    assert key is not None
    header = RequestHeader(request_api_key=key, request_api_version=version, correlation_id=1, client_id="fuzz")
    body = encode(header, request_header_version(key, version)) + encode(request, version)
    return struct.pack(">i", len(body)) + body


@cache
def exchanges() -> list[list[bytes]]:
    """Returns the first messages of clients for each mechanism: as requests, and raw after the old handshake."""
    found = []
    for mechanism in ("PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"):
        token = next(plain("mallory", "wrong") if mechanism == "PLAIN" else scram(mechanism, "mallory", PASSWORD))
        for version in range(3):
            authenticate = frame(SaslAuthenticateRequest(auth_bytes=token), version)
            found.append([frame(SaslHandshakeRequest(mechanism=mechanism), 1), authenticate, authenticate])
        raw = struct.pack(">i", len(token)) + token
        found.append([frame(SaslHandshakeRequest(mechanism=mechanism), 0), raw, raw])
    return found


@cache
def client_hello() -> bytes:
    sent = ssl.MemoryBIO()
    context = ssl.create_default_context()
    with contextlib.suppress(ssl.SSLWantReadError):
        context.wrap_bio(ssl.MemoryBIO(), sent, server_hostname="localhost").do_handshake()
    return sent.read()


@st.composite
def damaged(draw: st.DrawFn, whole: Callable[[], list[list[bytes]]]) -> list[bytes]:
    """An exchange in which one message at least is not as it was."""
    parts = list(draw(st.sampled_from(whole())))
    for _ in range(draw(st.integers(1, 3))):
        at = draw(st.integers(0, len(parts) - 1))
        if parts[at]:
            parts[at] = draw(mutations())(parts[at])
    return parts


MANY = settings(
    max_examples=150, deadline=None, suppress_health_check=[HealthCheck.function_scoped_fixture, HealthCheck.too_slow]
)


def send(house: SecuredBroker, endpoint: Endpoint, parts: list[bytes]) -> None:
    """Sends all of it and nothing more. The node must disconnect, even if it expected more."""
    with connect(house, endpoint) as connection, contextlib.suppress(ConnectionError):
        for part in parts:
            connection.sendall(part)
        if endpoint is FRONT:
            assert_serving(house)  # The node would not parse the handshake of a client that has left.
        with contextlib.suppress(OSError):  # it may have gone by now
            connection.shutdown(socket.SHUT_WR)
        assert is_closed(connection)


@MANY
@given(parts=damaged(exchanges))
def test_damaged_sasl_exchanges_are_disconnected(guarded: Guarded, parts: list[bytes]) -> None:
    node, house = guarded
    before = resident_bytes(node)
    send(house, CLEAR, parts)
    assert resident_bytes(node) - before < 8 * MEGABYTE
    assert_serving(house)


@MANY
@given(parts=damaged(lambda: [[client_hello(), b"\x14\x03\x03\x00\x01\x01", b"\x17\x03\x03\x40\x00" + bytes(100)]]))
def test_damaged_tls_handshakes_are_disconnected(guarded: Guarded, parts: list[bytes]) -> None:
    node, house = guarded
    before = resident_bytes(node)
    send(house, FRONT, parts)
    assert resident_bytes(node) - before < 8 * MEGABYTE
    assert_serving(house)


def test_unauthenticated_clients_are_limited_to_small_frames(guarded: Guarded) -> None:
    """CVE-2022-34917: the node neither awaits nor allocates the size that an unauthenticated client announces."""
    node, house = guarded
    before = resident_bytes(node)
    for size in (-1, PRE_AUTHENTICATION_BYTES + 1, 100 * MEGABYTE, 2**31 - 1):
        with connect(house, CLEAR) as connection:
            connection.sendall(struct.pack(">i", size) + b"x" * 100)
            assert is_closed(connection), size
    with contextlib.ExitStack() as stack:
        for _ in range(200):
            connection = stack.enter_context(connect(house, CLEAR))
            connection.sendall(struct.pack(">i", PRE_AUTHENTICATION_BYTES) + b"x")
        assert_serving(house)
        assert resident_bytes(node) - before < 20 * MEGABYTE


def test_stalled_handshakes_cost_little(guarded: Guarded) -> None:
    node, house = guarded
    assert_serving(house)
    before = resident_bytes(node)
    half = client_hello()[:-20]
    with contextlib.ExitStack() as stack:
        for _ in range(300):
            for endpoint in ENDPOINTS[:3]:
                stack.enter_context(connect(house, endpoint)).sendall(half if endpoint.is_encrypted else b"\0\0")
        assert_serving(house)
        assert (resident_bytes(node) - before) / 900 < 64 * 1024
    assert_serving(house)
