"""Keeps the eligible leader replicas (ELR) correct when min.insync.replicas or the ELR feature changes.

A leader acknowledges no records while its ISR is smaller than min.insync.replicas. A replica that leaves such an ISR
therefore still has all acknowledged records, which is what makes it eligible. So the controller and the leader must
agree on that minimum. Apache Kafka empties all ELRs when it changes, which leaves a partition whose replicas are all
down without any replica to elect. Here an ELR stays as long as it is correct.

New clusters have this feature, and `barnabas cluster upgrade` enables it in older ones. With it, `min.insync.replicas`
is part of the cluster's metadata: a broker ignores the value in its own file, and warns if it differs.
"""

from __future__ import annotations

import logging
from typing import TypeVar

from broker.controller.event_queue import Steps
from broker.controller.leadership import concerned_partitions
from broker.controller.partition_change import PartitionChange
from broker.controller.view import MAX_RECORDS_PER_BATCH, ControllerResult, ControllerView
from broker.metadata.dynamic_config import MIN_INSYNC_REPLICAS
from broker.metadata.image_records import VersionedRecord
from broker.metadata.partitions import without
from protocol.features import ELIGIBLE_LEADER_REPLICAS_VERSION
from protocol.metadata.configs import ConfigRecord, FeatureLevelRecord
from protocol.metadata.topics import PartitionChangeRecord
from protocol.schema import Message

logger = logging.getLogger(__name__)

Response = TypeVar("Response")


def add_min_isr_changes(view: ControllerView, result: ControllerResult[Response]) -> Steps[ControllerResult[Response]]:
    """Adds to `result` the partition records that a change of min.insync.replicas or of the ELR feature requires.

    First, a partition's eligible leader replicas (ELR) are cleared if its ISR meets the old or the new minimum. With an
    ISR of that size, the leader may acknowledge records that the replicas in the ELR lack.

    Second, if the minimum rises, the partition epoch is bumped. This keeps the leader from changing the ISR until it
    has read the new minimum.

    The order of the records is safe even if they are split into several batches.
    """
    if not any(_affects_min_isr(record) for record, _ in result.records):
        return result
    after = view.after(result.records)
    version = after.image.features.metadata_version.partition_record_version
    emptied: list[VersionedRecord] = []
    new_epochs: list[VersionedRecord] = []
    for topic in view.image.topics.by_id.values():
        yield
        old, new = _guaranteed_min_isr(view, topic.name), _guaranteed_min_isr(after, topic.name)
        if old == new:
            continue
        for index, partition in topic.partitions.items():
            yield
            has_candidates = partition.elr or (partition.has_leader and partition.pending_election)
            if has_candidates and len(partition.isr) >= min(old, new):
                record = PartitionChangeRecord(partition_id=index, topic_id=topic.id, eligible_leader_replicas=[])
                emptied.append((record, version))
            if partition.has_leader and old < min(new, len(partition.replicas)):
                new_epochs.append((PartitionChangeRecord(partition_id=index, topic_id=topic.id), version))
    records = [*emptied, *result.records, *new_epochs]
    return ControllerResult(records, result.response, result.is_atomic and len(records) <= MAX_RECORDS_PER_BATCH)


def _guaranteed_min_isr(view: ControllerView, topic_name: str) -> int:
    """Returns the value of min.insync.replicas that the topic's leaders are guaranteed to enforce.

    Without the ELR feature this is 1, because each broker may have its own value in its properties file.
    """
    return view.min_insync_replicas(topic_name) if view.image.features.is_elr_enabled else 1


def _affects_min_isr(record: Message) -> bool:
    if isinstance(record, FeatureLevelRecord):
        return record.name == ELIGIBLE_LEADER_REPLICAS_VERSION
    return isinstance(record, ConfigRecord) and record.name == MIN_INSYNC_REPLICAS


def remove_stale_replicas(view: ControllerView) -> Steps[list[VersionedRecord]]:
    """Returns records that remove possibly incomplete replicas from the eligible leader replicas (ELR) of all
    partitions. Runs when this controller becomes active.

    Apache Kafka and earlier Barnabas releases can leave such a replica in the ELR. One reassignment removes the replica
    from the partition, but not from the ELR. A second reassignment adds it back, with an empty log.

    The metadata does not distinguish this from a new replica that really was in sync. So every replica that a
    reassignment is still adding is removed from the ELR, unless it was the partition's last leader.
    """
    records: list[VersionedRecord] = []
    for topic, index, partition in (yield from concerned_partitions(view.image, lambda each: bool(each.elr))):
        yield
        change = PartitionChange(view, topic, index, partition)
        change.ineligible_replicas = without(partition.adding_replicas, partition.last_known_elr)
        record = change.build()
        if record is not None:
            records.append(record)
    if records:
        logger.warning(
            "Correcting the eligible leader replicas of %d partition(s): some may lack acknowledged records.",
            len(records),
        )
    return records
