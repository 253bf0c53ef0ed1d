"""The two ways to log in: with the console's own password, and as a user of the cluster."""

from __future__ import annotations

import threading
from collections import OrderedDict
from collections.abc import Callable, Collection
from hashlib import sha256
from hmac import compare_digest
from typing import Final, Protocol

from client.errors import LoginRefusedError
from gateway.console.site import Site
from gateway.http.logins import BEARER, WITH_PASSWORD, Credentials, Logins, Password, Visitor

SITES_MAX: Final = 100
"""So many logins keep their looks and findings. Others get theirs anew when they return."""


class Door(Protocol):
    def fields(self) -> Collection[str]:
        """Returns the fields of the form: some of user, password and bearer. Raises ClientError."""

    def site(self, credentials: Credentials) -> Site:
        """Is asked at each request. Raises LoginRefused, or another ClientError if the cluster cannot be asked."""


class OwnPassword:
    """All visitors who know the password use the console's own login."""

    def __init__(self, password: str, site: Site) -> None:
        self._digest = _digest(password)
        self._site = site

    def fields(self) -> Collection[str]:
        return ("password",)

    def site(self, credentials: Credentials) -> Site:
        if not isinstance(credentials, Password) or not compare_digest(_digest(credentials.password), self._digest):
            raise LoginRefusedError("This is not the password of the console")
        return self._site


class KafkaUsers:
    """Each login has a site of its own, and the cluster's ACLs decide what gets into it."""

    def __init__(self, logins: Logins, new_site: Callable[[Visitor, Credentials], Site]) -> None:
        self._logins = logins
        self._new_site = new_site
        self._lock = threading.Lock()
        self._sites: OrderedDict[Credentials, Site] = OrderedDict()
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

    def site(self, credentials: Credentials) -> Site:
        visitor = self._logins.visitor(credentials)
        with self._lock:
            site = self._sites.pop(credentials, None) or self._new_site(visitor, credentials)
            self._sites[credentials] = site
            if len(self._sites) > SITES_MAX:
                self._sites.popitem(last=False)
        return site._replace(clients=visitor.clients)


def _digest(password: str) -> bytes:
    return sha256(password.encode(errors="surrogateescape")).digest()
