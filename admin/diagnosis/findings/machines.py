"""Checks what would stop if a single machine were lost, using the rules of the `can-stop` command.

The check looks only at where the replicas and voters are placed, and assumes that all nodes are running and in sync. So
restarting a node does not change the findings.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Final

from admin.diagnosis import kinds
from admin.diagnosis.finding import Finding, Severity, some
from admin.diagnosis.findings.addresses import suggest_change
from admin.diagnosis.findings.quorum import has_unused_votes
from admin.diagnosis.remedy import Advice, advise, join_steps
from admin.diagnosis.setups import is_generated
from admin.diagnosis.snapshot import Quorum, Snapshot, Topic
from admin.vote_advice import VOTERS_FOR_ONE_FAILURE, choose_new_voter, find_critical_machines, suggest_new_vote
from client.availability.rules import Allowances, PartitionState, find_obstacles
from client.broker_hosts import complete_hosts
from common.machines import Machine, find_machines, group_by_machine
from common.quantities import pluralize
from protocol.extensions.node_status import HOSTS
from protocol.features import KRAFT_VERSION

MACHINES_MIN: Final = 3
"""The minimum number of machines that a cluster needs to tolerate the loss of any one of them.

In a smaller cluster, the findings about machine loss are notes instead of warnings.
"""
_UNAVOIDABLE: Final = Allowances(single_replica=True, min_isr_equals_replicas=True)
"""The risks to ignore when checking whether a machine can be lost, such as topics with a single replica.

Moving replicas cannot remove these risks, and other findings already report them.
"""


def find(snapshot: Snapshot) -> Iterator[Finding]:
    yield from _find_replicas(snapshot)
    if snapshot.quorum is not None and not has_unused_votes(snapshot, snapshot.quorum):
        yield from _find_voters(snapshot, snapshot.quorum)


def list_hosts(snapshot: Snapshot) -> dict[int, str | None]:
    if known := next(filter(None, (each.read_status(HOSTS) for each in snapshot.brokers)), None):
        return {each.id: known.get(each.id) for each in snapshot.brokers}
    reported = {each.id: each.inter_broker_host for each in snapshot.brokers}
    if not any(reported.values()):
        return reported  # The clients' addresses alone are too little evidence for an alarm.
    return complete_hosts({each.id: each.host for each in snapshot.brokers}, reported)


def find_topics_sharing_machines(snapshot: Snapshot) -> list[Topic]:
    """Returns the topics that have several replicas of a partition on one machine.

    `collect_shared_machines` fetches the min.insync.replicas of these topics.
    """
    machines = find_machines(list_hosts(snapshot))
    if len(set(machines.values())) == len(machines):
        return []
    return [
        topic
        for topic in snapshot.topics
        if any(
            len({machines.get(node, node) for node in each.replicas}) < len(each.replicas) for each in topic.partitions
        )
    ]


def _count_known(machines: Mapping[int, Machine]) -> int:
    return len({each for each in machines.values() if isinstance(each, str)})


def _find_all_machines(snapshot: Snapshot) -> dict[int, Machine]:
    """Returns the machine of each node, by node id.

    The result always covers the brokers. It also covers the quorum's voters if the machine of at least one broker is
    known.
    """
    hosts = list_hosts(snapshot)
    if snapshot.quorum is not None and _count_known(find_machines(hosts)):
        hosts = {each.id: each.host for each in snapshot.quorum.voters} | hosts
    return find_machines(hosts)


def _choose_severity(snapshot: Snapshot) -> Severity:
    return Severity.WARNING if _count_known(_find_all_machines(snapshot)) >= MACHINES_MIN else Severity.NOTE


def _find_replicas(snapshot: Snapshot) -> Iterator[Finding]:
    machines = find_machines(list_hosts(snapshot))
    partitions = []
    for topic in find_topics_sharing_machines(snapshot):
        for each in topic.partitions:
            replicas = each.target_replicas or each.replicas
            partitions.append(PartitionState(topic.name, each.number, replicas, replicas, topic.min_isr or 1))
    for machine, nodes in group_by_machine(machines).items():
        own = set(nodes)
        sharing = [each for each in partitions if len(own.intersection(each.replicas)) > 1]
        if obstacles := find_obstacles(own, sharing, {}, None, _UNAVOIDABLE):
            yield Finding(
                kinds.REPLICAS_SHARE_MACHINE,
                _choose_severity(snapshot),
                f"the loss of {machine} would stop {pluralize(len(obstacles), 'partition')} with several replicas on "
                f"its nodes {some(nodes)}: {some(f'{each.topic}-{each.partition}' for each in obstacles)}",
                _describe_spreading(snapshot, machines, max(len(each.replicas) for each in sharing)),
                str(machine),
            )


def _describe_spreading(snapshot: Snapshot, machines: Mapping[int, Machine], replicas: int) -> Advice:
    usable = {machines[each.id] for each in snapshot.brokers if not each.is_cordoned}
    first = f"add a machine, because only {len(usable)} can hold replicas. Then " if len(usable) < replicas else ""
    return advise(f"{first}spread the replicas", suggest_change(snapshot, "cluster", "rebalance"))


def _find_voters(snapshot: Snapshot, quorum: Quorum) -> Iterator[Finding]:
    voters = [each.id for each in quorum.voters]
    machines = _find_all_machines(snapshot)
    critical = find_critical_machines(machines, voters)
    # A rehearsal on one host gets the advice too, if it has lost its third voter.
    is_meaningful = _count_known(machines) or (len(voters) == 2 and is_generated(snapshot))
    if not critical or not is_meaningful or len(machines) < VOTERS_FOR_ONE_FAILURE:
        return
    names = " or ".join(each if isinstance(each, str) else f"node {each}" for each in critical)
    yield Finding(
        kinds.QUORUM_NEEDS_MACHINE,
        _choose_severity(snapshot),
        f"the loss of {names} would stop the cluster, because the quorum has {pluralize(len(voters), 'voter')} "
        f"(node {', '.join(map(str, sorted(voters)))}) and needs {len(voters) // 2 + 1}",
        _describe_new_voter(snapshot, machines, voters),
        # It takes that finding's place while a controller without a vote restarts.
        tracked_as=kinds.CONTROLLER_WITHOUT_VOTE,
    )


def _describe_new_voter(snapshot: Snapshot, machines: Mapping[int, Machine], voters: list[int]) -> Advice:
    candidates = (each.id for each in snapshot.brokers if not (each.is_fenced or each.is_cordoned))
    node = choose_new_voter(machines, voters, candidates)
    place, add = suggest_new_vote(node, list_hosts(snapshot), is_generated=is_generated(snapshot))
    steps = [(f"add a voter {place}", add)]
    groups = group_by_machine({each: machines.get(each, each) for each in voters})
    if surplus := [each for own in groups.values() for each in own[1:]]:
        removal = suggest_change(snapshot, "cluster", "remove-controller", str(surplus[-1]))
        if len(groups) >= VOTERS_FOR_ONE_FAILURE:
            steps.clear()
        steps.append(("remove a voter that shares its machine", removal))
    if snapshot.finalized and not snapshot.finalized.get(KRAFT_VERSION):
        upgrade = suggest_change(snapshot, "cluster", "upgrade", f"{KRAFT_VERSION}=1")
        steps.insert(0, ("allow the voters to change (see other-setups/setup-by-hand.md in the manual)", upgrade))
    return join_steps(
        *(advise(f"Then {text}" if number else text, line) for number, (text, line) in enumerate(steps)),
        "Repeat that for a third machine" if len(groups) == 1 else "",
    )
