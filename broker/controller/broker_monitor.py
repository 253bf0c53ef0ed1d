"""Detects a dead broker process immediately, without waiting for its session to expire.

When a process dies, its connections break and its ports refuse new ones. The controller watches the connection on which
each broker sent its latest heartbeat. When that connection breaks, the controller connects to the broker's listener as
a test. A newly active controller tests every unfenced broker. If the connection is refused, and no heartbeat has
arrived meanwhile, the broker is fenced at once. The test is repeated a few times, because the kernel closes a dead
process's sockets one by one.

A connection can also be refused although the broker is alive. The cause may be a firewall, a broker on another machine
that advertises `localhost`, or a new broker that does not listen yet. So a refusal counts only if this node has reached
the same listener before. To prepare for that, every controller, active or not, connects to each broker as soon as that
broker is unfenced.

Two kinds of broker are still fenced only when their session expires:

- A hung or unreachable broker, because it does not refuse connections.
- A broker that this node has never reached.

If a broker's heartbeat connection has broken, a new process with the same log directories may replace the broker
immediately. The new process does not have to wait until the broker is fenced.

Apache Kafka has no counterpart: it notices a killed broker only after `broker.session.timeout.ms`.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable
from typing import Final, Protocol

from broker.controller.heartbeats import BrokerIncarnation
from broker.metadata.delta import MetadataDelta
from broker.metadata.image import MetadataImage
from broker.metadata.publishers import LoaderManifest
from broker.metadata.registrations import Endpoint

logger = logging.getLogger(__name__)

TRIES_S: Final = (0.0, 0.02, 0.1, 0.3, 1.0, 3.0)
"""The delay before each attempt to connect to a broker. The attempts test whether the broker's process has died."""
FIRST_TRIES_S: Final = (0.0, 0.1, 0.5, 2.0, 10.0, 30.0)
"""The delay before each attempt to connect to a newly unfenced broker. The attempts test whether it is reachable."""
CONNECT_TIMEOUT_S: Final = 1.0

Accepts = Callable[[str, int, float], Awaitable[bool | None]]
"""Given (host, port, timeout in seconds), returns whether a process listens there, or None if that is unknown."""


class MonitoredConnection(Protocol):
    on_lost: Callable[[], None] | None


class MonitoredSessions(Protocol):
    def unfenced_brokers(self) -> list[BrokerIncarnation]:
        """Returns the unfenced brokers, except the one in this process.

        The list is empty while this controller is not active.
        """
        ...

    def endpoint_of(self, incarnation: BrokerIncarnation, listener_name: str) -> Endpoint | None:
        """Returns the broker's endpoint for the named listener, or another of its endpoints if it lacks that listener.
        Returns None unless this incarnation is registered and unfenced.
        """
        ...

    def last_heartbeat_s(self, incarnation: BrokerIncarnation) -> float | None: ...

    def on_connection_lost(self, incarnation: BrokerIncarnation) -> None: ...

    def fence_dead(self, incarnation: BrokerIncarnation) -> None: ...


class MonitoringController(Protocol):
    @property
    def sessions(self) -> MonitoredSessions: ...

    def add_leadership_listener(self, listener: Callable[[], None]) -> None: ...


class BrokerMonitor:
    """Fences a broker as soon as the broker's listener refuses connections. The monitor also receives all metadata
    changes, and so knows which brokers are unfenced.
    """

    def __init__(self, node_id: int, controller: MonitoringController, listener_name: str, accepts: Accepts) -> None:
        """Creates the monitor. `listener_name` names the inter-broker listener."""
        self._node_id = node_id
        self._sessions = controller.sessions
        self._listener_name = listener_name
        self._accepts = accepts
        self._connections: dict[BrokerIncarnation, dict[MonitoredConnection, None]] = {}
        self._checks: dict[BrokerIncarnation, asyncio.Task[None]] = {}
        self._serving: dict[int, BrokerIncarnation] = {}
        """The unfenced brokers by id, except the one in this process."""
        self._reached: set[BrokerIncarnation] = set()
        self._first_tries: dict[BrokerIncarnation, asyncio.Task[None]] = {}
        controller.add_leadership_listener(self._on_leadership)

    def on_heartbeat(self, incarnation: BrokerIncarnation, connection: MonitoredConnection) -> None:
        """Records that a heartbeat of the broker arrived on the connection."""
        known = self._connections.setdefault(incarnation, {})
        if connection not in known:
            known[connection] = None
            connection.on_lost = lambda: self._on_lost(incarnation, connection)

    def close(self) -> None:
        for task in (*self._checks.values(), *self._first_tries.values()):
            task.cancel()

    # ---- brokers that this controller can reach

    def on_metadata(self, delta: MetadataDelta, image: MetadataImage, manifest: LoaderManifest) -> None:
        if delta.cluster_delta is None:
            return
        for broker_id, broker in delta.cluster_delta.brokers.changes.items():
            before = self._serving.pop(broker_id, None)
            after = None
            if broker is not None and not broker.fenced and broker_id != self._node_id:
                after = self._serving[broker_id] = BrokerIncarnation(broker_id, broker.epoch)
            if before is not None and before != after:
                self._forget(before)
            where = None if broker is None else broker.endpoint(self._listener_name)
            if after is not None and after != before and where is not None:
                self._first_tries[after] = asyncio.get_running_loop().create_task(self._reach(after, where))

    def _forget(self, incarnation: BrokerIncarnation) -> None:
        self._reached.discard(incarnation)
        first_tries = self._first_tries.pop(incarnation, None)
        if first_tries is not None:
            first_tries.cancel()

    async def _reach(self, incarnation: BrokerIncarnation, where: Endpoint) -> None:
        for pause_s in FIRST_TRIES_S:
            await asyncio.sleep(pause_s)
            if await self._accepts(where.host, where.port, CONNECT_TIMEOUT_S):
                self._reached.add(incarnation)
                return
        logger.info(
            "Broker %d cannot be reached from here at %s:%d, which it advertises. It stays in the cluster while "
            "it sends heartbeats; if its process dies, the controller notices it at the end of the session.",
            incarnation.id,
            where.host,
            where.port,
        )

    # ---- brokers that have died

    def _on_lost(self, incarnation: BrokerIncarnation, connection: MonitoredConnection) -> None:
        known = self._connections.get(incarnation, {})
        known.pop(connection, None)
        if not known:
            self._connections.pop(incarnation, None)
            self._sessions.on_connection_lost(incarnation)
            self._check(incarnation)

    def _on_leadership(self) -> None:
        for incarnation in self._sessions.unfenced_brokers():
            self._check(incarnation)

    def _check(self, incarnation: BrokerIncarnation) -> None:
        if incarnation not in self._checks:
            check = asyncio.get_running_loop().create_task(self._try(incarnation))
            self._checks[incarnation] = check
            check.add_done_callback(lambda _: self._checks.pop(incarnation, None))

    async def _try(self, incarnation: BrokerIncarnation) -> None:
        heartbeat_s = self._sessions.last_heartbeat_s(incarnation)
        for pause_s in TRIES_S:
            await asyncio.sleep(pause_s)
            where = self._sessions.endpoint_of(incarnation, self._listener_name)
            if where is None or self._sessions.last_heartbeat_s(incarnation) != heartbeat_s:
                return
            if await self._accepts(where.host, where.port, CONNECT_TIMEOUT_S) is False:
                if self._sessions.last_heartbeat_s(incarnation) != heartbeat_s:
                    return
                if incarnation in self._reached:
                    self._sessions.fence_dead(incarnation)
                else:
                    self._sessions.on_connection_lost(incarnation)
                return
