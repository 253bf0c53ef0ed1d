"""Nodes that report their state over HTTP: ours, Apache Kafka's with an exporter, and others."""

from __future__ import annotations

import json
import threading
import time
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, HTTPServer

from admin.diagnosis.node_pages import node_page, own_page
from client.addresses import Address
from tests.support.ports import free_ports

EXPORTED = b"# TYPE process_open_fds gauge\nprocess_open_fds 431.0\nprocess_max_fds 1.0E5\nother 1\n"


@contextmanager
def pages(bodies: Mapping[str, bytes]) -> Iterator[Address]:
    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            body = bodies.get(self.path)
            self.send_response(404 if body is None else 200)
            self.end_headers()
            self.wfile.write(body or b"")

        def log_message(self, format: str, *args: object) -> None:
            pass

    server = HTTPServer(("127.0.0.1", 0), Handler)
    threading.Thread(target=server.serve_forever, kwargs={"poll_interval": 0.01}, daemon=True).start()
    try:
        yield Address("127.0.0.1", server.server_port)
    finally:
        server.shutdown()
        server.server_close()


def of_ours(ahead_ms: int = 0) -> bytes:
    now_ms = time.time_ns() // 1_000_000 + ahead_ms
    return json.dumps({"node": 3, "now_ms": now_ms, "descriptors": {"used": 7, "limit": 9}}).encode()


def test_our_node_reports_its_clock_and_descriptors() -> None:
    with pages({"/diagnosis": of_ours(ahead_ms=60_000)}) as address:
        found = node_page(address)
        assert found is not None
        assert found.name == "broker 3"
        assert (found.open_files, found.open_files_max) == (7, 9)
        assert 50_000 < found.ahead_ms <= 60_000 + found.precision_ms + 1


def test_an_exporter_reports_the_same_figures() -> None:
    with pages({"/metrics": EXPORTED}) as address:
        found = node_page(address)
    assert found is not None
    assert (found.open_files, found.open_files_max, found.facts) == (431, 100_000, {})
    assert abs(found.ahead_ms) <= 2000


def test_a_server_that_is_not_a_node_reports_nothing() -> None:
    for bodies in ({}, {"/metrics": b"requests 5\n"}, {"/diagnosis": b'{"node": 1}'}, {"/diagnosis": b"{"}):
        with pages(bodies) as address:
            assert node_page(address) is None
    assert node_page(Address("127.0.0.1", free_ports(1)[0])) is None


def test_the_port_that_settings_name_may_be_another_nodes() -> None:
    with pages({"/diagnosis": of_ours()}) as address:
        settings = {"metrics.host": "127.0.0.1", "metrics.port": str(address.port)}
        assert own_page(3, "127.0.0.1", settings) is not None
        assert own_page(4, "127.0.0.1", settings) is None
        assert own_page(3, "192.0.2.1", settings) is None, "its page is for its own machine"
        assert own_page(3, "127.0.0.1", {"metrics.port": "-1"}) is None
