"""The replication state of one partition: leadership, ISR and high watermark. Pure: no log, no clock.

The caller owns the log, and passes in its end offset and the monotonic time in seconds. The caller also acts on this
class's decisions:

- how far the high watermark may advance (`next_high_watermark`);
- whether an append is acknowledged (`acknowledgement`);
- when to shrink or expand the ISR (`shrunk_isr`, `expanded_isr`, `deadline`).

Invariants:

- The high watermark is the lowest log end offset in the *maximal* ISR. That is the committed ISR plus any replicas in a
  pending proposal (KIP-497).
- The high watermark advances only on fetches in this leader's epoch, and not while the ISR is smaller than
  min.insync.replicas (KIP-966).
- A replica joins the ISR only when it has reached both the high watermark and the start of the leader's epoch.
- Shrinking the ISR is always safe.

Under constant writes, the high watermark moves on between any two fetches of a follower outside the ISR. That follower
could never reach the high watermark and join. So the high watermark waits for a follower that has almost caught up, but
only for about one more fetch (`FollowerState.join_deadline_s`). Kafka waits for up to replica.lag.time.max.ms.

Counterpart: Partition, Replica, PartitionState.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import Final

from broker.metadata.partitions import PartitionRegistration
from protocol.constants import NO_EPOCH, NO_LEADER
from protocol.errors import ApiError, ErrorCode
from protocol.ids import TopicPartition, Uuid

UNKNOWN_OFFSET: Final = -1
NEVER_S: Final = float("-inf")
DISK_FULL_MAX_BYTES: Final = 0
"""The special `partition_max_bytes` that a follower sends when its disk is too full for the partition's records.

The leader's response to such a fetch still contains the partition's offsets and one batch. A Barnabas leader also tries
to remove the follower from the ISR at once, so that producers need not wait for that follower.
"""
JOIN_WAIT_S: Final = 0.25
"""How long the high watermark normally waits for a follower that is about to join the ISR. The wait is counted from
when the follower was last caught up.

A follower with long intervals between its fetches gets more time (`JOIN_WAIT_ROUNDS`). In every case, the wait is
capped by the argument `wait_max_s` of `FollowerState.join_deadline_s`.
"""
JOIN_WAIT_ROUNDS: Final = 3
"""How long the high watermark waits for a follower that is about to join the ISR, as a multiple of the interval between
the follower's fetches. See also `JOIN_WAIT_S`.

