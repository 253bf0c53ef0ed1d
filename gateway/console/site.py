"""The cluster as one login sees it. Visitors with different logins share nothing of it."""

from __future__ import annotations

from typing import Final, NamedTuple

from starlette.requests import Request

from client.schemas.serde import Serde
from gateway.console.doctor import Doctor
from gateway.console.looks import Looks
from gateway.http.clients import Clients

SITE: Final = "barnabas.site"
"""The key under which a request has its site, once its visitor is let in."""


class Site(NamedTuple):
    clients: Clients
    looks: Looks
    doctor: Doctor
    serde: Serde | None = None
    """None without a registry."""
    user: str = ""
    """The visitor's name; empty where all visitors use the console's own login."""


class Setup(NamedTuple):
    """The same for all visitors."""

    bootstrap: str
    """The cluster's address, as the user gave it."""
    is_read_only: bool = False
    has_sessions: bool = False
    """Whether visitors log in, and so can log out."""
    has_registry: bool = False


def site_of(request: Request) -> Site | None:
    site: Site | None = request.scope.get(SITE)
    return site
