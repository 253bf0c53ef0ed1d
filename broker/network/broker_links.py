"""Connections between brokers for transactions, share groups and tiered storage.

Counterpart: NetworkUtils.buildNetworkClient, as used by AddPartitionsToTxnManager and TransactionMarkerChannelManager.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

from broker.environment.environment import Clock, Random
from broker.metadata.registrations import Endpoint
from broker.network.reachability import OnAttempt
from config.node_config import NodeConfig
from credentials.outgoing import Outgoing
from protocol.apis import PRODUCE
from protocol.errors import ApiError, ErrorCode

if TYPE_CHECKING:
    from broker.network.peer import Peer

RECONNECT_BACKOFF_S: Final = 0.05
CHECKS_IN_FLIGHT: Final = 64
SHARE_REQUESTS_IN_FLIGHT: Final = 8

type Connect = Callable[[Endpoint], Peer]


@dataclass(eq=False, repr=False)
class BrokerLinks:
    """Creates this node's connections to other brokers."""

    config: NodeConfig
    clock: Clock
    random: Random
    security: Outgoing
    on_attempt: OnAttempt | None
    """A callback that receives the result of each connection attempt. It is used to log unreachable brokers."""

    def connector(self, client_id: str, *, in_flight_max: int = 1, reports_failures: bool = True) -> Connect:
        """Returns a function that creates connections with this client id."""

        def connect(endpoint: Endpoint) -> Peer:
            from broker.network.peer import Peer, PeerSettings

            settings = PeerSettings(
                client_id=client_id,
                request_timeout_s=self.config.request_timeout_ms / 1000,
                backoff_s=RECONNECT_BACKOFF_S,
                backoff_max_s=RECONNECT_BACKOFF_S,
                in_flight_max=in_flight_max,
                expected=PRODUCE,
                security=self.security,
            )
            on_attempt = self.on_attempt if reports_failures else None
            return Peer(endpoint.host, endpoint.port, settings, self.clock, self.random, on_attempt)

        return connect


class BrokerConnections:
    """Keeps one connection to each broker, and replaces a connection when its broker's address changes."""

    def __init__(self, endpoint_of: Callable[[int], Endpoint | None], connect: Connect) -> None:
        self._endpoint_of = endpoint_of
        self._connect = connect
        self._peers: dict[int, tuple[Endpoint, Peer]] = {}

    def to(self, broker_id: int) -> Peer:
        """Returns the connection to a broker, and creates that connection if needed. Raises ApiError if the broker has
        no address."""
        endpoint = self._endpoint_of(broker_id)
        if endpoint is None:
            raise ApiError(ErrorCode.LEADER_NOT_AVAILABLE)
        known = self._peers.get(broker_id)
        if known is None or known[0] != endpoint:
            if known is not None:
                known[1].close()
            known = self._peers[broker_id] = endpoint, self._connect(endpoint)
        return known[1]

    def close(self) -> None:
        for _, peer in self._peers.values():
            peer.close()
        self._peers.clear()
