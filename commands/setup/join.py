"""`barnabas join`: adds a node, rebuilds an emptied one, or replaces a dead one.

It formats a disk only after the running cluster has responded, and the new directory gets a vote only once it has
caught up. Auto-join stays off, so a replaced machine that returns cannot ask for its vote.
"""

from __future__ import annotations

import argparse
from pathlib import Path

from msgspec.structs import replace

from admin.node_file import NodeFile
from admin.votes import give_vote
from broker.node.formatting import METADATA_DIRECTORY
from client.addresses import Address
from client.client import Client
from client.errors import ClientError
from client.topics import all_topics
from commands.setup import backup_store
from commands.setup.carried_settings import SettingsPlanner, ask_for_settings
from commands.setup.cluster_key import ClusterKey
from commands.setup.host_checks import check_empty, list_contents, open_installation, read_identity
from commands.setup.members import Membership, check_members_reachable, connect_with_key, read_membership, set_addresses
from commands.setup.node_options import choose_key, choose_node, read_receivers, share_receivers
from commands.setup.node_settings import REPLICAS, choose_ports
from commands.setup.node_setup import NodeSetup
from commands.setup.peer_checks import check_own_ports, warn_of_faulty_nodes
from commands.setup.plan import Plan, SetupError, say
from commands.setup.rules import joining
from commands.setup.summary import describe_host
from commands.terminal.rows import warn
from common.listing import some_of
from config.restore_keys import GENERATION
from credentials.errors import HandshakeError
from fsck.metadata_salvage import SalvagedMetadata
from storage.files import DiskFiles


def run(options: argparse.Namespace) -> None:
    installation = open_installation(options.dir)
    old_key = installation.read_key()
    key = choose_key(installation, options.key)
    node = choose_node(installation, options, options.id, REPLICAS)
    receivers = read_receivers(options)
    identity = read_identity(node.find_data())
    if identity is None:
        check_empty(node.data)
    else:
        joining.check_own_data(node, identity, key.cluster_id)
    with _connect(key, old_key, options) as client:
        cluster = read_membership(client)
        keeps_role = identity is not None and installation.is_set_up and node.is_controller
        node = node._replace(is_controller=options.vote or keeps_role or joining.needs_controller(node.id, cluster))
        setup = NodeSetup(Plan(), installation, node, share_receivers(key, receivers))
        setup.plan_host()
        joining.check_id(node, cluster, is_running=setup.is_running, has_data=identity is not None)
        if identity is not None:
            _check_same_history(setup, cluster)
        joining.check_same_network(node, cluster)
        warn_of_faulty_nodes(client, client.view().nodes.keys() - {node.id})
        check_members_reachable(cluster)
        _update_key(setup, cluster)
        _plan_settings(setup, client, cluster, options.settings)
        setup.upgrade_defaults()
        setup.plan_files(old_key, receivers=receivers)
        if identity is None:
            _ask_about_only_copies(setup, client)
            setup.plan_format(*(["--no-initial-controllers"] if node.is_controller else []))
        setup.plan_start()
        setup.plan.add(
            f"Check that the other nodes reach node {node.id}",
            lambda: check_own_ports(setup, client, is_new=identity is None),
        )
        if joining.needs_vote(node, cluster, is_requested=options.vote):
            if others := joining.find_voters_on_same_machine(node, cluster):
                warn(f"node {some_of(others)} on this machine votes too, so the machine's loss can stop the cluster")
            file = str(installation.server_settings)
            setup.plan.add(
                f"Make sure that node {node.id} votes", lambda: give_vote(client, NodeFile(file).controller())
            )
        setup.plan.add(f"Wait until node {node.id} has copied its partitions", lambda: setup.wait_for_replicas(client))
        setup.plan_watcher()
        if setup.plan.execute(is_dry_run=options.dry_run, is_confirmed=options.yes):
            installation.restore_marker.unlink(missing_ok=True)
            _print_summary(setup, cluster, has_asked_for_vote=options.vote)


