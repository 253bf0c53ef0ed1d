"""Selects the settings in a node's server.properties that should be equal on all nodes.

If the nodes disagree about a setting, this module picks one value. No I/O.

Kafka does not store server.properties in the cluster metadata. So brokers report these settings themselves, for
`barnabas join` and for the backup.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Mapping
from typing import Final, NamedTuple

from config.broker_changes import merge_layers, usable_settings
from config.checks import find_key
from config.key_scopes import Scope, find_scope, find_table_name
from config.safest_values import COMPARED_KEYS, find_differences, list_synonyms, read_value

type ClusterSettings = Mapping[str, str | None]
"""One node's values of the settings that should be equal on all nodes, as text, by key.

Keys that are not set are absent. A value is None if it is hidden because it may be a secret.
"""

_URL_WITH_LOGIN: Final = re.compile(r"://[^/\s]*@")


class Conflict(NamedTuple):
    key: str
    values: Mapping[int, str]
    """The key's value on each node, formatted for a message."""

    def __str__(self) -> str:
        values = ", ".join(f"{value or 'empty'} on node {node}" for node, value in sorted(self.values.items()))
        return f"{self.key} is {values}"


def select_cluster_settings(settings: ClusterSettings) -> dict[str, str | None]:
    """Returns the settings that apply to the whole cluster, with None for secret values.

    Unknown keys are left out: they have no effect, and their values may be a plug-in's secrets.
    """
    selected = {}
    for name, value in sorted(settings.items()):
        table_name = find_table_name(name, settings)
        if table_name is not None and find_scope(table_name) is Scope.CLUSTER:
            selected[name] = None if value is None or is_secret(table_name, value) else value.strip()
    return selected


def is_secret(table_name: str, value: str) -> bool:
    key = find_key(table_name)
    return (key is not None and key.is_sensitive) or _URL_WITH_LOGIN.search(value) is not None


def report_settings(static: Mapping[str, str], per_broker: Mapping[str, str]) -> dict[str, str | None]:
    """Returns this broker's values of the settings that should be equal on all nodes.

    `barnabas join` and the backup use the result to configure new nodes. The values come from this broker's
    server.properties (`static`) and from its own dynamic settings (`per_broker`). Cluster-wide dynamic settings are
    left out, because a new node gets those from the cluster's metadata.
    """
    return select_cluster_settings(merge_layers(static, usable_settings(per_broker, is_cluster_default=False)))


def merge_settings(nodes: Mapping[int, ClusterSettings]) -> dict[str, str | None]:
    """Merges the settings of several nodes into one set.

    - Retention and durability settings get the safest value.
    - Any other key gets the most common value among the nodes that set it.
    - In a tie, the node with the lowest id wins. That is usually the cluster's first node, and older releases stored
      the user's settings only there.
    """
    ordered = [nodes[node] for node in sorted(nodes)]
    merged = dict(ordered[0])
    for name in _list_other_keys(nodes):
        counts = Counter(each[name] for each in ordered if each.get(name) is not None)
        merged[name] = counts.most_common(1)[0][0] if counts else None
    for key, values, safest in find_differences(nodes):
        source = next((nodes[node] for node in sorted(nodes) if values[node] == safest), {key: safest})
        for synonym in list_synonyms(key):
            merged.pop(synonym.name, None)
            if synonym.name in source:
                merged[synonym.name] = source[synonym.name]
        assert read_value(key, merged) == safest
    return merged


def find_conflicts(nodes: Mapping[int, ClusterSettings]) -> list[Conflict]:
    conflicts = [Conflict(each.key, each.values) for each in find_differences(nodes)]
    for name in _list_other_keys(nodes):
        key = find_key(name)
        values = {node: settings.get(name, key.default_text if key else None) for node, settings in nodes.items()}
        unset = {node for node, value in values.items() if value is None and name not in nodes[node]}
        if unset or len(set(values.values()) - {None}) > 1:
            shown = {node: "set" if value is None else value for node, value in values.items()}
            conflicts.append(Conflict(name, shown | dict.fromkeys(unset, "not set")))
    return conflicts


def find_safer_values(own: ClusterSettings, other: ClusterSettings) -> dict[str, str]:
    """Returns the changes that would make a node's settings (`own`) at least as safe as the settings `other`.

    Only retention and durability settings are compared. For example, suppose that `own` keeps records for one day and
    `other` for seven. The result then sets the retention key to seven days.
    """
    return {each.key: each.safest for each in find_differences({0: own, 1: other}) if each.values[0] != each.safest}


def _list_other_keys(nodes: Mapping[int, ClusterSettings]) -> list[str]:
    return sorted({name for settings in nodes.values() for name in settings} - set(COMPARED_KEYS))
