"""The follower's state machine for each partition that it fetches from one leader.

    FETCHING        fetches from the log end offset; requests omit the partition while its state is unchanged
    OUT_OF_RANGE    the leader lacks that offset, so its log start and end offsets must be looked up
    MOVED           the leader has that offset in remote storage only, so the remote end offset must be looked up
    TRUNCATING      records that the leader lacks must be truncated (`cut`), then fetching resumes
    FENCED          the leader's epoch is newer than this node's metadata; waits to be added again
    OUTDATED        the leader has removed tombstones that this log lacks; waits until the log is copied from scratch

Pure: no I/O, no clock. The replica fetcher asks for truncations (`cuts`), offset lookups (`look_ups`) and the next
fetch (`next_fetch`), executes them, and reports the results. A response applies only to partitions that have not
changed since the request.

Pauses: after an error, a partition backs off exponentially. The first pause is short, because most errors only mean
that one broker has newer metadata. A partition whose replica is out of sync also pauses while replication is throttled.

Truncation (KIP-101, KIP-279): each fetch carries the epoch of the last record. If the logs have diverged, the leader
returns the last epoch and offset that they can have in common. The follower truncates accordingly and fetches again
with its new last epoch, until the logs agree.

Syncs: a fetch acknowledges all records below its offset. With flush.messages=1, a follower may acknowledge only synced
records. So after an append, it must sync the log before it fetches that partition again. What happens during that sync
depends on the partition:

- If this replica is in the ISR or about to join it, producers wait for the replica. The partition is then called
  *awaited*. The next fetch waits until the partition is synced.
- A partition that is not awaited leaves the fetch session during its sync, so that the sync delays no producer. The
  partition is added to the session again afterwards.

One request can add only a limited number of partitions to the session. Awaited partitions have priority, but a share of
the limit is reserved for the other partitions, so that they are not starved.

Backlogs: a partition that has old records to copy moves to a second connection, which has its own state machine
(`misplaced`, `adopt`). The partition moves back once it has reached the leader's high watermark. So it always joins the
ISR over the regular connection.

After a crash, recovery may be unable to verify the offsets or epochs of a log's last batches. The follower then first
fetches those batches again, and compares them (storage/damage/unconfirmed_tail.py).

Counterpart: AbstractFetcherThread, PartitionFetchState, OffsetTruncationState.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from enum import Enum
from typing import Final, NamedTuple, Protocol

import msgspec

from broker.environment.time_slicing import group_by
from broker.replication.follower.fetch_sizes import FetchSizes
from broker.replication.leader.fetch_sessions import INITIAL_EPOCH, NO_SESSION, next_epoch
from broker.replication.partition import DISK_FULL_MAX_BYTES
from common.backoff import exponential_delay
from protocol.constants import NO_EPOCH
from protocol.errors import ErrorCode
from protocol.ids import OffsetAndEpoch, TopicPartition, Uuid
from protocol.messages.fetch import FetchRequest, FetchResponse
from storage.damage.unconfirmed_tail import UnconfirmedTail
from storage.leader_epochs import LeaderEpochs
from storage.log import RemotePrefix
from storage.log_config import LogConfig

FIRST_BACKOFF_S: Final = 0.02
NAMED_AT_ONCE: Final = 80
"""The maximum number of partitions that one fetch request adds to a fetch session.

After a failover, adding thousands at once would block the leader and the follower for a long time. So new partitions
are spread over consecutive requests.

The limit does not apply to partitions that are already in the session. Their new fetch offsets are always sent at once,
for two reasons. A new fetch offset acknowledges records, and producers wait for that acknowledgement. Also, a leader
that still had the old fetch offset would send the same records again.
"""
CATCHING_UP_SHARE: Final = 0.25
"""The fraction of `NAMED_AT_ONCE` that is reserved for replicas that are catching up.

