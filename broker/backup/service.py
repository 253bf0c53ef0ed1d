"""The backup on one broker: coordinates if it is this broker's turn, answers the coordinator, and keeps the status."""

from __future__ import annotations

import asyncio
import logging
from typing import Final

import msgspec
from msgspec.structs import replace

from broker.backup.brokers import Brokers
from broker.backup.checker import Checker
from broker.backup.clock import Instant
from broker.backup.context import BackupContext
from broker.backup.coordinator import Coordinator, describe_stale
from broker.backup.final_point import repair_final_point, write_final_point
from broker.backup.maintenance import Maintenance
from broker.backup.messages import Call, GetStatus, Reply
from broker.backup.ownership import OtherClusterError, TakenOverError
from broker.backup.participant import Participant
from broker.backup.status import BackupError, BackupStatus, FencedError, RetryError, State, UnsupportedError
from broker.backup.take_over import generation_to_replace
from broker.backup.writer import PointWriter
from common.backoff import Backoff
from common.log_throttle import LogThrottle
from protocol.ids import Uuid
from storage.backup.times import dates_order_points
from storage.remote.errors import StoreError

RETRY_S: Final = 0.1
"""The delay after the first failed attempt. It doubles up to the interval."""
QUIET_INTERVALS: Final = 3
"""How long attempts may fail for ordinary reasons before the status says so."""
SLOW_POINT_S: Final = 30.0
WARNING_INTERVAL_S: Final = 60.0
CLOCK_SKEW_MS: Final = 60_000
_TIMEOUT_TEXT: Final = "barnabas.backup.stop.timeout.ms has passed"

logger = logging.getLogger(__name__)


