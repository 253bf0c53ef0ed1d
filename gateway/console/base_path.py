"""Serves the console under a path prefix, such as /kafka, behind a reverse proxy.

All other code writes URLs as if the console were at the root. This module removes the prefix from requests. In
responses, it adds the prefix to links, redirects and cookie paths.
"""

from __future__ import annotations

import re
from typing import Final
from urllib.parse import urlsplit

from starlette.types import ASGIApp, Message, Receive, Scope, Send

_LINK: Final = re.compile(r' (?:href|src|action|formaction|data-(?:load|live-from|copy))="(?=/)')
"""Matches an HTML attribute whose value is a URL that begins with a slash.

Text that a page only displays, such as a record's value, cannot match. The pattern needs a literal `"`, and the
templates escape that character in displayed text.
"""


def prefix_links(html: str, base_path: str) -> str:
    return _LINK.sub(lambda found: found[0] + base_path, html) if base_path else html


class BasePathMiddleware:
    """Serves the console under a path prefix.

    Requests without the prefix are accepted too, because many proxies remove the prefix before they forward a request.
    """

    def __init__(self, app: ASGIApp, base_path: str) -> None:
        self._app = app
        self._base_path = base_path

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        async def send_prefixed(message: Message) -> None:
            if message["type"] == "http.response.start":
                message["headers"] = [(name, self._prefix_header(name, value)) for name, value in message["headers"]]
            await send(message)

        if f"{scope['path']}/".startswith(f"{self._base_path}/"):
            scope = {**scope, "path": scope["path"].removeprefix(self._base_path) or "/"}
        await self._app(scope, receive, send_prefixed)

    def _prefix_header(self, name: bytes, value: bytes) -> bytes:
        prefix = self._base_path.encode()
        if name == b"location":
            return prefix + urlsplit(value)._replace(scheme=b"", netloc=b"").geturl()
        return value.replace(b"; Path=/", b"; Path=" + prefix) if name == b"set-cookie" else value
