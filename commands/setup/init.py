"""`barnabas init`: creates a new single-node cluster, or restores a cluster from its cluster key and its backup.

A new cluster always gets a new certificate authority (CA). Suppose that a machine of an existing cluster is rebuilt,
and a script runs `init` there again. That creates a second cluster with a different CA. The first cluster's nodes and
clients do not trust this CA, so they cannot end up divided between the two clusters.
"""

from __future__ import annotations

import argparse
from collections.abc import Sequence
from pathlib import Path
from typing import NamedTuple

from msgspec.structs import replace

from broker.environment.environment import SystemRandom
from broker.node.formatting import generate_cluster_id
from client.addresses import Address
from commands.setup import adoption, backup_checks, backup_encryption, backup_moves, backup_store, leftover_settings
from commands.setup.carried_settings import SettingsPlanner
from commands.setup.client_files import read_client_ca
from commands.setup.cluster_key import BACKUP, CA, CREDENTIALS, ClusterKey, create_key, read_key, renew_revisions
from commands.setup.file_changes import read_settings
from commands.setup.given_secret import check_used, find_given_secret
from commands.setup.host_checks import open_installation, read_identity
from commands.setup.host_keys import HostKeys
from commands.setup.installation import Installation, rename_durably
from commands.setup.log_directories import LogDirectories, ask_about_empty, check_directories, read_directories
from commands.setup.members import read_membership, set_addresses
from commands.setup.node_options import (
    choose_node,
    read_host,
    read_option_files,
    share_receivers,
)
from commands.setup.node_settings import ADMIN_USER, NodeSpec
from commands.setup.node_setup import NodeSetup, PlannedFiles, WantedFiles
from commands.setup.plan import Plan, SetupError, say
from commands.setup.restoring import choose_point, choose_source, plan_restore, replace_outdated_key
from commands.setup.retention import describe_hold, plan_chosen_retention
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
from common.paths import exists
from config.retention_hold import choose_first_retention
from protocol.extensions.files import RESTORE_IN_PROGRESS
from storage.backup.points import PointHeader

FIRST_ID = 1


class _PlannedNode(NamedTuple):
    """What `init` needs to know to start the node, after it has planned the node's files and data."""

    setup: NodeSetup
    files: PlannedFiles
    has_new_data: bool
    directories_with_new_disk: LogDirectories | None = None


def run(options: argparse.Namespace) -> None:
    if not options.restore and (options.key or options.at.text or options.point is not None or options.skip_damage):
        options.parser.error(
            "--key, --at, --point and --skip-damage need --restore. To add a node, use `barnabas join`"
        )
    installation = open_installation(options.dir)
    host = read_host(installation)
    read_option_files(options)
    if options.restore:
        plan_node = _plan_restored_cluster
    else:
        plan_node = _plan_new_cluster if host.may_found_cluster else _plan_existing_cluster
    setup, files, has_new_data, directories_with_new_disk = plan_node(installation, host, options)
    setup.plan_start(files, has_new_data=has_new_data)
    if directories_with_new_disk is not None:
        leftover_settings.plan_removal(setup, directories_with_new_disk)
        setup.plan.add(f"Wait until node {setup.node.id} has copied its partitions", lambda: _wait_for_replicas(setup))
    if options.retention is not None:
        plan_chosen_retention(setup, options.retention)
    setup.plan.add(f"Set up the users {' and '.join(BUILT_IN_USERS)}", lambda: _set_users(setup))
    if setup.key.backup_url:
        setup.plan.add(f"Check that the backup to {setup.key.backup_url} works", lambda: _check_backup(setup))
    setup.plan_watcher(files.new_receivers)
    if setup.plan.execute(is_dry_run=options.dry_run, is_confirmed=options.yes):
        installation.restore_marker.unlink(missing_ok=True)
        _print_summary(setup, options, was_stopped=has_new_data or not setup.was_running)
        leftover_settings.warn_of_cordon(setup)


def _plan_new_cluster(installation: Installation, host: Host, options: argparse.Namespace) -> _PlannedNode:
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
    setup, _ = _plan_host(installation, node, _apply_options(installation, options, key, [key]))
    files = _plan_files(setup, options, unfinished, WantedFiles(key_file=installation.founding_key))
    has_new_data = False
    if source is not None:
        adoption.plan_adoption(setup, source)
    elif identity is None:
        directories = check_directories(installation, node, cluster_id)
        setup.plan_format(directories, founds_cluster=True)
        has_new_data = node.data in directories.unformatted
    setup.plan.add(f"Store the key as {installation.key}", lambda: _store_key(installation))
    return _PlannedNode(setup, files, has_new_data)


