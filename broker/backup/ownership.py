"""Decides whether this cluster may continue a backup.

The cluster id and the generation tell other clusters apart, and a cluster from the one that was restored from it. A
copy of the data directories has both, so the latest point also names the last metadata record that its writer had. Each
point follows a new record, and a copy that is older than the point has another record at that offset, or none.

If retention has deleted that record, only a broker process that has been running since the point proves ownership. The
owner therefore writes a new point as soon as it deletes the record.

A node that starts while its disk is not mounted restores itself. The real disk takes the backup back by itself if that
loses nothing: the restored node has stopped cleanly, and has received no record. Otherwise the operator decides, by
naming the restore in `barnabas.backup.take.over`. The points of the restore stay for the rest of their window.
"""

from __future__ import annotations

import logging
from typing import Final

from msgspec.structs import replace

from broker.backup.context import BackupContext
from broker.backup.jobs import compare_with_restored
from broker.backup.status import FencedError
from broker.metadata.image import MetadataImage
from config.restore_keys import GENERATION, TAKE_OVER
from protocol.internal_topics import INTERNAL_TOPICS, REMOTE_LOG_METADATA_TOPIC
from storage.backup.points import PointHeader
from storage.backup.state import BackupState

_ADVICE: Final = "give this cluster another barnabas.backup.url, or restore it from this one"
_TIERED_ADVICE: Final = (
    "stop this cluster, or restore it from this backup. Do not give it another barnabas.backup.url while the other "
    "cluster is in use: they share their tiered segments, and that cluster deletes them by its own retention"
)

logger = logging.getLogger(__name__)


class OtherClusterError(FencedError):
    """The backup is that of an unrelated cluster."""


class TakenOverError(FencedError):
    def __init__(self, generation: str, advice: str) -> None:
        super().__init__(
            "another cluster was restored from it, and has taken it over. If that was a mistake, stop that cluster, "
            f"and run `barnabas config set cluster {TAKE_OVER}={generation}` on this one. Otherwise {advice}"
        )
        self.generation = generation


def generation_of(image: MetadataImage, cluster_id: str) -> str:
    return image.configs.of_cluster().get(GENERATION, cluster_id)


async def check_ownership(latest: PointHeader, context: BackupContext) -> None:
    """Raises FencedError or StoreError. The broker's metadata must be newer than the point."""
    try:
        await _check_writer(latest, context)
    except TakenOverError:
        if not await _may_take_over(latest, context):
            raise
        logger.warning("This cluster takes its backup back from the restore %s", latest.generation)


async def _check_writer(latest: PointHeader, context: BackupContext) -> None:
    cluster_id, image = context.cluster_id, context.image()
    if latest.cluster_id != cluster_id:
        raise OtherClusterError(f"it is the backup of cluster {latest.cluster_id}, and this is {cluster_id}: {_ADVICE}")
    advice = _TIERED_ADVICE if REMOTE_LOG_METADATA_TOPIC in image.topics.by_name else _ADVICE
    if latest.generation != generation_of(image, cluster_id):
        raise TakenOverError(latest.generation, advice)
    # A copy of the directories runs in another process, so it has another incarnation.
    if context.incarnation in latest.incarnations or latest.metadata_timestamp_ms < 0:
        return
    copy = f"point {latest.number} was written by another copy of this cluster"
    if latest.metadata_offset > image.offset:
        raise FencedError(f"{copy}, or this one has lost data: {advice}")
    found = await context.metadata_batch_at(latest.metadata_offset)
    if found is None:
        running = {broker.incarnation_id for broker in image.cluster.brokers.values() if not broker.fenced}
        if running.isdisjoint(latest.incarnations):
            raise FencedError(f"{copy}, or before the start of this one's metadata log: {advice}")
    elif found != (latest.metadata_epoch, latest.metadata_timestamp_ms):
        raise FencedError(f"{copy}, or this one has lost data: {advice}")


def generation_to_replace(context: BackupContext) -> str | None:
    return context.image().configs.of_cluster().get(TAKE_OVER, context.config.barnabas_backup_take_over)


async def _may_take_over(latest: PointHeader, context: BackupContext) -> bool:
    """`latest` is of another generation of this cluster. Raises StoreError."""
    if latest.generation == generation_to_replace(context):
        return True
    found = await context.store.call(compare_with_restored, latest) if latest.is_clean_stop else None
    if found is None:
        return False
    restored, changed_topic_ids = found
    topics = [context.image().topics.by_id.get(each) for each in changed_topic_ids]
    if any(topic is None or topic.name not in INTERNAL_TOPICS for topic in topics):
        return False
    try:
        await _check_writer(restored, context)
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
