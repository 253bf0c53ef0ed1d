"""Writes a final backup point after the broker has stopped serving, so that a clean shutdown loses no records.

When a whole cluster stops, it loses its quorum and its backup coordinator along the way. So each stopping broker writes
a point without the coordinator:

- If no other broker has taken over a partition, this broker uploads the log up to its end, and marks the partition as
  *final*.
- If another broker is the new leader, this broker still uploads the committed records. It cannot rely on the new
  leader, which may stop before it learns that it was elected.

Such a point is not a consistent snapshot across brokers. So every partition that is not final is marked as *stale*: its
backup may lack the latest records. When the last broker stops, all partitions are normally final. Nothing is missing
then, and the point is marked as a clean stop. A single-node cluster needs only one point for a clean stop.

After a clean stop, the operator may discard the disks and rely on the backup alone. But the backup coordinator, which
normally checks the backup, has stopped too. So the last broker to write a point also checks that point, and repairs the
backup as far as its own logs allow.
"""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from typing import Final

from msgspec.structs import replace

from broker.backup.checker import Checker
from broker.backup.choices import describe_pending, list_backed_up
from broker.backup.context import BackupContext
from broker.backup.coordinator import describe_gaps
from broker.backup.draft import is_final
from broker.backup.log_snapshot import LogSnapshot
from broker.backup.maintenance import Maintenance
from broker.backup.status import BackupError, CheckResult, Evidence, RetryError, State, Verdict, judge, verdict_of
from broker.backup.uploader import Uploader
from broker.backup.writer import PointWriter
from broker.environment.time_slicing import compute_in_slices, in_slices
from broker.metadata.image import MetadataImage
from protocol.constants import NO_EPOCH
from storage.backup.points import PartitionBackup, PartitionKey
from storage.remote.errors import DamagedCopyError, StoreAccessError, StoreError

RETRY_S: Final = 0.1
REPAIRS_MAX: Final = 2
"""The maximum number of times that a stopping broker repairs the backup and checks it again.

Two rounds may be needed. If a backup point is damaged, a check may not notice that data objects are missing too. The
first round then repairs the point, and the second round repairs the data objects.
"""


async def finish_backup(context: BackupContext, writer: PointWriter, uploader: Uploader, known: CheckResult) -> Verdict:
    """Writes this broker's last backup point at shutdown, checks it, and repairs it if necessary.

    Returns the backup's health as (state, explanation). The state is, for example, OK or DAMAGED.
    """
    maintenance = Maintenance(writer.erasure)
    checker = Checker(context, writer, maintenance, known)
    failure: Verdict | None = None
    repairs_count = 0
    try:
        async with asyncio.timeout(context.config.barnabas_backup_stop_timeout_ms / 1000):
            while repairs_count <= REPAIRS_MAX:
                try:
                    await _write_final_point(context, writer, uploader, maintenance if checker.result.damage else None)
                except (BackupError, StoreError) as error:
                    failure = verdict_of(error)
                    if failure[0] is not State.FAILING or isinstance(error, StoreAccessError | DamagedCopyError):
                        break  # Another attempt cannot succeed.
                    # Random, because brokers that stop together compete for the same point number.
                    await asyncio.sleep(RETRY_S * (1 + context.environment.random.random()))
                    continue
                failure = None
                if writer.latest is None or not writer.latest.header.is_clean_stop:
                    break
                await checker.check_final_point(writer.latest.header)
                if not checker.result.damage:
                    break
                repairs_count += 1
    except StoreError as error:
        checker.result = replace(checker.result, failure=str(error))
    except TimeoutError:
        failure = failure or (State.FAILING, "barnabas.backup.stop.timeout.ms has passed")
    gaps = await compute_in_slices(describe_gaps(writer.draft.partitions, context.image()), context.environment.clock)
    choices = context.choices()
    rejected = describe_pending(choices, list_backed_up(choices, writer.latest), context.image().topics)
    return judge(Evidence(checker.result, failure, gaps, rejected=rejected))


