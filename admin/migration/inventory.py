"""Collects what both clusters have of the chosen topics, and plans the run. Changes nothing."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from fnmatch import fnmatchcase
from typing import NamedTuple

from admin.migration.activity import Bounds
from admin.migration.cluster import Cluster, SourceError
from admin.migration.destination import Destination
from admin.migration.plan import TopicFacts, TopicPlan, plan_topic, select_topics
from admin.migration.settings import TopicConfig
from client.errors import ClientError
from client.name_matching import is_pattern
from client.topics import Topic, everything, find_hidden_topics
from config.migration import SOURCE_KEY
from protocol.constants import LATEST
from protocol.ids import TopicPartition


class Inventory(NamedTuple):
    cluster_id: str
    """The source's cluster id."""
    plans: list[TopicPlan]
    skipped: list[str]
    bounds: dict[TopicPartition, Bounds]
    """The source's offsets in the topics that may be read."""


def take_inventory(
    source: Cluster, destination: Destination, patterns: Sequence[str], excluded: Sequence[str]
) -> Inventory:
    with source.naming_errors():
        view, listed = everything(source.client)
        theirs = {each.name: each for each in listed}
        named = [each for each in patterns if each not in theirs and not is_pattern(each)]
        if hidden := find_hidden_topics(source.client, named):
            raise ClientError(f"the login may not describe the topic {', '.join(hidden)}")
    # A cluster that was restored from this one's backup has the same id, so the addresses must match too.
    own = destination.client.retry(destination.client.view)
    addresses = [{node.address for node in each.nodes.values()} for each in (view, own)]
    if view.cluster_id == own.cluster_id and addresses[0] & addresses[1]:
        raise SourceError("The source is the destination itself. Name the old cluster with --from, and the new with -b")
    ours = destination.list_topics()
    our_configs = destination.read_configs([name for name in ours if any(fnmatchcase(name, each) for each in patterns)])
    copies = [name for name, config in our_configs.items() if SOURCE_KEY in config.own]
    internal = [name for name, topic in theirs.items() if topic.is_internal]
    names, skipped = select_topics(patterns, excluded, {*theirs, *copies}, internal)
    if denied := [name for name in names if name in ours and name not in our_configs]:
        raise ClientError(f"The login may not read the settings of {', '.join(denied)} at the destination")

    present = [name for name in names if name in theirs]
    unreadable = source.find_unreadable(present)
    their_configs = source.read_configs(present)
    bounds = source.read_bounds(list_partitions(theirs, [name for name in present if name not in unreadable]))
    written = {key.topic for key, each in bounds.items() if each.end}
    others = list_partitions(ours, [name for name in names if name in ours and name not in copies])
    written_here = {key.topic for key, end in destination.list_offsets(dict.fromkeys(others, LATEST)).items() if end}
    cluster_id = view.cluster_id or ""
    plans = [
        plan_topic(
            name,
            _describe(theirs.get(name), their_configs.get(name), name in written, name not in unreadable),
            _describe(ours.get(name), our_configs.get(name), name in written_here, True),
            cluster_id,
        )
        for name in names
    ]
    destination.topic_ids = {name: ours[name].id for name in names if name in ours}
    return Inventory(cluster_id, plans, skipped, bounds)


def list_partitions(topics: Mapping[str, Topic], names: Collection[str]) -> list[TopicPartition]:
    return [TopicPartition(name, each.number) for name in names for each in topics[name].partitions]


def _describe(
    topic: Topic | None, config: TopicConfig | None, was_written: bool, is_readable: bool
) -> TopicFacts | None:
    if topic is None:
        return None
    replicas = min((len(each.replicas) for each in topic.partitions), default=1)
    return TopicFacts(topic.id, len(topic.partitions), replicas, config, was_written, is_readable)
