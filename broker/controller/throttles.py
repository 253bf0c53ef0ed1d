"""Removes a reassignment's replication throttle when the reassignment ends, even if no tool waits for it.

Only marked replica lists are removed, so a user's own stay. Apache Kafka leaves all of this to its tool. Pure.
"""

from __future__ import annotations

from collections.abc import Iterable

from broker.metadata.image import MetadataImage, ResourceType
from broker.metadata.image_records import VersionedRecord
from protocol.metadata.configs import ConfigRecord
from protocol.metadata.topics import PartitionChangeRecord, RemoveTopicRecord
from protocol.throttled_replicas import RATES, REPLICAS, ThrottledReplicas


def ended_throttles(
    before: MetadataImage, after: MetadataImage, records: Iterable[VersionedRecord]
) -> list[VersionedRecord]:
    """Returns records that remove the throttles of the reassignments that `records` ended between the two images."""
    touched = {
        record.topic_id
        for record, _ in records
        if isinstance(record, RemoveTopicRecord)
        or (isinstance(record, PartitionChangeRecord) and [] in (record.adding_replicas, record.removing_replicas))
    }
    ended: list[str] = []
    brokers: set[int] = set()
    for topic in filter(None, map(before.topics.by_id.get, touched)):
        there = after.topics.by_id.get(topic.id)
        lists = ThrottledReplicas.of(before.configs.of_topic(topic.name))
        if lists.is_marked and not (there and any(each.is_reassigning for each in there.partitions.values())):
            brokers |= lists.brokers
            ended += [] if there is None else [topic.name]  # The settings of a deleted topic go with it.
    if not brokers:
        return []
    for resource, settings in after.configs.resources.items():
        if resource.type == ResourceType.TOPIC and resource.name not in ended:
            others = ThrottledReplicas.of(settings)
            brokers -= others.brokers if others.is_marked else set()
    changes = [(ResourceType.TOPIC, name, key) for name in ended for key in REPLICAS]
    changes += [
        (ResourceType.BROKER, str(broker), key)
        for broker in sorted(brokers)
        for key in RATES
        if key in after.configs.of_broker(broker)
    ]
    return [
        (ConfigRecord(resource_type=kind, resource_name=name, name=key, value=None), 0) for kind, name, key in changes
    ]
