"""Predicts which records a change of the settings of topics, a broker or the cluster deletes.

A topic's value comes from the first *layer* that has one: the topic, the broker, the cluster, the broker's file, or the
default. Each broker has its own layers, so every broker is asked, and the change is applied to a copy of its layers.

The user is asked if the result has records that would be deleted, or an unknown effect on a partition or on hidden
topics (`Deletions.needs_confirmation`). A lower limit asks nothing while no record is beyond it.
"""

from __future__ import annotations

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
from common.times import now_ms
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
_DELETING_KEYS_BY_TYPE: Final = {TOPIC: DELETING_KEYS, BROKER: _BROKER_KEYS}
_NUMBERS: Final = {*LIMITS, *(each.name for key in LIMITS for each in TOPIC_SYNONYMS[key])}


class _Transition(NamedTuple):
    """A topic's effective settings on one broker, before and after the change."""

    before: dict[str, str | None]
    after: dict[str, str | None]

    @property
    def keeps_less(self) -> bool:
        return bool(find_reductions(self.before, self.after))


class _BrokerAnswers(NamedTuple):
    transitions: dict[int, dict[str, _Transition]]
    """By broker and topic, for the brokers that have answered."""
    failures: dict[int, str]
    """Why each other broker has not answered."""


def predict_settings(client: Client, changes: Changes) -> Deletions:
    """Returns what the changes would delete if they were all made now. Raises ClientError if the cluster is down.

    No request is sent unless one of the settings can delete records. Let the cluster validate the changes first, so
    that nobody confirms a change that is then rejected.
    """
    changes = select_deleting(changes)
    if not changes:
        return Deletions()
    view, topics = everything(client)
    has_broker_changes = any(each.type == BROKER for each in changes)
    if not has_broker_changes:
        topics = [each for each in topics if Resource(TOPIC, each.name) in changes]
    brokers = {each: _Broker(client, each, changes) for each in view.nodes}
    answers = _ask_brokers(client, brokers, topics)
    may_lower_defaults = has_broker_changes and _may_lower_defaults(brokers, answers)
    reduced, unknown = _classify_partitions(topics, changes, answers, may_lower_defaults=may_lower_defaults)
    deletions = _predict_reductions(client, reduced, unknown)
    # Hidden topics cannot be listed. A login that may describe the offsets topic may describe all topics, as a rule.
    may_hide_topics = may_lower_defaults and bool(find_hidden_topics(client, [GROUP_METADATA_TOPIC]))
    return deletions._replace(may_hide_topics=may_hide_topics)


def select_deleting(changes: Changes) -> Changes:
    """Returns the part of the changes that concerns settings which can delete records."""
    selected = {}
    for resource, values in changes.items():
        edits = dict(_select_edits(resource, values))
        if edits:
            selected[resource] = edits
    return selected


def _select_edits(resource: Resource, values: Mapping[str, str | None]) -> Iterator[tuple[str, str | None]]:
    """Leaves out a limit that is not a number, because clusters reject it."""
    deleting_keys = _DELETING_KEYS_BY_TYPE.get(resource.type, ())
    for key in values.keys() & deleting_keys:
        with suppress(ValueError):
            if key in _NUMBERS and values[key] is not None:
                parse_limit(values[key])
            yield key, values[key]


def _ask_brokers(client: Client, brokers: Mapping[int, _Broker], topics: Collection[Topic]) -> _BrokerAnswers:
    with client.timeout(TIMEOUT_S):
        outcomes = client.map_outcomes(lambda each: brokers[each].read_transitions(topics), brokers)
    answers = _BrokerAnswers({}, {})
    for broker, outcome in outcomes.items():
        if isinstance(outcome, ClientError):
            answers.failures[broker] = str(outcome)
        else:
            answers.transitions[broker] = outcome
    return answers


def _may_lower_defaults(brokers: Mapping[int, _Broker], answers: _BrokerAnswers) -> bool:
    if not answers.transitions:
        return True  # No broker has answered, so nothing rules it out.
    return any(brokers[each].lowers_defaults() for each in answers.transitions)


