"""Decides whether nodes can stop without making a partition or the quorum unavailable. It is pure.

`client/availability/stop_check.py` collects the inputs. Apache Kafka has no counterpart.

The rules:

- Every partition counts, including internal ones and those that are unavailable already.
- A partition that is being reassigned is checked twice: it must stay writable with its old replicas, and also with its
  new ones.
- A replica is unavailable if its disk is full or its broker does not respond.
- A voter is unavailable if it lags. It is also unavailable if its certificate has expired, because it could not connect
  for the next election. Apache Kafka's controllers do not report expired certificates.
- The nodes of one `serve --processes` command stop together. So a check for one of these nodes treats all of them as
  stopping, even those that are down.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence, Set
from typing import Final, NamedTuple

from client.cluster import observers_of
from common.listing import some_of
from protocol.extensions.voter_conditions import is_certificate_expired, is_metadata_disk_full
from protocol.messages.describe_quorum import DescribeQuorumResponse

FETCH_WAIT_MS: Final = 500
"""How long the quorum's leader may delay its response to a metadata fetch.

The leader may record a fetch's time only when it responds. So a node that crashes while its fetch is waiting can seem
to have fetched up to this long after the crash.
"""
PATIENCE_MS: Final = 4000
"""How long a node may go without fetching metadata before it counts as down."""
POLL_S: Final = 0.2

QUORUM: Final = "quorum"
OFFLINE: Final = "offline"
UNDER_MIN_ISR: Final = "under-min-isr"
SINGLE_REPLICA: Final = "single-replica"
UNKNOWN: Final = "unknown"
"""The `Obstacle.kind` that is used when too little is known to tell whether a node can stop."""

ALLOW_SINGLE_REPLICA: Final = "allow-single-replica"
ALLOW_MIN_ISR_EQUALS_REPLICAS: Final = "allow-min-isr-equals-replicas"


class Allowances(NamedTuple):
    """The risks that the operator accepts when stopping a node, such as taking a single-replica partition offline.

    These risks follow from a topic's configuration, so waiting does not remove them. There is no allowance for a
    temporary risk, such as a replica that is still catching up.
    """

    single_replica: bool = False
    min_isr_equals_replicas: bool = False
    """Whether to accept partitions whose min.insync.replicas equals their replica count.

    Such partitions reject writes with acks=all while any replica is stopped, but can still be read.
    """


class PartitionState(NamedTuple):
    topic: str
    partition: int
    replicas: Sequence[int]
    """The partition's replicas. During a reassignment, this includes both the old and the new ones."""
    isr: Sequence[int]
    """The in-sync replicas; empty if the partition has no leader.

    Eligible leader replicas (ELR) are not included, because they do not acknowledge writes.
    """
    min_isr: int
    adding: Sequence[int] = ()
    removing: Sequence[int] = ()
    unwritable: Mapping[int, str] = {}
    """The brokers whose replica is in a full or offline log directory, each with the reason."""


class Liveness(NamedTuple):
    """Which nodes are running, judging by their fetches of the metadata log. Brokers fetch it too, as observers."""

    voters: frozenset[int]
    current_voters: frozenset[int]
    """The voters that are running and have caught up."""
    observers: frozenset[int]
    running: frozenset[int]
    is_verified: bool = True
    """Whether `running` was determined from the nodes' fetch times.

    False if the quorum reports no fetch times, in which case all nodes are assumed to be running.
    """
    disk_full: frozenset[int] = frozenset()
    """The running voters whose metadata log is on a full disk.

    These voters can vote only until their reserved disk space runs out.
    """
    certificate_expired: frozenset[int] = frozenset()
    """The running voters whose certificate has expired. They vote only for as long as their connections stay open."""
    faulty: Mapping[int, str] = {}
    """The running voters whose disk hangs or whose port is closed. Each voter's id maps to a description of the
    fault."""

    @property
    def reliable_voters(self) -> frozenset[int]:
        """The voters that could take part in an election of the quorum's leader now."""
        return self.current_voters.difference(self.certificate_expired, self.faulty)

    def why_missing(self, voter: int) -> str:
        """Returns why a voter could not take part in an election now."""
        if voter in self.faulty:
            return f"controller {voter} cannot vote: {self.faulty[voter]}"
        if voter in self.certificate_expired:
            return f"controller {voter} has an expired certificate"
        return f"controller {voter} {'lags or has lost its vote' if voter in self.running else 'is down'}"


