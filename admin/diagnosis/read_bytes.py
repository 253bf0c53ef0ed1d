"""Collects how much space `topic trim --read` would free on the brokers that are short of it."""

from __future__ import annotations

from contextlib import suppress

from admin.diagnosis.findings.disk_space import is_short_of_space, list_large_topics
from admin.diagnosis.snapshot import Snapshot
from client.client import Client
from client.errors import ClientError
from protocol.ids import TopicPartition


def collect_read_bytes(client: Client, snapshot: Snapshot) -> None:
    """Sets `read_bytes` of their large topics. The snapshot must already have `retention_ms`."""
    topics = {
        topic.name: topic
        for broker in filter(is_short_of_space, snapshot.brokers)
        for _, topic in list_large_topics(snapshot, broker)
        if topic.retention_ms is not None
    }
    if not topics:
        return
    from admin.effects.freed_space import estimate_freed_space
    from admin.effects.read_records import find_read_records

    partitions = [TopicPartition(name, each.number) for name, topic in topics.items() for each in topic.partitions]
    with suppress(ClientError):  # The command would refuse too, so it is not offered.
        found = find_read_records(client, partitions)
        for each in estimate_freed_space(client, found.trim, found.new_starts) or ():
            sizes = topics[each.partition.topic].read_bytes
            sizes[each.broker] = sizes.get(each.broker, 0) + each.bytes_min
