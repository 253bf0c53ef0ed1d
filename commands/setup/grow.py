"""`barnabas cluster grow`: gives a running cluster three voters and three replicas of everything.

Each step compares the cluster with the goal, so an interrupted command resumes when it is run again. The cluster's
original node has to restart once, because the default replication factors cannot be changed at runtime. The restart
waits until the other nodes can take over.
"""

from __future__ import annotations

import argparse
import os
from collections.abc import Callable
from functools import partial
from pathlib import Path

from admin.balance.layout import Moves
from admin.vote_advice import find_critical_machines
from admin.votes import give_vote
from client.availability.rules import Allowances
from client.client import Client
from client.elections import elect_leaders, find_led_by_others
from commands.setup.grow_replicas import ReplicaGrowth
from commands.setup.host_checks import open_installation
from commands.setup.host_keys import HostKeys
from commands.setup.installation import Installation
from commands.setup.log_directories import check_can_start
from commands.setup.members import (
    Membership,
    check_members_reachable,
    read_membership,
    wait_until_each_can_stop,
)
from commands.setup.node_settings import read_spec
from commands.setup.node_setup import NodeSetup, WantedFiles
from commands.setup.plan import Plan, SetupError, say
from commands.setup.rules.growing import check_nodes, choose_voters, find_low_defaults, find_own_member
from commands.terminal.rows import warn
from common.listing import some_of
from common.machines import find_machines
from common.paths import exists
from config.single_node import CLUSTER_ID_KEY


def grow(client: Client, options: argparse.Namespace, wait_for_moves: Callable[[Moves], None]) -> None:
    plan = Plan()
    cluster_id = str(client.retry(client.view).cluster_id)
    local = _find_local_node(plan, options.dir, cluster_id)
    if local is not None and not options.dry_run:
        local = local.finish_interrupted_restart()
    cluster = read_membership(client)
    check_nodes(cluster, None if local is None else local.node.id)
    if local is not None:
        check_members_reachable(cluster)
    for each in choose_voters(cluster):
        plan.add(f"Give node {each.id} a vote", partial(give_vote, client, each))
    folder = _find_state_folder() if local is None else local.installation.folder
    growth = ReplicaGrowth(client, cluster, options, folder, cluster_id, wait_for_moves)
    growth.plan_copies(plan)
    if local is not None and _plan_local_node(local, cluster):
        plan.add("Replicate the topics that were created meanwhile", growth.replicate)
    growth.plan_minimums(plan)
    nodes = sorted({*cluster.members, *cluster.votes.voters})
    plan.add("Spread the leaders, and check that any one node can stop", lambda: _finish(client, growth, nodes))
    if plan.execute(is_dry_run=options.dry_run):
        _print_summary(client, growth)


def _find_local_node(plan: Plan, folder: str | None, cluster_id: str) -> NodeSetup | None:
    """Returns the `NodeSetup` for the node on this machine.

    Returns None in three cases:

    - This machine has no node.
    - The node belongs to another cluster.
    - The user has no permission to read the node's cluster key file.
    """
    installation = Installation(folder)
    if not os.access(installation.key, os.R_OK) or not installation.is_set_up:
        return None
    key = installation.read_key_in_use()
    return (
        NodeSetup(plan, open_installation(folder), read_spec(installation), key)
        if key.cluster_id == cluster_id
        else None
    )


def _find_state_folder() -> Path:
    return Path(os.environ.get("XDG_STATE_HOME") or os.path.expanduser("~/.local/state"), "barnabas")


def _plan_local_node(local: NodeSetup, cluster: Membership) -> bool:
    """Plans two changes to the files of this machine's node: raising its default replication settings, and storing the
    cluster's current addresses.

    Returns whether the node must restart.
    """
    member = find_own_member(local.node, cluster)
    keys = HostKeys(local.installation)
    key = keys.choose()
    local = local.with_key(cluster.update_addresses(key))
    low = find_low_defaults(member)
    if (low or exists(local.installation.restart_marker)) and not local.was_running:
        start = local.installation.format_command("service", "start")
        raise SetupError(f"node {member.id} was started by hand, and cannot be restarted: stop it, and run `{start}`")
    # The file may have the new defaults already, while the node still runs with the low ones.
    wanted = WantedFiles(settings=low, forces_restart=bool(low), forces_reminder=local.key != key)
    files = local.plan_files(keys.installed, wanted)
    if files.needs_restart:
        check_can_start(local.installation, local.node)
        local.plan_start(files, has_new_data=False)
    return files.needs_restart


def _finish(client: Client, growth: ReplicaGrowth, nodes: list[int]) -> None:
    growth.replicate()
    wait_until_each_can_stop(client, nodes, Allowances())
    if partitions := find_led_by_others(client, ()):
        elect_leaders(client, partitions)


def _print_summary(client: Client, growth: ReplicaGrowth) -> None:
    cluster = read_membership(client)
    members = cluster.serving
    say("Every partition has three replicas, and any one node can stop.")
    if any(each.settings.get(CLUSTER_ID_KEY) for each in members):
        say(
            "Run `barnabas client NAME` again, so that applications can start while the first node is down.",
            "Save cluster.key again, because it now has all addresses.",
        )
    for machine, voters in find_critical_machines(find_machines(cluster.hosts), cluster.votes.voters).items():
        warn(
            f"nodes {some_of(voters)} share {machine}, whose loss stops the cluster: `barnabas doctor` says what to do"
        )
    if weak := growth.find_low_minimums():
        warn(f"min.insync.replicas is set to 1 for {some_of(weak)}, so a write may be acknowledged with only one copy")
    for member in members:
        if low := find_low_defaults(member):
            lines = " ".join(f"{key}={value}" for key, value in low.items())
            warn(
                f"new topics can still get too few replicas. Put this into the file of node {member.id}, and restart "
                f"it: {lines}"
            )
