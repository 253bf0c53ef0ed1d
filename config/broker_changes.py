"""Validates dynamic changes of a broker's configuration. Pure.

First each changed key is validated. Then the resulting configuration must pass the same checks as a server.properties
file (`checks.py`), and must not need a restart.

The stored configuration may already have a value that this broker cannot use, for example one that another release
wrote. Such a value is left out of the checks. Otherwise it would block every other change.

Counterpart: `DynamicBrokerConfig` and the BrokerReconfigurables (KIP-226).
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from config.checks import find_key, is_off_default, refused_unknown, relation_problems
from config.definition import ConfigError, ConfigKey, Effect, Type, UnknownKeyError, UpdateMode, as_int, as_list
from config.keys import BROKER_KEYS, REFUSALS
from config.node_config import NodeConfig

# Broker keys that can only be set dynamically: the replication throttles.
DYNAMIC_ONLY_BROKER_KEYS = {
    name: ConfigKey(
        name,
        Type.LONG,
        str((1 << 63) - 1),
        "[0,...]",
        "MEDIUM",
        UpdateMode.CLUSTER_WIDE,
        False,
        Effect.EFFECT,
        "",
        text,
    )
    for name, text in {
        "leader.replication.throttled.rate": "The maximum bytes per second sent to followers of throttled replicas.",
        "follower.replication.throttled.rate": "The maximum bytes per second fetched for throttled replicas.",
        "replica.alter.log.dirs.io.max.bytes.per.second": "The maximum bytes per second moved between log directories.",
    }.items()
}

# Synonyms for one setting, by precedence. Setting one dynamically hides the others.
_ALTERNATIVES = (
    ("log.roll.ms", "log.roll.hours"),
    ("log.roll.jitter.ms", "log.roll.jitter.hours"),
    ("log.retention.ms", "log.retention.minutes", "log.retention.hours"),
    ("log.flush.interval.ms", "log.flush.scheduler.interval.ms"),
)

# The scheduler's interval is only the default of the other.
_ALTERNATIVES_OF = {
    name: names for names in _ALTERNATIVES for name in names if name != "log.flush.scheduler.interval.ms"
}

# Keys and certificates of a listener can be renewed while it is open, for one listener at a time.
STORE_KEYS = frozenset(
    {
        *("ssl.keystore.type", "ssl.keystore.location", "ssl.keystore.password", "ssl.key.password"),
        *("ssl.keystore.key", "ssl.keystore.certificate.chain", "ssl.truststore.certificates"),
        *("ssl.truststore.type", "ssl.truststore.location", "ssl.truststore.password"),
    }
)

# The listener keys that may also be set as a cluster-wide default.
_CLUSTER_WIDE_LISTENER_KEYS = frozenset({"max.connections", "max.connection.creation.rate", "num.network.threads"})

_AT_LEAST_ONE = ("max.connections", "max.connection.creation.rate")

# Thread pools whose size may at most double or halve in one change.
_POOLS = (
    "background.threads",
    "log.cleaner.threads",
    "num.io.threads",
    "num.network.threads",
    "num.recovery.threads.per.data.dir",
    "num.replica.fetchers",
    "remote.log.manager.copier.thread.pool.size",
    "remote.log.manager.expiration.thread.pool.size",
    "remote.log.manager.follower.thread.pool.size",
    "remote.log.reader.threads",
)


def is_store_key(name: str) -> bool:
    """Whether the setting `name` configures a listener's key store or trust store."""
    return name.startswith("listener.name.") and name.endswith(tuple(STORE_KEYS))


def alternatives(name: str) -> tuple[str, ...]:
    """Returns a setting's name and its synonyms, in order of precedence. If several are set, the first takes effect."""
    return _ALTERNATIVES_OF.get(name, (name,))


def find_broker_key(name: str) -> ConfigKey | None:
    return DYNAMIC_ONLY_BROKER_KEYS.get(name) or find_key(name)


def merge_layers(static: Mapping[str, str], *layers: Mapping[str, str]) -> dict[str, str]:
    """Applies layers of dynamic settings on top of the `static` settings, and returns the result. Later layers win."""
    texts = dict(static)
    for layer in layers:
        for name, text in layer.items():
            for other in alternatives(name):
                texts.pop(other, None)
            texts[name] = text
    return texts


def within_bounds(static: NodeConfig, texts: Mapping[str, str]) -> dict[str, str]:
    """Returns a copy of the dynamic settings `texts`, with each `group.*.assignment.interval.ms` clamped to its allowed
    range.

    The allowed range comes from the `static` configuration. A stored value can be outside the range if the operator has
    changed the minimum or maximum since the value was stored.
    """
    bounded = dict(texts)
    for kind in ("consumer", "share", "streams"):
        name = f"group.{kind}.assignment.interval.ms"
        if name in bounded:
            low, high = (as_int(static.value(f"group.{kind}.{end}.assignment.interval.ms")) for end in ("min", "max"))
            bounded[name] = str(min(max(as_int(BROKER_KEYS[name].parse(bounded[name])), low), high))
    return bounded


def usable_settings(settings: Mapping[str, str], *, is_cluster_default: bool) -> dict[str, str]:
    """Filters stored dynamic settings, leaving out the ones that this broker cannot use.

    Unknown keys are kept. DescribeConfigs lists them, but hides their values.
    """
    return {
        name: text
        for name, text in settings.items()
        if stored_key_problem(name, text, is_cluster_default=is_cluster_default) is None
    }


