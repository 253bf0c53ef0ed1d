"""The fast path and uvicorn's own protocol respond alike, to ordinary requests and to damaged ones."""

import random
import re
import socket
import threading
from contextlib import ExitStack, suppress

import h11
import pytest

from gateway.http import fast_path
from gateway.http.api import NO_CONTENT, SMALL_BYTES, Api, Response
from gateway.http.server import Listener, Server, listen

GET = b"GET /a%2Fb/c?x=1 HTTP/1.1\r\nHost: h\r\nAccept: a, b: c\r\n\r\n"
POST = b"POST /a HTTP/1.1\r\nHost: h\r\nConnection: Keep-Alive\r\nContent-Length: 3\r\n\r\nabc"
ORDINARY = (GET, POST, POST.replace(b"/a", b"/stream"), POST.replace(b"POST /a", b"DELETE /nothing"))
UNUSUAL = (
    GET.replace(b"GET", b"HEAD"),
    GET.replace(b"1.1", b"1.0"),
    GET.replace(b"Host: h\r\n", b""),
    GET.replace(b"Host: h\r\n", b"Host: h\r\nHost: i\r\n"),
    GET.replace(b"a, b", b"a,\r\n b"),
    POST.replace(b"Keep-Alive", b"close"),
    POST.replace(b": 3", b": +3"),
    POST.replace(b": 3", b": 3\r\nContent-Length: 2"),
    POST.replace(b": 3", b" : 3"),
    POST.replace(b"Content-Length: 3\r\n\r\nabc", b"Transfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n0\r\n\r\n"),
    POST.replace(b": 3", b": %d" % (SMALL_BYTES + 3)) + bytes(SMALL_BYTES),
)
LAST = b"GET /last HTTP/1.1\r\nHost: h\r\nConnection: close\r\n\r\n"


async def echo(request):
    async def pieces():
        for piece in (b"one", b"", b"two"):
            yield piece

    seen = [request.method, request.path, request.query, request.scope["headers"], await request.body()]
    return {"stream": Response(200, pieces()), "nothing": NO_CONTENT}.get("".join(request.path), seen)


@pytest.fixture(scope="module")
def ports():
    with ExitStack() as stack:
        found = []
        for has_fast_path in (True, False):
            bound = listen("127.0.0.1", 0)
            found.append(bound.getsockname()[1])
            server = Server(Listener(bound, Api(echo), has_fast_path=has_fast_path))
            thread = threading.Thread(target=server.run, args=([bound],))
            thread.start()
            stack.callback(thread.join)
            stack.callback(setattr, server, "should_exit", True)
        yield found


def exchange(port, *pieces):
    with socket.create_connection(("127.0.0.1", port), timeout=60) as connection:
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        received = b""
        with suppress(ConnectionError):
            for piece in pieces:
                connection.sendall(piece)
        with suppress(ConnectionError):
            while piece := connection.recv(1 << 16):
                received += piece
    # The framing of a 400 depends on whether h11 has seen an earlier request.
    return re.sub(rb"date: .*\n|(?<=400 bad request)(?s:.*)", b"", received.lower())


@pytest.mark.parametrize("request_bytes", [*ORDINARY, *UNUSUAL], ids=range(len(ORDINARY) + len(UNUSUAL)))
def test_both_respond_alike_also_between_other_requests(ports, request_bytes):
    assert (fast_path._parse_head(request_bytes) is not None) == (request_bytes in ORDINARY)
    fast, general = (exchange(port, POST[:-2], POST[-2:] + request_bytes + GET + LAST) for port in ports)
    assert fast == general
    assert fast.startswith(b"http/1.1 200 ok")


def test_a_damaged_request_that_the_fast_path_takes_means_the_same_to_h11():

    draw, taken = random.Random(1), 0
    for _ in range(5000):
        data = bytearray(draw.choice(ORDINARY))
        at = draw.randrange(len(data))
        data[at : at + draw.randrange(2)] = draw.choice(
            [b"", b" ", b"\t", b"\r", b"\n", b"\r\n", b":", b"\0", b"\xe4", b"1"]
        )
        head = fast_path._parse_head(bytes(data))
        if head is not None:
            taken += 1
            parser = h11.Connection(h11.SERVER)
            parser.receive_data(bytes(data[: head.body_start]) + bytes(head.body_end - head.body_start))
            request = parser.next_event()
            assert (request.method, request.target, list(request.headers)) == head[:3]
            assert any(isinstance(parser.next_event(), h11.EndOfMessage) for _ in range(2))
            assert parser.trailing_data[0] == b""
    assert taken > 500


def test_a_long_pipeline_is_served_in_order(ports):
    requests = b"".join(GET.replace(b"x=1", b"x=%d" % number) for number in range(1000))
    found = re.findall(rb'"x":\["(\d+)"', exchange(ports[0], requests + LAST))
    assert list(map(int, found)) == list(range(1000))
