"""Checks that all nodes have the same retention and durability settings.

Also reports if retention is on hold. A hold lasts until the operator chooses a retention time for restored or adopted
data.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from admin.diagnosis import kinds
from admin.diagnosis.finding import Finding, Severity
from admin.diagnosis.findings.addresses import suggest_change
from admin.diagnosis.remedy import Advice, advise
from admin.diagnosis.snapshot import Broker, Snapshot
from config.definition import ConfigError
from config.keys import BROKER_KEYS
from config.retention_hold import HELD, RETENTION_MS, is_held
from config.safest_values import COMPARED_KEYS, DURABILITY_KEYS, RETENTION_KEYS, list_synonyms, read_value
from config.synced_writes import FLUSH_MESSAGES

CHECKED_KEYS: Final = (HELD, *COMPARED_KEYS)
_OWN_KEY: Final = "barnabas.transaction.sync.enable"
"""One of the compared settings that every node of Barnabas reports, and Apache Kafka does not."""
_MIN_ISR: Final = "min.insync.replicas"


def find(snapshot: Snapshot) -> Iterator[Finding]:
    yield from _find_hold(snapshot)
    for key in RETENTION_KEYS:
        yield from _find_difference(
            snapshot, key, kinds.RETENTION_DIFFERS, "one can delete data that another would keep"
        )
    # Apache Kafka is much slower with syncs, and does not need them to agree with the other nodes.
    has_kafka = any(FLUSH_MESSAGES in each.configs and _OWN_KEY not in each.configs for each in snapshot.brokers)
    for key in (*DURABILITY_KEYS, _MIN_ISR):
        if has_kafka and key.startswith("log.flush."):
            continue
        yield from _find_difference(snapshot, key, kinds.DURABILITY_DIFFERS, "a failure can lose more records on some")


def _find_hold(snapshot: Snapshot) -> Iterator[Finding]:
    if any(is_held(each.configs) for each in snapshot.brokers):
        yield Finding(
            kinds.RETENTION_HELD,
            Severity.NOTE,
            "retention is on hold, because the settings of the restored or adopted data are unknown: topics without a "
            "retention.ms of their own keep all records, and can fill the disk",
            advise(
                "choose how long they keep records, such as 7d, or -1 for forever. Older records are then deleted",
                suggest_change(snapshot, "config", "set", "cluster", f"{RETENTION_MS}=TIME", placeholder="TIME"),
            ),
        )


def _find_difference(snapshot: Snapshot, key: str, kind: kinds.Kind, consequence: str) -> Iterator[Finding]:
    # A node that is down, or whose release lacks the key, does not count as having the default.
    brokers = [each for each in snapshot.brokers if _format_setting(each, key)]
    if len({_read_comparable(each, key) for each in brokers}) <= 1:
        return
    remedy: Advice = "put the same value into server.properties of each node, and restart the ones that change"
    if not BROKER_KEYS[key].is_read_only:
        remedy = advise(
            f"{remedy}. Or set it for all nodes, except those with a value from `config set broker`",
            suggest_change(snapshot, "config", "set", "cluster", f"{key}=VALUE"),
        )
    listed = "; ".join(f"node {each.id}: {_format_setting(each, key)}" for each in brokers)
    yield Finding(kind, Severity.WARNING, f"the nodes' settings differ, so {consequence} ({listed})", remedy, key)


def _format_setting(broker: Broker, key: str) -> str | None:
    """Returns a broker's setting as `name=value`, or None if the broker has no value for it.

    A setting can have several names, such as log.retention.ms and log.retention.hours. The result uses the name that
    takes effect on the broker.
    """
    names = [each.name for each in list_synonyms(key) if each.name in broker.configs]
    return f"{names[0]}={broker.configs[names[0]]}" if names else None


def _read_comparable(broker: Broker, key: str) -> str | None:
    try:
        return read_value(key, broker.configs)
    except ConfigError:  # Another release may allow other values.
        return _format_setting(broker, key)
