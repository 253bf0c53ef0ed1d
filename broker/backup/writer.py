"""Appends backup points to the store.

The store can change behind the writer's back in three ways:

- Another writer adds a point. Points are created with a conditional write, so this writer's next point fails because
  its number is taken.
- The backup's URL now leads to a different store, for example because a volume was unmounted. Every upload and every
  point checks the store's id to detect that. If the different store is empty, it gets a new id, so that a switch back
  to the first store is detected too.
- The store is reset to an earlier state, such as a volume snapshot. It keeps its id, so the writer also checks that the
  previous point exists.

In each case the writer reads the backup again, and continues only if this cluster still owns it (ownership.py).

Points have wall-clock timestamps. These decide when a point expires, and which point a restore with `--at` selects. A
wrong clock is handled as follows:

- If the clock jumps, the timestamps ignore the jump for up to five minutes. Ages are measured by the monotonic clock.
- If the clock stays wrong for longer, or is wrong when the broker starts, points get wrong timestamps. Once the clock
  is corrected, these points count as made at the moment of the correction.
- If the brokers' clocks disagree, the clock of the broker that wrote the newest point is trusted.
- After a restart, a clock that is ahead looks like a long downtime. So downtime counts towards expiry only after the
  broker has run for an hour.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Collection, Mapping, Sequence
from typing import Final

from msgspec.structs import replace

from broker.backup import jobs
from broker.backup.brokers import Brokers
from broker.backup.context import BackupContext
from broker.backup.draft import Draft
from broker.backup.erasure import Erasure
from broker.backup.metadata import MetadataDigest, encode_image
from broker.backup.ownership import adopt, check_ownership, generation_of, record_of
from broker.backup.status import BackupError, RetryError, UnsupportedError
from broker.environment.time_slicing import in_slices
from broker.metadata.image import MetadataImage, TopicsImage
from config.backup_secret import SECRET_KEY
from protocol.ids import ZERO_UUID, Uuid
from storage.backup.encoding import decode_point, encode_point
from storage.backup.points import (
    FIRST_NUMBER,
    METADATA,
    BrokerSettings,
    PartitionBackup,
    PartitionKey,
    PointHeader,
    object_key,
    point_key,
)
from storage.backup.secret_check import BackupSecretError
from storage.backup.state import BackupState, full_point, incremental_point, replay
from storage.backup.times import SKEW_MS, time_of, with_next_time
from storage.remote.errors import ObjectExistsError
from storage.remote.jobs import PutObject

POINTS_PER_FULL: Final = 120
"""The maximum interval between full backup points, counted in points. The points in between are incremental.

