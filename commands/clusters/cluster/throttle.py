"""How much brokers copy a second while partitions move. Counterpart: the throttles of ReassignPartitionsCommand.

The lists of throttled replicas are marked as those of a reassignment, and tell which brokers have a rate
(`protocol/throttled_replicas.py`). Controllers of Barnabas take both away when nothing moves any more. For those
of Apache Kafka, and for a move that never began, this does. Nobody else's throttles are touched.
"""

from __future__ import annotations

import time
from collections.abc import Collection, Mapping, Sequence
from typing import Final

from client.advice import command
from client.client import Client
from client.configs import BROKER, TOPIC, Resource, alter_configs, describe_configs
from client.errors import ClientError
from client.topics import topic_names
from protocol.ids import TopicPartition
from protocol.throttled_replicas import (
    FOLLOWER_REPLICAS,
    LEADER_REPLICAS,
    MARK,
    RATES,
    REPLICAS,
    ThrottledReplicas,
)

Copies = Mapping[TopicPartition, tuple[Collection[int], Collection[int]]]
"""The brokers that have each partition, and those that get it."""

PROPAGATION_S: Final = 1.0
"""By then every broker has heard of a throttle that a controller has taken away."""
_OF_TOPIC: Final = 1
_OF_BROKER: Final = 2
"""Where values come from that were set for this very topic or broker."""


def _is_of(lists: ThrottledReplicas, copies: Copies) -> bool:
    """Whether lists were made for a reassignment: by this command, or for these copies by Kafka's tool."""
    return lists.is_marked or (
        bool(copies)
        and all(
            {f"{partition.partition}:{broker}" for broker in brokers} <= throttled
            for partition, both in copies.items()
            for brokers, throttled in zip(both, lists, strict=True)
        )
    )


def set_rate(client: Client, copies: Copies, rate: int) -> None:
    """Lets each broker that takes part copy so many bytes a second."""
    copies = {partition: both for partition, both in copies.items() if both[1]}
    topics = {partition.topic for partition in copies}
    there = client.retry(client.view).nodes
    brokers = sorted({broker for both in copies.values() for each in both for broker in each}.intersection(there))
    _check_free(client, topics, brokers)
    for topic in sorted(topics):
        own = {partition.partition: both for partition, both in copies.items() if partition.topic == topic}
        leaders = [f"{number}:{broker}" for number, (holders, _) in own.items() for broker in holders]
        followers = [f"{number}:{broker}" for number, (_, getters) in own.items() for broker in getters]
        lists = {LEADER_REPLICAS: ",".join([*leaders, MARK]), FOLLOWER_REPLICAS: ",".join(followers)}
        alter_configs(client, Resource(TOPIC, topic), lists)
    for broker in brokers:
        alter_configs(client, Resource(BROKER, str(broker)), dict.fromkeys(RATES, str(rate)))


def _check_free(client: Client, topics: Collection[str], brokers: Sequence[int]) -> None:
    """Raises ClientError if somebody has set a throttle there already: it would be lost."""
    kind, name, keys = "", "", RATES
    for topic in _lists(client, topics):
        kind, name, keys = "topic", topic, REPLICAS
    for broker in brokers:
        resource = Resource(BROKER, str(broker))
        entries = describe_configs(client, [resource], keys=RATES)[resource]
        if any(entry.config_source == _OF_BROKER for entry in entries):
            kind, name = "broker", str(broker)
    if name:
        raise ClientError(
            f"{kind} {name} has a throttle of replication already: leave out --throttle, or remove the old one with "
            f"`{command('config', 'unset', kind, name, *keys)}`"
        )


def end(client: Client, moving: Collection[TopicPartition], ended: Copies) -> list[int]:
    """Takes away the throttles of reassignments that are over, and returns the brokers that are away and keep theirs.

    `moving` are the partitions that still move, and `ended` those that no longer do, as far as the caller knows."""
    there = client.retry(client.view).nodes.keys()
    topics, brokers = _unneeded_throttles(client, moving, ended)
    if not brokers <= there:
        time.sleep(PROPAGATION_S)
        topics, brokers = _unneeded_throttles(client, moving, ended)
    for broker in sorted(brokers & there):
        alter_configs(client, Resource(BROKER, str(broker)), {}, RATES)
    for topic in topics:  # Last, as the lists tell which brokers have a rate.
        alter_configs(client, Resource(TOPIC, topic), {}, REPLICAS)
    return sorted(brokers - there)


def _unneeded_throttles(
    client: Client, moving: Collection[TopicPartition], ended: Copies
) -> tuple[list[str], set[int]]:
    """Returns the topics and the brokers whose throttles nobody needs any more."""
    busy = {partition.topic for partition in moving}
    topics: list[str] = []
    brokers: set[int] = set()
    needed: set[int] = set()
    for topic, lists in _lists(client, topic_names(client)).items():
        if _is_of(lists, {each: both for each, both in ended.items() if each.topic == topic}):
            (needed if topic in busy else brokers).update(lists.brokers)
            topics += [] if topic in busy else [topic]
    return topics, brokers - needed


def why_left(broker: int) -> str:
    """Returns what to tell of a broker that keeps its throttle."""
    unset = command("config", "unset", "broker", str(broker), *RATES)
    return f"it is away, and keeps its throttle. Remove that once it is back: {unset}"


def _lists(client: Client, topics: Collection[str]) -> dict[str, ThrottledReplicas]:
    """Returns the lists of the topics that have any."""
    found = describe_configs(client, [Resource(TOPIC, topic) for topic in topics], keys=REPLICAS)
    own = {
        resource.name: {entry.name: entry.value or "" for entry in entries if entry.config_source == _OF_TOPIC}
        for resource, entries in found.items()
    }
    return {topic: ThrottledReplicas.of(settings) for topic, settings in own.items() if settings}
