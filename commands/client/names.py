"""Fetches names from the cluster for shell completion."""

from __future__ import annotations

import argparse
from collections.abc import Collection
from contextlib import suppress
from threading import Thread
from typing import Final

from client.addresses import parse_addresses
from client.client import Client
from client.errors import ClientError
from client.settings import Settings, settings_of
from commands.arguments import bootstrap_of, target_of
from commands.connecting.connection import client_properties

_TIMEOUT_S: Final = 1.0
"""How long shell completion waits for the cluster after a key press."""


def names_of(kind: str, options: argparse.Namespace) -> list[str]:
    """Returns names for shell completion, such as the names of the cluster's topics. `kind` says what to list.

    Returns an empty list if the cluster is too slow or responds with an error. Nothing is printed, because the command
    being typed will report the error when it runs.

    The names are fetched on a background thread, which does not keep the process from exiting.
    """
    found: list[str] = []

    def ask() -> None:
        with suppress(Exception):
            found.extend(sorted(_fetch_names(kind, options)))

    asking = Thread(target=ask, daemon=True)
    asking.start()
    asking.join(_TIMEOUT_S)
    return found


def _fetch_names(kind: str, options: argparse.Namespace) -> Collection[str]:
    if kind == "subject":
        from commands.schemas.locator import registry_of

        return registry_of(options).subjects()
    with _client(options) as client:
        return names_in(client, kind)


def _client(options: argparse.Namespace) -> Client:
    """Returns a client that never retries."""
    config = target_of(options).config
    servers = bootstrap_of(options)
    settings = Settings() if config is None else settings_of(client_properties(config, servers=servers))
    return Client(parse_addresses(servers), settings, warn=_give_up)


def _give_up(why: str) -> None:
    raise ClientError(why)


def names_in(client: Client, kind: str) -> Collection[str]:
    """Returns the names of the cluster's resources of one `kind`: topics, brokers, groups, partitions, users,
    transactional ids or metrics subscriptions.
    """
    match kind:
        case "topic":
            from client.topics import topic_names

            return topic_names(client)
        case "broker":
            return [str(node) for node in client.retry(client.view).nodes]
        case "group":
            from client.groups import list_all_groups

            return [group.id for group in list_all_groups(client)]
        case "partition":
            from client.topics import all_topics

            return [f"{topic.name}-{each.number}" for topic in all_topics(client) for each in topic.partitions]
        case "user":
            from client.users import describe_passwords

            return describe_passwords(client)
        case "transaction":
            from client.transactions import list_transactions

            return [each.id for each in list_transactions(client)]
        case _:
            from client.configs import config_resources

            return config_resources(client)
