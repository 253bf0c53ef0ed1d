"""Helpers for the commands that change the quorum's voters: output rows, the connection, and checks for auto-join."""

from __future__ import annotations

import argparse
import time
from collections.abc import Set
from typing import Final

from admin.ineffective_settings import TIMEOUT_S
from admin.node_file import Controller
from client.client import Client
from client.cluster import describe_quorum
from client.configs import BROKER, Resource, describe_configs
from client.errors import ClientError
from client.settings import Settings
from commands.arguments import CONTACT_TIMEOUT_S, client_of, target_of
from commands.connecting.connection import node_file, open_client
from commands.terminal.rows import Column, Row
from config.single_node import CLUSTER_ID_KEY
from protocol.ids import uuid_to_string

AUTO_JOIN: Final = "controller.quorum.auto.join.enable"
REJOIN_S: Final = 8.0
"""How long to watch whether a removed voter rejoins the quorum.

A controller with auto-join asks to rejoin within one fetch timeout, which is 2 s by default.
"""
POLL_S: Final = 0.5
COLUMNS: Final = (
    Column("controller", is_number=True),
    Column("directory"),
    Column("vote"),
    Column("endpoints", is_message=True),
)


def row(controller: Controller, vote: str) -> Row:
    return {
        "controller": controller.id,
        "directory": uuid_to_string(controller.directory_id),
        "vote": vote,
        "endpoints": [f"{name}://{address}" for name, address in controller.endpoints.items()],
    }


def client_of_quorum(options: argparse.Namespace) -> Client:
    """Returns a client for changing the quorum's voters.

    The client normally connects to the brokers. If the user gives a node's server.properties and no bootstrap servers,
    the client instead connects to the controllers named in that file.
    """
    if target_of(options).servers is None and options.command_config is not None:
        node = node_file(options.command_config)
        if node is not None:
            settings = Settings(contact_timeout_s=CONTACT_TIMEOUT_S)
            return open_client(node.controllers(), options.command_config, settings, of_controllers=True)
    return client_of(options)


def watch_for_rejoining(client: Client, nodes: Set[int]) -> set[int]:
    """Watches the quorum for a few seconds after `nodes` were removed from its voters. Returns the nodes that have
    become voters again.

    A removed controller makes itself a voter again if it has auto-join enabled. Call this function when that setting
    cannot be read. For example, a client that is connected to brokers cannot read a dedicated controller's settings.
    """
    rejoined: set[int] = set()
    deadline_s = time.monotonic() + REJOIN_S
    while nodes - rejoined and time.monotonic() < deadline_s:
        time.sleep(POLL_S)
        quorum, _ = describe_quorum(client, of_controllers=client.of_controllers)
        rejoined |= nodes & {each.replica_id for each in quorum.current_voters}
    return rejoined


def joins_automatically(client: Client, node: int) -> bool | None:
    """Whether controller.quorum.auto.join.enable is true on the node. Returns None if the node cannot be asked."""
    value = _read_setting(client, node, AUTO_JOIN)
    return None if value is None else value == "true"


def is_generated(client: Client) -> bool:
    """Whether the cluster is known to have been set up by `barnabas init`."""
    values = (_read_setting(client, node, CLUSTER_ID_KEY) for node in client.retry(client.view).nodes)
    return bool(next((each for each in values if each is not None), None))


def _read_setting(client: Client, node: int, key: str) -> str | None:
    resource = Resource(BROKER, str(node))

    def attempt() -> str | None:
        if node not in client.view().nodes:
            return None
        return next((each.value or "" for each in describe_configs(client, [resource], keys=[key])[resource]), "")

    try:
        with client.timeout(TIMEOUT_S):
            return client.retry(attempt)
    except ClientError:  # Removing a voter needs no permission to read settings.
        return None