class BackupService:
    def __init__(self, context: BackupContext) -> None:
        self._context = context
        self._clock = context.environment.clock
        self._participant = Participant(context.replicas, context.store, context.environment)
        self._brokers = Brokers(context, self._handle)
        self._writer = PointWriter(context)
        self._coordinator: Coordinator | None = None
        self._task: asyncio.Task[None] | None = None
        self._warnings = LogThrottle(WARNING_INTERVAL_S)
        self._started_s = self._succeeded_s = self._clock.monotonic()
        self._is_fenced = False
        """Whether this broker has itself found that the backup is another's. It then makes no further attempt."""
        self._fenced_by: str | None = None
        """The generation that has taken the backup over. Only such a fence can be lifted without a restart."""
        self._status = BackupStatus()
        self._current: Instant | None = None
        """The backup has everything that was committed then."""
        self._proven: Instant | None = None
        """When the latest check that found no damage began. Neither instant moves back with a new coordinator."""
        self._deletions: dict[Uuid, float] = {}
        """Since when each expired remote segment waits for a cut."""

    @property
    def status(self) -> BackupStatus:
        """A store that hangs raises no error, so a lack of progress counts as a failure too."""
        status, now_s = replace(self._status, unproven_ms=int(self.proven_age_s * 1000)), self._clock.monotonic()
        if (current := self._current) is not None:
            status = replace(status, current_ms=current.wall_ms, age_ms=int((now_s - current.monotonic_s) * 1000))
        if (proven := self._proven) is not None:
            status = replace(status, proven_ms=proven.wall_ms, proven_age_ms=int((now_s - proven.monotonic_s) * 1000))
        silence_s = now_s - self._succeeded_s
        if status.state is State.OK and silence_s > QUIET_INTERVALS * self._context.interval_s + SLOW_POINT_S:
            reason = f"the next point has been in progress for {silence_s:.0f} s; the store may be too slow"
            return replace(status, state=State.FAILING, reason=reason)
        return status

    @property
    def is_started(self) -> bool:
        """A read-only copy never starts its backup, and reports none."""
        return self._task is not None

    @property
    def age_s(self) -> float:
        """The age of the newest state that the backup is known to have; until one is known, that of this process."""
        return self._age_s(self._current)

    @property
    def proven_age_s(self) -> float:
        """The time since a check last found the backup restorable; until one has, the age of this process."""
        return self._age_s(self._proven)

    def _age_s(self, instant: Instant | None) -> float:
        return self._clock.monotonic() - (self._started_s if instant is None else instant.monotonic_s)

    @property
    def uploaded_bytes(self) -> int:
        return self._participant.uploader.uploaded_bytes

    def may_change_tiered_storage(self) -> bool:
        """A fenced cluster shares its remote segments with the cluster that owns the backup."""
        status = self.status
        # While it starts, it is not known yet whose backup this is.
        return status.state is not State.FENCED and (status.is_owner or status.state is not State.STARTING)

    def point_time_ms(self) -> int:
        """Returns the time that a point would get now, by this broker's clock or, if later, by the coordinator's."""
        status = self.status
        return max(self._context.point_clock.wall_ms(), status.point_ms, status.current_ms + status.age_ms)

    def may_delete(self, segment_id: Uuid, time_ms: int) -> bool:
        """Whether no point needs a remote segment whose deletion began at this time. Whatever the clocks say, the
        newest point may need it until the backup has a cut from after the first call."""
        if not self.is_expired(time_ms):
            return False
        asked_s = self._deletions.setdefault(segment_id, self._clock.monotonic())
        if self._current is None or self._current.monotonic_s <= asked_s:
            return False
        del self._deletions[segment_id]
        return True

    def is_expired(self, time_ms: int) -> bool:
        """Whether all points that can be restored are later than this time."""
        return self.status.oldest_ms > time_ms + _clock_margin_ms(self._context)

    async def handle(self, request: bytes) -> bytes:
        """Answers another broker."""
        try:
            call: Call = msgspec.msgpack.decode(request, type=Call)
        except msgspec.DecodeError as error:
            return msgspec.msgpack.encode(Reply(error=f"it cannot read the request: {error}"))
        return msgspec.msgpack.encode(await self._handle(call))

    async def _handle(self, call: Call) -> Reply:
        if isinstance(call, GetStatus):
            return Reply(status=self.status)
        return await self._participant.handle(call)

    def start(self) -> None:
        tiered = self._context.tiered
        if tiered is not None and tiered.format.key_pair is not None:
            location = self._context.store.location
            logger.warning(
                "Tiered storage is encrypted, but the backup in %s is not: use the store's encryption", location
            )
        self._task = asyncio.create_task(self._run())

    async def _run(self) -> None:
        interval_s = self._context.interval_s
        backoff = Backoff(RETRY_S, interval_s)
        while True:
            begun_s, uploaded_bytes = self._clock.monotonic(), self.uploaded_bytes
            try:
                await self._step()
            except Exception as error:
                self._failed(error)
                # A backlog is uploaded in several attempts, which must not back off.
                is_progress = isinstance(error, RetryError) and self.uploaded_bytes > uploaded_bytes
                await asyncio.sleep(interval_s if isinstance(error, UnsupportedError) else backoff.next_delay())
                if is_progress:
                    backoff.reset()
            else:
                backoff.reset()
                self._succeeded_s = self._clock.monotonic()
                # Tiered storage waits for the end of this state, so the coordinator is asked more often.
                is_starting = self.status.state is State.STARTING
                await asyncio.sleep(begun_s + min(interval_s, 1.0 if is_starting else interval_s) - self._succeeded_s)

    async def _step(self) -> None:
        now = self._context.point_clock.now()
        brokers = self._context.image().cluster.brokers.values()
        coordinator_id = min((broker.id for broker in brokers if broker.is_active), default=None)
        # The operator has named the restore that this cluster takes the backup back from.
        if self._fenced_by is not None and self._fenced_by == generation_to_replace(self._context):
            self._is_fenced, self._fenced_by = False, None
        if self._is_fenced:
            return
        if coordinator_id is None:
            raise RetryError("no broker is active")
        if coordinator_id == self._context.config.node_id:
            await self._coordinate()
            return
        if self._coordinator is not None:
            self._stop_coordinating()
        status = (await self._brokers.call(coordinator_id, GetStatus())).status
        assert status is not None
        self._status = status
        self._current = _later(self._current, _instant(now, status.current_ms, status.age_ms))
        self._proven = _later(self._proven, _instant(now, status.proven_ms, status.proven_age_ms))

    def _stop_coordinating(self) -> None:
        if self._coordinator is not None:
            self._coordinator.checker.close()
        self._writer.close()
        self._coordinator, self._writer = None, PointWriter(self._context)

    async def _coordinate(self) -> None:
        if self._coordinator is None:
            self._coordinator = Coordinator(self._context, self._brokers, self._writer)
        self._coordinator.checker.finish_if_done()
        if (damage := self._damage()) and self._status.state in (State.OK, State.STARTING):
            self._report(State.DAMAGED, damage)  # The repair may take long.
        await self._coordinator.back_up()
        self._coordinator.checker.start_if_due()
        latest = self._writer.latest
        if damage := self._damage():
            self._report(State.DAMAGED, damage)
        elif latest is not None and latest.header.stale:
            self._report(State.INCOMPLETE, describe_stale(latest.header.stale, self._context.image()))
        else:
            self._report(State.OK, "")

    def _damage(self) -> str:
        return "" if self._coordinator is None else self._coordinator.checker.damage or self._coordinator.gaps

    def _failed(self, error: Exception) -> None:
        """Turns a failed step into a state of the backup."""
        if isinstance(error, FencedError):
            self._is_fenced = True
            self._status = replace(self._status, shares_segments=not isinstance(error, OtherClusterError))
            self._fenced_by = error.generation if isinstance(error, TakenOverError) else None
        elif self._status.state is State.FENCED and self._coordinator is None:
            return  # It stays fenced while the coordinator cannot be reached.
        if isinstance(error, RetryError):
            # Races are ordinary, so they count as a failure only if they last. The first point may need many attempts.
            if self.status.point == 0 and self._writer.is_owner:
                self._report(State.STARTING, f"there is no backup yet: {error}")
            elif self._clock.monotonic() - self._succeeded_s > QUIET_INTERVALS * self._context.interval_s:
                self._report(State.FAILING, str(error))
        elif isinstance(error, BackupError | StoreError):
            self._report(error.state if isinstance(error, BackupError) else State.FAILING, str(error))
        else:
            if self._warnings.is_due(type(error).__name__, self._clock.monotonic()):
                logger.error("The backup failed unexpectedly", exc_info=error)
            # The draft may be half updated.
            self._stop_coordinating()
            self._report(State.FAILING, f"an internal error: {error!r}")

    def _report(self, state: State, reason: str) -> None:
        before, writer, location = self._status, self._writer, self._context.store.location
        shares_segments = before.shares_segments and state is State.FENCED
        self._status = replace(before, state=state, reason=reason, shares_segments=shares_segments)
        if self._coordinator is not None:
            self._current = _later(self._current, self._coordinator.current)
            self._status = replace(self._status, is_owner=writer.is_owner and not self._is_fenced)
            if (proof := self._coordinator.checker.proof) is not None:
                self._proven = _later(self._proven, proof.time)
            self._status = replace(self._status, proven_point=0 if proof is None else proof.point)
        if writer.latest is not None:
            header = writer.latest.header
            oldest_ms = writer.oldest_ms if dates_order_points(header, _clock_margin_ms(self._context)) else -1
            self._status = replace(self._status, point=header.number, point_ms=header.time_ms, oldest_ms=oldest_ms)
        if state is State.OK:
            if before.state is not State.OK:
                logger.info("The backup in %s is up to date, at point %d", location, self.status.point)
        elif state is not State.STARTING and self._warnings.is_due(state, self._clock.monotonic()):
            level = logging.ERROR if state in (State.FENCED, State.DAMAGED) else logging.WARNING
            logger.log(level, "The backup in %s is %s: %s", location, state, reason)

    async def stop(self, *, is_clean: bool) -> None:
        """The broker must have stopped serving. After a clean stop it writes a final point."""
        if self._task is None:
            return
        self._task.cancel()
        await asyncio.wait((self._task,))
        if self._coordinator is not None:
            self._coordinator.checker.close()
        self._participant.drop_cut()
        self._brokers.close()
        try:
            if is_clean and self.status.state not in (State.FENCED, State.UNSUPPORTED):
                timeout_s = self._context.config.barnabas_backup_stop_timeout_ms / 1000
                deadline_s = self._clock.monotonic() + timeout_s
                if await self._write_final_point(timeout_s) and await self._check_clean_stop(deadline_s):
                    logger.info("The backup in %s has all records of this broker", self._context.store.location)
        finally:
            self._writer.close()

    async def _write_final_point(self, timeout_s: float) -> bool:
        context, reason = self._context, _TIMEOUT_TEXT
        try:
            async with asyncio.timeout(timeout_s):
                while True:
                    try:
                        await write_final_point(context, self._writer, self._participant.uploader)
                    except (BackupError, StoreError) as error:
                        reason = str(error)
                        # Another attempt cannot succeed.
                        if isinstance(error, FencedError | UnsupportedError):
                            break
                        if isinstance(error, StoreError) and not error.retriable:
                            break
                        # Random, because brokers that stop together compete for the same point number.
                        await asyncio.sleep(RETRY_S * (1 + context.environment.random.random()))
                    else:
                        return True
        except TimeoutError:
            pass
        logger.error("The backup in %s may lack this broker's last records: %s", context.store.location, reason)
        return False

    async def _check_clean_stop(self, deadline_s: float) -> bool:
        """Returns False, and logs why, if the latest point is a clean stop that may not be restorable."""
        context, writer, reason = self._context, self._writer, ""
        if writer.latest is None or not writer.latest.header.is_clean_stop:
            return True
        maintenance = Maintenance(writer.erasure)
        checker = Checker(context, writer, maintenance)
        if self._coordinator is not None:
            checker.damaged_objects = self._coordinator.checker.damaged_objects
        try:
            async with asyncio.timeout(deadline_s - self._clock.monotonic()):
                await repair_final_point(context, writer, self._participant.uploader, checker, maintenance)
        except (BackupError, StoreError, TimeoutError) as error:
            reason = str(error) or _TIMEOUT_TEXT
        if checker.damage:
            logger.error(
                "The backup in %s is damaged: %s. Keep the disks: the next start repairs it from them",
                context.store.location,
                checker.damage,
            )
        elif reason:
            logger.warning("The last point of the backup in %s is not checked: %s", context.store.location, reason)
        return not (checker.damage or reason)


def _clock_margin_ms(context: BackupContext) -> int:
    return min(CLOCK_SKEW_MS, context.config.barnabas_backup_window_ms)


def _instant(now: Instant, time_ms: int, age_ms: int) -> Instant | None:
    """Returns a time of the coordinator's status. An earlier release sends no age."""
    if time_ms < 0:
        return None
    return Instant(now.monotonic_s - (max(now.wall_ms - time_ms, 0) if age_ms < 0 else age_ms) / 1000, time_ms)


def _later(first: Instant | None, second: Instant | None) -> Instant | None:
    return max(filter(None, (first, second)), default=None)
