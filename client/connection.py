"""A blocking connection to one node. Counterpart: NetworkClient, for one node.

The connection negotiates API versions when it opens, and receives responses in request order. It logs in again before
its SASL session expires (KIP-368), and records how long the node throttles it (KIP-219).

Every operation has a deadline, and raises TimeoutError when the deadline passes. If `has_fixed_deadlines` is set to
False, a deadline is extended for as long as data is being transferred. After any error the connection is unusable,
because responses can no longer be matched to requests.
"""

from __future__ import annotations

import math
import random
import select
import socket
import ssl
import time
from collections import deque
from collections.abc import Callable, Iterable
from typing import Final, NamedTuple

from client.addresses import Address
from client.batching import Exchange
from client.deadline import Deadline
from common.tcp import open_connection
from common.tcp_info import read_tcp_info
from credentials.errors import AuthenticationError, CertificateError, HandshakeError
from credentials.outgoing import Outgoing, SaslClient
from protocol.apis import API_VERSIONS, NODE_SOFTWARE, PRIVATE_CALL
from protocol.errors import DecodeError
from protocol.exchange import (
    BEFORE_AGREEMENT,
    NEWEST_API_VERSIONS,
    OLDEST_API_VERSIONS,
    agreed_version,
    agreement,
    api_key,
    decode_response,
    first_request,
    frame_request,
    ranges_of,
    wants_oldest,
)
from protocol.extensions.tags import Tag, set_tag
from protocol.messages.api_versions import ApiVersionsResponse
from protocol.schema import Message, UnsupportedVersionError

ANSWER_BYTES_MAX: Final = 1 << 28
PIECE_BYTES: Final = 1 << 20
SESSION_USED: Final = (0.85, 0.95)
"""The range in which a SASL session is renewed. Both ends are fractions of the session's lifetime.

Each connection picks a random point in the range, so that the connections do not all renew at once.
"""
REAUTHENTICATION_GAP_S: Final = 1.0
"""The minimum time between two re-authentications of a connection.

A broker refuses a re-authentication that comes sooner.
"""
IDLE_S: Final = 1.0
SMALL_BYTES: Final = 32 << 10
"""How many bytes of requests can be sent without blocking, even if the node reads nothing.

That much fits into the socket buffers.
"""
PROGRESS_CHECK_S: Final = 0.25

_CLOSED: Final = "it closed the connection without a response"
_WANTS_TLS: Final = "it requires TLS: set security.protocol=SSL or SASL_SSL in the file of --command-config"
_OTHERS: Final = {
    b"HTTP": "it speaks HTTP: this is not a port for Kafka clients",
    b"\x15\x03\x01\x00": _WANTS_TLS,
    b"\x15\x03\x03\x00": _WANTS_TLS,
}


class InFlightRequest(NamedTuple):
    key: int
    version: int
    correlation_id: int


