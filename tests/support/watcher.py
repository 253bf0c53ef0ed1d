"""A real `barnabas doctor --watch`, and an HTTP receiver for it on loopback."""

from __future__ import annotations

import json
import ssl
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from tests.support.launcher import BARNABAS, ROOT, ServerProcess

SECRET = "s3cr3t-t0ken"


class Receiver(ThreadingHTTPServer):
    def __init__(self, on_message: Callable[[dict], None]) -> None:
        super().__init__(("127.0.0.1", 0), _Handler)
        self.url = f"http://127.0.0.1:{self.server_port}/{SECRET}"
        self.on_message = on_message
        self.messages: list[dict] = []
        self.pings = 0
        self.failures: list[int] = []
        """The statuses with which it rejects the next messages."""
        self.authorization = self.title = self.path = None


class _Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        self.server.pings += 1
        self._respond(200)

    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"])).decode()
        message = json.loads(body) if self.headers.get_content_type() == "application/json" else body
        self.server.title, self.server.path = self.headers["Title"], self.path
        self.server.authorization = self.headers["Authorization"]
        status = self.server.failures.pop(0) if self.server.failures else 200
        if status == 200:
            self.server.on_message(message)
            self.server.messages.append(message)
        self._respond(status)

    def _respond(self, status):
        self.send_response_only(status)
        self.send_header("Location", self.server.url)
        self.end_headers()


@contextmanager
def running_receiver(
    on_message: Callable[[dict], None] = lambda message: None, tls: ssl.SSLContext | None = None
) -> Iterator[Receiver]:
    with Receiver(on_message) as receiver:
        if tls is not None:
            receiver.socket = tls.wrap_socket(receiver.socket, server_side=True)
            receiver.url = receiver.url.replace("http:", "https:")
        threading.Thread(target=receiver.serve_forever, args=(0.02,), daemon=True).start()
        try:
            yield receiver
        finally:
            receiver.shutdown()


class Watcher(ServerProcess):
    def __init__(self, directory: Path, *options: object) -> None:
        super().__init__(directory, "watcher.log")
        self._options = options

    def command(self) -> list[str]:
        return [*BARNABAS, "doctor", "--watch", "--table", *map(str, self._options)]

    def is_ready(self) -> bool:
        return "the watcher has started" in self.log_since_start()


@contextmanager
def running_watcher(directory: Path, *options: object, checkout: Path = ROOT, **variables: str) -> Iterator[Watcher]:
    watcher = Watcher(directory, *options)
    watcher.checkout = checkout
    try:
        yield watcher.start({"no_proxy": "*", **variables})
        watcher.check_running()
    finally:
        watcher.kill()