class Obstacle(NamedTuple):
    kind: str
    reason: str
    topic: str | None = None
    partition: int | None = None
    option: str | None = None
    """The command-line option with which the operator can stop the node despite this obstacle. None if there is no such
    option."""


class LivenessMonitor:
    """Determines which nodes are running, from a series of DescribeQuorum responses.

    A node that has just died stays in the ISR and among the voters for several seconds, so those lists prove nothing.
    Instead, the monitor notes the time of the first DescribeQuorum response. A node counts as running only if it
    fetches metadata after that time. All times are from the quorum leader's clock.
    """

    def __init__(self) -> None:
        self._epoch: int | None = None
        self._since_ms = 0

    def observe(self, quorum: DescribeQuorumResponse.PartitionData, expected: Collection[int] = ()) -> Liveness | None:
        """Processes one DescribeQuorum response, and returns which nodes are running.

        The monitor needs time to see the voters catch up, and to see the nodes in `expected` fetch metadata. While it
        is still waiting for any of these nodes, the result is None. The caller must then call again with a newer
        response.
        """
        voters = frozenset(each.replica_id for each in quorum.current_voters)
        observers = frozenset(each.replica_id for each in quorum.observers)
        leader = next((each for each in quorum.current_voters if each.replica_id == quorum.leader_id), None)
        replicas = (*quorum.current_voters, *quorum.observers)
        # A leader that has just removed itself is no voter.
        now_ms = leader.last_fetch_timestamp if leader else max(each.last_fetch_timestamp for each in replicas)
        if now_ms < 0:  # Before Kafka 3.3 there are no timestamps.
            return Liveness(voters, voters, observers, voters | observers | frozenset(expected), is_verified=False)
        if quorum.leader_epoch != self._epoch or now_ms < self._since_ms - FETCH_WAIT_MS:
            self._epoch, self._since_ms = quorum.leader_epoch, now_ms + FETCH_WAIT_MS
        since_ms = self._since_ms
        running = {quorum.leader_id, *(each.replica_id for each in replicas if each.last_fetch_timestamp > since_ms)}
        current = {each.replica_id for each in quorum.current_voters if each.last_caught_up_timestamp > since_ms}
        current |= voters & {quorum.leader_id}
        # A node that has long been silent is not waited for. The leader may list an observer's old directories too.
        fetched_ms = {each.replica_id: each.last_fetch_timestamp for each in observers_of(quorum)}
        fetched_ms |= {each.replica_id: each.last_fetch_timestamp for each in quorum.current_voters}
        awaited = (voters - current) | (set(expected) - running)
        if now_ms < since_ms + PATIENCE_MS and any(
            not 0 <= fetched_ms.get(node, -1) < now_ms - PATIENCE_MS for node in awaited
        ):
            return None
        full = running & {each.replica_id for each in quorum.current_voters if is_metadata_disk_full(each)}
        expired = running & {each.replica_id for each in quorum.current_voters if is_certificate_expired(each)}
        return Liveness(
            voters,
            frozenset(current),
            observers,
            frozenset(running),
            disk_full=frozenset(full),
            certificate_expired=frozenset(expired),
        )


