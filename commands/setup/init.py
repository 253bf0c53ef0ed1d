"""`barnabas init`: founds a cluster of one node, or restores one from its key and its backup.

A new cluster always gets a new CA. So an `init` that a script repeats on a rebuilt machine cannot split the old
cluster: no node or client trusts the result.
"""

from __future__ import annotations

import argparse
from functools import partial
from pathlib import Path

from msgspec.structs import replace

from broker.environment.environment import SystemRandom
from broker.node.formatting import generate_cluster_id
from client.addresses import Address
from commands.setup import adoption, backup_encryption, backup_store
from commands.setup.carried_settings import SettingsPlanner
from commands.setup.client_files import read_client_ca
from commands.setup.cluster_key import ClusterKey, create_key, read_key
from commands.setup.host_checks import check_empty, open_installation, read_identity
from commands.setup.installation import Installation, rename_durably
from commands.setup.members import read_membership, set_addresses
from commands.setup.node_options import choose_key, choose_node, read_host, read_receivers, share_receivers
from commands.setup.node_settings import ADMIN_USER, NodeSpec
from commands.setup.node_setup import NodeSetup
from commands.setup.plan import Plan, SetupError, say
from commands.setup.restoring import choose_point, plan_restore, replace_outdated_key
from commands.setup.retention import describe_hold, plan_chosen_retention, plan_first_retention
from commands.setup.rules.host import Host, HostState, check_data_of_new_cluster, check_no_survivor, require_node
from commands.setup.summary import describe_host
from commands.setup.units import choose_user_id
from commands.setup.users import (
    BUILT_IN_USERS,
    allow_registry,
    can_log_in,
    read_key_serial,
    set_built_in_users,
    wait_for_login,
)
from commands.terminal.rows import warn
from common.listing import some_of
from storage.backup.points import PointHeader

FIRST_ID = 1


def run(options: argparse.Namespace) -> None:
    if not options.restore and (options.key or options.at.text or options.point is not None or options.skip_damage):
        options.parser.error(
            "--key, --at, --point and --skip-damage need --restore. To add a node, use `barnabas join`"
        )
    installation = open_installation(options.dir)
    host = read_host(installation)
    old_key = installation.read_key()
    if options.restore:
        setup = _plan_restored_cluster(installation, host, options)
    elif host.may_found_cluster:
        setup = _plan_new_cluster(installation, host, options)
    else:
        setup = _plan_existing_cluster(installation, host, options)
    setup.plan_start()
    if options.retention is not None:
        plan_chosen_retention(setup, options.retention)
    setup.plan.add(f"Set up the users {' and '.join(BUILT_IN_USERS)}", lambda: _set_users(setup))
    if setup.key.backup_url:
        setup.plan.add(f"Check that the backup to {setup.key.backup_url} works", lambda: _check_backup(setup))
    setup.plan_watcher()
    if setup.plan.execute(is_dry_run=options.dry_run, is_confirmed=options.yes):
        installation.restore_marker.unlink(missing_ok=True)
        _print_summary(setup, old_key, options)


def _plan_new_cluster(installation: Installation, host: Host, options: argparse.Namespace) -> NodeSetup:
    unfinished = read_key(installation.founding_key) if host.state is HostState.FOUNDING else None
    source: Path | None = options.adopt and options.adopt.absolute()
    key = unfinished or create_key(generate_cluster_id(SystemRandom()))
    cluster_id, node_id = (key.cluster_id, FIRST_ID) if source is None else adoption.check_source(source)
    node = choose_node(installation, options, node_id, replicas=1)
    identity = read_identity(node.data)
    is_in_place = source is not None and source.resolve() == node.data.resolve()
    if not is_in_place:
        check_data_of_new_cluster(host.state, node, identity, cluster_id)
    key = replace(key, cluster_id=cluster_id, user_id=choose_user_id(installation, None))
    key = set_addresses(key, [node.broker_address], [node.controller_address])
    setup = _plan_files(installation, options, node, key, unfinished, installation.founding_key)
    if source is not None:
        adoption.plan_adoption(setup, source)
    elif identity is None:
        check_empty(node.data)
        setup.plan_format("--standalone")
    setup.plan.add(f"Store the key as {installation.key}", lambda: _store_key(installation))
    return setup


def _plan_existing_cluster(installation: Installation, host: Host, options: argparse.Namespace) -> NodeSetup:
    """Finishes an interrupted `init`, or applies new options such as a backup."""
    old = require_node(installation, host, options.host)
    key = read_key(installation.key)
    if options.adopt and getattr(read_identity(options.adopt), "cluster_id", None) != key.cluster_id:
        raise SetupError(f"this machine has cluster {key.cluster_id} already, and only a new one can adopt data")
    setup = _plan_files(installation, options, choose_node(installation, options, old.id, old.replicas), key, key)
    backup_encryption.check_change(setup, key)
    return setup


