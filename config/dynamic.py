"""Dynamic configuration of topics, brokers and groups.

A topic's setting comes from the first of these layers that has it: the topic's own settings, this broker's dynamic
settings, the cluster-wide dynamic defaults, server.properties, and the built-in default. In all layers but the first, a
topic setting has other names (synonyms), such as `log.retention.ms` for `retention.ms`.

`ConfigLayers` holds these layers, and provides values, validation and DescribeConfigs entries. This module does no I/O.
The dynamic values come from the metadata image. Counterpart: `DynamicBrokerConfig`, `ServerTopicConfigSynonyms`,
`LogConfig.validate`, `GroupConfig`, `ConfigHelper` (KIP-226, KIP-339, KIP-412, KIP-1142).
"""

from __future__ import annotations

import itertools
from collections.abc import Container, Iterable, Mapping, Sequence
from enum import IntEnum
from functools import cached_property
from typing import NamedTuple

from config import tiered_topics
from config.broker_changes import (
    alternatives,
    check_key,
    find_broker_key,
    merge_layers,
    problems_of_change,
)
from config.checks import find_key
from config.definition import (
    BadValueError,
    ConfigError,
    ConfigKey,
    ConfigValue,
    Effect,
    Type,
    UnknownKeyError,
    UpdateMode,
    as_int,
    as_list,
    format_value,
)
from config.keys import BROKER_KEYS, CLIENT_METRICS_KEYS, GROUP_KEYS, OWN_KEYS, TOPIC_KEYS
from config.migration import SOURCE_KEY
from config.node_config import NodeConfig
from config.protection import PROTECTED
from config.stored_settings import KEEPING_VALUES, StoredKey, select_usable
from config.tiered_storage import find_plugin_key

_MS_PER_HOUR = 60 * 60 * 1000
_MS_PER_MINUTE = 60 * 1000


class Synonym(NamedTuple):
    name: str
    factor: int = 1  # converts this key's unit into that of the topic key


def _log(*names: str) -> tuple[Synonym, ...]:
    factors = {"hours": _MS_PER_HOUR, "minutes": _MS_PER_MINUTE}
    return tuple(Synonym(f"log.{name}", factors.get(name.rpartition(".")[2], 1)) for name in names)


# Topic key -> the broker keys that give its default, by precedence.
TOPIC_SYNONYMS: dict[str, tuple[Synonym, ...]] = {
    "cleanup.policy": _log("cleanup.policy"),
    "compression.type": (Synonym("compression.type"),),
    "compression.gzip.level": (Synonym("compression.gzip.level"),),
    "compression.lz4.level": (Synonym("compression.lz4.level"),),
    "compression.zstd.level": (Synonym("compression.zstd.level"),),
    "delete.retention.ms": _log("cleaner.delete.retention.ms"),
    "file.delete.delay.ms": _log("segment.delete.delay.ms"),
    "flush.messages": _log("flush.interval.messages"),
    "flush.ms": _log("flush.interval.ms", "flush.scheduler.interval.ms"),
    "index.interval.bytes": _log("index.interval.bytes"),
    "local.retention.bytes": _log("local.retention.bytes"),
    "local.retention.ms": _log("local.retention.ms"),
    "max.compaction.lag.ms": _log("cleaner.max.compaction.lag.ms"),
    "max.decompressed.message.bytes": (Synonym("max.decompressed.message.bytes"),),
    "max.message.bytes": (Synonym("message.max.bytes"),),
    "message.timestamp.after.max.ms": _log("message.timestamp.after.max.ms"),
    "message.timestamp.before.max.ms": _log("message.timestamp.before.max.ms"),
    "message.timestamp.type": _log("message.timestamp.type"),
    "min.cleanable.dirty.ratio": _log("cleaner.min.cleanable.ratio"),
    "min.compaction.lag.ms": _log("cleaner.min.compaction.lag.ms"),
    "min.insync.replicas": (Synonym("min.insync.replicas"),),
    "preallocate": _log("preallocate"),
    "remote.copy.lag.bytes": _log("remote.copy.lag.bytes"),
    "remote.copy.lag.ms": _log("remote.copy.lag.ms"),
    "retention.bytes": _log("retention.bytes"),
    "retention.ms": _log("retention.ms", "retention.minutes", "retention.hours"),
    "segment.bytes": _log("segment.bytes"),
    "segment.index.bytes": _log("index.size.max.bytes"),
    "segment.jitter.ms": _log("roll.jitter.ms", "roll.jitter.hours"),
    "segment.ms": _log("roll.ms", "roll.hours"),
    "unclean.leader.election.enable": (Synonym("unclean.leader.election.enable"),),
}

