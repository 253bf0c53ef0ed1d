"""Appends points to the backup, and expires old ones.

A point is created only if its number is free. A writer that finds the number taken reads the backup again, and
continues only if it is still this cluster's (ownership.py).
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from typing import Final

from msgspec.structs import replace

from broker.backup.context import BackupContext
from broker.backup.draft import Draft
from broker.backup.erasure import Erasure
from broker.backup.jobs import AppendPoint, DeleteExpired, FindOldest, PrepareStore, ReadLatest, ReadState
from broker.backup.metadata import MetadataDigest, encode_image
from broker.backup.ownership import TakenOverError, check_ownership, generation_of
from broker.backup.status import BackupError, RetryError, UnsupportedError
from broker.backup.take_over import adopt, may_take_over
from broker.environment.retention_clock import TRUSTED_AFTER_S
from broker.environment.time_slicing import in_slices
from broker.metadata.image import MetadataImage
from protocol.extensions.safeguards import Reason
from protocol.ids import ZERO_UUID
from storage.backup.encoding import decode_point, encode_point
from storage.backup.points import (
    FIRST_NUMBER,
    METADATA,
    PartitionBackup,
    PartitionKey,
    PointHeader,
    object_key,
    point_key,
)
from storage.backup.state import BackupState, full_point, incremental_point, replay
from storage.backup.times import SKEW_MS, time_of, with_next_time
from storage.remote.errors import CorruptObjectError, ObjectExistsError, StoreError
from storage.remote.jobs import PutObject

POINTS_PER_FULL: Final = 120
"""A restore reads at most this many points. Consolidation runs as often."""
EXPIRIES_PER_WINDOW: Final = 4

logger = logging.getLogger(__name__)


class PointWriter:
    def __init__(self, context: BackupContext) -> None:
        self._context = context
        self._store = context.store
        self._clock = context.environment.clock
        self._executor = context.environment.executor.lane("backup")
        self.latest: BackupState | None = None
        self.draft = Draft(None)
        self.erasure = Erasure()
        self.needs_full = False
        self.backup_id = ZERO_UUID
        self.oldest_ms = -1
        self.is_owner = False
        """Whether a `sync` has found the backup to be this cluster's. A later fence does not reset it."""
        self._in_sync_s: float | None = None
        """When `latest` was last known to be the store's latest point; None if that is in doubt."""
        self._digest = MetadataDigest(self._executor)
        self._replaced: PointHeader | None = None
        """The last point of the generation that this cluster takes the backup from."""
        self._next_oldest: PointHeader | None = None
        """The point that the next one will name as the oldest. Earlier ones are deleted only after that."""
        self._deletion: asyncio.Task[None] | None = None
        self._deletion_problem: str | None = None
        self.on_lost_point: Callable[[], None] = lambda: None
        self._lost_metadata_key: str | None = None
        self._lost_generation_start = 0
        self._first_present = FIRST_NUMBER
        self._jumps: int | None = None
        """Those of the clock when `latest` was written; None if another writer made it."""
        self._found: tuple[int, float] | None = None
        """The time of the first point that this writer read, and when it did."""

    @property
    def next_number(self) -> int:
        return FIRST_NUMBER if self.latest is None else self.latest.header.number + 1

    @property
    def _is_taking_over(self) -> bool:
        return self.latest is not None and self.latest.header.generation_start == self.next_number

    @property
    def is_full_due(self) -> bool:
        if self.latest is None or self.needs_full or self._is_taking_over:
            return True
        return self.next_number - self.latest.header.base >= POINTS_PER_FULL

    @property
    def expiry_period_s(self) -> float:
        return self._context.window_s / EXPIRIES_PER_WINDOW

    @property
    def is_in_sync(self) -> bool:
        """After a long silence, another writer's point with the next number may have expired already."""
        return self._in_sync_s is not None and self._clock.monotonic() - self._in_sync_s < self.expiry_period_s

    @property
    def is_proof_deleted(self) -> bool:
        """Whether the metadata record by which the next writer would recognize the latest point is gone."""
        return self.latest is not None and self.latest.header.metadata_offset < self._context.metadata_start_offset()

    def doubt(self) -> None:
        """Notes that another broker may have written a point."""
        self._in_sync_s = None

    def replace_metadata(self, key: str) -> None:
        """Makes the next point name another metadata object than this one."""
        self._lost_metadata_key = key

    def replace_generation_start(self, number: int) -> None:
        """Makes the next point the first of its generation instead of this one, which every restore reads."""
        self._lost_generation_start, self.needs_full = number, True

    def give_up_lost_points(self, oldest: PointHeader) -> None:
        """Makes the next point name this one as the oldest. Unlike expiry, it deletes nothing."""
        if self.latest is not None and self.latest.header.oldest < oldest.number <= self.latest.header.base:
            logger.error("The backup points before %d have disappeared from %s", oldest.number, self._store.location)
            self._first_present, self.needs_full = oldest.number, True

    async def sync(self, *, refresh_metadata: bool = True) -> None:
        """Makes `latest` the store's latest point. Raises BackupError or StoreError."""
        context, begun_s = self._context, self._clock.monotonic()
        self._in_sync_s = None
        known = None if self.latest is None else self._replaced if self._is_taking_over else self.latest.header
        header = await self._store.run(ReadLatest(0 if known is None else known.number - 1, known))
        if header is None and known is not None:
            logger.error("Backup point %d has disappeared from %s", known.number, self._store.location)
            self.on_lost_point()
            header = await self._store.run(ReadLatest(0))
        if header != known or not self.is_owner:
            if header is not None:
                if refresh_metadata and not await context.refresh_metadata():
                    raise BackupError("the metadata quorum does not respond")
                await self._check_ownership(header)
            if header is None or not self.is_owner:
                await self._prepare_store()
            await self._load(header)
            self.is_owner = True
        self._in_sync_s = begun_s  # Another point may have appeared during the reads.

    async def has_newer_point(self) -> bool:
        """Whether another writer has added a point, so that a `sync` is due. Raises StoreError."""
        if await self._store.run(ReadLatest(self.next_number - 1)) is None:
            return False
        self.doubt()
        return True

    async def _check_ownership(self, header: PointHeader) -> None:
        context, image = self._context, self._context.image()
        try:
            await check_ownership(header, context.cluster_id, context.incarnation, image, context.metadata_batch_at)
        except TakenOverError:
            if not await may_take_over(header, context, image):
                raise
            logger.warning("This cluster takes its backup back from the restore %s", header.generation)

    async def renew_backup_id(self) -> None:
        """Brokers upload nothing while the id in the store is missing, damaged, or another than this writer's."""
        with suppress(StoreError):
            await self._prepare_store()

    async def _prepare_store(self) -> None:
        self.backup_id, is_conditional = await self._store.run(PrepareStore(self._context.environment.random.uuid()))
        if not is_conditional and self._context.config.barnabas_backup_require_conditional_writes:
            raise UnsupportedError(
                "the store ignores conditional writes (If-None-Match), so two writers could damage the backup; "
                "use another store, or accept that with barnabas.backup.require.conditional.writes=false"
            )

    async def _load(self, header: PointHeader | None) -> None:
        state, oldest_ms = None, -1
        if header is not None:
            data, oldest_ms, problem = await self._store.run(ReadState(header))
            if problem:
                logger.error("The backup continues from an earlier point: %s", problem)
                self.on_lost_point()
                self.needs_full = True
            state = await self._executor.run(lambda: replay([decode_point(point_key(header.number), data)]))
            state = replace(state, header=header)
            self.erasure.note(header.number if header.deleted_through < 0 else header.deleted_through)
            self.erasure.erased_ms = header.erased_ms
            self._found = self._found or (header.time_ms, self._clock.monotonic())
            if header.generation != (own := generation_of(self._context.image(), self._context.cluster_id)):
                state, self._replaced = adopt(state, own), header
        self._jumps, self._first_present = None, FIRST_NUMBER
        self.latest, self.oldest_ms, self.draft, self._next_oldest = state, oldest_ms, Draft(state), None

    async def has_metadata(self, image: MetadataImage) -> bool:
        """Whether the latest point's metadata object is as good as one of this image."""
        if self.latest is None or self.latest.header.metadata_key == self._lost_metadata_key:
            return False
        return self.latest.header.metadata_digest == await self._digest.of(image)

    async def note_deletions(self, partitions: Mapping[PartitionKey, PartitionBackup]) -> None:
        """Must be called at each cut, whether or not a point follows."""
        known = {} if self.latest is None else self.latest.partitions
        steps = self.erasure.note_deletions(known, partitions, self.draft.positions, self.next_number)
        await in_slices(steps, self._clock)

    async def write(
        self,
        partitions: Mapping[PartitionKey, PartitionBackup],
        image: MetadataImage,
        time_ms: int,
        stale: Sequence[PartitionKey],
        *,
        is_clean_stop: bool = False,
    ) -> None:
        """Appends a point, whose ranges are those of `latest` or `draft`. Raises RetryError if the number is taken."""
        assert self.is_owner, "a point is written only after the check of the ownership"
        assert not (is_clean_stop and stale), "a clean stop lacks nothing"
        before, begun_s = self.latest, self._clock.monotonic()
        header = await self._header(image, time_ms, tuple(stale), is_clean_stop)
        state = BackupState(header, partitions, self.draft.object_sizes)
        state, data = await self._executor.run(_encode, None if self.is_full_due else before, state)
        self._in_sync_s = None  # A request that fails may still have created the point.
        try:
            await self._store.run(AppendPoint(header.number, data))
        except ObjectExistsError:
            raise RetryError(f"another writer has made point {header.number}") from None
        self.latest, self.draft, self._in_sync_s = state, Draft(state, self.draft), begun_s
        self.needs_full = False
        self._jumps = self._context.point_clock.jumps
        if before is None:
            self.oldest_ms = header.time_ms
        elif self._next_oldest is not None:
            self.oldest_ms, self._next_oldest = time_of(self._next_oldest, header), None
            self._deletion = asyncio.create_task(self._delete_expired(state.header))

    async def _header(
        self, image: MetadataImage, time_ms: int, stale: tuple[PartitionKey, ...], is_clean_stop: bool
    ) -> PointHeader:
        context, number = self._context, self.next_number
        header = self.latest.header if self.latest is not None else self._first_header(image)
        # A broker that stops may have older metadata than the writer before it.
        if image.offset >= header.metadata_offset or header.metadata_timestamp_ms < 0:
            if not await self.has_metadata(image):
                key = object_key(METADATA, number, context.environment.random.uuid())
                await self._store.run(PutObject(key, await self._executor.run(encode_image, image)))
                header = replace(header, metadata_key=key, metadata_digest=await self._digest.of(image))
            header = replace(
                header,
                metadata_offset=image.offset,
                metadata_epoch=image.epoch,
                metadata_timestamp_ms=image.provenance.append_timestamp_ms,
                incarnations=tuple(broker.incarnation_id for broker in image.cluster.brokers.values()),
            )
        is_start_lost = header.generation_start == self._lost_generation_start
        highest_epoch = await self._executor.run(_highest_leader_epoch, image)
        return replace(
            self._dated(header, time_ms),
            number=number,
            oldest=max(self._first_present, header.oldest if self._next_oldest is None else self._next_oldest.number),
            generation_start=number if is_start_lost else header.generation_start,
            highest_leader_epoch=max(header.highest_leader_epoch, highest_epoch),
            next_producer_id=max(header.next_producer_id, image.producer_ids.next_producer_id),
            is_clean_stop=is_clean_stop,
            stale=stale,
            last_complete=header.last_complete if stale else number,
            deleted_through=max(self.erasure.deleted_through, self.erasure.in_progress),
            erased_ms=self.erasure.erased_ms,
            restore=b"",
            is_automatic_restore=False,
        )

    def _dated(self, previous: PointHeader, time_ms: int) -> PointHeader:
        if self._jumps is None and time_ms < previous.time_ms - SKEW_MS:
            self._context.point_clock.doubt()
        return with_next_time(previous, time_ms, may_have_jumped=self._jumps != self._context.point_clock.jumps)

    def _first_header(self, image: MetadataImage) -> PointHeader:
        cluster_id = self._context.cluster_id
        return PointHeader(
            number=FIRST_NUMBER,
            base=FIRST_NUMBER,
            time_ms=0,
            cluster_id=cluster_id,
            generation=generation_of(image, cluster_id),
            generation_start=FIRST_NUMBER,
            metadata_key="",
        )

    async def plan_expiry(self) -> bool:
        """Finds the points that have left the window. The next point gives them up, which proves that the backup is
        still this cluster's, and only then are they deleted. Returns whether a full point is needed: for that, or so
        that the latest points can expire one day."""
        if self.latest is None or (self._deletion is not None and not self._deletion.done()):
            return False
        now_ms = self._context.point_clock.wall_ms()
        header = self._dated(self.latest.header, now_ms)
        since_ms = self._expiry_time_ms(now_ms) - self._context.config.barnabas_backup_window_ms
        problem, self._next_oldest = self._deletion_problem, None
        try:
            oldest = await self._store.run(FindOldest(header, since_ms))
            self._next_oldest = oldest if oldest.number > header.oldest else None
        except CorruptObjectError as error:
            problem = f"no points expire, because an old one cannot be read: {error}"
        self._context.replicas.safeguards.update(Reason.BACKUP_EXPIRY_STOPPED, "the backup", problem)
        # Points with a wrong time count as made at the next one, which an idle cluster would never write.
        has_new_step = any(self.next_number in (each.number, each.end) for each in header.clock_steps)
        return self._next_oldest is not None or not header.is_full or has_new_step

    def _expiry_time_ms(self, now_ms: int) -> int:
        """A clock that is ahead at the start looks like a long downtime. So downtime counts only after a while."""
        now_ms = min(now_ms, self._context.replicas.retention_clock.wall_ms())
        if self._found is not None:
            found_ms, found_s = self._found
            if (running_s := self._clock.monotonic() - found_s) < min(TRUSTED_AFTER_S, self._context.window_s):
                return min(now_ms, found_ms + int(running_s * 1000))
        return now_ms

    async def _delete_expired(self, header: PointHeader) -> None:
        try:
            count = await self._store.run(DeleteExpired(header))
        except StoreError as error:
            logger.warning("Expired objects of the backup stay until the next expiry: %s", error)
            self._deletion_problem = f"expired objects, and the deleted records in them, stay in the store: {error}"
        else:
            self._deletion_problem = None
            logger.info("Deleted %d expired objects of the backup; its oldest point is %d", count, header.oldest)
        self._context.replicas.safeguards.update(Reason.BACKUP_EXPIRY_STOPPED, "the backup", self._deletion_problem)

    def close(self) -> None:
        self._context.replicas.safeguards.update(Reason.BACKUP_EXPIRY_STOPPED, "the backup", None)
        if self._deletion is not None:
            self._deletion.cancel()


def _highest_leader_epoch(image: MetadataImage) -> int:
    return max((partition.leader_epoch for _, _, partition in image.topics.partitions()), default=0)


def _encode(before: BackupState | None, state: BackupState) -> tuple[BackupState, bytes]:
    point = full_point(state) if before is None else incremental_point(before, state)
    sizes = point.object_sizes if before is None else state.object_sizes
    return BackupState(point.header, state.partitions, sizes), encode_point(point)
