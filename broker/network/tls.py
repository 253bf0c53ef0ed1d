"""The TLS layer between a socket and a Kafka connection. It acts as an asyncio protocol towards the socket, and as a
transport towards the connection.

The *owner* is the Kafka connection above this layer: a server's `Connection` or a peer connection. The owner is
notified as soon as the socket connects, so that all connection limits apply during the handshake too. Anything that the
owner writes before the handshake is complete is buffered.

After the handshake, the layer decrypts all available TLS records directly into the owner's buffer. All connections
share one buffer for the ciphertext, so idle and half-open connections use little memory.

The layer holds little input itself. One read from the socket is at most the size of the owner's buffer plus one TLS
record. The owner may pause reading before it has taken all of that input. The layer then holds the rest, and reports
its size to the owner. The socket is not read again until the owner has taken the rest.

When the peer closes the connection, the owner first receives all remaining input, and is then notified of the close. A
paused owner is notified only after it resumes reading. A connection without TLS behaves the same way.

A handshake costs a millisecond of CPU time, so a server queues handshakes (`schedule`). Counterpart: SslTransportLayer.
"""

from __future__ import annotations

import asyncio
import ssl
from collections.abc import Callable, Iterable
from contextlib import suppress
from enum import Enum
from typing import Any, Final, Protocol, cast

from broker.network.sockets import has_peer_closed
from broker.network.unread_input import take_over_input
from credentials.errors import AuthenticationError
from credentials.handshakes import describe_handshake_error
from protocol.wire import Buffer

RECORD_BYTES_MAX: Final = 17 * 1024
"""The maximum size of a TLS record: 16 KiB of data plus overhead. A record can be decrypted only as a whole."""
PIECE_BYTES: Final = 64 * 1024
"""The maximum number of bytes that one call to OpenSSL encrypts or decrypts. OpenSSL keeps buffers of this size per
connection, and is fastest when they fit in the CPU cache."""
GATHERED_BYTES_MAX: Final = 16 * 1024
"""Small pieces of output are combined up to this size before encryption. Otherwise each piece would become a TLS record
of its own."""

_RECEIVED: Final = memoryview(bytearray(256 * 1024))
"""The buffer for received ciphertext, which all connections share. Its content is valid only until the end of the
current socket callback."""
_ONE_RECORD: Final = _RECEIVED[:RECORD_BYTES_MAX]
_NOTHING: Final = memoryview(b"")
_HANDSHAKE: Final = 0x16
_ALERT: Final = 0x15


class _Input(Enum):
    OPEN = "more bytes may arrive"
    ENDED = "the peer has closed, and the owner does not know yet"
    DONE = "the owner knows"


_OPEN: Final = _Input.OPEN


class TlsOwner(Protocol):
    """An asyncio.BufferedProtocol that is notified when the handshake completes."""

    def connection_made(self, transport: asyncio.BaseTransport) -> None: ...
    def secured(self) -> None: ...
    def get_buffer(self, sizehint: int) -> memoryview: ...
    def buffer_updated(self, nbytes: int) -> None: ...
    def on_tls_input(self, held_bytes: int) -> None: ...
    def eof_received(self) -> bool: ...
    def pause_writing(self) -> None: ...
    def resume_writing(self) -> None: ...
    def connection_lost(self, exc: Exception | None) -> None: ...


Schedule = Callable[[Callable[[], None], bool], None]
"""A function `schedule(step, has_begun)` that runs one step of a TLS handshake, now or later.

`has_begun` is True if this node has already sent a message in the handshake. A server gives such steps priority.
"""


def _at_once(step: Callable[[], None], has_begun: bool) -> None:
    step()