READ_ONLY_TOPIC_KEYS = frozenset({SOURCE_KEY, PROTECTED})
"""The topic settings that are described as read-only, so that tools which copy settings, such as MirrorMaker, skip
them."""

# Group keys without a broker default. For all others, the broker key is `group.` plus the key.
_GROUP_KEYS_ALONE = {
    "errors.deadletterqueue.copy.record.enable",
    "errors.deadletterqueue.topic.name",
    "share.auto.offset.reset",
    "share.isolation.level",
    "share.renew.acknowledge.enable",
}
_STREAMS_ASSIGNOR = "streams.assignor.name"
_STREAMS_ASSIGNORS = "group.streams.assignors"
"""The broker setting that lists the assignors available to streams groups. The first assignor is the default."""


class ConfigSource(IntEnum):
    """Where a value comes from, numbered as in DescribeConfigs responses."""

    DYNAMIC_TOPIC = 1
    DYNAMIC_BROKER = 2
    DYNAMIC_DEFAULT_BROKER = 3
    STATIC_BROKER = 4
    DEFAULT = 5
    DYNAMIC_BROKER_LOGGER = 6
    CLIENT_METRICS = 7
    GROUP = 8


class EntrySynonym(NamedTuple):
    name: str
    value: str | None
    source: ConfigSource


class ConfigEntry(NamedTuple):
    """One setting as DescribeConfigs shows it. The value of a secret setting is left out."""

    key: ConfigKey
    value: str | None
    source: ConfigSource
    is_read_only: bool
    synonyms: list[EntrySynonym]


def topic_defaults(config: NodeConfig) -> dict[str, ConfigValue]:
    return {name: _topic_default(config, key) for name, key in TOPIC_KEYS.items()}


def _topic_default(config: NodeConfig, key: ConfigKey) -> ConfigValue:
    for synonym in TOPIC_SYNONYMS.get(key.name, ()):
        value = config.value(synonym.name)
        if value is not None:
            if key.name == "retention.ms":
                return config.log_retention_ms
            return value if synonym.factor == 1 else as_int(value) * synonym.factor
    return key.default


