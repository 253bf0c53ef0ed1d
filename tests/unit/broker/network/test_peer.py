"""Requests from one node to another: versions, order, limits, and cleanup after a broken connection."""

from __future__ import annotations

import asyncio
import ssl
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager

import pytest

from broker.environment.environment import SystemClock, SystemRandom
from broker.network.peer import SCRATCH_BYTES, Peer, PeerSettings, TooManyPendingRequestsError
from broker.network.server.receiver import Receiver
from broker.network.sockets import bind
from broker.security.listener_security import ListenerSecurity
from credentials.outgoing import OPEN, Outgoing
from protocol.apis import API_VERSIONS, request_class, request_header_version, response_header_version
from protocol.errors import ErrorCode
from protocol.messages.api_versions import ApiVersionsResponse
from protocol.messages.header import RequestHeader, ResponseHeader
from protocol.messages.heartbeat import HeartbeatRequest, HeartbeatResponse
from protocol.messages.vote import VoteRequest
from protocol.schema import Message, UnsupportedVersionError, decode, decode_prefix, encode
from tests.support.certificates import Authority
from tests.support.raft_network import frame, read_frame
from tests.support.waiting import NEVER_S, until

SETTINGS = PeerSettings("tester", OPEN, request_timeout_s=NEVER_S, backoff_s=0.001, backoff_max_s=0.002)

HEARTBEAT = 12


class Server:
    """Supports ApiVersions up to `api_versions_max`, and Heartbeat in `heartbeats`. A heartbeat is answered with the
    result of `answer`: a response, raw bytes, or None for no response."""

    def __init__(self) -> None:
        self.port = 0
        self.api_versions_max = 4
        self.heartbeats = (0, 3)
        self.connections = 0
        self.seen: list[tuple[int, HeartbeatRequest]] = []
        self.answer: Callable[[HeartbeatRequest], Message | bytes | None] = lambda request: HeartbeatResponse(
            throttle_time_ms=request.generation_id
        )
        self.is_hanging_up = False
        self.greeting = b""
        """The bytes that it sends before any request, as other protocols do."""
        self._writers: set[asyncio.StreamWriter] = set()

    @asynccontextmanager
    async def running(self, tls: ssl.SSLContext | None = None) -> AsyncIterator[Server]:
        bound = bind("127.0.0.1", self.port)
        self.port = bound.getsockname()[1]
        server = await asyncio.start_server(self._serve, sock=bound, ssl=tls)
        try:
            yield self
        finally:
            server.close()
            self.hang_up()

    def hang_up(self) -> None:
        for writer in self._writers:
            writer.close()

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self.connections += 1
        self._writers.add(writer)
        writer.write(self.greeting)
        try:
            while not self.is_hanging_up:
                answer = self._answered(await read_frame(reader))
                if answer is not None:
                    writer.write(answer)
        except asyncio.IncompleteReadError, ConnectionError:
            pass
        finally:
            writer.close()

    def _answered(self, request: bytes) -> bytes | None:
        key, version = (int.from_bytes(request[i : i + 2], "big") for i in (0, 2))
        header, position = decode_prefix(RequestHeader, request_header_version(key, version), request, 0)
        answer: Message | bytes | None
        if key == API_VERSIONS:
            answer = self._api_versions()
            if version > self.api_versions_max:
                answer.error_code, version = ErrorCode.UNSUPPORTED_VERSION, 0
        else:
            message = decode(request_class(key), version, request, position)
            assert isinstance(message, HeartbeatRequest) and header.client_id == "tester"
            self.seen.append((version, message))
            answer = self.answer(message)
        if not isinstance(answer, Message):
            return answer
        head = ResponseHeader(correlation_id=header.correlation_id)
        return frame(encode(head, response_header_version(key, version)), encode(answer, version))

    def _api_versions(self) -> ApiVersionsResponse:
        make = ApiVersionsResponse.ApiVersion
        low, high = self.heartbeats
        return ApiVersionsResponse(
            api_keys=[
                make(api_key=API_VERSIONS, min_version=0, max_version=self.api_versions_max),
                make(api_key=HEARTBEAT, min_version=low, max_version=high),
            ]
        )


@pytest.fixture
async def server() -> AsyncIterator[Server]:
    async with Server().running() as running:
        yield running


@asynccontextmanager
async def peer_of(server: Server, settings: PeerSettings = SETTINGS) -> AsyncIterator[Peer]:
    peer = Peer("127.0.0.1", server.port, settings, SystemClock(), SystemRandom())
    try:
        yield peer
    finally:
        peer.close()


def heartbeat(number: int = 1) -> HeartbeatRequest:
    return HeartbeatRequest(group_id="g", generation_id=number, member_id="m")


