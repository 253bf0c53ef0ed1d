"""Keeps the eligible leader replicas (ELR) correct when min.insync.replicas or the ELR feature changes.

A leader acknowledges no records while its ISR is smaller than min.insync.replicas. Suppose that a replica leaves the
ISR, and the ISR is now smaller than this minimum. The replica then misses no acknowledged record, so it is still
eligible to lead.

This reasoning holds only if the controller and the leader use the same minimum. So with the ELR feature, the minimum is
part of the cluster's metadata. A broker ignores the value in its own properties file, and warns if that value differs.

When the minimum changes, Apache Kafka empties all ELRs. A partition whose replicas are all down then has no replica
left to elect. Barnabas keeps a partition's ELR as long as the replicas in the ELR are known to have all acknowledged
records.

New clusters have the ELR feature, and `barnabas cluster upgrade` enables it in older ones.
"""

from __future__ import annotations

import logging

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


def add_min_isr_changes[Response](
    view: ControllerView, result: ControllerResult[Response]
) -> Steps[ControllerResult[Response]]:
    """Returns `result` with extra partition records, if `result` changes min.insync.replicas or the ELR feature.

    The returned records have three parts, in this order:

    1. Records that clear a partition's eligible leader replicas (ELR). A partition gets one if its min.insync.replicas
       changes, and its ISR is at least as large as the old or the new minimum. Its leader may then acknowledge writes
       that the replicas in the ELR lack.
    2. The original records of `result`.
    3. Records that bump a partition's epoch. A partition gets one if it has a leader, and will need more in-sync
       replicas than before. The leader then cannot change the ISR until it has read the new minimum.

    This order is safe even if the records are split into several batches.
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

    Apache Kafka and earlier Barnabas releases can leave an incomplete replica in the ELR. First a reassignment removes
    the replica from the partition, but not from the ELR. Then a second reassignment adds the replica back. The replica
    now has an empty log, and is still listed as eligible.

    In the metadata, such a replica looks the same as a new replica that has caught up and is rightly in the ELR. To be
    safe, this function removes both: any replica that a reassignment is still adding loses its place in the ELR. The
    only exception is the replica that was the partition's last leader.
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
