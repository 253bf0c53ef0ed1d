"""Decides which of the stored dynamic settings a node can use. Pure.

A setting was validated when it was stored, but this node may still be unable to use it:

- Another release may have validated it.
- The controller that validated it does not know this node's server.properties.
- That file may have changed since.

The node ignores the unusable setting, and applies all others. Some settings control which records are deleted. If such
a setting is unusable, the node does not fall back to the default, which might delete more than the user intended. It
uses the value that deletes nothing.

Counterpart: DynamicBrokerConfig, which discards a whole update if one key contradicts the others.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final, NamedTuple

from common.quantities import LONG_MAX
from config.broker_changes import merge_layers, stored_key_problem, within_bounds
from config.checks import relation_problems
from config.definition import ConfigError, ConfigValue
from config.keys import TOPIC_KEYS
from config.node_config import NodeConfig

KEEPING_VALUES: Final[Mapping[str, ConfigValue]] = {
    "cleanup.policy": [],
    "delete.retention.ms": LONG_MAX,
    "local.retention.bytes": -1,
    "local.retention.ms": -1,
    "min.compaction.lag.ms": LONG_MAX,
    "remote.storage.enable": True,
    "retention.bytes": -1,
    "retention.ms": -1,
}
"""Maps each topic setting that controls the deletion of records to the value that deletes nothing."""


class StoredKey(NamedTuple):
    is_cluster_default: bool
    name: str


class UsableSettings(NamedTuple):
    cluster_default: dict[str, str]
    broker: dict[str, str]
    effective: NodeConfig
    ignored: dict[StoredKey, str]
    """The stored settings that cannot be used, each with the reason."""


def select_usable(static: NodeConfig, cluster_default: Mapping[str, str], broker: Mapping[str, str]) -> UsableSettings:
    """Splits the stored dynamic settings into usable and ignored ones, and builds the effective configuration.

    Unknown keys count as usable, because a plug-in might read them.
    """
    kept = {
        **{StoredKey(True, name): text for name, text in cluster_default.items()},
        **{StoredKey(False, name): text for name, text in broker.items()},
    }
    ignored = {
        key: problem
        for key, text in kept.items()
        if (problem := stored_key_problem(key.name, text, is_cluster_default=key.is_cluster_default))
    }
    kept = _without(kept, *ignored)
    effective, problems = _combine(static, kept)
    while problems and (culprits := _culprits(static, kept, problems)):
        ignored |= dict.fromkeys(culprits, problems[0])
        kept = _without(kept, *culprits)
        effective, problems = _combine(static, kept)
    return UsableSettings(*_layers(kept), effective, ignored)


def topic_problems(overrides: Mapping[str, str]) -> dict[str, str]:
    """Returns the parse error for each of a topic's settings that this release cannot read."""
    problems = {}
    for name in overrides.keys() & TOPIC_KEYS.keys():
        try:
            TOPIC_KEYS[name].parse(overrides[name])
        except ConfigError as error:
            problems[name] = str(error)
    return problems


def _combine(static: NodeConfig, settings: Mapping[StoredKey, str]) -> tuple[NodeConfig, list[str]]:
    """Applies stored dynamic `settings` to the `static` configuration.

    Returns the resulting configuration, and a message for each contradiction between its settings.
    """
    if not settings:
        return static, []
    try:
        effective = static.reconfigured(within_bounds(static, merge_layers(static.original, *_layers(settings))))
    except ConfigError as error:
        return static, [str(error)]
    return effective, relation_problems(effective)


def _culprits(static: NodeConfig, settings: Mapping[StoredKey, str], problems: list[str]) -> list[StoredKey]:
    """Chooses which stored dynamic settings to ignore in order to resolve the contradiction `problems[0]`.

    The function tries these options:

    - Ignore a single stored setting. Each setting is tried in turn.
    - If a key has both a cluster default and a value for this broker, ignore both.

    Among the options that resolve the contradiction, it picks the one that causes the fewest new contradictions. The
    result is empty if no option helps, for example because the contradiction is within server.properties.
    """
    candidates = [[key] for key in settings]
    candidates += [
        [key, twin] for key in settings if key.is_cluster_default and (twin := StoredKey(False, key.name)) in settings
    ]
    remaining = [(keys, _combine(static, _without(settings, *keys))[1]) for keys in candidates]
    solutions = [(len(set(left) - set(problems)), keys) for keys, left in remaining if problems[0] not in left]
    # Of equal solutions, the one that the message names is the likelier cause.
    return min(solutions, key=lambda each: (each[0], each[1][0].name not in problems[0]), default=(0, []))[1]


def _without(settings: Mapping[StoredKey, str], *keys: StoredKey) -> dict[StoredKey, str]:
    return {key: text for key, text in settings.items() if key not in keys}


def _layers(settings: Mapping[StoredKey, str]) -> tuple[dict[str, str], dict[str, str]]:
    return (
        {key.name: text for key, text in settings.items() if key.is_cluster_default},
        {key.name: text for key, text in settings.items() if not key.is_cluster_default},
    )
