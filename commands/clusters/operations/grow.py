"""`barnabas cluster grow`: gives a cluster three voters and three replicas of everything, while clients run.

Each step compares the cluster with the goal, so a repeated command continues. The first node restarts once, because
Kafka's default replication factors are read-only; that happens only when the others can take over.
"""

from __future__ import annotations

import argparse
import os
from functools import partial
from pathlib import Path

from admin.node_file import Controller
from client.advice import command
from client.availability.rules import Allowances
from client.client import Client
from client.elections import elect_leaders
from commands.clusters.arguments import client_of
from commands.clusters.operations.add_controller import give_vote
from commands.clusters.operations.elect import find_led_by_others
from commands.clusters.operations.grow_replicas import ReplicaGrowth
from commands.setup.host_checks import check_reachable, open_installation
from commands.setup.installation import Installation
from commands.setup.members import Member, Membership, connect_as_admin, read_membership, wait_until_each_can_stop
from commands.setup.node_options import choose_key
from commands.setup.node_settings import CLIENTS, CONTROLLER, REPLICAS, VOTER_IDS, build_replication_settings, read_spec
from commands.setup.node_setup import NodeSetup
from commands.setup.plan import Plan, SetupError, say
from commands.terminal.rows import warn
from common.exits import OK
from common.listing import some_of
from common.quantities import pluralize
from config.single_node import CLUSTER_ID_KEY
from protocol.ids import ZERO_UUID


def run(options: argparse.Namespace) -> int:
    plan = Plan()
    with connect_as_admin(Installation(options.dir)) if options.dir else client_of(options) as client:
        cluster_id = str(client.retry(client.view).cluster_id)
        local = _find_local_node(plan, options.dir, cluster_id)
        if local is not None and not options.dry_run:
            local.finish_interrupted_restart()
        cluster = read_membership(client)
        _check_nodes(cluster, local)
        for each in _choose_voters(cluster):
            plan.add(f"Give node {each.id} a vote", partial(give_vote, client, each))
        folder = _find_state_folder() if local is None else local.installation.folder
        growth = ReplicaGrowth(client, cluster, options, folder, cluster_id)
        growth.plan_copies(plan)
        if local is not None and _plan_local_node(local, cluster):
            plan.add("Replicate the topics that were created meanwhile", growth.replicate)
        growth.plan_minimums(plan)
        nodes = sorted({*cluster.members, *cluster.votes.voters})
        plan.add("Spread the leaders, and check that any one node can stop", lambda: _finish(client, growth, nodes))
        if plan.execute(is_dry_run=options.dry_run):
            _print_summary(client, growth)
    return OK


def _find_local_node(plan: Plan, folder: str | None, cluster_id: str) -> NodeSetup | None:
    """Returns this machine's node, if it belongs to the cluster and the user may change it."""
    installation = Installation(folder)
    if not os.access(installation.key, os.R_OK) or not installation.is_set_up:
        return None
    key = choose_key(installation, None)
    return (
        NodeSetup(plan, open_installation(folder), read_spec(installation), key)
        if key.cluster_id == cluster_id
        else None
    )


def _find_state_folder() -> Path:
    return Path(os.environ.get("XDG_STATE_HOME") or os.path.expanduser("~/.local/state"), "barnabas")


def _check_nodes(cluster: Membership, local: NodeSetup | None) -> None:
    if not cluster.votes.voters:
        raise SetupError("this cluster has no KRaft quorum: use `barnabas cluster reassign --replicas 3`")
    if down := [each.id for each in cluster.members.values() if not each.is_serving]:
        raise SetupError(
            f"node {some_of(down)} does not serve. Start it, replace it with `barnabas join`, or remove it with "
            "`barnabas cluster decommission` and `unregister`"
        )
    if len(cluster.members) < REPLICAS:
        raise SetupError(
            f"the cluster has {pluralize(len(cluster.members), 'node')}, and needs three to survive the loss of one: "
            "add them with `barnabas join`"
        )
    for member in cluster.serving:
        is_local = local is not None and local.node.id == member.id
        if member.settings.get(CLUSTER_ID_KEY) and _find_low_defaults(member) and not is_local:
            raise SetupError(
                f"the file of node {member.id} has to change: run this on {member.address.host}, with sudo or with "
                "that node's --dir"
            )
        for name, address in member.endpoints.items() if local is not None else ():
            if name in (CLIENTS, CONTROLLER):
                check_reachable(member.id, address)


def _find_low_defaults(member: Member) -> dict[str, str]:
    """Returns the values that the node needs, so that new topics get three replicas."""
    wanted = build_replication_settings(REPLICAS)
    return {key: value for key, value in wanted.items() if int(member.settings.get(key) or value) < int(value)}


def _choose_voters(cluster: Membership) -> list[Controller]:
    votes = cluster.votes
    missing = max(len(VOTER_IDS) - len(votes.voters), 0)
    if all(each.directory_id == ZERO_UUID for each in votes.voters.values()):
        if missing:
            raise SetupError(
                f"the quorum has a fixed list of voters. Run `{command('cluster', 'upgrade', 'kraft.version=1')}`, and "
                "follow 'From one node to three' in the manual"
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
            f"only {pluralize(len(votes.voters) + len(new), 'node')} can vote, and three must. Join nodes with the ids "
            "1, 2 and 3. In a cluster that was set up by hand, they need process.roles=broker,controller; for a "
            "dedicated controller, run `barnabas cluster add-controller` on its machine"
        )
    rebuilt = [each for each in candidates if each.id in votes.voters and each.id in votes.silent]
    return [*rebuilt, *new[:missing]]


def _plan_local_node(local: NodeSetup, cluster: Membership) -> bool:
    """Plans the node's new defaults and addresses. Returns whether it restarts."""
    member = cluster.members.get(local.node.id)
    if member is None or member.address != local.node.broker_address:
        raise SetupError(f"this machine is no longer node {local.node.id} of the cluster: run this on one of its nodes")
    old_key = local.key
    local.key = cluster.update_addresses(old_key)
    local.overrides = _find_low_defaults(member)
    local.needs_restart |= bool(local.overrides)
    if local.needs_restart and not local.is_running:
        start = local.installation.format_command("service", "start")
        raise SetupError(f"node {member.id} was started by hand, and cannot be restarted: stop it, and run `{start}`")
    local.plan_files(old_key)
    if local.needs_restart:
        local.plan_start()
    return local.needs_restart


def _finish(client: Client, growth: ReplicaGrowth, nodes: list[int]) -> None:
    growth.replicate()
    wait_until_each_can_stop(client, nodes, Allowances())
    if partitions := find_led_by_others(client, ()):
        elect_leaders(client, partitions)


def _print_summary(client: Client, growth: ReplicaGrowth) -> None:
    members = read_membership(client).serving
    say("Every partition has three replicas, and any one node can stop.")
    if any(each.settings.get(CLUSTER_ID_KEY) for each in members):
        say(
            "Run `barnabas client NAME` again, so that applications can start while the first node is down.",
            "Save cluster.key again, because it now has all addresses.",
        )
    if weak := growth.find_low_minimums():
        warn(f"min.insync.replicas is set to 1 for {some_of(weak)}, so a write may be acknowledged with only one copy")
    for member in members:
        if low := _find_low_defaults(member):
            lines = " ".join(f"{key}={value}" for key, value in low.items())
            warn(
                f"new topics can still get too few replicas. Put this into the file of node {member.id}, and restart "
                f"it: {lines}"
            )
