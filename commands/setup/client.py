"""`barnabas client`: creates an application's user and ACLs, and writes its settings."""

from __future__ import annotations

import argparse
import os
from pathlib import Path

from client.acls import EVERYTHING, Entry, Pattern, create_all_acls, describe_acls
from client.client import Client
from client.users import describe_passwords
from commands.setup import users
from commands.setup.client_files import describe_access, plan_client_files, read_client_ca, read_password
from commands.setup.installation import Installation
from commands.setup.members import connect_as_admin, read_membership
from commands.setup.node_settings import load_config
from commands.setup.plan import Plan, SetupError, say
from commands.terminal.rows import warn
from common.listing import some_of
from protocol.acls import Operation


def run(options: argparse.Namespace) -> None:
    installation = Installation(options.dir)
    with connect_as_admin(installation) as client:
        _set_up_client(installation, client, options)


def _set_up_client(installation: Installation, client: Client, options: argparse.Namespace) -> None:
    name: str = options.name
    folder = Path(os.path.abspath(options.output or name))
    cluster = read_membership(client)
    if not cluster.serving:
        raise SetupError("no node serves clients at this moment: `barnabas doctor` says why")
    access = describe_access(cluster, str(client.retry(client.view).cluster_id), read_client_ca(installation))
    granted = {
        (pattern, entry)
        for pattern, entries in describe_acls(client, EVERYTHING).items()
        for entry in entries
        if entry.principal == f"User:{name}"
    }
    exists = _check_name(installation, client, name, granted)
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
    plan_client_files(plan, folder, access, name, password)  # First, so that no user exists whose password is lost.
    acls = users.build_client_acls(name, registers_schemas=options.register_schemas)
    if not _flatten(acls) <= granted:
        schemas = "read, register and delete" if options.register_schemas else "read"
        details = [
            f"all operations on topics, groups and transactional ids that begin with {name}.",
            f"{schemas} all schemas",
        ]
        plan.add(f"Add the ACLs of {name}", lambda: create_all_acls(client, acls), details)
    if not keeps_password:
        text = f"Replace the password of {name}" if exists else f"Create the user {name}"
        plan.add(text, lambda: users.set_password(client, name, password))
    plan.add("Log in at each node", lambda: users.wait_for_login(access.brokers, access.ca, name, password))
    if options.register_schemas:
        warn(f"--register-schemas covers all subjects: {name} can also change and delete other applications' schemas")
    if down := [each.id for each in cluster.members.values() if not each.is_serving]:
        warn(f"node {some_of(down)} is down, so the settings lack its address: run this again when it is back")
    if plan.execute(is_dry_run=options.dry_run):
        registers = options.register_schemas or (users.SCHEMAS, *users.allow(name, Operation.WRITE)) in granted
        _print_summary(name, folder, registers_schemas=registers)


def _check_name(installation: Installation, client: Client, name: str, granted: set[tuple[Pattern, Entry]]) -> bool:
    """Returns whether this command has created the user. Raises SetupError if the name is someone else's.

    Users of other mechanisms, such as certificates or OAuth, are visible only in their ACLs.
    """
    passwords = describe_passwords(client, [name]).get(name)
    if passwords and users.is_generated(passwords):
        return True
    super_users = load_config(installation).original.get("super.users", "").split(";")
    if passwords or f"User:{name}" in map(str.strip, super_users):
        raise SetupError(f"the user {name} exists, and `barnabas client` has not set its password: choose another name")
    if granted - _flatten(users.build_client_acls(name, registers_schemas=True)):
        raise SetupError(
            f"User:{name} has ACLs already, which the new client would inherit. Choose another name, or remove them: "
            "`barnabas acl list` shows them"
        )
    return False


def _flatten(acls: dict[Pattern, list[Entry]]) -> set[tuple[Pattern, Entry]]:
    return {(pattern, entry) for pattern, entries in acls.items() for entry in entries}


def _print_summary(name: str, folder: Path, *, registers_schemas: bool) -> None:
    say(
        f"The settings of {name} are in {folder}. They contain its password.",
        "",
        "  java.properties         Java, Kafka Streams, and `barnabas ... --command-config`",
        "  spring.properties       Spring Boot",
        "  confluent-kafka.json    confluent-kafka for Python, and other libraries on librdkafka",
        "  librdkafka.properties   kcat -F",
        "  python.json, ca.pem     kafka-python and aiokafka",
        "  go.json                 franz-go, Sarama and kafka-go",
        "  kafkajs.json            KafkaJS",
        "  schema-registry.json    confluent-kafka's SchemaRegistryClient",
        "",
        f"Its topics, groups, transactional ids and Streams application ids must begin with `{name}.`, as in "
        f"{name}.orders.",
    )
    if not registers_schemas:
        say(
            "It can read schemas, but not register them: use `barnabas schema register`, and give its serializers",
            "auto.register.schemas=false. Or run this again with --register-schemas.",
        )
