"""Periodically checks that the latest backup point can be restored, and starts repairing any damage.

A backup point is a saved state of the cluster at one instant. A check (check_jobs.py) runs in the background, and does
not delay new backup points. Checks run at startup, at least every hour, at least four times per retention window of the
backup, and when the tiered store changes.

Nothing is repaired in place. The affected data is uploaded again, and a new full backup point refers to the new copies.
The damage stays reported until a later check reads the affected objects successfully, or until the backup no longer
needs them.

The backup's state becomes `failing` in any of these cases:

- The object store rejects a check's request.
- Three checks in a row fail.
- A check takes over ten minutes.
"""

from __future__ import annotations

import asyncio
import logging
from typing import Final

from msgspec.structs import replace

from broker.backup.check_jobs import CheckPoint, Findings, check_remote_segments
from broker.backup.context import BackupContext
from broker.backup.maintenance import Maintenance
from broker.backup.read_budget import ReadBudget
from broker.backup.status import CheckResult, Instant
from broker.backup.writer import PointWriter
from broker.environment.store_clients import Lane
from common.backoff import Backoff
from protocol.extensions.safeguards import Reason
from protocol.internal_topics import REMOTE_LOG_METADATA_TOPIC
from storage.backup.points import PointHeader
from storage.remote.errors import StoreError

INTERVALS_PER_CHECK: Final = 120
PERIOD_S_MAX: Final = 3600.0
ATTEMPTS: Final = 3
SLOW_CHECK_S: Final = 600.0
_TIERED_DAMAGE: Final = "tiered storage is damaged: "

logger = logging.getLogger(__name__)