def _connect(key: ClusterKey, old_key: ClusterKey | None, options: argparse.Namespace) -> Client:
    given = [Address(host, choose_ports(port or options.port).nodes) for host, port in options.via]
    client = connect_with_key(key, given or [*key.brokers, *(old_key.brokers if old_key else ())])
    try:
        client.retry(client.view)
    except ClientError as error:
        if isinstance(error.__cause__, HandshakeError):
            advice = (
                "The key is outdated or of another cluster, or the node has another name. Copy the key from it again"
            )
        else:
            advice = (
                "Check the firewall. If the key's addresses are outdated, name a running node with --via HOST. If most "
                "nodes are lost for good, use `barnabas init --restore`"
            )
        raise SetupError(f"the cluster cannot be reached: {error}\n{advice}.") from None
    return client


def _check_same_history(setup: NodeSetup, cluster: Membership) -> None:
    node = setup.node
    if any(each.address == node.broker_address for each in cluster.serving):
        return
    metadata = SalvagedMetadata(DiskFiles(), str(node.find_data() / METADATA_DIRECTORY))
    generation = metadata.image.configs.of_cluster().get(GENERATION, "") if metadata.end_offset else None
    joining.check_same_history(setup.installation, node, cluster, generation)


def _update_key(setup: NodeSetup, cluster: Membership) -> None:
    """The running cluster knows its addresses and its backup better than a saved key does."""
    node = setup.node
    key = cluster.update_addresses(setup.key, without=node.id)
    own = [node.controller_address] if node.is_controller else []
    key = set_addresses(key, [*key.brokers, node.broker_address], [*key.controllers, *own])
    urls = sorted({each.settings.get("barnabas.backup.url", "") for each in cluster.serving} - {""})
    is_outdated = key.backup_url not in urls
    if is_outdated:
        key = replace(key, backup_url=next(iter(urls), None))
    setup.update_key(key)
    if not key.backup_url:
        return
    folder = backup_store.find_folder(key)
    if folder is None and is_outdated:
        raise SetupError(f"the cluster backs up to {key.backup_url}, and this key is older: copy it from a node again")
    if folder is not None and not (folder.is_dir() and (read_identity(node.find_data()) or list_contents(folder))):
        raise SetupError(f"the cluster backs up to {folder}, which all nodes must share: mount it here too")
    secret_problem = None
    try:
        secret_problem = backup_store.find_secret_problem(setup.installation, key)
        if folder is None and secret_problem is None:
            backup_store.read_latest_point(setup.installation, key)
    except SetupError as error:  # An outage of the store must not delay the replacement of a dead node.
        warn(str(error))
    if secret_problem is not None:
        raise SetupError(secret_problem)
    backup_store.plan_folder_access(setup.plan, setup.installation, key)


def _plan_settings(setup: NodeSetup, client: Client, cluster: Membership, given: Path | None) -> None:
    joining.check_settings_known(cluster, has_file=setup.installation.is_set_up)
    reported = {each.id: ask_for_settings(client, each.id) for each in cluster.serving}
    planner = SettingsPlanner(setup, given)
    if setup.node.id in cluster.members:
        planner.plan_rejoin(reported)
    else:
        planner.plan_new_member(reported)
    down = sorted(cluster.members.keys() - {*reported, setup.node.id})
    if down and not setup.installation.is_set_up:
        warn(f"node {some_of(down)} is down, so its settings are not copied: run `barnabas doctor` when it is back")


def _ask_about_only_copies(setup: NodeSetup, client: Client) -> None:
    node_id = setup.node.id
    if topics := joining.find_only_copies(node_id, all_topics(client)):
        setup.plan.question = (
            f"Only the old disk of node {node_id} has all records of {some_of(topics)}, and no other node can give "
            "them to an empty one. Join without these records?"
        )


def _print_summary(setup: NodeSetup, before: Membership, *, has_asked_for_vote: bool) -> None:
    node = setup.node
    say(f"Node {node.id} has joined cluster {setup.key.cluster_id}.", "", *describe_host(setup.installation, node), "")
    if len(before.votes.voters) == 1:
        first = before.members[next(iter(before.votes.voters))]
        say(
            "The cluster cannot lose a node yet. Once nodes 1 to 3 run, run `barnabas cluster grow` on "
            f"{first.address.host}."
        )
    elif has_asked_for_vote and len(before.votes.voters.keys() | {node.id}) % 2 == 0:
        say(f"Node {node.id} votes. To retire the node that it replaces, run `barnabas cluster decommission ID`.")
    elif node.id not in before.members:
        say("To move existing partitions to this node, run `barnabas cluster rebalance`.")
    elif before.members[node.id].address != node.broker_address:
        say("Run `barnabas client NAME` again, which writes the new address into an application's settings.")
