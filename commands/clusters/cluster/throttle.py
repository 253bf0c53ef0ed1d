"""Replication throttles for a reassignment. Counterpart: the throttles of ReassignPartitionsCommand.

The throttled replica lists are marked as belonging to a reassignment, and identify the brokers that have a rate
(`protocol/throttled_replicas.py`). A Barnabas controller removes lists and rates when the moves end. This module
removes them for Apache Kafka, and for moves that never started. It never touches other throttles.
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
"""The source brokers and the target brokers of each partition."""

PROPAGATION_S: Final = 1.0
"""The time after which every broker knows that the controller has removed a throttle."""
_OF_TOPIC: Final = 1
_OF_BROKER: Final = 2
"""The config sources of values that were set for this specific topic or broker."""


def _is_of(lists: ThrottledReplicas, copies: Copies) -> bool:
    """Whether the lists belong to a reassignment: set by this command, or by Kafka's tool for these moves."""
    return lists.is_marked or (
        bool(copies)
        and all(
            {f"{partition.partition}:{broker}" for broker in brokers} <= throttled
            for partition, both in copies.items()
            for brokers, throttled in zip(both, lists, strict=True)
        )
    )


def set_rate(client: Client, copies: Copies, rate: int) -> None:
    """Limits each participating broker to `rate` bytes per second."""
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
    """Raises ClientError if another throttle is already set, since it would be overwritten."""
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
    """Removes the throttles of finished reassignments, and returns the offline brokers, which keep theirs.

    `moving` are the partitions that are still moving, and `ended` the ones that the caller knows to be finished.
    """
    there = client.retry(client.view).nodes.keys()
    topics, brokers = _unneeded_throttles(client, moving, ended)
    if not brokers <= there:
        time.sleep(PROPAGATION_S)
        topics, brokers = _unneeded_throttles(client, moving, ended)
    for broker in sorted(brokers & there):
        alter_configs(client, Resource(BROKER, str(broker)), {}, RATES)
    for topic in topics:  # The lists go last, because they identify the brokers that have a rate.
        alter_configs(client, Resource(TOPIC, topic), {}, REPLICAS)
    return sorted(brokers - there)


def _unneeded_throttles(
    client: Client, moving: Collection[TopicPartition], ended: Copies
) -> tuple[list[str], set[int]]:
    """Returns the topics and brokers whose throttles are no longer needed."""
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
    """Returns the message about a broker that keeps its throttle."""
    unset = command("config", "unset", "broker", str(broker), *RATES)
    return f"it is offline, and keeps its throttle. Remove that once it is back: {unset}"


def _lists(client: Client, topics: Collection[str]) -> dict[str, ThrottledReplicas]:
    """Returns the lists of the topics that have any."""
    found = describe_configs(client, [Resource(TOPIC, topic) for topic in topics], keys=REPLICAS)
    own = {
        resource.name: {entry.name: entry.value or "" for entry in entries if entry.config_source == _OF_TOPIC}
        for resource, entries in found.items()
    }
    return {topic: ThrottledReplicas.of(settings) for topic, settings in own.items() if settings}
