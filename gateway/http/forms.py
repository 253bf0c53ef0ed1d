"""CSRF protection: each form carries a token that only this server's pages can know.

The token is a hash of a random id in the browser's cookie. The server therefore stores no tokens, and the forms on an
open page still work after the server restarts.
"""

from __future__ import annotations

import asyncio
import secrets
from hashlib import sha256
from hmac import compare_digest
from typing import Final
from urllib.parse import parse_qsl

from starlette.exceptions import HTTPException
from starlette.requests import ClientDisconnect, Request
from starlette.responses import Response

from gateway.http.guard import BODY_BYTES_MAX

COOKIE: Final = "barnabas-console"
TOKEN: Final = "token"
FIELDS_MAX: Final = 1000
PROGRESS_BYTES: Final = 16 << 10
READING_S: Final = 30.0


def browser_id_of(request: Request) -> str:
    """Returns the id that identifies the browser for CSRF protection.

    The id comes from a cookie. A browser without the cookie gets a new id, which `remember` later stores in the cookie.
    """
    known = request.cookies.get(COOKIE)
    if known is None:
        known = request.scope.setdefault("barnabas.browser_id", secrets.token_urlsafe())
    return known


def remember(request: Request, response: Response) -> None:
    if COOKIE not in request.cookies:
        response.set_cookie(COOKIE, browser_id_of(request), httponly=True, samesite="lax")


def token_of(request: Request) -> str:
    """Returns the CSRF token that this browser's forms must carry."""
    return sha256(f"form {browser_id_of(request)}".encode()).hexdigest()


async def form_of(request: Request, bytes_max: int = BODY_BYTES_MAX) -> dict[str, str]:
    """Returns the fields of a submitted form.

    Raises HTTPException if the form does not come from a page of this server.
    """
    body = bytearray()
    try:
        async with asyncio.timeout(READING_S) as timeout:
            async for piece in request.stream():
                # A large form gets the time that a slow link needs, but single bytes cannot hold a connection.
                if len(body) // PROGRESS_BYTES < (len(body) + len(piece)) // PROGRESS_BYTES:
                    timeout.reschedule(asyncio.get_running_loop().time() + READING_S)
                body += piece
                if len(body) > bytes_max:
                    raise HTTPException(413, "The form is too large")
    except TimeoutError, ClientDisconnect:
        raise HTTPException(408, "The form did not arrive in time") from None
    try:
        fields = dict(parse_qsl(body.decode("ascii"), keep_blank_values=True, max_num_fields=FIELDS_MAX))
    except ValueError:
        raise HTTPException(400, "The form cannot be read") from None
    if COOKIE not in request.cookies or not compare_digest(fields.pop(TOKEN, "").encode(), token_of(request).encode()):
        raise HTTPException(403, "The browser has not sent the cookie of this page: allow cookies, and load it again")
    return fields
