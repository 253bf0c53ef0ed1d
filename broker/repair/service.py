"""Schedules the checks and repairs of this broker's replicas, and reports the damage that cannot be repaired.

Each replica has at most one repair attempt at a time. A failed repair is retried with backoff.
"""

from __future__ import annotations

import asyncio
import heapq
import logging
from contextlib import closing
from dataclasses import dataclass, field
from itertools import islice
from typing import Final

from broker.environment.time_slicing import TimeSlicer
from broker.metadata.registrations import LOST_DIRECTORY
from broker.repair.history import Difference, HistoryFile, Repair
from broker.repair.offline_leaders import OfflineLeaders, has_successor
from broker.repair.single_replicas import may_accept_loss
from broker.replication.publisher import AssignDirectory
from broker.replication.replica import Replica
from broker.replication.replica_manager import ReplicaManager
from common.backoff import exponential_delay
from protocol.errors import ApiError, StorageError
from protocol.extensions.replica_differences import ReplicaDifference
from protocol.extensions.safeguards import Blockage, Reason
from protocol.ids import TopicPartition
from protocol.internal_topics import INTERNAL_TOPICS
from storage.damage.holes import Verdict
from storage.damage.other_records import OtherRecordsError
from storage.failures import TransientStorageError, storage_error
from storage.log import Log
from storage.segment import Segment

logger = logging.getLogger(__name__)

SURVEY_INTERVAL_S: Final = 5.0
RETRY_S: Final = 0.5
RETRY_MAX_S: Final = 30.0
ATTEMPTS_AT_ONCE: Final = 4
READS_PER_SURVEY: Final = 8
DIFFERENCES_LISTED: Final = 400
"""The maximum number of replica differences in one status response. More would not fit."""
RECHECK_BYTES_PER_S: Final = 8 << 20
"""Limits the disk reads for a segment that readers keep reporting as damaged.

The pause between two verifications of the segment is its size divided by this rate. For example, an 80 MiB segment is
verified at most every 10 seconds.
"""


@dataclass(slots=True)
class _Case:
    """The repair state of one replica, from the first sign of damage until nothing is left to check or repair."""

    suspects: set[int] = field(default_factory=set)
    """The base offsets of the segments that may be damaged and must be checked."""
    attempt: asyncio.Task[None] | None = None
    timer: asyncio.TimerHandle | None = None
    failures: int = 0
    problem: str = ""
    is_local_problem: bool = False
    """Whether the repair fails for a reason local to this broker. If so, another replica would be a better leader."""
    has_resigned: bool = False


def _has_impossible_epoch(replica: Replica) -> bool:
    """Whether a follower's log has a leader epoch above the partition's current leader epoch. The leader then rejects
    the follower's fetches.

    The cause is either a log from a diverged history, or a damaged epoch field, which no checksum covers.
    """
    return 0 <= replica.state.leader_epoch < replica.log.leader_epochs.latest and not replica.state.is_leader


def _describe_accepted(log: Log) -> str:
    """Describes the offset ranges that the broker has accepted as lost. The log continues without these ranges.

    Ranges below the log start offset are left out.
    """
    losses = [each for each in log.damage.accepted if log.log_start_offset <= each.end_offset]
    return "; ".join(f"the partition continues without {each}" for each in losses)


def _describe_blockage(replica: Replica) -> Blockage:
    """Returns the facts that `doctor` needs to suggest a remedy for a log's damaged records.

    - `is_only_replica` says whether the partition has no other replica.
    - `trim_offset` is the offset after the last damaged record. The operator can remove the damage by deleting all
      records before this offset. `trim_offset` is None if that deletion is unsafe or impossible, as in a compacted or
      internal topic.
    """
    log = replica.log
    end_offset = log.holes[-1].end_offset
    is_state = log.config.is_compacted or log.topic_partition.topic in INTERNAL_TOPICS
    can_trim = not (is_state or log.config.is_start_frozen) and end_offset <= log.high_watermark
    return Blockage(is_only_replica=len(replica.state.replicas) == 1, trim_offset=end_offset if can_trim else None)


def _describe_difference(difference: Difference) -> str:
    if difference.is_ending:
        return f"replicas had different records at offset {difference.offset}; the later ones are still being compared"
    return f"replicas have different intact records at offset {difference.offset}; nothing overwrites either"


