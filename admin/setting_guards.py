"""Finds the changes of settings that the commands and the console refuse although a cluster would accept them.

- A cluster skips the reset of a setting that a protected topic stores, if the request has other changes. A person who
  has asked for that reset must not be told that it is done.
- A cluster lets an internal topic expire its entries, as Apache Kafka does.
- A cluster stores any name as the dead letter topic of a queue, and then drops the letters that it cannot write.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping

from admin.protection import describe_protection_of
from admin.settings import SOURCES
from client.client import Client
from client.configs import TOPIC, Resource, alter_many_configs, describe_configs
from client.errors import RefusedError
from config.dead_letters import TOPIC_NAME
from config.internal_retention import GUARDED_KEYS, find_losing_changes, list_keeping_settings
from config.protection import PROTECTED, describe_resets, list_kept_keys
from config.retention import RETENTION_KEYS
from protocol.errors import ErrorCode
from protocol.internal_topics import INTERNAL_TOPICS, InternalTopic

type NewValues = Mapping[str, str | None]
"""None resets a setting."""


def find_refusals(
    client: Client,
    topics: Collection[str],
    values: NewValues,
    *,
    is_forced: bool = False,
    how_to_force: str = "add --force",
) -> dict[str, RefusedError]:
    """Returns an error for each of the topics that must not get the `values`. Forcing never overrides a protection."""
    refusals = {} if is_forced else _refuse_losses(client, topics, values, how_to_force)
    return refusals | _refuse_resets(client, topics, values)


def find_dead_letter_refusals(
    client: Client, groups: Collection[Resource], values: NewValues
) -> dict[Resource, RefusedError]:
    """Returns an error for each group if the `values` name a dead letter topic that is known to take no letters."""
    name = (values.get(TOPIC_NAME) or "").strip()
    if not name or client.of_controllers:
        return {}
    from admin.dead_letters.topics import check_topic

    checked = check_topic(client, name)
    if checked.obstacle is None:
        return {}
    message = f"Dead letters would be lost, because {checked.obstacle}. To set it anyway, add --force. {checked.remedy}"
    refusals = dict.fromkeys(groups, RefusedError(ErrorCode.POLICY_VIOLATION, message))
    # Forcing would not help against the cluster's own refusal, so that takes precedence.
    return refusals | alter_many_configs(client, dict.fromkeys(groups, values), validate_only=True)


def choose_new_settings(
    name: str, given: Mapping[str, str], *, is_forced: bool = False, how_to_force: str = "add --force"
) -> dict[str, str]:
    """Returns the settings with which to create a topic. Raises RefusedError if an internal one could lose entries.

    An internal topic also gets the settings that keep its entries, because the cluster's defaults would expire them.
    """
    topic = INTERNAL_TOPICS.get(name)
    if topic is None:
        return dict(given)
    keeping = list_keeping_settings(is_compacted=topic.is_compacted)
    losing = find_losing_changes(keeping, given, is_compacted=topic.is_compacted)
    if losing and not is_forced:
        raise _loss_error(topic, losing, how_to_force)
    return {**keeping, **given}


def _refuse_resets(client: Client, topics: Collection[str], values: NewValues) -> dict[str, RefusedError]:
    resets = [key for key in (PROTECTED, *RETENTION_KEYS) if key in values and values[key] is None]
    if not resets:
        return {}
    refusals = {}
    for name, own in _read_own_settings(client, topics).items():
        if kept := [key for key in list_kept_keys(own) if key in resets]:
            message = describe_protection_of(name, describe_resets(kept))
            refusals[name] = RefusedError(ErrorCode.POLICY_VIOLATION, message)
    return refusals


def _refuse_losses(
    client: Client, topics: Collection[str], values: NewValues, how_to_force: str
) -> dict[str, RefusedError]:
    internal = [name for name in topics if name in INTERNAL_TOPICS]
    if not internal or values.keys().isdisjoint(GUARDED_KEYS):
        return {}
    refusals = {}
    for name, own in _read_own_settings(client, internal).items():
        topic = INTERNAL_TOPICS[name]
        if keys := find_losing_changes(own, values, is_compacted=topic.is_compacted):
            refusals[name] = _loss_error(topic, keys, how_to_force)
    # Forcing would not help against the cluster's own refusal, so that takes precedence.
    rejected = alter_many_configs(client, {Resource(TOPIC, name): values for name in refusals}, validate_only=True)
    return refusals | {resource.name: error for resource, error in rejected.items()}


def _loss_error(topic: InternalTopic, keys: Collection[str], how_to_force: str) -> RefusedError:
    message = (
        f"This change of {', '.join(keys)} can delete records that {topic.users} still need. {topic.loss} "
        f"To make it anyway, {how_to_force}"
    )
    return RefusedError(ErrorCode.POLICY_VIOLATION, message)


def _read_own_settings(client: Client, topics: Collection[str]) -> dict[str, dict[str, str]]:
    """Leaves out missing topics and those that the login may not describe. It cannot change their settings either."""
    resources = [Resource(TOPIC, name) for name in topics]
    keys = sorted({PROTECTED, *RETENTION_KEYS, *GUARDED_KEYS})
    found = describe_configs(client, resources, keys=keys, skips_deleted=True, skips_denied=True)
    settings = {}
    for resource, entries in found.items():
        own = [each for each in entries if SOURCES.get(each.config_source) == "topic"]
        settings[resource.name] = {each.name: each.value or "" for each in own}
    return settings
