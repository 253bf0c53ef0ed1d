"""The two ways to log in: with the console's own password, and as a user of the cluster."""

from __future__ import annotations

import threading
from collections import OrderedDict
from collections.abc import Callable, Collection
from hashlib import sha256
from hmac import compare_digest
from typing import Final, Protocol

from client.errors import LoginRefusedError
from gateway.console.user_context import UserContext
from gateway.http.logins import BEARER, WITH_PASSWORD, AuthenticatedUser, Credentials, Logins, Password

CONTEXTS_MAX: Final = 100
"""So many logins keep their looks and findings. Others get theirs anew when they return."""


class Authenticator(Protocol):
    def fields(self) -> Collection[str]:
        """Returns the fields of the form: some of user, password and bearer. Raises ClientError."""

    def user_context(self, credentials: Credentials) -> UserContext:
        """Is asked at each request. Raises LoginRefused, or another ClientError if the cluster cannot be asked."""


class PasswordAuthenticator:
    """All visitors who know the password use the console's own login."""

    def __init__(self, password: str, user_context: UserContext) -> None:
        self._digest = _digest(password)
        self._user_context = user_context

    def fields(self) -> Collection[str]:
        return ("password",)

    def user_context(self, credentials: Credentials) -> UserContext:
        if not isinstance(credentials, Password) or not compare_digest(_digest(credentials.password), self._digest):
            raise LoginRefusedError("This is not the password of the console")
        return self._user_context


class SaslAuthenticator:
    """Each login has a site of its own, and the cluster's ACLs decide what gets into it."""

    def __init__(self, logins: Logins, new_context: Callable[[AuthenticatedUser, Credentials], UserContext]) -> None:
        self._logins = logins
        self._new_context = new_context
        self._lock = threading.Lock()
        self._contexts: OrderedDict[Credentials, UserContext] = OrderedDict()
        """By the whole credentials, because one name may stand for two principals: a user's, and a token's."""

    def fields(self) -> Collection[str]:
        offered = self._logins.mechanisms()
        found = ["user", "password"] if any(each in offered for each in WITH_PASSWORD) else []
        if not found and BEARER not in offered:
            raise LoginRefusedError(
                f"The cluster takes neither passwords nor tokens, only {', '.join(offered) or 'no SASL mechanism'}: "
                "give the console its own login with `barnabas console --command-config FILE`"
            )
        return [*found, "bearer"] if BEARER in offered else found

    def user_context(self, credentials: Credentials) -> UserContext:
        user = self._logins.authenticate(credentials)
        with self._lock:
            user_context = self._contexts.pop(credentials, None) or self._new_context(user, credentials)
            self._contexts[credentials] = user_context
            if len(self._contexts) > CONTEXTS_MAX:
                self._contexts.popitem(last=False)
        return user_context._replace(clients=user.clients)


def _digest(password: str) -> bytes:
    return sha256(password.encode(errors="surrogateescape")).digest()
