"""Regularly checks that the latest point can be restored, and starts the repair of what it finds.

A check runs beside the points and delays none (check_jobs.py). Nothing is repaired in place: a new full point names new
copies. Damage counts as repaired only once a further check has read the same objects again, or needs them no longer.
"""

from __future__ import annotations

import asyncio
import logging
from typing import Final, NamedTuple

from broker.backup.check_jobs import CheckPoint, CheckRemoteSegments, Findings, RemoteFindings
from broker.backup.clock import Instant
from broker.backup.context import BackupContext
from broker.backup.maintenance import Maintenance
from broker.backup.writer import PointWriter
from common.backoff import Backoff
from protocol.internal_topics import REMOTE_LOG_METADATA_TOPIC
from storage.backup.encoding import encode_backup_id
from storage.backup.points import BACKUP_ID, PointHeader
from storage.remote.errors import StoreError
from storage.remote.jobs import PutObject

INTERVALS_PER_CHECK: Final = 120
PERIOD_S_MAX: Final = 3600.0

logger = logging.getLogger(__name__)


class Proof(NamedTuple):
    point: int
    time: Instant


class _Result(NamedTuple):
    header: PointHeader
    begun: Instant
    findings: Findings
    remote: RemoteFindings


class Checker:
    def __init__(self, context: BackupContext, writer: PointWriter, maintenance: Maintenance) -> None:
        self._context = context
        self._clock = context.environment.clock
        self._writer = writer
        self._maintenance = maintenance
        self.damage = ""
        self.proof: Proof | None = None
        """None again once damage is known."""
        self._task: asyncio.Task[_Result] | None = None
        self._period_s = min(INTERVALS_PER_CHECK * context.interval_s, writer.expiry_period_s, PERIOD_S_MAX)
        self._due_s = 0.0
        self._backoff = Backoff(context.interval_s, self._period_s)
        self._read_objects: set[str] = set()
        self.damaged_objects: frozenset[str] = frozenset()
        self._remote = RemoteFindings()
        writer.on_lost_point = self._on_lost_point

    def start_if_due(self) -> None:
        latest, is_repairing = self._writer.latest, self._maintenance.is_repairing or self._writer.needs_full
        if self._task is None and latest is not None and not is_repairing and self._clock.monotonic() >= self._due_s:
            self._task = asyncio.create_task(self._check(latest.header))

    async def _check(self, header: PointHeader) -> _Result:
        context, begun = self._context, self._context.point_clock.now()
        topics, seed = context.image().topics, context.environment.random.random()
        topic = topics.by_name.get(REMOTE_LOG_METADATA_TOPIC)
        found = await context.store.run(
            CheckPoint(header, None if topic is None else topic.id, self._read_objects, self.damaged_objects, seed)
        )
        if found.has_lost_id:
            await context.store.run(PutObject(BACKUP_ID, encode_backup_id(self._writer.backup_id)))
        # A check of an incomplete or damaged point does not get to the remote segments.
        remote = RemoteFindings() if header.is_complete and not found.problem else self._remote
        if found.tiered_logs and context.tiered is None:
            found.note("it has tiered topics, but the broker that checks it has no settings for tiered storage")
        elif found.tiered_logs and context.tiered is not None:
            names = {each.id: each.name for each in topics.by_id.values()}
            damaged = self._remote.damaged_segments
            job = CheckRemoteSegments(found.tiered_logs, names, context.tiered.key_pairs, damaged, seed)
            remote = await context.store.at(context.tiered.location).run(job)
            remote = remote._replace(problem=context.tiered.mask(remote.problem))
        found.note(remote.problem)
        return _Result(header, begun, found, remote)

    def finish_if_done(self) -> None:
        """Takes the result of a check. It must not be called while a point is being made."""
        if self._task is None or not self._task.done():
            return
        task, self._task = self._task, None
        try:
            header, begun, found, remote = task.result()
        except StoreError as error:
            logger.warning("The backup in %s cannot be checked: %s", self._context.store.location, error)
            self._retry_soon()
            return
        if self._writer.latest is None or header.number < self._writer.latest.header.oldest:
            return  # The point has expired meanwhile.
        self._read_objects = found.read_objects or self._read_objects
        self._remote = remote
        self._take_findings(header, found)
        if found.problem or not header.is_complete:
            self._retry_soon()
            return
        self._due_s = begun.monotonic_s + self._period_s
        self._backoff.reset()
        if not found.has_gaps:
            self.proof = Proof(header.number, begun)

    async def check_final_point(self, header: PointHeader) -> None:
        """Sets `damage`, and begins its repair. A stop has little time, so this only lists the data objects that were
        not damaged before, and leaves out tiered storage. Raises StoreError."""
        job = CheckPoint(header, None, set(), self.damaged_objects, None)
        self._take_findings(header, await self._context.store.run(job))

    def _take_findings(self, header: PointHeader, found: Findings) -> None:
        self.damage, self.damaged_objects = found.problem, found.damaged_objects
        if found.oldest is not None:
            self._writer.give_up_lost_points(found.oldest)
        if found.problem:
            self.proof = None
            self._repair(header, found)

    def drop_proof(self) -> None:
        """Notes that the latest point is not like the one that was checked, and checks again."""
        self.close()
        self.proof, self._task, self._due_s = None, None, 0.0

    def _on_lost_point(self) -> None:
        """The store has lost something since the last check began, and the point's number may be used again."""
        if self.proof is not None or self._task is not None:
            self.drop_proof()

    def _retry_soon(self) -> None:
        """The delay grows, so that a store which loses everything is not filled again and again."""
        self._due_s = self._clock.monotonic() + self._backoff.next_delay()

    def _repair(self, header: PointHeader, found: Findings) -> None:
        writer = self._writer
        # The store may have been emptied, and be another cluster's by now.
        writer.doubt()
        writer.needs_full |= found.has_lost_points
        if found.has_lost_metadata:
            writer.replace_metadata(header.metadata_key)
        if found.has_lost_generation:
            writer.replace_generation_start(header.generation_start)
        if found.lost_objects or found.damaged_ranges:
            objects, ranges = found.lost_objects, found.damaged_ranges
            self._maintenance.begin_repair(writer.draft, lambda each: each.key in objects or each in ranges)

    def close(self) -> None:
        if self._task is not None and not self._task.cancel() and not self._task.cancelled():
            self._task.exception()  # Otherwise asyncio logs it.
