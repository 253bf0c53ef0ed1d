"""Tracks which peers can be sent a request.

At most one request is in flight to each peer, and a failure causes a backoff. A peer for which no state is stored is
ready for a request.

Counterpart in Kafka: RequestManager.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from enum import Enum
from typing import Protocol

from common.backoff import exponential_delay
from raft.voters import Node

INFINITY = float("inf")
REFUSALS_MIN = 5
"""How many requests in a row a peer must reject before the retry backoff starts to grow."""
BACKOFF_MAX_MS = 1000


class Random(Protocol):
    def randrange(self, start: int, stop: int) -> int: ...


class _State(Enum):
    AWAITING_RESPONSE = 1
    BACKING_OFF = 2


@dataclass(slots=True)
class _Connection:
    """The state of a peer that has a request in flight or is in backoff.

    At `until_ms`, the request times out or the backoff ends.
    """

    state: _State
    until_ms: float
    correlation_id: int | None

    def is_over(self, now_ms: float) -> bool:
        return now_ms >= self.until_ms


class RequestManager:
    """Tracks which Raft peers have a request in flight or are in backoff, and so cannot be sent a request now."""

    def __init__(
        self, bootstrap_servers: Sequence[Node], retry_backoff_ms: int, request_timeout_ms: int, random: Random
    ) -> None:
        self._bootstrap_servers = list(bootstrap_servers)
        self._voters: Sequence[Node] = ()
        self._retry_backoff_ms = retry_backoff_ms
        self._request_timeout_ms = request_timeout_ms
        self._random = random
        self._connections: dict[int, _Connection] = {}
        self._refusals: dict[int, int] = {}
        """How many requests in a row each peer has rejected, by node id. The count survives Raft state transitions."""
        self._last_correlation_id = 0

    def set_bootstrap_servers(self, servers: Sequence[Node]) -> None:
        self._bootstrap_servers = list(servers)

    def add_bootstrap_server(self, server: Node) -> None:
        """Adds a bootstrap server unless one with the same address is already known.

        The new server replaces any earlier server with the same id.
        """
        if all((each.host, each.port) != (server.host, server.port) for each in self._bootstrap_servers):
            self._bootstrap_servers = [*(each for each in self._bootstrap_servers if each.id != server.id), server]

    def set_voters(self, voters: Sequence[Node]) -> None:
        """Sets the current voters. When this node looks for the leader, it asks both these voters and the configured
        bootstrap servers.

        The node can then still find the leader after all its bootstrap servers have been removed from the cluster.
        """
        self._voters = voters

    def _list_servers(self) -> list[Node]:
        known = {(each.host, each.port) for each in self._bootstrap_servers}
        return [*self._bootstrap_servers, *(each for each in self._voters if (each.host, each.port) not in known)]

    def on_sent(self, node: Node, now_ms: float) -> int:
        """Records that a request is being sent to `node`, and returns the request's correlation id."""
        self._last_correlation_id += 1
        self._connections[node.id] = _Connection(
            _State.AWAITING_RESPONSE, now_ms + self._request_timeout_ms, self._last_correlation_id
        )
        return self._last_correlation_id

    def is_expected(self, node: Node, correlation_id: int) -> bool:
        connection = self._connections.get(node.id)
        return connection is not None and connection.correlation_id == correlation_id

    def on_response(self, node: Node, correlation_id: int, success: bool, now_ms: float) -> None:
        if not self.is_expected(node, correlation_id):
            return  # handling it changed state, which reset the connections
        if success:
            del self._connections[node.id]
        else:
            self._connections[node.id] = _Connection(_State.BACKING_OFF, now_ms + self._backoff_ms(node), None)

    def refused(self, node: Node) -> None:
        """Records that the node responded with a rejection."""
        self._refusals[node.id] = self._refusals.get(node.id, 0) + 1

    def forget_refusals(self, node: Node) -> None:
        self._refusals.pop(node.id, None)

    def _backoff_ms(self, node: Node) -> float:
        doublings = max(0, self._refusals.get(node.id, 0) - REFUSALS_MIN)
        return max(self._retry_backoff_ms, exponential_delay(self._retry_backoff_ms, BACKOFF_MAX_MS, doublings))

    def is_ready(self, node: Node, now_ms: float) -> bool:
        connection = self._connections.get(node.id)
        return connection is None or connection.is_over(now_ms)

    def is_backing_off(self, node: Node, now_ms: float) -> bool:
        connection = self._connections.get(node.id)
        return connection is not None and connection.state is _State.BACKING_OFF and not connection.is_over(now_ms)

    def has_timed_out(self, node: Node, now_ms: float) -> bool:
        connection = self._connections.get(node.id)
        return connection is not None and connection.state is _State.AWAITING_RESPONSE and connection.is_over(now_ms)

    def ready_at(self, node: Node, now_ms: float) -> float:
        """Returns the time at which the next request may be sent to `node`.

        If a request is in flight, this is the time at which that request times out. The node is ready sooner if the
        response arrives.
        """
        connection = self._connections.get(node.id)
        return now_ms if connection is None else max(now_ms, connection.until_ms)

    def has_request_in_flight(self, now_ms: float) -> bool:
        return any(
            connection.state is _State.AWAITING_RESPONSE and not connection.is_over(now_ms)
            for connection in self._connections.values()
        )

    def ready_bootstrap_server(self, now_ms: float) -> Node | None:
        """Returns a bootstrap server that can be sent a request now. The search starts at a random position in the
        list.

        Returns None while any request is in flight, or if all servers are backing off.
        """
        servers = self._list_servers()
        if not servers or self.has_request_in_flight(now_ms):
            return None
        start = self._random.randrange(0, len(servers))
        servers = servers[start:] + servers[:start]
        return next((node for node in servers if self.is_ready(node, now_ms)), None)

    def bootstrap_server_at(self, now_ms: float) -> float:
        """Returns the time at which the next request may be sent to a bootstrap server.

        Bootstrap servers are asked only while this node has no request in flight to any peer. If requests are in
        flight, the result is the earliest of their timeouts. A response may end the wait sooner.
        """
        servers = self._list_servers()
        if not servers:
            return INFINITY
        in_flight = [
            connection.until_ms
            for connection in self._connections.values()
            if connection.state is _State.AWAITING_RESPONSE and not connection.is_over(now_ms)
        ]
        if in_flight:
            return min(in_flight)
        return min(self.ready_at(node, now_ms) for node in servers)

    def reset(self, node: Node) -> None:
        self._connections.pop(node.id, None)

    def reset_all(self) -> None:
        self._connections.clear()
