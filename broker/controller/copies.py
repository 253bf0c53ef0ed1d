"""Guards the marker of an unfinished copy (`config/migration.py`) against other clients, and against late runs.

A run of `barnabas migrate topics` can last for hours, while another run finishes some of its topics. So each of its
changes states what it assumes about the topic, and the controller checks that in the step that makes the change.
"""

from __future__ import annotations

import msgspec

from broker.metadata.image import ConfigResource, ConfigResourceType, MetadataImage
from broker.metadata.image_records import VersionedRecord
from config.migration import SOURCE_KEY
from protocol.errors import ApiError, ErrorCode
from protocol.extensions.migration_call import CONDITION_FAILED, TopicCondition
from protocol.metadata.configs import ConfigRecord


def without_migration(records: list[VersionedRecord]) -> list[VersionedRecord]:
    """Returns the records, or raises ApiError if they would begin or finish the copy of a topic."""
    if any(isinstance(record, ConfigRecord) and record.name == SOURCE_KEY for record, _ in records):
        raise ApiError(ErrorCode.INVALID_CONFIG, f"Only `barnabas migrate topics` sets and removes {SOURCE_KEY}.")
    return records


def require_copy(image: MetadataImage, name: str) -> None:
    if SOURCE_KEY not in image.configs.of_topic(name):
        raise ApiError(CONDITION_FAILED, f"The topic '{name}' is not an unfinished copy.")


def check_condition(image: MetadataImage, resource: ConfigResource, encoded: str) -> None:
    try:
        condition = msgspec.json.decode(encoded, type=TopicCondition)
    except (msgspec.DecodeError, RecursionError) as error:
        raise ApiError(ErrorCode.INVALID_REQUEST, f"The condition is malformed: {error}") from None
    topic = image.topics.by_name.get(resource.name) if resource.type == ConfigResourceType.TOPIC else None
    if topic is None or topic.id != condition.topic_id:
        raise ApiError(CONDITION_FAILED, f"The topic '{resource.name}' was deleted.")
    if SOURCE_KEY not in condition.settings:
        require_copy(image, topic.name)
    current = image.configs.of(resource)
    if changed := [key for key, value in condition.settings.items() if current.get(key) != value]:
        raise ApiError(CONDITION_FAILED, f"The setting {changed[0]} of the topic '{topic.name}' has changed.")
