"""Reads the options that `init` and `join` share, and compares them with the node that the host already has."""

from __future__ import annotations

import argparse
import os
from pathlib import Path
from typing import Final, NamedTuple

from msgspec.structs import replace

from admin.watch.receivers import HttpReceiver
from commands.secret_files import read_urls
from commands.setup.cluster_key import ClusterKey, count_revision
from commands.setup.environment_file import read_credentials
from commands.setup.host_checks import choose_bind_address, read_identity
from commands.setup.installation import Installation
from commands.setup.node_settings import NodeSpec, choose_ports, read_spec
from commands.setup.plan import SetupError
from commands.setup.rules.host import Host, check_same_node
from common.paths import exists
from config.definition import ConfigError
from config.key_scopes import find_table_name
from config.property_file import read_properties

WATCH_PREFIX: Final = "BARNABAS_WATCH_"
PING_VARIABLE: Final = f"{WATCH_PREFIX}PING"


class GivenSettings(NamedTuple):
    file: Path
    values: dict[str, str]


def read_host(installation: Installation) -> Host:
    node = read_spec(installation) if installation.is_set_up else None
    return Host(
        has_key=exists(installation.key),
        node=node,
        has_data=node is not None and read_identity(node.find_data()) is not None,
        has_founding_key=exists(installation.founding_key),
        has_next_key=exists(installation.next_key),
        has_restore_marker=exists(installation.restore_marker),
    )


def choose_node(installation: Installation, options: argparse.Namespace, node_id: int, replicas: int) -> NodeSpec:
    """Returns the node's address, ports and data folder. Values not in the options come from the host's existing setup,
    or are defaults.

    Raises SetupError if the options would change these values for a node that already has data.
    """
    bind_address = choose_bind_address(options.host)
    data = None if options.data is None else Path(os.path.abspath(options.data))
    if "," in str(data or installation.default_data):
        raise SetupError(f"{data or installation.default_data} has a comma, which Kafka's log.dirs cannot hold")
    if not installation.is_set_up:
        ports = choose_ports(options.port)
        return NodeSpec(node_id, options.host, bind_address, ports, data or installation.default_data, replicas)
    old = read_spec(installation)
    new = old._replace(id=node_id, host=options.host, data=data or old.data)
    if options.port not in (None, old.ports.clients):
        new = new._replace(ports=choose_ports(options.port))
    if read_identity(old.find_data()) is None:
        bind_address = old.bind_address if new.host == old.host else bind_address
        return new._replace(replicas=replicas, bind_address=bind_address, is_controller=True)
    check_same_node(old, new)
    return old


def read_option_files(options: argparse.Namespace) -> None:
    """Reads the files that command-line options refer to, and stores their contents in `options`.

    Each file is read only once, because a file with secrets may be a pipe.
    """
    settings, credentials = getattr(options, "settings", None), getattr(options, "backup_credentials", None)
    options.given_settings = settings and read_given_settings(settings)
    options.credentials = read_credentials(credentials) if credentials else {}
    options.receivers = read_receivers(options) if "notify" in options else {}


def read_given_settings(file: Path) -> GivenSettings:
    try:
        entries = list(read_properties(file))
    except ConfigError as error:
        raise SetupError(str(error)) from None
    given = {each.key: each.value.strip() for each in entries}
    if not given:
        raise SetupError(f"{file} has no line KEY=VALUE")
    # The message does not quote them: a secret in a line of its own reads as a key.
    if unknown := [each.line for each in entries if find_table_name(each.key, given) is None]:
        raise SetupError(f"line {unknown[0]} of {file} sets no key of server.properties")
    return GivenSettings(file, given)


def read_receivers(options: argparse.Namespace) -> dict[str, str]:
    """Turns --notify, --webhook and --ping into environment variables for the watcher (`doctor --watch`).

    The values are secret, so error messages do not quote them.
    """
    variables = {}
    for option in ("notify", "webhook", "ping"):
        values = [each.strip() for each in getattr(options, option)]
        files = getattr(options, f"{option}_file", [])
        values += [url for file in files for url in read_urls(file)]
        if not values:
            continue
        if not all(values):
            raise SetupError(f"--{option} is empty")
        if len(values) != 1 or not values[0].isprintable():
            raise SetupError(
                f"--{option} takes one receiver, in one line. Add others to OPTIONS in watch.env afterwards"
            )
        if option != "notify":
            try:
                HttpReceiver(values[0])
            except ValueError as error:
                raise SetupError(f"--{option}: {error}") from None
        variables[WATCH_PREFIX + option.upper()] = values[0]
    return variables


def share_receivers(key: ClusterKey, receivers: dict[str, str]) -> ClusterKey:
    """Returns a copy of the cluster key with the alert receivers added, so that all hosts share them. The ping URL is
    left out.

    Each host needs its own ping URL. With a shared URL, the pings of healthy hosts would hide the failure of one host.
    """
    shared = {name: value for name, value in receivers.items() if name != PING_VARIABLE}
    return count_revision(key, replace(key, watch_variables=key.watch_variables | shared))
