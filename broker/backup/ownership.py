"""Decides whether this cluster owns a backup, and so may continue it.

Three kinds of other cluster may write to the same store, and each is recognized in its own way:

- An unrelated cluster has a different cluster id.
- A cluster that was restored from this backup has a different *generation*: the id of the restore that its data comes
  from.
- A copy of this cluster's data directories has the same cluster id and generation. But from the moment of copying on,
  the two clusters write different metadata records. So a broker commits a new metadata record before it writes a backup
  point. The point stores that record's offset, epoch and timestamp. The other cluster has a different record at that
  offset, or none.

A cluster thus proves its ownership by having the metadata record that the latest point refers to. But retention, a
repair or a new disk can remove the record from a broker's metadata log. The broker then accepts any of these proofs
instead:

- The broker has the record's offset, epoch and timestamp in a file. It saves them whenever it writes a point.
- Another broker of this cluster has the record.
- One of this cluster's running broker processes is listed in the point. Each point lists the incarnation ids of the
  brokers, and the brokers of a copy have different incarnation ids.

When the owner deletes the latest point's record from its metadata log, it also writes a new point at once. The new
point refers to a newer record.

A restored cluster can take over a backup by accident. A node that starts while its disk is not mounted restores itself
from the backup, and so takes the backup over. Later, the node starts with its real disk again. It takes the backup back
automatically if nothing is lost that way: the restored node must have stopped cleanly and received no records.
Otherwise the operator decides, by naming the restore in `barnabas.backup.take.over`. The points that the restored node
wrote are kept until they expire.
"""

from __future__ import annotations

import logging
from typing import Final

from msgspec.structs import replace

from broker.backup.brokers import Brokers
from broker.backup.context import BackupContext
from broker.backup.jobs import compare_with_restored
from broker.backup.messages import GetMetadataBatch, Reply
from broker.backup.status import BackupError, FencedError
from broker.metadata.image import MetadataImage
from config.restore_keys import GENERATION, TAKE_OVER
from protocol.extensions.histories import is_same_history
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
    """The backup belongs to an unrelated cluster."""


class UnprovenOwnerError(FencedError):
    """This cluster cannot prove that it owns the backup.

    Each backup point refers to one record of the metadata log. A cluster proves its ownership by having the record of
    the latest point. This error means that no reachable broker has that record. The error can be temporary, because a
    stopped broker may have the record.
    """

    def __init__(self, message: str, point: PointHeader) -> None:
        super().__init__(message)
        self.point = point


class TakenOverError(FencedError):
    def __init__(self, generation: str, advice: str) -> None:
        super().__init__(
            "another cluster was restored from it, and has taken it over. If that was a mistake, stop that cluster, "
            f"and run `barnabas config set cluster {TAKE_OVER}={generation}` on this one. Otherwise {advice}"
        )
        self.generation = generation


def generation_of(image: MetadataImage, cluster_id: str) -> str:
    return image.configs.of_cluster().get(GENERATION, cluster_id)


async def check_ownership(latest: PointHeader, context: BackupContext, brokers: Brokers) -> None:
    """Checks that this cluster may continue the backup, and raises FencedError if not. May raise StoreError.

    `latest` is the newest backup point in the store. After reading that point, and before this call, the caller must
    wait until this broker's cluster metadata is up to date.
    """
    try:
        await _check_writer(latest, context, brokers)
    except TakenOverError:
        if not await _may_take_over(latest, context, brokers):
            raise
        logger.warning("This cluster takes its backup back from the restore %s", latest.generation)


