"""Moves a group's committed offsets back after a log has lost its last records, so that the group skips no new records.

For example, a group has committed offset 100, and a power failure moves the log end offset back to 90. New records get
the offsets from 90 on, so the group has to continue at 90. `broker/metadata/losses.py` tells the coordinator about such
losses.

Stored offsets: an offset that was committed before the loss may have to be moved back. The coordinator recognizes such
an offset by its commit time. If the coordinator's clock is behind, a new commit could look older than the loss. So a
new commit always gets a time after the loss. A background sweep stores the corrected offsets. Until the sweep has
finished, offsets are also corrected whenever they are read.

Incoming commits: a consumer that keeps running through the loss still has position 100 in memory, and may commit it
later. So commits are checked for one day after the loss. An old position is recognized by its old leader epoch. But
many clients send no epoch. For a classic group of such clients, the coordinator may force a rebalance
(loss_rebalances.py). The members then read the corrected offsets and start a new generation. A commit from an earlier
generation counts as an old position. An eager generation that began after the loss has no old positions.
"""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Iterable, Iterator, Sequence, Set
from functools import partial
from typing import TYPE_CHECKING, Final

import msgspec

from broker.coordinator.groups.classic.classic_group import ClassicGroup
from broker.coordinator.groups.classic.members import COOPERATIVE_ASSIGNOR
from broker.coordinator.groups.loss_rebalances import LossRebalances
from broker.coordinator.groups.offset_records import build_offset_record
from broker.coordinator.groups.offsets import OffsetAndMetadata, OffsetKey, OffsetStore
from broker.coordinator.runtime.shard import NOTHING, CoordinatorResult, ShardTimers
from broker.coordinator.runtime.sweep import Sweep
from broker.metadata.losses import RECENT_MS, Adjustment, Losses
from protocol.constants import LATEST, NO_EPOCH
from protocol.coordinator.serde import CoordinatorRecord
from protocol.errors import ApiError, ErrorCode
from protocol.extensions.log_recovery import Loss
from protocol.ids import TopicPartition
from protocol.messages.offset_commit import OffsetCommitRequest
from protocol.messages.txn_offset_commit import TxnOffsetCommitRequest

if TYPE_CHECKING:
    from broker.coordinator.groups.classic.classic_groups import ClassicGroups

SWEEP_KEY: Final = ("move-offsets-back",)
EXPIRY_KEY: Final = ("forget-losses",)
RETRY_MS: Final = 1000
OLD_POSITIONS_MAX: Final = 10_000
"""The maximum number of entries in `LostOffsets._old_positions`.

After a partition has lost records, a group's first commit in that partition may contain an outdated position. An entry
remembers that first commit. At the limit, the oldest entry is dropped. The group's next commit then looks like a first
commit again, and may be moved back by mistake. The group may read some records twice, but never skips any.
"""
POLL_INTERVAL_MS: Final = 300_000
"""For this long after a log has lost records, the coordinator expects outdated positions from consumers that use
`assign()`.

Such a consumer commits without a generation, and so does an admin tool. The coordinator cannot tell these commits
apart. During this time, it treats such a commit as a consumer's, and may move the offset back. Afterwards, it treats
the commit as an admin tool's.
"""


