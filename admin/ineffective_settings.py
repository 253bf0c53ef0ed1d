"""Detects configuration changes that have no effect even though the cluster accepts them."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from typing import Final

from admin.settings import SOURCES, key_table
from client.client import Client
from client.configs import BROKER, Entry, Resource, describe_broker_configs, describe_configs
from client.errors import ClientError
from client.name_matching import did_you_mean
from common.listing import some_of
from config.dead_letters import TOPIC_NAME

TIMEOUT_S: Final = 3.0
OWN_KEY: Final = "metrics.port"
"""A setting that only Barnabas has. Its presence shows that a broker is Barnabas and not Apache Kafka."""


def find_ineffective_changes(
    client: Client, kind: str, resources: Sequence[Resource], changed: Collection[str], removed: Collection[str]
) -> dict[str, list[str]]:
    """Returns warnings, by resource name, about changes that would have no effect. Call this before making them.

    Errors are ignored here: if the cluster is unreachable, making the change will fail anyway.
    """
    own: dict[Resource, list[str]] = {}
    common: list[str] = []
    with suppress(ClientError), client.timeout(TIMEOUT_S):
        for resource, entries in _describe(client, resources, removed).items():
            own[resource] = list(_not_set(kind, resource, entries, removed))
        common.extend(_ignored(client, kind, changed))
        if kind == "cluster":
            common.extend(_overridden(client, [*changed, *removed]))
    return {each.name: [*own.get(each, ()), *common] for each in resources}


def check_group_settings(client: Client, settings: Mapping[str, str]) -> list[str]:
    """Checks the dead letter topic that is named in a group's new `settings`, and returns warnings about that topic."""
    name = settings.get(TOPIC_NAME, "").strip()
    if not name or client.of_controllers:
        return []
    from admin.dead_letters.topics import check_topic

    return check_topic(client, name).warnings


def _describe(client: Client, resources: Sequence[Resource], keys: Collection[str]) -> dict[Resource, list[Entry]]:
    if not keys:
        return {}
    # Each broker must be asked for its own settings.
    batches = [[each] for each in resources] if resources[0].type == BROKER else [list(resources)]
    found = client.map(lambda batch: describe_configs(client, batch, keys=list(keys), skips_denied=True), batches)
    return {resource: entries for some in found for resource, entries in some.items()}


def _not_set(kind: str, resource: Resource, entries: Sequence[Entry], removed: Collection[str]) -> Iterator[str]:
    sources = {each.name: SOURCES.get(each.config_source) for each in entries}
    owner = "the cluster" if kind == "cluster" else f"{kind} {resource.name}"
    for key in removed:
        source = sources.get(key)
        if source in ("file", "cluster", "broker") and source != kind:
            yield f"{key} was not set for {owner}: its value comes from the {source}, and stays"
        elif source != kind:
            known = key_table(kind)
            yield f"{key} was not set for {owner}{'' if key in known else did_you_mean(key, known)}"


def _ignored(client: Client, kind: str, changed: Collection[str]) -> Iterator[str]:
    from config.definition import Effect

    table = key_table(kind)
    ignored = [key for key in changed if key in table and table[key].effect is Effect.NONE]
    if ignored:
        broker = Resource(BROKER, str(min(client.retry(client.view).nodes)))
        if describe_configs(client, [broker], keys=[OWN_KEY])[broker]:
            yield from (f"{key} is stored, but has no effect in Barnabas" for key in ignored)


def _overridden(client: Client, keys: Collection[str]) -> Iterator[str]:
    brokers: dict[str, list[int]] = {}
    found = describe_broker_configs(client, sorted(client.retry(client.view).nodes), keys=list(keys))
    for node, entries in found.items():
        for entry in entries:
            if SOURCES.get(entry.config_source) == "broker":
                brokers.setdefault(entry.name, []).append(node)
    for key, nodes in brokers.items():
        yield f"{key} does not change on broker {some_of(nodes)}, because of its own value: see `config unset broker`"