class Connection:
    def __init__(
        self,
        address: Address,
        client_id: str,
        clock: Callable[[], float],
        until: float,
        security: Outgoing,
        current_security: Callable[[], Outgoing] | None = None,
        connected: socket.socket | None = None,
        login_until: float | None = None,
        claimed_name: str = "",
    ) -> None:
        """Connects to a node, negotiates API versions, and logs in. These steps must finish by the deadline `until`.

        A login takes several round trips. If `login_until` is given, each completed step extends the deadline, but
        never beyond `login_until`.

        `connected` is an open socket to use instead of connecting. If the credentials can change, pass
        `current_security`. It is called before each re-authentication, and returns the current credentials.
        """
        self._current_security = current_security or (lambda: security)
        self._session_due_s = math.inf
        self._reauthenticated_s = -math.inf
        self._received_s = clock()
        self._throttle_s = 0.0
        self.address = address
        self._client_id = client_id
        self._claimed_name = claimed_name
        self._clock = clock
        self._last_correlation_id = 0
        self._ranges = BEFORE_AGREEMENT
        self._is_authenticated = False
        """Whether the node has accepted this client.

        True once a login has succeeded, or once the node has served a request without a login.
        """
        self.has_fixed_deadlines = True
        """Whether deadlines stay fixed even while data is being transferred.

        The connection's owner may set this to False after the login.
        """
        self.transfer_s = 0.0
        """The total seconds by which this connection's deadlines were extended because data was being transferred."""
        self._acked_bytes: int | None = None
        """While a large request is being sent, the number of bytes that the node has acknowledged over TCP.

        Otherwise None.
        """
        self.peer_certificate: bytes | None = None
        deadline = Deadline(clock, until, is_fixed=False, latest_s=until if login_until is None else login_until)
        self._socket = connected or open_connection(self.address, lambda: self._left(until))
        try:
            deadline.on_progress()
            context = security.tls()
            if context is not None:
                self._secure(context, deadline.until_s)
                deadline.on_progress()
            self.versions = self._first_response(deadline)
            self._ranges = ranges_of(self.versions)
            client = security.sasl(address.host)
            if client is not None:
                self._is_authenticated = True
                self._authenticate(client, deadline)
            if claimed_name:
                self._claim_name(deadline)
        except BaseException:
            self.close()
            raise
        self.transfer_s = deadline.until_s - until

    def ask(self, request: Message, until: float, newest: int | None = None, oldest: int = 0) -> Message:
        """Sends a request and returns the response.

        It uses the newest API version from `oldest` to `newest` that both sides support.

        Raises UnsupportedVersionError if there is no such version, and OSError if no response arrives.
        """
        version = self._choose_version(request, newest, oldest)
        self._renew_session(until)
        try:
            response = self._ask(request, version, until)
        except ConnectionError as error:
            if str(error) != _CLOSED or self._is_authenticated:
                raise
            protocol = "SASL_SSL" if isinstance(self._socket, ssl.SSLSocket) else "SASL_PLAINTEXT"
            wants = f"requires a login (security.protocol={protocol})"
            raise ConnectionError(f"{_CLOSED}: it probably {wants}") from None
        self._is_authenticated = True
        return response

    def ask_all(self, exchanges: Iterable[Exchange], deadline: Deadline) -> None:
        """Sends the requests pipelined, and stores each response or error in its `Exchange`.

        Each response extends the `deadline`, unless the deadline is fixed. If the connection fails, OSError is raised,
        and the remaining exchanges get no outcome.
        """
        self._renew_session(deadline.until_s)
        in_flight: deque[tuple[Exchange, InFlightRequest, int]] = deque()
        in_flight_bytes = 0

        def receive_next() -> None:
            nonlocal in_flight_bytes
            exchange, sent, size = in_flight.popleft()
            in_flight_bytes -= size
            exchange.outcome = self.receive(sent, deadline.until_s + self.throttled_s())
            deadline.on_progress()

        for each in exchanges:
            try:
                sent, frame = self._encode(each.request, self._choose_version(each.request, each.newest, each.oldest))
            except UnsupportedVersionError as error:
                each.outcome = error
                continue
            # A node stops reading while its responses are unread, so a blocked write would never end.
            while in_flight and in_flight_bytes + len(frame) > SMALL_BYTES:
                receive_next()
            each.is_sent = True
            self._write(frame, deadline.until_s)
            deadline.on_progress()
            in_flight.append((each, sent, len(frame)))
            in_flight_bytes += len(frame)
        while in_flight:
            receive_next()

    def _choose_version(self, request: Message, newest: int | None, oldest: int) -> int:
        version = agreed_version(api_key(request), self._ranges, newest)
        if version < oldest:
            raise UnsupportedVersionError(f"the peer knows version {version} of {request.SPEC.name} only")
        return version

    def knows(self, key: int) -> bool:
        return key in self._ranges

    def newest_version(self, key: int) -> int:
        """Returns the newest version of the API `key` that the node supports, or -1 if it supports none."""
        return self._ranges.get(key, (-1, -1))[1]

    def throttled_s(self) -> float:
        """Returns the seconds for which the node still throttles this connection, because the client has exceeded a
        quota.
        """
        return max(self._received_s + self._throttle_s - self._clock(), 0.0) if self._throttle_s else 0.0

    def is_ready(self) -> bool:
        """Whether a small request can be sent at once: the connection is open, not throttled, and not due for
        re-authentication."""
        return self._clock() + IDLE_S < self._session_due_s and not (self.throttled_s() or self.was_closed_while_idle())

    def was_closed_while_idle(self) -> bool:
        """Whether the node has closed the connection while it was idle. The result is always False within `IDLE_S` of
        the last response. Call this only when no request is in flight.
        """
        if self._clock() - self._received_s < IDLE_S:
            return False
        poll = select.poll()
        poll.register(self._socket, select.POLLIN)
        return bool(poll.poll(0))

    def close(self) -> None:
        self._socket.close()

    def _secure(self, context: ssl.SSLContext, until: float) -> None:
        from credentials.handshakes import describe_handshake_error

        self._socket.settimeout(self._left(until))
        try:
            self._socket = context.wrap_socket(self._socket, server_hostname=self.address.host)
            self.peer_certificate = self._socket.getpeercert(binary_form=True)
        except TimeoutError:
            raise TimeoutError("the TLS handshake timed out") from None
        except ssl.SSLCertVerificationError as error:
            raise CertificateError(describe_handshake_error(error, is_server=False)) from None
        except ssl.SSLError as error:
            raise HandshakeError(describe_handshake_error(error, is_server=False)) from None

    def _authenticate(self, client: SaslClient, deadline: Deadline) -> None:
        from credentials.login import login

        self._session_due_s, began_s = math.inf, self._clock()
        steps = login(client)
        request = next(steps)
        while True:
            response = self.ask(request, deadline.until_s)
            deadline.on_progress()
            try:
                request = steps.send(response)
            except StopIteration as end:
                self._session_due_s = began_s + end.value * random.uniform(*SESSION_USED)
                return

    def _renew_session(self, until: float) -> None:
        """Authenticates again if the SASL session will expire soon. Raises OSError."""
        if self._clock() < self._session_due_s:
            return
        time.sleep(max(self._reauthenticated_s + REAUTHENTICATION_GAP_S - self._clock(), 0.0))
        try:
            client = self._current_security().sasl(self.address.host)
            assert client is not None
            self._authenticate(client, Deadline(self._clock, until, is_fixed=True))
        except AuthenticationError as error:
            # A session cannot change its mechanism or its user. A new connection can, or else reports the refusal.
            raise ConnectionError(f"the re-authentication has failed: {error}") from None
        self._reauthenticated_s = self._clock()

    def _first_response(self, deadline: Deadline) -> ApiVersionsResponse:
        try:
            return self._negotiate_versions(deadline)
        except ssl.SSLError as error:
            # A server's rejection of our certificate only shows here.
            from credentials.handshakes import describe_handshake_error

            raise HandshakeError(describe_handshake_error(error, is_server=False)) from None
        except ConnectionError as error:
            if str(error) != _CLOSED or isinstance(self._socket, ssl.SSLSocket):
                raise
            wants = "requires TLS (security.protocol=SSL or SASL_SSL)"
            raise ConnectionError(f"{_CLOSED}: it probably {wants}") from None

    def _negotiate_versions(self, deadline: Deadline) -> ApiVersionsResponse:
        response = self._ask(first_request(), NEWEST_API_VERSIONS, deadline.until_s)
        deadline.on_progress()
        if wants_oldest(response):
            response = self._ask(first_request(), OLDEST_API_VERSIONS, deadline.until_s)
            deadline.on_progress()
        return agreement(response)

    def _claim_name(self, deadline: Deadline) -> None:
        """Tells a Barnabas node who runs this client under `sudo`. Other servers have no use for a person's name."""
        if self.newest_version(API_VERSIONS) < NEWEST_API_VERSIONS or not self._offers_private_api(deadline):
            return
        request = first_request()
        set_tag(request, Tag.CLAIMED_NAME, self._claimed_name.encode(errors="replace"))
        self._ask(request, NEWEST_API_VERSIONS, deadline.until_s)
        deadline.on_progress()

    def _offers_private_api(self, deadline: Deadline) -> bool:
        """Only Barnabas has that API. A broker offers it to certain client ids, and a controller to other nodes."""
        from protocol.extensions.private_api import ADMIN_CALLS_CLIENT_ID  # only needed under sudo

        request = first_request()
        request.client_software_name = NODE_SOFTWARE
        sent, frame = self._encode(request, NEWEST_API_VERSIONS, ADMIN_CALLS_CLIENT_ID)
        self._write(frame, deadline.until_s)
        response = self.receive(sent, deadline.until_s)
        deadline.on_progress()
        assert isinstance(response, ApiVersionsResponse)
        return PRIVATE_CALL in ranges_of(response)

    def send(self, request: Message, until: float, newest: int | None = None) -> InFlightRequest:
        """Sends a request. Call `receive` before sending another.

        Raises OSError and UnsupportedVersionError.
        """
        self._renew_session(until)
        return self._send(request, agreed_version(api_key(request), self._ranges, newest), until)

    def receive(self, sent: InFlightRequest, until: float) -> Message:
        """Returns the response to the oldest request in flight. Raises OSError."""
        try:
            response = decode_response(*sent, self._frame(until))
        except DecodeError as error:
            raise ConnectionError(f"its response cannot be parsed: {error}") from error
        self._received_s, self._throttle_s = self._clock(), getattr(response, "throttle_time_ms", 0) / 1000
        return response

    def fileno(self) -> int:
        """Returns the socket's file descriptor, which becomes readable when a response arrives."""
        return self._socket.fileno()

    def _ask(self, request: Message, version: int, until: float) -> Message:
        before_s = self.transfer_s
        sent = self._send(request, version, until)
        return self.receive(sent, until + self.transfer_s - before_s)

    def _send(self, request: Message, version: int, until: float) -> InFlightRequest:
        sent, frame = self._encode(request, version)
        self._write(frame, until)
        return sent

    def _encode(self, request: Message, version: int, client_id: str = "") -> tuple[InFlightRequest, bytes]:
        self._last_correlation_id += 1
        sent = InFlightRequest(api_key(request), version, self._last_correlation_id)
        return sent, b"".join(frame_request(request, version, sent.correlation_id, client_id or self._client_id))

    def _write(self, frame: bytes, until: float) -> None:
        deadline, rest = Deadline(self._clock, until, is_fixed=self.has_fixed_deadlines), memoryview(frame)
        self._acked_bytes = self._read_acked_bytes() if len(frame) > SMALL_BYTES else None
        while rest := rest[self._transfer(self._socket.send, rest[:PIECE_BYTES], deadline) :]:
            deadline.on_progress()
        self.transfer_s += deadline.until_s - until

    def _frame(self, until: float) -> bytes:
        deadline = Deadline(self._clock, until, is_fixed=self.has_fixed_deadlines)
        head = self._read_exactly(4, deadline)
        self._acked_bytes = None
        size = int.from_bytes(head, "big", signed=True)
        if not 0 <= size <= ANSWER_BYTES_MAX:
            raise ConnectionError(_OTHERS.get(head, f"its response is not a Kafka response: it begins with {head!r}"))
        frame = self._read_exactly(size, deadline)
        self.transfer_s += deadline.until_s - until
        return frame

    def _read_exactly(self, size: int, deadline: Deadline) -> bytes:
        pieces: list[bytes] = []
        while size:
            piece = self._transfer(self._socket.recv, min(size, PIECE_BYTES), deadline)
            if not piece:
                raise ConnectionError(_CLOSED)
            pieces.append(piece)
            if size := size - len(piece):
                deadline.on_progress()
        return b"".join(pieces)

    def _transfer[A, T](self, operation: Callable[[A], T], argument: A, deadline: Deadline) -> T:
        """Calls `operation(argument)`, a socket send or receive, with the time left until `deadline` as its timeout.

        A large request on a slow network can take longer than the deadline allows, and should not fail while it makes
        progress. `send` cannot show that progress, because it returns once the data is in the kernel's buffer, which
        holds megabytes. So this method asks the kernel how many bytes the node has acknowledged. It extends the
        deadline whenever that number grows.
        """
        while self._acked_bytes is not None:
            self._socket.settimeout(min(self._left(deadline.until_s), PROGRESS_CHECK_S))
            try:
                return operation(argument)
            except TimeoutError:
                before, self._acked_bytes = self._acked_bytes, self._read_acked_bytes()
                if self._acked_bytes != before:
                    deadline.on_progress()
        self._socket.settimeout(self._left(deadline.until_s))
        return operation(argument)

    def _read_acked_bytes(self) -> int | None:
        info = read_tcp_info(self._socket)
        return None if info is None else info.acked_bytes

    def _left(self, until: float) -> float:
        left = until - self._clock()
        if left <= 0:
            raise TimeoutError("no answer in time")
        return left
