"""Finds the dead letter topics of share groups, and checks whether these topics can receive dead letters."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import Final, NamedTuple

import msgspec

from client.advice import command
from client.client import Client
from client.configs import BROKER, GROUP, TOPIC, Entry, Resource, describe_configs
from client.errors import RefusedError
from client.features import describe_features
from client.offsets import leaders
from config.dead_letters import AUTO_CREATE, DEAD_LETTERS_VERSION, ENABLE, PREFIX, TOPIC_NAME, problem_with_topic
from protocol.extensions.dead_letter_rules import DEAD_LETTER_RULES_KEY
from protocol.features import SHARE_VERSION
from protocol.topic_names import topic_name_problem

_POLICY = "cleanup.policy"


class DeadLetterTopic(msgspec.Struct, kw_only=True):
    topic: str
    obstacle: str | None = None
    """If the dead letter topic cannot be used, the reason.

    The share group then gives up on (archives) failed records without writing dead letters.
    """
    remedy: str | None = None
    """How to remove the obstacle."""
    has_leaders: bool = True
    refusal: str | None = None
    """If the dead letter topic could not be checked, the reason."""
    is_compacted: bool = False

    @property
    def problem(self) -> str | None:
        """The reason why all or some of the group's dead letters get lost, or None if no reason is known."""
        if self.obstacle is None and self.is_compacted:
            return (
                f"topic {self.topic} has {_POLICY}=compact, so it refuses dead letters without a key and keeps only "
                "the last one of each key"
            )
        return self.obstacle

    @property
    def warnings(self) -> list[str]:
        """The warnings to print when a command configures this dead letter topic. They say that dead letters will be
        lost, or that the topic could not be checked.

        `apply` and `kafka-configs` only warn, because a missing topic may still be created later. `config set group`
        refuses a topic with an `obstacle`.
        """
        if self.refusal is not None:
            return [f"the dead letter topic {self.topic} cannot be checked: {self.refusal}"]
        return [f"dead letters will be lost, because {self.problem}"] if self.problem else []


class PlannedSettings(NamedTuple):
    """The settings that a command is about to apply.

    `cluster` has the cluster-wide settings. `topic` has the settings of the dead letter topic that the command will
    create, or is None if the command creates no topic.
    """

    cluster: Mapping[str, str] = {}
    topic: Mapping[str, str] | None = None


_UNCHANGED: Final = PlannedSettings()


def topics_of_groups(client: Client, groups: Collection[str]) -> dict[str, str]:
    """Returns the name of each group's dead letter topic, by group id. Groups without one are left out."""
    described = describe_configs(client, [Resource(GROUP, each) for each in groups], keys=[TOPIC_NAME])
    return {group.name: name for group, entries in described.items() if (name := _values(entries).get(TOPIC_NAME))}


def check_topic(client: Client, name: str, planned: PlannedSettings = _UNCHANGED) -> DeadLetterTopic:
    try:
        return _check_topic(client, name, planned)
    except RefusedError as error:
        return DeadLetterTopic(topic=name, refusal=str(error))


def _check_topic(client: Client, name: str, planned: PlannedSettings) -> DeadLetterTopic:
    if topic_name_problem(name):
        return DeadLetterTopic(
            topic=name, obstacle=f"{name!r} is not a valid name for a topic", remedy="Choose another."
        )
    feature = describe_features(client).get(SHARE_VERSION)
    level = 0 if feature is None else feature.level
    if level < DEAD_LETTERS_VERSION:
        upgrade = command("cluster", "upgrade", names=[f"{SHARE_VERSION}={DEAD_LETTERS_VERSION}"])
        return DeadLetterTopic(
            topic=name,
            obstacle=f"{SHARE_VERSION} is {level}, and they need {DEAD_LETTERS_VERSION}",
            remedy=f"Once all nodes run a release that supports it:\n  {upgrade}",
        )
    of_broker = {**_describe_rules(client), **planned.cluster}
    prefix, may_create = of_broker.get(PREFIX) or "", _is_true(of_broker.get(AUTO_CREATE))
    if obstacle := problem_with_topic(name, prefix, may_create=True, is_enabled=True):
        remedy = f"Choose a name such as {prefix}{name.removeprefix(prefix).lstrip('_')}."
        return DeadLetterTopic(topic=name, obstacle=obstacle, remedy=remedy)
    partitions = leaders(client, [name])
    of_topic = _describe(client, Resource(TOPIC, name), ENABLE, _POLICY) if partitions else {}
    of_topic.update(planned.topic or {})
    is_enabled = _is_true(of_topic.get(ENABLE)) if partitions or planned.topic is not None else None
    obstacle = problem_with_topic(name, prefix, may_create=may_create, is_enabled=is_enabled)
    return DeadLetterTopic(
        topic=name,
        obstacle=obstacle,
        remedy=obstacle and _advise_enabling(name, exists=bool(partitions)),
        has_leaders=None not in partitions.values(),
        is_compacted="compact" in (of_topic.get(_POLICY) or ""),
    )


def _advise_enabling(name: str, *, exists: bool) -> str:
    if exists:
        return f"To enable the topic:\n  {command('config', 'set', 'topic', names=[name, f'{ENABLE}=true'])}"
    return f"To create the topic:\n  {command('topic', 'create', '-c', f'{ENABLE}=true', names=[name])}"


def _describe_rules(client: Client) -> dict[str, str | None]:
    """Returns the broker settings that govern dead letter topics.

    Apache Kafka shows them only to a user who may read all settings of a broker.
    """
    if rules := _describe(client, Resource(BROKER, ""), DEAD_LETTER_RULES_KEY):
        return rules
    return _describe(client, Resource(BROKER, str(min(client.view().nodes))), PREFIX, AUTO_CREATE)


def _describe(client: Client, resource: Resource, *keys: str) -> dict[str, str | None]:
    return _values(describe_configs(client, [resource], keys=keys)[resource])


def _values(entries: list[Entry]) -> dict[str, str | None]:
    return {each.name: each.value for each in entries}


def _is_true(value: str | None) -> bool:
    return (value or "").strip().lower() == "true"
