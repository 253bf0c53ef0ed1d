"""Keeps the eligible leader replicas (ELR) correct when min.insync.replicas or the ELR feature changes.

A leader acknowledges no records while its ISR is smaller than min.insync.replicas. Suppose that a replica leaves the
ISR, and the ISR is now smaller than this minimum. The replica then misses no acknowledged record, so it is still
eligible to lead.

This reasoning holds only if the controller and the leader use the same minimum. So with the ELR feature, the minimum is
part of the cluster's metadata. A broker ignores the value in its own properties file, and warns if that value differs.

When the minimum changes, Apache Kafka empties all ELRs. A partition whose replicas are all down then has no replica
left to elect. Barnabas keeps a partition's ELR as long as its replicas are known to have all acknowledged records.

New clusters have the ELR feature, and `barnabas cluster upgrade` enables it in older ones.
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
    """Adds the partition records that are needed when min.insync.replicas or the ELR feature changes. They are added to
    the records in `result`.

    For each partition whose minimum changes:

    - The eligible leader replicas (ELR) are cleared if the ISR meets the old or the new minimum. With an ISR of that
      size, the leader may acknowledge records that the replicas in the ELR lack.
    - The partition epoch is bumped if the minimum rises. The leader then cannot change the ISR until it has read the
      new minimum.

    The new list of records first clears the ELRs, then has the records of `result`, and finally bumps the epochs. This
    order is safe even if the list is split into several batches.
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

    But a replica that is being added may also have caught up, and so belong in the ELR. The metadata does not show
    which case applies. To be safe, this function removes from the ELR every replica that a reassignment is still
    adding. Only the partition's last leader is exempt.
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
