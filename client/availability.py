"""Decides whether nodes can stop without making a partition or the quorum unavailable. It is pure.

`barnabas cluster can-stop` collects the inputs through Kafka's admin API (`admin/availability.py`), and the route
`/can-stop` takes them from a node's metadata (`broker/web/can_stop.py`). Apache Kafka has no counterpart.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Sequence, Set
from typing import Final, NamedTuple

from client.listing import some_of
from protocol.messages.describe_quorum import DescribeQuorumResponse

FETCH_WAIT_MS: Final = 500
"""The quorum's leader holds a fetch this long, and may record it at the end, even if its sender has died."""
PATIENCE_MS: Final = 4000
"""A node that sends no fetch for this long counts as down."""
POLL_S: Final = 0.2

QUORUM: Final = "quorum"
OFFLINE: Final = "offline"
UNDER_MIN_ISR: Final = "under-min-isr"
SINGLE_REPLICA: Final = "single-replica"
UNKNOWN: Final = "unknown"
"""The kind of an obstacle that stands for missing information."""


class PartitionState(NamedTuple):
    topic: str
    partition: int
    replicas: Sequence[int]
    """During a reassignment, both the old and the new ones."""
    isr: Sequence[int]
    """Empty if the partition has no leader. Eligible leader replicas are not included: they acknowledge nothing."""
    min_isr: int
    adding: Sequence[int] = ()
    removing: Sequence[int] = ()


class Liveness(NamedTuple):
    """The nodes that follow the metadata log. Brokers do so too, as observers."""

    voters: frozenset[int]
    current_voters: frozenset[int]
    """The voters that are running and have caught up."""
    observers: frozenset[int]
    running: frozenset[int]


class Obstacle(NamedTuple):
    kind: str
    reason: str
    topic: str | None = None
    partition: int | None = None


class LivenessMonitor:
    """Finds the running nodes in successive DescribeQuorum responses.

    A node that has just died stays in the ISR and among the voters for seconds. So it counts as running only if it
    fetches metadata after the first response. All times are from the leader's clock.
    """

    def __init__(self) -> None:
        self._epoch: int | None = None
        self._since_ms = 0

    def observe(self, quorum: DescribeQuorumResponse.PartitionData, expected: Collection[int] = ()) -> Liveness | None:
        """Returns None if another response is needed to decide about a voter or one of the `expected` nodes."""
        voters = frozenset(each.replica_id for each in quorum.current_voters)
        observers = frozenset(each.replica_id for each in quorum.observers)
        leader = next((each for each in quorum.current_voters if each.replica_id == quorum.leader_id), None)
        replicas = (*quorum.current_voters, *quorum.observers)
        # A leader that has just removed itself is no voter.
        now_ms = leader.last_fetch_timestamp if leader else max(each.last_fetch_timestamp for each in replicas)
        if now_ms < 0:  # Before Kafka 3.3 there are no timestamps.
            return Liveness(voters, voters, observers, voters | observers | frozenset(expected))
        if quorum.leader_epoch != self._epoch or now_ms < self._since_ms - FETCH_WAIT_MS:
            self._epoch, self._since_ms = quorum.leader_epoch, now_ms + FETCH_WAIT_MS
        since_ms = self._since_ms
        running = {quorum.leader_id, *(each.replica_id for each in replicas if each.last_fetch_timestamp > since_ms)}
        current = {each.replica_id for each in quorum.current_voters if each.last_caught_up_timestamp > since_ms}
        current |= voters & {quorum.leader_id}
        if (current < voters or not running.issuperset(expected)) and now_ms < since_ms + PATIENCE_MS:
            return None
        return Liveness(voters, frozenset(current), observers, frozenset(running))


def find_obstacles(
    stopping: Set[int],
    partitions: Iterable[PartitionState],
    down: Set[int],
    liveness: Liveness | None,
    *,
    allows_single_replica: bool = False,
) -> list[Obstacle]:
    """Returns everything that would be unavailable without the `stopping` nodes, even if it is unavailable already.

    `down` are brokers that do not run, although the metadata may still list them as in sync. `liveness` is None for a
    cluster without a KRaft quorum.
    """
    found = [] if liveness is None else list(_check_quorum(stopping, liveness))
    for each in partitions:
        if not (allows_single_replica and len(each.replicas) - len(each.removing) == 1):
            obstacle = _check_partition(each, stopping, down)
            if obstacle is not None:
                found.append(obstacle)
    return found


def _check_quorum(stopping: Set[int], liveness: Liveness) -> Iterator[Obstacle]:
    voters = liveness.voters
    left, needed = liveness.current_voters - stopping, len(voters) // 2 + 1
    if len(left) < needed:
        reason = f"the quorum would have {len(left)} of {len(voters)} voters, and needs {needed}"
        for node in sorted(voters - liveness.current_voters - stopping):
            reason += f"; controller {node} {'lags or has lost its vote' if node in liveness.running else 'is down'}"
        yield Obstacle(QUORUM, reason)


def _check_partition(state: PartitionState, stopping: Set[int], down: Set[int]) -> Obstacle | None:
    def obstacle(kind: str, reason: str) -> Obstacle:
        return Obstacle(kind, reason, state.topic, state.partition)

    in_sync = set(state.isr) - down
    left = in_sync - stopping
    needed = min(state.min_isr, len(state.replicas))  # as the leader computes it
    if len(state.replicas) == 1 and not left:
        verb = "would be" if in_sync else "is"
        return obstacle(SINGLE_REPLICA, f"{verb} offline: its only replica is on broker {state.replicas[0]}")
    if len(left) < needed:
        lagging = sorted(set(state.replicas) - in_sync - stopping)
        cause = f"not in sync: broker {some_of(lagging)}" if lagging else f"it has only {len(state.replicas)} replicas"
        if not left:
            return obstacle(OFFLINE, f"{'would be' if in_sync else 'is'} offline; {cause}")
        verb = "has" if left == in_sync else "would have"
        return obstacle(UNDER_MIN_ISR, f"{verb} {len(left)} of the {needed} in-sync replicas that it needs; {cause}")
    if state.removing and down.isdisjoint(state.adding):
        # The reassignment may complete at any moment, and take the old replicas out of the ISR.
        left = (left | set(state.adding)) - set(state.removing) - stopping
        needed = min(state.min_isr, len(state.replicas) - len(state.removing))
        if len(left) < needed:
            return obstacle(
                UNDER_MIN_ISR if left else OFFLINE,
                f"would have {len(left)} of the {needed} in-sync replicas that it needs after its reassignment",
            )
    return None


def describe_obstacles(obstacles: Iterable[Obstacle]) -> list[str]:
    """Returns a line for each reason, with the partitions that it applies to."""
    partitions: dict[str, list[str]] = {}
    for each in obstacles:
        names = partitions.setdefault(each.reason, [])
        if each.topic is not None:
            names.append(f"{each.topic}-{each.partition}")
    return [f"{some_of(names)}: {reason}" if names else reason for reason, names in partitions.items()]


def describe_verdict(stopping: Set[int], obstacles: Sequence[Obstacle]) -> str:
    nodes = f"node{'s' if len(stopping) > 1 else ''} {', '.join(map(str, sorted(stopping)))}"
    if not obstacles:
        return f"{nodes} can stop"
    return "\n  ".join([f"{nodes} cannot stop:", *describe_obstacles(obstacles)])
