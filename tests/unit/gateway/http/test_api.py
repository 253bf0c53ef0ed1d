"""Routes, bodies and errors of the APIs."""

from __future__ import annotations

import json
from collections.abc import AsyncIterator
from typing import Any

import msgspec
import pytest

from client.errors import RefusedError, UnreachableError
from gateway.http.api import HELD_BYTES_MAX, NO_CONTENT, SMALL_BYTES, Api, ApiError, Request, Response, Routes
from protocol.errors import ErrorCode
from tests.support.asgi import ask


class Thing(msgspec.Struct):
    size: int


async def names(request: Request) -> object:
    return request.names


async def fixed(request: Request) -> object:
    return [request.flag("on"), request.number("limit", -1), request.query.get("key")]


async def thing(request: Request) -> object:
    return (await request.json(Thing)).size


async def anything(request: Request) -> object:
    await request.json(object)
    return NO_CONTENT


async def stream(request: Request) -> Response:
    async def pieces() -> AsyncIterator[bytes]:
        async for piece in request.pieces():
            yield piece
            yield b"!"

    return Response(200, pieces(), "text/plain")


async def fail(request: Request) -> None:
    raise {
        "own": ApiError(40401, "No \ud800"),
        "right": RefusedError(ErrorCode.TOPIC_AUTHORIZATION_FAILED, None, "read", topic="t"),
        "away": UnreachableError("Nobody is there"),
        "bug": KeyError("secret"),
    }[request.names["how"]]


API = Api(
    Routes(
        [
            ("GET", "/a/{one}/b/{two}", names),
            ("GET", "/a/fixed", fixed),
            ("GET", "/a/{other}", names),
            ("POST", "/thing", thing),
            ("POST", "/anything", anything),
            ("POST", "/stream", stream),
            ("GET", "/fail/{how}", fail),
        ]
    ),
    body_bytes_max=1 << 20,
)


def answer(address: str, method: str = "GET", body: bytes = b"", **headers: str) -> tuple[int, Any]:
    got = ask(API, address, method, {name.replace("_", "-"): value for name, value in headers.items()}, body)
    assert API.held_bytes == 0
    return got.status, json.loads(got.text) if got.text else None


def test_a_name_may_hold_a_slash_and_a_fixed_part_wins() -> None:
    assert answer("/a/x%2Fy/b/%C3%A4+") == (200, {"one": "x/y", "two": "ä+"})
    assert answer("/a/fixed/b/z") == (200, {"one": "fixed", "two": "z"})
    assert answer("//a/x/") == (200, {"other": "x"})
    assert answer("/a/fixed?on=True&limit=3&key=a&key=b") == (200, [True, 3, ["a", "b"]])


@pytest.mark.parametrize(
    ("address", "status", "code", "words"),
    [
        ("/a", 404, 404, "Not Found"),
        ("/a//b/c", 404, 404, "Not Found"),
        ("/thing", 405, 405, "Not Allowed"),
        ("/a/fixed?limit=many", 400, 400, "limit=many"),
        ("/a/fixed?" + "&a" * 2000, 400, 400, "1000 fields"),
        ("/fail/own", 404, 40401, "No ?"),
        ("/fail/right", 403, 40301, "No right to read topic t"),
        ("/fail/away", 500, 50003, "Nobody is there"),
        ("/fail/bug", 500, 500, "(KeyError)"),
    ],
    ids=lambda value: str(value)[:20],
)
def test_errors_have_a_code_and_a_message(address: str, status: int, code: int, words: str) -> None:
    got, error = answer(address)
    assert (got, error["error_code"]) == (status, code)
    assert words in error["message"]
    assert "secret" not in error["message"]


def test_a_body_is_read_as_json() -> None:
    assert answer("/thing", "POST", b'\xef\xbb\xbf {"size": "3", "more": 1}\r\n') == (200, 3)
    assert answer("/anything", "POST", b"[]") == (204, None)
    assert ask(API, "/stream", "POST", body=b"x").text == "x!"


@pytest.mark.parametrize(
    ("address", "body", "status", "words"),
    [
        ("/thing", b"", 422, "needs a JSON body"),
        ("/thing", b"{}", 422, "`size`"),
        ("/thing", b"{", 400, "not JSON"),
        ("/anything", b'"\xff"', 400, "UTF-8"),
        ("/anything", b"[" * 500_000, 400, "nested too deeply"),
        ("/anything", b" " * ((1 << 20) + 1), 413, "1048576 bytes"),
    ],
    ids=lambda value: str(value)[:20],
)
def test_a_bad_body_is_refused_with_the_cause(address: str, body: bytes, status: int, words: str) -> None:
    got, error = answer(address, "POST", body, content_length="")
    assert got == status
    assert words in error["message"]


def test_large_bodies_in_progress_do_not_lock_out_small_ones():
    async def size(request):
        return len(await request.body())

    api = Api(size)
    api.held_bytes = HELD_BYTES_MAX
    assert [ask(api, "/", "POST", body=bytes(count)).status for count in (SMALL_BYTES, SMALL_BYTES + 1)] == [200, 503]
