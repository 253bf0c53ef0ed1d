"""Moves a group's offsets back to the surviving end of a log that has lost records, so that it skips no new ones.

A stored offset is from before a loss if its commit time is; later commits get a later time regardless of the clock. It
is corrected whenever it is read, until a sweep has stored the correction.

A consumer that survives the loss may commit an old position later. Its leader epoch shows that. Many clients send none,
so a classic group also has to rebalance, which makes them read their offsets again, and the commits of its previous
generation count as old. All this ends a day after the loss.

A rebalance also returns partitions without a committed offset to `auto.offset.reset`, which would skip the records that
arrived while the members were reconnecting. So a group that lacks an offset first gets time to read and commit those.
It does not rebalance at all if it commits nothing, or if its members correct their own positions.
"""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Iterable, Iterator, Sequence, Set
from functools import partial
from typing import TYPE_CHECKING, Final

import msgspec

from broker.coordinator.groups.classic.classic_group import ClassicGroup, GroupState
from broker.coordinator.groups.modern.topics import TopicMetadataCache
from broker.coordinator.groups.offset_records import value_version
from broker.coordinator.groups.offsets import OffsetAndMetadata, OffsetKey, OffsetStore
from broker.coordinator.runtime.shard import NOTHING, CoordinatorResult, ShardTimers
from broker.coordinator.runtime.sweep import Sweep
from broker.metadata.losses import RECENT_MS, Adjustment, Losses
from protocol.coordinator.group import OffsetCommitKey, OffsetCommitValue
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
COMMIT_WAIT_MAX_MS: Final = 30_000
"""Members reconnect within their session timeout, but what they read during the wait, they read again afterwards."""
OLD_POSITIONS_MAX: Final = 10_000
"""Beyond this the oldest is forgotten. Its next commit may then move back too, which skips no record."""
POLL_INTERVAL_MS: Final = 300_000
"""A consumer outside a group commits within this time, by default. A later commit without a member is a tool's."""
NO_EPOCH: Final = -1
LATEST: Final = -1