async def _check_writer(latest: PointHeader, context: BackupContext, brokers: Brokers) -> None:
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
    found = await _find_batch(latest.metadata_offset, context)
    if found is None and latest.metadata_offset <= image.offset:
        running = {broker.incarnation_id for broker in image.cluster.brokers.values() if not broker.fenced}
        if running.intersection(latest.incarnations):
            return
        found, absent = await _find_batch_on_brokers(latest.metadata_offset, context, brokers)
        if found is None:
            if absent:
                advice = f"start broker {absent[0]}, whose disk may show which. If it is gone for good, {advice}"
            raise UnprovenOwnerError(f"{copy}, or before the start of this one's metadata log: {advice}", latest)
    if found != (latest.metadata_epoch, latest.metadata_timestamp_ms):
        raise FencedError(f"{copy}, or this one has lost data: {advice}")


def record_of(point: PointHeader) -> tuple[int, int, int]:
    return point.metadata_offset, point.metadata_epoch, point.metadata_timestamp_ms


async def forget_contradicted_records(context: BackupContext) -> None:
    """Deletes outdated proofs that this cluster owns its backup. This runs at each start of the broker.

    Whenever this broker writes a backup point, it saves a proof: the offset, epoch and timestamp of the latest record
    in its metadata log. But the metadata log may later be replaced with an older copy. A proof is outdated if the
    metadata log ends before the proof's offset, or has a different record at that offset.
    """
    file = context.known_store
    reached = [each for each in file.store.metadata_records if each[0] <= context.image().offset]
    await file.remember_records([each for each in reached if await _find_batch(each[0], context) == each[1:]])


async def _find_batch(offset: int, context: BackupContext) -> tuple[int, int] | None:
    if not is_same_history(offset, context.image().offset):
        return await context.metadata_batch_at(offset)  # A stored record may be of the history that was given up.
    stored = (each[1:] for each in context.known_store.store.metadata_records if each[0] == offset)
    return await context.metadata_batch_at(offset) or next(stored, None)


async def _find_batch_on_brokers(
    offset: int, context: BackupContext, brokers: Brokers
) -> tuple[tuple[int, int] | None, list[int]]:
    """Asks the other brokers for the metadata batch at an offset. Returns a pair:

    - the batch's epoch and timestamp, or None if the batch was not found
    - the ids of the brokers that could not be asked
    """
    absent = []
    for broker_id in sorted(context.image().cluster.brokers.keys() - {context.config.node_id}):
        try:
            reply = await brokers.call(broker_id, GetMetadataBatch(offset, context.incarnation))
        except BackupError:
            absent.append(broker_id)
        else:
            if reply.metadata_batch is not None:
                return reply.metadata_batch, absent
    return None, absent


async def describe_metadata_batch(call: GetMetadataBatch, context: BackupContext) -> Reply:
    # A copy has the addresses of the original's brokers until its own have registered.
    if all(broker.incarnation_id != call.incarnation for broker in context.image().cluster.brokers.values()):
        return Reply(error="the caller is not registered in its cluster")
    return Reply(metadata_batch=await _find_batch(call.offset, context))


def generation_to_replace(context: BackupContext) -> str | None:
    return context.image().configs.of_cluster().get(TAKE_OVER, context.config.barnabas_backup_take_over)


async def _may_take_over(latest: PointHeader, context: BackupContext, brokers: Brokers) -> bool:
    """Whether this cluster may reclaim its backup from another cluster. Raises StoreError.

    The other cluster was restored from the backup, and has since written the backup point `latest`.
    """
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
        await _check_writer(restored, context, brokers)
    except FencedError:
        return False
    return True


def adopt(state: BackupState, generation: str) -> BackupState:
    """Adapts a backup `state` that another cluster wrote, so that this cluster can continue the backup. Returns the
    adapted copy.

    This is needed in two cases:

    - This cluster was restored from the backup.
    - Another cluster was restored from the backup and wrote to it. Now this cluster, the original, takes over again.

    `generation` is the id of the restore that created this cluster, or the cluster id if there was no restore.

    The next backup point must be a full point.

    In the result, every partition has the leader epoch -1. When the backup's epoch differs from a leader's own, the
    leader compares the backup with its log before uploading more. So the -1 forces that comparison for every partition.
    """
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