async def ask(peer: Peer, number: int = 1) -> int:
    response = await peer.send(heartbeat(number))
    assert isinstance(response, HeartbeatResponse)
    return response.throttle_time_ms


async def test_the_newest_version_that_both_know(server: Server) -> None:
    async with peer_of(server) as peer:
        assert not peer.is_connected
        assert [await ask(peer, number) for number in (1, 2)] == [1, 2]
        assert peer.is_connected and server.connections == 1
        assert await peer.send(heartbeat(), version=2) == HeartbeatResponse(throttle_time_ms=1)
    assert [version for version, _ in server.seen] == [3, 3, 2]


async def test_a_peer_with_older_api_versions_is_asked_in_version_0(server: Server) -> None:
    server.api_versions_max = 2
    async with peer_of(server) as peer:
        assert await ask(peer) == 1


async def test_a_request_that_the_peer_does_not_support_is_not_sent(server: Server) -> None:
    async with peer_of(server) as peer:
        with pytest.raises(UnsupportedVersionError, match="Vote"):
            await peer.send(VoteRequest())
        assert await ask(peer) == 1, "nothing is wrong with the connection"
    server.heartbeats = (5, 6)
    async with peer_of(server) as peer:
        with pytest.raises(UnsupportedVersionError, match="Heartbeat"):
            await ask(peer)


async def test_requests_overlap_up_to_the_limit_and_are_answered_in_order(server: Server) -> None:
    server.answer = lambda request: None
    async with peer_of(server, SETTINGS._replace(in_flight_max=3, waiting_max=5)) as peer:
        asked = [asyncio.ensure_future(ask(peer, number)) for number in range(5)]
        await until(lambda: len(server.seen) == 3)
        with pytest.raises(TooManyPendingRequestsError):
            await ask(peer)
        server.answer = lambda request: HeartbeatResponse()
        assert len(server.seen) == 3, "the others wait for their turn"
        server.hang_up()
        outcomes = await asyncio.gather(*asked, return_exceptions=True)
        assert [isinstance(each, ConnectionError) for each in outcomes] == [True, True, True, False, False]
    assert server.connections == 2


async def test_a_lost_connection_fails_its_requests_and_reconnects(server: Server) -> None:
    async with peer_of(server) as peer:
        server.answer = lambda request: None
        asked = asyncio.ensure_future(ask(peer))
        await until(lambda: bool(server.seen))
        server.hang_up()
        with pytest.raises(ConnectionError):
            await asked
        server.answer = lambda request: HeartbeatResponse(throttle_time_ms=7)
        assert await ask(peer) == 7
    assert server.connections == 2


async def test_an_answer_that_takes_too_long_costs_the_connection(server: Server) -> None:
    async with peer_of(server) as peer:
        assert await ask(peer) == 1
        server.answer = lambda request: None
        with pytest.raises(TimeoutError):
            await peer.send(heartbeat(), timeout_s=0.01)
        assert not peer.is_connected
        server.answer = lambda request: HeartbeatResponse(throttle_time_ms=2)
        assert await ask(peer) == 2


async def test_the_request_with_the_shorter_timeout_fails_first(server: Server) -> None:
    async with peer_of(server, SETTINGS._replace(in_flight_max=2)) as peer:
        assert await ask(peer) == 1
        server.answer = lambda request: None
        patient = asyncio.ensure_future(peer.send(heartbeat(), timeout_s=NEVER_S))
        await until(lambda: len(server.seen) == 2)
        with pytest.raises(TimeoutError):
            await peer.send(heartbeat(), timeout_s=0.01)
        with pytest.raises(ConnectionError):
            await patient


async def test_a_timeout_in_the_queue_does_not_close_the_connection(server: Server) -> None:
    server.answer = lambda request: None
    async with peer_of(server) as peer:
        first = asyncio.ensure_future(ask(peer))
        await until(lambda: bool(server.seen))
        with pytest.raises(TimeoutError):
            await peer.send(heartbeat(), timeout_s=0.01)
        assert peer.is_connected and not first.done()
        first.cancel()


@pytest.mark.parametrize(
    "junk",
    [frame(b"\x00\x00\x00\x63\x00\x00"), frame(b""), frame(b"\x00\x00\x00\x02\x00"), b"\xff\xff\xff\xff"],
    ids=["another correlation id", "no header", "cut short", "a negative size"],
)
async def test_an_invalid_response_closes_the_connection(server: Server, junk: bytes) -> None:
    server.answer = lambda request: junk
    async with peer_of(server) as peer:
        with pytest.raises(ConnectionError):
            await ask(peer)
        assert not peer.is_connected


