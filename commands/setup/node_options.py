"""Reads the options that `init` and `join` share, and compares them with the node that the host already has."""

from __future__ import annotations

import argparse
import os
from pathlib import Path
from typing import Final

from msgspec.structs import replace

from admin.watch.receivers import HttpReceiver
from commands.secret_files import read_urls
from commands.setup.cluster_key import ClusterKey, count_revision, keep_newer_settings, read_key
from commands.setup.host_checks import choose_bind_address, read_identity
from commands.setup.installation import Installation
from commands.setup.node_settings import NodeSpec, choose_ports, load_config, read_spec
from commands.setup.plan import SetupError
from commands.setup.rules.host import Host, check_same_node
from commands.setup.rules.keys import check_not_outdated, check_same_cluster
from commands.terminal.rows import warn

WATCH_PREFIX: Final = "BARNABAS_WATCH_"
PING_VARIABLE: Final = f"{WATCH_PREFIX}PING"


def read_host(installation: Installation) -> Host:
    node = read_spec(installation) if installation.is_set_up else None
    return Host(
        has_key=installation.key.exists(),
        node=node,
        has_data=node is not None and read_identity(node.find_data()) is not None,
        has_founding_key=installation.founding_key.exists(),
        has_next_key=installation.next_key.exists(),
        has_restore_marker=installation.restore_marker.exists(),
    )


def choose_node(installation: Installation, options: argparse.Namespace, node_id: int, replicas: int) -> NodeSpec:
    """A node that has data stays as it is. For any other, the options override the host's files."""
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


def choose_key(installation: Installation, file: Path | None, *, may_be_replaced: bool = False) -> ClusterKey:
    """Returns the key of `--key`, or else the host's own. It must fit the node that the host has."""
    own = installation.read_key()
    if file is None:
        if own is None:
            raise SetupError(f"{installation.key} does not exist: name a copy of the cluster's key with --key FILE")
        return own
    key = read_key(file)
    if file.stat().st_mode & 0o044:
        warn(f"other users may be able to read {file}, which grants full access to the cluster: delete it afterwards")
    own_id = (
        load_config(installation).barnabas_cluster_id if installation.is_set_up else getattr(own, "cluster_id", None)
    )
    check_same_cluster(installation, key, own_id)
    if not may_be_replaced:
        check_not_outdated(installation, file, key, own)
    return keep_newer_settings(key, own)


def read_receivers(options: argparse.Namespace) -> dict[str, str]:
    """Returns the watcher's variables. Errors do not repeat the values, which are secret."""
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
    """Returns the key with the receivers. Each host needs its own ping, or the others would hide its death."""
    shared = {name: value for name, value in receivers.items() if name != PING_VARIABLE}
    return count_revision(key, replace(key, watch_variables=key.watch_variables | shared))
