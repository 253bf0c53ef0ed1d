"""Safety checks for deleting a user or replacing its password."""

from __future__ import annotations

from contextlib import suppress
from functools import partial
from typing import Final

from admin.ineffective_settings import TIMEOUT_S
from client.client import Client
from client.configs import BROKER, Resource, describe_configs
from client.errors import ClientError, RefusedError
from common.listing import some_of
from config.single_node import CLUSTER_ID_KEY

ADMIN_USER: Final = "barnabas-admin"
REGISTRY_USER: Final = "barnabas-registry"
REVOCATION_KEY: Final = "barnabas.sasl.revocation.enable"


def check_not_built_in(client: Client, user: str) -> None:
    """Raises ClientError if `user` is a built-in user, whose password is derived from the cluster key."""
    if user not in (ADMIN_USER, REGISTRY_USER):
        return
    with suppress(RefusedError):  # Changing users takes another permission than reading settings.
        if _describe(client, min(client.retry(client.view).nodes)).get(CLUSTER_ID_KEY):
            raise ClientError(
                f"The password of {user} comes from the cluster key, and the nodes' files depend on it. If it has "
                "leaked, run `barnabas replace-key`. Give each person a login of their own with `barnabas user create`"
            )


def describe_open_sessions(client: Client) -> list[str]:
    """Returns a warning about the nodes on which open connections keep their permissions after a password is revoked.

    The list is empty if there are no such nodes. Only nodes that `barnabas init` has set up are checked.
    """
    keeping = []
    with suppress(ClientError), client.timeout(TIMEOUT_S):
        for node in sorted(client.retry(client.view).nodes):
            settings = _describe(client, node)
            if not settings.get(CLUSTER_ID_KEY):
                break
            if settings.get(REVOCATION_KEY) != "true":
                keeping.append(node)
    if not keeping:
        return []
    remedy = f"set {REVOCATION_KEY}=true in its server.properties, and run `barnabas service restart`"
    return [f"open connections to node {some_of(keeping)} keep their permissions: {remedy}"]


def describe_fate_of_connections(client: Client) -> str:
    """Says whether the brokers close the open connections of a deleted user."""
    try:
        with client.timeout(TIMEOUT_S):
            nodes = sorted(client.retry(client.view).nodes)
            settings = client.map_by_key(partial(_describe, client), nodes)
    except ClientError as error:
        return f"It is unknown whether the open connections will be closed, which needs {REVOCATION_KEY}=true: {error}"
    keeping = [node for node in nodes if (settings[node].get(REVOCATION_KEY) or "").lower() != "true"]
    if not keeping:
        return "The open connections will be closed"
    return (
        f"The open connections to broker {some_of(keeping)} will not be closed, and keep their permissions until they "
        f"reconnect. Only a Barnabas node with {REVOCATION_KEY}=true closes them"
    )


def _describe(client: Client, node: int) -> dict[str, str | None]:
    broker = Resource(BROKER, str(node))
    entries = describe_configs(client, [broker], keys=[CLUSTER_ID_KEY, REVOCATION_KEY])[broker]
    return {each.name: each.value for each in entries}