class LostOffsets:
    def __init__(
        self,
        losses: Losses,
        store: OffsetStore,
        classic: ClassicGroups,
        topics: TopicMetadataCache,
        timers: ShardTimers,
    ) -> None:
        self.losses = losses
        self.corrects_reads = False
        """Whether a loss is recent, or its corrections are not all stored."""
        self._store = store
        self._classic = classic
        self._topics = topics
        self._timers = timers
        self._known_from: dict[TopicPartition, tuple[int, int]] = {}
        """The time of the last loss, and the end of this shard's log when it learned of it."""
        self._old_generations: dict[str, tuple[ClassicGroup, int, int]] = {}
        """The last generation that began before the losses from a certain time on. It has only groups that existed
        at the last loss."""
        self._old_positions: OrderedDict[OffsetKey, int] = OrderedDict()
        """The first offset beyond a loss that was committed with leader epoch 0."""
        self._is_sweeping = False
        self._is_sweep_due = False

    def on_loaded(self) -> None:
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
        new = {each: losses[-1] for each in partitions if (losses := self.losses.of(*each))}
        self._known_from = {key: each for key, each in self._known_from.items() if self.losses.of(*key)}
        self._known_from |= {key: (loss.time_ms, end_offset) for key, loss in new.items()}
        self._old_positions.clear()
        groups = self._classic.groups
        self._old_generations = {key: each for key, each in self._old_generations.items() if groups.get(key) is each[0]}
        topics, since_ms = {each.topic for each in new}, min((each.time_ms for each in new.values()), default=0)
        for group in self._classic.groups.values():
            self._end_generation(group, topics, since_ms)
        self._schedule_sweep(0)

    def _end_generation(self, group: ClassicGroup, topics: Iterable[str], since_ms: int) -> None:
        if group.is_empty or not any(map(group.is_subscribed_to, topics)) or not self._can_rebalance(group):
            return
        if group.validates_positions and not self._classic.rebalances.has_all_offsets(group):
            return
        if not self._is_in_old_generation(group):
            self._old_generations[group.group_id] = group, group.generation_id, since_ms
        session_ms = max((each.session_timeout_ms for each in group.members.values()), default=0)
        self._schedule_rebalance(group, wait_ms=min(session_ms, COMMIT_WAIT_MAX_MS))

    def _can_rebalance(self, group: ClassicGroup) -> bool:
        """While a subscribed topic is missing, some clients would assign nothing (stale_commits.py)."""
        return all(self._topics.id_of(each) is not None for each in group.subscribed_topics or ())

    def _is_in_old_generation(self, group: ClassicGroup) -> bool:
        return self._old_generations.get(group.group_id, ())[:2] == (group, group.generation_id)

    def _schedule_rebalance(self, group: ClassicGroup, *, wait_ms: int, delay_ms: int = 0) -> None:
        self._timers.schedule(("lost-records", group.group_id), delay_ms, partial(self._rebalance, group, wait_ms))

    def _rebalance(self, group: ClassicGroup, wait_ms: int, now_ms: int) -> CoordinatorResult[None]:
        if self._classic.groups.get(group.group_id) is not group or not self._is_in_old_generation(group):
            return NOTHING
        if group.state not in (GroupState.STABLE, GroupState.COMPLETING_REBALANCE):
            return NOTHING
        if wait_ms > 0 and not self._classic.rebalances.has_all_offsets(group):
            self._schedule_rebalance(group, wait_ms=wait_ms - RETRY_MS, delay_ms=RETRY_MS)
            return NOTHING
        keys = self._store.keys_in(group.group_id, self.losses.by_topic)
        if not self._can_rebalance(group) or not any(map(self._has_offset, keys)):
            del self._old_generations[group.group_id]
            return NOTHING
        return self._classic.rebalances.reload_offsets(group, "a subscribed topic may have lost records", now_ms)

    def _expire(self, now_ms: int) -> CoordinatorResult[None]:
        if (left_ms := self.losses.latest_ms + RECENT_MS - now_ms) > 0:
            self._timers.schedule(EXPIRY_KEY, left_ms, self._expire)
        elif not (self._is_sweeping or self._is_sweep_due):
            self.corrects_reads = False
            self._old_generations.clear()
            self._old_positions.clear()
        return NOTHING

    # ---- stored offsets

    def correct(self, topic: str, partition: int, stored: OffsetAndMetadata) -> OffsetAndMetadata:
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

    def _has_offset(self, key: OffsetKey) -> bool:
        return any(each.committed_offset >= 0 for each in self._store.all_of(*key))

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
            return (_record_of(key, corrected, max(now_ms, self.losses.latest_ms + 1)),)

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
        """Moves the request's positions from before a loss back. Returns the time to store with them."""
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
        return max(now_ms, self.losses.latest_ms + 1)

    def _report_commit(self, key: OffsetKey, offset: int, loss: Loss) -> None:
        """A consumer may repeat its old position, which counts as one adjustment."""
        stored = self._store.committed.get(*key)
        if stored is None or stored.committed_offset != loss.end_offset:
            self.losses.report(Adjustment.OFFSET, _describe(key, offset, loss.end_offset))

    def _is_old(
        self,
        request: OffsetCommitRequest | TxnOffsetCommitRequest,
        key: OffsetKey,
        offset: int,
        epoch: int,
        loss: Loss,
        now_ms: int,
    ) -> bool:
        # KafkaJS commits LATEST when its old position is out of range, which would replace the corrected offset.
        if loss.end_offset < 0 or not (offset > loss.end_offset or (offset == LATEST and self._has_offset(key))):
            return False
        stored = self._store.committed.get(*key)
        if stored is not None and self.correct(key.topic, key.partition, stored).committed_offset > loss.end_offset:
            return False  # The group has read past the loss since.
        generation = request.generation_id_or_member_epoch
        is_transactional = isinstance(request, TxnOffsetCommitRequest)
        group, old_generation, since_ms = self._old_generations.get(key.group_id, (None, -1, 0))
        # Producers before KIP-447, such as aiokafka's, do not say which member they commit for.
        assumed = group.generation_id if group is not None and is_transactional and generation < 0 else generation
        if (
            group is not None
            and 0 <= assumed <= old_generation
            and since_ms <= loss.time_ms
            and group is self._classic.groups.get(key.group_id)
        ):
            if is_transactional:
                self._schedule_rebalance(group, wait_ms=0)  # Waiting brings no commits from such a group.
                # The position may be new, and then its records would be processed twice.
                raise ApiError(ErrorCode.ILLEGAL_GENERATION)
            return True
        if offset == LATEST:
            return False
        may_be_consumer = stored is not None and not is_transactional and now_ms < loss.time_ms + POLL_INTERVAL_MS
        if epoch == 0 and (generation >= 0 or may_be_consumer):
            # Some clients always send 0, and must not be held back for good.
            first = self._old_positions.setdefault(key, offset)
            if len(self._old_positions) > OLD_POSITIONS_MAX:
                self._old_positions.popitem(last=False)
            return first == offset
        return 0 < epoch < loss.leader_epoch


def _describe(key: OffsetKey, before: int, after: int) -> str:
    return f"{key.group_id!r} in {key.topic}-{key.partition} from {before} to {after}"


def _record_of(key: OffsetKey, offset: OffsetAndMetadata, now_ms: int) -> CoordinatorRecord:
    value = OffsetCommitValue(
        offset=offset.committed_offset,
        leader_epoch=offset.leader_epoch,
        metadata=offset.metadata,
        commit_timestamp=now_ms,
        expire_timestamp=offset.expire_timestamp_ms,
        topic_id=offset.topic_id,
    )
    record_key = OffsetCommitKey(group=key.group_id, topic=key.topic, partition=key.partition)
    return CoordinatorRecord(record_key, value, value_version(offset.expire_timestamp_ms))