A restore therefore reads at most this many points. When a full point is due, the backup also starts to merge its small
offset ranges.
"""


class PointWriter:
    def __init__(self, context: BackupContext, brokers: Brokers) -> None:
        self._context = context
        self._brokers = brokers
        self._store = context.store
        self._clock = context.environment.clock
        self._executor = context.environment.executor.lane("backup")
        self.latest: BackupState | None = None
        self.draft = Draft(None)
        self.erasure = Erasure()
        self.backup_id = ZERO_UUID
        self.found_id: Uuid | None = None
        """The backup id that the last call of `sync` found in the object store, even if that backup belongs to another
        cluster.
        """
        self.oldest_ms = -1
        self.is_owner = False
        """Whether a call of `sync` has ever confirmed that this cluster owns the backup. The flag stays True even if
        another cluster later becomes the owner.
        """
        self._in_sync_s = -math.inf
        """When `latest` was last known to be the store's latest point."""
        self._digest = MetadataDigest(self._executor)
        self._replaced: PointHeader | None = None
        """The header of the last backup point that the backup's previous owner wrote, exactly as it is in the store.
        None if this writer has not taken over another cluster's backup.

        A restored cluster takes the backup over from the original cluster, and the original may later take it back.
        During a takeover, the writer changes the header in `latest`, but only in memory. `sync` needs the stored header
        to detect changes in the store. So `sync` uses this field until this cluster has written a backup point of its
        own.
        """
        self._is_prepared = False
        self.on_loss: Callable[[str], None] = lambda problem: None
        self._jumps: int | None = None
        """How many times the wall clock had jumped when this writer wrote the latest backup point.

        If the count is different at the next point, the clock has jumped in between. None if the latest point was
        loaded from the store.
        """
        self._highest_epoch = TopicsImage(), 0

    @property
    def next_number(self) -> int:
        return FIRST_NUMBER if self.latest is None else self.latest.header.number + 1

    @property
    def is_taking_over(self) -> bool:
        return self.latest is not None and self.latest.header.generation_start == self.next_number

    @property
    def is_full_due(self) -> bool:
        is_due = self.latest is None or self.next_number - self.latest.header.base >= POINTS_PER_FULL
        return is_due or self.draft.needs_full or self.is_taking_over

    @property
    def is_in_sync(self) -> bool:
        """Whether `latest` was recently confirmed to be the store's latest point. Writing a point requires this.

        A point is written only if the store has no point with the same number, but that check is not enough. Suppose
        that `latest` is point 7, and another writer adds point 8. Much later, point 8 expires and is deleted. Number 8
        is then unused again, so this writer could add a second point 8 without noticing the other writer.
        """
        return self._clock.monotonic() - self._in_sync_s < self._context.expiry_period_s

    @property
    def is_proof_deleted(self) -> bool:
        """Whether the metadata log has deleted the record that proves this cluster's ownership of the backup.

        That record's offset is stored in the latest backup point (ownership.py).
        """
        return self.latest is not None and self.latest.header.metadata_offset < self._context.metadata_start_offset()

    def doubt(self) -> None:
        """Marks `latest` as possibly out of date, because another broker may have written a point."""
        self._in_sync_s = -math.inf

    async def sync(self, *, refresh_metadata: bool = True) -> None:
        """Loads the store's latest backup point into `self.latest`, and checks that this cluster owns the backup.
        Raises BackupError or StoreError.
        """
        begun_s = self._clock.monotonic()
        self.doubt()
        known = None if self.latest is None else self._replaced if self.is_taking_over else self.latest.header
        found_id = self.found_id = await self._store.call(jobs.read_backup_id)
        is_other_store = found_id not in (None, self.backup_id)
        header = await self._store.call(jobs.read_latest, None if is_other_store else known)
        if header is None and self._store.secret is None and self._context.known_store.store.is_encrypted:
            raise BackupSecretError(
                f"the backup at this URL was encrypted, and {SECRET_KEY} is missing. A backup without encryption needs "
                "another barnabas.backup.url"
            )
        # Without a point, only the id shows that the store still has the uploads of the draft.
        if header != known or not self.is_owner or is_other_store or (header or found_id) is None:
            if known is not None and (header is None or header.number <= known.number or is_other_store):
                self.on_loss(f"point {known.number} has disappeared, or the store is another one")
            if header is not None:
                if refresh_metadata and not await self._context.refresh_metadata():
                    raise BackupError("the metadata quorum does not respond")
                await check_ownership(header, self._context, self._brokers)
            await self._load(header)
            self.is_owner = True
        self._is_prepared &= found_id == self.backup_id
        self.backup_id = found_id or (header and header.backup_id) or ZERO_UUID
        self._in_sync_s = begun_s  # Another point may have appeared during the reads.

    async def prepare_store(self) -> None:
        """Gives the store a backup id, and checks that the store supports conditional writes. Must be called before
        uploads. This is not part of `sync`, because `sync` must also work when the store is full.
        """
        if self._is_prepared:
            return
        wanted = self._context.environment.random.uuid() if self.backup_id == ZERO_UUID else self.backup_id
        found, is_conditional = await self._store.call(jobs.prepare_store, wanted, self.found_id is not None)
        if found != wanted:
            raise RetryError("another writer has given the store its id")
        if not is_conditional and self._context.config.barnabas_backup_require_conditional_writes:
            raise UnsupportedError(
                "the store ignores conditional writes (If-None-Match), so two writers could damage the backup; "
                "use another store, or accept that with barnabas.backup.require.conditional.writes=false"
            )
        self.backup_id, self._is_prepared = found, True

    async def _load(self, header: PointHeader | None) -> None:
        state, oldest_ms, problem = None, -1, ""
        if header is not None:
            oldest_ms = await self._store.call(jobs.read_time, header.oldest, header)
            data, problem = await self._store.call(jobs.read_state, header)
            if problem:
                self.on_loss(problem)
            state = await self._executor.run(lambda: replay([decode_point(point_key(header.number), data)]))
            state = replace(state, header=header)
            self.erasure.note(header.number if header.deleted_through < 0 else header.deleted_through)
            self.erasure.erased_ms = header.erased_ms
            if header.generation != (own := generation_of(self._context.image(), self._context.cluster_id)):
                state, self._replaced = adopt(state, own), header
        self.latest, self.oldest_ms = state, oldest_ms
        self.draft, self._jumps = Draft(state), None
        self.draft.needs_full = bool(problem)

    async def has_metadata(self, image: MetadataImage) -> bool:
        """Whether the latest backup point has the same metadata as `image`. Only the metadata that a restore uses is
        compared.
        """
        if self.latest is None or self.latest.header.metadata_key in self.draft.lost_keys:
            return False
        return self.latest.header.metadata_digest == await self._digest.of(image)

    def has_settings(self, image: MetadataImage, polled: Sequence[BrokerSettings]) -> bool:
        return self.latest is not None and self.latest.header.settings == self._list_settings(image, polled)

    def _list_settings(self, image: MetadataImage, polled: Sequence[BrokerSettings]) -> tuple[BrokerSettings, ...]:
        """Returns the settings of each registered broker.

        For a broker that is down, these are the settings that it last reported.
        """
        earlier = () if self.latest is None else self.latest.header.settings
        own = BrokerSettings(self._context.config.node_id, self._context.report_settings())
        known = {each.id: each for each in (*earlier, *polled, own)}
        return tuple(known.get(each, BrokerSettings(each)) for each in sorted(image.cluster.brokers))

    async def note_deletions(
        self, partitions: Mapping[PartitionKey, PartitionBackup], only: Collection[PartitionKey] | None = None
    ) -> None:
        """Notes which of the backup's objects still hold records that were deleted from the logs. Those records are
        erased from the backup later.

        Must be called whenever the brokers have reported their log positions, even if no backup point is written.
        """
        known = {} if self.latest is None else self.latest.partitions
        steps = self.erasure.note_deletions(known, partitions, self.draft.positions, self.next_number, only)
        await in_slices(steps, self._clock)

    async def write(
        self,
        partitions: Mapping[PartitionKey, PartitionBackup],
        image: MetadataImage,
        time_ms: int,
        stale: Sequence[PartitionKey],
        *,
        polled: Sequence[BrokerSettings] = (),
        is_clean_stop: bool = False,
        only: Collection[PartitionKey] | None = None,
    ) -> PointHeader:
        """Appends a backup point. Raises RetryError if another writer has already written a point with the same number.

        Every offset range in `partitions` must already be in the store: either as part of the latest point, or uploaded
        for the new point (`self.draft`). If `only` is given, it must list every partition that has changed since the
        latest point.
        """
        assert self.is_owner and self._is_prepared, "a point is written only after the check of the ownership"
        assert not (is_clean_stop and stale), "a clean stop lacks nothing"
        before, begun_s = self.latest, self._clock.monotonic()
        header = await self._header(image, time_ms, tuple(stale), polled, is_clean_stop)
        state = BackupState(header, partitions, self.draft.object_sizes)
        state, data = await self._executor.run(_encode, None if self.is_full_due else before, state, only)
        await self._context.known_store.remember_records(record_of(each.header) for each in (before, state) if each)
        self.doubt()  # A request that fails may still have created the point.
        try:
            await self._store.call(jobs.append_point, self.backup_id, header.number, data)
        except ObjectExistsError:
            raise RetryError(f"another writer has made point {header.number}") from None
        if before is None or self.draft.oldest is not None:
            self.oldest_ms = time_of(self.draft.oldest or header, header)
        self.latest, self.draft = state, Draft(state, self.draft)
        self._in_sync_s, self._jumps = begun_s, self._context.point_clock.jumps
        return state.header

    async def _header(
        self,
        image: MetadataImage,
        time_ms: int,
        stale: tuple[PartitionKey, ...],
        polled: Sequence[BrokerSettings],
        is_clean_stop: bool,
    ) -> PointHeader:
        context, number = self._context, self.next_number
        header = self.latest.header if self.latest is not None else self._first_header(image)
        # A broker that stops may have older metadata than the writer before it.
        if image.offset >= header.metadata_offset or header.metadata_timestamp_ms < 0:
            if not await self.has_metadata(image):
                key = object_key(METADATA, number, context.environment.random.uuid())
                upload = PutObject(key, await self._executor.run(encode_image, image))
                await self._store.run(jobs.GuardedJob(self.backup_id, upload))
                header = replace(header, metadata_key=key, metadata_digest=await self._digest.of(image))
            header = replace(
                header,
                metadata_offset=image.offset,
                metadata_epoch=image.epoch,
                metadata_timestamp_ms=image.provenance.append_timestamp_ms,
                incarnations=tuple(broker.incarnation_id for broker in image.cluster.brokers.values()),
                settings=self._list_settings(image, polled),
            )
        is_start_lost = point_key(header.generation_start) in self.draft.lost_keys
        if self._highest_epoch[0] is not image.topics:
            self._highest_epoch = image.topics, await self._executor.run(_highest_leader_epoch, image)
        return replace(
            self.dated(header, time_ms),
            number=number,
            oldest=header.oldest if self.draft.oldest is None else self.draft.oldest.number,
            generation_start=number if is_start_lost else header.generation_start,
            highest_leader_epoch=max(header.highest_leader_epoch, self._highest_epoch[1]),
            next_producer_id=max(header.next_producer_id, image.producer_ids.next_producer_id),
            is_clean_stop=is_clean_stop,
            stale=stale,
            last_complete=header.last_complete if stale else number,
            deleted_through=max(self.erasure.deleted_through, self.erasure.in_progress),
            erased_ms=self.erasure.erased_ms,
            restore=b"",
            is_automatic_restore=False,
            backup_id=self.backup_id,
        )

    def dated(self, previous: PointHeader, time_ms: int) -> PointHeader:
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


def _highest_leader_epoch(image: MetadataImage) -> int:
    return max((partition.leader_epoch for _, _, partition in image.topics.partitions()), default=0)


def _encode(
    before: BackupState | None, state: BackupState, only: Collection[PartitionKey] | None
) -> tuple[BackupState, bytes]:
    point = full_point(state) if before is None else incremental_point(before, state, only)
    sizes = point.object_sizes if before is None else state.object_sizes
    return BackupState(point.header, state.partitions, sizes), encode_point(point)
