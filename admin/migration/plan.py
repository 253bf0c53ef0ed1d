"""Decides which topics a run covers, and what it does with each. No I/O.

The command writes only to a topic that it creates, to one of its own unfinished copies, or to a topic that has never
had a record. A topic with its marker is unfinished, whatever is stored. Any other topic with a stored `Finish` is left
alone, unless it has been deleted since and the user says to begin again.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from enum import StrEnum
from fnmatch import fnmatchcase
from typing import Final, NamedTuple

import msgspec

from admin.migration.settings import ChosenSettings, Origin, SourceId, TopicConfig, choose_settings, decode_origin
from client.advice import command
from client.errors import ClientError
from client.name_matching import match_names
from common.times import time_text
from config.migration import SOURCE_KEY
from config.protection import PROTECTED
from protocol.ids import ZERO_UUID, Uuid, uuid_to_string
from protocol.internal_topics import INTERNAL_TOPICS

_OF_PROVIDERS: Final = ("__amazon_msk_canary*", "_confluent*", "_redpanda.*", "__redpanda.*")
_OF_KSQL: Final = "_confluent-ksql-*"
ADVICE_FOR_FINISHED: Final = (
    "Leave it out with --exclude. If that was only a rehearsal, delete the copy, and add --again"
)
_UNKNOWN_SETTINGS: Final = (
    "its retention and cleanup policy cannot be read at the source. Allow DescribeConfigs there, or first create the "
    "topic here with the right settings, for example with `barnabas apply`"
)


class Finish(msgspec.Struct, frozen=True):
    """What the finish stores about a topic."""

    cluster_id: str
    topic_id: str
    """The id at the source."""
    copy_id: str
    ends: list[int]
    """The end offset of each partition. Later offsets are not the source's."""
    time_ms: int

    def end_of(self, partition: int) -> int:
        return self.ends[partition] if partition < len(self.ends) else 0

    def __str__(self) -> str:
        return f"finished at {time_text(self.time_ms)}"


UNREADABLE_FINISH: Final = Finish("", "", "", [], 0)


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
    def marker(self) -> str | None:
        return None if self.config is None else self.config.own.get(SOURCE_KEY)

    @property
    def origin(self) -> Origin | None:
        return None if self.marker is None else decode_origin(self.marker)

    @property
    def is_adopting(self) -> bool:
        return (origin := self.origin) is not None and origin.is_adopting

    @property
    def is_copy(self) -> bool:
        return self.marker is not None and not self.is_adopting


class Action(StrEnum):
    CREATE = "create"
    ADOPT = "fill"
    """The topic exists here, but has never had a record."""
    RESUME = "continue"
    UNUSED = "leave empty"
    """The topic has never had a record on either side. It may be finished and in use, so it must stay writable."""
    FINISHED = "leave"
    UNRECORDED = "leave alone"
    """The topic has had records here, but no finish is stored. 0.9.0 may have finished it, or it is another topic."""
    REFUSE = "refuse"


class TopicPlan(NamedTuple):
    name: str
    action: Action
    source: TopicFacts | None
    existing: TopicFacts | None
    settings: ChosenSettings | None = None
    problem: str = ""
    finish: Finish | None = None

    @property
    def is_copied(self) -> bool:
        return self.action in (Action.CREATE, Action.ADOPT, Action.RESUME)

    @property
    def configs(self) -> list[TopicConfig]:
        return [each.config for each in (self.source, self.existing) if each is not None and each.config is not None]

    @property
    def future_config(self) -> TopicConfig:
        """The settings that the copy has once it is created or adopted."""
        chosen = {} if self.settings is None or self.action is Action.RESUME else self.settings.values
        present = TopicConfig({}, {}) if self.existing is None or self.existing.config is None else self.existing.config
        return TopicConfig({**present.effective, **chosen, **present.own}, {**chosen, **present.own})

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
    matching = [name for name in matching if not matches(name, excluded)]
    skipped = [
        name
        for name in matching
        if name in internal or name in INTERNAL_TOPICS or (name not in patterns and _is_of_provider(name))
    ]
    if len(skipped) == len(matching):
        raise ClientError("Nothing to copy: every matching topic is excluded, or is internal to the source")
    return sorted({*matching} - {*skipped}), skipped


def matches(name: str, patterns: Sequence[str]) -> bool:
    return any(name == each or fnmatchcase(name, each) for each in patterns)


