"""Protects the console with an access key, which is a secret that every user must present.

The gateway may have its own Kafka credentials, or accept connections from other machines. In either case, an
unprotected console could give users access to Kafka that they do not otherwise have.

The key is part of the URL that is printed at startup. On the first visit, the browser gets a cookie, and no longer
needs the key in the URL.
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
        """Wraps `app` so that it requires `key`. `refuse` renders the page for requests without the key."""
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
        """Returns the value of the access cookie, which is a hash of the access key.

        The cookie does not contain the key itself. Browsers also send the cookie to servers on this host's other ports,
        and those servers must not learn the key.
        """
        return sha256(f"session {self._key}".encode()).hexdigest()


def cookie_of(request: Request, name: str) -> str:
    """Returns the name of a cookie for this server: `name` followed by the port, as in `name-8080`.

    Browsers share cookies between all ports of a host, so two consoles on one host need different cookie names.
    """
    return f"{name}-{request.headers.get('host', '').rpartition(']')[2].partition(':')[2] or 80}"


def here(request: Request) -> str:
    """Returns a request's path and query, without the access key."""
    query = urlencode([(name, text) for name, text in request.query_params.multi_items() if name != FIELD])
    return within(quote(request.scope["path"]) + (query and f"?{query}"))


def within(address: str) -> str:
    """Turns a redirect target into a path on this server, so that the redirect cannot lead to another site.

    For example, a browser would read `//example.com` as another host.
    """
    return "/" + quote(address, safe="/?&=%+").lstrip("/")


def _is_same(given: str, wanted: str) -> bool:
    return compare_digest(given.encode(errors="replace"), wanted.encode())