class RepairService:
    def __init__(self, manager: ReplicaManager, history: HistoryFile, assign_directory: AssignDirectory) -> None:
        self._manager = manager
        self._history = history
        self._offline_leaders = OfflineLeaders(manager, assign_directory)
        self._assign_directory = assign_directory
        self._loop = asyncio.get_running_loop()
        self._cases: dict[Replica, _Case] = {}
        self._slots = asyncio.Semaphore(ATTEMPTS_AT_ONCE)
        self._checked_until_s: dict[tuple[TopicPartition, int], float] = {}
        self._lagging: set[tuple[TopicPartition, int]] = set()
        """The partition and fetch offset of each follower that was behind the log end at the last `survey`.

        A follower that is still at the same offset in the next survey may be stuck at a damaged batch.
        """
        self._read: dict[TopicPartition, None] = {}
        """The partitions that are waiting for `log.check_last_read`. That method looks for damage at the offset of the
        log's latest read, because a consumer may be stuck there. The dict is used as an ordered set.
        """
        self._gaps: set[tuple[TopicPartition, int]] = set()
        self._missing: dict[str, str] = {}
        self.differences: dict[Replica, int] = {}
        """For each local replica that seems to differ from another broker's replica, the offset of the difference.

        A repair adds an entry when two replicas seem to hold different records at one offset, although neither record
        is damaged. The `comparison` package then reads the record from both replicas. If that confirms the difference,
        the package stores the difference, and the entry here is removed.
        """
        self._is_stopped = False
        self.repairs = 0
        manager.directories.on_suspicion = self._suspect_from_any_thread

    @property
    def holes(self) -> int:
        return sum(len(each.log.holes) for each in self._cases if not each.is_stopped)

    def count_differences(self) -> int:
        return len(self._history.content.differences.keys() | {str(each.topic_partition) for each in self.differences})

    def list_differences(self) -> list[ReplicaDifference]:
        stored = self._history.content.differences
        return [stored[name].describe() for name in heapq.nsmallest(DIFFERENCES_LISTED, stored)]

    async def stop(self) -> None:
        self._is_stopped = True
        attempts = [each.attempt for each in self._cases.values() if each.attempt is not None]
        for case in self._cases.values():
            if (pending := case.attempt or case.timer) is not None:
                pending.cancel()
        await asyncio.gather(*attempts, return_exceptions=True)

    # Finding work.

    def _suspect_from_any_thread(self, name: TopicPartition, base_offset: int) -> None:
        if (name, base_offset) not in self._checked_until_s and not self._is_stopped:
            self._loop.call_soon_threadsafe(self._suspect, name, base_offset)

    def _suspect(self, name: TopicPartition, base_offset: int) -> None:
        """Schedules a check of a segment that a reader has reported as possibly damaged, unless the segment was checked
        very recently.
        """
        replica = self._manager.find(*name)
        if replica is not None and (name, base_offset) not in self._checked_until_s:
            size = sum(each.size for each in replica.log.segments if each.base_offset == base_offset)
            self._checked_until_s[name, base_offset] = self._manager.clock.monotonic() + size / RECHECK_BYTES_PER_S
            self.request(replica, base_offset)

    def request(self, replica: Replica, *base_offsets: int) -> None:
        """Schedules an attempt to repair the replica.

        The attempt begins by verifying the segments that start at `base_offsets`.
        """
        case = self._cases.setdefault(replica, _Case())
        case.suspects.update(base_offsets)
        if case.attempt is None and not self._is_stopped:
            if case.timer is not None:
                case.timer.cancel()
            case.attempt = self._loop.create_task(self._attempt(replica, case))

    async def wait_for_attempts(self) -> int:
        """Waits until each requested damage check has been attempted. Returns the number of replicas whose checks have
        failed.
        """
        # An attempt that `stop` has cancelled stays in its case.
        while not self._is_stopped and (
            attempts := [
                each.attempt for each in self._cases.values() if each.attempt is not None and not each.failures
            ]
        ):
            await asyncio.wait(attempts)
        if attempts := [each.attempt for each in self._cases.values() if each.attempt is not None]:
            await asyncio.wait(attempts)
        return sum(bool(each.suspects) for each in self._cases.values())

    async def survey(self) -> None:
        """Looks for replicas that need a check or a repair, and updates the problems that `doctor` shows. Call this
        periodically.

        It schedules repairs for the logs that were found damaged when they were loaded. It also checks the batches at
        which followers or consumers have stopped. A broker sends batches without verifying them, so a stuck reader may
        be the only sign of damage.
        """
        manager = self._manager
        lagging = set()
        missing = {}
        gaps: set[tuple[TopicPartition, int]] = set()
        now_s = manager.clock.monotonic()
        slicer = TimeSlicer(manager.clock)
        self._checked_until_s = {key: until_s for key, until_s in self._checked_until_s.items() if until_s > now_s}
        self._offline_leaders.hand_over()
        directories = manager.directories
        damaged = directories.damaged
        directories.damaged = []
        for name in damaged:
            if (replica := manager.find(*name)) is not None:
                self.request(replica)
            elif name in directories.logs:
                directories.damaged.append(name)  # The first metadata image is still being applied.
        for replica in list(manager):
            log = replica.log
            name = replica.topic_partition
            if (defect := log.damage.find_missing(log.log_start_offset)) is not None:
                is_comparable = defect.verdict is Verdict.COMPARE and not replica.state.is_single
                if is_comparable:
                    gaps.add((name, defect.end_offset))
                    if replica not in self._cases:
                        self.request(replica)
                # A gap is reported if the other replicas have not confirmed it since the last survey.
                if not is_comparable or (name, defect.end_offset) in self._gaps or str(name) in self._missing:
                    missing[str(name)] = f"this replica lacks {defect}"
            if log.damage.accepted and (accepted := _describe_accepted(log)):
                missing[str(name)] = accepted
            if _has_impossible_epoch(replica) and replica not in self.differences:
                self.request(replica, *(each.base_offset for each in log.segments))
            if log.last_read_offset is not None:
                self._read[name] = None
            for follower in replica.state.followers.values():
                offset = follower.log_end_offset
                if 0 <= offset < log.log_end_offset and follower.last_fetch_s > now_s - SURVEY_INTERVAL_S / 2:
                    lagging.add((name, offset))
                    if (name, offset) in self._lagging:
                        log.suspect(offset)
            await slicer.pause()
        self._lagging = lagging
        self._missing = missing
        self._gaps = gaps
        for replica, case in self._cases.items():
            self._place_leadership(replica, case)
        self.report()
        for name in list(islice(self._read, READS_PER_SURVEY)):
            del self._read[name]
            if (replica := manager.find(*name)) is not None:
                await manager.executor.run(replica.log.check_last_read)

    # Repairing.

    async def _attempt(self, replica: Replica, case: _Case) -> None:
        """Makes one attempt to repair a replica, and schedules the next attempt if work remains."""
        async with self._slots:
            case.is_local_problem = False
            try:
                await self._repair(replica, case)
            except (OSError, StorageError, ApiError) as error:
                case.problem = getattr(error, "message", str(error))
                case.is_local_problem = True
                self._on_disk_error(replica, error)
            except Exception as error:
                logger.exception("repairing %s failed", replica.topic_partition)
                case.problem = repr(error)
        case.attempt = None
        self._place_leadership(replica, case)
        if replica.is_stopped or not (case.suspects or replica.log.needs_repair):
            del self._cases[replica]
        elif case.suspects and not case.problem:
            self.request(replica)
        else:
            delay_s = exponential_delay(RETRY_S, RETRY_MAX_S, case.failures)
            case.timer = self._loop.call_later(delay_s, self.request, replica)
            case.failures = case.failures + 1
        self.report()

    def _on_disk_error(self, replica: Replica, error: Exception) -> None:
        if isinstance(error, OSError) and not isinstance(error, FileNotFoundError):
            error = storage_error(replica.log.log_dir, error, f"repairing {replica.topic_partition}")
        if isinstance(error, StorageError) and not isinstance(error, TransientStorageError):
            replica.storage_failed(error)

    async def _repair(self, replica: Replica, case: _Case) -> None:
        """Checks the replica's possibly damaged segments, and fetches the damaged or missing records from other
        replicas. The reason for a failure is left in `case.problem`.
        """
        from broker.repair.log_repair import LogChangedError, LogRepair  # Most nodes never need these.
        from broker.repair.peers import NoSourceError, Peers
        from storage.damage.segment_copy import BadCopyError

        log = replica.log
        repair = LogRepair(self._manager, replica, self.note_repair)
        before = self.repairs
        try:
            if _has_impossible_epoch(replica):
                await repair.rebuild_epochs()
            while case.suspects:
                base_offset = min(case.suspects)
                for segment in [each for each in log.segments if each.base_offset == base_offset]:
                    await repair.check(segment)
                case.suspects.discard(base_offset)
            if log.holes and self._may_accept_loss(replica):
                await repair.accept_lost_start()
                if accepted := _describe_accepted(log):
                    self._missing[str(log.topic_partition)] = accepted
            if log.holes and self._is_failing(log.log_dir):
                case.problem = "the disk keeps failing"
                case.is_local_problem = True
                return
            with closing(Peers(self._manager, replica)) as peers:
                case.problem = await repair.fill_holes(peers)
                await repair.compare_gap(peers)
            # The followers cannot get past damage in a batch that only the leader has.
            is_uncommitted = any(each.end_offset > log.high_watermark for each in log.holes)
            case.is_local_problem = peers.is_denied or (is_uncommitted and case.failures > 2)
            await repair.restore_producers()
        except (NoSourceError, LogChangedError) as error:
            case.problem = str(error) or "the log has changed during the repair"
        except OtherRecordsError as error:
            repair.difference = error
            case.problem = str(error)
            case.suspects.clear()
        except BadCopyError as error:
            # The old segment may have more damage by now.
            damaged = [each for each in log.segments if each.holes]
            case.problem = str(error)
            case.is_local_problem = True
            case.suspects.update(each.base_offset for each in damaged)
            self._add_to_history(replica, damaged[0] if damaged else log.active, is_disk_fault=True)
        if repair.difference is not None:
            self.differences[replica] = repair.difference.offset
        if self.repairs != before:
            await self._history.store()

    def _may_accept_loss(self, replica: Replica) -> bool:
        topic = replica.topic_partition.topic
        own_id = self._manager.fetchers.settings.broker_id
        return may_accept_loss(topic, tuple(replica.state.replicas), own_id, is_tiered=replica.log.config.is_tiered)

    def note_repair(self, replica: Replica, segment: Segment, is_disk_fault: bool) -> None:
        self.repairs += 1
        self._add_to_history(replica, segment, is_disk_fault=is_disk_fault)

    def _add_to_history(self, replica: Replica, segment: Segment, *, is_disk_fault: bool) -> None:
        directory_id = self._manager.directories.of(replica.log).id if is_disk_fault else None
        name = f"{replica.topic_partition}@{segment.base_offset}"
        self._history.content.add(Repair(self._manager.clock.wall_ms(), directory_id, name))

    def _is_failing(self, path: str) -> bool:
        directory = self._manager.directories.directories[path]
        return self._history.content.is_failing(directory.id, self._manager.clock.wall_ms())

    def _place_leadership(self, replica: Replica, case: _Case) -> None:
        """Hands the leadership to another replica while this broker cannot repair `replica`. After the repair,
        `replica` may lead again.

        Kafka has no request with which a leader resigns from one partition. Instead, the broker assigns the replica to
        Kafka's special LOST directory, so that the controller treats the replica as offline. The broker does this only
        while another replica is in sync. Otherwise the partition would be left without a leader, or get an unclean
        election.
        """
        manager = self._manager
        known = manager.registration(replica)
        own_id = manager.fetchers.settings.broker_id
        if known is None or replica.is_stopped or case.attempt is not None:
            return
        is_wanted = case.has_resigned or (case.is_local_problem and replica.state.is_leader)
        resigns = is_wanted and has_successor(known, own_id, manager.is_alive) and bool(replica.log.holes)
        directory_id = LOST_DIRECTORY if resigns else manager.directories.of(replica.log).id
        if resigns != case.has_resigned and directory_id is not None:
            case.has_resigned = resigns
            self._assign_directory(replica.topic_id, replica.topic_partition.partition, directory_id)

    def report(self) -> None:
        """Updates the problems that `doctor` shows for this broker: unrepaired damage, missing records, replicas that
        differ, and failing disks.
        """
        manager = self._manager
        details = {Reason.RECORDS_MISSING: dict(self._missing), Reason.SEGMENT_DAMAGED: {}}
        blockages: dict[Reason, dict[str, Blockage]] = {reason: {} for reason in details}
        for replica, case in self._cases.items():
            # Other replicas get a moment to start, or to learn the high watermark.
            if case.failures > (0 if replica.state.is_single else 2) and (holes := replica.log.holes):
                reason = Reason.SEGMENT_DAMAGED if holes[0].is_disk_fault else Reason.RECORDS_MISSING
                name = str(replica.topic_partition)
                blockage = _describe_blockage(replica)
                more = f", and {len(holes) - 1} more ranges" if len(holes) > 1 else ""
                writes = " It takes no writes." if replica.log.is_end_unknown else ""
                cause = "it has no other replica" if blockage.is_only_replica else case.problem
                blockages[reason][name] = blockage
                details[reason][name] = (
                    f"readers of this replica stop at {holes[0]}{more}.{writes} "
                    f"It is not repaired ({cause or 'no other replica is in sync'})"
                )
        proven = self._history.content.differences
        self.differences = {
            replica: offset
            for replica, offset in self.differences.items()
            if not replica.is_stopped and replica.log.log_start_offset <= offset
            if str(replica.topic_partition) not in proven
        }
        details[Reason.REPLICAS_DIFFER] = {
            str(replica.topic_partition): f"{OtherRecordsError(offset)}; repair overwrites neither"
            for replica, offset in self.differences.items()
        } | {name: _describe_difference(each) for name, each in proven.items()}
        details[Reason.DISK_FAILING] = dict.fromkeys(
            filter(self._is_failing, manager.directories.directories),
            "its segments were damaged again and again within a day, and are no longer repaired",
        )
        for reason, active in details.items():
            manager.safeguards.replace(reason, active, blockages.get(reason))