def find_obstacles(
    stopping: Set[int],
    partitions: Iterable[PartitionState],
    down: Mapping[int, str],
    liveness: Liveness | None,
    allowances: Allowances,
) -> list[Obstacle]:
    """Returns the reasons why the `stopping` nodes cannot stop safely, or an empty list if they can.

    There is one reason for each partition that would be unavailable after the stop, even if it is unavailable already.
    The controller quorum is checked in the same way.

    `down` has the brokers that are not running, with an explanation for each broker id. They count as down even if the
    metadata still lists them as in sync. `liveness` is None for a cluster without a KRaft quorum.
    """
    found = [] if liveness is None else list(_check_quorum(stopping, liveness))
    for each in partitions:
        if not (allowances.single_replica and len(each.replicas) - len(each.removing) == 1):
            obstacle = _check_partition(each, stopping, {**each.unwritable, **down})
            if obstacle is not None and not (
                allowances.min_isr_equals_replicas and obstacle.option == ALLOW_MIN_ISR_EQUALS_REPLICAS
            ):
                found.append(obstacle)
    return found


def _check_quorum(stopping: Set[int], liveness: Liveness) -> Iterator[Obstacle]:
    voters = liveness.voters
    left, needed = liveness.reliable_voters - stopping, len(voters) // 2 + 1
    if len(left) < needed:
        reason = f"the quorum would have {len(left)} of {len(voters)} voters, and needs {needed}"
        missing = map(liveness.why_missing, sorted(voters - liveness.reliable_voters - stopping))
        yield Obstacle(QUORUM, "; ".join([reason, *missing]))
    elif not liveness.is_verified and not voters.isdisjoint(stopping):
        yield Obstacle(UNKNOWN, "the quorum does not report which voters are running; Kafka 3.3 and later do")


def _check_partition(state: PartitionState, stopping: Set[int], down: Mapping[int, str]) -> Obstacle | None:
    def obstacle(kind: str, reason: str, option: str | None = None) -> Obstacle:
        return Obstacle(kind, reason, state.topic, state.partition, option)

    in_sync = set(state.isr) - down.keys()
    left = in_sync - stopping
    needed = min(state.min_isr, len(state.replicas))  # as the leader computes it
    if len(state.replicas) == 1 and not left:
        verb, where = "would be" if in_sync else "is", _name_broker(state.replicas[0], down)
        return obstacle(SINGLE_REPLICA, f"{verb} offline: its only replica is on {where}", ALLOW_SINGLE_REPLICA)
    if len(left) < needed:
        lagging = [_name_broker(each, down) for each in sorted(set(state.replicas) - in_sync - stopping)]
        cause = f"not in sync: {', '.join(lagging)}" if lagging else f"it has only {len(state.replicas)} replicas"
        if not left:
            return obstacle(OFFLINE, f"{'would be' if in_sync else 'is'} offline; {cause}")
        verb = "has" if left == in_sync else "would have"
        is_unavoidable = needed == len(state.replicas) and not (lagging or state.adding or state.removing)
        return obstacle(
            UNDER_MIN_ISR,
            f"{verb} {len(left)} of the {needed} in-sync replicas that it needs; {cause}",
            ALLOW_MIN_ISR_EQUALS_REPLICAS if is_unavoidable else None,
        )
    if state.removing and down.keys().isdisjoint(state.adding):
        # The reassignment may complete at any moment, and take the old replicas out of the ISR.
        left = (left | set(state.adding)) - set(state.removing) - stopping
        needed = min(state.min_isr, len(state.replicas) - len(state.removing))
        if len(left) < needed:
            return obstacle(
                UNDER_MIN_ISR if left else OFFLINE,
                f"would have {len(left)} of the {needed} in-sync replicas that it needs after its reassignment",
            )
    return None


def _name_broker(broker: int, down: Mapping[int, str]) -> str:
    return f"broker {broker} ({down[broker]})" if broker in down else f"broker {broker}"


def describe_obstacles(obstacles: Iterable[Obstacle]) -> list[str]:
    """Returns one line of text for each reason why nodes cannot stop. The line names the affected partitions."""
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
