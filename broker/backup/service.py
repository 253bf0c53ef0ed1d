"""The backup service of one broker.

One backup coordinator directs the backup of the whole cluster. The service answers the coordinator's calls, and keeps
the backup's status. On the active broker with the lowest id, the service also runs the coordinator.
"""

from __future__ import annotations

import asyncio
import logging
import math
from contextlib import closing, suppress
from typing import Final

import msgspec
from msgspec.structs import replace

from broker.backup.brokers import Brokers
from broker.backup.choices import PendingChoices
from broker.backup.context import BackupContext
from broker.backup.coordinator import Coordinator
from broker.backup.final_point import RETRY_S, finish_backup
from broker.backup.jobs import claim_empty_store, read_backup_id
from broker.backup.messages import Call, GetMetadataBatch, GetStatus, Poll, Reply, Resume
from broker.backup.ownership import (
    OtherClusterError,
    TakenOverError,
    UnprovenOwnerError,
    check_ownership,
    describe_metadata_batch,
    forget_contradicted_records,
    generation_to_replace,
)
from broker.backup.participant import Participant
from broker.backup.shared_disk import SharedDiskMonitor
from broker.backup.status import (
    BackupError,
    BackupStatus,
    CheckResult,
    Evidence,
    FencedError,
    Instant,
    RetryError,
    State,
    UnsupportedError,
    Verdict,
    judge,
    verdict_of,
)
from broker.backup.writer import PointWriter
from common.backoff import Backoff
from common.log_throttle import LogThrottle
from config.backup_secret import SECRET_KEY
from protocol.extensions.safeguards import Reason
from protocol.extensions.serialization import to_msgpack
from protocol.ids import ZERO_UUID, Uuid
from storage.backup.times import dates_order_points
from storage.remote.errors import StoreError, StoreFullError

QUIET_INTERVALS: Final = 3
"""The number of backup intervals for which the backup may keep failing for routine reasons, such as a leader election.
After that time, the backup's status reports the failure."""
SLOW_POINT_S: Final = 30.0
WARNING_INTERVAL_S: Final = 60.0
CLOCK_SKEW_MS: Final = 60_000
_HEALTHY: Final = (State.OK, State.STARTING)
_REPLACED: Final = "it was emptied, or is another store such as an empty mount point, and lacks the earlier points"

logger = logging.getLogger(__name__)


