"""Checks and repairs the segments of one replica.

A *hole* is a range of damaged or missing offsets. How it is filled depends on the log:

- Without compaction, all replicas have the same batches. The missing batches are fetched from any replica.
- With compaction, the replicas have different batches, because each compacts on its own. The fetched batches can
  replace the damaged bytes only if they have exactly the same size. Otherwise the log's closed segments are merged with
  those of an in-sync replica (storage/damage/segment_merge.py).

Disk access runs in the background, and the log stays in use meanwhile. Any step can therefore find that the log has
changed, and raise LogChangedError.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from contextlib import asynccontextmanager, closing, suppress
from functools import partial
from itertools import islice, pairwise
from typing import Final

from broker.repair.peers import NoSourceError, Peers
from broker.repair.sources import rank_sources
from broker.replication.replica import Replica
from broker.replication.replica_manager import ReplicaManager
from common.shielding import shield
from protocol.errors import ApiError, DecodeError
from protocol.records.batch import CURRENT_MAGIC, RecordBatch
from storage.damage.digests import DigestBuilder
from storage.damage.holes import Defect, Evidence, Verdict
from storage.damage.log_verification import LogVerifier, SegmentReport, shows_compaction, widen_gaps
from storage.damage.lost_ends import accept_lost_start, count_lost_first_segments
from storage.damage.other_records import OtherRecordsError, check_replacement, read_intact_batches
from storage.damage.segment_copy import SegmentCopy
from storage.damage.segment_merge import SegmentMerge, find_dependent_offsets
from storage.failures import TransientStorageError
from storage.leftovers import remove_cleaned
from storage.log_setup import rebuild_leader_epochs
from storage.readable_log import floor_of
from storage.segment import Segment
from storage.segment_replacement import SegmentReplacement

logger = logging.getLogger(__name__)


SYNC_TIMEOUT_S: Final = 30.0
COMPARED_BATCHES_MAX: Final = 8
PAUSE_S: Final = 0.2
STEPS_PER_JOB: Final = 8
"""The number of segment verification steps to run in one executor call. With only a megabyte of data per call, the
overhead of the calls would take a quarter of the CPU time.
"""

OnRead = Callable[[int], Awaitable[None]]
OnRepair = Callable[[Replica, Segment, bool], None]
"""A callback for a repaired segment. The last argument is True if the damage was a fault of the disk, such as corrupted
bytes. It is False for other causes, such as a deleted file.
"""


class LogChangedError(Exception):
    """The log was truncated, moved, compacted or deleted during a check or repair, so the findings so far may be out of
    date.
    """


class LogRepair:
    """One attempt to check or repair a replica. After a LogChangedError, the caller needs a new instance."""

    def __init__(self, manager: ReplicaManager, replica: Replica, on_repair: OnRepair) -> None:
        self._manager = manager
        self._replica = replica
        self._on_repair = on_repair
        self._log = replica.log
        self._truncations = replica.log.truncations
        self._lane = manager.executor.lane(f"{replica.log.log_dir}:scrub")
        self._verifier = LogVerifier(replica.log, bypasses_cache=True)
        self.difference: OtherRecordsError | None = None
        """Set if this check or repair has found intact batches whose records differ from another replica's. A repair
        never replaces such batches.
        """

    def _end_of(self, segment: Segment) -> int:
        """Returns the segment's end offset. Raises LogChangedError if the segment is no longer part of the log."""
        log = self._log
        segments = self._log.segments
        number = floor_of(segments, segment.base_offset)
        is_gone = self._replica.is_stopped or self._replica.log is not log or log.failure is not None
        if is_gone or log.truncations != self._truncations or segments[number] is not segment:
            raise LogChangedError
        return segments[number + 1].base_offset if number + 1 < len(segments) else log.log_end_offset

    async def _change[T](self, segment: Segment, work: Callable[[], T]) -> T:
        """Runs `work`, which changes the log, while no append is in progress. Raises LogChangedError if the segment is
        no longer part of the log.
        """

        def checked() -> T:
            self._end_of(segment)
            return work()

        return await self._replica.change_log(checked)

    async def _change_on_thread(self, segment: Segment, work: Callable[[], None]) -> None:
        """Runs `work`, which changes the log and blocks on the disk, on a thread. Appends wait meanwhile.

        Raises LogChangedError if the segment is no longer part of the log.
        """
        done: asyncio.Future[Exception | None] = asyncio.get_running_loop().create_future()

        def checked() -> None:
            self._end_of(segment)
            work()

        self._replica.run_alone(checked, lambda result: None if done.done() else done.set_result(result))
        if (error := await done) is not None:
            raise error

    async def _store_manifest(self) -> None:
        await shield(self._manager.checkpoints.write(self._log.log_dir, [self._log]))

    # Checking.

    async def verify(
        self, segment: Segment, on_read: OnRead | None = None, digests: DigestBuilder | None = None
    ) -> SegmentReport:
        """Reads a segment from the disk and reports its damage, without changing anything. After each read, `on_read`
        is awaited with the number of bytes read, so it can slow the reading down.
        """
        size, end_offset = await self._change(segment, lambda: (segment.size, self._end_of(segment)))
        steps = self._verifier.steps(segment, size, end_offset, digests)
        try:
            while counts := await self._lane.run(lambda: list(islice(steps, STEPS_PER_JOB))):
                if on_read is not None:
                    await on_read(sum(counts))
        except OSError:
            self._end_of(segment)
            raise
        self._end_of(segment)
        return self._verifier.report

    async def check(self, segment: Segment) -> None:
        """Verifies a segment, and records its holes (ranges of damaged or missing offsets). It also rebuilds indexes
        that are wrong, and compares suspicious batches with other replicas.
        """
        log = self._log
        report = await self.verify(segment)
        is_damaged = bool(report.holes) or report.has_wrong_indexes
        if is_damaged and (segment.is_active or segment.awaits_seal):
            await self._close(segment)
            report = await self.verify(segment)
        if report.holes != list(segment.holes):
            await self._manager.journals.release_closed(log, [segment])
            await self._change_on_thread(segment, lambda: self._set_holes(segment, report.holes))
            await self._store_manifest()
        if report.has_wrong_indexes:
            indexes = await self._lane.run(segment.build_indexes)

            def install() -> None:
                segment.set_indexes(*indexes)
                segment.aborted = report.aborted
                segment.seal(sync=True)
                log.files.sync_dir(log.directory)

            await self._change_on_thread(segment, install)
            logger.warning("%s: rebuilt the indexes of %s, which were wrong", log.topic_partition, segment.path())
            self._on_repair(self._replica, segment, False)
        if report.doubts:
            with closing(Peers(self._manager, self._replica)) as peers:
                await self._compare_doubts(segment, report.doubts, peers)
                await self._fill(segment, await self._lane.run(widen_gaps, segment, report.doubts), peers)

    async def _compare_doubts(self, segment: Segment, doubts: Sequence[Defect], peers: Peers) -> None:
        """Compares the committed batches in the suspicious parts of a segment (`doubts`) with an in-sync replica's
        records. If the records differ, the error is stored in `self.difference`.

        The comparison works even if the other replica has split the records into batches differently.
        """
        batches = await self._lane.run(
            lambda: [each for doubt in doubts for each in read_intact_batches(segment, doubt)]
        )
        try:
            for batch in batches:
                if batch.next_offset <= self._log.high_watermark:
                    await peers.compare(batch)
        except OtherRecordsError as error:
            self.difference = error

    async def _close(self, segment: Segment) -> None:
        """Rolls the log if `segment` is the active segment, and syncs the log. If a damaged segment stayed unsynced,
        recovery after a crash would mistake the damage for a torn write, and delete all later records.
        """
        log = self._log
        clock = self._manager.clock
        await self._change(segment, lambda: log.roll(clock.wall_ms()) if segment.is_active else None)
        if not await self._manager.flush(self._replica, SYNC_TIMEOUT_S) or segment.is_active:
            raise LogChangedError

    def _set_holes(self, segment: Segment, holes: Sequence[Defect]) -> None:
        """Tells the log which offset ranges of the segment are damaged or missing. If the segment's file has vanished,
        an empty segment replaces it.
        """
        log = self._log
        if not holes or holes[0].evidence is not Evidence.LOST_SEGMENT:
            log.set_holes(segment, holes)
        elif log.files.exists(segment.path()):
            raise LogChangedError  # It was being renamed.
        else:
            log.replace_lost_segment(segment, holes[0], self._manager.clock.wall_ms())

    async def rebuild_epochs(self) -> None:
        """Rebuilds the log's leader epoch cache from its batches, leaving out epochs above the partition's current
        leader epoch.

        A batch with a higher epoch is a sign of a fault. The number of such batches suggests which fault:

        - A single batch probably has a damaged epoch field.
        - Several batches may mean that this log has diverged from the leader's log. Leaving out their epochs would hide
          the divergence, so their records are first compared with an in-sync replica. Raises OtherRecordsError if the
          records differ, and NoSourceError if no replica is available for the comparison.
        """
        log = self._log
        epoch_max = self._replica.state.leader_epoch
        batches = (batch for each in list(log.segments) for batch in each.intact_batches(0))
        later = (each for each in batches if each.partition_leader_epoch > epoch_max and each.is_valid_crc())
        sample: list[RecordBatch] = []
        with suppress(ApiError, DecodeError):  # The checks of the segments follow.
            await self._lane.run(sample.extend, islice(later, COMPARED_BATCHES_MAX))
        if len(sample) > 1:
            with closing(Peers(self._manager, self._replica)) as peers:
                compared = [await peers.compare(each) for each in sample]
            if not any(compared):
                raise NoSourceError("no in-sync replica confirms the records of its last leader epochs")

        def rebuild() -> None:
            rebuild_leader_epochs(log.leader_epochs, log.segments, epoch_max)
            if log.leader_epochs.latest < 0:  # Without any epoch, the leader would not check for divergence.
                log.leader_epochs.assign(0, log.local_start_offset)

        await self._change_on_thread(log.active, rebuild)
        logger.warning("%s: rebuilt the leader epochs, which went beyond the leader's", log.topic_partition)

    async def compare_gap(self, peers: Peers) -> None:
        """Checks whether other replicas have the same gap in their offsets as this log.

        A gap that other replicas share may come from compaction. If the check confirms the gap, the log stops reporting
        those offsets as missing.
        """
        log = self._log
        gap = self._log.missing
        if gap is None or gap.verdict is not Verdict.COMPARE or not peers.ids:
            return
        if (await peers.count_skipping(gap) or 0) >= (1 if log.may_have_gaps else len(peers.ids)):
            log.damage.confirm_gap(gap, log.log_start_offset)

    async def accept_lost_start(self) -> None:
        """Accepts the loss of any segment files at the start of the log, by moving the log start offset past those
        segments.
        """
        log = self._log
        if count_lost_first_segments(log) and log.segments_owner is None:
            await self._change(log.segments[0], lambda: accept_lost_start(log, self._manager.clock.wall_ms()))
            self._replica.wake_idle()
            await self._store_manifest()

    # Filling.

    async def fill_holes(self, peers: Peers) -> str:
        """Replaces the log's damaged or missing records with copies from other replicas.

        Returns the reason why some records remain damaged, or an empty string if all were repaired.
        """
        log = self._log
        problem = ""
        for segment in [each for each in log.segments if each.holes]:
            if segment is log.segments[0] and not segment.size and self._end_of(segment) <= log.tiered_end_offset:
                # Its records are read from remote storage from now on.
                await self._change(segment, lambda: log.drop_lost_segments(1, self._manager.clock.wall_ms()))
            elif not log.damage.is_being_merged or not peers.ids:
                problem = await self._fill(segment, segment.holes, peers) or problem
        if log.holes and log.may_have_gaps and peers.in_sync:
            try:
                await self._merge(peers)
            except NoSourceError as error:
                problem = str(error)
        if log.holes and not problem:
            return peers.problem
        return problem

    async def _fetch(self, segment: Segment, defect: Defect, peers: Peers, copy: SegmentCopy | None) -> None:
        """Fetches the batches for a damaged part of the segment (`defect`) from other replicas, and appends them to
        `copy`, if one is given.

        Raises NoSourceError if the other replicas have none of these batches. For a compacted log, it also raises
        NoSourceError unless the fetched batches have exactly the size of the damaged part.
        """
        log = self._log
        size = 0
        start_offset = max(defect.start_offset, log.log_start_offset)
        if start_offset >= defect.end_offset:
            return
        is_comparable = not log.may_have_gaps or self._is_in_sync
        ids = (peers.in_sync if log.may_have_gaps else peers.ids) if is_comparable else []
        problem = "no other replica has them"
        async for found in peers.read(start_offset, defect.end_offset, ids, allows_gaps=defect.is_hole):
            if isinstance(found, range):
                problem = peers.problem
                if log.may_have_gaps:
                    raise NoSourceError(problem)
                if copy is not None:
                    await self._lane.run(copy.keep_part, defect, found)
            elif defect.is_hole or all(map(self._has_expected_epoch, found)):
                await self._lane.run(check_replacement, segment, defect, found)
                size += sum(each.size for each in found)
                if copy is not None:
                    await self._lane.run(copy.append_batches, found)
                    await self._replica.change_log(partial(self._correct_epochs, found))
        if not size or (log.may_have_gaps and size != defect.end_position - defect.position):
            raise NoSourceError(problem)

    def _correct_epochs(self, batches: Sequence[RecordBatch]) -> None:
        """Corrects the start offsets in the leader epoch cache from the fetched batches.

        If an epoch's first batch was damaged, recovery has recorded a start offset that is too high.
        """
        for each in batches:
            self._log.leader_epochs.lower_start(each.partition_leader_epoch, each.base_offset)

    def _has_expected_epoch(self, batch: RecordBatch) -> bool:
        """Whether a fetched batch agrees with this log's leader epochs.

        A batch that disagrees is useless as a replacement, because the next check of the segment would report it as
        suspect.
        """
        epochs = self._log.leader_epochs
        return batch.magic < CURRENT_MAGIC or not epochs.contradict(batch.last_offset, batch.partition_leader_epoch)

    @property
    def _is_in_sync(self) -> bool:
        """Whether this replica is in the ISR.

        For a compacted log, being in the ISR is the only sign that the log has not diverged from other replicas. Leader
        epochs cannot show that, because compaction hides where each epoch began.
        """
        return self._replica.state.is_leader or self._replica.state.is_follower_in_isr

    async def _fill(self, segment: Segment, defects: Sequence[Defect], peers: Peers) -> str:
        """Replaces the segment with a copy in which the damaged parts (`defects`) are filled from other replicas.

        The segment is left unchanged if no part can be filled, or if the gaps in its offsets may come from compaction.

        Returns an error message if the batches for a part could not be fetched, and otherwise an empty string. If
        several parts fail, only the last message is returned.
        """
        log = self._log
        problem = ""
        fillable = []
        for defect in defects:
            try:
                # A segment is not copied for nothing at every attempt.
                await self._fetch(segment, defect, peers, None)
                fillable.append(defect)
            except OtherRecordsError as error:
                self.difference = error
                problem = str(error)
            except NoSourceError as error:
                problem = str(error)
        gaps = [each for each in fillable if each.evidence is Evidence.GAP]
        if not fillable or (gaps and await self._may_be_compaction(segment, gaps, peers)):
            return problem
        async with self._replacing(segment) as copy:
            position = 0
            for defect in defects:
                await self._lane.run(copy.keep, position, defect.position)
                await (
                    self._fetch(segment, defect, peers, copy)
                    if defect in fillable
                    else self._lane.run(copy.keep_defect, defect)
                )
                position = defect.end_position
            await self._lane.run(copy.keep, position, segment.size)
        self._report(segment, fillable, peers)
        if gaps:
            log.damage.clear_missing()
            await self._change(copy.new, lambda: log.distrust_producers(gaps[0].start_offset))
        return problem

    async def _may_be_compaction(self, segment: Segment, gaps: Sequence[Defect], peers: Peers) -> bool:
        """Whether the gaps in the log's offsets may come from compaction, although the topic is no longer compacted.

        For example, a topic is compacted for a while, and then compaction is turned off. A replica that is added later
        copies the leader's log with its gaps, and does not know their cause.

        Such gaps must not be filled. Another replica may still have old values that the leader's compaction has
        removed. Copying from that replica could bring back deleted values without their tombstones.
        """
        log = self._log
        if await self._lane.run(shows_compaction, log.segments):
            await self._replica.change_log(log.note_compacted)
            return True
        # A lost file leaves a gap between segments, so one inside a segment was copied or accepted.
        inside = [each for each in gaps if each.position < segment.size]
        return bool(inside) and await peers.count_skipping(inside[0]) != 0

    async def _merge(self, peers: Peers) -> None:
        """Repairs a compacted log by merging its closed segments with batches from other in-sync replicas.

        The replicas that can supply the most records are asked first.
        """
        log = self._log
        holes = self._log.holes
        clean_end = self._log.first_dirty_offset or 0
        if not self._is_in_sync:
            raise NoSourceError("this replica is not in sync yet")
        end_offset = max(log.high_watermark, clean_end)
        segments = [each for each, after in pairwise(log.segments) if after.base_offset <= end_offset or each.holes]
        sources = await rank_sources(peers, log, self._end_of(segments[-1]))
        for segment in segments:
            await self.check(segment)
        if log.holes != holes or not log.may_have_gaps:
            raise LogChangedError
        dependent = await self._lane.run(find_dependent_offsets, log, sources[0].compacted_holes)
        self._check_no_difference_before(max(dependent.stop, clean_end))
        start_offset = min((holes[0].start_offset, *dependent[:1]))
        await self._change(segments[0], log.begin_merge)
        await self._store_manifest()
        # A tombstone is added before its value, and removed after it. A hole stays to the end, so that an interrupted
        # repair begins again.
        segments = segments[floor_of(segments, start_offset) :]
        earlier = [each for each in segments if dependent and each.base_offset < dependent.stop]
        for segment in [*reversed(segments[len(earlier) :]), *sorted(earlier, key=lambda each: bool(each.holes))]:
            start = max(segment.base_offset, log.log_start_offset)
            end = self._end_of(segment)
            async with self._replacing(segment) as copy:
                merge = await self._lane.run(SegmentMerge, segment, copy, dependent, clean_end)
                async for found in peers.read(start, end, [each.broker_id for each in sources], allows_gaps=True):
                    await self._lane.run(merge.add, found)
                await self._lane.run(merge.finish, end)
            if segment.holes:
                self._report(segment, segment.holes, peers)
        log.end_merge()

    def _check_no_difference_before(self, end_offset: int) -> None:
        """Raises NoSourceError if the replicas are known or suspected to have different records below `end_offset`.

        A compacted log is repaired by merging it with another replica's log. The merge removes the intact local records
        that the other replica lacks. If the replicas differ, that could destroy records that the operator wants to
        keep.
        """
        offset = self._manager.find_difference(self._replica.topic_partition, self._replica.topic_id)
        if offset is not None and offset < end_offset:
            raise NoSourceError(
                f"the replicas differ at offset {offset}, and a repair could remove this side's records"
            )

    def _report(self, segment: Segment, defects: Sequence[Defect], peers: Peers) -> None:
        """Logs a finished repair, and passes it to `on_repair`."""
        defects = [each for each in defects if each.end_offset > self._log.log_start_offset]
        if not defects:
            return  # They were trimmed away, and nothing was fetched.
        sources = "".join(f" from broker {each}" for each in sorted(peers.sources)[:1])
        more = f", and {len(defects) - 1} more ranges" if len(defects) > 1 else ""
        logger.warning("%s: repaired%s %s%s", self._log.topic_partition, sources, defects[0], more)
        self._on_repair(self._replica, segment, defects[0].is_disk_fault)

    @asynccontextmanager
    async def _replacing(self, segment: Segment) -> AsyncIterator[SegmentCopy]:
        """Yields an empty replacement segment for the caller to fill. Afterwards, this verifies the replacement and
        swaps it into the log in place of `segment`.
        """
        log = self._log
        clock = self._manager.clock
        await self._close(segment)
        await self._manager.journals.release_closed(log, [segment])
        while log.segments_owner is not None and log.needs_repair:  # Such a pass ends within a second.
            await asyncio.sleep(PAUSE_S)
        await self._replica.wait_until_idle()  # Retention or the cleaner may be taking the segments on the thread.
        copy = SegmentCopy(log, segment, self._end_of(segment))
        if log.segments_owner is not None or log.replacement is not None:
            raise LogChangedError
        log.claim_segments(self)
        swap = None
        try:
            await self._lane.run(remove_cleaned, log.files, log.directory)
            await self._lane.run(copy.create)
            yield copy
            await self._lane.run(copy.finish)
            swap = await self._change(segment, lambda: SegmentReplacement.begin(log, [segment], copy.new))
            while swap is not None and log.replacement is swap:
                try:
                    if (wait := await self._replica.change_log(lambda: swap.advance(clock.wall_ms()))) is not None:
                        await self._lane.run(wait)
                except TransientStorageError:
                    await asyncio.sleep(PAUSE_S)
        finally:
            log.release_segments(self)
            if swap is None and log.replacement is None:
                copy.new.close()
                await self._lane.run(remove_cleaned, log.files, log.directory)
        await self._store_manifest()

    async def restore_producers(self) -> None:
        """Rebuilds the producer state and the transaction indexes once all damaged offset ranges are repaired.

        Both are derived from the log's batches. If they were derived while the log was damaged, they lack the effects
        of the missing batches.
        """
        log = self._log
        offset = self._log.replay_offset
        if offset is None or log.holes:
            return
        await self._change_on_thread(log.active, lambda: log.replay_producers(offset, self._manager.clock.wall_ms()))
        for segment in log.segments[floor_of(log.segments, offset) :]:
            await self.check(segment)
        if not log.holes:
            await self._change(log.active, lambda: log.set_replay_offset(None))
            self._replica.complete_fetches()
            await self._store_manifest()
