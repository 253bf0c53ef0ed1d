"""A topic's configuration, resolved once per change into plain values for the hot path.

Counterpart: LogConfig, and the parts of Partition that read it.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

import msgspec

from broker.metadata.image import MetadataImage
from config.definition import ConfigValue, as_int, as_list
from config.dynamic import ConfigLayers
from config.migration import SOURCE_KEY
from config.node_config import NodeConfig
from config.stored_settings import KEEPING_VALUES
from config.tiered_topics import copy_lag, is_tiered_and_compacted, local_retention
from protocol.coordinator.partitioning import SHARE_STATE_TOPIC, TRANSACTION_STATE_TOPIC
from protocol.internal_topics import COORDINATOR_TOPICS, REMOTE_LOG_METADATA_TOPIC, SCHEMAS_TOPIC
from protocol.records.compression import CompressionType
from storage.log_config import LogConfig
from storage.validation import CREATE_TIME, LOG_APPEND_TIME, ValidationRules

DECOMPRESSED_ON_LOOP_BYTES_MAX: Final = 4 * 1024 * 1024
"""The largest decompressed size of a batch that is validated on the event loop. A larger batch is validated on a
thread.
"""

_PAUSED_KEYS: Final = KEEPING_VALUES.keys() - {"cleanup.policy", "remote.storage.enable"}
_CODECS: Final = {
    "uncompressed": CompressionType.NONE,
    "gzip": CompressionType.GZIP,
    "snappy": CompressionType.SNAPPY,
    "lz4": CompressionType.LZ4,
    "zstd": CompressionType.ZSTD,
}
_LEVEL_KEYS: Final = {
    CompressionType.GZIP: "compression.gzip.level",
    CompressionType.LZ4: "compression.lz4.level",
    CompressionType.ZSTD: "compression.zstd.level",
}


class TopicSettings(msgspec.Struct, frozen=True, kw_only=True):
    log_config: LogConfig
    rules: ValidationRules
    rules_on_loop: ValidationRules
    """A copy of `rules` for validation on the event loop. Its limit on the decompressed size is lower, so that one
    batch takes only a few milliseconds.
    """
    min_insync_replicas: int
    is_synced: bool
    """Whether flush.messages is 1, so that records are acknowledged and committed only after they are synced."""
    restore_epoch: int = 0
    """The partition's first leader epoch after the last lossy restore, or 0 if there was none. A restore from a backup
    is lossy if records may have been lost.
    """


def effective_overrides(topic: str, overrides: Mapping[str, str]) -> Mapping[str, str]:
    """Returns the topic's configuration overrides, plus the settings that the broker enforces for its internal
    topics.
    """
    if topic == REMOTE_LOG_METADATA_TOPIC:
        # A local segment is deleted once the record of its copy is committed, so no power failure may lose that record.
        required = {"flush.messages": "1", "remote.storage.enable": "false"}
        # Its records have no keys, so a compacted log would refuse them, and nothing would be copied.
        policies = (each.strip() for each in overrides.get("cleanup.policy", "delete").split(","))
        required["cleanup.policy"] = ",".join(each for each in policies if each != "compact")
        return {"retention.bytes": "-1", "retention.ms": "-1", **overrides, **required}
    if topic == SHARE_STATE_TOPIC:
        # Its coordinator trims it. The cluster's default limits would delete the only position of an idle group.
        overrides = {"retention.bytes": "-1", "retention.ms": "-1", **overrides}
    if topic in COORDINATOR_TOPICS and "remote.storage.enable" in overrides:
        return {**overrides, "remote.storage.enable": "false"}
    return overrides


def always_synced_topics(config: NodeConfig, image: MetadataImage) -> set[str]:
    """Returns the topics for which the broker enforces flush.messages=1, regardless of their settings:

    - The schema registry's topic, because a lost record would let a schema id be assigned twice.
    - `__transaction_state`, if `barnabas.transaction.sync.enable` is set and one of its partitions has a single
      replica.
    """
    topics = {SCHEMAS_TOPIC}
    log = image.topics.by_name.get(TRANSACTION_STATE_TOPIC)
    is_single = log is not None and any(len(each.replicas) == 1 for each in log.partitions.values())
    return topics | {TRANSACTION_STATE_TOPIC} if is_single and config.barnabas_transaction_sync_enable else topics


def topic_settings(layers: ConfigLayers, overrides: Mapping[str, str]) -> TopicSettings:
    """Resolves a topic's settings from its `overrides`, with the node's configuration for all other keys."""
    values = layers.topic_values(overrides)
    paused = {name: KEEPING_VALUES[name] for name in _PAUSED_KEYS}
    if layers.effective.barnabas_retention_paused or layers.effective.barnabas_read_only:
        values |= paused
    elif SOURCE_KEY in overrides:
        # Local retention loses no record, and a tiered copy may be far larger than the disks.
        values |= paused | {f"local.retention.{unit}": local_retention(values, unit) for unit in ("bytes", "ms")}
    if is_tiered_and_compacted(values):
        # Compaction would remove local tombstones while the records that they delete stay in the store.
        values["cleanup.policy"] = [each for each in as_list(values["cleanup.policy"]) if each != "compact"]
    rules = _rules(values, layers.effective)
    on_loop = min(rules.max_decompressed_bytes, DECOMPRESSED_ON_LOOP_BYTES_MAX)
    log_config = _log_config(values, layers.effective)
    return TopicSettings(
        log_config=log_config,
        rules=rules,
        rules_on_loop=msgspec.structs.replace(rules, max_decompressed_bytes=on_loop),
        min_insync_replicas=as_int(values["min.insync.replicas"]),
        is_synced=log_config.flush_messages == 1,
        restore_epoch=layers.effective.barnabas_restore_leader_epoch,
    )


def _rules(values: Mapping[str, ConfigValue], node: NodeConfig) -> ValidationRules:
    codec = _CODECS.get(str(values["compression.type"]))
    level_key = None if codec is None else _LEVEL_KEYS.get(codec)
    is_log_append_time = values["message.timestamp.type"] == "LogAppendTime"
    return ValidationRules(
        max_message_bytes=as_int(values["max.message.bytes"]),
        compression=codec,
        compression_level=None if level_key is None else as_int(values[level_key]),
        is_compacted="compact" in as_list(values["cleanup.policy"]),
        timestamp_type=LOG_APPEND_TIME if is_log_append_time else CREATE_TIME,
        timestamp_before_max_ms=as_int(values["message.timestamp.before.max.ms"]),
        timestamp_after_max_ms=as_int(values["message.timestamp.after.max.ms"]),
        max_decompressed_bytes=node.barnabas_decompressed_batch_max_bytes,
        max_record_bytes=as_int(values["max.decompressed.message.bytes"]),
        is_read_only=node.barnabas_read_only or values[SOURCE_KEY] is not None,
        is_unfinished_copy=values[SOURCE_KEY] is not None and not node.barnabas_read_only,
    )


def _log_config(values: Mapping[str, ConfigValue], node: NodeConfig) -> LogConfig:
    policies = as_list(values["cleanup.policy"])
    ratio = values["min.cleanable.dirty.ratio"]
    segment_bytes = values["internal.segment.bytes"]
    assert isinstance(ratio, int | float)
    return LogConfig(
        segment_bytes=as_int(values["segment.bytes"] if segment_bytes is None else segment_bytes),
        segment_ms=as_int(values["segment.ms"]),
        segment_jitter_ms=as_int(values["segment.jitter.ms"]),
        segment_index_bytes=as_int(values["segment.index.bytes"]),
        index_interval_bytes=as_int(values["index.interval.bytes"]),
        flush_messages=as_int(values["flush.messages"]),
        flush_ms=as_int(values["flush.ms"]),
        retention_bytes=as_int(values["retention.bytes"]),
        retention_ms=as_int(values["retention.ms"]),
        file_delete_delay_ms=as_int(values["file.delete.delay.ms"]),
        is_compacted="compact" in policies,
        deletes_old_segments="delete" in policies,
        is_tiered=bool(values["remote.storage.enable"]),
        has_remote_store=node.is_tiering_enabled,
        local_retention_bytes=local_retention(values, "bytes"),
        local_retention_ms=local_retention(values, "ms"),
        is_copy_disabled=bool(values["remote.log.copy.disable"]),
        copy_lag_bytes=copy_lag(values, "bytes"),
        copy_lag_ms=copy_lag(values, "ms"),
        delete_retention_ms=as_int(values["delete.retention.ms"]),
        min_compaction_lag_ms=as_int(values["min.compaction.lag.ms"]),
        max_compaction_lag_ms=as_int(values["max.compaction.lag.ms"]),
        min_cleanable_dirty_ratio=float(ratio),
        max_message_bytes=as_int(values["max.message.bytes"]),
        producer_id_expiration_ms=node.producer_id_expiration_ms,
        transaction_verification_enabled=node.transaction_partition_verification_enable,
    )
