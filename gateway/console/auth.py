"""Logs users in to the console, either with the console's own password or with their Kafka credentials."""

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
"""The maximum number of cached `UserContext` objects. An evicted context is recreated at the user's next request."""


class Authenticator(Protocol):
    def fields(self) -> Collection[str]:
        """Returns which of the fields `user`, `password` and `bearer` the login form needs. Raises ClientError."""

    def user_context(self, credentials: Credentials) -> UserContext:
        """Checks a request's credentials, and returns the `UserContext` for that login.

        Raises LoginRefusedError, or another ClientError if the cluster is unavailable.
        """


class PasswordAuthenticator:
    """Logs users in with the console's own password. All users then access Kafka with the console's credentials."""

    def __init__(self, password: str, user_context: UserContext) -> None:
        self._digest = _digest(password)
        self._user_context = user_context

    def fields(self) -> Collection[str]:
        return ("password",)

    def user_context(self, credentials: Credentials) -> UserContext:
        if not isinstance(credentials, Password) or not compare_digest(_digest(credentials.password), self._digest):
            raise LoginRefusedError("Wrong password")
        return self._user_context


class SaslAuthenticator:
    """Logs users in with their Kafka credentials.

    Each user gets separate Kafka clients, so the cluster's ACLs apply to that user's requests.
    """

    def __init__(self, logins: Logins, new_context: Callable[[AuthenticatedUser, Credentials], UserContext]) -> None:
        self._logins = logins
        self._new_context = new_context
        self._lock = threading.Lock()
        self._contexts: OrderedDict[Credentials, UserContext] = OrderedDict()
        """The cached user contexts, keyed by the complete credentials.

        The user name alone would not be a safe key, because a password login and a token login may have the same name.
        """

    def fields(self) -> Collection[str]:
        offered = self._logins.mechanisms()
        found = ["user", "password"] if any(each in offered for each in WITH_PASSWORD) else []
        if not found and BEARER not in offered:
            raise LoginRefusedError(
                f"The cluster accepts neither passwords nor tokens, only {', '.join(offered) or 'no SASL mechanism'}: "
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