The wait is counted from when the follower was last caught up. With a busy leader, that is the time of the follower's
second-to-last fetch. The next fetch is due two intervals after that time. The third interval is a safety margin.
"""


@dataclass(slots=True, eq=False, repr=False)
class FollowerState:
    """The leader's view of a follower, from its fetches. `log_end_offset` is its last fetch offset."""

    broker_id: int
    log_start_offset: int = UNKNOWN_OFFSET
    log_end_offset: int = UNKNOWN_OFFSET
    last_fetch_leader_end_offset: int = UNKNOWN_OFFSET
    last_fetch_s: float = NEVER_S
    last_caught_up_s: float = NEVER_S
    round_s: float = 0.0
    """The time between the follower's last two fetches, if the follower is exactly one fetch behind the leader.

    Such a follower lacks only the records that the leader has appended since the follower's previous fetch. The value
    is 0 if the follower is fully caught up, or is further behind.
    """
    previous_round_s: float = 0.0
    broker_epoch: int | None = None
    out_since_s: float | None = None
    """When the follower left the ISR, for diagnostics. None if it is in the ISR or the time is unknown."""
    was_out_before: bool = False
    """Whether the follower was already outside the ISR when this broker became leader. If so, the follower may have
    been out for longer than `out_since_s` says.
    """

    def reset(self, now_s: float, leader_end_offset: int, *, is_new_leader: bool, is_in_sync: bool) -> None:
        """Resets the follower's state for a new leader epoch.

        A follower in the ISR counts as caught up now, so that it is not removed before it can fetch. A follower outside
        the ISR counts as never caught up, so that the high watermark does not wait for it.
        """
        self.last_caught_up_s = now_s if is_in_sync else NEVER_S
        self.round_s = 0.0
        if is_new_leader:
            self.log_start_offset = UNKNOWN_OFFSET
            self.log_end_offset = UNKNOWN_OFFSET
            self.last_fetch_leader_end_offset = UNKNOWN_OFFSET
            self.last_fetch_s = NEVER_S
            self.broker_epoch = None
        else:
            self.last_fetch_leader_end_offset = leader_end_offset
            self.last_fetch_s = now_s if is_in_sync else NEVER_S

    def record_fetch(
        self, fetch_offset: int, log_start_offset: int, now_s: float, leader_end_offset: int, broker_epoch: int
    ) -> None:
        # A follower is caught up as of this fetch if it reads from the leader's end, and as of the fetch before if it
        # reads from where the leader ended then: else a follower of a busy leader would never count as caught up.
        if fetch_offset >= leader_end_offset:
            self.last_caught_up_s = now_s
            self.previous_round_s = self.round_s = 0.0
        elif fetch_offset >= self.last_fetch_leader_end_offset and self.last_fetch_s != NEVER_S:
            self.last_caught_up_s = max(self.last_caught_up_s, self.last_fetch_s)
            self.previous_round_s, self.round_s = self.round_s, now_s - self.last_fetch_s
        elif fetch_offset != self.log_end_offset:  # A fetch may be recorded twice.
            self.round_s = 0.0
        self.log_start_offset = log_start_offset
        self.log_end_offset = fetch_offset
        self.last_fetch_leader_end_offset = max(leader_end_offset, self.last_fetch_leader_end_offset)
        self.last_fetch_s = now_s
        self.broker_epoch = broker_epoch

    def leave_isr(self) -> None:
        """Resets the follower's fetch times when it leaves the ISR. These old times would say nothing about the
        follower's lag when it fetches again.
        """
        self.last_caught_up_s = self.last_fetch_s = NEVER_S
        self.round_s = 0.0

    def join_deadline_s(self, wait_max_s: float) -> float:
        """Returns when the high watermark stops waiting for this follower to join the ISR.

        The wait is a multiple of the interval between the follower's fetches. The shorter of the last two intervals is
        used, because a single long interval is more likely an outage than the normal pace. The wait is at least
        `JOIN_WAIT_S`, but never more than `wait_max_s`.
        """
        wait_s = max(JOIN_WAIT_S, JOIN_WAIT_ROUNDS * min(self.round_s, self.previous_round_s))
        return self.last_caught_up_s + min(wait_s, wait_max_s)

    def begin_join(self, now_s: float) -> None:
        """Treats the follower as caught up at `now_s`. Called when the leader proposes to add the follower to the ISR.

        So far, the follower has only reached the high watermark, which may be far behind the log end offset. This call
        gives the follower the full replica.lag.time.max.ms to reach the log end offset. Otherwise the follower could be
        removed from the ISR again immediately.
        """
        self.last_caught_up_s = max(self.last_caught_up_s, now_s)

    def caught_up_s(self, fetch_offset: int) -> float:
        """Returns when the follower was last caught up with the leader, given that it is now fetching at
        `fetch_offset`.

        `fetch_offset` must be below the leader's log end offset. You may call this before or after passing the fetch to
        `record_fetch`.
        """
        has_reached = fetch_offset >= self.last_fetch_leader_end_offset
        return max(self.last_caught_up_s, self.last_fetch_s) if has_reached else self.last_caught_up_s

    def record_idle_fetch(self, now_s: float) -> None:
        """A shortcut for `record_fetch` when neither the fetch offset nor the log end offset has changed."""
        self.last_caught_up_s = max(self.last_caught_up_s, now_s)
        self.last_fetch_s = max(self.last_fetch_s, now_s)

    def is_caught_up(self, leader_end_offset: int, now_s: float, lag_max_s: float) -> bool:
        return leader_end_offset == self.log_end_offset or now_s - self.last_caught_up_s <= lag_max_s


IsEligible = Callable[[FollowerState], bool]
"""A function that checks whether the metadata allows a follower to join the ISR (KIP-841, KIP-903).

The follower's broker must be neither fenced nor shutting down, and its fetches must carry its registered broker epoch.
"""


