"""Enforces the rule for protected topics (`config/protection.py`) on deletions and on changes of settings.

The controller never chooses the retention that a protected topic stores. It knows only its own properties file, and a
broker's may keep records longer. So the request that protects a topic must state whatever the topic still inherits.
"""

from __future__ import annotations

from collections.abc import Mapping

from broker.controller.view import ControllerView
from broker.metadata.image import MetadataImage
from common.listing import some_of
from config.definition import ConfigValue
from config.keys import TOPIC_KEYS
from config.migration import SOURCE_KEY
from config.protection import PROTECTED, describe_refusal, find_forbidden_changes, list_stored_keys
from protocol.errors import ApiError, ErrorCode
from protocol.extensions.protection import PROTECTION_FEATURE
from protocol.internal_topics import FIXED_SIZE_TOPICS

type NewValues = Mapping[str, str | None]
"""The values that a request gives to settings. None removes a setting."""


def check_deletion(image: MetadataImage, name: str) -> None:
    if PROTECTED in image.configs.of_topic(name):
        raise _refusal(name, "it cannot be deleted")


def list_kept_keys(current: Mapping[str, str]) -> list[str]:
    """Returns the protection's settings among a topic's `current` ones. AlterConfigs keeps them if it omits them."""
    return [PROTECTED, *list_stored_keys(current)] if PROTECTED in current else []


def check_settings(view: ControllerView, name: str, current: Mapping[str, str], new_values: NewValues) -> NewValues:
    """Raises ApiError if valid `new_values` would break a topic's protection, or begin one that cannot be enforced.

    Returns the values to store. A request that begins or ends the protection must not keep less either, so a loss
    always takes two requests.
    """
    if PROTECTED not in current and PROTECTED not in new_values:
        return new_values
    if PROTECTED in new_values:
        new_values = {**new_values, PROTECTED: _choose_stored_value(view, name, current, new_values[PROTECTED])}
    config = {key: value for key, value in {**current, **new_values}.items() if value is not None}
    if PROTECTED in current:
        _check_protected(view, name, current, config)
    elif PROTECTED in config:
        _check_newly_protected(view, name, current, config)
    return new_values


def _choose_stored_value(view: ControllerView, name: str, current: Mapping[str, str], text: str | None) -> str | None:
    if text is None and PROTECTED in current:
        raise _refusal(name, f"{PROTECTED} cannot be reset")
    if text is None or not TOPIC_KEYS[PROTECTED].parse(text):
        return None
    levels = view.image.cluster.list_levels(PROTECTION_FEATURE, view.settings.voter_ids)
    if old := sorted(node for node, level in levels.items() if not level and node != view.settings.node_id):
        raise _cannot_protect(name, f"node {some_of(old)} would not enforce that. Upgrade all nodes first")
    return "true"


def _check_protected(view: ControllerView, name: str, current: Mapping[str, str], config: Mapping[str, str]) -> None:
    if SOURCE_KEY in config:
        raise _refusal(name, "it cannot become a copy, which a migration may trim or delete")
    if removed := [key for key in list_stored_keys(current) if key in current and key not in config]:
        raise _refusal(name, f"{', '.join(removed)} cannot be reset: a default could keep less")
    if keys := _find_forbidden(view, current, config):
        raise _refusal(name, f"{', '.join(keys)} cannot change in a way that can delete records")


def _check_newly_protected(
    view: ControllerView, name: str, current: Mapping[str, str], config: Mapping[str, str]
) -> None:
    if name in FIXED_SIZE_TOPICS:
        raise _cannot_protect(name, "the brokers themselves decide which records of this internal topic they keep")
    if SOURCE_KEY in config:
        raise _cannot_protect(name, "it is an unfinished copy. Finish the migration first")
    if missing := [key for key in list_stored_keys(config) if key not in config]:
        raise _cannot_protect(
            name, f"it has no {', '.join(missing)} of its own. Set that too, or use `barnabas topic protect`"
        )
    # What the topic has inherited so far is unknown here, so only its own settings are compared.
    if keys := _find_forbidden(view, {**config, **current}, config):
        raise _cannot_protect(name, f"the same request would make it keep less, by {', '.join(keys)}")


def _find_forbidden(view: ControllerView, before: Mapping[str, str], after: Mapping[str, str]) -> list[str]:
    def resolve(own: Mapping[str, str]) -> Mapping[str, ConfigValue]:
        configs = view.image.configs
        return view.rules.topic_values(own, configs.of_broker(view.settings.node_id), configs.of_cluster())

    return find_forbidden_changes(resolve(before), resolve(after))


def _refusal(name: str, consequence: str) -> ApiError:
    return ApiError(ErrorCode.POLICY_VIOLATION, describe_refusal(name, consequence))


def _cannot_protect(name: str, reason: str) -> ApiError:
    return ApiError(ErrorCode.POLICY_VIOLATION, f"The topic '{name}' cannot be protected: {reason}.")
