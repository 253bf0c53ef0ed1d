"""The identity of a request's sender, which the authorizer checks.

An `Origin` accompanies each controller request from its listener to `ControllerRequests`: directly, in an envelope, or
from the broker in the same process.
"""

from __future__ import annotations

from typing import NamedTuple


class Origin(NamedTuple):
    correlation_id: int
    client_id: str | None
    principal: str
    client_host: str
    """The client's IP address, without the leading slash that Kafka's messages show."""
    listener_name: str
    """The listener on which the request arrived. A forwarded request gets the listener of its envelope, as in Kafka.
    Empty for a node's requests to the controller in its own process.
    """
    api_key: int = -1
    is_by_token: bool = False
    """Whether the client authenticated with a delegation token. Envelopes carry this flag."""

    @property
    def is_own(self) -> bool:
        """Whether the request comes from this process itself, which an empty listener name indicates."""
        return not self.listener_name

    @property
    def client(self) -> tuple[str, str]:
        return quota_client(self.principal, self.client_id)


def quota_client(principal: str, client_id: str | None) -> tuple[str, str]:
    """Returns the user name and client id, for quotas. A null client id counts as empty."""
    return principal.partition(":")[2], client_id or ""
