"""Authenticates an API request's `Authorization` header, Basic or Bearer, as a Kafka user."""

from __future__ import annotations

import time
from base64 import b64decode
from collections.abc import Callable
from hashlib import sha256
from typing import Final

from client.errors import LoginRefusedError
from gateway.http.api import ApiError, Request
from gateway.http.executor import KeyedExecutor
from gateway.http.logins import USERS_MAX, AuthenticatedUser, Credentials, Logins, Password, Token

RECENT_S: Final = 1.0
"""How long the result of authenticating an Authorization header is cached.

A burst of requests then does not need a worker thread to authenticate each request.
"""
THREADS_MAX: Final = 32
_CHALLENGE: Final = {"www-authenticate": 'Basic realm="barnabas", charset="UTF-8"'}


def credentials_of(header: str) -> Credentials:
    """Parses a Basic or Bearer Authorization header. Raises LoginRefusedError."""
    scheme, _, rest = header.strip().partition(" ")
    if scheme.lower() == "bearer":
        return Token(rest.strip())
    if scheme.lower() != "basic":
        raise LoginRefusedError("Log in as a user of the cluster, with the header Authorization: Basic or Bearer")
    try:
        data = b64decode(rest.strip(), validate=True)
    except ValueError:
        raise LoginRefusedError("A Basic login must be USER:PASSWORD in base64") from None
    try:
        text = data.decode()
    except UnicodeError:
        text = data.decode("latin-1")  # Older HTTP clients send Latin-1.
    user, _, password = text.partition(":")
    return Password(user, password)


def build_challenge(error: LoginRefusedError) -> ApiError:
    return ApiError(40101, str(error), _CHALLENGE)


class HeaderAuthenticator:
    """Authenticates requests by their Authorization header, with a short cache. Use it on one event loop only."""

    def __init__(self, logins: Logins, clock: Callable[[], float] = time.monotonic) -> None:
        self._logins = logins
        self._clock = clock
        self._recent: dict[bytes, AuthenticatedUser] = {}
        self._until_s = 0.0
        self._executor = KeyedExecutor("authentication", THREADS_MAX, per_key=1)

    async def of(self, request: Request) -> AuthenticatedUser:
        """Returns a request's user.

        Raises ApiError (401) for bad credentials, and ClientError if the cluster is down.
        """
        header = request.header("authorization")
        key = sha256(header.encode()).digest()
        if self._clock() >= self._until_s or len(self._recent) >= USERS_MAX:
            self._recent, self._until_s = {}, self._clock() + RECENT_S
        user = self._recent.get(key)
        if user is None:
            try:
                credentials = credentials_of(header)
                user = await self._executor.run(key, lambda: self._logins.authenticate(credentials))
            except LoginRefusedError as error:
                raise build_challenge(error) from None
            self._recent[key] = user
        return user

    def close(self) -> None:
        self._executor.close()
        self._logins.close()