class ConfigLayers:
    """The node's static configuration, and the dynamic values on top of it.

    Immutable: new dynamic values create a new object.
    """

    def __init__(
        self,
        static: NodeConfig,
        cluster_default: Mapping[str, str] | None = None,
        broker: Mapping[str, str] | None = None,
    ) -> None:
        """Applies the dynamic settings on top of the `static` configuration.

        `cluster_default` has the settings for all brokers, and `broker` has the settings for this broker only. A
        dynamic value is ignored if it is invalid, or contradicts other settings.
        """
        self.static = static
        usable = select_usable(static, cluster_default or {}, broker or {})
        self.cluster_default, self.broker, self.effective, self.ignored = usable
        self._topic_defaults = topic_defaults(self.effective)
        for key in self.ignored:
            if (name := self.replaced_topic_key(key)) is not None:
                self._topic_defaults[name] = KEEPING_VALUES[name]

    def replaced_topic_key(self, ignored: StoredKey) -> str | None:
        """Given a dynamic broker setting that the node ignores, returns the topic setting whose default changes as a
        result.

        For example, the stored value of `log.retention.ms` is unusable, so the node ignores it. To avoid deleting
        records by mistake, the node makes "keep forever" the default of the topic setting `retention.ms`. The result is
        then `retention.ms`.

        Returns None if `ignored` does not control the deletion of records, or if another dynamic setting takes
        precedence over `ignored`.
        """
        for name in KEEPING_VALUES:
            synonyms = [each.name for each in TOPIC_SYNONYMS.get(name, ())]
            if ignored.name in synonyms:
                stronger = synonyms[: synonyms.index(ignored.name)]
                is_overridden = any(each in self.broker or each in self.cluster_default for each in stronger)
                return None if is_overridden or ignored.name in self.broker else name
        return None

    def with_dynamic(self, cluster_default: Mapping[str, str], broker: Mapping[str, str]) -> ConfigLayers:
        return ConfigLayers(self.static, cluster_default, broker)

    def topic_values(self, overrides: Mapping[str, str]) -> dict[str, ConfigValue]:
        """Returns the effective value of every topic setting, for a topic whose own settings are `overrides`.

        An override that cannot be parsed is replaced by the default. But if the setting controls the deletion of
        records, it gets the value that deletes nothing, and not the default.
        """
        values = dict(self._topic_defaults)
        for name, text in overrides.items():
            key = TOPIC_KEYS.get(name)
            if key is not None:
                values[name] = self._topic_value(key, text)
        return values

    def _topic_value(self, key: ConfigKey, text: str) -> ConfigValue:
        return _parsed_or(key, text, KEEPING_VALUES.get(key.name, self._topic_defaults[key.name]))

    def check_topic(self, overrides: Mapping[str, str], old_overrides: Mapping[str, str] | None = None) -> None:
        """Checks that a topic's own settings may change from `old_overrides` to `overrides`.

        Each mapping has all of the topic's own settings, not only the changed ones.

        Raises ConfigError or its subclass UnknownKeyError.
        """
        values = dict(self._topic_defaults)
        for name, text in overrides.items():
            key = TOPIC_KEYS.get(name)
            if key is None:
                raise UnknownKeyError(f"Unknown topic config name: {name}")
            values[name] = key.parse(text)
        shortest, longest = values["min.compaction.lag.ms"], values["max.compaction.lag.ms"]
        if as_int(shortest) > as_int(longest):
            raise ConfigError(f"min.compaction.lag.ms ({shortest}) must not be above max.compaction.lag.ms ({longest})")
        tiered_topics.check_topic(values, self.topic_values(old_overrides or {}), self.effective)

    def check_broker(self, settings: Mapping[str, str], stored: Mapping[str, str], *, is_cluster_default: bool) -> None:
        """Checks that the `stored` dynamic broker settings may be replaced with `settings`.

        If `is_cluster_default` is set, both arguments are cluster-wide defaults. Otherwise they are one broker's
        settings. Raises ConfigError if this broker could not run with the new settings.
        """
        for name, text in settings.items():
            if text != stored.get(name):
                check_key(name, text, is_cluster_default=is_cluster_default)
                _check_repetitions(BROKER_KEYS.get(name), text)
        after = self.after(settings, stored, is_cluster_default=is_cluster_default)
        _raise_all(problems_of_change(self.effective, after))

    def after(self, settings: Mapping[str, str], stored: Mapping[str, str], *, is_cluster_default: bool) -> NodeConfig:
        """Returns the configuration that this node would have if `settings` replaced the `stored` dynamic settings.

        The node may be ignoring an unusable value in `stored`. If `settings` repeats that value, the value is left out
        of the result. An old mistake thus does not block changes to other settings.
        """
        settings = {
            name: text
            for name, text in settings.items()
            if text != stored.get(name) or StoredKey(is_cluster_default, name) not in self.ignored
        }
        wanted = (settings, self.broker) if is_cluster_default else (self.cluster_default, settings)
        return self.static.reconfigured(merge_layers(self.static.original, *wanted))

    def check_group(self, overrides: Mapping[str, str]) -> None:
        """Validates a group's own settings, against each other and against the broker's limits. Raises ConfigError."""
        values = {name: self._group_default(name) for name in GROUP_KEYS}
        for name, text in overrides.items():
            if name not in GROUP_KEYS:
                raise UnknownKeyError(f"Unknown group config name: {name}")
            values[name] = GROUP_KEYS[name].parse(text)
            if name == _STREAMS_ASSIGNOR and values[name] not in as_list(self.effective.value(_STREAMS_ASSIGNORS)):
                raise BadValueError(name, text, f"{_STREAMS_ASSIGNORS} does not name it")
            if name == "errors.deadletterqueue.topic.name" and str(values[name]).startswith("__"):
                raise BadValueError(name, text, "must not begin with __, as internal topics do")
            _check_repetitions(GROUP_KEYS[name], text)
            self._check_group_bounds(name, values[name])
        for kind in ("consumer", "share", "streams"):
            heartbeat, session = f"{kind}.heartbeat.interval.ms", f"{kind}.session.timeout.ms"
            if as_int(values[heartbeat]) >= as_int(values[session]):
                raise ConfigError(f"{heartbeat} ({values[heartbeat]}) must be below {session} ({values[session]})")

    def group_value(self, name: str, overrides: Mapping[str, str]) -> ConfigValue:
        """Returns the group's own value for the setting `name` from `overrides`, or else the broker's default.

        The value is not clamped. For a setting that the broker limits, use `group_number`.
        """
        default = self._group_default(name)
        return _parsed_or(GROUP_KEYS[name], overrides[name], default) if name in overrides else default

    def group_number(self, name: str, overrides: Mapping[str, str]) -> int:
        """Returns a group's effective value for a numeric setting, given the group's `overrides`.

        The value is clamped to the minimum and maximum that the broker allows. These limits may have changed since the
        override was set.
        """
        value = as_int(self._group_default(name))
        if name in overrides:
            value = as_int(_parsed_or(GROUP_KEYS[name], overrides[name], value))
            low, high = _group_bounds(name)
            value = value if low is None else max(value, as_int(self.effective.value(low)))
            value = value if high is None else min(value, as_int(self.effective.value(high)))
        return value

    def capped_in_group(self, overrides: Mapping[str, str]) -> dict[str, int]:
        """Finds the settings in a group's `overrides` that are below the broker's minimum or above its maximum.

        Returns the clamped value that applies instead, by key.
        """
        bounded = [name for name in overrides if name in GROUP_KEYS and any(_group_bounds(name))]
        in_force = {name: self.group_number(name, overrides) for name in bounded}
        return {
            name: value
            for name, value in in_force.items()
            if value != _parsed_or(GROUP_KEYS[name], overrides[name], value)
        }

    def group_list(self, name: str, overrides: Mapping[str, str]) -> Sequence[str]:
        """Returns a group's effective value for a list setting, given the group's `overrides`."""
        default = self._group_default(name)
        return as_list(_parsed_or(GROUP_KEYS[name], overrides[name], default) if name in overrides else default)

    def describe_topic(self, overrides: Mapping[str, str], names: Iterable[str] | None = None) -> list[ConfigEntry]:
        entries: list[ConfigEntry] = []
        for key in _select_keys(TOPIC_KEYS, names, overrides):
            entry = self._topic_entries[key.name]
            if key.name in overrides:
                value = format_value(self._topic_value(key, overrides[key.name]))
                set_there = EntrySynonym(key.name, value, ConfigSource.DYNAMIC_TOPIC)
                is_read_only = key.name in READ_ONLY_TOPIC_KEYS
                entry = ConfigEntry(key, value, set_there.source, is_read_only, [set_there, *entry.synonyms])
            entries.append(entry)
        return entries

    @cached_property
    def _topic_entries(self) -> dict[str, ConfigEntry]:
        """The cached DescribeConfigs entries for a topic that overrides no settings. Caching pays off because most
        topics override few settings."""
        entries: dict[str, ConfigEntry] = {}
        for key in TOPIC_KEYS.values():
            synonyms = TOPIC_SYNONYMS.get(key.name)
            chain = self._broker_chain(synonyms[0].name) if synonyms else []
            value = format_value(self._topic_defaults[key.name])
            entries[key.name] = ConfigEntry(key, value, _first_source(chain), False, chain)
        return entries

    def describe_broker(self, names: Iterable[str] | None = None) -> list[ConfigEntry]:
        """Returns this broker's effective configuration, including any per-listener or unknown settings that are
        set."""
        set_keys = self._set_broker_keys
        return [self._describe_broker_key(key) for key in _select_keys({**BROKER_KEYS, **set_keys}, names, set_keys)]

    @cached_property
    def _set_broker_keys(self) -> dict[str, ConfigKey]:
        """The definitions of the broker keys that are set in any layer, by name.

        The result is cached because DescribeConfigs requests can be frequent: `doctor --watch` sends such requests at
        every check.
        """
        texts = merge_layers(self.static.original, self.cluster_default, self.broker)
        return {name: _broker_key(name) for name in texts}

    def describe_cluster_default(self, names: Iterable[str] | None = None) -> list[ConfigEntry]:
        """Returns the DescribeConfigs entries of the cluster-wide dynamic defaults, without the other layers."""
        keys = {name: _broker_key(name) for name in self.cluster_default}
        source = ConfigSource.DYNAMIC_DEFAULT_BROKER
        entries: list[ConfigEntry] = []
        for key in _select_keys(keys, names, self.cluster_default):
            value = None if key.is_sensitive else self.cluster_default[key.name]
            entries.append(ConfigEntry(key, value, source, key.is_read_only, [EntrySynonym(key.name, value, source)]))
        return entries

    def describe_group(self, overrides: Mapping[str, str], names: Iterable[str] | None = None) -> list[ConfigEntry]:
        entries: list[ConfigEntry] = []
        for key in _select_keys(GROUP_KEYS, names, overrides):
            default = self._group_default(key.name)
            if key.name in _GROUP_KEYS_ALONE:
                chain = [EntrySynonym(key.name, format_value(default), ConfigSource.DEFAULT)]
            else:
                chain = self._broker_chain(group_default_key(key.name))
            value = format_value(default)
            if key.name in overrides:
                value = format_value(_parsed_or(key, overrides[key.name], default))
                chain.insert(0, EntrySynonym(key.name, value, ConfigSource.GROUP))
            entries.append(ConfigEntry(key, value, _first_source(chain), False, chain))
        return entries

    @staticmethod
    def describe_client_metrics(overrides: Mapping[str, str], names: Iterable[str] | None = None) -> list[ConfigEntry]:
        entries: list[ConfigEntry] = []
        for key in _select_keys(CLIENT_METRICS_KEYS, names, overrides):
            chain: list[EntrySynonym] = []
            value = format_value(key.default)
            if key.name in overrides:
                value = format_value(_parsed_or(key, overrides[key.name], key.default))
                chain.append(EntrySynonym(key.name, value, ConfigSource.CLIENT_METRICS))
            entries.append(ConfigEntry(key, value, _first_source(chain), False, chain))
        return entries

    def _group_default(self, name: str) -> ConfigValue:
        if name == _STREAMS_ASSIGNOR:
            return as_list(self.effective.value(_STREAMS_ASSIGNORS))[0]
        return GROUP_KEYS[name].default if name in _GROUP_KEYS_ALONE else self.effective.value(group_default_key(name))

    def _check_group_bounds(self, name: str, value: ConfigValue) -> None:
        low, high = _group_bounds(name)
        if low is not None and as_int(value) < as_int(self.effective.value(low)):
            raise BadValueError(name, value, f"must not be below {low} ({self.effective.value(low)})")
        if high is not None and as_int(value) > as_int(self.effective.value(high)):
            raise BadValueError(name, value, f"must not be above {high} ({self.effective.value(high)})")

    def _describe_broker_key(self, key: ConfigKey) -> ConfigEntry:
        chain = self._broker_chain(key.name)
        if key.is_sensitive:
            value = None
        elif key.name in self.effective.values:
            # Strings are shown as written, and other types in their parsed form.
            value = format_value(self.effective.value(key.name))
        else:
            value = chain[0].value if chain else None
        return ConfigEntry(key, value, _first_source(chain), key.is_read_only, chain)

    def _broker_chain(self, name: str) -> list[EntrySynonym]:
        """Returns the values that all layers have for a broker key and its synonyms, highest precedence first."""
        names = broker_synonyms(name)
        layers = (
            (self.broker, ConfigSource.DYNAMIC_BROKER),
            (self.cluster_default, ConfigSource.DYNAMIC_DEFAULT_BROKER),
            (self.static.original, ConfigSource.STATIC_BROKER),
        )
        chain = [
            EntrySynonym(each, _display_value(each, texts[each]), source)
            for texts, source in layers
            for each in names
            if each in texts
        ]
        for each in names:
            key = BROKER_KEYS.get(each)
            default = format_value(key.default) if key else None
            if default is not None:
                chain.append(EntrySynonym(each, _display_value(each, default), ConfigSource.DEFAULT))
        # As in Kafka, synonyms that precede the key itself are omitted, even if their value is in effect.
        return list(itertools.dropwhile(lambda entry: entry.name != name, chain))