class Partition:
    __slots__ = (
        "_min_insync_replicas",
        "acknowledgement",
        "adding_replicas",
        "followers",
        "has_enough_in_sync",
        "is_follower_in_isr",
        "is_leader",
        "is_single",
        "isr",
        "leader_epoch",
        "leader_epoch_start_offset",
        "leader_id",
        "local_id",
        "partition_epoch",
        "proposed_isr",
        "replicas",
        "topic_id",
        "topic_partition",
    )

    def __init__(self, topic_partition: TopicPartition, topic_id: Uuid, local_id: int) -> None:
        self.topic_partition = topic_partition
        self.topic_id = topic_id
        self.local_id = local_id
        self.leader_id = NO_LEADER
        self.leader_epoch = NO_EPOCH
        self.partition_epoch = NO_EPOCH
        self.leader_epoch_start_offset: int | None = None
        self.replicas: tuple[int, ...] = ()
        self.adding_replicas: tuple[int, ...] = ()
        self.isr: tuple[int, ...] = ()
        """The ISR as the controller committed it; empty on a follower."""
        self.is_follower_in_isr = False
        """Whether this replica is in the ISR, according to the latest metadata that it received as a follower."""
        self.proposed_isr: tuple[int, ...] | None = None
        """The ISR that this leader has proposed to the controller, until the controller has answered."""
        self.followers: dict[int, FollowerState] = {}
        self._min_insync_replicas = 1
        # Values that every append reads, kept up to date by `_on_change`.
        self.is_leader = False
        self.is_single = False
        """Whether the partition has no replica other than this one."""
        self.has_enough_in_sync = False
        """Whether the ISR is large enough to accept an append with acks=all."""
        self.acknowledgement = ErrorCode.NONE
        """The result of an append with acks=all, once the high watermark has passed the appended records: NONE, or
        NOT_ENOUGH_REPLICAS_AFTER_APPEND if the ISR is too small.
        """

    def _on_change(self) -> None:
        needed = self.effective_min_insync_replicas
        self.is_leader = self.leader_id == self.local_id
        self.is_single = not self.followers
        self.has_enough_in_sync = len(self.isr) >= needed
        enough = len(self.maximal_isr) >= needed
        self.acknowledgement = ErrorCode.NONE if enough else ErrorCode.NOT_ENOUGH_REPLICAS_AFTER_APPEND

    # Leadership.

    @property
    def min_insync_replicas(self) -> int:
        return self._min_insync_replicas

    @min_insync_replicas.setter
    def min_insync_replicas(self, value: int) -> None:
        self._min_insync_replicas = value
        self._on_change()

    @property
    def maximal_isr(self) -> tuple[int, ...]:
        if self.proposed_isr is None:
            return self.isr
        return self.isr + tuple(each for each in self.proposed_isr if each not in self.isr)

    @property
    def effective_min_insync_replicas(self) -> int:
        """The value of min.insync.replicas, capped at the number of replicas."""
        return min(self._min_insync_replicas, len(self.followers) + 1)

    @property
    def is_under_min_isr(self) -> bool:
        return self.is_leader and not self.has_enough_in_sync

    def become_leader(self, registration: PartitionRegistration, log_end_offset: int, now_s: float) -> bool:
        """Makes this replica the leader, with the partition state that the controller committed.

        Returns True if the leader epoch is new. The caller must then record that this epoch starts at `log_end_offset`.
        A stale registration is ignored.
        """
        if registration.partition_epoch < self.partition_epoch:
            return False
        # If the metadata skips epochs, another broker may have led in between and followers may have truncated. Kafka
        # keeps its old follower state in that case.
        is_new_leader = not self.is_leader or registration.leader_epoch > self.leader_epoch + 1
        is_new_epoch = registration.leader_epoch > self.leader_epoch
        # Metadata already known from an AlterPartition response can arrive after the next proposal. That proposal may
        # be committed by now, so the high watermark must keep waiting for the replica that it adds. Kafka drops the
        # proposal here.
        proposed_isr = self.proposed_isr if registration.partition_epoch == self.partition_epoch else None
        self._assign(registration)
        self._set_isr(registration.isr)
        self.proposed_isr = None if is_new_leader or is_new_epoch else proposed_isr
        if is_new_epoch:
            for follower in self.followers.values():
                follower.reset(
                    now_s, log_end_offset, is_new_leader=is_new_leader, is_in_sync=follower.broker_id in self.isr
                )
            self.leader_epoch = registration.leader_epoch
            self.leader_epoch_start_offset = log_end_offset
        self.partition_epoch = registration.partition_epoch
        self.leader_id = self.local_id
        self._on_change()
        return is_new_epoch

    def become_follower(self, registration: PartitionRegistration) -> bool:
        """Makes this replica a follower, with the partition state that the controller committed.

        Returns True if the leader epoch is new. The local log must then be compared with the leader's log. A stale
        registration is ignored.
        """
        if registration.partition_epoch < self.partition_epoch:
            return False
        is_new_epoch = registration.leader_epoch > self.leader_epoch
        self.leader_id = registration.leader
        self.leader_epoch = registration.leader_epoch
        self.leader_epoch_start_offset = None
        self.partition_epoch = registration.partition_epoch
        self._assign(registration)
        self.isr = ()
        self.is_follower_in_isr = self.local_id in registration.isr
        self.proposed_isr = None
        self._on_change()
        return is_new_epoch

    def _assign(self, registration: PartitionRegistration) -> None:
        self.replicas = registration.replicas
        self.adding_replicas = registration.adding_replicas
        known = self.followers
        self.followers = {
            each: known.get(each) or FollowerState(each) for each in registration.replicas if each != self.local_id
        }

    def _set_isr(self, isr: tuple[int, ...]) -> None:
        """Applies an ISR that the controller has committed. If a follower has left the ISR, the high watermark ignores
        that follower until it has caught up again.
        """
        for broker_id in self.isr:
            if broker_id not in isr and broker_id in self.followers:
                self.followers[broker_id].leave_isr()
        self.isr = isr
        self.proposed_isr = None

    def check_leader_epoch(self, current_leader_epoch: int) -> ErrorCode:
        """Compares a client's or follower's leader epoch with the current one. -1 skips the check."""
        if current_leader_epoch == NO_EPOCH or current_leader_epoch == self.leader_epoch:
            return ErrorCode.NONE
        if current_leader_epoch < self.leader_epoch:
            return ErrorCode.FENCED_LEADER_EPOCH
        return ErrorCode.UNKNOWN_LEADER_EPOCH

    # High watermark and acknowledgement.

    def check_enough_in_sync(self) -> None:
        """Raises ApiError with NOT_ENOUGH_REPLICAS if the ISR is too small for an append with acks=all."""
        if not self.has_enough_in_sync:
            raise ApiError(
                ErrorCode.NOT_ENOUGH_REPLICAS,
                f"{self.topic_partition} has {len(self.isr)} in-sync replicas, "
                f"{self.effective_min_insync_replicas} are required",
            )

    def next_high_watermark(
        self, own_end_offset: int, now_s: float, join_wait_max_s: float, is_eligible: IsEligible
    ) -> int | None:
        """Returns the offset to which the high watermark may advance, or None if the ISR is below its minimum size.

        `own_end_offset` is the leader's log end offset. With flush.messages=1, it is the end of the synced records.
        """
        if not self.has_enough_in_sync:
            return None
        high_watermark = own_end_offset
        maximal_isr = self.maximal_isr
        for follower in self.followers.values():
            if follower.log_end_offset >= high_watermark:
                continue
            if follower.broker_id in maximal_isr or (
                now_s <= follower.join_deadline_s(join_wait_max_s) and is_eligible(follower)
            ):
                high_watermark = follower.log_end_offset
        return high_watermark

    def join_deadline_s(self, own_end_offset: int, now_s: float, join_wait_max_s: float) -> float | None:
        """Returns the next time at which the high watermark may advance without a fetch, or None.

        The high watermark is held back for each follower that is about to join the ISR, but only until that follower's
        deadline. The result is the earliest of these deadlines that has not passed.
        """
        maximal_isr = self.maximal_isr
        deadlines = [
            each.join_deadline_s(join_wait_max_s)
            for each in self.followers.values()
            if each.broker_id not in maximal_isr and each.log_end_offset < own_end_offset
        ]
        return min((each for each in deadlines if each >= now_s), default=None)

    # Followers and the ISR.

    def update_out_of_sync_times(self, isr_before: tuple[int, ...], now_s: float) -> None:
        """Records when each follower left the ISR. `isr_before` is the previous ISR, and is empty if another broker was
        the leader until now.
        """
        if len(self.isr) == len(self.replicas):
            return
        for follower in self.followers.values():
            if follower.broker_id in self.isr:
                follower.out_since_s = None
            elif not isr_before or follower.broker_id in isr_before or follower.out_since_s is None:
                follower.out_since_s = now_s
                follower.was_out_before = not isr_before

    def follower(self, broker_id: int, current_leader_epoch: int) -> FollowerState:
        """Returns the state of the follower that has sent a fetch. Raises ApiError if this leader does not know the
        broker as a replica of the partition.
        """
        follower = self.followers.get(broker_id)
        if follower is not None:
            return follower
        # If the epochs match, the metadata that made it a replica has simply not arrived here yet.
        code = ErrorCode.NOT_LEADER_OR_FOLLOWER if current_leader_epoch == NO_EPOCH else ErrorCode.UNKNOWN_LEADER_EPOCH
        raise ApiError(code, f"broker {broker_id} is not a replica of {self.topic_partition}")

    def expanded_isr(
        self, follower: FollowerState, high_watermark: int, is_eligible: IsEligible
    ) -> tuple[int, ...] | None:
        """Returns the ISR to propose so that `follower` joins it, or None if the follower cannot join now."""
        if (
            self.proposed_isr is not None
            or not self.is_leader
            or self.leader_epoch_start_offset is None
            or follower.broker_id in self.isr
            or follower.log_end_offset < max(high_watermark, self.leader_epoch_start_offset)
            or not is_eligible(follower)
        ):
            return None
        return (*self.isr, follower.broker_id)

    def shrunk_isr(self, leader_end_offset: int, now_s: float, lag_max_s: float) -> tuple[int, ...] | None:
        """Returns the ISR to propose in order to remove the lagging followers. Returns None if no follower lags, or if
        another proposal is pending."""
        if self.proposed_isr is not None or not self.is_leader:
            return None
        in_sync = tuple(
            each
            for each in self.isr
            if each == self.local_id
            or (each in self.followers and self.followers[each].is_caught_up(leader_end_offset, now_s, lag_max_s))
        )
        return in_sync if len(in_sync) < len(self.isr) else None

    def isr_without_full(self, follower: FollowerState) -> tuple[int, ...] | None:
        """Returns the ISR to propose in order to remove a follower whose disk is full. Returns None if the follower
        cannot be removed now.

        The follower is not removed if the ISR would fall below min.insync.replicas. Such a small ISR rejects writes
        with acks=all, so producers would gain nothing. Instead, the follower stays in the ISR for
        replica.lag.time.max.ms, and can still be elected leader.
        """
        if follower.broker_id not in self.maximal_isr:
            follower.last_caught_up_s = NEVER_S  # It is not about to join.
            return None
        if self.proposed_isr is not None or len(self.isr) <= self.effective_min_insync_replicas:
            return None
        return tuple(each for each in self.isr if each != follower.broker_id)

    def deadline(self, leader_end_offset: int, lag_max_s: float) -> float | None:
        """Returns the earliest time at which a lagging follower must leave the ISR, if no more fetches arrive."""
        if self.is_single or self.proposed_isr is not None or not self.is_leader:
            return None
        due = [
            follower.last_caught_up_s + lag_max_s
            for follower in self.followers.values()
            if follower.broker_id in self.isr and follower.log_end_offset != leader_end_offset
        ]
        return min(due, default=None)

    def propose_isr(self, isr: tuple[int, ...]) -> None:
        assert self.proposed_isr is None, "one change of the ISR at a time"
        self.proposed_isr = isr
        self._on_change()

    def isr_proposal_failed(self) -> None:
        """Drops the pending ISR proposal, because the controller has definitely rejected it.

        Do not call this after a timeout, because a proposal without a response may have been committed.
        """
        self.proposed_isr = None
        self._on_change()

    def isr_committed(self, isr: tuple[int, ...], partition_epoch: int) -> bool:
        """Applies the controller's response to an ISR proposal. Returns False if the response is stale."""
        if partition_epoch < self.partition_epoch or not self.is_leader:
            return False
        self._set_isr(isr)
        self.partition_epoch = partition_epoch
        self._on_change()
        return True