def _classify_partitions(
    topics: Collection[Topic], changes: Changes, answers: _BrokerAnswers, *, may_lower_defaults: bool
) -> tuple[dict[TopicPartition, list[_Transition]], dict[TopicPartition, str]]:
    """Returns the partitions that would keep less, and those for which that is unknown, with the reason.

    A partition keeps less if it does on any of its replicas.
    """
    # Only a broker knows its own values. If it does not answer, a higher limit cannot be told from a lower one.
    unchecked_brokers = {each for each in answers.failures if Resource(BROKER, str(each)) in changes}
    why_unknown = next(iter(answers.failures.values()), "this login has no right to read the settings")
    reduced: dict[TopicPartition, list[_Transition]] = {}
    unknown: dict[TopicPartition, str] = {}
    for topic in topics:
        by_broker = {broker: each[topic.name] for broker, each in answers.transitions.items() if topic.name in each}
        reducing_brokers = {broker for broker, each in by_broker.items() if each.keeps_less}
        may_be_affected = may_lower_defaults or Resource(TOPIC, topic.name) in changes
        is_topic_unknown = may_be_affected and not by_broker
        for partition in topic.partitions:
            key = TopicPartition(topic.name, partition.number)
            if is_topic_unknown or unchecked_brokers.intersection(partition.replicas):
                unknown[key] = why_unknown
                continue
            answering_replicas = by_broker.keys() & partition.replicas
            # If no replica has answered, the other brokers' settings are the best evidence.
            deciding_brokers = answering_replicas or by_broker.keys()
            reductions = [by_broker[each] for each in deciding_brokers if each in reducing_brokers]
            if reductions:
                reduced[key] = reductions
    return reduced, unknown


def _predict_reductions(
    client: Client, reduced: Mapping[TopicPartition, Collection[_Transition]], unknown: Mapping[TopicPartition, str]
) -> Deletions:
    """Counts the records that the `reduced` partitions have now, and that their new settings do not keep."""
    reader = LogReader(client)
    reader.unknown.update(unknown)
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
    size_limited = {key: log for key, log in logs.items() if _limits_size(rules[key])}
    sizes = reader.read_sizes(size_limited, tiered)
    losses = estimate_losses(rules, logs, sizes, reader.look_up, now_ms())
    if not losses and not reader.unknown:
        return Deletions()
    readers = find_readers(client, {each.partition.topic for each in losses})
    return count_deletions(losses, reader.unknown, readers, compacted)


def _limits_size(rules: Collection[Rule]) -> bool:
    return any(each.cause is Cause.SIZE for each in rules)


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
        before = _resolve_all(self._own_layers)
        after = _resolve_all(self._own_layers | self._edits)
        if self._resumes or find_reductions(before, after):
            return True
        with_both_policies = {**before, POLICY: f"{COMPACT},{DELETE}"}
        return bool(find_reductions(with_both_policies, after))

    def _apply(self, topic: Resource, entries: Collection[Entry]) -> _Transition:
        before = {POLICY: None} | {each.name: each.value for each in entries}
        if before.pop(SOURCE_KEY, None):
            return _Transition(before, before)  # A migration's copy deletes nothing until `--finish`, which asks.
        edits = self._edits | self._list_edits(topic, ConfigSource.DYNAMIC_TOPIC)
        layers = _list_layers(entries) | edits
        edited = {key for key, _ in edits}
        after = dict(before)
        for key in DELETING_KEYS:
            if key in edited or any(each.name in edited for each in TOPIC_SYNONYMS.get(key, ())):
                value = _resolve(key, layers)
                # Apache Kafka leaves log.retention.hours and log.retention.minutes out of a topic's layers.
                after[key] = _resolve(key, self._own_layers | layers) if value is None else value
        if self._resumes:
            # Retention has deleted nothing during the pause, as if the policy had lacked `delete`.
            before[POLICY] = ",".join(parse_policies(before.get(POLICY)) - {DELETE})
        return _Transition(before, after)

    @property
    def _resumes(self) -> bool:
        """Whether the change ends a pause of retention."""
        if not any(key == PAUSED for key, _ in self._edits):
            return False
        was_paused = _is_true(_find_first(PAUSED, self._own_layers))
        stays_paused = _is_true(_find_first(PAUSED, self._own_layers | self._edits))
        return was_paused and not stays_paused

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


def _is_true(value: str | None) -> bool:
    return value is not None and value.strip().lower() == "true"


def _resolve_all(layers: _Layers) -> dict[str, str | None]:
    return {key: _resolve(key, layers) for key in DELETING_KEYS}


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
    for source in ConfigSource:
        value = layers.get((name, source))
        if value is not None:
            return value
    return None
