"""The access key of a console that has more permissions than its users."""

from __future__ import annotations

from starlette.responses import PlainTextResponse

from gateway.http.access import AccessKeyMiddleware
from tests.support.asgi import ask

LOCKED = AccessKeyMiddleware(PlainTextResponse("inside"), "the-key", lambda request: PlainTextResponse("locked", 401))


def test_the_address_with_the_key_opens_all_pages() -> None:
    opened = ask(LOCKED, "/topics?sort=name&access_key=the-key")
    assert (opened.status, opened.headers["location"]) == (303, "/topics?sort=name")
    cookie, *attributes = opened.headers["set-cookie"].split("; ")
    assert "HttpOnly" in attributes and "SameSite=lax" in attributes
    assert "the-key" not in cookie
    assert ask(LOCKED, "/", headers={"cookie": cookie}).text == "inside"


def test_requests_without_the_key_are_refused() -> None:
    for address in ("/", "/?access_key=", "/?access_key=another", "/topics?access_key=the-key2"):
        assert ask(LOCKED, address).status == 401
    assert ask(LOCKED, "/", headers={"cookie": "barnabas-console-key-8080=the-key"}).status == 401
    assert ask(LOCKED, "/static/console.css").text == "inside"


def test_no_address_leads_to_another_host() -> None:
    assert ask(LOCKED, "//evil.example/?access_key=the-key").headers["location"] == "/evil.example/"