async def _write_final_point(
    context: BackupContext, writer: PointWriter, uploader: Uploader, repair: Maintenance | None
) -> None:
    """Makes one attempt to write this broker's final backup point. Raises BackupError or StoreError."""
    # The quorum may be gone already, so this broker's image has to do.
    await writer.sync(refresh_metadata=False)
    await writer.prepare_store()
    image, clock, draft = context.image(), context.environment.clock, writer.draft
    known = {} if writer.latest is None else writer.latest.partitions
    final, others = _snapshots(context, image, known, is_repair=repair is not None)
    snapshots = final | others
    positions = {key: each.position() for key, each in snapshots.items()}
    draft.apply_choices(context.choices(), positions)
    spans = {} if repair is None else await compute_in_slices(repair.plan(draft, positions, 0), clock)
    await in_slices(draft.plan(positions, spans), clock)
    uploaded = await uploader.upload(writer.backup_id, writer.next_number, snapshots, draft.tasks())
    await in_slices(draft.apply(uploaded), clock)
    uploaded.raise_error()
    diverged = {each.key for each in uploaded.tasks if each.diverges_at >= 0} & others.keys()
    for key in diverged:
        # Only a leader may drop records from the backup. Those of a new partition may be only in the draft so far.
        if key in known:
            draft.partitions[key] = known[key]
        else:
            del draft.partitions[key]
    if draft.unfinished.keys() - diverged:
        raise RetryError(uploaded.problem or f"{len(draft.unfinished)} partitions are still being uploaded")
    for key in others.keys() - diverged:
        # This follower may be of a rejected side, and has added records without a new leader epoch.
        if context.replicas.has_difference(others[key].replica.topic_partition, key[0]):
            draft.partitions[key] = replace(draft.partitions[key], chosen_epoch=-1)
    partitions = dict(known)
    partitions.update((key, replace(draft.partitions[key], is_final=True)) for key in final)
    partitions.update((key, draft.partitions[key]) for key in others if key not in diverged)
    stale = [
        (topic.id, index)
        for topic, index, registration in image.topics.partitions()
        if not is_final(partitions.get((topic.id, index)), registration)
    ]
    # A partition that the image lacks is deleted only if the image is at least as new as the latest point's. Otherwise
    # it may have been created since, so it stays, and counts as stale.
    has_newest_metadata = writer.latest is None or image.offset >= writer.latest.header.metadata_offset
    if has_newest_metadata:
        partitions = {key: each for key, each in partitions.items() if image.topics.partition(*key) is not None}
    elif writer.latest is not None and not await writer.has_metadata(image):
        stale += [key for key in (*writer.latest.header.stale, *known) if image.topics.partition(*key) is None]
    # A cluster without topics is stopped only when its last broker is.
    is_clean_stop = not stale and (bool(partitions) or not _has_other_brokers(context, image))
    if partitions != known or is_clean_stop:
        await writer.note_deletions(partitions)
        time_ms = context.point_clock.wall_ms()
        await writer.write(partitions, image, time_ms, list(dict.fromkeys(stale)), is_clean_stop=is_clean_stop)


def _has_other_brokers(context: BackupContext, image: MetadataImage) -> bool:
    return any(broker.is_active and broker.id != context.config.node_id for broker in image.cluster.brokers.values())


def _snapshots(
    context: BackupContext, image: MetadataImage, known: Mapping[PartitionKey, PartitionBackup], *, is_repair: bool
) -> tuple[dict[PartitionKey, LogSnapshot], dict[PartitionKey, LogSnapshot]]:
    """Takes the log snapshots for the backup point that is written at shutdown. Returns (final, others).

    - `final` has the partitions that no other broker has taken over. Their snapshots reach the log end offset.
    - `others` has each remaining partition whose backup lacks committed records that this broker holds. These snapshots
      reach the high watermark.
    """
    final, others, node_id = {}, {}, context.config.node_id
    for replica in context.replicas:
        key, log = (replica.topic_id, replica.topic_partition.partition), replica.log
        registration, backup = image.topics.partition(*key), known.get(key)
        # The partition is deleted, or a later leader than this broker knows of has backed it up.
        if registration is None or (backup is not None and backup.leader_epoch > registration.leader_epoch):
            continue
        end_offset = 0 if backup is None else backup.end_offset
        # Without a leader, a replica that could be elected has all committed records.
        is_eligible = registration.leader < 0 and node_id in (*registration.isr, *registration.elr)
        if is_final(backup, registration) and log.log_end_offset <= end_offset and not is_repair:
            continue
        if registration.leader == node_id or is_eligible:
            final[key] = LogSnapshot.of(replica, registration.leader_epoch, log.log_end_offset)
        elif node_id in registration.replicas and log.high_watermark > end_offset:
            # No leader has this epoch, so the next one compares the backup with its log.
            others[key] = LogSnapshot.of(replica, NO_EPOCH, log.high_watermark)
    return final, others
