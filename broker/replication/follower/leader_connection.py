"""What a replica fetcher needs to reach its leader."""

from __future__ import annotations

from collections.abc import Callable
from typing import NamedTuple, Protocol

from broker.metadata.registrations import Endpoint
from protocol.schema import Message


class FetchSettings(NamedTuple):
    broker_id: int
    fetchers_per_source: int
    wait_max_ms: int
    min_bytes: int
    max_bytes: int
    """How much of one partition a response may hold."""
    response_max_bytes: int
    backoff_max_s: float


class LeaderConnection(Protocol):
    """A connection to a leader that is made when it is needed, such as `network.peer.Peer`."""

    async def send(self, request: Message) -> Message:
        """Returns the response. Raises OSError if there is none."""
        ...

    def send_now(self, request: Message, on_response: Callable[[Message | OSError], None]) -> bool:
        """Sends the request if the connection is open, and returns whether it is."""
        ...

    def close(self) -> None: ...


Connect = Callable[[Endpoint, str], LeaderConnection]
"""Creates a connection to another broker's listener, with the given client id."""
EndpointOf = Callable[[int], Endpoint | None]
"""Returns a broker's endpoint from the metadata."""


class LeaderAccess(Protocol):
    settings: FetchSettings
    broker_epoch: Callable[[], int]
    endpoint_of: EndpointOf
    connect: Connect
