"""Finds out which of the original cluster's settings are missing on a restored node.

The backup contains the settings of the original nodes. But `barnabas restore` does not write a server.properties file,
so the restored node may be configured differently.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple

from config.cluster_settings import ClusterSettings, find_safer_values, merge_settings, select_cluster_settings
from config.safest_values import COMPARED_KEYS, list_synonyms
from config.single_node import CLUSTER_ID_KEY


class LackingSettings(NamedTuple):
    safer: dict[str, str]
    """The retention and durability settings that are less safe on this node than in the original cluster.

    With its present values, this node could lose data that the original cluster would have kept. The dictionary maps
    each setting's name to a value that is as safe as the original.
    """
    for_start: dict[str, str]
    """The entries of `safer` to pass to the node as `--override` options. `barnabas restore` includes them in the start
    command that it prints.

    An entry is left out if the user has set that setting in this node's configuration.
    """
    others: list[str]
    """The original cluster's settings that are missing on this node, each as KEY=VALUE. For a secret, only KEY is
    given.

    Retention and durability settings are not included, because the field `safer` covers them.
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
