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
from credentials.outgoing import OPEN, Outgoing
from protocol.apis import BACKUP_CLIENT_ID, PRODUCE
from protocol.errors import ApiError, ErrorCode

if TYPE_CHECKING:
    from broker.network.peer import Peer

RECONNECT_BACKOFF_S: Final = 0.05
CHECKS_IN_FLIGHT: Final = 64
SHARE_REQUESTS_IN_FLIGHT: Final = 8


@dataclass(eq=False, repr=False)
class BrokerLinks:
    _client_id: str
    _config: NodeConfig
    _clock: Clock
    _random: Random
    _on_attempt: OnAttempt | None
    _security: Outgoing
    _in_flight_max: int = 1

    def connect(self, endpoint: Endpoint) -> Peer:
        from broker.network.peer import Peer, PeerSettings

        settings = PeerSettings(
            client_id=self._client_id,
            request_timeout_s=self._config.request_timeout_ms / 1000,
            backoff_s=RECONNECT_BACKOFF_S,
            backoff_max_s=RECONNECT_BACKOFF_S,
            in_flight_max=self._in_flight_max,
            expected=PRODUCE,
            security=self._security,
        )
        return Peer(endpoint.host, endpoint.port, settings, self._clock, self._random, self._on_attempt)


class BrokerConnections:
    """One connection per broker, which is replaced when the broker's address changes."""

    def __init__(self, endpoint_of: Callable[[int], Endpoint | None], connect: Callable[[Endpoint], Peer]) -> None:
        self._endpoint_of = endpoint_of
        self._connect = connect
        self._peers: dict[int, tuple[Endpoint, Peer]] = {}

    def to(self, broker_id: int) -> Peer:
        """Raises ApiError if the broker has no address."""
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


def to_coordinators(
    config: NodeConfig,
    clock: Clock,
    random: Random,
    on_attempt: OnAttempt | None = None,
    security: Outgoing = OPEN,
) -> BrokerLinks:
    """Connections to transaction coordinators, for AddPartitionsToTxn."""
    return BrokerLinks(f"AddPartitionsToTxnManager-{config.node_id}", config, clock, random, on_attempt, security)


def for_markers(
    config: NodeConfig,
    clock: Clock,
    random: Random,
    on_attempt: OnAttempt | None = None,
    security: Outgoing = OPEN,
) -> BrokerLinks:
    """Connections to partition leaders, for WriteTxnMarkers."""
    return BrokerLinks(f"broker-{config.node_id}-txn-marker-sender", config, clock, random, on_attempt, security)


def for_transaction_checks(
    config: NodeConfig, clock: Clock, random: Random, on_attempt: OnAttempt, security: Outgoing
) -> BrokerLinks:
    """Connections between transaction coordinators and partition leaders, for syncs and for recovery from a loss."""
    client_id = f"broker-{config.node_id}-txn-checks"
    return BrokerLinks(client_id, config, clock, random, on_attempt, security, CHECKS_IN_FLIGHT)


def for_share_groups(
    config: NodeConfig, clock: Clock, random: Random, on_attempt: OnAttempt, security: Outgoing
) -> BrokerLinks:
    """Connections to share coordinators, and to the leaders whose end offsets give the lag of a share group."""
    client_id = f"broker-{config.node_id}-share-groups"
    return BrokerLinks(client_id, config, clock, random, on_attempt, security, SHARE_REQUESTS_IN_FLIGHT)


def for_dead_letters(
    config: NodeConfig, clock: Clock, random: Random, on_attempt: OnAttempt, security: Outgoing
) -> BrokerLinks:
    """Connections to the brokers that lead the dead letter topics of share groups."""
    return BrokerLinks(f"broker-{config.node_id}-dead-letters", config, clock, random, on_attempt, security)


def for_tiered_storage(
    config: NodeConfig, clock: Clock, random: Random, on_attempt: OnAttempt, security: Outgoing
) -> BrokerLinks:
    """Connections to the leaders of `__remote_log_metadata`, and of the tiered partitions that this broker follows."""
    return BrokerLinks(f"broker-{config.node_id}-tiered-storage", config, clock, random, on_attempt, security)


def for_lag(config: NodeConfig, clock: Clock, random: Random, security: Outgoing) -> BrokerLinks:
    """Connections on which a group coordinator samples the partitions that its groups read."""
    return BrokerLinks(f"broker-{config.node_id}-lag", config, clock, random, None, security)


def for_stop_check(config: NodeConfig, clock: Clock, random: Random, security: Outgoing) -> BrokerLinks:
    """Connections on which `/can-stop` asks the brokers for their disks."""
    return BrokerLinks(f"node-{config.node_id}-can-stop", config, clock, random, None, security)


def for_backup(
    config: NodeConfig, clock: Clock, random: Random, on_attempt: OnAttempt, security: Outgoing
) -> BrokerLinks:
    """Connections between the backup's coordinator and the other brokers."""
    return BrokerLinks(BACKUP_CLIENT_ID, config, clock, random, on_attempt, security)
