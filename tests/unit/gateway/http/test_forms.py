"""Forms are accepted only from this server's own pages."""

from __future__ import annotations

import asyncio
import json

import pytest
from starlette.exceptions import HTTPException
from starlette.requests import Request
from starlette.responses import PlainTextResponse
from starlette.types import Message, Receive, Scope, Send

from gateway.http.forms import COOKIE, PROGRESS_BYTES, READING_S, form_of, remember, token_of
from tests.support.asgi import ask


async def app(scope: Scope, receive: Receive, send: Send) -> None:
    """Shows a page with its token, and gives a form back."""
    request = Request(scope, receive)
    if request.method == "GET":
        response = PlainTextResponse(token_of(request))
        remember(request, response)
    else:
        response = PlainTextResponse(json.dumps(await form_of(request)))
    await response(scope, receive, send)


def test_a_form_has_the_token_of_its_page() -> None:
    page = ask(app, "/")
    cookie = page.headers["set-cookie"].partition(";")[0]
    assert cookie.startswith(COOKIE)
    assert ask(app, "/", headers={"cookie": cookie}).text == page.text
    body = f"token={page.text}&value=%C3%BC+%26&empty=".encode()
    assert json.loads(ask(app, "/", "POST", {"cookie": cookie}, body).text) == {"value": "ü &", "empty": ""}


@pytest.mark.parametrize("body", [b"", b"token=", b"token=wrong", b"token=%FF", b"value=1"])
def test_a_form_without_the_token_is_refused(body: bytes) -> None:
    cookie = ask(app, "/").headers["set-cookie"].partition(";")[0]
    with pytest.raises(HTTPException) as refused:
        ask(app, "/", "POST", {"cookie": cookie}, body)
    assert refused.value.status_code == 403


def test_a_token_without_the_cookie_is_refused() -> None:
    with pytest.raises(HTTPException):
        ask(app, "/", "POST", {}, f"token={ask(app, '/').text}".encode())


def slow_request(piece_bytes: int, pauses_s: list[float]) -> Request:
    """Its form has the token at once, and a piece of its value after each pause."""
    scope = {"type": "http", "headers": [(b"cookie", f"{COOKIE}=browser".encode())]}
    pieces = [(0.0, f"token={token_of(Request(scope))}&value=".encode())]
    pieces += [(each, b"x" * piece_bytes) for each in pauses_s]

    async def receive() -> Message:
        pause_s, piece = pieces.pop(0)
        await asyncio.sleep(pause_s)
        return {"type": "http.request", "body": piece, "more_body": bool(pieces)}

    return Request(scope, receive)


@pytest.mark.virtual_time
async def test_a_form_may_take_long_while_its_bytes_advance() -> None:
    assert await form_of(slow_request(PROGRESS_BYTES, [READING_S - 1] * 5)) == {"value": "x" * 5 * PROGRESS_BYTES}


@pytest.mark.virtual_time
@pytest.mark.parametrize(
    ("piece_bytes", "pauses_s", "fails_after_s"),
    [(PROGRESS_BYTES, [5, READING_S + 1], 5 + READING_S), (1, [7] * 10, READING_S)],
    ids=["silence", "single bytes"],
)
async def test_a_form_that_stalls_times_out(piece_bytes: int, pauses_s: list[float], fails_after_s: float) -> None:
    loop = asyncio.get_running_loop()
    begun_s = loop.time()
    with pytest.raises(HTTPException) as refused:
        await form_of(slow_request(piece_bytes, pauses_s))
    assert (refused.value.status_code, loop.time() - begun_s) == (408, pytest.approx(fails_after_s))