class Checker:
    def __init__(
        self, context: BackupContext, writer: PointWriter, maintenance: Maintenance, known: CheckResult
    ) -> None:
        self._context = context
        self._clock = context.environment.clock
        self._writer = writer
        self._maintenance = maintenance
        self.result = known
        self.has_checked = False
        self.proven: Instant | None = None
        self.proven_point = 0
        self._running: tuple[asyncio.Task[tuple[Findings, CheckResult]], PointHeader, Instant] | None = None
        self._period_s = min(INTERVALS_PER_CHECK * context.interval_s, context.expiry_period_s, PERIOD_S_MAX)
        self._due_s = self._seed = 0.0
        self._backoff = Backoff(context.interval_s, self._period_s)
        self._failures_count = 0
        self._unread_objects: set[str] = set()
        self._data_budget = ReadBudget(self._period_s)
        self._index_budget = ReadBudget(self._period_s)
        self._tiered_store = self._tiered_store_now()
        writer.on_loss = self._on_loss

    def _tiered_store_now(self) -> tuple[int, str | None]:
        """Returns a value for detecting that the tiered store was replaced. If the value changes, the backup must be
        checked again.

        The value changes in three cases:

        - The broker finds a different store at the tiered storage URL, for example because a volume was unmounted.
        - The broker finds the original store there again.
        - The operator accepts the different store (`barnabas.tiered.accept.store`).
        """
        safeguards, config = self._context.replicas.safeguards, self._context.image().configs.of_cluster()
        return safeguards.count(Reason.TIERED_STORE_REPLACED), config.get("barnabas.tiered.accept.store")

    def start_if_due(self) -> None:
        if (tiered_store := self._tiered_store_now()) != self._tiered_store:
            self._tiered_store = tiered_store
            self.drop_proof()
        latest, now = self._writer.latest, self._context.now()
        is_repairing = self.result.damage and (self._maintenance.is_repairing or self._writer.draft.needs_full)
        if self._running is None and latest is not None and not is_repairing and now.monotonic_s >= self._due_s:
            # A retry must not succeed by reading other objects.
            self._seed = self._seed if self._failures_count else self._context.environment.random.random()
            check = asyncio.create_task(self._check(latest.header, self._seed))
            self._running = check, latest.header, now

    async def _check(self, header: PointHeader, seed: float | None) -> tuple[Findings, CheckResult]:
        context, tiered, topics = self._context, self._context.tiered, self._context.image().topics
        topic = topics.by_name.get(REMOTE_LOG_METADATA_TOPIC)
        job = CheckPoint(
            header,
            topic.id if topic else None,
            self._unread_objects,
            self.result.damaged_objects,
            seed,
            self._data_budget.available_bytes,
        )
        found, segments = await context.store.run(job), self.result.damaged_segments
        if found.tiered_logs and tiered is not None:
            names = {each.id: each.name for each in topics.by_id.values()}
            store = context.store._replace(location=tiered.location, secret=None, lane=Lane.CONTROL)
            problem, segments, found.index_usage = await store.call(
                check_remote_segments,
                found.tiered_logs,
                names,
                tiered.key_pairs,
                set(segments),
                seed,
                self._index_budget.available_bytes,
            )
            found.note(problem and _TIERED_DAMAGE + tiered.mask(problem))
        elif found.tiered_logs:
            found.note("it has tiered topics, but the broker that checks it has no settings for tiered storage")
        elif not header.is_complete and self.result.damage.startswith(_TIERED_DAMAGE):
            found.note(self.result.damage)  # The check of such a point does not get to the remote segments.
        return found, CheckResult(found.problem, "", found.damaged_objects, segments)

    async def finish(self, timeout_s: float) -> None:
        """Waits up to `timeout_s` for the running check of the backup, and applies its result. Must not be called while
        a backup point is being made.
        """
        if self._running is None:
            return
        task, header, begun = self._running
        await asyncio.wait((task,), timeout=timeout_s)
        now_s = self._clock.monotonic()
        if not task.done():
            if now_s - begun.monotonic_s > SLOW_CHECK_S:
                self.result = replace(self.result, failure=f"a check has been running for over {SLOW_CHECK_S:.0f} s")
            return
        self._running = None
        # The delay grows, so that a store which loses everything is not filled again and again.
        self._due_s = now_s + self._backoff.next_delay()
        try:
            found, result = task.result()
        except StoreError as error:
            self._due_s = min(self._due_s, now_s + self._context.poll_period_s)
            self._failures_count += 1
            if self._failures_count >= ATTEMPTS or not error.retriable:
                tiered = self._context.tiered
                self.result = replace(self.result, failure=tiered.mask(str(error)) if tiered else str(error))
            return
        if self._writer.latest is None or header.number < self._writer.latest.header.oldest:
            return  # The point has expired meanwhile.
        self._take(found, result)
        if header.is_complete and not found.problem:
            self._due_s = begun.monotonic_s + self._period_s
            self._backoff.reset()
            if not found.has_gaps:
                self.proven, self.proven_point = begun, header.number

    async def check_final_point(self, header: PointHeader) -> None:
        """Checks that the backup point written at shutdown can be restored. Raises StoreError.

        To keep the shutdown short, this check normally downloads only the data objects that are known to be damaged. If
        the previous check failed, this check also downloads a random sample of the other objects.
        """
        self._take(*await self._check(header, self._seed if self.result.failure else None))

    def _take(self, found: Findings, result: CheckResult) -> None:
        latest, draft = self._writer.latest, self._writer.draft
        # Damage that cannot be repaired must not lift the budgets for ever.
        has_new_damage = bool(found.problem) and not self.result.damage
        self._data_budget.record_check(found.data_usage, has_found_damage=has_new_damage)
        self._index_budget.record_check(found.index_usage, has_found_damage=has_new_damage)
        self.result, self.has_checked, self._failures_count = result, True, 0
        self._unread_objects = found.unread_objects
        if found.oldest and latest and latest.header.oldest < found.oldest.number <= latest.header.base:
            logger.error("The backup points before %d have disappeared from the store", found.oldest.number)
            draft.give_up_before(found.oldest)
        if found.problem:
            self.proven_point = 0
            self._writer.doubt()  # The store may have been emptied, and be another cluster's by now.
            self._maintenance.begin_repair(draft, found.lost_keys, found.damaged_ranges)

    def _on_loss(self, problem: str) -> None:
        logger.error("The backup in %s must be repaired: %s", self._context.store.location, problem)
        self.result = replace(self.result, damage=problem)
        self.drop_proof()

    def drop_proof(self) -> None:
        """Marks the backup as unchecked, and makes a new check due at once.

        Call this when earlier checks no longer prove that the backup can be restored. For example, the tiered store may
        have changed. A running check is cancelled, since its result would be outdated too.
        """
        if self._running is not None and not (task := self._running[0]).cancel() and not task.cancelled():
            task.exception()  # Otherwise asyncio logs it.
        self.proven_point, self._running, self._due_s = 0, None, 0.0
