"""Lets a cluster continue a backup that a restore has taken from it.

A node that starts while its disk is not mounted restores itself. The real disk takes the backup back by itself if that
loses nothing: the restored node has stopped cleanly, and has received no record. Otherwise the operator decides, by
naming the restore in `barnabas.backup.take.over`. The points of the restore stay for the rest of their window.
"""

from __future__ import annotations

from msgspec.structs import replace

from broker.backup.context import BackupContext
from broker.backup.jobs import CompareWithRestored
from broker.backup.ownership import check_ownership
from broker.backup.status import FencedError
from broker.metadata.image import MetadataImage
from config.restore_keys import TAKE_OVER
from protocol.internal_topics import INTERNAL_TOPICS
from storage.backup.points import PointHeader
from storage.backup.state import BackupState


def generation_to_replace(context: BackupContext) -> str | None:
    return context.image().configs.of_cluster().get(TAKE_OVER, context.config.barnabas_backup_take_over)


async def may_take_over(latest: PointHeader, context: BackupContext, image: MetadataImage) -> bool:
    """`latest` is of another generation of this cluster. Raises StoreError."""
    if latest.generation == generation_to_replace(context):
        return True
    found = await context.store.run(CompareWithRestored(latest)) if latest.is_clean_stop else None
    if found is None:
        return False
    restored, changed_topic_ids = found
    topics = [image.topics.by_id.get(each) for each in changed_topic_ids]
    if any(topic is None or topic.name not in INTERNAL_TOPICS for topic in topics):
        return False
    try:
        await check_ownership(restored, context.cluster_id, context.incarnation, image, context.metadata_batch_at)
    except FencedError:
        return False
    return True


def adopt(state: BackupState, generation: str) -> BackupState:
    """Returns another generation's state as the basis of this one's first point, which must be a full one. The epoch of
    -1 makes each leader compare the ranges with its log."""
    header = replace(
        state.header,
        generation=generation,
        generation_start=state.header.number + 1,
        last_divergence=state.header.number + 1,
        metadata_digest=b"",
        metadata_timestamp_ms=-1,
    )
    partitions = {
        key: replace(each, leader_epoch=-1, tiered_end_offset=0, is_final=False)
        for key, each in state.partitions.items()
    }
    return replace(state, header=header, partitions=partitions)
