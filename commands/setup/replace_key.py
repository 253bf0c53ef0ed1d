"""`barnabas replace-key`: replaces a leaked cluster key, including its CA and every generated password.

The user runs the command on each host in turn. A node trusts either the old CA or the new one, never both. So the
cluster is down during the change, until a majority of its voters have the new key.

The command changes the passwords first, and restarts the nodes afterwards. The restarts close every connection that has
logged in with an old password. This works even on a node that does not close such connections by itself.
"""

from __future__ import annotations

import argparse
import os
from contextlib import suppress
from pathlib import Path

from admin.acl_rules import find_rules
from admin.connections import describe_lockouts
from admin.revocation import REVOCATION_KEY
from client.acls import EVERYTHING, describe_acls
from client.client import Client
from client.errors import ClientError, RefusedError
from commands.setup import backup_store, users
from commands.setup.arguments import CLIENT_NAME
from commands.setup.client_acls import has_reader_group
from commands.setup.client_files import describe_access, plan_client_files, read_client_ca, read_password
from commands.setup.cluster_key import ClusterKey, create_next_key, read_key
from commands.setup.given_secret import check_used, find_given_secret
from commands.setup.host_checks import open_installation
from commands.setup.host_keys import HostKeys
from commands.setup.installation import Installation
from commands.setup.log_directories import check_can_start
from commands.setup.members import Membership, connect_with_key, read_membership
from commands.setup.node_options import read_host, read_option_files
from commands.setup.node_settings import load_config, read_spec
from commands.setup.node_setup import NodeSetup, WantedFiles
from commands.setup.plan import Plan, SetupError, say
from commands.setup.rules.host import HostState
from commands.setup.rules.keys import check_can_create_key, check_is_new


def run(options: argparse.Namespace) -> None:
    installation = open_installation(options.dir)
    installation.require_set_up()
    if options.key is not None and options.backup_credentials:
        options.parser.error("--backup-credentials is for the first machine: the new key brings them to the others")
    read_option_files(options)
    keys = HostKeys(installation, options.key)
    key = keys.choose()
    old_key = keys.installed or key
    check_used(find_given_secret(installation, options, key, keys.candidates), key)
    state = read_host(installation).state
    plan = Plan()
    if options.key is not None:
        check_is_new(options.key, key)
    elif state is HostState.REPLACING_KEY:
        next_key = read_key(installation.next_key)
        key = keys.merge(next_key, [next_key, key])
    elif installation.trusts(key):
        check_can_create_key(state)
        key = _plan_new_key(plan, installation, key, options)
    else:
        raise SetupError(
            f"{installation.key} is a new key already, which this node does not use yet: run "
            f"`{installation.format_command('replace-key', '--key', str(installation.key))}`"
        )
    setup = NodeSetup(plan, installation, read_spec(installation), key)
    check_can_start(installation, setup.node)
    setup.plan_host()
    has_tokens = bool(load_config(installation).delegation_token_secret_key)
    files = setup.plan_files(old_key, WantedFiles(settings={REVOCATION_KEY: "true"} if has_tokens else {}))
    missing: list[str] = []
    plan.add(f"Restart node {setup.node.id} with the new key", lambda: missing.extend(setup.start_before_others()))
    if has_tokens:
        plan.add("End all delegation tokens, once all controllers have the key", lambda: _end_tokens(setup, missing))
    setup.plan_watcher(files.new_receivers)
    if plan.execute(is_dry_run=options.dry_run, is_confirmed=options.yes):
        _print_summary(setup, missing, is_first=options.key is None, is_changed=plan.has_reminded)
        if key.backup_variables and key.backup_variables == old_key.backup_variables and options.key is None:
            say(
                "The old key also has the backup's credentials: replace them with `barnabas init --backup-credentials`."
            )
        if key.backup_secret is not None and options.key is None:
            say(
                "The backup keeps its secret, so both keys can decrypt it. For a new one, repeat `barnabas init` with",
                "--encrypt-backup and an empty --backup URL, and save the key again.",
            )
        _print_kept_secrets(installation)
        installation.next_key.unlink(missing_ok=True)


