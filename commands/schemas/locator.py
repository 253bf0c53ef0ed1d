"""Decides which Schema Registry a command uses. The registry client is imported only when it is needed."""

from __future__ import annotations

import argparse
from collections.abc import Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING, Final

from client.addresses import Address, parse_addresses
from client.advice import start_advice
from client.errors import ClientError
from client.offsets import leaders, offsets_at
from client.settings import REGISTRY_URL, Settings
from client.topics import topic_names
from commands.arguments import bootstrap_of, client_of, target_of
from commands.connecting.target import DEFAULT_BOOTSTRAP, DEFAULT_PORT, SCHEMA_REGISTRY
from config.services import DRY_RUN_HEADER, REGISTRY
from protocol.constants import LATEST
from protocol.internal_topics import SCHEMAS_TOPIC

if TYPE_CHECKING:
    from client.client import Client
    from client.schemas.registry import Registry

CHECK_S: Final = 3.0
LOCAL_HOSTS: Final = ("localhost", "127.0.0.1", "::1")
NAME_IT: Final = (
    f"name the registry by --schema-registry URL, ${SCHEMA_REGISTRY}, or {REGISTRY_URL} in the file of --command-config"
)
LOG_IN: Final = (
    "put basic.auth.user.info=USER:PASSWORD into the file of --command-config, "
    "or basic.auth.credentials.source=SASL_INHERIT to use the cluster's login"
)


def add_registry(parser: argparse._ActionsContainer, *, is_again: bool = False) -> None:
    parser.add_argument(
        "--schema-registry",
        metavar="URL",
        default=argparse.SUPPRESS if is_again else None,
        help=f"the address of the registry; default: ${SCHEMA_REGISTRY}, {REGISTRY_URL} in FILE, "
        "or port 8081 beside localhost:9092",
    )


def usual_url(bootstrap: str) -> str | None:
    """Returns the URL of the local registry on its default port, if `bootstrap` is a local node on Kafka's default
    port. Otherwise returns None.

    The registry on the default port is assumed to belong to the node on the default port. A node on another port may
    belong to another cluster. This registry would have the wrong schemas for that cluster's records.
    """
    for host, port in parse_addresses(bootstrap):
        if host.lower() in LOCAL_HOSTS and port == DEFAULT_PORT:
            return f"http://{Address(host, REGISTRY.port)}"
    return None


def named_url(options: argparse.Namespace) -> str | None:
    """Returns the registry address that the user has given, if any."""
    return target_of(options).registry_url()


def may_have_registry(options: argparse.Namespace, client: Client) -> bool:
    """Whether a registry seems to be in use: the user has named one, or the cluster has a `_schemas` topic.

    This works while that topic has no leader. It does not try to connect to the registry's default port, because a node
    starts its built-in registry on the first connection.
    """
    return named_url(options) is not None or SCHEMAS_TOPIC in topic_names(client)


def has_registry(options: argparse.Namespace, client: Client) -> bool:
    """Whether a registry is known to exist: the user has named one, or one has written to this cluster."""
    return may_have_registry(options, client) and (
        named_url(options) is not None or any(offsets_at(client, leaders(client, [SCHEMAS_TOPIC]), LATEST).values())
    )


def registry_of(options: argparse.Namespace, timeout_s: float = 30.0, *, is_dry_run: bool = False) -> Registry:
    """Returns a client for the Schema Registry that the command should use. Raises ClientError if none is known."""
    from client.schemas.access import access_of
    from client.schemas.registry import Registry
    from commands.connecting.connection import read_sudo_user

    bootstrap = bootstrap_of(options)
    told = named_url(options)
    url = told or usual_url(bootstrap)
    if url is None:
        raise ClientError(f"No Schema Registry is known for {bootstrap}: {NAME_IT}")
    access = access_of(target_of(options).registry_properties(url))._replace(claimed_name=read_sudo_user())
    if is_dry_run:
        access = access._replace(headers={**access.headers, DRY_RUN_HEADER: "true"})
    registry = Registry(url, access, timeout_s)
    if told is None:
        _check_guess(registry, options)
    return registry


def _check_guess(registry: Registry, options: argparse.Namespace) -> None:
    """Raises ClientError if `registry` serves another Kafka cluster. Call this if the URL was only guessed."""
    try:
        theirs = registry.cluster_id()
        with client_of(options, Settings(contact_timeout_s=CHECK_S)) as client:
            ours = theirs and client.view().cluster_id
    except ClientError:
        return  # Not every registry reports its cluster, and the command's own request reveals any other problem.
    if ours and theirs != ours:
        registry.close()
        raise ClientError(f"The registry at {registry.url} is that of another cluster ({theirs}): {NAME_IT}")


def with_remedy(error: ClientError) -> str:
    from client.schemas.errors import RegistryRefusedError, RegistryUnavailableError

    text = str(error).removesuffix(".")
    if isinstance(error, RegistryUnavailableError):
        is_of_default_node = start_advice() is not None and f"{usual_url(DEFAULT_BOOTSTRAP)}:" in text
        return f"{text}; start it{' with `barnabas serve`' * is_of_default_node}, or {NAME_IT}"
    if isinstance(error, RegistryRefusedError) and error.code == 404:  # A registry's own codes have five digits.
        return f"{text}: this may not be a Schema Registry; {NAME_IT}"
    return f"{text}; {LOG_IN}" if isinstance(error, RegistryRefusedError) and error.status == 401 else str(error)


@contextmanager
def open_registry(options: argparse.Namespace, *, is_dry_run: bool = False) -> Iterator[Registry]:
    """Yields a client for the command's Schema Registry.

    A registry error in the `with` block is raised again as a ClientError, with a hint on how to fix the problem.
    """
    from client.schemas.errors import RegistryRefusedError, RegistryUnavailableError

    try:
        with registry_of(options, is_dry_run=is_dry_run) as registry:
            yield registry
    except (RegistryUnavailableError, RegistryRefusedError) as error:
        hint = target_of(options).hint if isinstance(error, RegistryUnavailableError) else None
        raise ClientError("\n".join(filter(None, [with_remedy(error), hint]))) from None