async def test_more_responses_than_requests_close_the_connection(server: Server) -> None:
    server.heartbeats = (0, 0)
    answer = frame((2).to_bytes(4, "big"), encode(HeartbeatResponse(), 0))
    server.answer = lambda request: answer + answer
    async with peer_of(server) as peer:
        assert await peer.send(heartbeat()) == HeartbeatResponse()
        await until(lambda: not peer.is_connected)


async def test_a_failed_connect_fails_all_waiting_requests_and_is_retried_later() -> None:
    server = Server()
    async with server.running():
        pass
    async with peer_of(server, SETTINGS._replace(in_flight_max=2)) as peer:
        outcomes = await asyncio.gather(ask(peer), ask(peer), return_exceptions=True)
        assert all(isinstance(each, ConnectionRefusedError) for each in outcomes)
        async with server.running():
            assert await ask(peer) == 1


async def test_a_peer_that_hangs_up_causes_no_busy_loop(server: Server) -> None:
    server.is_hanging_up = True
    settings = SETTINGS._replace(backoff_s=60.0, backoff_max_s=60.0)
    async with peer_of(server, settings) as peer:
        with pytest.raises(ConnectionError):
            await ask(peer)
        with pytest.raises(TimeoutError):
            await peer.send(heartbeat(), timeout_s=0.05)
    assert server.connections == 1


async def test_closing_fails_waiting_requests(server: Server) -> None:
    server.answer = lambda request: None
    async with peer_of(server) as peer:
        asked = [asyncio.ensure_future(ask(peer)) for _ in range(2)]
        await until(lambda: bool(server.seen))
        peer.close()
        outcomes = await asyncio.gather(*asked, return_exceptions=True)
        assert all(isinstance(each, ConnectionError) for each in outcomes)
        with pytest.raises(ConnectionError):
            await ask(peer)


AUTHORITY = Authority()


async def test_a_peer_is_asked_over_tls() -> None:
    tls = ListenerSecurity("SSL", {**AUTHORITY.identity(), **AUTHORITY.trust, "ssl.client.auth": "required"}).tls()
    security = Outgoing("SSL", {**AUTHORITY.trust, **AUTHORITY.identity("us")})
    async with Server().running(tls) as server, peer_of(server, SETTINGS._replace(security=security)) as peer:
        for number in range(3):
            answer = await peer.send(heartbeat(number))
            assert isinstance(answer, HeartbeatResponse) and answer.throttle_time_ms == number
        assert server.connections == 1


@pytest.mark.parametrize(
    ("names", "trust", "protocol", "cause"),
    [
        (("elsewhere",), AUTHORITY.trust, "SSL", "not valid for '127.0.0.1'"),
        ((), Authority().trust, "SSL", "ssl.truststore lacks its issuer"),
        ((), AUTHORITY.trust, "PLAINTEXT", "it does not speak TLS"),
    ],
)
async def test_why_a_peer_cannot_be_asked_over_tls(
    names: tuple[str, ...], trust: dict[str, str], protocol: str, cause: str
) -> None:
    tls = ListenerSecurity(protocol, AUTHORITY.identity(*names)).tls()
    async with Server().running(tls) as server:
        if tls is None:
            server.greeting = b"\x00\x00\x00\x04what"
        async with peer_of(server, SETTINGS._replace(security=Outgoing("SSL", trust))) as peer:
            with pytest.raises(ConnectionError, match=cause):
                await peer.send(heartbeat())


async def test_host_name_verification_can_be_disabled() -> None:
    tls = ListenerSecurity("SSL", AUTHORITY.identity("elsewhere")).tls()
    security = Outgoing("SSL", {**AUTHORITY.trust, "ssl.endpoint.identification.algorithm": ""})
    async with Server().running(tls) as server, peer_of(server, SETTINGS._replace(security=security)) as peer:
        assert isinstance(await peer.send(heartbeat()), HeartbeatResponse)


async def test_a_followers_large_responses_are_not_grown_in_steps(server, monkeypatch):
    size, allocated = 10 << 20, set()  # The default of replica.fetch.response.max.bytes.
    unknown_tag = b"\x01\x63\x80\x80\x80\x05" + bytes(size)
    server.heartbeats = (4, 4)
    # The generation of each heartbeat is its correlation id.
    server.answer = lambda request: frame(request.generation_id.to_bytes(4) + b"\0", bytes(6) + unknown_tag)
    received = Receiver.received

    def record_allocation(receiver, count):
        allocated.add(receiver.allocated_bytes)
        return received(receiver, count)

    monkeypatch.setattr(Receiver, "received", record_allocation)
    async with peer_of(server) as peer:
        await ask(peer, 2)
        assert any(SCRATCH_BYTES < each < size for each in allocated), "the first one grows only as its bytes arrive"
        allocated.clear()
        await ask(peer, 3)
    assert min(each for each in allocated if each > SCRATCH_BYTES) > size