def _plan_new_key(
    plan: Plan, installation: Installation, old_key: ClusterKey, options: argparse.Namespace
) -> ClusterKey:
    """Creates a cluster key with a new CA, plans the replacement of all generated passwords, and returns the key.

    The plan stores the new key only after it has changed the passwords. If the command is interrupted before then, the
    next run creates another key and changes all passwords again.
    """
    client = connect_with_key(old_key, [read_spec(installation).broker_address, *old_key.brokers])
    try:
        cluster = read_membership(client)
    except ClientError as error:
        raise SetupError(
            f"the cluster must run, so that its passwords can be replaced: {error}\n"
            "If a machine has the new key already, copy it to the others, and run this there with --key FILE."
        ) from None
    key = backup_store.apply_backup_options(cluster.update_addresses(create_next_key(old_key)), options)
    if options.backup_credentials:
        backup_store.read_latest_point(installation, key)
    ca = read_client_ca(installation).replace(old_key.authority.pem, key.authority.pem)
    passwords = _plan_client_folders(plan, client, cluster, key.cluster_id, ca, Path(os.path.abspath(options.output)))

    def replace_passwords() -> None:
        with client:
            for name, password in passwords.items():
                users.set_password(client, name, password)
            users.set_built_in_users(client, key)
            _print_users(client)
        installation.write(installation.next_key, key.encode())

    names = [*passwords, *users.BUILT_IN_USERS]
    plan.add(f"Replace the passwords of {', '.join(names)}", replace_passwords, describe_lockouts(client, names))
    down = "".join(
        f"Node {each.id} does not respond; if it has a new key already, answer no, and use that with --key. "
        for each in cluster.members.values()
        if not each.is_serving
    )
    plan.question = f"{down}Every application is locked out until it has new settings. Replace the key?"
    return key


def _plan_client_folders(
    plan: Plan, client: Client, cluster: Membership, cluster_id: str, ca: str, output: Path
) -> dict[str, str]:
    """Generates a new password for each application user, and plans to write each user's settings folder under
    `output`. Returns the passwords by user name.
    """
    access = describe_access(cluster, cluster_id, ca)
    passwords = {name: users.generate_password() for name in users.list_users(client)[0]}
    acls = {}
    if passwords:
        with suppress(RefusedError):  # Without an authorizer, no login is read-only.
            acls = describe_acls(client, EVERYTHING)
    for name, password in passwords.items():
        if CLIENT_NAME.fullmatch(name):  # An intruder may have created a user whose name is a path.
            read_password(output / name, access, name)
            is_read_only = has_reader_group(name, find_rules(acls, name))
            plan_client_files(plan, output / name, access, name, password, is_read_only=is_read_only)
    return passwords


def _end_tokens(setup: NodeSetup, missing: list[str]) -> None:
    """Revokes all delegation tokens during `replace-key`.

    The controller removes all tokens whenever a super user's password is stored. To trigger that removal, this function
    stores the built-in users' passwords again.

    `missing` lists the controllers that do not accept the new cluster key yet. If there are any, the function does
    nothing. Revoking would be useless at that time, because anyone with the old key could still create new tokens.
    """
    if not missing:
        with setup.connect() as client:
            users.set_built_in_users(client, setup.key)


def _print_kept_secrets(installation: Installation) -> None:
    kept = [
        name
        for name, value in load_config(installation).original.items()
        if name.endswith(("delegation.token.secret.key", "ssl.keystore.location", "ssl.keystore.key"))
        and value not in ("", str(installation.node_store))
    ]
    if kept:
        say(f"If this machine's files have leaked too, replace these secrets yourself: {', '.join(kept)}.")


def _print_users(client: Client) -> None:
    generated, others = users.list_users(client)
    say(
        f"      Clients with generated passwords: {', '.join(generated) or 'none'}",
        f"      Other users, whose passwords have NOT changed: {', '.join(others) or 'none'}",
    )


def _print_summary(setup: NodeSetup, missing: list[str], *, is_first: bool, is_changed: bool) -> None:
    say(f"Node {setup.node.id} has the new key." if is_changed else f"Node {setup.node.id} has this key already.")
    if not missing:
        with setup.connect() as client:
            cluster = read_membership(client)
            _print_users(client)
        missing = [
            str(each.address) for each in cluster.members.values() if each.id not in cluster.votes.liveness.running
        ]
    if missing:
        say(
            f"These nodes do not respond to it yet, and may still accept the old key: {', '.join(missing)}.",
            f"Copy {setup.installation.key} to each of them, and run `barnabas replace-key --key FILE` there.",
        )
    else:
        say("All nodes have it.")
    if is_first:
        say(
            f"Save {setup.installation.key} in place of the old key, and give each application its new settings.",
            f"Other users need the new {setup.installation.ca}. Set their passwords again, and check `barnabas user "
            "list`",
            "and `barnabas acl list` for entries that you do not know.",
        )
