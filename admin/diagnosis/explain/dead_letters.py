"""The dead letter topic of a share group, and the reason if it takes no records."""

from __future__ import annotations

from collections.abc import Iterator

import msgspec

from client.client import Client
from client.configs import BROKER, GROUP, TOPIC, Resource, describe_configs
from client.errors import RefusedError, UnsupportedApiError
from client.features import describe_features
from client.groups import Group
from client.offsets import leaders
from config.dead_letters import AUTO_CREATE, DEAD_LETTERS_VERSION, ENABLE, PREFIX, TOPIC_NAME, problem_with_topic
from protocol.features import SHARE_VERSION


class DeadLetters(msgspec.Struct, kw_only=True):
    topic: str
    obstacle: str | None = None
    """The reason why records are archived without being written to the topic."""
    has_leaders: bool = True
    refusal: str | None = None
    """The reason why the topic could not be checked."""


def collect_facts(client: Client, group: Group) -> DeadLetters | None:
    """Returns None if the group names no such topic, or if the user may not see its settings."""
    try:
        name = _values(client, Resource(GROUP, group.id), TOPIC_NAME).get(TOPIC_NAME)
    except (RefusedError, UnsupportedApiError):
        return None
    if not name:
        return None
    try:
        return _check_topic(client, name, group.coordinator.id)
    except RefusedError as error:
        return DeadLetters(topic=name, refusal=str(error))


def _check_topic(client: Client, name: str, broker: int) -> DeadLetters:
    level = describe_features(client)[SHARE_VERSION].level
    if level < DEAD_LETTERS_VERSION:
        return DeadLetters(topic=name, obstacle=f"{SHARE_VERSION} is {level}, and they need {DEAD_LETTERS_VERSION}")
    of_broker = _values(client, Resource(BROKER, str(broker)), PREFIX, AUTO_CREATE)
    there = leaders(client, [name])
    is_enabled = _is_true(_values(client, Resource(TOPIC, name), ENABLE).get(ENABLE)) if there else None
    may_create = _is_true(of_broker.get(AUTO_CREATE))
    found = problem_with_topic(name, of_broker.get(PREFIX) or "", may_create=may_create, is_enabled=is_enabled)
    return DeadLetters(topic=name, obstacle=found, has_leaders=None not in there.values())


def _values(client: Client, resource: Resource, *keys: str) -> dict[str, str | None]:
    return {each.name: each.value for each in describe_configs(client, [resource], keys=keys)[resource]}


def _is_true(value: str | None) -> bool:
    return (value or "").strip().lower() == "true"


def sentences(found: DeadLetters) -> Iterator[str]:
    if found.obstacle is not None:
        yield f"It archives records without dead letters, because {found.obstacle}."
    elif found.refusal is not None:
        yield f"Its dead letter topic {found.topic} could not be checked: {found.refusal}"
    elif not found.has_leaders:
        yield f"Its dead letter topic {found.topic} has a partition without a leader, so dead letters may have to wait."
    else:
        yield f"Records that it archives go to the dead letter topic {found.topic}."
