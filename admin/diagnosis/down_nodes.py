"""Decides which nodes are up and which are down, from a `Snapshot` of the cluster. Does no I/O."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, NamedTuple

from admin.diagnosis.setups import find_service
from admin.diagnosis.snapshot import Outcome, Snapshot
from common.quantities import duration_text, pluralize

SILENT_MS: Final = 10_000
"""A node counts as cut off from the active controller if it has not fetched metadata for this long."""
NO_RESPONSE: Final = (Outcome.REFUSED, Outcome.TIMEOUT, Outcome.NO_ROUTE, Outcome.SILENT, Outcome.UNKNOWN_NAME)


class NodeStates(NamedTuple):
    up: frozenset[int] = frozenset()
    down: frozenset[int] = frozenset()

    @property
    def total(self) -> int:
        return len(self.up) + len(self.down)

    def __str__(self) -> str:
        return f"{len(self.up)} of {pluralize(self.total, 'node')} up"


def find_node_states(snapshot: Snapshot) -> NodeStates:
    """Classifies brokers and voters as up or down.

    A broker does not count as down just because this machine cannot connect to it: the broker may advertise a wrong
    address. The cluster must show a sign of the failure too, such as a fenced broker or a lost quorum.
    """
    listed = {each.id for each in snapshot.brokers}
    voters = {each.id for each in snapshot.quorum.voters} if snapshot.quorum else set()
    silent_voters = {each for each in voters if (measure_silence_ms(snapshot, each) or 0) > SILENT_MS}
    unreachable = {each.id for each in snapshot.brokers if each.probe and each.probe.outcome in NO_RESPONSE}
    has_answer = any(each.probe and each.probe.outcome is Outcome.ANSWERS for each in snapshot.brokers)
    down = {each.id for each in snapshot.brokers if each.is_fenced}
    down |= list_replica_holders(snapshot) - listed  # Older clusters do not list fenced brokers.
    down |= silent_voters - listed - {each.id for each in (snapshot.quorum.observers if snapshot.quorum else ())}
    # Without an active controller, nothing can fence a broker that has stopped.
    down |= unreachable if snapshot.no_quorum and has_answer else unreachable & silent_voters
    return NodeStates(frozenset((listed | voters) - down), frozenset(down))


def lacks_majority(snapshot: Snapshot) -> bool:
    """Whether the cluster cannot change its metadata. A leader that has lost its majority responds for some seconds."""
    if snapshot.no_quorum or snapshot.quorum is None:
        return bool(snapshot.no_quorum)
    voters = {each.id for each in snapshot.quorum.voters}
    # The leader's broker can be fenced while its controller runs.
    down = voters & find_node_states(snapshot).down - {snapshot.quorum.leader}
    return 0 < len(voters) <= 2 * len(down)


def list_replica_holders(snapshot: Snapshot) -> set[int]:
    return {broker for topic in snapshot.topics for each in topic.partitions for broker in each.replicas}


def measure_silence_ms(snapshot: Snapshot, node: int) -> float | None:
    """Returns the time since a node last fetched metadata from the active controller.

    The result is infinite if the node has never fetched, and None if the time is unknown.
    """
    quorum = snapshot.quorum
    fetched_ms = {each.id: each.last_fetch_ms for each in (*quorum.observers, *quorum.voters)} if quorum else {}
    if quorum is None or node not in fetched_ms or fetched_ms.get(quorum.leader, -1) < 0:
        return None
    return float("inf") if fetched_ms[node] < 0 else max(0, fetched_ms[quorum.leader] - fetched_ms[node])


def has_no_duties(snapshot: Snapshot, node: int) -> bool:
    """Whether a node is known to have no replicas and no vote, as after a decommission."""
    if snapshot.quorum is None or snapshot.unknown:  # The user may not be allowed to see all topics.
        return False
    return node not in list_replica_holders(snapshot) | {each.id for each in snapshot.quorum.voters}


def find_voter_host(snapshot: Snapshot, node: int) -> str | None:
    return next((each.host for each in snapshot.quorum.voters if each.id == node), None) if snapshot.quorum else None


def find_host(snapshot: Snapshot, node: int) -> str | None:
    """Returns the name by which the user knows a node. Containers all advertise `localhost`, so that comes last."""
    advertised = next((each.host for each in snapshot.brokers if each.id == node), None)
    names = [each for each in (find_service(snapshot, node), advertised, find_voter_host(snapshot, node)) if each]
    return min(names, key=lambda each: each == "localhost", default=None)


def name_nodes(nodes: Sequence[int]) -> str:
    *others, last = nodes
    return f"nodes {', '.join(map(str, others))} and {last}" if others else f"node {last}"


def describe_down_node(snapshot: Snapshot, node: int) -> str:
    host, silence_ms = find_host(snapshot, node), measure_silence_ms(snapshot, node)
    name = f"node {node} ({host})" if host else f"node {node}"
    duties = ". It has no replicas and no vote, as after a decommission" * has_no_duties(snapshot, node)
    if silence_ms is None or silence_ms == float("inf"):
        return f"{name} is down or unreachable{duties}"
    state = "down or unreachable" if silence_ms > SILENT_MS else "down or still starting"
    return f"{name} is {state} (last seen {duration_text(silence_ms // 1000)} ago){duties}"
