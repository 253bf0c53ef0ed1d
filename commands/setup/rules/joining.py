"""Decides whether a node may join a running cluster, and whether it becomes a voter of the KRaft quorum."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

from client.topics import Topic
from commands.setup.installation import Installation
from commands.setup.members import Membership
from commands.setup.node_settings import (
    VOTER_IDS,
    NodeSpec,
    is_loopback,
)
from commands.setup.plan import SetupError
from commands.setup.rules.host import advise_moving_away
from common.machines import find_machines
from config.restore_keys import GENERATION
from storage.checkpoints import MetaProperties


def check_own_data(node: NodeSpec, identity: MetaProperties, cluster_id: str) -> None:
    if (identity.cluster_id, identity.node_id) != (cluster_id, node.id):
        raise SetupError(
            f"{node.data} has the data of node {identity.node_id} of cluster {identity.cluster_id}: move it away, or "
            "choose another folder with --data"
        )


def check_id(node: NodeSpec, cluster: Membership, *, is_running: bool, has_data: bool) -> None:
    """Raises SetupError if the node cannot join the cluster under its node id.

    For example, another machine may be running a node with that id. `is_running` and `has_data` describe the node on
    this host.
    """
    registered = cluster.members.get(node.id)
    is_this_node = is_running and (
        registered is None or registered.address == node.broker_address or not registered.is_serving
    )
    if node.id in cluster.votes.liveness.running and not is_this_node:
        where = "" if registered is None else f" on {registered.address.host}"
        free = next(each for each in range(1, len(cluster.members) + 3) if each not in {*cluster.members, node.id})
        raise SetupError(
            f"node {node.id} is running{where}. To add a node, use the id {free}. To replace it, stop it first"
        )
    for other in cluster.members.values():
        if other.id != node.id and other.address == node.broker_address:
            raise SetupError(f"{node.host} is the address of node {other.id}: use that id to rebuild it")
    if cluster.votes.voters.keys() == {node.id} and not has_data:
        raise SetupError(f"node {node.id} is the only voter, so no other can rebuild it: use `barnabas init --restore`")


def check_same_history(
    installation: Installation, folders: Sequence[Path], cluster: Membership, generation: str | None
) -> None:
    """Raises SetupError if the node's data is from before the cluster was restored.

    Such a node can never join. The cluster id does not reveal the problem, because a restore keeps that id. But a
    restore changes the cluster's generation setting, which holds the id of the latest restore.

    `generation` is that setting's value in the node's metadata log, or None if the node has no metadata yet.
    """
    generations = {each.settings.get(GENERATION, "") for each in cluster.serving}
    if generation is not None and generations - {"", generation}:
        raise SetupError(
            f"the data in {', '.join(map(str, folders))} is from before the cluster was restored, and must not run "
            f"again: {advise_moving_away(installation, folders)}. Then run this again"
        )


def check_remaining_disks(
    installation: Installation, node_id: int, folders: Sequence[Path], cluster: Membership
) -> None:
    """Checks a node that has lost its metadata log, but still has partitions in the log directories `folders`.

    Raises SetupError if the node is not a member of the cluster. That happens if the node was removed, or if the
    cluster was restored without it. In both cases, the node's partitions are outdated.
    """
    if folders and node_id not in cluster.members:
        raise SetupError(
            f"the cluster has no node {node_id}, so the partitions in {', '.join(map(str, folders))} are from before "
            f"its restore or the node's removal: {advise_moving_away(installation, folders)}. Then run this again"
        )


def check_same_network(node: NodeSpec, cluster: Membership) -> None:
    for other in cluster.serving:
        if is_loopback(node.host) != is_loopback(other.address.host):
            raise SetupError(
                f"{node.host} and {other.address.host} of node {other.id} cannot be in one cluster: only one of "
                "them can be reached from other machines. `barnabas change-address` gives a node another address"
            )


def check_settings_known(cluster: Membership, *, has_file: bool) -> None:
    """Raises SetupError if neither a running node nor this host's server.properties can supply the cluster's settings.

    Without these settings, the node would use the default retention, and could delete records that the cluster is meant
    to keep.
    """
    if not cluster.serving and not has_file:
        raise SetupError("no node is currently serving clients, so the cluster's settings are unknown: run this again")


def needs_controller(node_id: int, cluster: Membership) -> bool:
    """Whether a joining node must get the controller role, even if the user did not pass `--vote`."""
    voters = cluster.votes.voters
    return node_id in voters or (node_id in VOTER_IDS and len(voters) < len(VOTER_IDS))


def needs_vote(node: NodeSpec, cluster: Membership, *, is_requested: bool) -> bool:
    """Whether `join` should make a controller node a voter of the quorum. This depends on the current number of voters:

    - One: no, because two voters tolerate no more failures than one. `cluster grow` later adds the second and the third
      voter together.
    - Two: yes.
    - Three or more: only if the node is a voter already, or if the user has asked for it (`is_requested`).
    """
    voters = cluster.votes.voters
    is_wanted = is_requested or node.id in voters or len(voters) < len(VOTER_IDS)
    return node.is_controller and len(voters) > 1 and is_wanted


def find_voters_on_same_machine(node: NodeSpec, cluster: Membership) -> list[int]:
    machines = find_machines(cluster.hosts | {node.id: node.host})
    return sorted(each for each in cluster.votes.voters.keys() - {node.id} if machines.get(each) == machines[node.id])


def find_only_copies(node_id: int, topics: Sequence[Topic]) -> list[str]:
    """Returns the topics that would lose records if the node rejoined with an empty disk.

    In each of these topics, the node has the only up-to-date replica of some partition.
    """
    return [topic.name for topic in topics if any(each.heirs == [node_id] for each in topic.partitions)]
