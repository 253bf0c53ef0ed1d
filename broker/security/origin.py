"""The identity of a request's sender, which the authorizer checks.

Each controller request carries an `Origin` from its listener to `ControllerRequests`. That holds whether the request
arrives directly, inside an Envelope request, or from the broker in the same process.
"""

from __future__ import annotations

import msgspec

from common.audit import decode_claimed_name
from protocol.extensions.tags import Tag, read_tag
from protocol.schema import Message


class Origin(msgspec.Struct, frozen=True, gc=False):
    correlation_id: int
    client_id: str | None
    principal: str
    client_host: str
    """The client's IP address. It has no leading slash, unlike Kafka's notation `/10.0.0.7`."""
    listener_name: str
    """The listener on which the request arrived. For a forwarded request, this is the listener on which the Envelope
    request arrived, as in Kafka. Empty for a node's requests to the controller in its own process.
    """
    api_key: int = -1
    is_by_token: bool = False
    """Whether the client authenticated with a delegation token. A forwarded request keeps this flag in its Envelope
    request.
    """
    claimed_name: str = ""
    """The person who ran the command under `sudo`, according to the client. It is only for the audit log."""

    @property
    def is_own(self) -> bool:
        """Whether the request comes from this process itself. Such a request has an empty listener name."""
        return not self.listener_name

    @property
    def client(self) -> tuple[str, str]:
        return quota_client(self.principal, self.client_id)


def read_claimed_name(request: Message) -> str:
    """Returns the name that an ApiVersions or Envelope request carries for `Origin.claimed_name`, if any."""
    return decode_claimed_name(read_tag(request, Tag.CLAIMED_NAME) or b"")


def quota_client(principal: str, client_id: str | None) -> tuple[str, str]:
    """Returns the (user name, client id) pair by which a request's quotas are looked up. A null client id counts as
    empty.
    """
    return principal.partition(":")[2], client_id or ""
