"""Logs metadata changes for the operator: created and deleted topics, configuration, and settings without effect.

This is a metadata publisher. Each change gets a log line, but many simultaneous changes share one summary line. The
initial metadata that the node loads is not reported as a change. Values are shown only for keys that are known not to
be secret.
"""

from __future__ import annotations

import logging
from typing import Final

from broker.environment.logs import STATE_CHANGE_LOGGER
from broker.metadata.config_keys import is_secret
from broker.metadata.delta import MetadataDelta
from broker.metadata.image import CLUSTER_DEFAULT, ConfigResource, ConfigResourceType, ConfigsImage, MetadataImage
from broker.metadata.part_deltas import ConfigsDelta
from broker.metadata.publishers import LoaderManifest
from broker.metadata.topics_delta import TopicsDelta
from common.listing import some_of
from config.checks import is_off_default
from config.definition import Effect
from config.keys import GROUP_KEYS, TOPIC_KEYS

logger = logging.getLogger(__name__)
state_change_logger = logging.getLogger(STATE_CHANGE_LOGGER)

LINES_MAX: Final = 10
"""The maximum number of simultaneous metadata changes of one kind that are logged on separate lines.

A larger number of changes is summarized in one line.
"""
VALUE_MAX: Final = 200

_KINDS: Final = {
    ConfigResourceType.TOPIC: "topic",
    ConfigResourceType.BROKER: "broker",
    ConfigResourceType.GROUP: "group",
    ConfigResourceType.CLIENT_METRICS: "client metrics",
}


class MetadataChangeLogger:
    def __init__(self) -> None:
        self._is_first = True

    def on_metadata(self, delta: MetadataDelta, image: MetadataImage, manifest: LoaderManifest) -> None:
        if self._is_first:
            self._is_first = False
            _log_ignored_settings(image.configs)
            return
        if delta.topics_delta is not None:
            _log_topic_changes(delta.topics_delta)
            if state_change_logger.isEnabledFor(logging.DEBUG):
                _log_partition_states(delta.topics_delta)
        if delta.configs_delta is not None:
            _log_config_changes(delta.configs_delta, image)


def _log_topic_changes(delta: TopicsDelta) -> None:
    """Logs the topics that were created, were deleted, or got more partitions."""
    created = [changed for changed in delta.changed.values() if changed.id not in delta.image.by_id]
    deleted = [delta.image.by_id[topic_id].name for topic_id in delta.deleted_topic_ids]
    if len(created) <= LINES_MAX:
        for changed in created:
            logger.info("topic %s is created, with %d partition(s)", changed.name, len(changed.partition_changes))
    else:
        count = sum(len(changed.partition_changes) for changed in created)
        names = some_of([changed.name for changed in created])
        logger.info("%d topics are created, with %d partitions: %s", len(created), count, names)
    for changed in delta.changed.values() if len(delta.changed) <= LINES_MAX else ():
        known = delta.image.by_id.get(changed.id)
        if known is not None and changed.new_partitions:
            logger.info(
                "topic %s now has %d partitions", known.name, len(known.partitions) + len(changed.new_partitions)
            )
    if len(deleted) <= LINES_MAX:
        for name in deleted:
            logger.info("topic %s is deleted", name)
    else:
        logger.info("%d topics are deleted: %s", len(deleted), some_of(deleted))


def _log_partition_states(delta: TopicsDelta) -> None:
    for topic in delta.changed.values():
        for index, partition in topic.partition_changes.items():
            state_change_logger.debug(
                "%s-%d has leader %d in epoch %d, replicas %s, ISR %s, ELR %s",
                topic.name,
                index,
                partition.leader,
                partition.leader_epoch,
                *map(list, (partition.replicas, partition.isr, partition.elr)),
            )


def _log_ignored_settings(configs: ConfigsImage) -> None:
    """Warns about topic and group settings that are stored for compatibility with Apache Kafka, but have no effect."""
    holders: dict[str, list[str]] = {}
    for resource, config in configs.resources.items():
        keys = {ConfigResourceType.TOPIC: TOPIC_KEYS, ConfigResourceType.GROUP: GROUP_KEYS}.get(resource.type, {})
        for name, value in config.items():
            key = keys.get(name)
            if key is not None and key.effect is not Effect.EFFECT and is_off_default(key, value):
                holders.setdefault(name, []).append(_title(resource))
    for name, titles in sorted(holders.items()):
        logger.warning("%s is set, but without effect, for %s", name, some_of(titles))


def _log_config_changes(delta: ConfigsDelta, image: MetadataImage) -> None:
    titles: list[str] = []
    lines: list[str] = []
    for resource, changed in delta.changes.items():
        if not changed.changes:
            continue
        if resource.type == ConfigResourceType.TOPIC and resource.name not in image.topics.by_name:
            continue  # its configuration went with it
        title = _title(resource)
        titles.append(title)
        if len(titles) <= LINES_MAX:
            lines.append(f"configuration of {title} changed: {_describe_changes(resource, changed.changes)}")
    if len(titles) <= LINES_MAX:
        for line in lines:
            logger.info("%s", line)
    else:
        logger.info("configurations of %d resources changed: %s", len(titles), some_of(titles))


def _title(resource: ConfigResource) -> str:
    if resource == CLUSTER_DEFAULT:
        return "all brokers"
    return f"{_KINDS.get(resource.type, 'resource')} {resource.name}"


def _describe_changes(resource: ConfigResource, changes: dict[str, str | None]) -> str:
    return ", ".join(_entry(resource, name, value) for name, value in sorted(changes.items()))


def _entry(resource: ConfigResource, name: str, value: str | None) -> str:
    if value is None:
        return f"{name} removed"
    return f"{name} (hidden)" if is_secret(resource.type, name) else f"{name}={value[:VALUE_MAX]}"