def stored_key_problem(name: str, text: str, *, is_cluster_default: bool) -> str | None:
    try:
        check_key(name, text, is_cluster_default=is_cluster_default)
    except UnknownKeyError:
        return None
    except ConfigError as error:
        return str(error)
    return None


def check_key(name: str, text: str, *, is_cluster_default: bool) -> None:
    """Raises ConfigError unless the broker setting `name` may be changed to `text` at run time.

    `is_cluster_default` says that the change applies to all brokers. Unknown keys are accepted, as in
    server.properties. But a key of an unsupported security feature raises UnknownKeyError.
    """
    key = find_broker_key(name)
    if key is None:
        reason = refused_unknown(name)
        if reason is not None:
            raise UnknownKeyError(f"{name}: {REFUSALS[reason]}")
        return
    if key.is_read_only:
        raise ConfigError(f"{name} cannot change while the broker runs")
    if key.effect is Effect.REFUSE and is_off_default(key, text):
        raise ConfigError(f"{name}: {REFUSALS[key.reason]}")
    if name in STORE_KEYS:
        raise ConfigError(f"{name} can change for one listener only: listener.name.NAME.{name}")
    is_of_listener = key.name != name and key.name not in _CLUSTER_WIDE_LISTENER_KEYS
    if is_cluster_default and (key.update_mode is UpdateMode.PER_BROKER or is_of_listener):
        raise ConfigError(f"{name} can be set for one broker only, not for all of them")
    key.parse(text)
    if name.startswith("listener.name.") and key.name in _AT_LEAST_ONE and key.parse(text) == 0:
        raise ConfigError(f"{name} must be at least 1")


def problems_of_change(before: NodeConfig, after: NodeConfig) -> list[str]:
    """Returns the reasons why a running broker cannot switch from one configuration to the other."""
    parts = (_number_problems, _retention_problems, _listener_problems, _plugin_problems)
    return [*relation_problems(after), *(problem for part in parts for problem in part(before, after))]


def _number_problems(before: NodeConfig, after: NodeConfig) -> Iterator[str]:
    for name in _AT_LEAST_ONE:
        if after.value(name) == 0 and before.value(name) != 0:
            yield f"{name} must be at least 1"
    for name in _POOLS:
        old, new = as_int(before.value(name)), as_int(after.value(name))
        if new != old and not old // 2 <= new <= old * 2:
            yield f"{name} ({new}) can at most be halved or doubled in one change; it is {old}"


def _retention_problems(before: NodeConfig, after: NodeConfig) -> Iterator[str]:
    """Yields a problem if the local retention of tiered storage would exceed the total retention."""
    for unit in ("ms", "bytes"):
        name, of_all = f"log.local.retention.{unit}", f"log.retention.{unit}"
        local = as_int(after.value(name))
        limit = after.log_retention_ms if unit == "ms" else after.log_retention_bytes
        is_changed = (before.value(name), before.value(of_all)) != (after.value(name), after.value(of_all))
        if is_changed and limit != -1 and local != -2 and (local == -1 or local > limit):
            yield f"{name} ({local}) must not be above {of_all} ({limit})"


def _listener_problems(before: NodeConfig, after: NodeConfig) -> Iterator[str]:
    opened = {endpoint.listener_name for endpoint in after.listeners}
    for endpoint in before.advertised_listeners:
        if endpoint.listener_name not in opened:
            yield f"listeners: {endpoint.listener_name} is advertised, and can be removed only by a restart"
    protocols = {endpoint.listener_name: endpoint.security_protocol for endpoint in before.listeners}
    for endpoint in after.listeners:
        if endpoint.security_protocol != protocols.get(endpoint.listener_name, endpoint.security_protocol):
            yield f"the security protocol of {endpoint.listener_name} cannot change while it is open"
        elif endpoint.listener_name in protocols:
            before_it, now = (_fixed_settings(each, endpoint.listener_name) for each in (before, after))
            if before_it != now:
                keys = ", ".join(sorted({name for name, _ in before_it.items() ^ now.items()}))
                yield f"{keys} cannot change while listener {endpoint.listener_name} is open"


def _fixed_settings(config: NodeConfig, listener_name: str) -> dict[str, str]:
    """Returns those listener settings that cannot change while the listener is open."""
    prefix = f"listener.name.{listener_name.lower()}."
    renewable = STORE_KEYS | _CLUSTER_WIDE_LISTENER_KEYS
    return {
        name: text
        for name, text in config.original.items()
        if name.startswith(prefix) and name[len(prefix) :] not in renewable
    }


def _plugin_problems(before: NodeConfig, after: NodeConfig) -> Iterator[str]:
    reporters = as_list(after.value("metric.reporters"))
    loadable = {*as_list(BROKER_KEYS["metric.reporters"].default), *as_list(before.value("metric.reporters"))}
    unknown = [name for name in reporters if name not in loadable]
    if unknown:
        yield f"metric.reporters: Java classes are not loaded ({', '.join(unknown)})"


assert all(name in BROKER_KEYS for name in (*_POOLS, *_AT_LEAST_ONE, *_ALTERNATIVES_OF))
