"""Reads the quotas of users, clients and IP addresses. A user's znode also holds the user's SCRAM credentials.

    /config/users/alice                  {"version":1,"config":{"producer_byte_rate":"1000","SCRAM-SHA-256":"..."}}
    /config/users/alice/clients/app
    /config/clients/app, /config/ips/127.0.0.1

The quota of a znode named `<default>` applies to every entity that has no quota of its own. All other names are
URL-encoded. Counterpart: ClientQuotaEntity, ConfigEntityTypeZNode.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Final

from broker.metadata.image import CLIENT_ID, IP, USER, QuotaEntity
from zookeeper.migration.tree import Tree
from zookeeper.migration.znodes.configs import read_config
from zookeeper.migration.znodes.content import from_path, to_path, unreadable

USERS: Final = "/config/users"
CLIENTS: Final = "/config/clients"
ADDRESSES: Final = "/config/ips"
_OF_USER: Final = "/clients"
"""The child of a user's znode under which the quotas for (user, client id) pairs are stored."""

QUOTAS: Final = frozenset(
    {
        "producer_byte_rate",
        "consumer_byte_rate",
        "request_percentage",
        "controller_mutation_rate",
        "connection_creation_rate",
    }
)


def entities(tree: Tree) -> Iterator[tuple[str, QuotaEntity]]:
    """Yields (path, quota entity) for each znode that may hold quotas.

    An entity is a user, a client id, an IP address, or a pair of user and client id.
    """
    for name in tree.children(USERS):
        path, user = f"{USERS}/{name}", (USER, from_path(name))
        yield path, (user,)
        for client in tree.children(path + _OF_USER):
            yield f"{path}{_OF_USER}/{client}", ((CLIENT_ID, from_path(client)), user)
    for root, kind in ((CLIENTS, CLIENT_ID), (ADDRESSES, IP)):
        for name in tree.children(root):
            yield f"{root}/{name}", ((kind, from_path(name)),)


def read_quotas(tree: Tree) -> dict[QuotaEntity, dict[str, float]]:
    found = {}
    for path, entity in entities(tree):
        quotas = {name: _number(path, name, value) for name, value in read_config(tree, path).items() if name in QUOTAS}
        if quotas:
            found[entity] = quotas
    return found


def _number(path: str, name: str, value: str) -> float:
    try:
        return float(value)
    except ValueError:
        raise unreadable(path, f"its {name} is not a number") from None


def is_quota(text: str, value: float) -> bool:
    """Whether `text` is a number equal to `value`. For example, both "1000" and "1e3" equal 1000."""
    try:
        return float(text) == value
    except ValueError:
        return False


def path_of(entity: QuotaEntity) -> str:
    names = {kind: to_path(name) for kind, name in entity}
    if USER in names:
        path = f"{USERS}/{names[USER]}"
        return f"{path}{_OF_USER}/{names[CLIENT_ID]}" if CLIENT_ID in names else path
    return f"{CLIENTS}/{names[CLIENT_ID]}" if CLIENT_ID in names else f"{ADDRESSES}/{names[IP]}"


def quota_texts(quotas: Mapping[str, float]) -> dict[str, str]:
    """Formats quota values as strings.

    Whole numbers have no decimal point, because old brokers parse byte rates as integers.
    """
    return {name: str(int(value)) if value == int(value) else repr(value) for name, value in quotas.items()}