One fetch adds at most `NAMED_AT_ONCE` partitions to the fetch session, and in-sync replicas have priority. Without a
reserved share, the in-sync replicas could starve those that are catching up.
"""

FetchKey = tuple[Uuid, int]
"""Identifies a fetched partition by topic id and partition index."""

_FORGOTTEN_BY_LEADER: Final = frozenset({ErrorCode.FETCH_SESSION_ID_NOT_FOUND})


class PartitionRequest(msgspec.Struct, gc=False):
    """The fetch parameters last sent for a partition."""

    offset: int
    leader_epoch: int
    last_fetched_epoch: int
    log_start_offset: int
    max_bytes: int


class FollowerSession:
    """The follower's side of a fetch session (KIP-227). Tracks which partitions are in the session, and the fetch
    parameters last sent for each partition.

    The first request is a full request: it lists all partitions, and asks the leader for a session. Later requests list
    only the partitions that have changed or are leaving the session.

    After a lost or inconsistent response, the follower and the leader may disagree about the session's contents. So the
    next request is a full request again. It carries the old session's id, so that the leader can close that session.

    The class does no I/O. Counterpart: FetchSessionHandler.
    """

    def __init__(self) -> None:
        self._id = NO_SESSION
        self._epoch = INITIAL_EPOCH
        self.is_refused = False
        """Whether the leader's last successful response granted no fetch session, because its session cache was
        full."""
        self.asked: dict[FetchKey, PartitionRequest] = {}
        """The partitions in the fetch session, each with the parameters last sent to the leader."""

    @property
    def is_full(self) -> bool:
        """Whether the next fetch must be a full request, which lists all partitions."""
        return self._epoch == INITIAL_EPOCH

    def begin(self, changed: Mapping[FetchKey, PartitionRequest], forgotten: Iterable[FetchKey] = ()) -> FetchRequest:
        """Builds the next fetch request, with its session fields and partitions. For a full request, `changed` must
        hold all partitions.
        """
        if self.is_full:
            self.asked = {}
        gone = [key for key in forgotten if self.asked.pop(key, None) is not None]
        self.asked.update(changed)
        return FetchRequest(
            session_id=self._id,
            session_epoch=self._epoch,
            topics=[
                FetchRequest.FetchTopic(topic_id=topic_id, partitions=[_partition(*each) for each in partitions])
                for topic_id, partitions in group_by(changed.items(), lambda each: each[0][0]).items()
            ],
            forgotten_topics_data=[
                FetchRequest.ForgottenTopic(topic_id=topic_id, partitions=[partition for _, partition in keys])
                for topic_id, keys in group_by(gone, lambda key: key[0]).items()
            ],
        )

    def finish(self, response: FetchResponse) -> ErrorCode:
        """Updates the session from a fetch response, and returns the response's error code. After an error, the next
        request is a full one.
        """
        code = ErrorCode(response.error_code)
        if code == ErrorCode.NONE and not self._fits(response):
            code = ErrorCode.INVALID_FETCH_SESSION_EPOCH
        if code != ErrorCode.NONE:
            self.failed()
            if code in _FORGOTTEN_BY_LEADER:
                self._id = NO_SESSION
            return code
        self._id = response.session_id
        # No session means that the leader's cache was full. Every further request asks again.
        self.is_refused = response.session_id == NO_SESSION
        self._epoch = INITIAL_EPOCH if self.is_refused else next_epoch(self._epoch)
        return code

    def accept(self) -> None:
        """Advances the fetch session's epoch after a response that the fast path has handled. The fast path calls this
        instead of `finish`.
        """
        self._epoch = next_epoch(self._epoch)

    def continue_with(self, request: FetchRequest, states: Iterable[FetchState]) -> None:
        """Turns `request` into the next incremental fetch, in place, when only the offsets of `states` have changed.
        This is the fast path's version of `begin`.
        """
        topics: dict[Uuid, FetchRequest.FetchTopic] = {}
        for state in states:
            topic_id, _ = key = state.key
            asked = self.asked[key]
            asked.offset = state.offset
            asked.last_fetched_epoch = state.last_fetched_epoch
            if topic_id in topics:
                topics[topic_id].partitions.append(_partition(key, asked))
            else:
                topics[topic_id] = FetchRequest.FetchTopic(topic_id=topic_id, partitions=[_partition(key, asked)])
        request.session_epoch = self._epoch
        request.topics = [*topics.values()]
        request.forgotten_topics_data = []

    def _fits(self, response: FetchResponse) -> bool:
        named = [
            (topic.topic_id, partition.partition_index)
            for topic in response.responses
            for partition in topic.partitions
        ]
        if self.is_full:
            return len(named) == len(self.asked) and all(key in self.asked for key in named)
        return response.session_id in (NO_SESSION, self._id) and all(key in self.asked for key in named)

    def failed(self) -> None:
        """Records that a fetch got no response. The next request will be a full fetch, which lists all partitions."""
        self._epoch = INITIAL_EPOCH


def _partition(key: FetchKey, asked: PartitionRequest) -> FetchRequest.FetchPartition:
    return FetchRequest.FetchPartition(
        partition=key[1],
        current_leader_epoch=asked.leader_epoch,
        fetch_offset=asked.offset,
        last_fetched_epoch=asked.last_fetched_epoch,
        log_start_offset=asked.log_start_offset,
        partition_max_bytes=asked.max_bytes,
    )


class FollowerLog(Protocol):
    """The part of `storage.log.Log` that the state machine needs."""

    @property
    def log_start_offset(self) -> int: ...

    @property
    def log_end_offset(self) -> int: ...

    @property
    def high_watermark(self) -> int: ...

    @property
    def leader_epochs(self) -> LeaderEpochs: ...

    @property
    def config(self) -> LogConfig: ...

    @property
    def unconfirmed_tail(self) -> UnconfirmedTail | None: ...

    def end_offset_for_epoch(self, epoch: int) -> OffsetAndEpoch: ...


class Follower(Protocol):
    """The part of `Replica` that the state machine needs."""

    @property
    def topic_partition(self) -> TopicPartition: ...

    @property
    def topic_id(self) -> Uuid: ...

    @property
    def log(self) -> FollowerLog: ...

    @property
    def own_end_offset(self) -> int: ...

    @property
    def reported_log_start_offset(self) -> int: ...


class FollowerQuota(Protocol):
    """The part of `ReplicationQuota` that the state machine needs."""

    @property
    def wait_s(self) -> float: ...

    def is_throttled(self, topic_partition: TopicPartition) -> bool: ...


class FetchPhase(Enum):
    FETCHING = 0
    OUT_OF_RANGE = 1
    TRUNCATING = 2
    FENCED = 3
    MOVED = 4
    OUTDATED = 5


class Truncation(NamedTuple):
    """A truncation of the log to `offset`. With `is_whole`, the log is emptied, and then ends at `offset`."""

    offset: int
    is_whole: bool = False
    remote: RemotePrefix | None = None
    """If the log is emptied (`is_whole`), this describes the records below `offset` that are in remote storage. None if
    there are no such records."""


class FetchState:
    __slots__ = (
        "cut",
        "failing_since_s",
        "failures",
        "had_backlog",
        "has_matched",
        "is_awaited",
        "is_disk_full",
        "is_returning",
        "key",
        "lag",
        "last_fetched_epoch",
        "leader_epoch",
        "offset",
        "phase",
        "ready_s",
        "replica",
        "unconfirmed",
    )

    def __init__(self, replica: Follower, leader_epoch: int, *, is_awaited: bool) -> None:
        self.replica = replica
        self.is_awaited = is_awaited
        """Whether the leader may be waiting for this replica before it advances the high watermark. Producers then wait
        for the replica too.

        The leader starts waiting as soon as the replica has caught up, before the metadata shows the replica in the
        ISR. So the follower derives this flag from the leader's high watermark in each fetch response:

        - The flag becomes True if the follower had already reached that high watermark when it sent the request.
        - The flag becomes False if the follower is still below that high watermark after appending the response's
          records.
        """
        self.key: FetchKey = (replica.topic_id, replica.topic_partition.partition)
        self.leader_epoch = leader_epoch
        self.phase = FetchPhase.FETCHING
        self.cut: Truncation | None = None
        self.lag: int | None = None
        """How many offsets the log was behind the leader's high watermark after the last response. None before the
        first response.
        """
        self.had_backlog = False
        """Whether the replica was behind the leader's high watermark at the start of the last completed fetch.

        If so, the next fetch still uses a large size limit, even if the replica now seems to have caught up. The last
        response was probably large, and producers kept writing during its transfer. So the leader may already have many
        new records.
        """
        self.has_matched = False
        """Whether a fetch has succeeded since the last truncation, which shows that the log has not diverged from the
        leader's.
        """
        self.is_returning = False
        """Whether the replica was outside the ISR when it began to follow in this leader epoch."""
        self.failures = 0
        self.failing_since_s = 0.0
        self.ready_s = 0.0
        """The monotonic time until which the partition is not fetched, after a failure or because of a throttle."""
        self.is_disk_full = False
        """Whether the last fetched records could not be appended because the disk was full."""
        self.offset = 0
        self.last_fetched_epoch = NO_EPOCH
        log = replica.log
        self.unconfirmed = log.unconfirmed_tail
        """The log's last batches, if crash recovery could not verify their offsets or leader epochs. They are compared
        with the leader's log before any append.
        """
        self.resume()
        if self.last_fetched_epoch == NO_EPOCH and log.high_watermark < log.log_end_offset:
            # Records in a format without epochs cannot be compared with the leader's above the high watermark.
            self.truncate(Truncation(log.high_watermark))

    def __repr__(self) -> str:
        return f"<{self.replica.topic_partition} {self.phase.name} at {self.offset} in epoch {self.leader_epoch}>"

    def resume(self) -> None:
        """Resumes fetching from the current log end offset."""
        log = self.replica.log
        self.phase, self.cut = FetchPhase.FETCHING, None
        self.is_disk_full = False
        self.unconfirmed = self.unconfirmed and log.unconfirmed_tail
        self.offset = log.log_end_offset if self.unconfirmed is None else self.unconfirmed.previous_end
        self.last_fetched_epoch = log.leader_epochs.latest

    def truncate(self, cut: Truncation) -> None:
        if self.unconfirmed is not None and not cut.is_whole and cut.offset < self.unconfirmed.next_offset:
            cut = Truncation(min(cut.offset, self.unconfirmed.previous_end))
        self.phase, self.cut, self.has_matched = FetchPhase.TRUNCATING, cut, False

    @property
    def is_lagging(self) -> bool:
        """Whether the replica was behind the leader's high watermark after the last fetch response. Also True before
        the first response.
        """
        return self.lag is None or self.lag > 0

    @property
    def has_backlog(self) -> bool:
        """Whether the replica is catching up: it has old records to fetch, and no producer waits for it.

        After a crash, a replica may have to fetch its last batches again to verify them (`unconfirmed`). That also
        counts as catching up, because the response may be large: it includes the records written since the crash.
        """
        return not self.is_awaited and (bool(self.lag) or self.unconfirmed is not None)

    @property
    def needs_recovery(self) -> bool:
        return self.failures > 0 or self.phase is FetchPhase.FENCED

    @property
    def is_synced(self) -> bool:
        return self.replica.own_end_offset >= self.offset


class FetchAction(Enum):
    APPEND = "append the records, and say `appended`"
    COMPARE = "compare the records with the unconfirmed tail, and say `compared`"
    NOTHING = "already handled, or no longer relevant to this partition"


class FetcherStateMachine:
    def __init__(
        self,
        sizes: FetchSizes,
        backoff_max_s: float,
        throttle: FollowerQuota | None = None,
        *,
        is_for_backlogs: bool = False,
    ) -> None:
        """Creates a state machine without partitions. `backoff_max_s` is the longest pause after an error."""
        self._sizes = sizes
        self._is_for_backlogs = is_for_backlogs
        self._backoff_max_s = backoff_max_s
        self._throttle = throttle
        self._states: dict[FetchKey, FetchState] = {}
        """The state of each partition, in fetch order. A partition that returns records moves to the end."""
        self._changed: dict[FetchKey, None] = {}
        """The partitions that may have changed since the last fetch request, for example by getting a new fetch offset.

        The next request lists such a partition if it is ready to be fetched. If the partition is not ready, for example
        because it was removed or paused, the request drops it from the fetch session.
        """
        self._pausing: dict[FetchKey, None] = {}
        self._unsynced: dict[FetchKey, None] = {}
        self._needing_recovery: dict[FetchKey, None] = {}
        """Partitions that need a truncation or an offset lookup."""
        self._lagging: dict[FetchKey, None] = {}
        """The lagging partitions, which a replication quota may throttle."""
        self._reentering: set[FetchKey] = set()
        """The partitions whose high watermark the leader must send again. This follower may have missed the last
        update.

        In a fetch session, the leader reports an idle partition's high watermark in only two cases: the high watermark
        has changed, or the partition is new to the session. So each of these partitions is removed from the session by
        one request, and added again by the next.
        """
        self.session = FollowerSession()

    def __len__(self) -> int:
        return len(self._states)

    def __iter__(self) -> Iterator[FetchState]:
        return iter(self._states.values())

    def is_current(self, state: FetchState) -> bool:
        return self._states.get(state.key) is state

    def has_matched(self, key: FetchKey, leader_epoch: int) -> bool:
        state = self._states.get(key)
        return state is not None and state.leader_epoch == leader_epoch and state.has_matched

    def is_awaited(self, key: FetchKey) -> bool:
        state = self._states.get(key)
        return state is not None and state.is_awaited

    # Which partitions.

    def add(self, replica: Follower, leader_epoch: int, *, is_in_sync: bool = False) -> bool:
        """Starts fetching records for the replica. Returns False if fetching has already started in this leader epoch.

        If `is_in_sync` is set, no throttle delays the first fetch, because producers are waiting for the replica.
        """
        if self.has(replica, leader_epoch):
            return False
        state = FetchState(replica, leader_epoch, is_awaited=is_in_sync)
        state.is_returning = not is_in_sync
        self.adopt(state)
        return True

    def has(self, replica: Follower, leader_epoch: int) -> bool:
        known = self._states.get((replica.topic_id, replica.topic_partition.partition))
        return known is not None and known.replica is replica and known.leader_epoch == leader_epoch

    def adopt(self, state: FetchState) -> None:
        """Adds a partition with the given fetch state. The state is either new, or comes from the state machine of the
        partition's previous fetcher.
        """
        key = state.key
        self.remove(key)
        self._states[key] = state
        if key in self.session.asked:
            self._reentering.add(key)
        if state.is_lagging and not state.is_awaited:
            self._lagging[key] = None
        if state.failures:
            self._pausing[key] = None
        if self._is_for_backlogs and not state.is_synced:
            self._unsynced[key] = None
        self._touch(state)

    def misplaced(self) -> list[FetchState]:
        """Returns the partitions that must switch connections. A follower has two connections to a leader: one for
        replicas that are catching up, and one for replicas that are in sync.

        Move these partitions only between two requests, or the leader could get an older offset after a newer one.
        """
        return [
            state
            for state in map(self._states.get, self._changed)
            if state is not None and state.has_backlog != self._is_for_backlogs and state.phase is FetchPhase.FETCHING
        ]

    def remove(self, key: FetchKey) -> None:
        if self._states.pop(key, None) is not None:
            self._changed[key] = None
            for of_some in (self._pausing, self._unsynced, self._needing_recovery, self._lagging):
                of_some.pop(key, None)

    def _touch(self, state: FetchState) -> None:
        self._changed[state.key] = None
        if state.phase in (FetchPhase.TRUNCATING, FetchPhase.OUT_OF_RANGE, FetchPhase.MOVED):
            self._needing_recovery[state.key] = None

    # Next actions.

    def cuts(self, now_s: float) -> list[FetchState]:
        return self._states_in_phase(FetchPhase.TRUNCATING, now_s)

    def look_ups(self, now_s: float) -> list[FetchState]:
        """Returns the partitions for which the leader has to be asked where its log begins and ends."""
        return self._states_in_phase(FetchPhase.OUT_OF_RANGE, now_s)

    def moved(self, now_s: float) -> list[FetchState]:
        """Returns the partitions that are due for a lookup in tiered storage.

        For these partitions, the leader has the records at the fetch offset only in tiered storage.
        """
        return self._states_in_phase(FetchPhase.MOVED, now_s)

    def _states_in_phase(self, phase: FetchPhase, now_s: float) -> list[FetchState]:
        states = [self._states[key] for key in self._needing_recovery]
        return [state for state in states if state.phase is phase and state.ready_s <= now_s]

    @property
    def unsynced(self) -> list[FetchState]:
        """The partitions that cannot be fetched again until their last records are synced to disk."""
        return [self._states[key] for key in self._unsynced]

    def is_unsynced(self, key: FetchKey) -> bool:
        return key in self._unsynced

    @property
    def is_syncing(self) -> bool:
        return bool(self._unsynced)

    @property
    def awaits_sync(self) -> bool:
        """Whether the next fetch must wait until a log has been synced.

        A partition is *awaited* if producers may be waiting for this replica (`is_awaited`). The fetch waits in two
        cases:

        - An awaited partition needs a sync.
        - Some partition needs a sync, and none of this fetcher's partitions is awaited. In this case, the wait delays
          no producer.
        """
        if not self._unsynced:
            return False
        states = self._states
        return any(states[key].is_awaited for key in self._unsynced) or not any(
            each.is_awaited for each in states.values()
        )

    def synced(self, key: FetchKey) -> bool:
        """Records that the partition's log has been synced to disk. Returns whether the partition can now be fetched
        again."""
        state = self._states.get(key)
        if state is None or key not in self._unsynced or not state.is_synced:
            return False
        del self._unsynced[key]
        self._changed[key] = None
        return True

    def start_moved(self, key: FetchKey) -> bool:
        """Makes the next fetch report the partition's new log start offset. Returns False if this state machine does
        not fetch the partition.
        """
        if key not in self._states:
            return False
        self._changed[key] = None
        return True

    @property
    def has_news(self) -> bool:
        """Whether the next fetch has a change to tell the leader, such as a new partition or fetch offset. Paused
        partitions do not count.
        """
        return any(key in self._states and key not in self._pausing for key in self._changed)

    def next_due_s(self) -> float | None:
        """Returns the time at which the earliest partition backoff ends, or None if no partition is paused."""
        return min((self._states[key].ready_s for key in self._pausing), default=None)

    def next_fetch(self, now_s: float) -> FetchRequest | None:
        """Builds the next fetch request, with its session fields and partitions. None if there is nothing to
        fetch now.
        """
        self._end_pauses(now_s)
        self._hold_back(now_s)
        is_full = self.session.is_full
        asked = {} if is_full else self.session.asked
        listed: list[FetchState] = []
        new: list[FetchState] = []
        forgotten: list[FetchKey] = []
        for key in self._states if is_full else self._changed:
            state, known = self._states.get(key), asked.get(key)
            if known is not None and key in self._reentering:
                forgotten.append(key)
            elif state is not None and self._is_ready(state):
                (listed if known is not None and known.leader_epoch == state.leader_epoch else new).append(state)
            elif known is not None:
                forgotten.append(key)
        if not (listed or new) and len(forgotten) == len(asked):
            if self._reentering.isdisjoint(forgotten):
                return None
            self.session.failed()  # A session cannot be empty.
            return self.next_fetch(now_s)
        # Without a session, the leader fetches only the partitions that each request lists.
        listed += new if self.session.is_refused or len(new) <= NAMED_AT_ONCE else _choose_first(new)
        wanted = {state.key: self._ask(state) for state in listed}
        self._changed = {state.key: None for state in new if state.key not in wanted}
        if self._reentering:
            self._changed.update((key, None) for key in forgotten if key in self._reentering)
            self._reentering.clear()
        return self.session.begin(wanted, forgotten)

    def _end_pauses(self, now_s: float) -> None:
        for key in [key for key in self._pausing if self._states[key].ready_s <= now_s]:
            del self._pausing[key]
            self._changed[key] = None

    def _hold_back(self, now_s: float) -> None:
        """Pauses the throttled partitions until the replication quota allows more bytes. The partitions leave the fetch
        session during the pause."""
        if self._throttle is None or not self._lagging:
            return
        wait_s = self._throttle.wait_s
        if wait_s <= 0:
            return
        for key in self._lagging:
            state = self._states[key]
            if (
                state.phase is FetchPhase.FETCHING
                and key not in self._pausing
                and self._throttle.is_throttled(state.replica.topic_partition)
            ):
                state.ready_s = now_s + min(wait_s, self._backoff_max_s)
                self._pausing[key] = None
                self._changed[key] = None

    def _is_ready(self, state: FetchState) -> bool:
        if state.phase is not FetchPhase.FETCHING or state.key in self._pausing:
            return False
        if not state.is_synced:
            self._unsynced[state.key] = None
            return False
        return True

    def _ask(self, state: FetchState) -> PartitionRequest:
        state.is_awaited |= state.lag == 0
        max_bytes = self._max_bytes(state)
        start_offset = state.replica.reported_log_start_offset
        return PartitionRequest(state.offset, state.leader_epoch, state.last_fetched_epoch, start_offset, max_bytes)

    def _max_bytes(self, state: FetchState) -> int:
        if state.is_disk_full:
            return DISK_FULL_MAX_BYTES
        if state.lag or state.had_backlog:
            size = self._sizes.backlog_bytes(state.replica.topic_partition.topic, len(self) if state.lag else 1)
        elif state.lag is None and not state.is_awaited and state.unconfirmed is None:
            size = self._sizes.first_bytes(len(self._lagging) or 1)
        else:
            size = self._sizes.in_sync_bytes
        # The batches of one response go into one segment.
        return min(size, state.replica.log.config.segment_bytes) or 1

    # The fast path. The general one can take over after each of these steps.

    @property
    def is_steady(self) -> bool:
        """Whether all partitions are in sync and have no change to send to the leader. The fast path requires this."""
        return not (self._changed or self._pausing or self._unsynced or self._needing_recovery or self._lagging)

    def in_sync(self, key: FetchKey, data: FetchResponse.PartitionData) -> FetchState | None:
        """Returns the partition's state if the fast path can append `data`, the partition's part of a fetch response.

        Returns None if the partition has an error, has diverged from the leader, or lags. The general path
        (`choose_action`) must then handle the data.
        """
        state = self._states.get(key)
        if (
            state is None
            or data.error_code
            or data.diverging_epoch.epoch >= 0
            or data.high_watermark > state.offset
            or state.failures
            or state.lag != 0
            or state.had_backlog
            or key not in self.session.asked
        ):
            return None
        return state

    def advance(self, state: FetchState, end_offset: int) -> None:
        """Moves a partition's fetch offset to `end_offset`, after the fast path has appended records. The records must
        be from the current leader epoch.
        """
        key = state.key
        state.offset = end_offset
        state.last_fetched_epoch = state.leader_epoch
        self._states[key] = self._states.pop(key)
        self._changed[key] = None
        if state.replica.own_end_offset < end_offset:
            self._unsynced[key] = None

    def continue_with(self, request: FetchRequest, advanced: list[FetchState]) -> bool:
        """Turns the previous fetch request, `request`, into the fast path's next request, in place.

        `advanced` lists the partitions that have a new fetch offset. Those offsets are written into `request`.

        Returns False, and changes nothing, if a log is waiting for a sync to disk, or if a partition outside `advanced`
        has changed.
        """
        if self._unsynced or len(self._changed) != len(advanced):
            return False
        self._changed.clear()
        self.session.continue_with(request, advanced)
        return True

    def take_back(self, advanced: list[FetchState]) -> None:
        """Call this when the fetch request from `continue_with` could not be sent.

        `advanced` lists the partitions whose new fetch offsets were in the unsent request. The next request will list
        these partitions again. The fetch session stays valid, and can continue on a new connection.
        """
        self._changed.update(dict.fromkeys(state.key for state in advanced))

    # Results.

    def failed(self) -> None:
        """Records that the fetch request got no response."""
        self.session.failed()

    def on_response(
        self, response: FetchResponse
    ) -> tuple[ErrorCode, list[tuple[FetchState, FetchResponse.PartitionData]]]:
        """Applies a fetch response to the fetch session. Returns the response's top-level error code, and a (fetch
        state, response data) pair for each partition. The caller passes each pair to `choose_action`, which decides
        what to do with the data.
        """
        code = self.session.finish(response)
        if code != ErrorCode.NONE:
            return code, []
        found = []
        for topic in response.responses:
            for data in topic.partitions:
                state = self._states.get((topic.topic_id, data.partition_index))
                if state is not None:
                    found.append((state, data))
        return code, found

    def choose_action(self, state: FetchState, data: FetchResponse.PartitionData, now_s: float) -> FetchAction:
        asked = self.session.asked.get(state.key)
        if (
            not self.is_current(state)
            or asked is None
            or state.phase is not FetchPhase.FETCHING
            or (asked.offset, asked.leader_epoch) != (state.offset, state.leader_epoch)
        ):
            return FetchAction.NOTHING
        match data.error_code:
            case ErrorCode.NONE if data.diverging_epoch.epoch < 0:
                if state.unconfirmed is None:
                    return FetchAction.APPEND
                if data.records:
                    return FetchAction.COMPARE
                state.phase = FetchPhase.OUT_OF_RANGE  # The leader's log ends here, unless the response was full.
            case ErrorCode.KAFKA_STORAGE_ERROR if state.unconfirmed is not None:
                self.compared(state, is_damaged=False)  # The leader may need this copy for its own repair.
            case ErrorCode.NONE:
                state.truncate(
                    _truncation_for(state.replica.log, data.diverging_epoch.epoch, data.diverging_epoch.end_offset)
                )
            case ErrorCode.OFFSET_OUT_OF_RANGE:
                state.phase = FetchPhase.OUT_OF_RANGE
            case ErrorCode.OFFSET_MOVED_TO_TIERED_STORAGE if _uses_remote_storage(state.replica.log.config):
                state.phase = FetchPhase.MOVED
            case ErrorCode.FENCED_LEADER_EPOCH:
                state.phase = FetchPhase.FENCED
            case _:
                self.pause(state, now_s)
        self._touch(state)
        return FetchAction.NOTHING

    def appended(self, state: FetchState, high_watermark: int, now_s: float, *, is_cut_short: bool = False) -> None:
        """Updates a partition's fetch state after the caller has appended the fetched records, if any, to the log.

        Set `is_cut_short` if the response had records, but none of them could be appended yet. The partition then backs
        off.
        """
        if not self.is_current(state):
            return
        log = state.replica.log
        has_grown = log.log_end_offset != state.offset
        state.is_awaited = high_watermark <= (log.log_end_offset if state.is_awaited else state.offset)
        state.had_backlog = bool(state.lag)
        state.resume()
        state.has_matched = True
        self._set_lag(state, high_watermark)
        if is_cut_short:
            self.pause(state, now_s)
            return
        state.failures = 0
        asked = self.session.asked.get(state.key)
        if has_grown:
            self._states[state.key] = self._states.pop(state.key)
        if (
            has_grown
            or asked is None
            or asked.log_start_offset != state.replica.reported_log_start_offset
            or asked.max_bytes != self._max_bytes(state)
            or state.has_backlog != self._is_for_backlogs
        ):
            self._changed[state.key] = None
        if not state.is_synced:
            self._unsynced[state.key] = None

    def compared(self, state: FetchState, *, is_damaged: bool) -> None:
        if is_damaged:
            state.truncate(Truncation(state.offset))
        else:
            state.unconfirmed = None
            self._reentering.add(state.key)
            state.resume()
        self._touch(state)

    def _set_lag(self, state: FetchState, leader_offset: int) -> None:
        state.lag = max(0, leader_offset - state.replica.log.log_end_offset)
        if state.is_lagging:
            self._lagging[state.key] = None
        else:
            self._lagging.pop(state.key, None)

    def overlapped(self, state: FetchState, first_offset: int) -> None:
        """Schedules a truncation to `first_offset`. Call this when the leader has sent a batch that overlaps this log's
        end. `first_offset` is the batch's base offset.

        For example, this log ends at offset 105, and the leader's batch has the offsets 100 to 109. The log is
        truncated to 100, so that the whole batch can be appended. A log can end inside a batch after a deletion of
        records or a truncation.
        """
        if self.is_current(state):
            log = state.replica.log
            state.truncate(Truncation(first_offset, is_whole=log.log_start_offset == log.log_end_offset))
            self._touch(state)

    def truncated(self, state: FetchState) -> None:
        if self.is_current(state):
            self._needing_recovery.pop(state.key, None)
            state.resume()
            state.failures = 0
            self._touch(state)

    def looked_up(self, state: FetchState, log_start_offset: int, log_end_offset: int, now_s: float) -> None:
        """Decides how to recover from OFFSET_OUT_OF_RANGE, given the leader's log start and end offsets."""
        if not self.is_current(state) or state.phase is not FetchPhase.OUT_OF_RANGE:
            return
        self._needing_recovery.pop(state.key, None)
        own_end_offset, tail = state.replica.log.log_end_offset, state.unconfirmed
        self._set_lag(state, log_end_offset)
        if log_end_offset < own_end_offset:
            state.truncate(Truncation(log_end_offset))
        elif log_start_offset > (state.offset if tail is not None and tail.is_suspect else own_end_offset):
            state.truncate(Truncation(log_start_offset, is_whole=True))
        elif tail is not None and (log_start_offset > state.offset or log_end_offset == own_end_offset):
            self.compared(state, is_damaged=False)  # A trim or compaction has left the leader nothing to compare.
        else:
            # By now the leader has it.
            state.resume()
            self.pause(state, now_s)
        self._touch(state)

    def found_remote(self, state: FetchState, remote: RemotePrefix | None, now_s: float) -> None:
        """Applies the result of looking up which of the partition's records are in remote storage.

        `remote` describes those records. The follower's log will be emptied, and will continue right after the remote
        records. If `remote` is None, the partition backs off and then fetches again, to learn what has changed at the
        leader.
        """
        if not self.is_current(state) or state.phase is not FetchPhase.MOVED:
            return
        self._needing_recovery.pop(state.key, None)
        if remote is None:
            state.resume()
            self.pause(state, now_s)
        else:
            state.truncate(Truncation(remote.end_offset, is_whole=True, remote=remote))
        self._touch(state)

    def look_up_failed(self, state: FetchState, code: ErrorCode, now_s: float) -> None:
        if self.is_current(state):
            if code == ErrorCode.FENCED_LEADER_EPOCH:
                self._needing_recovery.pop(state.key, None)
                state.phase = FetchPhase.FENCED
            else:
                self.pause(state, now_s)

    def mark_outdated(self, state: FetchState, high_watermark: int) -> None:
        """Stops fetching a partition, because the leader has removed tombstones that this replica never got. The log
        must be copied again from scratch."""
        state.phase = FetchPhase.OUTDATED
        self._set_lag(state, high_watermark)
        self._touch(state)

    def disk_full(self, state: FetchState, now_s: float) -> None:
        """Pauses a partition whose records could not be written because the disk is full.

        The partition's next fetch tells the leader that the disk is full.
        """
        state.is_disk_full = True
        self.pause(state, now_s)

    def pause(self, state: FetchState, now_s: float) -> None:
        """Backs off from the partition after an error."""
        if self.is_current(state):
            state.ready_s = now_s + backoff_s(state.failures, self._backoff_max_s)
            if not state.failures:
                state.failing_since_s = now_s
            state.failures += 1
            self._pausing[state.key] = None
            self._changed[state.key] = None