class BackupService:
    def __init__(self, context: BackupContext) -> None:
        self._context = context
        self._clock = context.environment.clock
        self._url = context.store.description
        self._participant = Participant(context.replicas, context.store, context.environment)
        self._brokers = Brokers(context, self._handle)
        self._writer = PointWriter(context, self._brokers)
        self.shared_disk = SharedDiskMonitor(context)
        self._coordinator: Coordinator | None = None
        self._task: asyncio.Task[None] | None = None
        self._warnings = LogThrottle(WARNING_INTERVAL_S)
        self._started_s = self._succeeded_s = self._clock.monotonic()
        self._fence: FencedError | None = None
        """The error from which this broker learned that another cluster owns the backup, or None. While this field is
        set, this broker writes no backup points.
        """
        self._failure: Verdict | None = None
        self._reported = BackupStatus(reason="no point has been made and checked since the start")
        """The last backup status that this broker received from the backup coordinator. Only used while another broker
        is the coordinator.
        """
        self._logged = State.STARTING
        self._has_claimed = False
        self._pending_choices = PendingChoices()
        self._current: Instant | None = None
        """The latest time at which the backup is known to have had all committed records."""
        self._proven: Instant | None = None
        """When the latest successful check of the backup started. A check is successful if it finds no damage. The
        value is kept when another broker becomes the backup coordinator.
        """
        self._deletions: dict[Uuid, float] = {}
        """The remote segments whose deletion is waiting for the backup to catch up.

        The key is the segment's id. The value is the monotonic time at which `may_delete` first saw that the segment
        had expired. Once the backup has caught up to that time, the segment may be deleted.
        """

    @property
    def status(self) -> BackupStatus:
        status, writer, now_s = self._reported, self._writer, self._clock.monotonic()
        silence_s = now_s - self._succeeded_s
        is_stalled = silence_s > QUIET_INTERVALS * self._context.interval_s + SLOW_POINT_S
        reported = status.state, status.reason
        evidence = Evidence(CheckResult(), self._failure, reported=reported, stalled_s=silence_s * is_stalled)
        if (coordinator := self._coordinator) is not None:
            checker = coordinator.checker
            evidence = evidence._replace(check=checker.result, gaps=coordinator.gaps, stale=coordinator.stale)
            if coordinator.has_succeeded and checker.has_checked:
                evidence = evidence._replace(reported=None)
            status = replace(status, check=checker.result, proven_point=checker.proven_point, is_owner=writer.is_owner)
            status = replace(status, backup_id=writer.backup_id, url=self._url, shares_segments=False)
            if coordinator.backed_up_choices is not None:
                status = replace(status, choices=coordinator.backed_up_choices)
                evidence = evidence._replace(rejected=coordinator.rejected)
            self._current = _later(self._current, coordinator.current)
            self._proven = _later(self._proven, checker.proven)
        if self._fence is not None:
            status = replace(status, is_owner=False, shares_segments=not isinstance(self._fence, OtherClusterError))
        if writer.latest is not None:
            header = writer.latest.header
            oldest_ms = writer.oldest_ms if dates_order_points(header, _clock_margin_ms(self._context)) else -1
            status = replace(status, point=header.number, point_ms=header.time_ms, oldest_ms=oldest_ms)
        elif writer.is_owner or (status.is_owner and not status.point):
            self._current = self._proven = None  # The store has no point, whatever a former one had.
            status = replace(status, point=0, point_ms=-1, current_ms=-1, age_ms=-1, proven_ms=-1, proven_age_ms=-1)
        if self._current is not None:
            status = replace(status, current_ms=self._current.wall_ms, age_ms=self._age_ms(self._current))
        if self._proven is not None:
            status = replace(status, proven_ms=self._proven.wall_ms, proven_age_ms=self._age_ms(self._proven))
        pending = self._pending_choices.describe(self._context.choices(), status.choices, self._context.image().topics)
        state, reason = judge(evidence._replace(rejected=evidence.rejected or pending))
        return replace(status, state=state, reason=reason, unproven_ms=self._age_ms(self._proven))

    @property
    def is_started(self) -> bool:
        """Whether the backup service has been started. A read-only copy of a cluster never starts the service, and
        reports that it has no backup.
        """
        return self._task is not None

    @property
    def age_s(self) -> float:
        """The number of seconds since the backup last had all committed records.

        If the backup's age is unknown, the result is the time since this process started.
        """
        return (age_ms if (age_ms := self.status.age_ms) >= 0 else self._age_ms(None)) / 1000

    def _age_ms(self, instant: Instant | None) -> int:
        return int((self._clock.monotonic() - (self._started_s if instant is None else instant.monotonic_s)) * 1000)

    @property
    def uploaded_bytes(self) -> int:
        return self._participant.uploader.uploaded_bytes

    def may_change_tiered_storage(self) -> bool:
        """Whether this cluster may write to and delete from tiered storage.

        The result is False if another cluster has taken over the backup, because that cluster uses the same remote
        segments as this one. It is also False at startup, until it is known which cluster owns the backup.
        """
        status = self.status
        # While it starts, it is not known yet whose backup this is.
        return status.state is not State.FENCED and (status.is_owner or status.state is not State.STARTING)

    def lost_segments(self) -> tuple[Uuid, ...]:
        return check.damaged_segments if (check := self.status.check).damage else ()

    def point_time_ms(self) -> int:
        """Returns the timestamp that a backup point would get if it were written now.

        This broker's clock may differ from the backup coordinator's clock. The result follows whichever clock is ahead.
        """
        status = self.status
        return max(self._context.point_clock.wall_ms(), status.point_ms, status.current_ms + status.age_ms)

    def may_delete(self, segment_id: Uuid, time_ms: int) -> bool:
        """Whether a remote segment may be deleted. That is the case once no backup point needs the segment any more.

        `time_ms` is when the segment was marked for deletion. A segment has to pass two stages, so the first call for a
        segment always returns False:

        1. The segment expires. That happens when all remaining backup points are later than `time_ms`. No point should
           then refer to the segment. This method notes the time at which it first sees that the segment has expired.
        2. The backup catches up: it has all records that were committed before the noted time.

        Stage 1 relies on wall clocks. Even if the clocks are wrong, stage 2 ensures that the latest backup point does
        not need the segment.
        """
        # In the other states the age may be from the store, and so from a wall clock.
        is_current = self.status.state in (State.OK, State.DAMAGED)
        if not is_current or not self.is_expired(time_ms) or self._context.known_store.store.former_id:
            return False
        asked_s = self._deletions.setdefault(segment_id, self._clock.monotonic())
        if self._current is None or self._current.monotonic_s <= asked_s:
            return False
        del self._deletions[segment_id]
        return True

    def is_expired(self, time_ms: int) -> bool:
        """Whether `time_ms` is before the oldest backup point that can be restored, with a margin for clock skew."""
        return self.status.oldest_ms > time_ms + _clock_margin_ms(self._context)

    async def handle(self, request: bytes) -> bytes:
        """Decodes and handles a backup call from another broker, and returns the encoded reply."""
        try:
            call: Call = msgspec.msgpack.decode(request, type=Call)
        except msgspec.DecodeError as error:
            return to_msgpack(Reply(error=f"it cannot read the request: {error}"))
        return to_msgpack(await self._handle(call))

    async def _handle(self, call: Call) -> Reply:
        if isinstance(call, GetStatus):
            return Reply(status=self.status)
        if isinstance(call, GetMetadataBatch):
            return await describe_metadata_batch(call, self._context)
        reply = await self._participant.handle(call)
        if isinstance(call, Poll | Resume):
            reply = replace(reply, choices=self._context.choices())
        return replace(reply, settings=self._context.report_settings()) if isinstance(call, Poll) else reply

    def start(self) -> None:
        tiered, store = self._context.tiered, self._context.store
        if tiered is not None and tiered.format.key_pair is not None and store.secret is None:
            logger.warning("Tiered storage is encrypted, but the backup in %s is not: see %s", self._url, SECRET_KEY)
        elif tiered is not None and tiered.format.key_pair is None and store.secret is not None:
            logger.warning("The backup is encrypted, but tiered storage is not: see rsm.config.encryption.enabled")
        self.shared_disk.start()
        self._task = asyncio.create_task(self._run())

    async def _run(self) -> None:
        interval_s = self._context.interval_s
        backoff = Backoff(RETRY_S, interval_s)
        await forget_contradicted_records(self._context)
        while True:
            begun_s, uploaded_bytes = self._clock.monotonic(), self.uploaded_bytes
            try:
                await self._step()
            except Exception as error:
                self._failed(error)
                # A backlog is uploaded in several attempts, which must not back off.
                if isinstance(error, RetryError) and self.uploaded_bytes > uploaded_bytes:
                    backoff.reset()
                delay_s = interval_s if isinstance(error, UnsupportedError) else backoff.next_delay()
            else:
                backoff.reset()
                # Tiered storage waits for the end of this state, so the coordinator is asked more often.
                is_starting = self.status.state is State.STARTING
                delay_s = begun_s + min(interval_s, 1.0 if is_starting else interval_s) - self._clock.monotonic()
            self._log_state()
            await self._remember_store(status.backup_id if (status := self.status).url == self._url else ZERO_UUID)
            await asyncio.sleep(delay_s)

    async def _claim_new_url(self) -> None:
        """Marks an empty store as encrypted, before the first backup point is written.

        Suppose that a rolling restart turns on an encrypted backup. The periodic backup points begin only when all
        brokers have the backup URL, so the store stays empty for a while. But a broker also writes a point when it
        shuts down. Without the mark, a broker that has the URL but lacks the encryption secret would write that point
        unencrypted.
        """
        context = self._context
        if context.store.secret is not None and not self._has_claimed and not context.known_store.store.id:
            with suppress(StoreError):  # The coordinator reports it.
                await context.store.call(claim_empty_store, context.environment.random.uuid())
                self._has_claimed = True

    async def _step(self) -> None:
        await self._claim_new_url()
        now = self._context.now()
        brokers = self._context.image().cluster.brokers.values()
        coordinator_id = min((broker.id for broker in brokers if broker.is_active), default=None)
        if self._fence is not None and not await self._is_fence_lifted():
            return
        self._fence = None
        if coordinator_id is None:
            raise RetryError("no broker is active")
        if coordinator_id == self._context.config.node_id:
            await self._coordinate(now.monotonic_s + self._context.interval_s)
            return
        if self._coordinator is not None:
            self._stop_coordinating()
            self._writer = PointWriter(self._context, self._brokers)
        status = (await self._brokers.call(coordinator_id, GetStatus())).status
        assert status is not None
        self._reported, self._failure, self._succeeded_s = status, None, self._clock.monotonic()
        self._current = _later(self._current, now.earlier(status.current_ms, status.age_ms))
        self._proven = _later(self._proven, now.earlier(status.proven_ms, status.proven_age_ms))

    async def _is_fence_lifted(self) -> bool:
        """Whether this cluster may resume its backup, which it stopped because another cluster seemed to own the store.

        The backup may resume in three cases:

        - The operator has ordered this cluster to take the backup over.
        - The backup URL led to another cluster's store for a while, and now leads to this cluster's store again.
        - No reachable broker had the metadata record that proves this cluster's ownership, but now a broker has it.

        Raises FencedError if the backup stopped because of the missing record, and the record is still missing.
        """
        context, known = self._context, self._context.known_store.store.id
        if isinstance(self._fence, TakenOverError) and self._fence.generation == generation_to_replace(context):
            return True
        was_other_store = known not in ("", (self._writer.found_id or ZERO_UUID).hex())
        if was_other_store and (await context.store.call(read_backup_id) or ZERO_UUID).hex() == known:
            return True
        if isinstance(self._fence, UnprovenOwnerError):
            await check_ownership(self._fence.point, context, self._brokers)
            return True
        return False

    def _stop_coordinating(self) -> None:
        if self._coordinator is not None:
            self._reported = self.status
            self._coordinator.checker.drop_proof()
            self._coordinator.expiry.close()
        self._coordinator = None

    async def _coordinate(self, deadline_s: float) -> None:
        if self._coordinator is None:
            self._coordinator = Coordinator(self._context, self._brokers, self._writer, self._reported.check)
        checker = self._coordinator.checker
        await checker.finish(0)
        try:
            await self._coordinator.back_up()
        except (BackupError, StoreError) as error:
            self._writer.doubt()  # The store may be another one.
            if isinstance(error, StoreFullError):
                self._coordinator.expiry.on_full_store()
            if not checker.has_checked and not self._writer.is_taking_over:
                checker.start_if_due()
            raise
        self._failure, self._succeeded_s = None, self._clock.monotonic()
        checker.start_if_due()
        await checker.finish(deadline_s - self._succeeded_s)

    def _failed(self, error: Exception) -> None:
        if isinstance(error, FencedError):
            self._fence = error
        elif self.status.state is State.FENCED and (self._fence is not None or self._coordinator is None):
            return  # It stays fenced while the store or the coordinator cannot be reached.
        if isinstance(error, RetryError):
            # Races are ordinary, so they count as a failure only if they last. The first point may need many attempts.
            if self.status.point == 0 and self._writer.is_owner:
                self._failure = State.STARTING, f"there is no backup yet: {error}"
            elif self._clock.monotonic() - self._succeeded_s > QUIET_INTERVALS * self._context.interval_s:
                self._failure = verdict_of(error)
        elif isinstance(error, BackupError | StoreError):
            self._failure = verdict_of(error)
        else:
            if self._warnings.is_due(type(error).__name__, self._clock.monotonic()):
                logger.error("The backup failed unexpectedly", exc_info=error)
            self._failure = State.FAILING, f"an internal error: {error!r}"
            self._stop_coordinating()
            self._writer = PointWriter(self._context, self._brokers)  # The draft may be half updated.

    def _log_state(self) -> None:
        status, location = self.status, self._context.store.location
        if self._coordinator is None and self._failure is None:
            return  # The coordinator logs it.
        if status.state is State.OK and self._logged is not State.OK:
            logger.info("The backup in %s is up to date, at point %d", location, status.point)
        elif status.state not in _HEALTHY and self._warnings.is_due(status.state, self._clock.monotonic()):
            level = logging.ERROR if status.state in (State.FENCED, State.DAMAGED) else logging.WARNING
            logger.log(level, "The backup in %s is %s: %s", location, status.state, status.reason)
        self._logged = status.state

    async def _remember_store(self, found: Uuid) -> None:
        """Saves the backup id that was found in the store. If it differs from the id saved earlier, reports that the
        store has been replaced.

        The report is cleared when the URL leads to the earlier store again. It is also cleared after
        `barnabas.backup.window.ms`, because the earlier store's backup points would have expired by then anyway.
        """
        if found == ZERO_UUID:
            return
        context, file = self._context, self._context.known_store
        clock = context.replicas.retention_clock
        now_ms = clock.wall_ms() + clock.ignored_ms
        # A replacement is dated by the wall clock, but its report must not expire while that clock is in doubt.
        await file.observe(found.hex(), now_ms, math.inf if clock.ignored_ms else context.window_s * 1000)
        await file.remember_encryption(is_encrypted=context.store.secret is not None)
        detail = _REPLACED if file.store.former_id else None
        context.replicas.safeguards.update(Reason.BACKUP_STORE_REPLACED, str(context.store.location), detail)

    async def stop(self, *, is_clean: bool) -> None:
        """Stops the backup, and writes a final backup point if `is_clean`. The broker must have stopped serving."""
        if self._task is None:
            return
        self.shared_disk.stop()
        self._task.cancel()
        await asyncio.wait((self._task,))
        self._stop_coordinating()
        self._participant.drop_cut()
        with closing(self._brokers):
            if is_clean:
                await self._write_final_point()

    async def _write_final_point(self) -> None:
        status, location = self.status, self._context.store.location
        state, reason = status.state, status.reason
        if state not in (State.FENCED, State.UNSUPPORTED):
            state, reason = await finish_backup(self._context, self._writer, self._participant.uploader, status.check)
            await self._remember_store(self._writer.backup_id)
        if state is not State.OK:
            logger.error("The backup in %s is %s: %s. Keep the disks: it may lack records", location, state, reason)
        elif self._context.known_store.store.former_id:
            logger.error("The last records are in %s, but %s. Keep the disks if that is a mistake", location, _REPLACED)
        else:
            logger.info("The backup in %s has all records of this broker", location)


def _clock_margin_ms(context: BackupContext) -> int:
    return min(CLOCK_SKEW_MS, context.config.barnabas_backup_window_ms)


def _later(first: Instant | None, second: Instant | None) -> Instant | None:
    return max(filter(None, (first, second)), default=None)
