"""Predicts which records a change of the settings of topics, a broker or the cluster deletes.

A topic's value comes from the first *layer* that has one: the topic, the broker, the cluster, the broker's file, or the
default. Each broker has its own layers, so every broker is asked, and the change is applied to a copy of its layers.
"""

from __future__ import annotations

import time
from collections.abc import Collection, Iterator, Mapping
from contextlib import suppress
from typing import Final, NamedTuple

from admin.effects.deletions import Cause, Deletions, Rule, count_deletions
from admin.effects.logs import LogReader
from admin.effects.readers import TIMEOUT_S, find_readers
from admin.effects.retention import BATCH_BYTES, estimate_losses, list_new_rules
from client.client import Client
from client.configs import BROKER, TOPIC, Entry, Resource, describe_broker_configs, describe_configs
from client.errors import ClientError, RefusedError
from client.topics import Topic, everything, find_hidden_topics
from config.dynamic import TOPIC_SYNONYMS, ConfigSource
from config.keys import TOPIC_KEYS
from config.migration import SOURCE_KEY
from config.retention import (
    COMPACT,
    DELETE,
    DELETING_KEYS,
    LIMITS,
    PAUSED,
    POLICY,
    TIERED,
    find_reductions,
    parse_limit,
    parse_policies,
)
from protocol.coordinator.partitioning import GROUP_METADATA_TOPIC
from protocol.ids import TopicPartition

type Changes = Mapping[Resource, Mapping[str, str | None]]
"""The new values of each resource. None removes a setting."""
type _Layers = dict[tuple[str, int], str | None]
"""Values by key and ConfigSource."""

_SEGMENT_BYTES: Final = "segment.bytes"
_BROKER_KEYS: Final = (*(each.name for key in DELETING_KEYS for each in TOPIC_SYNONYMS.get(key, ())), PAUSED)
_NUMBERS: Final = {*LIMITS, *(each.name for key in LIMITS for each in TOPIC_SYNONYMS[key])}


class _Transition(NamedTuple):
    """A topic's effective settings on one broker, before and after the change."""

    before: dict[str, str | None]
    after: dict[str, str | None]

    @property
    def keeps_less(self) -> bool:
        return bool(find_reductions(self.before, self.after))


def predict_settings(client: Client, changes: Changes) -> Deletions:
    """Returns what the changes would delete if they were all made now. Raises ClientError if the cluster is down.

    No request is sent unless one of the settings can delete records. Let the cluster validate the changes first, so
    that nobody confirms a change that is then rejected.
    """
    if not (changes := select_deleting(changes)):
        return Deletions()
    view, topics = everything(client)
    has_defaults = any(each.type == BROKER for each in changes)
    topics = [each for each in topics if has_defaults or Resource(TOPIC, each.name) in changes]
    brokers = {each: _Broker(client, each, changes) for each in view.nodes}
    with client.timeout(TIMEOUT_S):
        outcomes = client.map_outcomes(lambda each: brokers[each].read_transitions(topics), brokers)
    known = {broker: each for broker, each in outcomes.items() if not isinstance(each, ClientError)}
    failures = {broker: str(each) for broker, each in outcomes.items() if isinstance(each, ClientError)}
    # The other brokers cannot show the effect of a broker's own settings.
    unchecked = {broker for broker in failures if Resource(BROKER, str(broker)) in changes}
    lowers_default = has_defaults and (not known or any(brokers[each].lowers_defaults() for each in known))
    reader = LogReader(client)
    reduced: dict[TopicPartition, list[_Transition]] = {}
    for topic in topics:
        seen = {broker: each[topic.name] for broker, each in known.items() if topic.name in each}
        reducing = {broker: each for broker, each in seen.items() if each.keeps_less}
        is_unread = not seen and (lowers_default or Resource(TOPIC, topic.name) in changes)
        for partition in topic.partitions:
            key = TopicPartition(topic.name, partition.number)
            if is_unread or unchecked.intersection(partition.replicas):
                reader.unknown[key] = next(iter(failures.values()), "this login has no right to read the settings")
            elif found := [reducing[each] for each in seen.keys() & partition.replicas or seen if each in reducing]:
                reduced[key] = found
    deletions = _predict_reductions(client, reader, reduced)
    # A login that may describe this topic has that right for all topics, as a rule.
    return deletions._replace(
        may_hide_topics=lowers_default and bool(find_hidden_topics(client, [GROUP_METADATA_TOPIC]))
    )


def select_deleting(changes: Changes) -> Changes:
    """Returns the part of the changes that concerns settings which can delete records."""
    return {each: edits for each, values in changes.items() if (edits := dict(_select_edits(each, values)))}


def _select_edits(resource: Resource, values: Mapping[str, str | None]) -> Iterator[tuple[str, str | None]]:
    """Leaves out a limit that is not a number, because clusters reject it."""
    for key in values.keys() & {TOPIC: DELETING_KEYS, BROKER: _BROKER_KEYS}.get(resource.type, ()):
        with suppress(ValueError):
            if key in _NUMBERS and values[key] is not None:
                parse_limit(values[key])
            yield key, values[key]


