"""The state that the console keeps for each login, such as the login's Kafka clients. Different logins share no
state.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, NamedTuple

from starlette.requests import Request

from client.addresses import Address
from client.schemas.serde import Serde
from gateway.console.charts.series_reader import SeriesReader
from gateway.console.doctor import Doctor
from gateway.console.permissions import PermissionCheck
from gateway.console.poller import ClusterPoller
from gateway.console.viewer_address import choose_viewer_address
from gateway.http.clients import ClientPool

USER_CONTEXT: Final = "barnabas.user_context"
"""The key under which an authenticated request's ASGI scope holds its `UserContext`."""


class UserContext(NamedTuple):
    clients: ClientPool
    poller: ClusterPoller
    doctor: Doctor
    series: SeriesReader
    serde: Serde | None = None
    """The serializer for records with schemas. None if no Schema Registry is configured."""
    user: str = ""
    """The user's name; empty if everyone shares the console's own Kafka credentials."""
    has_permission: PermissionCheck = lambda need: None


class ConsoleConfig(NamedTuple):
    """The console's settings, which are the same for all users."""

    bootstrap: str
    """The address by which the console itself reaches the cluster."""
    is_read_only: bool = False
    has_sessions: bool = False
    """Whether users log in, and so can log out."""
    has_registry: bool = False
    base_path: str = ""
    """The prefix of all URLs, without a slash at its end."""
    advertised: Sequence[Address] = ()
    """The client addresses that the console's node advertises. Empty for a standalone `barnabas console`."""
    has_saved_connection: bool = False
    """Whether `barnabas` commands on this node can connect to the cluster without options, because `barnabas init` or
    `join` has saved the connection settings."""

    def find_address(self, request: Request) -> str:
        """Returns the bootstrap address to show to the viewer who sent this request."""
        if not self.advertised:
            return self.bootstrap
        return str(choose_viewer_address(self.advertised, request.headers.get("host", "")))


def user_context_of(request: Request) -> UserContext | None:
    user_context: UserContext | None = request.scope.get(USER_CONTEXT)
    return user_context