def _plan_existing_cluster(installation: Installation, host: Host, options: argparse.Namespace) -> _PlannedNode:
    """Plans `init` on a host that already has a cluster: finishes an interrupted `init`, or applies new options such as
    --backup.
    """
    old = require_node(installation, host, options.host)
    keys = HostKeys(installation)
    key = keys.choose()
    installed = keys.installed or key
    if options.adopt and getattr(read_identity(options.adopt), "cluster_id", None) != key.cluster_id:
        raise SetupError(f"this machine has cluster {key.cluster_id} already, and only a new one can adopt data")
    node = choose_node(installation, options, old.id, old.replicas)
    directories = check_directories(installation, node, key.cluster_id)
    key = _apply_options(installation, options, key, keys.candidates)
    setup, latest = _plan_host(installation, node, key)
    if latest is not None and key.backup_url != installed.backup_url:
        backup_checks.check_same_history(setup, latest)
    # Another node may have moved on. Only the option brings the cluster back from there.
    has_moved = bool(key.backup_url and backup_moves.read_marker(installation, key))
    moves_back = has_moved and bool(options.backup)
    if moves_back:
        setup = setup.with_key(renew_revisions(key, BACKUP))
    if moves_back or (key.backup_url and not has_moved):
        setup.plan_backup_move(keys.candidates)
    has_new_disk = directories.has_new_disk(node)
    files = _plan_files(setup, options, installed, WantedFiles(forces_restart=has_new_disk, forces_reminder=moves_back))
    backup_encryption.check_change(setup, installed)
    setup.plan_format(directories)
    return _PlannedNode(setup, files, node.data in directories.unformatted, directories if has_new_disk else None)


def _plan_restored_cluster(installation: Installation, host: Host, options: argparse.Namespace) -> _PlannedNode:
    keys = HostKeys(installation, options.key, is_restore=True)
    saved = keys.merge(keys.base, keys.candidates)
    if host.node is not None:
        _check_no_survivor(installation, host, host.node)
    node = choose_node(installation, options, FIRST_ID, replicas=1)
    _check_no_survivor(installation, host, node)
    secret = find_given_secret(installation, options, saved, keys.candidates)
    key = replace_outdated_key(installation, choose_source(installation, keys, saved, secret, options), keys.own)
    key = set_addresses(key, [node.broker_address], [node.controller_address])
    point = choose_point(installation, node.data, key, saved, options)
    # The restored cluster's key is newer than all that the old machines have.
    key = renew_revisions(_apply_options(installation, options, key, keys.candidates), CA, BACKUP, CREDENTIALS)
    setup, _ = _plan_host(installation, node, key)
    files = _plan_files(setup, options, keys.installed, WantedFiles(forces_reminder=True), point)
    if point is not None:
        if not exists(node.data / RESTORE_IN_PROGRESS):
            ask_about_empty(setup.plan, check_directories(installation, node, key.cluster_id))
        plan_restore(setup, point, options)
    setup.plan_backup_move(keys.candidates)  # Only now, because a restore that fails has moved nothing.
    return _PlannedNode(setup, files, has_new_data=point is not None)


def _check_no_survivor(installation: Installation, host: Host, node: NodeSpec) -> None:
    """Raises SetupError if this machine still has data of the cluster that `init --restore` is about to restore.

    Directories that an interrupted restore has already formatted do not count.
    """
    has_begun = host.has_restore_marker and exists(node.data / RESTORE_IN_PROGRESS)
    check_no_survivor(installation, host.state, [] if has_begun else read_directories(installation, node).formatted)


def _apply_options(
    installation: Installation, options: argparse.Namespace, old: ClusterKey, known: Sequence[ClusterKey]
) -> ClusterKey:
    secret = find_given_secret(installation, options, old, known)
    key = backup_store.apply_backup_options(share_receivers(old, options.receivers), options)
    key = backup_encryption.apply_option(installation, key, old.backup_url, options, secret)
    check_used(secret, key)
    return key


