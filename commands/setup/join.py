"""`barnabas join`: adds a node, rebuilds a node that has lost its data, or replaces a dead node.

The command formats a disk only after the running cluster has responded. The node becomes a voter only once it has
caught up. Automatic joining of the quorum stays off. Otherwise a replaced machine could come back and make itself a
voter again.
"""

from __future__ import annotations

import argparse

from admin.node_file import NodeFile
from admin.votes import give_vote
from client.addresses import Address
from client.client import Client
from client.errors import ClientError
from client.topics import all_topics
from commands.setup import backup_checks, backup_store, leftover_settings
from commands.setup.carried_settings import SettingsPlanner, ask_for_settings
from commands.setup.cluster_key import BACKUP, ClusterKey
from commands.setup.given_secret import check_used, find_given_secret
from commands.setup.host_checks import (
    list_contents,
    open_installation,
    read_stored_settings,
)
from commands.setup.host_keys import HostKeys
from commands.setup.log_directories import LogDirectories, check_directories, has_partitions
from commands.setup.members import Membership, check_members_reachable, connect_with_key, read_membership, set_addresses
from commands.setup.node_options import (
    GivenSettings,
    choose_node,
    read_option_files,
    share_receivers,
)
from commands.setup.node_settings import REPLICAS, choose_ports
from commands.setup.node_setup import NodeSetup, WantedFiles
from commands.setup.peer_checks import check_own_ports, warn_of_faulty_nodes
from commands.setup.plan import Plan, SetupError, say
from commands.setup.rules import joining
from commands.setup.rules.backups import ReportedBackup, read_reported, select_running
from commands.setup.summary import describe_host
from commands.terminal.rows import warn
from common.listing import some_of
from common.paths import is_directory
from config.cluster_settings import ClusterSettings
from config.restore_keys import GENERATION
from credentials.errors import HandshakeError


def run(options: argparse.Namespace) -> None:
    installation = open_installation(options.dir)
    keys = HostKeys(installation, options.key)
    key = keys.base
    node = choose_node(installation, options, options.id, REPLICAS)
    read_option_files(options)
    directories = check_directories(installation, node, key.cluster_id)
    has_data = node.data in directories.formatted
    with _connect(key, keys, options) as client:
        cluster = read_membership(client)
        keeps_role = has_data and installation.is_set_up and node.is_controller
        node = node._replace(is_controller=options.vote or keeps_role or joining.needs_controller(node.id, cluster))
        setup = NodeSetup(Plan(), installation, node, key)
        setup.plan_host()
        joining.check_id(node, cluster, is_running=setup.was_running, has_data=has_data)
        _check_same_history(setup, cluster, directories)
        joining.check_same_network(node, cluster)
        warn_of_faulty_nodes(client, client.view().nodes.keys() - {node.id})
        check_members_reachable(cluster)
        key, must_save_key = _update_key(setup, cluster, keys, options, has_data=has_data)
        setup = setup.with_key(key)
        _plan_backup_access(setup, cluster, has_data=has_data)
        own = [read_reported(each.settings) for each in cluster.serving if each.id == node.id]
        wanted = WantedFiles(
            settings=_choose_settings(setup, client, cluster, options.given_settings),
            receivers=options.receivers,
            forces_restart=directories.has_new_disk(node) or not all(each.matches(key) for each in own),
            forces_reminder=must_save_key,
        )
        files = setup.plan_files(keys.installed, wanted.with_new_defaults(installation))
        if not has_data:
            _ask_about_only_copies(setup, client)
        setup.plan_format(directories)
        setup.plan_start(files, has_new_data=not has_data)
        leftover_settings.plan_removal(setup, directories, is_new_member=node.id not in cluster.members)
        setup.plan.add(
            f"Check that the other nodes reach node {node.id}",
            lambda: check_own_ports(setup, client, is_new=not has_data),
        )
        if joining.needs_vote(node, cluster, is_requested=options.vote):
            if others := joining.find_voters_on_same_machine(node, cluster):
                warn(f"node {some_of(others)} on this machine votes too, so the machine's loss can stop the cluster")
            file = str(installation.server_settings)
            setup.plan.add(
                f"Make sure that node {node.id} votes", lambda: give_vote(client, NodeFile(file).controller())
            )
        setup.plan.add(f"Wait until node {node.id} has copied its partitions", lambda: setup.wait_for_replicas(client))
        if setup.key.backup_url or any(read_reported(each.settings).url for each in cluster.serving):
            setup.plan.add(
                "Check that all nodes have the same backup",
                lambda: backup_checks.check_agreement(setup, cluster, keys.candidates),
            )
        setup.plan_watcher(files.new_receivers)
        if setup.plan.execute(is_dry_run=options.dry_run, is_confirmed=options.yes):
            installation.restore_marker.unlink(missing_ok=True)
            _print_summary(setup, cluster, has_asked_for_vote=options.vote)
            leftover_settings.warn_of_cordon(setup)


def _connect(key: ClusterKey, keys: HostKeys, options: argparse.Namespace) -> Client:
    given = [Address(host, choose_ports(port or options.port).nodes) for host, port in options.via]
    client = connect_with_key(
        key, given or dict.fromkeys(address for each in keys.candidates for address in each.brokers)
    )
    try:
        client.retry(client.view)
    except ClientError as error:
        if isinstance(error.__cause__, HandshakeError):
            advice = (
                "The key is outdated or of another cluster, or the node has another name. Copy the key from it again"
            )
        else:
            advice = (
                "Check the firewall. If the key's addresses are outdated, name a running node with --via HOST. If the "
                "cluster needs this node, and that has its data, `barnabas init HOST` starts it. If most nodes are "
                "lost for good, use `barnabas init --restore`"
            )
        raise SetupError(f"the cluster cannot be reached: {error}\n{advice}.") from None
    return client