def broker_synonyms(name: str) -> list[str]:
    """Returns a broker key and its synonyms in order of precedence.

    The first of these keys that is set takes effect.
    """
    key = find_key(name)
    return [name, key.name] if key is not None and key.name != name else list(alternatives(name))


def _broker_key(name: str) -> ConfigKey:
    key = find_broker_key(name)
    # As in Kafka, the values of a plug-in's keys are never shown.
    if key is None or find_plugin_key(name) is not None:
        return ConfigKey(name, Type.UNKNOWN, None, "", "MEDIUM", UpdateMode.READ_ONLY, False, Effect.NONE, "", "")
    return key._replace(name=name)


def _check_repetitions(key: ConfigKey | None, text: str) -> None:
    """Raises BadValueError if a list setting's new value has the same entry twice. Kafka rejects such values too.

    Only new values are checked. A value that is in server.properties, or is already stored, may have duplicates.
    """
    if key is None or key.type is not Type.LIST or not text.strip():
        return
    if len(as_list(key.parse(text))) <= text.count(","):
        raise BadValueError(key.name, key.shown(text), "a value appears twice")


def _raise_all(problems: list[str]) -> None:
    if problems:
        raise ConfigError("\n".join(problems))


def group_default_key(name: str) -> str:
    """Returns the name of the broker setting that provides the default for the group setting `name`."""
    if name == _STREAMS_ASSIGNOR:
        return _STREAMS_ASSIGNORS
    return name if name in OWN_KEYS else f"group.{name}"


