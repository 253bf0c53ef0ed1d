"""`kafka-configs` for the quotas of users, clients and IP addresses. Counterpart: ConfigCommand.alterQuotaConfigs,
ConfigCommand.describeQuotaConfigs.
"""

from __future__ import annotations

import sys
from collections.abc import Mapping, Sequence
from typing import Final, NamedTuple

from admin.quotas import find_ineffective_names
from client.client import Client
from client.quotas import ANYONE, alter_quotas, describe_quotas
from commands.kafka.options import UsageError
from common.escaping import escape
from config.definition import format_double
from protocol.coordinator.partitioning import java_string_hash
from protocol.java_order import hash_order

USERS, CLIENTS, IPS = "users", "clients", "ips"


class _Kind(NamedTuple):
    type: str
    """The entity type as it is spelled in quota requests, such as `client-id`."""
    shown: str


_KINDS: Final = {
    USERS: _Kind("user", "user-principal"),
    CLIENTS: _Kind("client-id", "client-id"),
    IPS: _Kind("ip", "ip"),
}
_OF_CLIENTS: Final = ("producer_byte_rate", "consumer_byte_rate", "request_percentage", "controller_mutation_rate")
_OF_IPS: Final = ("connection_creation_rate",)
DEFAULT: Final = ""
"""The entity name that selects the default quota, which applies to all entities without a quota of their own."""


def describe(client: Client, kinds: Sequence[str], names: Sequence[str]) -> None:
    """Prints the quotas of the matching entities.

    `names[i]` is the name for the entity type `kinds[i]`. A type without a name matches all entities of that type.
    """
    if len(names) > len(kinds):
        raise UsageError("More entity names specified than entity types")
    wanted = {_KINDS[kind].type: None if name == DEFAULT else name for kind, name in zip(kinds, names, strict=False)}
    found = describe_quotas(client, {**{_KINDS[kind].type: ANYONE for kind in kinds}, **wanted})
    for entity, quotas in hash_order(found, lambda each: _hash(each[0])):
        parts = [_format_entity(kind, entity[kind.type]) for kind in _KINDS.values() if kind.type in entity]
        values = [f"{key}={format_double(quotas[key])}" for key in hash_order(quotas, java_string_hash)]
        print(f"Quota configs for {', '.join(parts)} are {', '.join(values)}")


def alter(
    client: Client, kinds: Sequence[str], names: Sequence[str], added: Mapping[str, str], deleted: Sequence[str]
) -> None:
    known = _OF_IPS if kinds[0] == IPS else _OF_CLIENTS
    unknown = [key for key in (*added, *deleted) if key not in known]
    if unknown:
        raise UsageError(
            f"Invalid config(s) for {kinds[0]}: {escape(', '.join(unknown))}. Valid configs are {', '.join(known)}"
        )
    entity = {_KINDS[kind].type: name or None for kind, name in zip(kinds, names, strict=True)}
    present = dict(next((quotas for _, quotas in describe_quotas(client, entity)), {}))
    missing = [key for key in deleted if key not in present]
    if missing:
        raise UsageError(f"Invalid config(s): {','.join(missing)}")
    alter_quotas(client, entity, {key: _number(key, text) for key, text in added.items()}, deleted)
    for problem in find_ineffective_names(entity) if added else ():
        print(f"WARN {escape(problem)}", file=sys.stderr)


def _format_entity(kind: _Kind, name: str | None) -> str:
    return f"the default {kind.shown}" if name is None else f"{kind.shown} '{escape(name)}'"


def _number(key: str, text: str) -> float:
    try:
        return float(text)
    except ValueError:
        raise UsageError(f"Cannot parse quota configuration value for {key}: {escape(text)}") from None


def _hash(entity: Mapping[str, str | None]) -> int:
    """Returns Java's ClientQuotaEntity.hashCode, so that entities are printed in the order that Kafka's tool uses."""
    return 31 + sum(java_string_hash(kind) ^ java_string_hash(name or "") for kind, name in entity.items())
