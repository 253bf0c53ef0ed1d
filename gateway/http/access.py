"""Requires an access key where the pages grant more than their callers could do anyway.

That is the case if the gateway has its own Kafka credentials, or listens beyond this machine. The key is in the URL
that is printed at startup, and afterwards in a cookie.
"""

from __future__ import annotations

from collections.abc import Callable
from hashlib import sha256
from hmac import compare_digest
from typing import Final
from urllib.parse import quote, urlencode

from starlette.requests import Request
from starlette.responses import RedirectResponse, Response
from starlette.types import ASGIApp, Receive, Scope, Send

FIELD: Final = "access_key"  # `barnabas bundle` takes it out of logs.
OPEN_PATHS: Final = ("/static/",)


class AccessKeyMiddleware:
    def __init__(self, app: ASGIApp, key: str, refuse: Callable[[Request], Response]) -> None:
        """`refuse` renders the page for requests without the key."""
        self._app = app
        self._key = key
        self._refuse = refuse

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        request = Request(scope)
        cookie = cookie_of(request, "barnabas-console-key")
        if scope["path"].startswith(OPEN_PATHS) or _is_same(request.cookies.get(cookie, ""), self._session()):
            await self._app(scope, receive, send)
            return
        response: Response
        if _is_same(request.query_params.get(FIELD, ""), self._key):
            response = RedirectResponse(here(request), 303)
            response.set_cookie(cookie, self._session(), httponly=True, samesite="lax")
        else:
            response = self._refuse(request)
        await response(scope, receive, send)

    def _session(self) -> str:
        """Returns the cookie's value. It is not the key itself, because other programs on this host receive the cookie
        too."""
        return sha256(f"session {self._key}".encode()).hexdigest()


def cookie_of(request: Request, name: str) -> str:
    """Returns the name with the port: cookies go to all ports of a host, and another console may be there."""
    return f"{name}-{request.headers.get('host', '').rpartition(']')[2].partition(':')[2] or 80}"


def here(request: Request) -> str:
    """Returns the address of a request on this server, without the key."""
    query = urlencode([(name, text) for name, text in request.query_params.multi_items() if name != FIELD])
    return within(quote(request.scope["path"]) + (query and f"?{query}"))


def within(address: str) -> str:
    """Returns an address that stays on this server. Two slashes would lead to another host."""
    return "/" + quote(address, safe="/?&=%+").lstrip("/")


def _is_same(given: str, wanted: str) -> bool:
    return compare_digest(given.encode(errors="replace"), wanted.encode())
