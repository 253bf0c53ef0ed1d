"""Fixes four shortcomings in uvicorn's HTTP/1.1 protocol class, the one that is based on httptools (llhttp).

- uvicorn does not limit the size of a request's headers.
- uvicorn does not limit the time that a client may take to send the headers.
- uvicorn drops the body of a request that offers a protocol upgrade. Java's HttpClient offers an upgrade to HTTP/2 by
  default.
- Since version 0.59, uvicorn rejects a request that has no Host header, or two. Simple health checks and some proxies
  send such requests, and earlier releases of Barnabas served them. Browsers, against which the services check the
  host's name, always send one.

uvicorn's other HTTP/1.1 class is based on the h11 library, and is too slow: a produce request to the REST proxy would
take about 50% more CPU time.
"""

from __future__ import annotations

import asyncio
from typing import Any, Final

import httptools
from uvicorn.protocols.http.httptools_impl import HttpToolsProtocol

from gateway.http.api import HAS_WHOLE_BODY

HEAD_BYTES_MAX: Final = 64 << 10
FIRST_REQUEST_S: Final = 30.0


class _ResponseTransport:
    """Combines the headers of an HTTP response and the start of its body into one write.

    uvicorn writes the two separately, which takes two system calls and wakes the client twice. So this wrapper holds
    the headers back until the body is written, but at most until the event loop's next iteration.
    """

    def __init__(self, transport: asyncio.Transport, loop: asyncio.AbstractEventLoop) -> None:
        self._transport = transport
        self._loop = loop
        self._head: bytes | None = None
        self._flushing: asyncio.Handle | None = None

    def __getattr__(self, name: str) -> Any:
        return getattr(self._transport, name)

    def write(self, data: bytes) -> None:
        if self._flushing is None:
            self._head, self._flushing = data, self._loop.call_soon(self._flush)
        elif self._head is None:
            self._transport.write(data)
        else:
            self._flushing.cancel()
            head, self._head = self._head, None
            self._transport.writelines((head, data))

    def close(self) -> None:
        self._flush()
        self._transport.close()

    def _flush(self) -> None:
        head, self._head = self._head, None
        if head is not None and not self._transport.is_closing():
            self._transport.write(head)


class HttpProtocol(HttpToolsProtocol):
    _unfinished_bytes = 0
    """The bytes received since the parser last delivered complete headers or a piece of the body.

    This count is used to limit the size of headers and trailers.
    """

    def connection_made(self, transport: asyncio.Transport) -> None:  # type: ignore[override]
        super().connection_made(transport)
        self.timeout_keep_alive_task = self.loop.call_later(FIRST_REQUEST_S, self.timeout_keep_alive_handler)

    def data_received(self, data: bytes | memoryview) -> None:
        self._unfinished_bytes += len(data)
        while data:
            try:
                self.parser.feed_data(data)
                break
            except httptools.HttpParserUpgrade as upgrade:
                if self.parser.get_method() == b"CONNECT":
                    self.send_400_response("CONNECT is not supported.")
                    return
                data = self._head_without_upgrade() + data[upgrade.args[0] :]
                self.parser = httptools.HttpRequestParser(self)
            except httptools.HttpParserError:
                self.send_400_response("Invalid HTTP request received.")
                return
        if self._unfinished_bytes > HEAD_BYTES_MAX:
            self.send_400_response(f"The headers of a request may have at most {HEAD_BYTES_MAX} bytes.")

    def _head_without_upgrade(self) -> bytes:
        start = b"%b %b HTTP/%b\r\n" % (self.parser.get_method(), self.url, self.parser.get_http_version().encode())
        return start + b"".join(b"%b: %b\r\n" % each for each in self.headers if each[0] != b"upgrade") + b"\r\n"

    def on_headers_complete(self) -> None:
        self._unset_keepalive_if_required()
        self._unfinished_bytes = 0
        if not self.parser.should_upgrade():
            # uvicorn counts the Host headers in this list. The service gets the original list, through the scope.
            sent = self.headers
            self.headers = [(b"host", b""), *(each for each in sent if each[0] != b"host")]
            super().on_headers_complete()
            self.headers = sent
            self.cycle.transport = _ResponseTransport(self.transport, self.loop)  # type: ignore[assignment]

    def on_body(self, body: bytes) -> None:
        self._unfinished_bytes = 0
        super().on_body(body)

    def on_message_complete(self) -> None:
        self._unfinished_bytes = 0
        if not self.parser.should_upgrade():
            self.scope[HAS_WHOLE_BODY] = True  # type: ignore[typeddict-unknown-key]
            super().on_message_complete()
