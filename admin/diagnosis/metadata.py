"""Reads the brokers and topics of a snapshot from the cluster's metadata.

The sampler needs only this part of a snapshot. It is separate from the collector, whose imports would slow the start
of `group list` and `top`.
"""

from __future__ import annotations

from operator import attrgetter

from admin.diagnosis.snapshot import Broker, Partition, Topic
from protocol.messages.metadata import MetadataResponse


def brokers_of(response: MetadataResponse) -> list[Broker]:
    return [
        Broker(id=each.node_id, host=each.host, port=each.port, rack=each.rack)
        for each in sorted(response.brokers, key=lambda each: each.node_id)
    ]


def topics_of(response: MetadataResponse) -> list[Topic]:
    return [
        Topic(
            name=topic.name or "",
            partitions=[
                Partition(
                    number=each.partition_index,
                    leader=each.leader_id if each.leader_id >= 0 else None,
                    replicas=each.replica_nodes,
                    isr=each.isr_nodes,
                )
                for each in sorted(topic.partitions, key=attrgetter("partition_index"))
            ],
        )
        for topic in sorted(response.topics, key=lambda each: each.name or "")
    ]