def _predict_reductions(
    client: Client, reader: LogReader, reduced: Mapping[TopicPartition, Collection[_Transition]]
) -> Deletions:
    logs = {key: log for key, log in reader.read_offsets(reduced).items() if log}
    rules: dict[TopicPartition, list[Rule]] = {key: [] for key in logs}
    tiered, compacted = {}, set()
    for key in logs:
        for before, after in reduced[key]:
            if hidden := [name for name, value in after.items() if value is None]:
                reader.unknown[key] = f"the brokers do not tell this login their default for {hidden[0]}"
                continue
            rules[key] += list_new_rules(before, after)
            if after.get(TIERED) == "true":
                tiered[key.topic] = int(after.get(_SEGMENT_BYTES) or 0)
            if COMPACT in parse_policies(before[POLICY]):
                compacted.add(key.topic)
    limited = {key: log for key, log in logs.items() if any(each.cause is Cause.SIZE for each in rules[key])}
    losses = estimate_losses(rules, logs, reader.read_sizes(limited, tiered), reader.look_up, round(time.time() * 1000))
    if not losses and not reader.unknown:
        return Deletions()
    readers = find_readers(client, {each.partition.topic for each in losses})
    return count_deletions(losses, reader.unknown, readers, compacted)


class _Broker:
    """Works out the effective settings on one broker."""

    def __init__(self, client: Client, broker: int, changes: Changes) -> None:
        self._client, self._id, self._changes = client, broker, changes
        self._edits = self._list_edits(Resource(BROKER, ""), ConfigSource.DYNAMIC_DEFAULT_BROKER)
        self._edits |= self._list_edits(Resource(BROKER, str(broker)), ConfigSource.DYNAMIC_BROKER)
        self._layers: _Layers | None = None

    def _list_edits(self, resource: Resource, source: ConfigSource) -> _Layers:
        return {(key, source): value for key, value in self._changes.get(resource, {}).items()}

    def read_transitions(self, topics: Collection[Topic]) -> dict[str, _Transition]:
        """Leaves out the topics that the broker does not know, or whose settings the login may not read."""
        found = describe_configs(
            self._client,
            [Resource(TOPIC, each.name) for each in topics],
            keys=[*DELETING_KEYS, SOURCE_KEY, _SEGMENT_BYTES, BATCH_BYTES],
            synonyms=True,
            to=self._id,
            skips_deleted=True,
            skips_denied=True,
        )
        return {resource.name: self._apply(resource, entries) for resource, entries in found.items()}

    def lowers_defaults(self) -> bool:
        """Whether a topic without settings of its own would keep less, under either cleanup policy."""
        layers = self._own_layers
        before, after = ({key: _resolve(key, each) for key in DELETING_KEYS} for each in (layers, layers | self._edits))
        either: dict[str, str | None] = {POLICY: f"{COMPACT},{DELETE}"}
        return self._resumes or bool(find_reductions(before, after) or find_reductions(before | either, after))

    def _apply(self, topic: Resource, entries: Collection[Entry]) -> _Transition:
        before = {POLICY: None} | {each.name: each.value for each in entries}
        if before.pop(SOURCE_KEY, None):
            return _Transition(before, before)  # An unfinished copy loses nothing, and its finish asks.
        edits = self._edits | self._list_edits(topic, ConfigSource.DYNAMIC_TOPIC)
        layers, edited = _list_layers(entries) | edits, {key for key, _ in edits}
        after = dict(before)
        for key in DELETING_KEYS:
            if key in edited or any(each.name in edited for each in TOPIC_SYNONYMS.get(key, ())):
                # Apache Kafka leaves log.retention.hours and log.retention.minutes out of a topic's layers.
                value = _resolve(key, layers)
                after[key] = _resolve(key, self._own_layers | layers) if value is None else value
        if self._resumes:
            before[POLICY] = ",".join(parse_policies(before.get(POLICY)) - {DELETE})
        return _Transition(before, after)

    @property
    def _resumes(self) -> bool:
        """Whether the change ends a pause of retention."""
        if not any(key == PAUSED for key, _ in self._edits):
            return False
        before, after = (_find_first(PAUSED, each) for each in (self._own_layers, self._own_layers | self._edits))
        return before is not None and before.lower() == "true" != (after or "").strip().lower()

    @property
    def _own_layers(self) -> _Layers:
        """The broker's layers, which an application's login may not read."""
        if self._layers is None:
            self._layers = {}
            with suppress(RefusedError):
                found = describe_broker_configs(self._client, [self._id], keys=_BROKER_KEYS, synonyms=True)
                self._layers = _list_layers(found[self._id])
        return self._layers


def _list_layers(entries: Collection[Entry]) -> _Layers:
    layers: _Layers = {(each.name, each.source): each.value for entry in entries for each in entry.synonyms}
    # Some services report no synonyms.
    return layers | {(each.name, each.config_source): each.value for each in entries if not each.synonyms}


def _resolve(key: str, layers: _Layers) -> str | None:
    """Returns the effective value of a topic setting, or None if no layer has one."""
    if (own := layers.get((key, ConfigSource.DYNAMIC_TOPIC))) is not None:
        return own
    if key not in TOPIC_SYNONYMS:
        return TOPIC_KEYS[key].default_text
    for name, factor in TOPIC_SYNONYMS[key]:
        if (value := _find_first(name, layers)) is not None:
            return value if factor == 1 else str(int(value) * factor)
    return None


def _find_first(name: str, layers: _Layers) -> str | None:
    return next((value for source in ConfigSource if (value := layers.get((name, source))) is not None), None)
