"""Finds the topic settings that do nothing under the topic's cleanup policy, such as a retention without `delete`."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from contextlib import suppress
from typing import Final

from admin.settings import SOURCES
from client.client import Client
from client.configs import TOPIC, Resource, describe_configs
from client.errors import ClientError
from config.retention import COMPACT, DELETE, LIMITS, POLICY, parse_policies

TIMEOUT_S: Final = 3.0
NEEDED_POLICIES: Final = {**LIMITS, "max.compaction.lag.ms": COMPACT, "min.cleanable.dirty.ratio": COMPACT}
"""The settings that take effect only under one cleanup policy, each with that policy."""
_NO_LIMIT: Final = "-1"


def describe_unused(settings: Mapping[str, str], policy: str | None) -> dict[str, str]:
    """Returns a sentence, without a period, for each of the `settings` that has no effect under `policy`.

    A policy of None is unknown. A retention without a limit is left out, because it does what its owner expects.
    """
    if policy is None:
        return {}
    policies = parse_policies(policy)
    sentences = {}
    for key, value in settings.items():
        needed = NEEDED_POLICIES.get(key)
        if needed is None or needed in policies or value.strip() == _NO_LIMIT:
            continue
        remedy = "old records stay unless it includes delete" if needed == DELETE else "it must include compact"
        sentences[key] = f"{key} has no effect, because {POLICY} is {policy or 'empty'}: {remedy}"
    return sentences


def check_changes(client: Client, topics: Collection[str], values: Mapping[str, str | None]) -> dict[str, list[str]]:
    """Returns warnings, by topic, about the new `values` that would have no effect. None resets a setting.

    A new policy can also disable the settings that a topic already has. Nothing is reported for a topic whose settings
    cannot be read.
    """
    settings = {key: value for key, value in values.items() if value is not None}
    if settings.keys().isdisjoint((POLICY, *NEEDED_POLICIES)):
        return {}
    found = {}
    with suppress(ClientError), client.timeout(TIMEOUT_S):
        resources = [Resource(TOPIC, each) for each in topics]
        keys = [POLICY, *NEEDED_POLICIES]
        found = describe_configs(client, resources, keys=keys, skips_deleted=True, skips_denied=True)
    warnings = {}
    for resource, entries in found.items():
        if POLICY in values:
            own = [each for each in entries if SOURCES.get(each.config_source) == "topic"]
            kept = {each.name: each.value or "" for each in own if each.name not in values}
            unused = describe_unused(kept | settings, values[POLICY])
        else:
            policy = next((each.value for each in entries if each.name == POLICY), None)
            unused = describe_unused(settings, policy)
        warnings[resource.name] = list(unused.values())
    return warnings
