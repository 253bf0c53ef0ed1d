"""Retries and failover of requests to a registry."""

import json
import threading
from contextlib import ExitStack
from http.server import BaseHTTPRequestHandler, HTTPServer

import pytest

from client.errors import ClientError
from client.schemas.access import access_of
from client.schemas.errors import RegistryRefusedError, RegistryUnavailableError
from client.schemas.transport import Transport
from tests.support.ports import free_ports

HANG_UP, CUT_OFF, PAGE = "hang up", "cut off", "an error page of a load balancer"


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        self.server.paths.append(self.path)
        step = self.server.script.pop(0) if self.server.script else 200
        if step == HANG_UP:
            return
        status = {CUT_OFF: 200, PAGE: 502}.get(step, step)
        body = b"<html>" if step == PAGE else json.dumps("ok" if status == 200 else {"error_code": status}).encode()
        self.send_response(status)
        self.send_header("content-length", str(len(body) + (step == CUT_OFF)))
        self.send_header("retry-after", self.server.retry_after)
        self.end_headers()
        self.wfile.write(body)

    def do_DELETE(self):
        self.do_GET()

    def log_message(self, *_):
        pass


@pytest.fixture
def serve():
    with ExitStack() as stack:

        def start(*script, retry_after=""):
            server = stack.enter_context(HTTPServer(("127.0.0.1", 0), Handler))
            server.script, server.paths, server.retry_after = list(script), [], retry_after
            server.url = f"http://127.0.0.1:{server.server_port}"
            threading.Thread(target=server.serve_forever, args=(0.01,)).start()
            stack.callback(server.shutdown)
            return server

        yield start


def transport(urls, properties=None):
    waits = []
    return Transport(urls, access_of(properties or {}), 600, waits.append), waits


@pytest.mark.parametrize("failure", [408, 429, 500, 502, 503, 504, HANG_UP, CUT_OFF, PAGE])
def test_a_temporary_failure_is_retried_three_times_with_a_growing_backoff(serve, failure):
    client, waits = transport(serve(*[failure] * 7).url)
    with pytest.raises((RegistryRefusedError, RegistryUnavailableError)):
        client.ask("GET", "/")
    assert [0 <= wait <= most for wait, most in zip(waits, (1, 2, 4), strict=True)] == [True] * 3
    assert client.ask("GET", "/") == "ok"


@pytest.mark.parametrize("status", [401, 403, 404, 409, 422])
def test_a_refusal_is_final(serve, status):
    first, second = serve(status), serve()
    with pytest.raises(RegistryRefusedError):
        transport(f"{first.url},{second.url}")[0].ask("GET", "/")
    assert (len(first.paths), second.paths) == (1, [])


def test_the_next_url_takes_over_without_a_wait_and_stays(serve):
    first, second = serve(503), serve()
    client, waits = transport(f"{first.url},{second.url}")
    assert [client.ask("GET", "/"), client.ask("GET", "/")] == ["ok", "ok"]
    assert (len(first.paths), len(second.paths), waits) == (1, 2, [])


def test_a_deletion_is_repeated_only_if_it_had_no_effect(serve):
    down = f"127.0.0.1:{free_ports(1)[0]}"
    assert transport(f"{down},{serve(429).url}")[0].ask("DELETE", "/") == "ok"
    for failure in (500, HANG_UP):
        first, second = serve(failure), serve()
        with pytest.raises(ClientError):
            transport(f"{first.url},{second.url}")[0].ask("DELETE", "/")
        assert (len(first.paths), second.paths) == (1, [])


def test_a_refused_connection_is_retried_only_where_a_registry_has_been(serve):
    server = serve()
    (known, waits), (unknown, no_waits) = transport(server.url), transport(server.url)
    known.ask("GET", "/")
    server.shutdown()
    server.server_close()
    for client in (known, unknown):
        with pytest.raises(RegistryUnavailableError, match="Connection refused"):
            client.ask("GET", "/")
    assert (len(waits), no_waits) == (3, [])


def test_retry_after_counts_unless_it_exceeds_the_timeout(serve):
    client, waits = transport(serve(429, retry_after="7").url)
    assert (client.ask("GET", "/"), waits) == ("ok", [7])
    with pytest.raises(RegistryRefusedError):
        transport(serve(429, retry_after="601").url)[0].ask("GET", "/")


def test_confluents_keys_set_the_retries(serve):
    properties = {"schema.registry.max.retries": "5", "retries.max.wait.ms": "3"}
    client, waits = transport(serve(*[503] * 5).url, properties)
    assert (client.ask("GET", "/"), len(waits), max(waits) <= 0.003) == ("ok", 5, True)
    with pytest.raises(ClientError, match=r"max\.retries = -1: must be"):
        access_of({"max.retries": "-1"})


def test_a_proxy_gets_the_whole_url(serve):
    proxy, registry = serve(), serve()
    client, _ = transport(registry.url, {"proxy.host": "127.0.0.1", "proxy.port": str(proxy.server_port)})
    client.ask("GET", "/subjects")
    assert (proxy.paths, registry.paths) == ([f"{registry.url}/subjects"], [])


@pytest.mark.parametrize(
    ("method", "path", "is_change"),
    [
        ("POST", "/subjects/a/versions?normalize=true", True),
        ("PUT", "/config/a", True),
        ("DELETE", "/subjects/a", True),
        ("GET", "/subjects", False),
        ("POST", "/subjects/versions", False),
        ("POST", "/compatibility/subjects/a/versions", False),
    ],
)
def test_a_change_without_a_response_has_an_unknown_outcome(monkeypatch, method, path, is_change):
    def time_out(*_):
        raise TimeoutError

    monkeypatch.setattr(Transport, "_exchange", time_out)
    with pytest.raises(RegistryUnavailableError) as raised:
        Transport("http://127.0.0.1:1", access_of({}), timeout_s=0).ask(method, path)
    assert raised.value.is_outcome_unknown == is_change
