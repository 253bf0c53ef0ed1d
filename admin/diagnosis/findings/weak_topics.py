"""Finds topics that are less durable than the cluster's defaults. Only clusters set up by `barnabas init` are checked.

A topic is not reported if the operator has accepted its lower durability. Each finding is about a single topic. That
way, `doctor --watch` sends an alert for a newly affected topic even while other topics are already reported.

If the nodes have different defaults, topics are compared with the least durable default. For example, the first node of
a cluster may default to one replica, and a newly added node to three. Topics with one replica are not reported in that
state. They are reported once `cluster grow` has raised the default.
"""

from __future__ import annotations

from collections.abc import Iterator
from fnmatch import fnmatchcase
from typing import Final, NamedTuple

from admin.diagnosis import kinds
from admin.diagnosis.finding import Finding, Severity
from admin.diagnosis.findings.addresses import suggest_change, suggest_command
from admin.diagnosis.remedy import Command, advise, join_steps
from admin.diagnosis.setups import is_generated
from admin.diagnosis.snapshot import Snapshot, Topic
from common.quantities import LONG_MAX, pluralize
from config.durability_keys import ACCEPTED_TOPICS, MIN_REPLICAS
from protocol.internal_topics import INTERNAL_TOPICS

_MIN_ISR: Final = "min.insync.replicas"
_FLUSH: Final = "flush.messages"
_UNCLEAN: Final = "unclean.leader.election.enable"
DURABILITY_KEYS: Final = (_MIN_ISR, _FLUSH, _UNCLEAN)
_GROWN_REPLICAS: Final = 3


class _Defaults(NamedTuple):
    replicas: int
    min_isr: int
    flush_messages: int
    allows_unclean: bool


def find(snapshot: Snapshot) -> Iterator[Finding]:
    if not is_generated(snapshot):
        return
    defaults = _Defaults(
        count_promised_replicas(snapshot),
        min(_read_numbers(snapshot, _MIN_ISR), default=1),
        max(_read_numbers(snapshot, "log.flush.interval.messages"), default=LONG_MAX),
        any(each.configs.get(_UNCLEAN) == "true" for each in snapshot.brokers),
    )
    yield from _find_missing_minimum(snapshot, defaults)
    for topic in snapshot.topics:
        found = [*_find_few_replicas(snapshot, topic, defaults), *_find_weak_settings(snapshot, topic, defaults)]
        if found and not is_accepted(snapshot, topic.name):
            yield from found


def count_promised_replicas(snapshot: Snapshot) -> int:
    """Returns the replication factor that `doctor` expects topics to have.

    This is the lowest default.replication.factor among the brokers, but at most the number of brokers.

    Brokers that are down are counted too, so that restarting a broker does not change the findings.
    """
    return min(min(_read_numbers(snapshot, "default.replication.factor"), default=1), len(snapshot.brokers))


def is_accepted(snapshot: Snapshot, topic: str) -> bool:
    lists = {each.configs.get(ACCEPTED_TOPICS, "") for each in snapshot.brokers}
    return any(fnmatchcase(topic, pattern.strip()) for each in lists for pattern in each.split(","))


def _read_numbers(snapshot: Snapshot, key: str) -> list[int]:
    return [int(each.configs[key]) for each in snapshot.brokers if key in each.configs]


def _find_missing_minimum(snapshot: Snapshot, defaults: _Defaults) -> Iterator[Finding]:
    """Advises the operator to set barnabas.topic.min.replicas, which older releases of `barnabas init` did not set.

    The advice is given only if topics default to three or more replicas. An operator who wants no minimum can silence
    the advice by choosing the value 1.
    """
    if defaults.replicas >= _GROWN_REPLICAS and any(MIN_REPLICAS in each.default_keys for each in snapshot.brokers):
        yield Finding(
            kinds.MIN_REPLICAS_UNSET,
            Severity.NOTE,
            "applications can create topics with a single replica, as several frameworks do by default",
            advise(
                "set a minimum",
                suggest_change(snapshot, "config", "set", "cluster", f"{MIN_REPLICAS}={_GROWN_REPLICAS}"),
            ),
        )


def _count_replicas(topic: Topic, defaults: _Defaults) -> int:
    return min((len(each.replicas) for each in topic.partitions), default=defaults.replicas)


def _find_few_replicas(snapshot: Snapshot, topic: Topic, defaults: _Defaults) -> Iterator[Finding]:
    replicas = _count_replicas(topic, defaults)
    if replicas < defaults.replicas and topic.name not in INTERNAL_TOPICS:  # Those get a warning of their own.
        text = (
            f"topic {topic.name} has {pluralize(replicas, 'replica')} instead of {defaults.replicas}, and may not "
            "survive the loss of a broker"
        )
        fix = suggest_change(snapshot, "cluster", "reassign", f"--replicas={defaults.replicas}", names=[topic.name])
        yield _build_finding(snapshot, kinds.TOPIC_REPLICAS, topic, text, fix)


def _find_weak_settings(snapshot: Snapshot, topic: Topic, defaults: _Defaults) -> Iterator[Finding]:
    if not (own := topic.durability):
        return
    replicas = _count_replicas(topic, defaults)
    risks = {}
    # A write never waits for more replicas than the partition has.
    if _MIN_ISR in own and int(own[_MIN_ISR]) < min(defaults.min_isr, replicas):
        risks[_MIN_ISR] = "a lost disk"
    if _FLUSH in own and int(own[_FLUSH]) > defaults.flush_messages:
        risks[_FLUSH] = "a power failure"
    if own.get(_UNCLEAN) == "true" and not defaults.allows_unclean and replicas > 1:
        risks[_UNCLEAN] = "an election"
    if risks:
        text = (
            f"topic {topic.name} is less durable than the cluster's default: with "
            f"{' and '.join(f'{key}={own[key]}' for key in risks)}, {' or '.join(risks.values())} can lose "
            "acknowledged records"
        )
        fix = suggest_change(snapshot, "config", "unset", "topic", names=[topic.name, *risks])
        yield _build_finding(snapshot, kinds.TOPIC_DURABILITY, topic, text, fix)


def _build_finding(snapshot: Snapshot, kind: kinds.Kind, topic: Topic, text: str, fix: Command) -> Finding:
    accept = suggest_command(snapshot, "topic", "accept", names=[topic.name])
    remedy = join_steps(advise("if that is intended, accept it", accept), advise("Otherwise, correct it", fix))
    return Finding(kind, Severity.NOTE, text, remedy, topic.name, topic=topic.name)
