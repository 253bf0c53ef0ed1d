"""Decides which topics a run covers, and what it does with each. No I/O.

The command writes only to a topic that it creates, to one of its own unfinished copies, or to a topic that has never
had a record.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from enum import StrEnum
from fnmatch import fnmatchcase
from typing import Final, NamedTuple

from admin.migration.settings import ChosenSettings, Origin, TopicConfig, choose_settings, decode_origin
from client.advice import command
from client.errors import ClientError
from client.name_matching import match_names
from config.migration import SOURCE_KEY
from protocol.ids import ZERO_UUID, Uuid, uuid_to_string
from protocol.internal_topics import INTERNAL_TOPICS

_OF_PROVIDERS: Final = ("__amazon_msk_canary*", "_confluent*", "_redpanda.*", "__redpanda.*")
_OF_KSQL: Final = "_confluent-ksql-*"


class TopicFacts(NamedTuple):
    """What is known about a topic on one side."""

    id: Uuid
    partitions: int
    replicas: int
    config: TopicConfig | None
    """None if the settings cannot be read."""
    was_written: bool
    is_readable: bool = True

    @property
    def id_text(self) -> str:
        return "" if self.id == ZERO_UUID else uuid_to_string(self.id)

    @property
    def is_copy(self) -> bool:
        return self.config is not None and SOURCE_KEY in self.config.own

    @property
    def origin(self) -> Origin | None:
        return decode_origin(self.config.own[SOURCE_KEY]) if self.config is not None and self.is_copy else None


class Action(StrEnum):
    CREATE = "create"
    ADOPT = "fill"
    """The topic exists here, but has never had a record."""
    RESUME = "continue"
    UNUSED = "leave empty"
    """The topic has never had a record on either side. It may be finished and in use, so it must stay writable."""
    FINISHED = "leave"
    """The topic has records here. That is a problem unless they are the source's."""
    REFUSE = "refuse"


class TopicPlan(NamedTuple):
    name: str
    action: Action
    source: TopicFacts | None
    existing: TopicFacts | None
    settings: ChosenSettings | None = None
    problem: str = ""

    @property
    def is_copied(self) -> bool:
        return self.action in (Action.CREATE, Action.ADOPT, Action.RESUME)

    @property
    def configs(self) -> list[TopicConfig]:
        return [each.config for each in (self.source, self.existing) if each is not None and each.config is not None]

    @property
    def may_be_compacted(self) -> bool:
        return any(each.is_compacted for each in self.configs)


def select_topics(
    patterns: Sequence[str], excluded: Sequence[str], known: Collection[str], internal: Collection[str]
) -> tuple[list[str], list[str]]:
    """Returns the matching topics to copy, and those that are skipped because they hold the source's own state.

    Raises ClientError if a pattern matches nothing.
    """
    matching = match_names(patterns, known, "topic", with_internal=True)
    matching = [name for name in matching if not any(fnmatchcase(name, each) for each in excluded)]
    skipped = [
        name
        for name in matching
        if name in internal or name in INTERNAL_TOPICS or (name not in patterns and _is_of_provider(name))
    ]
    if len(skipped) == len(matching):
        raise ClientError("Nothing to copy: every matching topic is excluded, or is internal to the source")
    return sorted({*matching} - {*skipped}), skipped


def _is_of_provider(name: str) -> bool:
    return any(fnmatchcase(name, each) for each in _OF_PROVIDERS) and not fnmatchcase(name, _OF_KSQL)


def plan_topic(name: str, source: TopicFacts | None, existing: TopicFacts | None, cluster_id: str) -> TopicPlan:
    """`cluster_id` is the source's."""
    settings = None if source is None or source.config is None else choose_settings(source.config)
    if problem := _find_problem(name, source, existing, cluster_id, settings):
        return TopicPlan(name, Action.REFUSE, source, existing, settings, problem)
    assert source is not None
    if existing is None:
        action = Action.CREATE
    elif existing.is_copy:
        action = Action.RESUME
    elif existing.was_written:
        action = Action.FINISHED
    else:
        action = Action.ADOPT if source.was_written else Action.UNUSED
    return TopicPlan(name, action, source, existing, settings)


def advise_starting_over(name: str) -> str:
    return f"To copy it again, first delete the copy:\n  {command('topic', 'delete', names=[name])}"


def _find_problem(
    name: str, source: TopicFacts | None, existing: TopicFacts | None, cluster_id: str, settings: ChosenSettings | None
) -> str:
    if source is None:
        return (
            "the source no longer has this topic, or hides it from this login. Delete the copy, or make it writable "
            f"as it is:\n  {command('migrate', 'topics', '--finish', '--force', names=[name])}"
        )
    if not source.is_readable:
        return "the login may not read it at the source. Allow that, or leave it out with --exclude"
    if existing is None:
        if settings is not None:
            return ""
        return (
            "its retention and cleanup policy cannot be read at the source. Allow DescribeConfigs there, or first "
            "create the topic here with the right settings, for example with `barnabas apply`"
        )
    if existing.is_copy:
        origin = existing.origin
        if origin is None or origin.cluster_id != cluster_id:
            return f"it is an unfinished copy of another cluster's topic. {advise_starting_over(name)}"
        is_other_id = origin.topic_id and source.id_text and origin.topic_id != source.id_text
        if is_other_id or existing.partitions > source.partitions:
            what = (
                "was deleted and created again at the source" if is_other_id else "has fewer partitions at the source"
            )
            return f"it {what}. {advise_starting_over(name)}"
    elif not existing.was_written and source.was_written:
        remedy = f"delete the empty topic:\n  {command('topic', 'delete', names=[name])}"
        if existing.partitions > source.partitions:
            return (
                f"it has {existing.partitions} partitions here and {source.partitions} at the source, so keys would "
                f"change their partitions. To copy it, {remedy}"
            )
        # A copy sets all of these, even to their defaults. Filling a finished one would reject its producers.
        if (
            settings is not None
            and existing.config is not None
            and settings.values.keys() <= existing.config.own.keys()
        ):
            return (
                "it may be a finished copy that applications use, and the source has got its first records since. "
                f"Leave it out with --exclude, or to copy them, {remedy}"
            )
    return ""
