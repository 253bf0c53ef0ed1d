"""Rejects cross-site requests, and limits request sizes. Only the middleware classes do I/O.

The web console acts with the user's permissions. Any other site that is open in the user's browser could send requests
to the console. Three headers are checked to prevent that:

    Host               must be an IP address, localhost or a configured name. Any other name that resolves to
                       this server (DNS rebinding) is rejected.
    Sec-Fetch-Site     another site may link to a console page, but may not fetch or embed the page
    Origin             a request that changes something must come from a console page; `forms.py` also checks
                       the form's token

Every response tells the browser not to load resources or run scripts from other sites, and not to show the console in a
frame.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import Final, NamedTuple

from starlette.datastructures import Headers, MutableHeaders
from starlette.middleware.cors import CORSMiddleware
from starlette.responses import JSONResponse, PlainTextResponse
from starlette.types import ASGIApp, Message, Receive, Scope, Send

from common.host_header import host_name, is_own

BODY_BYTES_MAX: Final = 8 << 20
"""The size limit of a request body.

This is enough for a form with a 1 MB record, even though URL encoding can triple the record's size.
"""
READING: Final = ("GET", "HEAD")
POLICY: Final = (
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; connect-src 'self'; "
    "form-action 'self'; base-uri 'none'; frame-ancestors 'none'"
)
_HEADERS: Final = {
    "content-security-policy": POLICY,
    "x-content-type-options": "nosniff",
    "referrer-policy": "same-origin",
    "cross-origin-opener-policy": "same-origin",
    "cross-origin-resource-policy": "same-origin",
}


class Refusal(NamedTuple):
    status: int
    text: str


def refusal_of(method: str, headers: Mapping[str, str], names: Collection[str]) -> Refusal | None:
    """Returns why a request must be rejected, or None if it is allowed. The names in `headers` must be lower case."""
    host = headers.get("host", "")
    name = host_name(host)
    if name is None or not is_own(name, names):
        return Refusal(421, f"No pages are served here under the name {name or host!r}: add it with --name")
    if method not in (*READING, "POST"):
        return Refusal(405, f"{method} is not served")
    site = headers.get("sec-fetch-site", "none")
    if method in READING:
        is_link = headers.get("sec-fetch-mode") == "navigate" and headers.get("sec-fetch-dest") == "document"
        if site in ("none", "same-origin") or is_link:
            return None
        return Refusal(403, "Pages of other sites may link to this one, and not load it")
    _, _, origin = headers.get("origin", "").partition("://")
    if origin.lower() != host.lower() or site not in ("none", "same-origin"):
        return Refusal(403, "Changes can only be made from the pages of this console")
    return None


class Guard:
    """Rejects requests that fail `refusal_of` or are too large, and adds security headers to every response."""

    def __init__(self, app: ASGIApp, names: Collection[str] = ()) -> None:
        self._app = app
        self._names = frozenset(name.lower() for name in names)

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if scope["type"] != "http":
            return

        async def send_guarded(message: Message) -> None:
            if message["type"] == "http.response.start":
                headers = MutableHeaders(scope=message)
                for key, value in _HEADERS.items():
                    headers.setdefault(key, value)
                headers.setdefault("cache-control", "no-store")
            await send(message)

        headers = Headers(scope=scope)
        refusal = refusal_of(scope["method"], headers, self._names)
        if refusal is None and _declared_bytes(headers) > BODY_BYTES_MAX:
            refusal = Refusal(413, f"A request can have {BODY_BYTES_MAX >> 20} MB")
        if refusal is None:
            await self._app(scope, receive, send_guarded)
        else:
            await PlainTextResponse(f"{refusal.text}.\n", refusal.status)(scope, receive, send_guarded)


class ApiGuard:
    """Rejects API requests that come from web pages on other sites. Programs other than browsers are allowed."""

    def __init__(
        self,
        app: ASGIApp,
        names: Collection[str] | None,
        origins: str = "",
        methods: str = "",
        headers: str = "",
        *,
        serves_containers: bool = False,
    ) -> None:
        """Wraps an API with checks of the Host and Origin headers.

        `names` are the host names that requests may use for this server. None turns the Host check off. With
        `serves_containers`, so may names without a dot: containers and their aliases have such names, and no web site
        does.

        `origins`, `methods` and `headers` are comma-separated lists of what CORS allows. `origins` may be `*`. If
        `methods` or `headers` is empty, all methods or headers are allowed.
        """
        self._names = None if names is None else frozenset(name.lower() for name in names)
        self._serves_containers = serves_containers
        self._origins = [each.rstrip("/") for each in _listed(origins)]
        self._methods = _listed(methods.upper()) or ["*"]
        self._app = app
        if self._origins:
            self._app = CORSMiddleware(app, self._origins, self._methods, _listed(headers) or ["*"])

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        refusal = self._refusal(scope["method"], dict(scope["headers"]))
        app = self._app
        if refusal is not None:
            app = JSONResponse({"error_code": refusal.status, "message": refusal.text}, refusal.status)
        await app(scope, receive, send)

    def _refusal(self, method: str, headers: Mapping[bytes, bytes]) -> Refusal | None:
        if self._names is not None and b"host" in headers:
            name = host_name(headers[b"host"].decode("latin-1")) or ""
            if not (is_own(name, self._names) or (self._serves_containers and name and "." not in name)):
                remedy = "add it to gateway.allowed.hosts" if self._serves_containers else "set host.name to it"
                return Refusal(421, f"Nothing is served here under the name {name!r}: {remedy}")
        if b"origin" in headers:
            is_allowed = "*" in self._origins or headers[b"origin"].decode("latin-1") in self._origins
            # A browser sends some POST requests without a preflight.
            if is_allowed and method != "OPTIONS" and not {"*", method} & {*self._methods}:
                return Refusal(403, f"Web pages may not use {method}: it is not in access.control.allow.methods")
        else:
            is_allowed = headers.get(b"sec-fetch-site", b"none") in (b"none", b"same-origin")
        if is_allowed:
            return None
        return Refusal(403, "Pages of other sites may not use this service: name them in access.control.allow.origin")


def _listed(text: str) -> list[str]:
    return [each.strip() for each in text.split(",") if each.strip()]


def _declared_bytes(headers: Mapping[str, str]) -> int:
    """Returns a request's Content-Length. A chunked request may be of any size, so it counts as larger than
    `BODY_BYTES_MAX`."""
    if "transfer-encoding" in headers:
        return BODY_BYTES_MAX + 1
    return int(headers.get("content-length", "0"))  # The parser lets nothing else through.
