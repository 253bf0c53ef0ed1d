"""`barnabas client`: creates an application's user and ACLs, and writes the settings files with which the application
connects.
"""

from __future__ import annotations

import argparse
import os
from collections.abc import Mapping, Set
from pathlib import Path
from typing import Final

from admin.acl_rules import Rule, build_acls, describe_rules, find_rules
from admin.acl_syntax import covers, parse_pattern
from admin.connections import describe_lockouts
from admin.effects.readers import find_readers
from admin.generated_passwords import is_generated_password
from admin.revocation import describe_open_sessions
from client.acls import EVERYTHING, Entry, Pattern, create_all_acls, delete_all_acls, describe_acls
from client.advice import command
from client.client import Client
from client.topics import topic_names
from client.users import describe_passwords
from commands.setup import client_acls, users
from commands.setup.client_acls import DEAD_LETTERS, RequestedAccess
from commands.setup.client_files import (
    VERSION,
    describe_access,
    plan_client_files,
    read_client_ca,
    read_password,
    read_version,
)
from commands.setup.installation import Installation
from commands.setup.members import connect_as_admin, read_membership
from commands.setup.node_settings import load_config
from commands.setup.plan import Plan, SetupError, say
from commands.terminal.rows import warn
from common.listing import some_of
from config.authorizer import super_users
from protocol.acls import WILDCARD, PatternType, Permission, ResourceType
from protocol.internal_topics import SCHEMAS_TOPIC

READERS_MAX: Final = 200
"""The most groups that `--read-only` allows by name. Tools that use a random name for each run leave many behind."""


def run(options: argparse.Namespace) -> None:
    installation = Installation(options.dir)
    with connect_as_admin(installation) as client:
        _set_up_client(installation, client, options)


def _set_up_client(installation: Installation, client: Client, options: argparse.Namespace) -> None:
    name: str = options.name
    folder = Path(os.path.abspath(options.output or name))
    cluster = read_membership(client)
    if not cluster.serving:
        raise SetupError("no node is currently serving clients: `barnabas doctor` says why")
    access = describe_access(cluster, str(client.retry(client.view).cluster_id), read_client_ca(installation))
    exists = _check_name(installation, client, name)
    saved = read_password(folder, access, name)
    keeps_password = exists and not options.new_password
    if keeps_password and not (saved and users.can_log_in(access.brokers[0], access.ca, name, saved)):
        raise SetupError(
            f"the client {name} exists, and {folder} does not have its present password. Name its folder with "
            "--output, or add --new-password, which locks out the applications that have the old one"
        )
    # A deleted user gets a new password too, because a leak may be why it was deleted.
    password = saved if keeps_password and saved else users.generate_password()
    plan = Plan()
    # The ACLs come before the files, whose version says whether an interrupted update still has to add one.
    updates_folder = options.update_settings and read_version(folder) < VERSION
    rules = _plan_acls(plan, client, options, is_new=not exists, updates_folder=updates_folder)
    # The files come before the user, so that no user exists whose password is lost.
    is_read_only = client_acls.has_reader_group(name, rules)
    files = plan_client_files(
        plan, folder, access, name, password, updates_settings=options.update_settings, is_read_only=is_read_only
    )
    if not keeps_password:
        text = f"Replace the password of {name}" if exists else f"Create the user {name}"
        plan.add(text, lambda: users.set_password(client, name, password))
    plan.add("Log in at each node", lambda: users.wait_for_login(access.brokers, access.ca, name, password))
    if exists and options.new_password:
        warn(*describe_lockouts(client, [name]))
    if options.register_schemas:
        warn(f"--register-schemas covers all subjects: {name} can also change and delete other applications' schemas")
    if down := [each.id for each in cluster.members.values() if not each.is_serving]:
        warn(f"node {some_of(down)} is down, so the settings lack its address: run this again when it is back")
    if plan.execute(is_dry_run=options.dry_run, is_confirmed=options.yes):
        _print_files(name, folder, files)
        _print_permissions(rules)
        if exists and options.new_password:
            warn(*describe_open_sessions(client))


def _plan_acls(
    plan: Plan, client: Client, options: argparse.Namespace, *, is_new: bool, updates_folder: bool
) -> set[Rule]:
    """Plans the changes to the ACLs of an application's user, and returns the ACLs that the user will have
    afterwards.
    """
    name: str = options.name
    acls = describe_acls(client, EVERYTHING)
    present = find_rules(acls, name)
    given = find_rules(acls, options.like) if options.like else set()
    if options.like == name:
        raise SetupError(f"--like needs a second user, as in `barnabas client {name}-2 --like {name}`")
    if options.like and not given:
        raise SetupError(f"User:{options.like} has no ACLs to copy: `barnabas acl list` shows the users that have some")
    if options.read_only:
        given = _choose_reading_rules(client, options, acls)
    # An earlier release may have given the prefix of dead letter topics to a client, whose topics must stay its own.
    is_prefix_taken = f"{DEAD_LETTERS}." in client_acls.find_prefixes(find_rules(acls, DEAD_LETTERS))
    if is_new and name == DEAD_LETTERS and not is_prefix_taken:
        raise SetupError(f"the prefix `{name}.` is for the dead letter topics of all clients: choose another name")
    requested = RequestedAccess(
        given,
        options.all_topics,
        options.monitor,
        options.register_schemas,
        dead_letters=not is_prefix_taken,
        updates_folder=updates_folder,
        updates_settings=options.update_settings,
    )
    rules = client_acls.choose_rules(name, present, requested, is_new=is_new)
    if options.register_schemas:
        _check_denials(name, client_acls.find_schema_denials(acls, name, rules))
    details = describe_rules(rules - present)
    details += [f"remove: {line}" for line in describe_rules(present - rules)]
    if is_new:
        inherited = (present & rules) - client_acls.choose_rules(name, set(), requested, is_new=True)
        details += [f"keep: {line}" for line in describe_rules(inherited)]
        # The name may belong to a user with a certificate or OAuth, which is visible only in its ACLs. The right to
        # register schemas is no sign of that: a deleted client leaves it behind.
        if inherited - {client_acls.WRITE_SCHEMAS}:
            plan.question = f"User:{name} already has ACLs, which the plan lists. Should the new client keep them?"
    if details:
        plan.add(f"Set the ACLs of {name}", lambda: _change_acls(client, name, present, rules), details)
    return rules


