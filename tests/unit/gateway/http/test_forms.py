"""Forms are accepted only from this server's own pages."""

from __future__ import annotations

import json

import pytest
from starlette.exceptions import HTTPException
from starlette.requests import Request
from starlette.responses import PlainTextResponse
from starlette.types import Receive, Scope, Send

from gateway.http.forms import COOKIE, form_of, remember, token_of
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
