"""The settings for tiered topics and for the topic `__remote_log_metadata`.

Counterpart: the validation in LogConfig, and TopicBasedRemoteLogMetadataManagerConfig.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from functools import cache
from typing import TYPE_CHECKING, Final, NamedTuple

from config.definition import ConfigError, ConfigKey, ConfigValue, as_int, as_list
from config.keys import parse_table
from config.tiered_storage import TIERED_URL, is_requested

if TYPE_CHECKING:
    from config.node_config import NodeConfig

ENABLE: Final = "remote.storage.enable"
DEFAULT_PREFIX: Final = "rlmm.config."
_AS_RETENTION: Final = -2
_UNLIMITED: Final = -1
_TOPIC_KEY: Final = "remote.log.metadata.topic."
_JAVA_KEYS: Final = ("common.client.", "producer.", "consumer.", "admin.", "initialization.", "consume.wait.ms")

METADATA_TABLE: Final = """
# The metadata topic
remote.log.metadata.topic.num.partitions | INT | 50 | [1,...] | LOW | effect
    The number of partitions with which __remote_log_metadata is created.
remote.log.metadata.topic.replication.factor | SHORT | 3 | [1,...] | LOW | effect
    Its replication factor. If it is not set, fewer than 3 brokers use offsets.topic.replication.factor.
remote.log.metadata.topic.min.isr | SHORT | 2 | [1,...] | LOW | effect
    Its min.insync.replicas, at most the replication factor.
remote.log.metadata.topic.retention.ms | LONG | -1 |  | LOW | effect
    Its retention.ms. A remote segment is lost with its records, so this must exceed that of every tiered topic.
