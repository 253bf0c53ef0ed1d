"""Sends Raft's requests to the other quorum members, with one lazily opened connection per address.

Raft itself limits its requests to one per member, and backs off after failures. So this module handles only connections
and API versions. The quorum's members can change, so connections could pile up. When there are too many, the least
recently used one is closed. Counterpart: KafkaNetworkChannel.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from broker.environment.environment import Clock, Random
from broker.network.generations import OwnGeneration
from broker.network.reachability import OnAttempt
from broker.network.traffic import Traffic
from credentials.outgoing import Outgoing
from protocol.apis import VOTE
from protocol.schema import Message
from raft.voters import Node

if TYPE_CHECKING:
    from broker.network.peer import Peer

PEERS_MAX: Final = 64
RECONNECT_BACKOFF_S: Final = 0.02
RECONNECT_BACKOFF_MAX_S: Final = 0.5


class RaftTransport:
    """Sends Raft requests to other quorum members over the network. Implements `raft.driver.Transport`."""

    def __init__(
        self,
        node_id: int,
        request_timeout_s: float,
        clock: Clock,
        random: Random,
        security: Outgoing,
        on_attempt: OnAttempt | None = None,
        generation: OwnGeneration | None = None,
    ) -> None:
        self._security = security
        self._generation = generation
        self._node_id = node_id
        self._request_timeout_s = request_timeout_s
        self._clock = clock
        self._random = random
        self._on_attempt = on_attempt
        self.traffic = Traffic()
        self._peers: dict[tuple[str, int], Peer] = {}

    async def send(self, node: Node, request: Message) -> Message:
        return await self._peer(node.host, node.port).send(request)

    def close(self) -> None:
        for peer in self._peers.values():
            peer.close()
        self._peers.clear()

    def _peer(self, host: str, port: int) -> Peer:
        peer = self._peers.pop((host, port), None)
        if peer is None:
            peer = self._new_peer(host, port)
        self._peers[host, port] = peer
        if len(self._peers) > PEERS_MAX:
            self._peers.pop(next(iter(self._peers))).close()
        return peer

    def _new_peer(self, host: str, port: int) -> Peer:
        from broker.network.peer import Peer, PeerSettings  # a quorum of one never needs it

        settings = PeerSettings(
            client_id=f"raft-client-{self._node_id}",
            request_timeout_s=self._request_timeout_s,
            setup_timeout_s=self._request_timeout_s,
            backoff_s=RECONNECT_BACKOFF_S,
            backoff_max_s=RECONNECT_BACKOFF_MAX_S,
            in_flight_max=2,
            waiting_max=16,
            expected=VOTE,
            security=self._security,
            generation=self._generation,
        )
        return Peer(host, port, settings, self._clock, self._random, self._on_attempt, self.traffic)
