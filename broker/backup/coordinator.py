"""The backup coordinator: makes a backup point once per interval, if anything has changed. It runs on the active broker
with the lowest id.

1. Poll: the coordinator asks all brokers whether a log has changed. If the logs and the metadata are unchanged, it
   makes no point. While idle, it occasionally checks that the store has not been replaced, and that no restored cluster
   has taken over the backup.
2. Cut: all brokers briefly stop their high watermarks from advancing, and report the high watermarks to the coordinator
   (participant.py). A reported offset is called the log's *position*.
3. The coordinator brings its metadata up to date. It discards a position if the partition's leader epoch has changed
   since the cut.
4. Each broker uploads the new records up to its positions.
5. The coordinator writes the point.

A partition without a valid position is *stale*. That is normal during an election, so the coordinator starts over. If
the partition stays stale, points are written anyway and marked as incomplete.

Steps 3 to 5 normally process only the partitions that have changed since the latest point. But in these cases, they
process all partitions:

- The new point is a full one, rather than a list of changes.
- The previous attempt did not succeed for all partitions.
- The topics have changed since the previous attempt.
- The backup has been reloaded from the store since the previous attempt.

Two brokers may both act as coordinator for a moment. That is safe, because only one of them can create the next point
in the store.
"""

from __future__ import annotations

from collections.abc import Generator, Iterable, Mapping, Sequence
from typing import Final, NamedTuple

from msgspec.structs import replace

from broker.backup.brokers import Brokers, gather
from broker.backup.checker import Checker
from broker.backup.choices import describe_pending, list_backed_up
from broker.backup.context import BackupContext
from broker.backup.cut_positions import CutPositions
from broker.backup.draft import Draft
from broker.backup.expiry import Expiry
from broker.backup.jobs import is_latest, read_time
from broker.backup.maintenance import Maintenance
from broker.backup.messages import Call, Pause, Poll, Reply, Resume, Span, Task, Upload, Uploaded
from broker.backup.participant import PAUSE_MS_MAX
from broker.backup.planning import without_new_remote_segments
from broker.backup.status import BackupError, CheckResult, Instant, RetryError
from broker.backup.writer import PointWriter
from broker.environment.time_slicing import compute_in_slices, group_by, in_slices
from broker.metadata.image import MetadataImage, TopicsImage
from broker.repair.history import Choices, merge_choices
from protocol.ids import Uuid
from protocol.internal_topics import REMOTE_LOG_METADATA_TOPIC
from storage.backup.points import BrokerSettings, PartitionBackup, PartitionKey

PAUSE_MS: Final = 50
"""The initial limit on how long brokers pause their high watermarks for a backup point.

The pause gives the point consistent offsets across brokers. The limit doubles if brokers respond too slowly.
"""
STALE_INTERVALS: Final = 2
"""How many backup intervals to wait for partitions whose leader has not reported a log position. After that, an
incomplete backup point is written without those partitions' new records."""


class Cut(NamedTuple):
    id: Uuid
    time: Instant
    replies: dict[int, Reply]


class _Basis(NamedTuple):
    """The backup coordinator's state at the time of its last backup point.

    `draft` is the `Draft` in which the coordinator builds its points, and `topics` is the topic metadata. If neither
    object has been replaced by the time of the next point, the coordinator processes only the partitions that have
    changed.
    """

    draft: Draft
    topics: TopicsImage


