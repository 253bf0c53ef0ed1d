"""Collects what both clusters have of the chosen topics, and plans the run. Changes nothing."""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping, Sequence
from typing import Final, NamedTuple

from admin.migration.activity import Bounds
from admin.migration.cluster import SourceError, TopicChangedError
from admin.migration.destination import Destination
from admin.migration.fetcher import Fetcher
from admin.migration.plan import TopicFacts, TopicPlan, matches, plan_topic, select_topics
from admin.migration.settings import TopicConfig
from admin.migration.stored_state import StoredState
from client.client import Client
from client.errors import ClientError
from client.name_matching import is_pattern
from client.topics import Topic, everything, find_hidden_topics
from common.listing import some_of
from config.migration import SOURCE_KEY
from protocol.constants import LATEST
from protocol.ids import TopicPartition
from protocol.internal_topics import INTERNAL_TOPICS

_FROM_FIRST_WILDCARD: Final = re.compile(r"[*?\[].*")
_UNUSED_NAME: Final = "barnabas-access-check"


class Choices(NamedTuple):
    """What the user has chosen to move."""

    patterns: Sequence[str]
    excluded: Sequence[str] = ()
    groups: Sequence[str] = ()
    """Groups that the source may not list."""
    excluded_groups: Sequence[str] = ()
    begins_again: bool = False


class Inventory(NamedTuple):
    cluster_id: str
    """The source's cluster id."""
    plans: list[TopicPlan]
    skipped: list[str]
    bounds: dict[TopicPartition, Bounds]
    """The source's offsets in the topics that may be read."""
    doubtful_patterns: list[str]
    """The patterns that may also match topics which the source hides from the login."""


def take_inventory(source: Fetcher, destination: Destination, stored: StoredState, choices: Choices) -> Inventory:
    with source.naming_errors():
        view, listed = everything(source.client)
        theirs = {each.name: each for each in listed}
        named = [each for each in choices.patterns if each not in theirs and not is_pattern(each)]
        if hidden := find_hidden_topics(source.client, named):
            raise ClientError(f"the login may not describe the topic {', '.join(hidden)}")
        doubtful_patterns = _find_doubtful_patterns(source.client, choices.patterns)
    # A cluster that was restored from this one's backup has the same id, so the addresses must match too.
    own = destination.client.retry(destination.client.view)
    addresses = [{node.address for node in each.nodes.values()} for each in (view, own)]
    if view.cluster_id == own.cluster_id and addresses[0] & addresses[1]:
        raise SourceError("The source is the destination itself. Name the old cluster with --from, and the new with -b")
    # A run marks a topic before it fills it, and stores the finish before it removes the marker. Reading in the same
    # order never takes another run's work for a foreign topic.
    ours = {
        name: each
        for name, each in destination.list_topics().items()
        if matches(name, choices.patterns) and name not in INTERNAL_TOPICS
    }
    destination.topic_ids = {name: each.id for name, each in ours.items()}
    shared = [name for name in ours if name in theirs and not matches(name, choices.excluded)]
    our_ends = destination.list_offsets(dict.fromkeys(list_partitions(ours, shared), LATEST))
    our_configs = destination.read_configs(ours)
    stored.refresh()
    copies = [name for name, config in our_configs.items() if SOURCE_KEY in config.own]
    internal = [name for name, topic in theirs.items() if topic.is_internal]
    names, skipped = select_topics(choices.patterns, choices.excluded, {*theirs, *copies}, internal)
    ids = {name: each.id for name, each in destination.list_topics().items()}
    if changed := [name for name in names if ids.get(name) != destination.topic_ids.get(name)]:
        raise TopicChangedError(f"{some_of(changed)} was created or deleted here meanwhile")
    if denied := [name for name in names if name in ours and name not in our_configs]:
        raise ClientError(f"The login may not read the settings of {', '.join(denied)} at the destination")

    present = [name for name in names if name in theirs]
    source.topic_ids = {name: theirs[name].id for name in present}
    unreadable = source.find_unreadable(present)
    their_configs = source.read_configs(present)
    source.compacted = {name for name, each in their_configs.items() if each.is_compacted}
    bounds = source.read_bounds(list_partitions(theirs, [name for name in present if name not in unreadable]))
    written = {key.topic for key, each in bounds.items() if each.end}
    written_here = {key.topic for key, end in our_ends.items() if end}
    cluster_id = view.cluster_id or ""
    plans = [
        plan_topic(
            name,
            _describe(theirs.get(name), their_configs.get(name), name in written, name not in unreadable),
            _describe(ours.get(name), our_configs.get(name), name in written_here, True),
            cluster_id,
            stored.find_finish(name),
            begins_again=choices.begins_again,
        )
        for name in names
    ]
    return Inventory(cluster_id, plans, skipped, bounds, doubtful_patterns)


def _find_doubtful_patterns(client: Client, patterns: Sequence[str]) -> list[str]:
    """Tests each pattern with a name that has its prefix, and that no ACL spells out.

    Only an ACL for all topics, or for a prefix, allows that name. Such an ACL covers the whole pattern.
    """
    names = {each: _FROM_FIRST_WILDCARD.sub(_UNUSED_NAME, each) for each in patterns if is_pattern(each)}
    hidden = find_hidden_topics(client, set(names.values()))
    return [pattern for pattern, name in names.items() if name in hidden]


def list_partitions(topics: Mapping[str, Topic], names: Collection[str]) -> list[TopicPartition]:
    return [TopicPartition(name, each.number) for name in names for each in topics[name].partitions]


def _describe(
    topic: Topic | None, config: TopicConfig | None, was_written: bool, is_readable: bool
) -> TopicFacts | None:
    if topic is None:
        return None
    replicas = min((len(each.replicas) for each in topic.partitions), default=1)
    return TopicFacts(topic.id, len(topic.partitions), replicas, config, was_written, is_readable)
