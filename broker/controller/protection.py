"""Enforces the rule for protected topics (`config/protection.py`) on deletions and on changes of settings.
It also protects the list of remote segments, without which the records of tiered topics are unreadable.

The controller never chooses the retention that a protected topic stores. It knows only its own properties file, and a
broker's may keep records longer. So the request that protects a topic must state whatever the topic still inherits.
"""

from __future__ import annotations

from collections.abc import Mapping

from broker.controller.view import ControllerView
from broker.metadata.image import MetadataImage
from common.listing import some_of
from config.definition import ConfigValue
from config.internal_retention import find_losing_changes
from config.keys import TOPIC_KEYS
from config.migration import SOURCE_KEY
from config.protection import (
    PROTECTED,
    describe_refusal,
    describe_resets,
    describe_segment_list_refusal,
    find_forbidden_changes,
    list_kept_keys,
    list_stored_keys,
)
from protocol.errors import ApiError, ErrorCode
from protocol.extensions.protection import PROTECTION_FEATURE
from protocol.internal_topics import FIXED_SIZE_TOPICS, INTERNAL_TOPICS, REMOTE_LOG_METADATA_TOPIC

type NewValues = Mapping[str, str | None]
"""The values that a request gives to settings. None removes a setting."""


def check_deletion(image: MetadataImage, name: str) -> None:
    if PROTECTED in image.configs.of_topic(name):
        raise _refusal(name, "it cannot be deleted")
    if name == REMOTE_LOG_METADATA_TOPIC:
        _refuse_while_tiered(image, "it cannot be deleted")


def skip_kept_resets(name: str, current: Mapping[str, str], new_values: NewValues) -> NewValues:
    """Returns `new_values` without the resets of the settings that a protected topic keeps.

    MirrorMaker and Strimzi send such resets along with every change. Raises ApiError if the request has nothing else,
    because its success would then be untrue.
    """
    skipped = [key for key in list_kept_keys(current) if key in new_values and new_values[key] is None]
    if skipped and len(skipped) == len(new_values):
        raise _refusal(name, describe_resets(skipped))
    return {key: value for key, value in new_values.items() if key not in skipped}


def check_settings(view: ControllerView, name: str, current: Mapping[str, str], new_values: NewValues) -> NewValues:
    """Raises ApiError if valid `new_values` would break a topic's protection, or begin one that cannot be enforced.

    Returns the values to store. A request that begins or ends the protection must not keep less either, so a loss
    always takes two requests. `new_values` must not reset a key of `list_kept_keys`.
    """
    if name == REMOTE_LOG_METADATA_TOPIC and name in view.image.topics.by_name:
        _check_segment_list(view.image, current, new_values)
    if PROTECTED not in current and PROTECTED not in new_values:
        return new_values
    if PROTECTED in new_values:
        new_values = {**new_values, PROTECTED: _choose_stored_value(view, name, new_values[PROTECTED])}
    config = {key: value for key, value in {**current, **new_values}.items() if value is not None}
    if PROTECTED in current:
        _check_protected(view, name, current, config)
    elif PROTECTED in config:
        _check_newly_protected(view, name, current, config)
    return new_values


def _check_segment_list(image: MetadataImage, current: Mapping[str, str], new_values: NewValues) -> None:
    is_compacted = INTERNAL_TOPICS[REMOTE_LOG_METADATA_TOPIC].is_compacted
    if keys := find_losing_changes(current, new_values, is_compacted=is_compacted):
        _refuse_while_tiered(image, f"{', '.join(keys)} cannot change in a way that can delete records")


def _refuse_while_tiered(image: MetadataImage, consequence: str) -> None:
    if (tiered := image.configs.find_tiered_topic()) is not None:
        message = describe_segment_list_refusal(REMOTE_LOG_METADATA_TOPIC, consequence, tiered)
        raise ApiError(ErrorCode.POLICY_VIOLATION, f"{message}.")


def _choose_stored_value(view: ControllerView, name: str, text: str | None) -> str | None:
    if text is None or not TOPIC_KEYS[PROTECTED].parse(text):
        return None
    levels = view.image.cluster.list_levels(PROTECTION_FEATURE, view.settings.voter_ids)
    if old := sorted(node for node, level in levels.items() if not level and node != view.settings.node_id):
        raise _cannot_protect(name, f"node {some_of(old)} would not enforce that. Upgrade all nodes first")
    return "true"


def _check_protected(view: ControllerView, name: str, current: Mapping[str, str], config: Mapping[str, str]) -> None:
    if SOURCE_KEY in config:
        raise _refusal(name, "it cannot become a copy, which a migration may trim or delete")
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