def _choose_reading_rules(
    client: Client, options: argparse.Namespace, acls: Mapping[Pattern, list[Entry]]
) -> set[Rule]:
    if options.like or options.all_topics or options.register_schemas:
        raise SetupError("--read-only cannot be combined with --like, --all-topics or --register-schemas")
    if changing := client_acls.select_changing(find_rules(acls, options.name)):
        raise SetupError(
            f"User:{options.name} has ACLs that allow changes: {some_of(describe_rules(changing))}. Choose another "
            f"name, or remove them with `{command('acl', 'remove', f'User:{options.name}')}`"
        )
    if shared := client_acls.select_changing(find_rules(acls, WILDCARD)):
        warn(f"the ACLs of User:* let every user make changes, also {options.name}: {some_of(describe_rules(shared))}")
    patterns = [parse_pattern(ResourceType.TOPIC, each) for each in options.read_only]
    topics = [
        name
        for name in topic_names(client)
        if any(covers(each, Pattern(ResourceType.TOPIC, name, PatternType.LITERAL)) for each in patterns)
    ]
    readers = find_readers(client, topics)
    warn(*readers.describe_gaps())
    if not topics:
        warn(f"there is no topic {some_of(options.read_only)} yet")
    if len(readers.groups) > READERS_MAX:
        warn(f"only {READERS_MAX} of the {len(readers.groups)} groups that read these topics are allowed by name")
    return client_acls.choose_reading_rules(patterns, [each.id for each in readers.groups[:READERS_MAX]])


def _check_denials(name: str, denials: Mapping[str, Set[Rule]]) -> None:
    listed = "; ".join(f"User:{user} has `{line}`" for user, rules in denials.items() for line in describe_rules(rules))
    if any(each.host == WILDCARD for rules in denials.values() for each in rules):
        raise SetupError(
            f"{name} could not register schemas, because a denial overrides its right to write to {SCHEMAS_TOPIC}: "
            f"{listed}. Remove that with `barnabas acl remove`, and run this again"
        )
    if denials:
        warn(f"{name} cannot register schemas from every host: {listed}")


def _change_acls(client: Client, name: str, before: Set[Rule], after: Set[Rule]) -> None:
    # Denials come first, so that an interruption never leaves a wildcard without its exceptions.
    for permission in (Permission.DENY, Permission.ALLOW):
        if added := [each for each in after - before if each.permission is permission]:
            create_all_acls(client, build_acls(added, name))
    if removed := before - after:
        delete_all_acls(client, build_acls(removed, name))


def _check_name(installation: Installation, client: Client, name: str) -> bool:
    """Returns True if `barnabas client` has already created the user `name`, and False if the name is free.

    Raises SetupError if the name belongs to a user that was created in another way.
    """
    passwords = describe_passwords(client, [name]).get(name)
    if passwords and is_generated_password(passwords):
        return True
    if passwords or f"User:{name}" in super_users(load_config(installation)):
        raise SetupError(f"the user {name} exists, and `barnabas client` has not set its password: choose another name")
    return False


def _print_files(name: str, folder: Path, purposes: Mapping[str, str]) -> None:
    width = max(map(len, purposes))
    say(f"The settings of {name} are in {folder}. They contain its password.", "")
    say(*(f"  {file:<{width}}   {purpose}" for file, purpose in purposes.items()), "")
    if read_version(folder) < VERSION:
        say("--update-settings adds timeouts for a faster failover, and files for producers, Connect and Docker.")


def _print_permissions(rules: Set[Rule]) -> None:
    if client_acls.is_read_only(rules):
        topics = client_acls.find_readable_topics(rules)
        say(
            f"It can read {some_of(topics)}, and see their groups and all schemas. Its ACLs allow no change.",
            "The console takes the password in kafka.env. Commands take java.properties as --command-config.",
            "It cannot join a group, so programs must use assign() instead of subscribe().",
        )
        return
    if rules >= client_acls.ALL_NAMES:
        say("It can use and delete the topics, groups and transactional ids of all applications.")
    elif prefixes := client_acls.find_prefixes(rules):
        choices = " or ".join(f"`{each}`" for each in prefixes)
        say(
            f"Its topics, groups, transactional ids and Streams application ids must begin with {choices}, as in "
            f"{prefixes[0]}orders."
        )
    else:
        say("Its ACLs give it no prefix of its own: `barnabas acl list` shows them, and `barnabas acl allow` adds one.")
    if rules >= client_acls.MONITORING:
        say("It can see the offsets of all topics and groups.")
    if client_acls.READ_SCHEMAS in rules and client_acls.WRITE_SCHEMAS not in rules:
        say(
            "It can read schemas, but not register them: use `barnabas schema register`, and give its serializers",
            "auto.register.schemas=false. Or run this again with --register-schemas.",
        )