class Coordinator:
    def __init__(self, context: BackupContext, brokers: Brokers, writer: PointWriter, known: CheckResult) -> None:
        self._context = context
        self._clock = context.environment.clock
        self._brokers = brokers
        self._writer = writer
        self.current: Instant | None = None
        """The latest time at which the backup is known to have been up to date, with all committed records."""
        self._digests: dict[int, bytes] = {}
        """By broker id, the digest of the log positions that the broker reported for the last backup point."""
        self._members: list[Uuid] = []
        """The incarnation ids of the unfenced brokers when the backup coordinator last polled them."""
        self._settings: list[BrokerSettings] = []
        """The settings that the unfenced brokers reported when the backup coordinator last polled them."""
        self._pause_ms = PAUSE_MS
        self._stale_since_s: float | None = None
        """When the coordinator began to wait for partitions whose leaders have reported no valid log position; None if
        it is not waiting."""
        self.expiry = Expiry(context, writer)
        self._started = context.now()
        self._listed_s = self._started.monotonic_s
        self._has_written = False
        self._maintenance = Maintenance(writer.erasure)
        self.checker = Checker(context, writer, self._maintenance, known)
        self.gaps = self.stale = ""
        """Descriptions of what the latest backup point lacks. `gaps` describes the offset ranges whose records are
        damaged, and `stale` describes partitions whose leaders reported no valid log position."""
        self._choices: Choices = ()
        self.backed_up_choices: Choices | None = None
        """For each partition whose replicas have diverged, the last `Choice` that the backup has applied. None until
        the brokers have been polled.

        A `Choice` records which of the diverged replicas was kept (see choices.py).
        """
        self.rejected = ""
        """A status text about the partitions whose backup may still hold a rejected replica's records. Empty if there
        are none.

        When replicas have diverged, one is chosen and the others are rejected (see choices.py).
        """
        self.has_succeeded = False
        self._last_cut_s: float | None = None
        self._new_bytes = 0
        """The estimated number of bytes that producers write per backup interval."""
        self._positions = CutPositions()
        self._basis: _Basis | None = None

    async def back_up(self) -> None:
        """Brings the backup up to date. Raises BackupError or StoreError."""
        writer, expiry = self._writer, self.expiry
        if self.current is None and not writer.is_in_sync:
            await self._read_age()
        image, now = self._context.image(), self._context.now()
        members = [broker for broker in image.cluster.brokers.values() if not broker.fenced]
        broker_ids = sorted(broker.id for broker in members)
        polled = await self._call_all(broker_ids, Poll(self._context.store.description))
        self._settings = [BrokerSettings(broker_id, reply.settings) for broker_id, reply in polled.items()]
        self._update_choices(polled)
        incarnations = [broker.incarnation_id for broker in members]
        if incarnations != self._members:
            # A broker that has stopped may have written a point.
            self._members, self._digests = incarnations, {}
            writer.doubt()
        is_expiry_due = expiry.is_due
        is_idle = _digests(polled) == self._digests and not is_expiry_due and not self._has_work(now)
        if is_idle and await self._has_configuration(image) and not await self._finds_other_writer(now):
            self._note_current(now)
            return
        self._digests = {}  # If this attempt fails, the next must not find the cluster idle.
        # Usually the conditional write of the point is enough to detect another writer. While partitions are stale,
        # their leader may have stopped and written a final point.
        if not writer.is_in_sync or writer.is_full_due or is_expiry_due or self._stale_since_s is not None:
            await writer.sync()
        if expiry.needs_room and writer.latest is not None and not writer.is_taking_over:
            await expiry.make_room(writer.latest.header)
            await writer.sync()
        await writer.prepare_store()
        if is_expiry_due:
            await expiry.plan()
        cut = await self._take_cut(broker_ids)
        self._update_choices(cut.replies)
        await self._make_point(cut)
        self._update_choices({})
        self._digests = _digests(cut.replies)
        self._note_current(cut.time)
        self.has_succeeded = True

    def _update_choices(self, replies: Mapping[int, Reply]) -> None:
        reported = {each for reply in replies.values() for each in reply.choices}
        self._choices = merge_choices(reported.union(self._choices), self._context.replicas.has_topic)
        self.backed_up_choices = list_backed_up(self._choices, self._writer.latest)
        self.rejected = describe_pending(self._choices, self.backed_up_choices, self._context.image().topics)

    async def _read_age(self) -> None:
        """Sets `current` to the time of the last complete backup point in the store. The backup's age is measured from
        that time.

        This coordinator may need a long time to write its own first point. The status must show the backup's age even
        before then, because an operator needs the age to decide on a restore.
        """
        await self._writer.sync()
        if (latest := self._writer.latest) is not None:
            self.expiry.found_ms = min(self.expiry.found_ms, latest.header.time_ms)
            time_ms = await self._context.store.call(read_time, latest.header.last_complete, latest.header)
            self.current = self._started.earlier(min(time_ms, self._started.wall_ms))

    async def _has_configuration(self, image: MetadataImage) -> bool:
        """Whether the latest backup point already contains the current metadata and broker settings."""
        return self._writer.has_settings(image, self._settings) and await self._writer.has_metadata(image)

    def _has_work(self, now: Instant) -> bool:
        """Whether a backup point may be needed even though the logs and the metadata are unchanged.

        For example, a point may be needed to repair damage or to erase deleted records.
        """
        writer, maintenance = self._writer, self._maintenance
        is_rewriting = maintenance.is_repairing or maintenance.is_erasing or self._is_erasure_due(now)
        return is_rewriting or writer.draft.needs_full or writer.is_proof_deleted or bool(self.rejected)

    async def _finds_other_writer(self, now: Instant) -> bool:
        """Returns whether another broker or cluster has added a backup point, or the store has been replaced. The store
        is only asked once per `poll_period_s`.

        This check is for an idle cluster, which writes no points. A busy cluster notices either change when the
        conditional write of its next point fails.
        """
        if now.monotonic_s - self._listed_s >= self._context.poll_period_s:
            if not await self._context.store.call(is_latest, self._writer.backup_id, self._writer.next_number - 1):
                self._writer.doubt()
                return True
            self._listed_s = now.monotonic_s
        return False

    def _note_current(self, time: Instant) -> None:
        # An incomplete point may lack committed records of its stale partitions.
        if self._writer.latest is not None and self._writer.latest.header.is_complete:
            self.current = time

    async def _call_all(self, broker_ids: list[int], call: Call) -> dict[int, Reply]:
        return await gather({broker_id: self._brokers.call(broker_id, call) for broker_id in broker_ids})

    async def _take_cut(self, broker_ids: list[int]) -> Cut:
        cut_id, time = self._context.environment.random.uuid(), self._context.now()
        # A single broker reads all its positions in one step of the event loop, and needs no pause.
        limit_ms = self._pause_ms if len(broker_ids) > 1 else 0
        await self._call_all(broker_ids, Pause(cut_id, limit_ms))
        resumes = {each: Resume(cut_id, self._positions.digests.get(each, b"")) for each in broker_ids}
        replies = await gather({each: self._brokers.call(each, call) for each, call in resumes.items()})
        # A broker has resumed by its timer, perhaps before another paused: the positions are not of one instant.
        if limit_ms and not all(reply.was_paused for reply in replies.values()):
            self._pause_ms = min(2 * limit_ms, PAUSE_MS_MAX)
            raise RetryError(f"the brokers did not all respond within {limit_ms} ms")
        self._pause_ms = max(self._pause_ms * 3 // 4, PAUSE_MS)
        return Cut(cut_id, time, replies)

    async def _make_point(self, cut: Cut) -> None:
        writer, positions = self._writer, self._positions
        basis, self._basis = self._basis, None
        # After the cut, so that the image has every topic and every election from before it.
        if not await self._context.refresh_metadata():
            raise BackupError("the metadata quorum does not respond")
        image = self._context.image()
        moved = await self._check_positions(cut, image, basis)
        self._wait_for_leaders(positions.stale, image)
        writer.draft.apply_choices(self._choices, positions.valid)
        await in_slices(self._keep_unlisted_records(image), self._clock)
        optional = await self._optional_spans(cut)
        only = None
        if moved is not None:
            only = sorted(positions.valid.keys() & moved.union(optional, writer.draft.list_unsettled()))
        await in_slices(writer.draft.plan(positions.valid, optional, only), self._clock)
        await self._upload(cut)
        partitions = await compute_in_slices(self._list_partitions(only), self._clock)
        await writer.note_deletions(partitions, only)
        self._measure_rate(cut)
        gaps = ""
        if only is None or self.gaps or any(partitions[key].gaps for key in only):
            gaps = await compute_in_slices(describe_gaps(partitions, image), self._clock)
        if not await self._differs(partitions, only, image):
            self._basis = None if only is None else basis
        else:
            stale, time_ms = positions.stale, cut.time.wall_ms
            header = await writer.write(partitions, image, time_ms, stale, polled=self._settings, only=only)
            self._basis = _Basis(writer.draft, image.topics)
            self.expiry.on_point(header)
            overdue_s = (header.time_ms - writer.oldest_ms) / 1000 - self._context.window_s
            if not self._has_written and overdue_s > self._context.expiry_period_s:
                self.expiry.due_s = 0.0  # A coordinator may never last for a whole period.
            self._has_written = True
        # A check from before the gaps appeared, or were closed, says nothing about this point.
        if bool(gaps) != bool(self.gaps):
            self.checker.drop_proof()
        self.gaps, self.stale = gaps, _describe_stale(positions.stale, image) if positions.stale else ""

    def _measure_rate(self, cut: Cut) -> None:
        """Updates the estimate of how many bytes are produced per backup interval.

        Besides the new records, a backup point uploads some old data again, for example to erase deleted records. The
        higher the estimate, the more old data a point may upload.

        A point that is written late covers several intervals, so the size of its new records is scaled down to one
        interval. Otherwise the estimate would rise, the next point would upload more old data, and that point would be
        even later.
        """
        draft, interval_s = self._writer.draft, self._context.interval_s
        if self._last_cut_s is not None:
            elapsed_s = max(cut.time.monotonic_s - self._last_cut_s, interval_s)
            self._new_bytes = int(draft.new_bytes * interval_s / elapsed_s)
        self._last_cut_s, draft.new_bytes = cut.time.monotonic_s, 0

    async def _check_positions(self, cut: Cut, image: MetadataImage, basis: _Basis | None) -> set[PartitionKey] | None:
        """Validates the log positions that the brokers reported for a backup point.

        Returns the partitions whose positions have changed, or None if all partitions must be processed.
        """
        writer, positions = self._writer, self._positions
        changed = await compute_in_slices(positions.receive(cut.replies), self._clock)
        has_basis = basis is not None and basis.draft is writer.draft and basis.topics is image.topics
        is_enough = has_basis and not writer.is_full_due
        if is_enough and await compute_in_slices(positions.check_changed(sorted(changed)), self._clock):
            return changed
        known = {} if writer.latest is None else writer.latest.partitions
        await in_slices(positions.check_all(image.topics, known), self._clock)
        return None

    def _list_partitions(
        self, only: Sequence[PartitionKey] | None
    ) -> Generator[None, None, dict[PartitionKey, PartitionBackup]]:
        writer, positions = self._writer, self._positions
        known = {} if writer.latest is None else writer.latest.partitions
        partitions = {} if only is None else dict(known)
        for key in positions.valid if only is None else only:
            partitions[key] = writer.draft.partitions[key]
            yield
        # A partition without a valid position keeps what the latest point has.
        partitions.update((key, known[key]) for key in positions.others if key in known)
        return partitions

    def _keep_unlisted_records(self, image: MetadataImage) -> Generator[None]:
        """Keeps the backup's copy of newly tiered records if a restore might not find them in tiered storage.

        The backup normally drops records once they are in tiered storage. To find those records, a restore needs the
        list of remote segments. That list is in the topic `__remote_log_metadata`, which is backed up too.

        If a leader of that topic has not reported its log position, the backed-up list may lack the newest segments.
        The records of those segments must then stay in the backup.
        """
        positions = self._positions
        topic = image.topics.by_name.get(REMOTE_LOG_METADATA_TOPIC)
        if topic is not None and any(topic_id == topic.id for topic_id, _ in positions.stale):
            for key, position in positions.valid.items():
                positions.valid[key] = without_new_remote_segments(self._writer.draft.partitions.get(key), position)
                yield

    def _wait_for_leaders(self, stale: list[PartitionKey], image: MetadataImage) -> None:
        """Raises RetryError to give leaders more time to report their log positions.

        `stale` lists the partitions that have no position yet. The wait ends after `STALE_INTERVALS` backup intervals.
        This method then returns normally, and the caller writes an incomplete backup point.
        """
        now_s, latest = self._clock.monotonic(), self._writer.latest
        # Once this coordinator's points are incomplete, waiting again would only delay the other partitions.
        if not stale or (latest is not None and self._has_written and latest.header.stale):
            self._stale_since_s = None
            return
        if self._stale_since_s is None:
            self._stale_since_s = now_s
        if now_s - self._stale_since_s < STALE_INTERVALS * self._context.interval_s:
            raise RetryError(_describe_stale(stale, image))

    async def _upload(self, cut: Cut) -> None:
        draft, positions = self._writer.draft, self._positions
        tasks = group_by(draft.tasks(), lambda task: positions.leaders[task.key])
        results = await gather({broker: self._upload_on(broker, cut, some) for broker, some in tasks.items()})
        for uploaded in results.values():
            # Applied before any error is raised, so that the next attempt does not upload these ranges again.
            await in_slices(draft.apply(uploaded), self._clock)
        for broker_id, uploaded in results.items():
            uploaded.raise_error(f"broker {broker_id}: ")
        if draft.unfinished:
            problem = next((each.problem for each in results.values() if each.problem), None)
            raise RetryError(problem or f"{len(draft.unfinished)} partitions are still being uploaded")
        if await compute_in_slices(self._maintenance.advance(draft, has_stale=bool(positions.stale)), self._clock):
            # The deleted records leave the store when the points before this one expire.
            draft.needs_full, self.expiry.extra_due_s = True, cut.time.monotonic_s + self._context.window_s

    async def _optional_spans(self, cut: Cut) -> dict[PartitionKey, list[Span]]:
        maintenance, draft = self._maintenance, self._writer.draft
        if self._writer.is_full_due:
            await in_slices(maintenance.begin_consolidation(draft), self._clock)
        if self._is_erasure_due(cut.time):
            await in_slices(maintenance.begin_erasure(draft, cut.time.wall_ms), self._clock)
        return await compute_in_slices(maintenance.plan(draft, self._positions.valid, self._new_bytes), self._clock)

    def _is_erasure_due(self, now: Instant) -> bool:
        """Whether to start erasing deleted records from the backup store.

        The result is False until the brokers have reported their log positions once. The backup coordinator needs those
        reports to know from which logs compaction has removed records.
        """
        is_due = self._writer.erasure.is_due(now.wall_ms, self._context.config.barnabas_backup_window_ms)
        return is_due and self._last_cut_s is not None and not self._maintenance.is_erasing

    async def _upload_on(self, broker_id: int, cut: Cut, tasks: list[Task]) -> Uploaded:
        call = Upload(cut.id, self._writer.next_number, self._writer.backup_id, tasks)
        try:
            while (uploaded := (await self._brokers.call(broker_id, call)).uploaded) is None:
                call = replace(call, tasks=[])
        except BackupError as error:
            return Uploaded(error=str(error).removeprefix(f"broker {broker_id}: "))
        return uploaded

    async def _differs(
        self, partitions: Mapping[PartitionKey, PartitionBackup], only: list[PartitionKey] | None, image: MetadataImage
    ) -> bool:
        """Whether anything has changed that justifies a new backup point.

        A change of leader epochs alone does not count. Suppose that someone starts a copy of this cluster's data
        directories. The copy elects new leaders, even if it never gets a record. If that counted as a change, the copy
        would write a point, and so take the backup away from the original cluster.
        """
        latest = self._writer.latest
        if latest is None or self._writer.draft.needs_full or self._writer.is_proof_deleted:
            return True
        if latest.header.is_clean_stop or set(latest.header.stale) != set(self._positions.stale):
            return True
        keys = partitions if only is None else only
        has_changes = await compute_in_slices(_has_changes(latest.partitions, partitions, keys), self._clock)
        return has_changes or not await self._has_configuration(image)


def _has_changes(
    before: Mapping[PartitionKey, PartitionBackup],
    after: Mapping[PartitionKey, PartitionBackup],
    keys: Iterable[PartitionKey],
) -> Generator[None, None, bool]:
    for key in keys:
        old, new = before.get(key), after[key]
        if old is None or (old != new and replace(old, leader_epoch=new.leader_epoch) != new):
            return True
        yield
    return False


def _digests(replies: Mapping[int, Reply]) -> dict[int, bytes]:
    return {broker_id: reply.digest for broker_id, reply in replies.items()}


def _name_of(key: PartitionKey, image: MetadataImage) -> str:
    topic = image.topics.by_id.get(key[0])
    return "a deleted partition" if topic is None else f"{topic.name}-{key[1]}"


def describe_gaps(
    partitions: Mapping[PartitionKey, PartitionBackup], image: MetadataImage
) -> Generator[None, None, str]:
    found = []
    for key, partition in partitions.items():
        found += [(key, each) for each in partition.gaps]
        yield
    if not found:
        return ""
    (key, gap), others = found[0], f", and {len(found) - 1} more ranges of offsets" if len(found) > 1 else ""
    offsets = f"offsets {gap.start_offset} to {gap.end_offset - 1} of {_name_of(key, image)}"
    return f"it lacks {offsets}{others}, which are damaged on the leader's disk"


def _describe_stale(stale: Sequence[PartitionKey], image: MetadataImage) -> str:
    name = _name_of(stale[0], image)
    others = f" and {len(stale) - 1} more" if len(stale) > 1 else ""
    return f"no leader has reported the committed records of {name}{others}"
