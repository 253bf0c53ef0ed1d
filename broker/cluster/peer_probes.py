"""Probes the listeners of other brokers, to find those that this broker cannot connect to.

A probe opens a new connection and closes it without sending anything. An existing connection would prove nothing,
because a new firewall rule often leaves existing connections open. No login is attempted. The peer's kernel accepts the
connection, so the probe succeeds even if the peer's process is too busy to respond.

A probe should not show up in the peer's metrics or log, or count against its connection limits. So only brokers that
filter out probes are probed (`broker/network/server/probe_filter.py`). Apache Kafka has no
such filter.
"""

from __future__ import annotations

import asyncio
import math
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Final, NamedTuple

from broker.environment.environment import Clock
from broker.metadata.broker_hosts import list_hosts
from broker.metadata.image import ClusterImage
from broker.metadata.registrations import BrokerRegistration, Endpoint
from common.machines import Machine, find_machines, group_by_machine
from config.node_config import NodeConfig
from protocol.extensions.node_health import (
    HEALTH_FEATURE,
    HealthReport,
    ListenerHealth,
    ListenerRole,
    find_listeners_lost_by_all,
)
from raft.voters import VoterSet

INTERVAL_S: Final = 2.5
TIMEOUT_S: Final = 2.5
UNROUTED_INTERVAL_S: Final = 30.0
"""The time between probes (connection attempts) of a client listener that this broker has never reached."""
RECENT_FAILURE_S: Final = 15.0
"""How long a listener counts as recently failed after a failed connection attempt (probe).

Suppose that a port of broker 3 was blocked, and has just opened again. Broker 1 already reaches the port, but broker 2
has not probed it again and still reports a failure. The controller could conclude that broker 2 is faulty. To prevent
that, broker 1 reports the listener as recently failed.

This period is long enough for every broker to probe the listener again and report the result.
"""
PEERS_MAX: Final = 4
"""The maximum number of machines that one broker probes. This keeps the cost from growing with the cluster."""


class Target(NamedTuple):
    node: int
    role: ListenerRole
    name: str
    host: str
    port: int


@dataclass(slots=True)
class _ProbeState:
    broker_epoch: int
    due_s: float = -math.inf
    has_result: bool = False
    failing_since_s: float | None = None
    failed_s: float = -math.inf
    task: asyncio.Task[None] | None = None

    def cancel(self) -> None:
        if self.task is not None:
            self.task.cancel()


def find_targets(cluster: ClusterImage, voters: VoterSet, config: NodeConfig) -> list[Target]:
    brokers = (
        each
        for each in cluster.brokers.values()
        if each.id == config.node_id or (each.is_active and HEALTH_FEATURE in each.supported_features)
    )
    hosts = {config.node_id: "", **list_hosts(brokers, config.inter_broker_listener_name)}
    peers = choose_peers(config.node_id, find_machines(hosts))
    return [target for each in peers for target in _targets_of(cluster.brokers[each], cluster, voters, config)]


def choose_peers(node: int, machines: Mapping[int, Machine]) -> list[int]:
    """Returns the ids of the brokers that the broker `node` probes.

    The machines form a ring, and each machine probes all brokers on the next `PEERS_MAX` machines. If the probing
    machine has several brokers, they divide that work. Brokers on the same machine do not probe each other, because no
    firewall lies between them.
    """
    groups = list(group_by_machine(machines).values())
    position, own = next((position, each) for position, each in enumerate(groups) if node in each)
    following = [*groups[position + 1 :], *groups[:position]][:PEERS_MAX]
    return [peer for each in following for peer in each[own.index(node) % len(each) :: len(own)]]


def _targets_of(
    broker: BrokerRegistration, cluster: ClusterImage, voters: VoterSet, config: NodeConfig
) -> Iterator[Target]:
    replication = broker.listeners.get(config.inter_broker_listener_name)
    if replication is None:
        return
    yield Target(broker.id, ListenerRole.REPLICATION, replication.name, replication.host, replication.port)
    for each in broker.listeners.values():
        # Containers advertise localhost to the clients on their host. From here, that leads to another program.
        if each is not replication and (_is_loopback(replication) or not _is_loopback(each)):
            yield Target(broker.id, ListenerRole.CLIENTS, each.name, each.host, each.port)
    name = config.controller_listener_names[0]
    controller = cluster.controllers.get(broker.id)
    # Until a new machine gets its vote, the voter with its id is the machine that it replaces.
    is_voter = any(key.id == broker.id and key.directory_id in (None, *broker.directories) for key in voters.keys)
    if is_voter and (voter := voters.node(broker.id, name)) is not None:
        yield Target(broker.id, ListenerRole.CONTROLLER, name, voter.host, voter.port)
    elif controller is not None and controller.incarnation_id == broker.incarnation_id and name in controller.listeners:
        # It will get its vote at this address.
        endpoint = controller.listeners[name]
        yield Target(broker.id, ListenerRole.CONTROLLER, name, endpoint.host, endpoint.port)


