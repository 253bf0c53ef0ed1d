"""Connections to an active controller on another node. Heartbeats, ISR changes and forwarded client requests each have
their own connection. On a shared connection they could delay one another, because responses arrive in order.

All connections go to the same node, and are replaced when the quorum leader changes. A client's request is sent in an
Envelope, and its response is returned unchanged, even with an error code. For the broker's own requests, an error code
raises ApiError.

Counterpart: NodeToControllerChannelManager (also one per purpose), ForwardingManager (KIP-590).
"""

from __future__ import annotations

from enum import Enum
from typing import Final

from broker.cluster.envelope import is_of_follower, read_response, wrap
from broker.environment.environment import Clock, Random
from broker.environment.time_slicing import compute_in_slices
from broker.network.generations import OwnGeneration
from broker.network.peer import Peer, PeerSettings, TooManyPendingRequestsError
from broker.network.reachability import OnAttempt
from broker.security.origin import Origin
from credentials.outgoing import Outgoing
from protocol.apis import VOTE
from protocol.errors import ApiError, ErrorCode
from protocol.messages.broker_heartbeat import BrokerHeartbeatRequest
from protocol.messages.broker_registration import BrokerRegistrationRequest
from protocol.messages.envelope import EnvelopeResponse
from protocol.schema import Message, UnsupportedVersionError
from raft.voters import Node

IN_FLIGHT_MAX: Final = 20
WAITING_MAX: Final = 1000
BACKOFF_S: Final = 0.05


class ConnectionPurpose(Enum):
    LIFECYCLE = "heartbeat"
    REPLICAS = "replicas"
    FORWARDING = "forwarding"


class ControllerPeers:
    def __init__(
        self,
        node_id: int,
        address: Node,
        timeout_s: float,
        clock: Clock,
        random: Random,
        security: Outgoing,
        on_attempt: OnAttempt | None = None,
        generation: OwnGeneration | None = None,
    ) -> None:
        self._security = security
        self._generation = generation
        self.address = address
        self._node_id = node_id
        self._timeout_s = timeout_s
        self._clock = clock
        self._random = random
        self._on_attempt = on_attempt
        self._peers: dict[ConnectionPurpose, Peer] = {}

    async def ask(self, request: Message, version: int) -> Message:
        """Sends one of the broker's own requests to the controller, and returns the response. Raises ApiError if the
        response has an error code, and OSError if no response arrives.
        """
        is_lifecycle = isinstance(request, BrokerHeartbeatRequest | BrokerRegistrationRequest)
        response = await self._send(
            request, ConnectionPurpose.LIFECYCLE if is_lifecycle else ConnectionPurpose.REPLICAS, version
        )
        if is_of_follower(response):
            raise ApiError(ErrorCode.NOT_CONTROLLER)
        code = getattr(response, "error_code", 0)
        if code:
            raise ApiError(ErrorCode(code), getattr(response, "error_message", None))
        return response

    async def forward(self, request: Message, version: int, origin: Origin) -> Message:
        """Forwards a client's request to the controller, and returns the response even if it has an error code."""
        response = await self._send(wrap(request, version, origin), ConnectionPurpose.FORWARDING)
        assert isinstance(response, EnvelopeResponse)
        return await compute_in_slices(read_response(response, request, version), self._clock)

    def close(self) -> None:
        for peer in self._peers.values():
            peer.close()
        self._peers.clear()

    async def _send(self, request: Message, purpose: ConnectionPurpose, version: int | None = None) -> Message:
        try:
            return await self._peer(purpose).send(request, version=version)
        except UnsupportedVersionError as error:
            raise ApiError(ErrorCode.UNSUPPORTED_VERSION, str(error)) from None
        except TooManyPendingRequestsError as error:
            raise ApiError(ErrorCode.REQUEST_TIMED_OUT, str(error)) from None

    def _peer(self, purpose: ConnectionPurpose) -> Peer:
        peer = self._peers.get(purpose)
        if peer is None:
            settings = PeerSettings(
                client_id=f"{self._node_id}-{purpose.value}",
                request_timeout_s=self._timeout_s,
                backoff_s=BACKOFF_S,
                backoff_max_s=BACKOFF_S,
                in_flight_max=1 if purpose is ConnectionPurpose.LIFECYCLE else IN_FLIGHT_MAX,
                waiting_max=WAITING_MAX,
                expected=VOTE,
                security=self._security,
                generation=self._generation,
            )
            host, port = self.address.host, self.address.port
            peer = Peer(host, port, settings, self._clock, self._random, self._on_attempt)
            self._peers[purpose] = peer
        return peer
