"""The gateway's HTTP server limits headers, declines upgrades, and rejects ambiguous requests."""

import re
import socket
import threading
from contextlib import suppress

import pytest

from gateway.http import protocol
from gateway.http.api import Api
from gateway.http.protocol import HEAD_BYTES_MAX
from gateway.http.server import Listener, Server, listen
from tests.support.waiting import DEADLINE_S

GET = b"GET /a?x=1 HTTP/1.1\r\nHost: h\r\n\r\n"
POST = b"POST /a HTTP/1.1\r\nHost: h\r\nContent-Length: 3\r\n\r\nabc"
CHUNKED = POST.replace(b"Content-Length: 3\r\n\r\nabc", b"Transfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n0\r\n\r\n")
UPGRADE = b"Host: h\r\nConnection: Upgrade, HTTP2-Settings\r\nUpgrade: h2c\r\nHTTP2-Settings: AAEAAEAA\r\n"
LAST = b"GET /last HTTP/1.1\r\nHost: h\r\nConnection: close\r\n\r\n"


async def echo(request):
    hosts = [value.decode() for name, value in request.scope["headers"] if name == b"host"]
    return {"query": request.query, "body": (await request.body()).decode(), "hosts": hosts}


@pytest.fixture(scope="module")
def port():
    bound = listen("127.0.0.1", 0)
    server = Server(Listener(bound, Api(echo)))
    thread = threading.Thread(target=server.run, args=([bound],))
    thread.start()
    yield bound.getsockname()[1]
    server.should_exit = True
    thread.join()


def exchange(port, *pieces):
    with socket.create_connection(("127.0.0.1", port), timeout=DEADLINE_S) as connection:
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        received = b""
        with suppress(ConnectionError):
            for piece in pieces:
                connection.sendall(piece)
        with suppress(ConnectionError):
            while piece := connection.recv(1 << 16):
                received += piece
    return received


def bodies(received):
    return re.findall(rb'"body":"(\w*)"', received)


@pytest.mark.parametrize("request_bytes", [POST, CHUNKED], ids=["with a length", "chunked"])
@pytest.mark.parametrize("cut", [0, 30, -2])
def test_a_request_that_offers_http_2_keeps_its_body(port, request_bytes, cut):
    offer = request_bytes.replace(b"Host: h\r\n", UPGRADE)
    assert bodies(exchange(port, offer[:cut], offer[cut:] + offer + GET + LAST)) == [b"abc", b"abc", b"", b""]


@pytest.mark.parametrize(
    "beginning",
    [b"GET /", b"GET / HTTP/1.1\r\nName: ", CHUNKED[:-2] + b"Trailer: "],
    ids=["path", "header", "trailer"],
)
def test_an_endless_head_is_refused(port, beginning):
    received = exchange(port, beginning, *[b"a" * 4096] * (8 * HEAD_BYTES_MAX // 4096))
    assert f"at most {HEAD_BYTES_MAX} bytes".encode() in received


def test_a_large_body_and_large_headers_within_the_limit_are_accepted(port):
    body = b"a" * 4 * HEAD_BYTES_MAX
    head = b"POST / HTTP/1.1\r\nHost: h\r\nName: %b\r\nContent-Length: %d\r\n\r\n" % (body[:60_000], len(body))
    assert bodies(exchange(port, head, body, LAST)) == [body, b""]


@pytest.mark.parametrize(
    "request_bytes",
    [
        POST.replace(b": 3", b": +3"),
        POST.replace(b": 3", b": 3\r\nContent-Length: 2"),
        POST.replace(b": 3", b" : 3"),
        CHUNKED.replace(b"Host: h", b"Host: h\r\nContent-Length: 3"),
        b"CONNECT h:80 HTTP/1.1\r\nHost: h\r\n\r\n",
    ],
    ids=range(5),
)
def test_an_ambiguous_request_is_rejected(port, request_bytes):
    received = exchange(port, request_bytes + LAST)
    assert received.startswith(b"HTTP/1.1 400") and not bodies(received)


@pytest.mark.parametrize(
    ("lines", "hosts"),
    [(b"", b"[]"), (b"Host: h\r\nHost: h:80\r\n", b'["h","h:80"]')],
    ids=["a health check by hand", "a proxy that sets it twice"],
)
def test_a_request_without_exactly_one_host_reaches_the_service_as_it_was_sent(port, lines, hosts):
    received = exchange(port, POST.replace(b"Host: h\r\n", lines) + LAST)
    assert bodies(received) == [b"abc", b""]
    assert re.findall(rb'"hosts":(\[.*?\])', received) == [hosts, b'["h"]']


def test_a_long_pipeline_is_served_in_order(port):
    requests = b"".join(GET.replace(b"x=1", b"x=%d" % number) for number in range(1000))
    found = re.findall(rb'"x":\["(\d+)"', exchange(port, requests + LAST))
    assert list(map(int, found)) == list(range(1000))


def test_responses_without_a_body_are_sent_in_order_and_before_the_connection_closes(port):
    received = exchange(port, GET.replace(b"GET", b"HEAD") + POST + LAST.replace(b"GET", b"HEAD"))
    responses = received.split(b"HTTP/1.1 200 OK")[1:]
    assert [bodies(each) for each in responses] == [[], [b"abc"], []]


def test_an_interim_response_does_not_wait_for_a_body(port):
    with socket.create_connection(("127.0.0.1", port), timeout=DEADLINE_S) as connection:
        connection.sendall(POST.replace(b"Host: h", b"Host: h\r\nExpect: 100-continue").removesuffix(b"abc"))
        assert connection.recv(1 << 16).startswith(b"HTTP/1.1 100 Continue")
        connection.sendall(b"abc" + LAST)
        assert bodies(connection.makefile("rb").read()) == [b"abc", b""]


@pytest.mark.parametrize("sent", [b"", b"GET /a HT"])
def test_a_connection_without_a_whole_request_is_closed(port, monkeypatch, sent):
    monkeypatch.setattr(protocol, "FIRST_REQUEST_S", 0.05)
    assert exchange(port, sent) == b""
