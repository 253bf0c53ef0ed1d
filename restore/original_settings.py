"""Compares a restored node's own settings with the original nodes' settings in the backup.

The two can differ, because `barnabas restore` writes no server.properties.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple

from config.cluster_settings import ClusterSettings, find_safer_values, merge_settings, select_cluster_settings
from config.safest_values import COMPARED_KEYS, list_synonyms
from config.single_node import CLUSTER_ID_KEY


class LackingSettings(NamedTuple):
    safer: dict[str, str]
    """The retention and durability settings in which this node is less safe than the original cluster.

    Each key maps to the value that would make the node as safe.
    """
    for_start: dict[str, str]
    """The safer retention and durability values (`safer`), but only for the keys that the user has not set in this
    node's configuration.
    """
    others: list[str]
    """The original cluster's settings that this node lacks, apart from the retention and durability settings in
    `safer`. Each is given as KEY=VALUE.

    For a secret, only KEY is given.
    """

    @property
    def warning(self) -> str:
        lines = " ".join(f"{name}={value}" for name, value in self.safer.items())
        return f"with its present settings, this node can lose data that the original kept. It needs: {lines}"


def find_lacking_settings(own: Mapping[str, str], original: Mapping[int, ClusterSettings]) -> LackingSettings:
    if not original:
        return LackingSettings({}, {}, [])
    merged = select_cluster_settings(merge_settings(original))
    safer = find_safer_values(own, merged)
    chosen = {name for name in safer if any(each.name in own for each in list_synonyms(name))}
    others = sorted(merged.keys() - {*own, *COMPARED_KEYS, CLUSTER_ID_KEY})
    return LackingSettings(
        safer,
        {name: value for name, value in safer.items() if name not in chosen},
        [name if merged[name] is None else f"{name}={merged[name]}" for name in others],
    )