class TlsTransport(asyncio.BufferedProtocol):
    __slots__ = (
        "_context",
        "_decrypt",
        "_early",
        "_encrypt",
        "_encrypted_bytes",
        "_failure",
        "_has_begun",
        "_has_bytes",
        "_has_session",
        "_held_bytes",
        "_incoming",
        "_input",
        "_is_closed",
        "_is_paused",
        "_is_secured",
        "_is_server",
        "_is_socket_paused",
        "_last_read_bytes",
        "_lost_socket",
        "_outgoing",
        "_owner",
        "_raw",
        "_schedule",
        "_tls",
    )

    def __init__(
        self,
        owner: TlsOwner,
        context: ssl.SSLContext,
        *,
        server_name: str | None = None,
        schedule: Schedule = _at_once,
    ) -> None:
        """Wraps the connection `owner` in TLS. Pass `server_name` on the client side only."""
        self._owner = owner
        self._context = context
        self._schedule = schedule
        self._is_server = server_name is None
        self._incoming, self._outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
        self._has_session = False
        if server_name is not None:
            self._create_session(server_name)
        self._raw: asyncio.Transport | None = None
        self._lost_socket: object = None
        """The socket of a connection that has just been lost. None at all other times.

        This TLS layer reports the loss by calling `connection_lost` on the Kafka connection above it. That method may
        ask for the socket with `get_extra_info`, as it can without TLS. This field holds the socket during the call.
        """
        self._is_secured = False
        self._is_paused = False
        """Whether the Kafka connection above this TLS layer has paused reading."""
        self._is_socket_paused = False
        self._is_closed = False
        """Whether the Kafka connection above this TLS layer has closed the transport."""
        self._input = _OPEN
        self._last_read_bytes = 0
        self._held_bytes = 0
        """The number of received bytes that have not been passed yet to the Kafka connection above this TLS layer."""
        self._encrypted_bytes = 0
        """The part of `_held_bytes` that is still encrypted. These bytes are either in `_incoming`, or inside OpenSSL
        as an incomplete TLS record.
        """
        self._has_bytes = False
        self._has_begun = False
        self._early: list[bytes] = []
        self._failure: ConnectionError | None = None

    # From the socket's transport.

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._raw = cast(asyncio.Transport, transport)
        self._owner.connection_made(cast(asyncio.BaseTransport, self))
        if not self._is_server:
            self._step_handshake()

    def get_buffer(self, sizehint: int) -> memoryview:
        # Most reads are small, and need not ask the owner.
        if self._last_read_bytes < RECORD_BYTES_MAX:
            return _ONE_RECORD
        return _RECEIVED[: len(self._owner.get_buffer(-1)) + RECORD_BYTES_MAX]

    def buffer_updated(self, nbytes: int) -> None:
        if self._is_secured:
            self._last_read_bytes = nbytes
            self._deliver(_RECEIVED[:nbytes])
            return
        if not self._has_bytes:
            self._has_bytes = True
            if _RECEIVED[0] not in (_HANDSHAKE, _ALERT):
                self._fail("it sent plaintext to a TLS listener" if self._is_server else "it does not speak TLS")
                return
        self._incoming.write(_RECEIVED[:nbytes])
        self._report_input(self._incoming.pending)
        if self._held_bytes >= RECORD_BYTES_MAX:
            self._pause_socket()  # Until the step has run. With less input, a disconnect is worth noticing.
        self._schedule(self._step_handshake, self._has_begun)

    def eof_received(self) -> bool:
        if self._has_begun:
            # The last input may contain an alert with the reason, and its step may still be queued.
            self._step_handshake()
        if not self._is_secured and self._has_bytes and self._failure is None and not self._awaits_first_step:
            # Some clients disconnect without an alert when they do not trust the certificate.
            self._failure = AuthenticationError("it disconnected during the TLS handshake")
        if not self._is_secured:
            return False
        self._end_input()
        self._deliver()
        return True

    def pause_writing(self) -> None:
        self._owner.pause_writing()

    def resume_writing(self) -> None:
        self._owner.resume_writing()

    def connection_lost(self, exc: Exception | None) -> None:
        lost, self._raw = self._raw, None
        if lost is not None and self._is_secured and self._is_server and self._failure is None:
            self._raw = None if self._is_closed else take_over_input(lost, exc, self)
        if self._raw is None:
            self._lost_socket = None if lost is None else lost.get_extra_info("socket")
            self._owner.connection_lost(self._failure or exc)
            self._lost_socket = None
            return
        self._is_socket_paused = True
        self._owner.resume_writing()
        self._deliver()

    # The handshake.

    def _create_session(self, server_name: str | None) -> None:
        """Creates the TLS session. A server does this only when it runs the first step of the handshake. So a client
        uses few resources while it waits in the handshake queue, or if it disconnects while waiting."""
        self._tls = self._context.wrap_bio(
            self._incoming, self._outgoing, server_side=self._is_server, server_hostname=server_name
        )
        # librdkafka sends two TLS records for each Kafka record, so SSLObject's wrapper in Python is worth skipping.
        unwrapped: Any = getattr(self._tls, "_sslobj", self._tls)
        self._decrypt: Callable[..., Any] = unwrapped.read
        self._encrypt: Callable[[Buffer], int] = unwrapped.write
        self._has_session = True

    @property
    def _awaits_first_step(self) -> bool:
        """Whether the client's hello has arrived, but the server has not begun the handshake yet.

        If the client disconnects in this state, it has only given up waiting. That is not counted as a failed
        authentication.
        """
        return self._is_server and not self._has_begun and self._incoming.pending > 0

    def _step_handshake(self) -> None:
        if self._raw is None or self._is_secured or self._failure is not None:
            return
        # The loop reports a close only in the iteration after the one that has read the last bytes.
        sock = self._raw.get_extra_info("socket") if self._awaits_first_step else None
        if sock is not None and (self._raw.is_closing() or has_peer_closed(sock.fileno())):
            self._raw.close()
            return
        if not self._has_session:
            self._create_session(None)
        try:
            self._tls.do_handshake()
        except ssl.SSLWantReadError:
            self._has_begun = self._has_begun or self._outgoing.pending > 0
            self._flush()
            self._report_input(0)
            self._resume_socket()
            return
        except ssl.SSLError as error:
            self._fail(describe_handshake_error(error, is_server=self._is_server))
            return
        self._is_secured, self._encrypted_bytes = True, self._incoming.pending
        self._flush()
        self._owner.secured()
        if self.is_closing():
            return
        early, self._early = self._early, []
        if early:
            self.writelines(early)
        self._deliver()

    def _fail(self, reason: str) -> None:
        # A client learns only after the handshake that the server rejected its certificate.
        is_unauthenticated = not (self._is_secured and self._is_server)
        self._failure = AuthenticationError(reason) if is_unauthenticated else ConnectionError(reason)
        if self._raw is not None:
            self._flush()  # Send any pending alert.
            self._raw.close()

    # Bytes in.

    def _deliver(self, received: memoryview = _NOTHING) -> None:
        """Decrypts new and buffered input, and passes it to the Kafka connection above this TLS layer. Stops if that
        connection pauses reading."""
        owner, incoming, decrypt = self._owner, self._incoming, self._decrypt
        has_more, problem, encrypted_bytes = True, "", self._encrypted_bytes
        while has_more and not self._is_paused and self._raw is not None:
            buffer = owner.get_buffer(-1)
            filled, size = 0, len(buffer)
            while True:
                if not incoming.pending:
                    if received:
                        encrypted_bytes += incoming.write(received[:PIECE_BYTES])
                        received = received[PIECE_BYTES:]
                    # Decrypted bytes are left over only if they did not fit into a buffer.
                    elif 0 < filled < size or not self._tls.pending():
                        has_more = False
                        break
                try:
                    while count := decrypt(size, buffer[filled:]):  # It stops at the buffer's end.
                        filled += count
                        if not (encrypted_bytes := incoming.pending):
                            break
                except ssl.SSLWantReadError:
                    continue  # The TLS record is incomplete.
                except ssl.SSLError as error:
                    has_more, problem = False, describe_handshake_error(error, is_server=self._is_server)
                    break
                if not count:
                    if filled < size:
                        has_more = False
                        self._end_input()
                    break
            del buffer  # The owner may need to resize it.
            if filled:
                owner.buffer_updated(filled)
        if has_more:
            self._encrypted_bytes = encrypted_bytes + incoming.write(received)
            self._report_input(self._encrypted_bytes + self._tls.pending())
        elif encrypted_bytes or self._held_bytes:
            # Only an incomplete record is left, but records without data would add up.
            self._held_bytes = self._encrypted_bytes = min(encrypted_bytes, RECORD_BYTES_MAX)
            owner.on_tls_input(self._held_bytes)
        if problem:
            self._fail(problem)
        elif self._is_socket_paused and not has_more:
            self._resume_or_end()
        if self._outgoing.pending:
            self._flush()

    def _report_input(self, held_bytes: int) -> None:
        self._held_bytes = held_bytes
        self._owner.on_tls_input(held_bytes)

    def _end_input(self) -> None:
        if self._input is _OPEN:
            self._input = _Input.ENDED
        self._pause_socket()

    def _resume_or_end(self) -> None:
        """Resumes reading from the socket, or tells the Kafka connection above this TLS layer that the peer has closed
        the socket. Called once that connection has received all buffered input. Does nothing while that connection has
        paused reading."""
        if self._is_paused or self._raw is None:
            return
        if self._input is _OPEN:
            self._resume_socket()
        elif self._input is _Input.ENDED:
            self._input = _Input.DONE
            if not self._owner.eof_received():
                self.close()

    def pause_reading(self) -> None:
        self._is_paused = True
        self._pause_socket()

    def resume_reading(self) -> None:
        self._is_paused = False
        if self._is_secured and (self._held_bytes or self._input is not _OPEN):
            asyncio.get_running_loop().call_soon(self._deliver)
        elif self._held_bytes < RECORD_BYTES_MAX:
            self._resume_socket()

    def _pause_socket(self) -> None:
        if not self._is_socket_paused and self._raw is not None:
            self._is_socket_paused = True
            self._raw.pause_reading()

    def _resume_socket(self) -> None:
        if self._is_socket_paused and not self._is_paused and self._raw is not None:
            self._is_socket_paused = False
            self._raw.resume_reading()

    # Bytes out.

    def write(self, data: Buffer) -> None:
        if not self._is_secured:
            self._early.append(bytes(data))
            return
        if self._raw is None or not data:
            return
        try:
            if len(data) <= PIECE_BYTES:
                self._encrypt(data)
                self._raw.write(self._outgoing.read())
                return
            pieces: list[bytes] = []
            view = memoryview(data)
            for start in range(0, len(view), PIECE_BYTES):
                self._encrypt(view[start : start + PIECE_BYTES])
                pieces.append(self._outgoing.read())
            self._raw.writelines(pieces)
        except ssl.SSLError as error:
            self._fail(f"nothing can be sent any more: {error.reason or error}")

    def writelines(self, parts: Iterable[Buffer]) -> None:
        small: list[Buffer] = []
        size = 0
        for part in parts:
            if size + len(part) > GATHERED_BYTES_MAX and small:
                self.write(b"".join(small))
                small, size = [], 0
            if len(part) > GATHERED_BYTES_MAX:
                self.write(part)
            else:
                small.append(part)
                size += len(part)
        if small:
            self.write(small[0] if len(small) == 1 else b"".join(small))

    def _flush(self) -> None:
        if self._outgoing.pending and self._raw is not None:
            self._raw.write(self._outgoing.read())

    def close(self) -> None:
        self._is_closed = True
        if self._raw is None:
            return
        if self._is_secured and not self._raw.is_closing():
            with suppress(ssl.SSLError):  # We do not wait for the peer's close_notify.
                self._tls.unwrap()
            self._flush()
        self._raw.close()

    def abort(self) -> None:
        self._is_closed = True
        if self._raw is not None:
            self._raw.abort()

    # About the transport.

    def is_closing(self) -> bool:
        return self._raw is None or self._raw.is_closing()

    def get_write_buffer_size(self) -> int:
        return 0 if self._raw is None else self._raw.get_write_buffer_size()

    def set_write_buffer_limits(self, high: int | None = None, low: int | None = None) -> None:
        if self._raw is not None:
            self._raw.set_write_buffer_limits(high, low)

    def get_extra_info(self, name: str, default: Any = None) -> Any:
        if name == "sslcontext":
            return self._context
        if name == "ssl_object" and self._has_session:
            return self._tls
        if name == "socket" and self._lost_socket is not None:
            return self._lost_socket
        return default if self._raw is None else self._raw.get_extra_info(name, default)
