"""Deletes the backup points that are older than the retention window, and the objects that no newer point needs.

Expiry has two steps. First, a new point records which points have expired. Writing that point also proves that this
cluster still owns the backup. Second, the objects are deleted.

If the store is full, the new point does not fit. `expire_in_full_store` handles that case:

- A normal point also backs up the newest records, which need space. So the function instead writes a copy of the latest
  point, changed only to record the expiry.
- If even that copy does not fit, the function deletes the expired objects first. Before deleting, it lists the store's
  objects to confirm that the newest point still belongs to this cluster. `backup verify` reports the deleted objects as
  missing until a point has recorded the expiry.
"""

from __future__ import annotations

import asyncio
import logging
import math

from broker.backup.context import BackupContext
from broker.backup.jobs import delete_expired, expire_in_full_store, find_oldest
from broker.backup.writer import PointWriter
from broker.environment.retention_clock import TRUSTED_AFTER_S
from protocol.extensions.safeguards import Reason
from storage.backup.points import PointHeader
from storage.remote.errors import DamagedCopyError, StoreError, StoreFullError

logger = logging.getLogger(__name__)


class Expiry:
    def __init__(self, context: BackupContext, writer: PointWriter) -> None:
        self._context = context
        self._writer = writer
        self._clock = context.environment.clock
        self._started_s = self._clock.monotonic()
        self.found_ms = math.inf
        """The timestamp of the newest backup point that this broker found in the store when it became the backup
        coordinator. Infinite if it has found none.
        """
        self.due_s = self._started_s + context.expiry_period_s
        self.extra_due_s = math.inf
        self._room_due_s = 0.0
        self.needs_room = False
        """Whether the backup store is full, so that `make_room` must succeed before the next backup point is
        written.
        """
        self._planned = 0
        self._deletion: asyncio.Task[None] | None = None
        self._deletion_problem: str | None = None

    @property
    def is_due(self) -> bool:
        return self._clock.monotonic() >= min(self.due_s, self.extra_due_s)

    def _window_start_ms(self) -> int:
        """Returns the start time of the backup's retention window. Older backup points may expire.

        The window ends at the current time. A broker may start with its wall clock wrongly set ahead, and would then
        expire points too early. So a new backup coordinator distrusts the wall clock for a while.

        During that period, the window ends no later than `found_ms` plus the time since the coordinator started.
        `found_ms` is the timestamp of the newest point that the coordinator found in the store.
        """
        context, running_s = self._context, self._clock.monotonic() - self._started_s
        now_ms = min(context.point_clock.wall_ms(), context.replicas.retention_clock.wall_ms())
        if running_s < min(TRUSTED_AFTER_S, context.window_s):
            now_ms = int(min(now_ms, self.found_ms + running_s * 1000))
        return now_ms - context.config.barnabas_backup_window_ms

    async def plan(self) -> None:
        """Finds the backup points that were made before the start of the retention window. Raises StoreError.

        Nothing is deleted yet. The next backup point will record that these old points have expired.
        """
        writer, now_s = self._writer, self._clock.monotonic()
        if writer.latest is not None and (self._deletion is None or self._deletion.done()):
            header = writer.dated(writer.latest.header, self._context.point_clock.wall_ms())
            try:
                oldest = await self._context.store.call(find_oldest, header, self._window_start_ms())
            except DamagedCopyError as error:
                self._report(f"no points expire, because an old one cannot be read: {error}")
            else:
                self._report(self._deletion_problem)
                if oldest.number > header.oldest:
                    self._planned = oldest.number
                    writer.draft.give_up_before(oldest)
            # Points expire only after a full one. Those with a wrong time count as made at the next one.
            has_new_step = any(writer.next_number in (each.number, each.end) for each in header.clock_steps)
            writer.draft.needs_full |= not header.is_full or has_new_step
        self.due_s = self._clock.monotonic() + self._context.expiry_period_s
        if now_s >= self.extra_due_s:
            self.extra_due_s = math.inf

    def on_point(self, header: PointHeader) -> None:
        if self._planned == header.oldest:
            self._deletion = asyncio.create_task(self._delete(header))
        self._planned = 0

    def on_full_store(self) -> None:
        self.needs_room |= self._clock.monotonic() >= self._room_due_s

    async def make_room(self, latest: PointHeader) -> None:
        """Frees space in a full backup store by deleting expired backup points.

        The expiry must itself be recorded in a new backup point. Raises StoreFullError if that point does not fit in
        the store.
        """
        await self._delete(latest, is_store_full=True)
        self.needs_room, self._room_due_s = False, self._clock.monotonic() + self._context.poll_period_s

    async def _delete(self, latest: PointHeader, *, is_store_full: bool = False) -> None:
        store, backup_id = self._context.store, self._writer.backup_id
        try:
            if is_store_full:
                count = await store.call(expire_in_full_store, backup_id, latest, self._window_start_ms())
            else:
                count = await store.call(delete_expired, backup_id, latest)
        except StoreError as error:
            if is_store_full and (error.retriable or isinstance(error, StoreFullError)):
                raise
            self._deletion_problem = f"expired objects, and the deleted records in them, stay in the store: {error}"
        else:
            self._deletion_problem = None
            logger.log(logging.INFO if count else logging.DEBUG, "Deleted %d expired objects of the backup", count)
        self._report(self._deletion_problem)

    def _report(self, problem: str | None) -> None:
        self._context.replicas.safeguards.update(Reason.BACKUP_EXPIRY_STOPPED, "the backup", problem)

    def close(self) -> None:
        self._report(None)
        if self._deletion is not None:
            self._deletion.cancel()
