"""A small HTTP server for metrics and health checks, with GET and HEAD only.

h11 parses the requests, and is imported off the event loop on the first connection. These limits protect against
untrusted clients:

    connections        at most CONNECTIONS_MAX. At the limit, a new connection replaces the one that has been idle
                       longest. If no connection is idle, the new connection is closed.
    a request          at most HEAD_BYTES_MAX, and no body. The first request must be complete within REQUEST_S of
                       connecting, and a later request within REQUEST_S of its first byte.
    a response         must be read within RESPONSE_S
    malformed input    gets a 4xx status and closes the connection

A connection's requests are handled sequentially, even after the client half-closes it. A large response is gzipped if
the client accepts that. The compression runs on a worker thread, and only once per response body. Counterpart: the JMX
exporter's agent.
"""

from __future__ import annotations

import asyncio
import importlib
import logging
import socket
import time
import zlib
from collections.abc import Awaitable, Callable, Iterable, Iterator, Mapping, Sequence
from typing import Any, Final, NamedTuple, cast

from broker.environment.environment import Clock, Executor
from broker.network.sockets import start_listening
from common.host_header import host_name, is_own
from common.shielding import shield

logger = logging.getLogger(__name__)

CONNECTIONS_MAX: Final = 32
HEAD_BYTES_MAX: Final = 8 * 1024
REQUEST_S: Final = 10.0
IDLE_S: Final = 330.0
"""How long an idle HTTP connection is kept open. This is slightly longer than Prometheus keeps an idle connection."""
RESPONSE_S: Final = 30.0
PIECE_BYTES: Final = 256 * 1024
"""How many bytes of a response are written to the socket at a time."""

TEXT: Final = "text/plain; charset=utf-8"
METHODS: Final = (b"GET", b"HEAD")
_REASONS: Final = {
    200: "OK",
    400: "Bad Request",
    404: "Not Found",
    405: "Method Not Allowed",
    413: "Content Too Large",
    421: "Misdirected Request",
    431: "Request Header Fields Too Large",
    500: "Internal Server Error",
    503: "Service Unavailable",
}
_DAYS: Final = ("Mon", "Tue", "Wed", "Thu", "Fri", "Sat", "Sun")
_MONTHS: Final = ("Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec")
_GZIP_LEVEL: Final = 1
"""The gzip compression level. Level 1 shrinks a metrics page to 5 % of its size. Higher levels are not worth their CPU
time."""
_GZIP_FORMAT: Final = 16 + zlib.MAX_WBITS


class Blocks:
    """A large HTTP response body, stored as a list of byte strings and compressed on demand."""

    def __init__(self, blocks: Sequence[bytes], executor: Executor) -> None:
        self.blocks = blocks
        self._executor = executor
        self._packing: asyncio.Future[bytes] | None = None

    async def gzipped(self) -> bytes:
        """Returns the compressed body, which is computed only once."""
        if self._packing is None:
            self._packing = self._executor.run(_compress, self.blocks)
        return await shield(self._packing)


def _compress(blocks: Sequence[bytes]) -> bytes:
    packer = zlib.compressobj(_GZIP_LEVEL, zlib.DEFLATED, _GZIP_FORMAT)
    return b"".join([*(packer.compress(block) for block in blocks), packer.flush()])


class HttpResponse(NamedTuple):
    status: int
    body: bytes | Blocks
    content_type: str = TEXT
    headers: tuple[tuple[str, str], ...] = ()


Handler = Callable[[], HttpResponse | Awaitable[HttpResponse]]


class QueryHandler(NamedTuple):
    """An HTTP handler that is called with the URL's query parameters. If a parameter is repeated, its values are joined
    with commas.
    """

    handle: Callable[[Mapping[str, str]], HttpResponse | Awaitable[HttpResponse]]


