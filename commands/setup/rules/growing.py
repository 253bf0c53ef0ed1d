"""Decides whether `cluster grow` may run, and which nodes should become voters of the KRaft quorum."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from itertools import combinations
from typing import Final, NamedTuple

from admin.balance.layout import Moves
from admin.node_file import Controller
from client.advice import command
from client.availability.admin_source import MIN_ISR
from client.log_dirs import Directory
from commands.setup.members import Member, Membership
from commands.setup.node_settings import (
    MIN_IN_SYNC,
    REPLICAS,
    VOTER_IDS,
    NodeSpec,
    build_replication_settings,
)
from commands.setup.plan import SetupError
from common.listing import some_of
from common.machines import Topology
from common.process_layout import NODE_IDS_APART
from common.quantities import pluralize, size_text
from config.cluster_settings import Conflict
from config.safest_values import find_differences
from config.single_node import CLUSTER_ID_KEY
from protocol.ids import ZERO_UUID

_DELETING_KEYS: Final = ("log.retention.ms", "log.retention.bytes", "log.cleanup.policy", "barnabas.retention.paused")


class Minimum(NamedTuple):
    value: int
    is_own: bool
    """Whether the topic sets its own min.insync.replicas, instead of inheriting the cluster's."""


def check_nodes(cluster: Membership, local_id: int | None) -> None:
    """Raises SetupError unless the cluster can grow: it needs a quorum and at least three nodes, all running.

    `local_id` is the id of the node on this machine. `cluster grow` can change only that node's server.properties.
    """
    if not cluster.votes.voters:
        raise SetupError("this cluster has no KRaft quorum: use `barnabas cluster reassign --replicas 3`")
    if down := [each.id for each in cluster.members.values() if not each.is_serving]:
        raise SetupError(
            f"node {some_of(down)} is down. Start it, replace it with `barnabas join`, or remove it with "
            "`barnabas cluster decommission` and `unregister`"
        )
    if len(cluster.members) < REPLICAS:
        raise SetupError(
            f"the cluster has {pluralize(len(cluster.members), 'node')}, and needs three to survive the loss of one: "
            "add them with `barnabas join`"
        )
    for member in cluster.serving:
        is_local = local_id in (member.id, member.id % NODE_IDS_APART)  # The nodes of `--processes` share a file.
        if member.settings.get(CLUSTER_ID_KEY) and find_low_defaults(member) and not is_local:
            raise SetupError(
                f"the file of node {member.id} has to change: run this on {member.address.host}, with sudo or with "
                "that node's --dir"
            )


def find_low_defaults(member: Member) -> dict[str, str]:
    """Returns the replication settings that are too low on a node, each with the value that a cluster with three
    replicas needs."""
    wanted = build_replication_settings(REPLICAS)
    return {key: value for key, value in wanted.items() if int(member.settings.get(key) or value) < int(value)}


def choose_voters(cluster: Membership) -> list[Controller]:
    votes = cluster.votes
    missing = max(len(VOTER_IDS) - len(votes.voters), 0)
    if all(each.directory_id == ZERO_UUID for each in votes.voters.values()):
        if missing:
            raise SetupError(
                f"the quorum has a fixed list of voters. Run `{command('cluster', 'upgrade', 'kraft.version=1')}`, and "
                "follow 'From one node to three' in other-setups/setup-by-hand.md of the manual"
            )
        return []
    candidates = [
        Controller(*each, endpoints)
        for each in sorted(votes.observers)
        if each.id in cluster.members and (endpoints := cluster.members[each.id].controller_endpoints)
    ]
    new = [each for each in candidates if each.id not in votes.voters]
    if len(new) < missing:
        raise SetupError(
            f"only {pluralize(len(votes.voters) + len(new), 'node')} can vote, and three must. Repeat `barnabas join` "
            "with --vote on another. In a cluster that was set up by hand, they need "
            "process.roles=broker,controller; for a dedicated controller, run `barnabas cluster add-controller` on "
            "its machine"
        )
    rebuilt = [each for each in candidates if each.id in votes.silent]
    topology = Topology({}, cluster.hosts)
    chosen = min(
        combinations(new, missing),
        key=lambda some: topology.measure_overlap([*votes.voters, *(each.id for each in some)]),
    )
    return [*rebuilt, *chosen]


def find_own_member(node: NodeSpec, cluster: Membership) -> Member:
    member = cluster.members.get(node.id)
    if member is None or member.address != node.broker_address:
        raise SetupError(f"this machine is no longer node {node.id} of the cluster: run this on one of its nodes")
    return member


def check_same_retention(cluster: Membership) -> None:
    """Raises SetupError if the nodes' retention settings differ.

    Growing the cluster adds replicas on other nodes. If a new replica becomes the leader, its node's retention settings
    decide which records all replicas keep. A node with a shorter retention would then delete records.
    """
    differences = find_differences({each.id: each.settings for each in cluster.serving})
    if deleting := [each for each in differences if each.key in _DELETING_KEYS]:
        described = "; ".join(str(Conflict(each.key, each.values)) for each in deleting)
        remedy = command("config", "set", "cluster", names=[f"{each.key}={each.safest}" for each in deleting])
        raise SetupError(
            f"the nodes differ in retention, so one would delete records that another keeps: {described}. Make their "
            f"settings equal, or override all their files with the value that deletes least: `{remedy}`"
        )


def check_minimums(minimums: Mapping[str, Minimum], factors: Mapping[str, int]) -> None:
    if strict := [name for name, each in minimums.items() if each.value >= max(REPLICAS, factors.get(name, 0))]:
        lower = command("config", "set", "topic", names=[strict[0], f"{MIN_ISR}={MIN_IN_SYNC}"])
        raise SetupError(f"{some_of(strict)} would need all replicas for a write, so no node could stop: `{lower}`")


def check_space(moves: Moves, directories: Sequence[Directory]) -> None:
    """Raises SetupError if a broker lacks the disk space for its new replicas.

    Brokers that do not report their free space are not checked.
    """
    free: dict[int, int] = {}
    for directory in directories:
        if directory.usable_bytes is not None:
            free[directory.broker] = free.get(directory.broker, 0) + directory.usable_bytes
    for broker, size in free.items():
        needed = sum(each.size for each in moves.values() if broker in each.added)
        if needed > size:
            raise SetupError(f"node {broker} has {size_text(size)} free, and needs {size_text(needed)} for its copies")


def find_held_up(moves: Moves, minimums: Mapping[str, Minimum]) -> dict[str, int]:
    """Finds the topics whose min.insync.replicas is so high that they would reject writes during the reassignments.

    The result maps each of these topics to the highest min.insync.replicas with which it keeps accepting writes.
    """
    held_up: dict[str, int] = {}
    for (topic, _), move in moves.items():
        if topic in minimums and len(move.before) < held_up.get(topic, minimums[topic].value):
            held_up[topic] = len(move.before)
    return held_up