def _group_bounds(name: str) -> tuple[str | None, str | None]:
    """Returns the names of the two broker keys that set the minimum and the maximum for the group setting `name`.

    A name is None if there is no such limit.
    """
    kind, _, rest = name.partition(".")
    low, high = f"group.{kind}.min.{rest}", f"group.{kind}.max.{rest}"
    if name == "streams.num.standby.replicas":
        high = "group.streams.max.standby.replicas"
    return (low if low in BROKER_KEYS else None), (high if high in BROKER_KEYS else None)


def _parsed_or(key: ConfigKey, text: str, default: ConfigValue) -> ConfigValue:
    try:
        return key.parse(text)
    except ConfigError:
        return default


def _select_keys(
    keys: Mapping[str, ConfigKey], names: Iterable[str] | None, set_names: Container[str]
) -> list[ConfigKey]:
    """Returns the definitions of the keys in `names`, sorted by name. `names=None` means all keys.

    Keys that are marked as internal stay hidden unless they are set. `set_names` has the names of the keys that are
    set.
    """
    wanted = keys.keys() if names is None else keys.keys() & set(names)
    return [keys[name] for name in sorted(wanted) if not keys[name].internal or name in set_names]


def _display_value(name: str, text: str) -> str | None:
    return None if _broker_key(name).is_sensitive else text


def _first_source(chain: list[EntrySynonym]) -> ConfigSource:
    return chain[0].source if chain else ConfigSource.DEFAULT
