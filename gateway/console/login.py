"""Attaches a `UserContext` to each console request. If a login is required, the user must log in first."""

from __future__ import annotations

from typing import Final

from starlette.concurrency import run_in_threadpool
from starlette.exceptions import HTTPException
from starlette.requests import Request
from starlette.responses import RedirectResponse, Response
from starlette.types import ASGIApp, Receive, Scope, Send

from client.errors import ClientError, LoginRefusedError, with_remedy
from gateway.console.auth import Authenticator
from gateway.console.pages import Pages, address
from gateway.console.request_context import Fields
from gateway.console.user_context import USER_CONTEXT, UserContext
from gateway.http.access import OPEN_PATHS, cookie_of, here, within
from gateway.http.forms import form_of
from gateway.http.logins import Credentials, Password, Token
from gateway.http.sessions import LoginRateLimiter, Sessions

LOG_IN: Final = "/login"
LOG_OUT: Final = "/logout"
COOKIE: Final = "barnabas-console-session"
FORM_BYTES_MAX: Final = 128 << 10
"""The size limit of a submitted login form.

The limit is low, because the sender is not authenticated yet. It still leaves room for a bearer token.
"""


def without_login(app: ASGIApp, user_context: UserContext) -> ASGIApp:
    async def enter(scope: Scope, receive: Receive, send: Send) -> None:
        await app({**scope, USER_CONTEXT: user_context}, receive, send)

    return enter


class LoginMiddleware:
    """Serves the login page, and redirects to that page if a request has no session."""

    def __init__(self, app: ASGIApp, authenticator: Authenticator, pages: Pages) -> None:
        self._app = app
        self._authenticator = authenticator
        self._pages = pages
        self._sessions: Sessions[Credentials] = Sessions()
        self._attempts = LoginRateLimiter()

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        request = Request(scope, receive)
        try:
            response = await self._route(request)
        except (ClientError, HTTPException) as error:
            response = self._pages.failure(request, error)
        await response(scope, receive, send)

    async def _route(self, request: Request) -> ASGIApp:
        path, is_post = request.scope["path"], request.method == "POST"
        if path.startswith(OPEN_PATHS):
            return self._app
        if path == LOG_IN:
            return await (self._log_in(request) if is_post else self._form(request, Fields()))
        token = request.cookies.get(cookie_of(request, COOKIE), "")
        if path == LOG_OUT and is_post:
            await form_of(request, FORM_BYTES_MAX)
            self._sessions.end(token)
            response = RedirectResponse(LOG_IN, 303)
            response.delete_cookie(cookie_of(request, COOKIE))
            return response
        credentials = self._sessions.find(token)
        if credentials is not None:
            try:
                request.scope[USER_CONTEXT] = await run_in_threadpool(self._authenticator.user_context, credentials)
                return self._app
            except LoginRefusedError:
                self._sessions.end(token)  # The password was changed, or the token has expired.
        return RedirectResponse(address(LOG_IN, {}, next=here(request)), 303)

    async def _log_in(self, request: Request) -> Response:
        filled = Fields(await form_of(request, FORM_BYTES_MAX))
        bearer = filled["bearer"].strip()
        # Varying a user name that the authenticator ignores must not evade the rate limit.
        has_name = not bearer and "user" in await run_in_threadpool(self._authenticator.fields)
        user = filled["user"].strip() if has_name else ""
        credentials = Token(bearer) if bearer else Password(user, filled["password"])
        source = f"{request.client.host if request.client else ''} {user}"
        if not self._attempts.allow(source):
            return await self._form(request, filled, 429, "Too many failed logins: try again in a minute")
        try:
            await run_in_threadpool(self._authenticator.user_context, credentials)
        except LoginRefusedError as error:
            return await self._form(request, filled, 403, str(error))
        self._attempts.forgive(source)
        cookie = cookie_of(request, COOKIE)
        self._sessions.end(request.cookies.get(cookie, ""))
        response = RedirectResponse(within(request.query_params.get("next", "/")), 303)
        # Behind a proxy, only the Origin shows that the browser speaks TLS.
        is_secure = request.headers.get("origin", "").startswith("https:")
        response.set_cookie(cookie, self._sessions.begin(credentials), httponly=True, samesite="lax", secure=is_secure)
        return response

    async def _form(self, request: Request, filled: Fields, status: int = 200, problem: str = "") -> Response:
        try:
            wanted = await run_in_threadpool(self._authenticator.fields)
        except ClientError as error:
            wanted, status, problem = (), 502, with_remedy(error)
        return self._pages.show(request, "login.html", status, wanted=wanted, user=filled["user"], problem=problem)