class LostOffsets:
    """Lowers one shard's committed offsets after a log has lost records. This covers stored offsets and incoming
    commits.
    """

    def __init__(
        self,
        losses: Losses,
        store: OffsetStore,
        classic: ClassicGroups,
        rebalances: LossRebalances,
        timers: ShardTimers,
    ) -> None:
        self.losses = losses
        self.corrects_reads = False
        """Whether OffsetFetch must check its results for offsets that point to lost records, and move such offsets
        back.

        This becomes True when a log loses records. It becomes False again once a day has passed and all corrected
        offsets are stored.
        """
        self._store = store
        self._classic = classic
        self._rebalances = rebalances
        self._timers = timers
        self._known_from: dict[TopicPartition, tuple[int, int]] = {}
        """Maps each partition that has lost records to (time of the loss, offset).

        The offset is where this shard's `__consumer_offsets` log ended when the shard learned of the loss. The commit
        records before that point in the log were accepted before the shard knew of the loss.
        """
        self._old_positions: OrderedDict[OffsetKey, int] = OrderedDict()
        """For each group and partition, an offset that is assumed to be the consumer's position from before a loss of
        records.

        Normally a commit's leader epoch shows whether its position is old, but some clients always send epoch 0. For
        example, the log is shortened to 90, and such a client then commits 100. This is the client's first commit
        beyond 90, so 100 is remembered here as the old position. The commit is moved back to 90, and so are repeated
        commits of 100. A later commit of 101 differs from the old position, so it is stored unchanged.
        """
        self._is_sweeping = False
        self._is_sweep_due = False

    def on_loaded(self) -> None:
        """Corrects offsets for logs that lost records before this broker became the coordinator.

        The previous coordinator may have missed those losses.
        """
        if not self.losses.by_topic:
            return
        latest = {
            topic: max(losses[-1].time_ms for losses in partitions.values())
            for topic, partitions in self.losses.by_topic.items()
        }
        for group in self._classic.groups.values():
            since_ms = group.current_state_timestamp_ms or 0
            self._end_generation(group, (topic for topic, time_ms in latest.items() if time_ms >= since_ms), since_ms)
        self._schedule_sweep(0)

    def on_losses(self, partitions: Set[TopicPartition], end_offset: int) -> None:
        """Starts correcting the offsets in partitions whose logs have just lost records.

        `end_offset` is the current end of this shard's `__consumer_offsets` log. All commits below that offset were
        accepted before the shard knew of the losses.
        """
        new = {each: losses[-1] for each in partitions if (losses := self.losses.of(*each))}
        self._known_from = {key: each for key, each in self._known_from.items() if self.losses.of(*key)}
        self._known_from |= {key: (loss.time_ms, end_offset) for key, loss in new.items()}
        self._old_positions.clear()
        self._rebalances.forget_deleted_groups()
        topics, since_ms = {each.topic for each in new}, min((each.time_ms for each in new.values()), default=0)
        for group in self._classic.groups.values():
            group.generation_ms = min(group.generation_ms, since_ms)  # Its members have read uncorrected offsets.
            self._end_generation(group, topics, since_ms)
        self._schedule_sweep(0)

    def _end_generation(self, group: ClassicGroup, topics: Iterable[str], since_ms: int) -> None:
        if not group.is_empty and any(map(group.is_subscribed_to, topics)):
            self._rebalances.end_generation(group, since_ms, partial(self._has_read_lost_records, group))

    def _has_read_lost_records(self, group: ClassicGroup) -> bool:
        keys = self._store.keys_in(group.group_id, self.losses.by_topic)
        return any(
            self._is_beyond_loss(key) or self._was_moved_back(key) for key in keys if group.is_subscribed_to(key.topic)
        )

    def _expire(self, now_ms: int) -> CoordinatorResult[None]:
        if (left_ms := self.losses.latest_ms + RECENT_MS - now_ms) > 0:
            self._timers.schedule(EXPIRY_KEY, left_ms, self._expire)
        elif not (self._is_sweeping or self._is_sweep_due):
            self.corrects_reads = False
            self._rebalances.by_group.clear()
            self._old_positions.clear()
        return NOTHING

    # ---- stored offsets

    def correct(self, topic: str, partition: int, stored: OffsetAndMetadata) -> OffsetAndMetadata:
        """Returns a stored offset as clients should see it.

        If the log has lost records since the commit, the offset is moved back. For example, offset 100 becomes 90 if a
        power failure has moved the log end offset back to 90.
        """
        losses = self.losses.of(topic, partition)
        if not losses:
            return stored
        offset = stored.committed_offset
        time_ms, known_from = self._known_from.get(TopicPartition(topic, partition), (-1, -1))
        for loss in losses:
            is_old = stored.commit_timestamp_ms <= loss.time_ms or (
                loss.time_ms == time_ms and stored.record_offset < known_from
            )
            if is_old and loss.end_offset >= 0:
                offset = min(offset, loss.end_offset)
        # Epoch 0 beyond a loss may be an old position. A client that means it finds that out by validating the epoch.
        if stored.leader_epoch == 0 and any(0 <= loss.end_offset < offset for loss in losses):
            return msgspec.structs.replace(stored, committed_offset=offset)
        if offset == stored.committed_offset and not 0 <= stored.leader_epoch < losses[-1].leader_epoch:
            return stored
        # Sarama commits the epoch that it has read with all later offsets, which would then count as old.
        return msgspec.structs.replace(stored, committed_offset=offset, leader_epoch=NO_EPOCH)

    def _was_moved_back(self, key: OffsetKey) -> bool:
        """Whether a committed offset seems to have been moved back already, after its partition lost records.

        For example, the log was shortened to 90. An offset counts as moved back if it is exactly 90 and was stored
        after the loss.

        A group that has read lost records may need a rebalance to reset its members' positions. The previous
        coordinator may have moved the offset back, and then stopped before that rebalance. This check lets the new
        coordinator still recognize such a group.
        """
        return any(
            each.committed_offset == loss.end_offset >= 0 and each.commit_timestamp_ms > loss.time_ms
            for loss in self.losses.of(key.topic, key.partition)[-1:]
            for each in self._store.all_of(*key)
        )

    def _is_beyond_loss(self, key: OffsetKey) -> bool:
        return any(
            self.correct(key.topic, key.partition, each).committed_offset < each.committed_offset
            for each in self._store.all_of(*key)
        )

    def _schedule_sweep(self, delay_ms: int) -> None:
        self._is_sweep_due = self.corrects_reads = True
        if not self._is_sweeping:
            self._timers.schedule(SWEEP_KEY, delay_ms, self._sweep)

    def _sweep(self, now_ms: int) -> CoordinatorResult[None]:
        """Starts a background pass that stores corrected offsets for the topics that have lost records."""
        self._is_sweeping, self._is_sweep_due = True, False
        moved: dict[OffsetKey, str] = {}

        def candidates() -> Iterator[OffsetKey | None]:
            for group_id in self._store.group_ids():
                yield None
                for key in self._store.keys_in(group_id, self.losses.by_topic):
                    yield key if self._is_beyond_loss(key) else None

        def rewrite(key: OffsetKey) -> Sequence[CoordinatorRecord]:
            stored = self._store.committed.get(*key)
            if self._store.has_pending(*key):
                self._is_sweep_due = True  # A later record would override the transaction's offset.
                return ()
            if stored is None or not self._is_beyond_loss(key):
                return ()
            corrected = self.correct(key.topic, key.partition, stored)
            moved[key] = _describe(key, stored.committed_offset, corrected.committed_offset)
            return (build_offset_record(key, corrected, self.losses.choose_commit_time(now_ms)),)

        def on_end(error: ErrorCode, count: int) -> None:
            self._is_sweeping = False
            for key, text in moved.items():
                if not self._is_beyond_loss(key):
                    self.losses.report(Adjustment.OFFSET, text)
            if error or self._is_sweep_due:
                self._schedule_sweep(RETRY_MS)
            else:
                self._timers.schedule(EXPIRY_KEY, 0, self._expire)

        return Sweep(self._timers, SWEEP_KEY, candidates(), rewrite, on_end).run_slice(now_ms)

    # ---- commits

    def correct_commit(self, request: OffsetCommitRequest | TxnOffsetCommitRequest, now_ms: int) -> int:
        """Moves the request's offsets back, in place, if they point to records that a log has lost.

        Returns the commit time to store with the offsets.
        """
        if now_ms >= self.losses.latest_ms + RECENT_MS:
            return now_ms
        for topic in request.topics:
            for each in topic.partitions if topic.name in self.losses.by_topic else ():
                key = OffsetKey(request.group_id, topic.name, each.partition_index)
                for loss in self.losses.of(key.topic, key.partition):
                    if now_ms >= loss.time_ms + RECENT_MS:
                        continue
                    if self._is_old(request, key, each.committed_offset, each.committed_leader_epoch, loss, now_ms):
                        self._report_commit(key, each.committed_offset, loss)
                        each.committed_offset = loss.end_offset
                        each.committed_leader_epoch = NO_EPOCH
        return self.losses.choose_commit_time(now_ms)

    def _report_commit(self, key: OffsetKey, offset: int, loss: Loss) -> None:
        """Reports that a committed offset was moved back, because the partition's log has lost records.

        If a consumer commits its old position repeatedly, only the first commit is reported.
        """
        stored = self._store.committed.get(*key)
        if stored is None or stored.committed_offset != loss.end_offset:
            self.losses.report(Adjustment.OFFSET, _describe(key, offset, loss.end_offset))

    def _predates(self, group_id: str, generation: int, loss: Loss) -> bool:
        """Whether `generation` is the group's current generation, and began before the log lost records (`loss`)."""
        group = self._classic.groups.get(group_id)
        if group is None or generation != group.generation_id:
            return False
        return self._rebalances.is_ending(group_id, generation, loss) or group.generation_ms <= loss.time_ms

    def _has_reloaded_offsets(self, group_id: str, generation: int, loss: Loss) -> bool:
        """Whether `generation` began after the loss, and all its members gave up their positions when they joined."""
        group = self._classic.groups.get(group_id)
        if group is None or generation != group.generation_id or group.generation_ms <= loss.time_ms:
            return False
        return group.protocol_name != COOPERATIVE_ASSIGNOR and not group.find_kept()

    def _is_old(
        self,
        request: OffsetCommitRequest | TxnOffsetCommitRequest,
        key: OffsetKey,
        offset: int,
        epoch: int,
        loss: Loss,
        now_ms: int,
    ) -> bool:
        """Whether the offset in a commit is a position from before the log lost records.

        New records reuse the lost offsets, so an old and a new position can have the same offset. For a commit in a
        transaction, a wrong guess would break exactly-once processing. So if the answer is unclear for such a commit,
        this method raises ILLEGAL_GENERATION.
        """
        if loss.end_offset < 0 or (offset <= loss.end_offset and offset != LATEST):
            return False
        stored = self._store.committed.get(*key)
        if stored is not None and self.correct(key.topic, key.partition, stored).committed_offset > loss.end_offset:
            return False  # The group has read past the loss since.
        generation = request.generation_id_or_member_epoch
        if offset == LATEST:
            # KafkaJS commits this when its position is out of range, even if it commits nothing else.
            return (
                stored is not None and stored.committed_offset >= 0 and self._predates(key.group_id, generation, loss)
            )
        is_transactional = isinstance(request, TxnOffsetCommitRequest)
        # Producers before KIP-447, such as aiokafka's, do not say which member they commit for.
        if self._rebalances.is_ending(key.group_id, None if is_transactional and generation < 0 else generation, loss):
            if is_transactional:
                self._rebalances.stop_waiting(key.group_id)
                # The position may be new, and then its records would be processed twice.
                raise ApiError(ErrorCode.ILLEGAL_GENERATION)
            return True
        may_be_consumer = stored is not None and not is_transactional and now_ms < loss.time_ms + POLL_INTERVAL_MS
        if epoch == 0 and (generation >= 0 or may_be_consumer):
            if self._has_reloaded_offsets(key.group_id, generation, loss):
                return False
            # Some clients always send 0, and must not be held back for good.
            first = self._old_positions.setdefault(key, offset)
            if len(self._old_positions) > OLD_POSITIONS_MAX:
                self._old_positions.popitem(last=False)
            return first == offset
        return 0 < epoch < loss.leader_epoch


def _describe(key: OffsetKey, before: int, after: int) -> str:
    return f"{key.group_id!r} in {key.topic}-{key.partition} from {before} to {after}"