def _plan_host(installation: Installation, node: NodeSpec, key: ClusterKey) -> tuple[NodeSetup, PointHeader | None]:
    """Plans the steps that prepare this host for the node and give the node access to the backup.

    Returns a `NodeSetup` with these steps, and the newest backup point if there is one.
    """
    setup = NodeSetup(Plan(), installation, node, key)
    setup.plan_host()
    latest = backup_store.read_latest_point(installation, key) if key.backup_url else None
    backup_store.plan_folder_access(setup.plan, installation, key)
    return setup, latest


def _plan_files(
    setup: NodeSetup,
    options: argparse.Namespace,
    old_key: ClusterKey | None,
    wanted: WantedFiles,
    point: PointHeader | None = None,
) -> PlannedFiles:
    """Plans the node's settings and generated files for `init`. `point` is the backup point to restore, if any."""
    credentials = setup.key.backup_variables if options.backup_credentials else {}
    wanted = wanted._replace(credentials=credentials, receivers=options.receivers).with_new_defaults(setup.installation)
    planner = SettingsPlanner(setup, options.given_settings)
    wanted = wanted.with_settings(planner.plan_new_member({} if point is None else point.known_settings))
    if point is not None or (options.adopt and wanted.key_file is not None):
        # The node first starts on restored or adopted data. If its former settings are unknown, retention is suspended.
        planned = {**read_settings(setup.installation.server_settings), **wanted.settings}
        settings = {name: value for name, value in planned.items() if value is not None}
        is_known = point is not None and point.has_settings
        wanted = wanted.with_settings(choose_first_retention(settings, options.retention, are_settings_known=is_known))
    return setup.plan_files(old_key, wanted)


def _store_key(installation: Installation) -> None:
    installation.write(installation.users_marker, b"")
    installation.write(installation.applied_key, installation.founding_key.read_bytes())
    rename_durably(installation.founding_key, installation.key)


def _wait_for_replicas(setup: NodeSetup) -> None:
    with setup.connect() as client:
        setup.wait_for_replicas(client)


def _set_users(setup: NodeSetup) -> None:
    """Gives the built-in users their passwords. The passwords are derived from the cluster key.

    If an earlier run has set the passwords, this function only checks that they still work. A password that fails
    causes a warning but is not reset, because somebody may have changed it after a leak.
    """
    installation, key = setup.installation, setup.key
    address, ca = Address(setup.node.host, setup.node.ports.clients), read_client_ca(installation)
    with setup.connect() as client:
        serial = read_key_serial(client)
        if exists(installation.restore_marker) and (serial or 0) < key.serial:
            installation.write(installation.users_marker, b"")
        if exists(installation.users_marker):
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
        cluster = read_membership(client)
        if backup_checks.check_agreement(setup, cluster, []):
            backup_checks.wait_for_backup(client, setup.node.id, cluster.members)
            # The node may have a secret from its unit, and the key is all that the owner saves.
            if problem := backup_store.find_secret_problem(setup.installation, setup.key):
                raise SetupError(problem)
        elif down := [each.id for each in cluster.members.values() if not each.is_serving]:
            warn(f"the backup is not checked, because node {some_of(down)} is down")


def _print_summary(setup: NodeSetup, options: argparse.Namespace, *, was_stopped: bool) -> None:
    installation = setup.installation
    node = setup.node
    key = setup.key
    advice = f"Save {installation.key} again," if setup.plan.has_reminded else f"Keep a copy of {installation.key}"
    say(f"Node {node.id} of cluster {key.cluster_id} serves {Address(node.host, node.ports.clients)}.", "")
    if options.adopt:
        say(
            "Data      Its topics, groups and schemas are kept. Applications now need a login and ACLs; for names",
            "          without a client's prefix, grant them with `barnabas acl allow`.",
        )
    if not key.backup_url:
        say("Backup    There is none. Run this command again with --backup URL.")
    say(
        *backup_encryption.describe_encryption(installation, key),
        *backup_store.describe_folder_risk(installation, key),
        *describe_hold(setup),
        *describe_host(installation, node),
        f"Key       {advice} away from this machine, as in a password manager.",
        "          You need it to add machines and to restore the backup. It grants full access.",
        "",
    )
    if options.restore:
        say("Next, `barnabas join` the other machines with this key, which has the new address, and grow the cluster.")
    elif was_stopped:
        say(f"Next, create the settings of an application: {installation.format_command('client', 'NAME')}")