"""


class MetadataTopicPlan(NamedTuple):
    partitions: int
    replication_factor: int
    settings: dict[str, str]


@cache
def metadata_keys() -> dict[str, ConfigKey]:
    return parse_table(METADATA_TABLE, "read-only")


def is_metadata_key(name: str, prefix: str) -> bool:
    """Whether `name` is a setting of Apache Kafka's remote log metadata manager.

    This includes the settings for the manager's Java clients, although they have no effect here.
    """
    if not name.startswith(prefix):
        return False
    name = name.removeprefix(prefix)
    return name in metadata_keys() or name.removeprefix("remote.log.metadata.").startswith(_JAVA_KEYS)


def problems(config: NodeConfig) -> Iterator[str]:
    for name in metadata_keys() if config.is_broker and is_requested(config) else ():
        try:
            _metadata_value(config, name)
        except ConfigError as error:
            yield str(error)


def _metadata_value(config: NodeConfig, name: str) -> int:
    key = metadata_keys()[name]._replace(name=config.remote_log_metadata_manager_impl_prefix + name)
    text = config.original.get(key.name)
    return as_int(key.default if text is None else key.parse(text))


def plan_metadata_topic(config: NodeConfig, registered_brokers: int) -> MetadataTopicPlan:
    """Returns the partition count, replication factor and settings with which to create `__remote_log_metadata`.

    The cluster may have too few brokers for this topic's default replication factor. The factor of `__consumer_offsets`
    is then used, if it is lower. An explicitly configured replication factor is never lowered.
    """
    factor = _metadata_value(config, _TOPIC_KEY + "replication.factor")
    min_isr = _metadata_value(config, _TOPIC_KEY + "min.isr")
    is_configured = (
        config.remote_log_metadata_manager_impl_prefix + _TOPIC_KEY + "replication.factor" in config.original
    )
    if not is_configured and max(config.offsets_topic_replication_factor, registered_brokers) < factor:
        factor, min_isr = config.offsets_topic_replication_factor, 1
    settings = {
        "cleanup.policy": "delete",
        "min.insync.replicas": str(min(min_isr, factor)),
        ENABLE: "false",
        "retention.bytes": "-1",
        "retention.ms": str(_metadata_value(config, _TOPIC_KEY + "retention.ms")),
        "unclean.leader.election.enable": "false",
    }
    return MetadataTopicPlan(_metadata_value(config, _TOPIC_KEY + "num.partitions"), factor, settings)


def local_retention(values: Mapping[str, ConfigValue], unit: str) -> int:
    """Returns the effective local.retention.ms or local.retention.bytes; negative for no limit."""
    local = as_int(values[f"local.retention.{unit}"])
    if local != _AS_RETENTION and not values["remote.log.copy.disable"]:
        return local
    return as_int(values[f"retention.{unit}"])


def is_tiered_and_compacted(values: Mapping[str, ConfigValue]) -> bool:
    """Whether a topic is both tiered and compacted.

    The broker rejects a request to enable both on a topic. But a tiered topic can inherit log.cleanup.policy from the
    broker, and that default can later change to `compact`.
    """
    return bool(values[ENABLE]) and "compact" in as_list(values["cleanup.policy"])


def copy_lag(values: Mapping[str, ConfigValue], unit: str) -> int:
    """Returns a topic's effective remote.copy.lag.ms or remote.copy.lag.bytes. `unit` is `ms` or `bytes`.

    This lag delays the copying of a segment to remote storage. It is capped at the topic's local retention, and a
    negative setting means "as much as the local retention". The result is negative only if the setting is negative and
    the local retention is unlimited. The lag is then unlimited too.
    """
    lag, limit = as_int(values[f"remote.copy.lag.{unit}"]), local_retention(values, unit)
    # A segment expires only after its copy, so a longer lag would extend the retention.
    return limit if lag < 0 or 0 <= limit < lag else lag


def check_topic(values: Mapping[str, ConfigValue], before: Mapping[str, ConfigValue], config: NodeConfig) -> None:
    """Validates a change of a topic's tiered storage settings from `before` to `values`. Raises ConfigError."""
    was_tiered = before[ENABLE]
    if not values[ENABLE]:
        if was_tiered and not values["remote.log.delete.on.disable"]:
            raise ConfigError(
                "It is invalid to disable remote storage without deleting remote data: set "
                "remote.log.delete.on.disable = true to delete it, or keep remote.storage.enable = true and set "
                "remote.log.copy.disable = true to keep it readable"
            )
        return
    # A controller needs no store of its own.
    if not was_tiered and not (config.is_tiering_enabled if config.is_broker else is_requested(config)):
        raise ConfigError(
            f"{ENABLE} = true: Tiered Storage functionality is disabled in the broker. Set {TIERED_URL} on all "
            "brokers and controllers"
        )
    if is_tiered_and_compacted(values):
        raise ConfigError(f"a topic with {ENABLE} = true cannot be compacted")
    for unit in ("bytes", "ms"):
        _check_local_retention(values, unit)
        # Earlier releases accepted any lag, and that must not block other changes of such a topic.
        if (problem := _copy_lag_problem(values, unit)) and not (was_tiered and _copy_lag_problem(before, unit)):
            raise ConfigError(problem)


def _copy_lag_problem(values: Mapping[str, ConfigValue], unit: str) -> str | None:
    lag, limit = as_int(values[f"remote.copy.lag.{unit}"]), local_retention(values, unit)
    if 0 <= limit < lag and not values["remote.log.copy.disable"]:
        return f"remote.copy.lag.{unit} ({lag}) must not be above the effective local.retention.{unit} ({limit})"
    return None


def _check_local_retention(values: Mapping[str, ConfigValue], unit: str) -> None:
    local, total = as_int(values[f"local.retention.{unit}"]), as_int(values[f"retention.{unit}"])
    if local in (_AS_RETENTION, total):
        return
    names = f"local.retention.{unit} ({local})", f"retention.{unit} ({total})"
    if total >= 0 and (local == _UNLIMITED or local > total):
        raise ConfigError(f"{names[0]} must not be above {names[1]}")
    if values["remote.log.copy.disable"]:
        raise ConfigError(f"with remote.log.copy.disable = true, {names[0]} must be -2 or equal to {names[1]}")
