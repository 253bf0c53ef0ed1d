"""The settings and the connection interface that a replica fetcher needs to reach its leader."""

from __future__ import annotations

from collections.abc import Callable, MutableMapping
from typing import TYPE_CHECKING, NamedTuple, Protocol

from broker.metadata.registrations import Endpoint
from broker.replication.follower.copy_progress import CopyProgress
from broker.replication.follower.fetch_sizes import FetchSizes
from broker.replication.replica import Replica
from protocol.schema import Message
from storage.producer_state import ProducerState

if TYPE_CHECKING:
    from broker.replication.follower.state_machine import FetchState


class FetchSettings(NamedTuple):
    broker_id: int
    fetchers_per_source: int
    wait_max_ms: int
    min_bytes: int
    max_bytes: int
    """The maximum bytes per partition in a fetch response."""
    backlog_max_bytes: int
    """The maximum bytes per partition in a fetch response, for a replica with a backlog."""
    response_max_bytes: int
    backoff_max_s: float


class FetcherId(NamedTuple):
    leader_id: int
    number: int
    """The index of the fetcher among those for this leader, from 0 to num.replica.fetchers - 1."""
    is_for_backlogs: bool = False

    @property
    def label(self) -> str:
        return f"{self.number}-backlog" if self.is_for_backlogs else str(self.number)


class LeaderConnection(Protocol):
    """A replica fetcher's connection to a leader, such as `network.peer.Peer`. The connection is opened on demand."""

    async def send(self, request: Message, *, timeout_s: float | None = None) -> Message:
        """Sends the request and returns the response. Raises OSError if no response arrives. The timeout applies to
        periods without incoming data, not to the whole transfer.
        """
        ...

    def send_now(self, request: Message, on_response: Callable[[Message | OSError], None]) -> bool:
        """Sends the request at once if the connection is open. Returns False, without sending, if it is not open."""
        ...

    def close(self) -> None: ...


Connect = Callable[[Endpoint, str], LeaderConnection]
"""Creates a connection to another broker. The arguments are the broker's endpoint and the client id to use."""
EndpointOf = Callable[[int], Endpoint | None]
"""Returns a broker's endpoint from the metadata."""


class LeaderAccess(Protocol):
    settings: FetchSettings
    broker_epoch: Callable[[], int]
    endpoint_of: EndpointOf
    connect: Connect
    sizes: FetchSizes
    returned_followers: dict[Replica, int]
    copy_progress: MutableMapping[ProducerState, CopyProgress]

    def hand_over(self, replica: Replica, state: FetchState) -> None: ...
