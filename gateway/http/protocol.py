"""uvicorn's HTTP/1.1 protocol on httptools (llhttp), with the two things that it lacks.

It has no limit on the size of headers. And it drops the body of a request that offers an upgrade, as Java's HttpClient
does for HTTP/2 by default. uvicorn's protocol on h11 has neither problem, but costs a REST write half as much CPU time
again.
"""

from __future__ import annotations

from typing import Final

import httptools
from uvicorn.protocols.http.httptools_impl import HttpToolsProtocol

HEAD_BYTES_MAX: Final = 64 << 10


class HttpProtocol(HttpToolsProtocol):
    _unfinished_bytes = 0
    """The bytes that have arrived since the parser last delivered a head or a piece of a body. Trailers count too."""

    def data_received(self, data: bytes) -> None:
        self._unset_keepalive_if_required()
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
        self._unfinished_bytes = 0
        if not self.parser.should_upgrade():
            super().on_headers_complete()

    def on_body(self, body: bytes) -> None:
        self._unfinished_bytes = 0
        super().on_body(body)

    def on_message_complete(self) -> None:
        self._unfinished_bytes = 0
        if not self.parser.should_upgrade():
            super().on_message_complete()