def _is_loopback(endpoint: Endpoint) -> bool:
    return endpoint.host in ("localhost", "::1") or endpoint.host.startswith("127.")


class PeerProbes:
    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._states: dict[Target, _ProbeState] = {}
        self._reached: set[Target] = set()
        """The listeners that a probe has reached at least once. A failed probe of such a listener counts as a fault.

        A listener stays in this set when its broker restarts. So a port that is blocked after the restart still counts
        as a fault.
        """

    def update(self, cluster: ClusterImage, targets: list[Target]) -> None:
        """Sets the listeners to probe. Earlier failed probes of a broker are forgotten if that broker has since been
        fenced or restarted."""
        for target, state in list(self._states.items()):
            if target not in targets or state.broker_epoch != cluster.broker_epoch(target.node):
                self._states.pop(target).cancel()
        for target in targets:
            self._states.setdefault(target, _ProbeState(cluster.broker_epoch(target.node)))
        registered = {
            (each.host, each.port) for broker in cluster.brokers.values() for each in broker.listeners.values()
        }
        self._reached = {each for each in self._reached if (each.host, each.port) in registered or each in targets}

    def start_due(self) -> None:
        now_s = self._clock.monotonic()
        for target, state in self._states.items():
            if state.task is None and now_s >= state.due_s:
                state.task = asyncio.get_running_loop().create_task(self._probe(target, state))

    async def _probe(self, target: Target, state: _ProbeState) -> None:
        from broker.network.connector import accepts  # a node by itself never needs it

        started_s = self._clock.monotonic()
        if await accepts(target.host, target.port, TIMEOUT_S):
            self._reached.add(target)
            state.failing_since_s = None
        else:
            state.failed_s = self._clock.monotonic()
            if state.failing_since_s is None:
                state.failing_since_s = started_s
        is_unrouted = target.role is ListenerRole.CLIENTS and target not in self._reached
        state.due_s = started_s + (UNROUTED_INTERVAL_S if is_unrouted else INTERVAL_S)
        state.has_result = True
        state.task = None

    def describe(self, responsive_s: float) -> Iterator[ListenerHealth]:
        """Yields the health of each probed listener.

        `responsive_s` is the time since this process last stalled. During a stall, probes can time out even if the
        listener is healthy. So a listener is never reported as failing for longer than `responsive_s`.
        """
        now_s = self._clock.monotonic()
        # A failure takes longer than a success, so a part of a peer's first results would look too good.
        incomplete = {target.node for target, state in self._states.items() if not state.has_result}
        for target, state in self._states.items():
            if target.node in incomplete:
                continue
            failing_ms = None
            if state.failing_since_s is not None:
                failing_ms = int(min(now_s - state.failing_since_s, responsive_s) * 1000)
            node, role, name, host, port = target
            is_recent = now_s - state.failed_s < RECENT_FAILURE_S
            yield ListenerHealth(node, name, role, host, port, failing_ms, target in self._reached, is_recent)

    def find_closed_peers(self) -> set[int]:
        """Returns the ids of the brokers that consumers may be unable to connect to.

        A broker is included if the latest probe of one of its listeners has failed. Only probes sent by this broker
        count. Failures are ignored for controller listeners, and for client listeners that seem to admit only
        applications.
        """
        listeners = tuple(self.describe(0.0))
        lost_by_all = find_listeners_lost_by_all([HealthReport(listeners=listeners)])
        return {
            each.node
            for each in listeners
            if each.failing_ms is not None
            and each.should_be_reachable
            and each.role != ListenerRole.CONTROLLER
            and each.name not in lost_by_all
        }

    def close(self) -> None:
        for state in self._states.values():
            state.cancel()
