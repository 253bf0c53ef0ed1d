"""Replication throttles for a reassignment. Counterpart: the throttles of ReassignPartitionsCommand.

A throttle has two parts: lists of throttled replicas, which are topic settings, and rates, which are broker settings.
This module adds a marker entry to the lists that it sets, to distinguish them from a user's own lists. It sets rates on
the brokers that appear in these lists. So a cleanup can use the marked lists to find the rates too
(`protocol/throttled_replicas.py`).

When the moves end, a Barnabas controller removes the lists and the rates. This module removes them itself if the
cluster is Apache Kafka, or if the moves never started. It never touches a user's own throttles.

A cleanup that relies on the marked lists cannot find two kinds of rates:

- The rate for moves between log directories, because these moves have no list.
- The rate of a broker that was down when the lists were removed.

To make such leftovers recognizable, `rebalance` and `decommission` always choose rates that end in the same four
digits. The next run removes a leftover rate with these digits.
"""

from __future__ import annotations

import time
from collections.abc import Collection, Mapping, Sequence
from functools import partial
from typing import Final

from admin.balance.layout import Moves
from admin.balance.observe import running_moves
from client.advice import command
from client.client import Client
from client.configs import BROKER, TOPIC, Resource, alter_configs, describe_broker_configs, describe_configs
from client.errors import ClientError, RefusedError, UnreachableError
from client.log_dirs import describe_log_dirs
from client.reassignments import reassignments
from client.topics import topic_names
from protocol.ids import TopicPartition
from protocol.throttled_replicas import (
    DIRECTORY_RATE,
    FOLLOWER_REPLICAS,
    KEEPS_RATES,
    LEADER_REPLICAS,
    MARK,
    RATES,
    REPLICAS,
    ThrottledReplicas,
)

Copies = Mapping[TopicPartition, tuple[Collection[int], Collection[int]]]
"""The copies that a reassignment makes: for each partition, (brokers that send data, brokers that receive it)."""

PROPAGATION_S: Final = 1.0
"""The time allowed for all brokers to learn that the controller has removed a throttle."""
_OF_TOPIC: Final = 1
_OF_BROKER: Final = 2
"""The DescribeConfigs `config_source` of a value that was set for one specific broker."""
_OF_CLUSTER: Final = 3
_RATE_MODULUS: Final = 10_000
_RATE_MARK: Final = 7_613


def _is_of(lists: ThrottledReplicas, copies: Copies) -> bool:
    """Whether a topic's lists of throttled replicas were set by a reassignment tool, rather than by hand.

    Either of these signs is enough:

    - The lists have the marker entry that Barnabas adds.
    - The lists contain every replica that sends or receives data in the reassignment (`copies`). This identifies the
      lists of Kafka's tool, which adds no marker.
    """
    return lists.is_marked or (
        bool(copies)
        and all(
            {f"{partition.partition}:{broker}" for broker in brokers} <= throttled
            for partition, both in copies.items()
            for brokers, throttled in zip(both, lists, strict=True)
        )
    )


def set_rate(client: Client, copies: Copies, rate: int) -> None:
    """Throttles a reassignment's `copies` to `rate` bytes per second, on each sending and receiving broker."""
    copies = {partition: both for partition, both in copies.items() if both[1]}
    topics = {partition.topic for partition in copies}
    there = client.retry(client.view).nodes
    brokers = sorted({broker for both in copies.values() for each in both for broker in each}.intersection(there))
    _check_free(client, topics, brokers)
    set_lists(client, copies, [MARK])
    set_rates(client, brokers, RATES, rate)


def set_rates(client: Client, brokers: Collection[int], keys: Sequence[str], rate: int) -> None:
    values = dict.fromkeys(keys, str(rate))
    client.map_by_key(lambda broker: alter_configs(client, Resource(BROKER, str(broker)), values), brokers)


def marked_rate(rate: int) -> int:
    """Rounds a throttle rate down so that its last four digits have a fixed value.

    These digits mark the rate as set by `rebalance` or `decommission`. A later run can then tell it from a rate that a
    user has set.
    """
    return rate - (rate - _RATE_MARK) % _RATE_MODULUS


