"""Chooses the settings of a copy, and encodes the setting that marks it as unfinished. No I/O.

A copy gets the source's *effective* values, wherever they were set, because providers have their own defaults. Settings
about replicas, syncing, segments and tiering describe the machines, so they follow the destination.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final, NamedTuple

import msgspec

from common.quantities import LONG_MAX
from config.definition import ConfigError, format_value
from config.keys import TOPIC_KEYS
from config.migration import SOURCE_KEY
from config.retention import COMPACT, POLICY, RETENTION_BYTES, RETENTION_MS, TOMBSTONE_MS, parse_policies

_TIMESTAMP_LIMITS: Final = ("message.timestamp.before.max.ms", "message.timestamp.after.max.ms")
_OLD_TIMESTAMP_LIMIT: Final = "message.timestamp.difference.max.ms"
_ALWAYS: Final = (POLICY, RETENTION_MS, RETENTION_BYTES, "max.message.bytes", "message.timestamp.type")
_OF_COMPACTION: Final = (TOMBSTONE_MS, "min.compaction.lag.ms", "max.compaction.lag.ms")
_IF_SET: Final = (
    *_OF_COMPACTION,
    "compression.type",
    "errors.deadletterqueue.group.enable",
    "max.decompressed.message.bytes",
    "min.cleanable.dirty.ratio",
)


class TopicConfig(NamedTuple):
    """The settings of a topic or group, as DescribeConfigs reports them."""

    effective: Mapping[str, str]
    own: Mapping[str, str]

    @property
    def is_compacted(self) -> bool:
        return COMPACT in parse_policies(self.effective.get(POLICY))


class ChosenSettings(NamedTuple):
    values: dict[str, str]
    left_out: list[str]
    """The settings of the source's topic that the copy does not get, as KEY=VALUE."""


def choose_settings(source: TopicConfig) -> ChosenSettings | None:
    """Returns the settings for a copy, or None if the source does not tell which records it keeps."""
    reported = dict(source.effective)
    if reported.get(TOMBSTONE_MS) == "-1":  # Redpanda's way to keep tombstones forever.
        reported[TOMBSTONE_MS] = str(LONG_MAX)
    if (old_limit := reported.get(_OLD_TIMESTAMP_LIMIT)) is not None:
        reported |= {key: old_limit for key in _TIMESTAMP_LIMITS if reported.get(key, str(LONG_MAX)) == str(LONG_MAX)}
    wanted = [*_ALWAYS, *_TIMESTAMP_LIMITS, *(_OF_COMPACTION if source.is_compacted else ())]
    wanted += [key for key in _IF_SET if key in source.own]
    values = {key: text for key in wanted if key in reported and (text := _normalize(key, reported[key])) is not None}
    if POLICY not in values or RETENTION_MS not in values:
        return None
    named = {key: reported[key] for key in (*wanted, *source.own) if key in reported}
    skipped = named.keys() - values.keys() - {_OLD_TIMESTAMP_LIMIT, SOURCE_KEY}
    return ChosenSettings(values, [f"{key}={named[key]}" for key in sorted(skipped)])


def describe_deviations(chosen: ChosenSettings, existing: TopicConfig) -> list[str]:
    """Names the main settings in which an existing topic differs from the source."""
    return [
        f"{key}={existing.effective[key]} instead of {chosen.values[key]}"
        for key in _ALWAYS
        if key in chosen.values and _normalize(key, existing.effective[key]) != chosen.values[key]
    ]


def _normalize(key: str, text: str) -> str | None:
    try:
        value = TOPIC_KEYS[key].parse(text)
    except ConfigError:
        return None
    return format_value(sorted(value) if isinstance(value, list) else value)


class SourceId(NamedTuple):
    cluster_id: str
    topic_id: str
    """Empty if the source is older than Kafka 2.8."""

    def is_other_topic(self, other: SourceId) -> bool:
        return bool(self.topic_id and other.topic_id) and self.topic_id != other.topic_id


class Origin(msgspec.Struct, frozen=True, omit_defaults=True):
    """The value of the marker: the setting that marks a topic as an unfinished copy."""

    cluster_id: str
    topic_id: str
    complete_ms: int
    """A time up to which the copy is known to have every tombstone of the source."""
    is_adopting: bool = False
    """Whether the topic existed before, and may have got a producer's record just before it became read-only."""

    @property
    def source(self) -> SourceId:
        return SourceId(self.cluster_id, self.topic_id)

    def encode(self) -> str:
        return msgspec.json.encode(self).decode()


def decode_origin(text: str) -> Origin | None:
    try:
        return msgspec.json.decode(text, type=Origin)
    except msgspec.DecodeError:
        return None


def may_lack_tombstones(origin: Origin, configs: list[TopicConfig], now_ms: int) -> bool:
    """Whether the source may have written and removed a tombstone since the copy was last known to be complete."""
    texts = [each.effective.get(TOMBSTONE_MS, "0") for each in configs]
    kept_ms = min(int(text) if text.isdecimal() else LONG_MAX for text in texts)
    return not 0 <= now_ms - origin.complete_ms < kept_ms