def _is_of_provider(name: str) -> bool:
    return matches(name, _OF_PROVIDERS) and not fnmatchcase(name, _OF_KSQL)


def plan_topic(
    name: str,
    source: TopicFacts | None,
    existing: TopicFacts | None,
    cluster_id: str,
    finish: Finish | None,
    *,
    begins_again: bool,
) -> TopicPlan:
    """`cluster_id` is the source's."""
    settings = None if source is None or source.config is None else choose_settings(source.config)
    is_intact = finish is not None and existing is not None and existing.id_text == finish.copy_id
    if source is None or not source.is_readable:
        action, problem = Action.REFUSE, _explain_unreadable(name, source)
    elif existing is not None and existing.is_copy:
        action, problem = Action.RESUME, _check_copy(name, source, existing, cluster_id)
    elif finish is not None and (is_intact or not begins_again):
        action, problem = Action.FINISHED, _check_finish(finish, SourceId(cluster_id, source.id_text), is_intact)
    elif existing is None:
        action, problem = Action.CREATE, "" if settings is not None else _UNKNOWN_SETTINGS
    elif existing.was_written:
        action, problem = Action.UNRECORDED, ""
    elif source.was_written:
        action, problem = Action.ADOPT, _check_empty(name, source, existing, None if finish else settings)
    else:
        action, problem = Action.UNUSED, ""
    return TopicPlan(name, Action.REFUSE if problem else action, source, existing, settings, problem, finish)


def advise_starting_over(name: str) -> str:
    return f"To copy it again, first delete the copy:\n  {command('topic', 'delete', names=[name])}"


def _explain_unreadable(name: str, source: TopicFacts | None) -> str:
    if source is not None:
        return "the login may not read it at the source. Allow that, or leave it out with --exclude"
    return (
        "the source no longer has this topic, or hides it from this login. Delete the copy, or make it writable "
        f"as it is:\n  {command('migrate', 'topics', '--finish', '--force', names=[name])}"
    )


def _check_copy(name: str, source: TopicFacts, existing: TopicFacts, cluster_id: str) -> str:
    origin = existing.origin
    if origin is None or origin.cluster_id != cluster_id:
        problem = "is an unfinished copy of another cluster's topic"
    elif origin.source.is_other_topic(SourceId(cluster_id, source.id_text)):
        problem = "was deleted and created again at the source"
    elif existing.partitions > source.partitions:
        problem = "has fewer partitions at the source"
    else:
        return ""
    return f"it {problem}. {advise_starting_over(name)}"


def _check_finish(finish: Finish, source: SourceId, is_intact: bool) -> str:
    if finish is UNREADABLE_FINISH:
        return f"it was finished, but the record of that cannot be read. {ADVICE_FOR_FINISHED}"
    if not is_intact:
        return (
            f"it was {finish}, and has been deleted here since. Leave it out with --exclude. To copy the source's "
            "records once more, as after a rehearsal, add --again"
        )
    if finish.cluster_id != source.cluster_id:
        return f"it was {finish}, as a copy of another cluster's topic. {ADVICE_FOR_FINISHED}"
    if source.is_other_topic(SourceId(finish.cluster_id, finish.topic_id)):
        return f"it was {finish}, and has been deleted and created again at the source since. {ADVICE_FOR_FINISHED}"
    return ""


def _check_empty(name: str, source: TopicFacts, existing: TopicFacts, settings: ChosenSettings | None) -> str:
    remedy = f"delete the empty topic:\n  {command('topic', 'delete', names=[name])}"
    if existing.partitions > source.partitions:
        return (
            f"it has {existing.partitions} partitions here and {source.partitions} at the source, so keys would "
            f"change their partitions. To copy it, {remedy}"
        )
    if existing.config is not None and PROTECTED in existing.config.own:
        # Unprotecting is not enough: the retention that the topic has stored would override the source's.
        lines = "".join(f"\n  {command('topic', each, names=[name])}" for each in ("unprotect", "delete"))
        return f"it is protected here, which a copy can be only after its finish. Delete the empty topic:{lines}"
    # A copy sets all of these, even to their defaults. That is the only trace of a finish by 0.9.0.
    if settings is not None and existing.config is not None and settings.values.keys() <= existing.config.own.keys():
        return (
            "it may be a finished copy that applications use, and the source has got its first records since. "
            f"Leave it out with --exclude, or to copy them, {remedy}"
        )
    return ""
