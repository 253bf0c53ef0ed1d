"""Serves small, ordinary HTTP/1.1 requests without h11, which costs more CPU time than most API calls themselves.

The fast path refuses nothing. At the first request with anything unusual it passes the connection, with that request
unread, to uvicorn's protocol for good. `tests/unit/gateway/http/test_fast_path.py` shows that both respond alike.
"""

from __future__ import annotations

import asyncio
import logging
import re
from http import HTTPStatus
from typing import Any, Final, NamedTuple, cast
from urllib.parse import unquote

from starlette.types import Message, Scope
from uvicorn.config import Config
from uvicorn.protocols.http.h11_impl import H11Protocol
from uvicorn.server import ServerState

from gateway.http.api import SMALL_BYTES, WHOLE_BODY

HEAD_BYTES_MAX: Final = 8 << 10
_START: Final = re.compile(rb"(GET|POST|PUT|DELETE) (/[!-~]*) HTTP/1\.1\r\n")
_FIELDS: Final = re.compile(rb"(?:[-0-9A-Za-z]+: [!-~][ -~]*(?<! )\r\n)+")
_UNUSUAL: Final = frozenset((b"transfer-encoding", b"expect", b"upgrade"))
_STATUS_LINES: Final = {each.value: f"HTTP/1.1 {each.value} {each.phrase}\r\n".encode() for each in HTTPStatus}

logger = logging.getLogger(__name__)


class _Head(NamedTuple):
    method: bytes
    target: bytes
    headers: list[tuple[bytes, bytes]]
    body_start: int
    body_end: int


def _parse_head(data: bytes) -> _Head | None:
    """Returns None unless the data begins with the whole head of an ordinary request."""
    start, end = _START.match(data), data.find(b"\r\n\r\n", 0, HEAD_BYTES_MAX)
    if start is None or end < 0 or not _FIELDS.fullmatch(data, start.end(), end + 2):
        return None
    lines = (line.partition(b": ") for line in data[start.end() : end].split(b"\r\n"))
    headers = [(name.lower(), value) for name, _, value in lines]
    named = dict(headers)
    length = named.get(b"content-length", b"0")
    if (
        len(named) < len(headers)
        or b"host" not in named
        or not _UNUSUAL.isdisjoint(named)
        or named.get(b"connection", b"keep-alive").lower() != b"keep-alive"
        or not (length.isdigit() and len(length) < 10 and int(length) <= SMALL_BYTES)
    ):
        return None
    return _Head(start[1], start[2], headers, end + 4, end + 4 + int(length))


class FastPathProtocol(asyncio.Protocol):
    """One connection to an `Api`, which takes the body from the scope. uvicorn creates it like its own protocols."""

    _transport: asyncio.Transport

    def __init__(self, config: Config, server_state: ServerState, **more: Any) -> None:
        self._config = config
        self._server = server_state
        self._more = more
        self._loop = asyncio.get_running_loop()
        self._data = b""
        self._head: _Head | None = None
        self._task: asyncio.Task[None] | None = None
        self._idle_timer: asyncio.TimerHandle | None = None
        self._used_s = self._loop.time()
        self._closed = asyncio.Event()
        self._writable = asyncio.Event()
        self._writable.set()
        self._is_stopping = False
        self._response_head = b""
        """It is sent together with the first piece of the body."""
        self._is_chunked = False
        self._is_complete = False

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.Transport, transport)
        self._scope: Scope = {
            "type": "http",
            "asgi": {"version": "3.0", "spec_version": "2.3"},
            "http_version": "1.1",
            "scheme": "https" if transport.get_extra_info("sslcontext") else "http",
            "root_path": "",
        }
        self._server.connections.add(cast(Any, self))
        self._close_if_idle()

    def connection_lost(self, error: Exception | None) -> None:
        self._leave()
        self._closed.set()
        self._writable.set()

    def pause_writing(self) -> None:
        self._writable.clear()

    def resume_writing(self) -> None:
        self._writable.set()

    def shutdown(self) -> None:
        self._is_stopping = True
        if self._task is None:
            self._transport.close()

    def data_received(self, data: bytes) -> None:
        self._data += data
        if self._task is None:
            self._start_request()
        elif len(self._data) > SMALL_BYTES:
            self._transport.pause_reading()

    def _start_request(self) -> None:
        head = self._head = self._head or _parse_head(self._data)
        if head is None or len(self._server.connections) >= (self._config.limit_concurrency or 0):
            self._hand_over()
        elif len(self._data) >= head.body_end:
            body, self._data = self._data[head.body_start : head.body_end], self._data[head.body_end :]
            self._head, self._is_complete = None, False
            self._task = self._loop.create_task(self._serve(head, body))
            self._server.tasks.add(self._task)

    def _hand_over(self) -> None:
        self._leave()
        general = H11Protocol(config=self._config, server_state=self._server, **self._more)
        general.connection_made(self._transport)
        self._transport.set_protocol(general)
        general.data_received(self._data)

    def _leave(self) -> None:
        self._server.connections.discard(cast(Any, self))
        if self._idle_timer is not None:
            self._idle_timer.cancel()

    def _close_if_idle(self) -> None:
        """One timer serves many requests."""
        idle_s = 0.0 if self._task is not None else self._loop.time() - self._used_s
        if idle_s >= self._config.timeout_keep_alive:
            self._transport.close()
        else:
            self._idle_timer = self._loop.call_later(self._config.timeout_keep_alive - idle_s, self._close_if_idle)

    async def _serve(self, head: _Head, body: bytes) -> None:
        path, _, query = head.target.partition(b"?")
        scope = {
            **self._scope,
            "method": head.method.decode(),
            "path": unquote(path.decode()),
            "raw_path": path,
            "query_string": query,
            "headers": head.headers,
            WHOLE_BODY: body,
        }
        try:
            await self._config.loaded_app(scope, self._receive, self._send)
        except Exception:
            logger.exception("%s %r has failed", scope["method"], path)
        finally:
            self._server.tasks.discard(cast(Any, self._task))
            self._task = None
            if self._is_stopping or not self._is_complete:
                self._transport.close()
        if not self._transport.is_closing():
            self._used_s = self._loop.time()
            if self._data:
                self._transport.resume_reading()
                self._start_request()

    async def _receive(self) -> Message:
        await self._closed.wait()
        return {"type": "http.disconnect"}

    async def _send(self, message: Message) -> None:
        if message["type"] == "http.response.start":
            self._begin_response(message["status"], [*self._server.default_headers, *message.get("headers", ())])
            return
        body, self._is_complete = message.get("body", b""), not message.get("more_body")
        if self._is_chunked:
            body = (b"%x\r\n%b\r\n" % (len(body), body) if body else b"") + (b"0\r\n\r\n" if self._is_complete else b"")
        if not self._transport.is_closing():
            self._transport.write(self._response_head + body)
        self._response_head = b""
        await self._writable.wait()

    def _begin_response(self, status: int, headers: list[tuple[bytes, bytes]]) -> None:
        self._is_chunked = status != HTTPStatus.NO_CONTENT and b"content-length" not in dict(headers)
        if self._is_chunked:
            headers.append((b"transfer-encoding", b"chunked"))
        fields = b"".join([b"%b: %b\r\n" % each for each in headers])
        assert fields.count(b"\n") == len(headers) == fields.count(b"\r")
        self._response_head = b"%b%b\r\n" % (_STATUS_LINES.get(status) or b"HTTP/1.1 %d \r\n" % status, fields)