def _check_same_history(setup: NodeSetup, cluster: Membership, directories: LogDirectories) -> None:
    node = setup.node
    if any(each.address == node.broker_address for each in cluster.serving):
        return
    settings = read_stored_settings(node)
    generation = None if settings is None else settings.get(GENERATION, "")
    joining.check_same_history(setup.installation, directories.formatted, cluster, generation)
    if settings is None:
        used = [each for each in directories.formatted if each != node.data and has_partitions(each)]
        joining.check_remaining_disks(setup.installation, node.id, used, cluster)


def _update_key(
    setup: NodeSetup, cluster: Membership, keys: HostKeys, options: argparse.Namespace, *, has_data: bool
) -> tuple[ClusterKey, bool]:
    """Brings the cluster key up to date with the running cluster.

    The key contains the nodes' addresses and the backup's location. The addresses and the location may have changed
    since the user saved the key.

    Returns the updated key, and whether the user must save a new copy of the key.
    """
    node = setup.node
    running = [read_reported(each.settings) for each in cluster.serving]
    if has_data and keys.installed is not None:  # A stopped node would start with it.
        running.append(ReportedBackup(keys.installed.backup_url, keys.installed.secret_id))
    chosen = keys.merge(setup.key, select_running(keys.candidates, running) if running else keys.candidates)
    newest = max(keys.candidates, key=lambda each: each.revision_of(BACKUP))
    is_backup_unused = bool(newest.backup_url) and newest.backup != chosen.backup
    if is_backup_unused:
        warn(
            f"the cluster does not use the key's backup at {newest.backup_url}, so this node gets the cluster's "
            f"({chosen.backup_url or 'none'}). `barnabas init HOST --backup URL` changes that"
        )
    if chosen.serial < max(each.serial for each in keys.candidates):
        warn("the cluster was restored with a key that had been replaced: run `barnabas replace-key` again")
    check_used(find_given_secret(setup.installation, options, chosen, keys.candidates), chosen)
    key = cluster.update_addresses(share_receivers(chosen, options.receivers), without=node.id)
    own = [node.controller_address] if node.is_controller else []
    key = set_addresses(key, [*key.brokers, node.broker_address], [*key.controllers, *own])
    return key, is_backup_unused or key.watch_variables != chosen.watch_variables


def _plan_backup_access(setup: NodeSetup, cluster: Membership, *, has_data: bool) -> None:
    key = setup.key
    if not key.backup_url:
        return
    folder = backup_store.find_folder(key)
    # A new folder stays empty until all nodes have its URL.
    may_be_empty = has_data or not all(read_reported(each.settings).matches(key) for each in cluster.serving)
    if folder is not None and not (is_directory(folder) and (may_be_empty or list_contents(folder))):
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


def _choose_settings(
    setup: NodeSetup, client: Client, cluster: Membership, given: GivenSettings | None
) -> ClusterSettings:
    joining.check_settings_known(cluster, has_file=setup.installation.is_set_up)
    reported = {each.id: ask_for_settings(client, each.id) for each in cluster.serving}
    planner = SettingsPlanner(setup, given)
    overrides = planner.plan_rejoin(reported) if setup.node.id in cluster.members else planner.plan_new_member(reported)
    down = sorted(cluster.members.keys() - {*reported, setup.node.id})
    if down and not setup.installation.is_set_up:
        warn(f"node {some_of(down)} is down, so its settings are not copied: run `barnabas doctor` when it is back")
    return overrides


def _ask_about_only_copies(setup: NodeSetup, client: Client) -> None:
    node_id = setup.node.id
    if topics := joining.find_only_copies(node_id, all_topics(client)):
        setup.plan.ask(
            f"Only the old disk of node {node_id} has all records of {some_of(topics)}, and no other node can give "
            "them to an empty one. Join without these records?"
        )


def _print_summary(setup: NodeSetup, before: Membership, *, has_asked_for_vote: bool) -> None:
    node = setup.node
    say(f"Node {node.id} has joined cluster {setup.key.cluster_id}.", "", *describe_host(setup.installation, node), "")
    if setup.plan.has_reminded:
        say(f"Save {setup.installation.key} again: it has changed.")
    if len(before.votes.voters) == 1:
        first = before.members[next(iter(before.votes.voters))]
        say(
            "The cluster cannot lose a node yet. Once nodes 1 to 3 run, run `barnabas cluster grow` on "
            f"{first.address.host}."
        )
    elif has_asked_for_vote and len(before.votes.voters.keys() | {node.id}) % 2 == 0:
        say(
            f"Node {node.id} votes. Now retire the node that it replaces with `barnabas cluster decommission ID`, or "
            "remove only its vote with `barnabas cluster remove-controller ID`."
        )
    elif node.id not in before.members:
        say("To move existing partitions to this node, run `barnabas cluster rebalance`.")
    elif before.members[node.id].address != node.broker_address:
        say("Run `barnabas client NAME` again, which writes the new address into an application's settings.")