def add(client: Client, moves: Moves, rate: int) -> set[int]:
    """Throttles the moves to `rate` bytes per second. Safe to repeat.

    Throttle settings that a user has made are not changed. If a user has set a rate on a broker, that rate applies
    there instead of `rate`. Returns the ids of the brokers that have such a rate.

    Raises UnreachableError if the call must be retried.
    """
    topics = {name.topic for name, move in moves.items() if move.added}.intersection(topic_names(client))
    topics -= topics_with_own_lists(client, topics)
    copies = {name: (move.before, move.added) for name, move in moves.items() if move.added and name.topic in topics}
    copies |= {  # They wait for a broker that is down, and stay throttled when it returns.
        name: (move.before, move.added)
        for name, move in running_moves(reassignments(client), ()).items()
        if name.topic in topics
    }
    copying = {broker for both in copies.values() for each in both for broker in each}
    relocating = {broker for move in moves.values() for broker in move.relocated}
    there = client.view().nodes.keys()
    own = client.map_by_key(lambda broker: _rates(client, broker)[1], (copying | relocating) & there)
    keeping = {broker for broker in copying & there if own[broker].intersection(RATES)}
    # A broker that is down may have rates of its own, too.
    set_lists(client, copies, [f"{KEEPS_RATES}{broker}" for broker in sorted(keeping | (copying - there))] or [MARK])

    def limit(broker: int) -> None:
        keys = list(RATES) if broker in copying - keeping else []
        keys += [DIRECTORY_RATE] if broker in relocating and DIRECTORY_RATE not in own[broker] else []
        if keys:
            alter_configs(client, Resource(BROKER, str(broker)), dict.fromkeys(keys, str(rate)))

    client.map_by_key(limit, sorted(own))
    # A move between directories is not ordered with settings by the metadata log, so it could overtake its throttle.
    for broker, rates in client.map_by_key(partial(_rates, client), sorted(relocating & there)).items():
        if DIRECTORY_RATE not in set().union(*rates):
            raise UnreachableError(f"Broker {broker} has not applied {DIRECTORY_RATE} yet")
    return keeping | {broker for broker in relocating & there if DIRECTORY_RATE in own[broker]}


def change_rate(client: Client, rate: int | None) -> None:
    """Replaces the throttle rates that an earlier `rebalance` or `decommission` has left on the brokers.

    The earlier command's moves may still be running, and should now run at the current command's `rate`. If `rate` is
    None, the old rates are removed.
    """

    def change(broker: int) -> None:
        if marked := _rates(client, broker)[0]:
            changes = {} if rate is None else dict.fromkeys(marked, str(rate))
            alter_configs(client, Resource(BROKER, str(broker)), changes, marked - changes.keys())

    client.map_by_key(change, sorted(client.view().nodes))


def topics_with_own_lists(client: Client, topics: Collection[str]) -> set[str]:
    """Returns the topics whose lists of throttled replicas were set by a user or another tool."""
    found = _lists(client, set(topics).intersection(topic_names(client)))
    return {topic for topic, lists in found.items() if any(lists) and not lists.is_marked}


def _rates(client: Client, broker: int) -> tuple[set[str], set[str]]:
    """Returns the names of a broker's throttle rate settings, as two sets.

    The first set has the settings made by `rebalance` or `decommission`. The second has those made by anyone else.
    """
    resource = Resource(BROKER, str(broker))
    entries = describe_configs(client, [resource], keys=[*RATES, DIRECTORY_RATE])[resource]
    marked = {
        each.name
        for each in entries
        if each.config_source == _OF_BROKER and (each.value or "").endswith(str(_RATE_MARK))
    }
    return marked, {each.name for each in entries if each.config_source in (_OF_BROKER, _OF_CLUSTER)} - marked


def set_lists(client: Client, copies: Copies, marks: Sequence[str]) -> None:
    def set_of(topic: str) -> None:
        own = {partition.partition: both for partition, both in copies.items() if partition.topic == topic}
        leaders = [f"{number}:{broker}" for number, (holders, _) in own.items() for broker in holders]
        followers = [f"{number}:{broker}" for number, (_, getters) in own.items() for broker in getters]
        lists = {LEADER_REPLICAS: ",".join([*leaders, *marks]), FOLLOWER_REPLICAS: ",".join(followers)}
        alter_configs(client, Resource(TOPIC, topic), lists)

    client.map_by_key(set_of, sorted({partition.topic for partition in copies}))