class HttpServer:
    def __init__(self, handlers: Mapping[str, Handler | QueryHandler], clock: Clock, executor: Executor) -> None:
        """Creates the server without listening. `handlers` maps each path to its handler."""
        self.handlers = handlers
        self.clock = clock
        self._executor = executor
        self._servers: list[asyncio.Server] = []
        self._importing: asyncio.Future[Any] | None = None
        self._connections: dict[_HttpConnection, None] = {}
        self.host_names: set[str] | None = None
        """The names that a Host header may have, besides IP addresses and localhost. If None, any name is allowed."""
        self.refused = 0
        self.unsent_bytes = 0
        """The unsent bytes of all responses in progress."""

    async def listen(self, *sockets: socket.socket) -> None:
        """Accepts connections on sockets that are already bound. Raises OSError if another program has meanwhile
        started listening on the same port."""
        start_listening(sockets, CONNECTIONS_MAX)
        loop = asyncio.get_running_loop()
        for bound in sockets:
            self._servers.append(
                await loop.create_server(lambda: _HttpConnection(self), sock=bound, backlog=CONNECTIONS_MAX)
            )

    def close(self) -> None:
        for server in self._servers:
            server.close()
        for connection in list(self._connections):
            connection.abort()

    # Callbacks from connections.

    def opened(self, connection: _HttpConnection) -> bool:
        if len(self._connections) >= CONNECTIONS_MAX:
            silent = [each for each in self._connections if each.is_idle]
            self.refused += 1
            if not silent:
                return False
            min(silent, key=lambda each: each.idle_since_s).abort()
        self._connections[connection] = None
        return True

    def closed(self, connection: _HttpConnection) -> None:
        self._connections.pop(connection, None)

    def allows_host(self, header: bytes | None) -> bool:
        """Whether a request with this Host header is allowed.

        A request without the header is allowed, because the health checks of load balancers may omit it. That is safe:
        the check protects against requests from web pages (DNS rebinding), and browsers always send the header.
        """
        if self.host_names is None or header is None:
            return True
        return is_own(host_name(header.decode("latin-1")) or "", self.host_names)

    async def h11(self) -> Any:
        if self._importing is None:
            self._importing = self._executor.run(importlib.import_module, "h11")
        return await shield(self._importing)

    def date(self) -> str:
        """Returns the current date and time in HTTP format, regardless of the locale."""
        now = time.gmtime(self.clock.wall_ms() // 1000)
        day, month = _DAYS[now.tm_wday], _MONTHS[now.tm_mon - 1]
        return f"{day}, {now.tm_mday:02} {month} {now.tm_year} {now.tm_hour:02}:{now.tm_min:02}:{now.tm_sec:02} GMT"


class _HttpConnection(asyncio.Protocol):
    def __init__(self, server: HttpServer) -> None:
        self._server = server
        self._transport: asyncio.Transport | None = None
        self._h11: Any = None
        self._parser: Any = None
        self._early = bytearray()
        """The request bytes that arrived before the HTTP parser, h11, had been imported."""
        self._has_ended = False
        self._task: asyncio.Task[None] | None = None
        self._timer: asyncio.TimerHandle | None = None
        self._drained: asyncio.Future[None] | None = None
        self._timer_s = 0.0
        self.idle_since_s = 0.0

    # Transport callbacks.

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.Transport, transport)
        self._transport.set_write_buffer_limits(high=0)
        if not self._server.opened(self):
            self.abort()
            return
        self._wait_for_request(REQUEST_S)
        self._task = asyncio.get_running_loop().create_task(self._prepare())

    def connection_lost(self, exc: Exception | None) -> None:
        self._transport = None
        self._server.closed(self)
        self._stop_timer()
        if self._drained is not None and not self._drained.done():
            self._drained.set_result(None)
        if self._task is not None:
            self._task.cancel()

    def data_received(self, data: bytes) -> None:
        if self._parser is None:
            self._early += data
            if len(self._early) > HEAD_BYTES_MAX:
                self.abort()
            return
        if self.is_idle and self._timer_s != REQUEST_S:
            self._wait_for_request(REQUEST_S)
        self._parser.receive_data(data)
        self._read()

    def eof_received(self) -> bool:
        """Handles the end of the client's input.

        The connection stays open if a response is pending, because a client such as `nc -N` may half-close and still
        expect the response.
        """
        self._has_ended = True
        if self._parser is None:
            return bool(self._early)
        self._parser.receive_data(b"")
        self._read()
        return self._task is not None

    def pause_writing(self) -> None:
        self._drained = asyncio.get_running_loop().create_future()

    def resume_writing(self) -> None:
        if self._drained is not None and not self._drained.done():
            self._drained.set_result(None)
        self._drained = None

    # For the server.

    @property
    def is_idle(self) -> bool:
        """Whether no request is in progress."""
        return self._task is None or self._parser is None

    def abort(self) -> None:
        if self._transport is not None:
            self._transport.abort()

    # Requests.

    async def _prepare(self) -> None:
        self._h11 = await self._server.h11()
        self._parser = self._h11.Connection(self._h11.SERVER, max_incomplete_event_size=HEAD_BYTES_MAX)
        self._task = None
        if self._early:
            self._parser.receive_data(bytes(self._early))
            self._early.clear()
            if self._has_ended:
                self._parser.receive_data(b"")
            self._read()

    def _read(self) -> None:
        """Starts the response once a complete request has arrived."""
        if self._task is not None or self._transport is None:
            if len(self._parser.trailing_data[0]) > HEAD_BYTES_MAX:
                self.abort()  # it keeps sending while a response is pending
            return
        try:
            event = self._parser.next_event()
        except self._h11.RemoteProtocolError as error:
            self._begin(self._refuse(error.error_status_hint, str(error)))
            return
        if isinstance(event, self._h11.Request):
            self._begin(self._respond(event))
        elif event is not self._h11.NEED_DATA:
            self._transport.close()  # EOF, and all responses are sent

    def _begin(self, work: Any) -> None:
        self._stop_timer()
        self._task = asyncio.get_running_loop().create_task(work)

    async def _refuse(self, status: int, reason: str, *headers: tuple[str, str]) -> None:
        await self._send(HttpResponse(status, f"{reason}\n".encode(), headers=headers), is_last=True)

    async def _respond(self, request: Any) -> None:
        method, path = request.method, _path_of(request.target)
        try:
            event = self._parser.next_event()
        except self._h11.RemoteProtocolError:
            event = None  # a malformed body
        if not isinstance(event, self._h11.EndOfMessage):
            await self._refuse(413, "a request here has no body")
            return
        if method not in METHODS:
            await self._refuse(405, "only GET and HEAD", ("allow", "GET, HEAD"))
            return
        if not self._server.allows_host(dict(request.headers).get(b"host")):
            await self._refuse(421, "nothing is served under this host name: add it to metrics.allowed.hosts")
            return
        handler = self._server.handlers.get(path)
        if handler is None:
            paths = ", ".join(self._server.handlers)
            response = HttpResponse(404, f"there is: {paths}\n".encode())
        else:
            response = await self._call_handler(path, handler, request.target)
            if isinstance(response.body, Blocks):
                response = await _negotiate_encoding(response, response.body, request.headers)
        await self._send(response, with_body=method == b"GET")

    async def _call_handler(self, path: str, handler: Handler | QueryHandler, target: bytes) -> HttpResponse:
        try:
            response = handler.handle(_query_of(target)) if isinstance(handler, QueryHandler) else handler()
            return response if isinstance(response, HttpResponse) else await response
        except Exception:
            logger.exception("the request for %s failed", path)
            return HttpResponse(500, b"an error in the server; its log tells more\n")

    async def _send(self, response: HttpResponse, *, with_body: bool = True, is_last: bool = False) -> None:
        if self._transport is None:
            return
        blocks = response.body.blocks if isinstance(response.body, Blocks) else (response.body,)
        size = sum(map(len, blocks))
        self._server.unsent_bytes += size
        try:
            async with asyncio.timeout(RESPONSE_S):
                self._write(self._head(response, size, is_last=is_last))
                for piece in _pieces(blocks) if with_body else ():
                    self._write(self._h11.Data(data=piece))
                    # Yield even if the socket accepts everything.
                    await (self._drained or asyncio.sleep(0))
                self._write(self._h11.EndOfMessage())
        except TimeoutError:
            self.abort()
        finally:
            self._server.unsent_bytes -= size
        self._on_finished()

    def _head(self, response: HttpResponse, size: int, *, is_last: bool) -> Any:
        headers = [
            ("date", self._server.date()),
            ("content-type", response.content_type),
            ("content-length", str(size)),
            *response.headers,
        ]
        if is_last:
            headers.append(("connection", "close"))
        reason = _REASONS.get(response.status, "")
        return self._h11.Response(status_code=response.status, headers=headers, reason=reason)

    def _write(self, event: Any) -> None:
        parts = self._parser.send_with_data_passthrough(event) or []
        if self._transport is not None:
            self._transport.writelines([part for part in parts if part])

    def _on_finished(self) -> None:
        self._task = None
        if self._transport is None:
            return
        if self._parser.our_state is not self._h11.DONE or self._parser.their_state is not self._h11.DONE:
            self._transport.close()
            return
        self._parser.start_next_cycle()
        self._wait_for_request(IDLE_S)
        self._read()

    # Timeouts.

    def _wait_for_request(self, timeout_s: float) -> None:
        self._stop_timer()
        self._timer_s = timeout_s
        self.idle_since_s = self._server.clock.monotonic()
        self._timer = asyncio.get_running_loop().call_later(timeout_s, self.abort)

    def _stop_timer(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None


def _pieces(blocks: Sequence[bytes]) -> Iterator[memoryview]:
    for block in blocks:
        whole = memoryview(block)
        for start in range(0, len(whole), PIECE_BYTES):
            yield whole[start : start + PIECE_BYTES]


def _path_of(target: bytes) -> str:
    """Returns the path of an HTTP request's target, without the query.

    The target may be an absolute URL. Clients normally send that form only to proxies, but servers must accept it too.
    """
    text = target.decode("latin-1").partition("?")[0]
    if not text.startswith("/"):
        text = "/" + text.partition("://")[2].partition("/")[2]
    return text


def _query_of(target: bytes) -> dict[str, str]:
    from urllib.parse import parse_qs  # few requests have a query

    query = parse_qs(target.decode("latin-1").partition("?")[2], keep_blank_values=True)
    return {name: ",".join(values) for name, values in query.items()}


async def _negotiate_encoding(
    response: HttpResponse, blocks: Blocks, requested: Iterable[tuple[bytes, bytes]]
) -> HttpResponse:
    """Returns the response, compressed with gzip if the request's Accept-Encoding header allows that."""
    varies = ("vary", "accept-encoding")
    if not _takes_gzip(requested):
        return response._replace(headers=(varies,))
    return response._replace(body=await blocks.gzipped(), headers=(varies, ("content-encoding", "gzip")))


def _takes_gzip(headers: Iterable[tuple[bytes, bytes]]) -> bool:
    for name, value in headers:
        if name == b"accept-encoding":
            for coding in value.lower().replace(b" ", b"").split(b","):
                coding, _, quality = coding.partition(b";q=")
                if coding == b"gzip":
                    return quality.strip(b"0.") != b"" or not quality
    return False
