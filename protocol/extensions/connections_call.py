"""The private API call that lists a broker's open connections. It needs Alter on the cluster."""

from __future__ import annotations

from typing import Final

import msgspec

CONNECTIONS_MAX: Final = 50_000
"""The maximum number of connections in one reply."""
CLAIM_CHARACTERS_MAX: Final = 255
"""The length to which a client's id, and the name and version of its library, are truncated."""


class ListConnections(msgspec.Struct, frozen=True, tag=True):
    pass


class OpenConnection(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """A connection that has logged in, if its listener asks for that, and has sent a request.

    The client chooses its id and the name of its library. The broker has verified the other fields.
    """

    principal: str
    login: str
    """The SASL mechanism, `delegation token`, or an empty string without SASL."""
    client_id: str
    """The client id in the connection's first request, or in its SASL handshake."""
    library: str
    """Empty, like `version`, if the client has not named its library (KIP-511)."""
    version: str
    address: str
    port: int
    listener: str
    """Empty for the connection of a child process of the node."""
    age_s: float
    idle_s: float
    """The time since the last request arrived."""
    may_be_node: bool
    """Whether the connection has what another broker has: the inter-broker listener, and ClusterAction."""
    may_be_caller: bool
    """Whether the connection has the principal and the address of the one that has asked for the list."""


class ConnectionsReply(msgspec.Struct, frozen=True):
    connections: list[OpenConnection]
    omitted: int = 0
    """The number of connections that did not fit into the reply."""