def remove_lists(client: Client, topics: Collection[str]) -> None:
    client.map_by_key(lambda topic: alter_configs(client, Resource(TOPIC, topic), {}, REPLICAS), topics)


def _check_free(client: Client, topics: Collection[str], brokers: Sequence[int]) -> None:
    """Raises ClientError if any of these topics or brokers already has a throttle, which a new one would overwrite."""
    kind, name, keys = "", "", RATES
    for topic in _lists(client, topics):
        kind, name, keys = "topic", topic, REPLICAS
    for broker, entries in describe_broker_configs(client, brokers, keys=RATES).items():
        if any(entry.config_source == _OF_BROKER for entry in entries):
            kind, name = "broker", str(broker)
    if name:
        raise ClientError(
            f"{kind} {name} has a throttle of replication already: leave out --throttle, or remove the old one with "
            f"`{command('config', 'unset', kind, name, *keys)}`"
        )


def end(
    client: Client, moving: Collection[TopicPartition], ended: Copies, among: Collection[str] | None = None
) -> list[int]:
    """Removes the throttles of finished moves. Returns the brokers that stay throttled because they are down.

    `moving` has the partitions that are still moving. `ended` has the moves that the caller knows to be finished. If
    `among` is given, only throttles on these topics are removed.
    """
    there = client.retry(client.view).nodes.keys()
    topics, brokers, needed = _unneeded_throttles(client, moving, ended, among)
    if not brokers <= there:
        time.sleep(PROPAGATION_S)
        topics, brokers, needed = _unneeded_throttles(client, moving, ended, among)

    def remove_rates(broker: int) -> None:
        keys = _unneeded_marked_rates(client, broker, is_copying=broker in needed)
        keys.update(RATES if broker in brokers else ())
        if keys:
            alter_configs(client, Resource(BROKER, str(broker)), {}, sorted(keys))

    client.map_by_key(remove_rates, sorted(there))
    remove_lists(client, topics)  # They go last, because they identify the brokers that have a rate.
    return sorted(brokers - there)


def _unneeded_marked_rates(client: Client, broker: int, *, is_copying: bool) -> set[str]:
    marked: set[str] = set()
    try:
        marked = _rates(client, broker)[0]
    except RefusedError as error:
        if error.missing_permission is None:  # A reassignment without a throttle does not need this permission.
            raise
    if DIRECTORY_RATE in marked and any(each.future_sizes for each in describe_log_dirs(client, [broker])[0]):
        marked.remove(DIRECTORY_RATE)
    return marked.difference(RATES if is_copying else ())


def _unneeded_throttles(
    client: Client, moving: Collection[TopicPartition], ended: Copies, among: Collection[str] | None
) -> tuple[list[str], set[int], set[int]]:
    """Finds the reassignment throttles that can be removed.

    Returns a tuple of three items:

    - the topics whose lists of throttled replicas can be removed
    - the brokers whose throttle rates can be removed
    - the brokers that still need their throttle rates
    """
    busy = {partition.topic for partition in moving}
    topics: list[str] = []
    brokers: set[int] = set()
    needed: set[int] = set()
    names = [each for each in topic_names(client) if among is None or each in among or each in busy]
    for topic, lists in _lists(client, names).items():
        if _is_of(lists, {each: both for each, both in ended.items() if each.topic == topic}):
            (needed if topic in busy else brokers).update(lists.brokers)
            topics += [] if topic in busy else [topic]
    return topics, brokers - needed, needed


def why_left(broker: int) -> str:
    """Returns a text that tells the user that a broker is down, and so keeps its throttle."""
    unset = command("config", "unset", "broker", str(broker), *RATES)
    return f"it is offline, and keeps its throttle. Remove that once it is back: {unset}"


def _lists(client: Client, topics: Collection[str]) -> dict[str, ThrottledReplicas]:
    """Returns the throttled replica lists of each topic that has any."""
    found = describe_configs(client, [Resource(TOPIC, topic) for topic in topics], keys=REPLICAS)
    own = {
        resource.name: {entry.name: entry.value or "" for entry in entries if entry.config_source == _OF_TOPIC}
        for resource, entries in found.items()
    }
    return {topic: ThrottledReplicas.of(settings) for topic, settings in own.items() if settings}