def _choose_first(new: list[FetchState]) -> list[FetchState]:
    """Chooses the partitions to add to the fetch session now, when more than `NAMED_AT_ONCE` are waiting."""
    awaited = [each for each in new if each.is_awaited]
    others = [each for each in new if not each.is_awaited]
    others = others[: max(NAMED_AT_ONCE - len(awaited), int(NAMED_AT_ONCE * CATCHING_UP_SHARE))]
    return awaited[: NAMED_AT_ONCE - len(others)] + others


def backoff_s(failures: int, max_s: float) -> float:
    """Returns the exponential backoff in seconds, given the number of earlier failures in a row."""
    return exponential_delay(FIRST_BACKOFF_S, max_s, failures)


def _uses_remote_storage(config: LogConfig) -> bool:
    return config.is_tiered and config.has_remote_store


def _truncation_for(log: FollowerLog, epoch: int, end_offset: int) -> Truncation:
    """Returns where a follower must truncate its log after the leader has reported a divergence.

    `epoch` and `end_offset` come from the leader's response. For example, the follower's last record has epoch 5, but
    the leader's log has only the epochs 3 and 7. Then `epoch` is 3, and `end_offset` is where epoch 3 ends in the
    leader's log. The follower truncates to the lower of two offsets: `end_offset`, and the end of epoch 3 in its own
    log.
    """
    if end_offset < 0:
        return Truncation(log.high_watermark)
    own = log.end_offset_for_epoch(epoch)
    if own.offset < 0:
        # This log has no epoch that early, so rely on the leader.
        return Truncation(min(end_offset, log.log_end_offset))
    if own.epoch != epoch:
        # This log lacks that epoch. Its earlier epochs may still differ, which the next response will show.
        return Truncation(min(own.offset, log.log_end_offset))
    return Truncation(min(own.offset, end_offset, log.log_end_offset))
