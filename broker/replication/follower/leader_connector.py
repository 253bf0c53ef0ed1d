"""Creates the replica fetchers' connections to leaders, from the configuration.

Counterpart: BrokerBlockingSender, and the parts of RemoteLeaderEndPoint that read the configuration.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from broker.environment.environment import Clock, Random
from broker.metadata.registrations import Endpoint
from broker.network.reachability import OnAttempt
from broker.replication.follower.fetchers import FetchSettings
from client.credentials.outgoing import OPEN, Outgoing
from config.node_config import NodeConfig
from protocol.apis import PRODUCE

if TYPE_CHECKING:
    from broker.network.peer import Peer

RECONNECT_BACKOFF_S: Final = 0.01
"""This is short because fetchers pause by themselves, for longer each time."""
BATCH_BYTES_MAX: Final = 100 * 1024 * 1024
"""How large a batch may be that exceeds all limits; the first batch of a response is sent anyway."""


class LeaderConnector:
    def __init__(
        self,
        config: NodeConfig,
        clock: Clock,
        random: Random,
        on_attempt: OnAttempt | None = None,
        security: Outgoing = OPEN,
    ) -> None:
        self._security = security
        self._config = config
        self._clock = clock
        self._random = random
        self._on_attempt = on_attempt

    def connect(self, endpoint: Endpoint, client_id: str) -> Peer:
        from broker.network.peer import Peer, PeerSettings

        config = self._config
        settings = PeerSettings(
            client_id=client_id,
            request_timeout_s=config.replica_socket_timeout_ms / 1000,
            backoff_s=RECONNECT_BACKOFF_S,
            backoff_max_s=RECONNECT_BACKOFF_S,
            max_frame_bytes=config.replica_fetch_response_max_bytes + BATCH_BYTES_MAX,
            expected=PRODUCE,
            security=self._security,
        )
        return Peer(endpoint.host, endpoint.port, settings, self._clock, self._random, self._on_attempt)


def fetch_settings(config: NodeConfig) -> FetchSettings:
    return FetchSettings(
        broker_id=config.node_id,
        fetchers_per_source=config.num_replica_fetchers,
        wait_max_ms=config.replica_fetch_wait_max_ms,
        min_bytes=config.replica_fetch_min_bytes,
        max_bytes=config.replica_fetch_max_bytes,
        response_max_bytes=config.replica_fetch_response_max_bytes,
        backoff_max_s=config.replica_fetch_backoff_ms / 1000,
    )