def _plan_restored_cluster(installation: Installation, host: Host, options: argparse.Namespace) -> NodeSetup:
    saved = choose_key(installation, options.key, may_be_replaced=True)
    if not (saved.backup_url or options.backup):
        raise SetupError("the key names no backup. If the cluster got one later, add --backup URL")
    if host.node is not None:
        check_no_survivor(installation, host.state, host.node.data, has_data=host.has_data)
    node = choose_node(installation, options, FIRST_ID, replicas=1)
    check_no_survivor(installation, host.state, node.data, has_data=read_identity(node.data) is not None)
    key = backup_store.apply_backup_options(saved, options)
    key = backup_encryption.choose_restored_secret(installation, key, options)
    if not options.backup:
        backup_store.check_not_moved(installation, key)
    key = replace_outdated_key(installation, key)
    key = set_addresses(key, [node.broker_address], [node.controller_address])
    point = choose_point(installation, node.data, key, saved, options)
    setup = _plan_files(installation, options, node, key, installation.read_key(), point=point)
    if point is not None:
        plan_restore(setup, point, options)
    return setup


def _plan_files(
    installation: Installation,
    options: argparse.Namespace,
    node: NodeSpec,
    key: ClusterKey,
    old_key: ClusterKey | None,
    key_file: Path | None = None,
    point: PointHeader | None = None,
) -> NodeSetup:
    """`point` is the backup point that is to be restored."""
    receivers = read_receivers(options)
    key = backup_store.apply_backup_options(share_receivers(key, receivers), options)
    key = backup_encryption.apply_option(installation, key, old_key.backup_url if old_key else None, options)
    setup = NodeSetup(Plan(), installation, node, key)
    setup.plan_host()
    if key.backup_url:
        backup_store.read_latest_point(installation, key)
        backup_store.plan_folder_access(setup.plan, installation, key)
    if old_key is not None and old_key.backup_url not in (None, key.backup_url) and not options.restore:
        move = partial(backup_store.record_move, installation, old_key, key)
        setup.plan.add(f"Note the new URL in the backup at {old_key.backup_url}", move)
    setup.upgrade_defaults()
    SettingsPlanner(setup, options.settings).plan_new_member({} if point is None else point.known_settings)
    if point is not None:
        plan_first_retention(setup, options.retention, are_settings_known=point.has_settings)
    elif options.adopt and key_file == installation.founding_key:
        plan_first_retention(setup, options.retention, are_settings_known=False)
    setup.plan_files(old_key, key_file=key_file, receivers=receivers)
    return setup


def _store_key(installation: Installation) -> None:
    installation.write(installation.users_marker, b"")
    rename_durably(installation.founding_key, installation.key)


def _set_users(setup: NodeSetup) -> None:
    """Sets the key's passwords only if the cluster has never had them. It may have replaced them after a leak."""
    installation, key = setup.installation, setup.key
    address, ca = Address(setup.node.host, setup.node.ports.clients), read_client_ca(installation)
    with setup.connect() as client:
        serial = read_key_serial(client)
        if installation.restore_marker.exists() and (serial or 0) < key.serial:
            installation.write(installation.users_marker, b"")
        if installation.users_marker.exists():
            set_built_in_users(client, key)
            installation.users_marker.unlink()
            wait_for_login([address], ca, ADMIN_USER, key.derive_password(ADMIN_USER))
            return
        allow_registry(client)
    for user in BUILT_IN_USERS:
        if not can_log_in(address, ca, user, key.derive_password(user)):
            warn(
                f"{user} was deleted or has another password than this machine's files, and stays so. "
                f"`{installation.format_command('replace-key')}` generates a new one"
            )


def _check_backup(setup: NodeSetup) -> None:
    with setup.connect() as client:
        members = read_membership(client).members.values()
        others = [each for each in members if each.id != setup.node.id]
        if lacking := [each.id for each in others if each.settings.get("barnabas.backup.url") != setup.key.backup_url]:
            warn(
                f"the backup is not checked, because node {some_of(lacking)} is down or does not have it yet. It works "
                "only once all nodes have it: copy the key to each, and repeat its `barnabas join`"
            )
        else:
            backup_store.wait_for_backup(client, setup.node.id)
            # The node may have a secret from an edited file, and the key is all that the owner saves.
            if problem := backup_store.find_secret_problem(setup.installation, setup.key):
                raise SetupError(problem)


def _print_summary(setup: NodeSetup, old_key: ClusterKey | None, options: argparse.Namespace) -> None:
    installation = setup.installation
    node = setup.node
    key = setup.key
    say(f"Node {node.id} of cluster {key.cluster_id} serves {Address(node.host, node.ports.clients)}.", "")
    if options.adopt:
        say(
            "Data      Its topics, groups and schemas are kept. Applications now need a login and ACLs; for names",
            "          without a client's prefix, grant them with `barnabas acl allow`.",
        )
    if not key.backup_url:
        say("Backup    There is none. Run this command again with --backup URL.")
    elif setup.is_running and (options.backup or options.backup_credentials or options.encrypt_backup):
        say("Backup    If there are other nodes, copy the key to each, and repeat its `barnabas join`.")
    say(
        *backup_encryption.describe_encryption(installation, key, old_key),
        *backup_store.describe_folder_risk(installation, key),
        *describe_hold(setup),
        *describe_host(installation, node),
        f"Key       Keep a copy of {installation.key} away from this machine, as in a password manager.",
        "          You need it to add machines and to restore the backup. It grants full access.",
        "",
    )
    if options.restore:
        say("Next, `barnabas join` the other machines with this key, which has the new address, and grow the cluster.")
    elif not setup.is_running:
        say(f"Next, create the settings of an application: {installation.format_command('client', 'NAME')}")
