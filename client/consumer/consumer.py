"""A consumer with the usual operations: subscribe or assign, poll, and commit. Not thread-safe.

The consumer's owner must call `maintain` regularly between its other calls. That method sends heartbeats, rejoins the
group, and auto-commits offsets. A rebalance does not change the position of a partition that stays assigned to this
consumer. Counterpart: ClassicKafkaConsumer.
"""

from __future__ import annotations

import math
import time
from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import suppress
from typing import Final, NamedTuple

from client.addresses import Address
from client.client import Client
from client.connection import Connection
from client.consumer.fetch_buffer import FetchBuffer, MemoryBudget, PollResult
from client.consumer.subscription import Subscription
from client.errors import ClientError, LoginRefusedError, RefusedError, UnreachableError
from client.groups import CONSUMER, Position, commit, committed, stable_offsets
from client.membership import JoinOptions, Membership
from client.offsets import UNKNOWN, list_offsets
from client.reader import FetchConfig, Reader
from client.settings import Settings
from protocol.constants import EARLIEST, LATEST, READ_COMMITTED
from protocol.errors import ErrorCode
from protocol.ids import TopicPartition
from protocol.records.record import Record

FETCH_BYTES: Final = 256 << 10
"""The size limit of one fetch from one broker. A larger batch still arrives whole."""
FETCH_WAIT_MS: Final = 250
IDLE_FETCH_WAIT_MS: Final = 8000
QUIET_S: Final = 0.05
"""How long a poll that already has records waits for more before it returns."""
TOPICS_S: Final = 5.0
"""The interval between checks for new topics and partitions."""
IDLE_S: Final = 30.0
"""How long a consumer must be unused to count as idle.

This is also the interval at which an idle consumer checks for new topics and partitions.
"""
PENDING_S: Final = 0.2
"""How long to wait before asking again for a group's offsets, if an open transaction is committing offsets."""
PAUSE_S: Final = 1.0
"""The backoff after a failure, and between checks for a missing topic."""
SILENCE_S: Final = 10.0
"""If no partition leader has responded for this long, a poll that has no records raises the last error."""
REBALANCE_MS: Final = 60_000
JOIN_S: Final = 305.0
"""The timeout for joining a group. A join waits for the slowest member, and a Java consumer may take five minutes to
rejoin.
"""
JOINS_MAX: Final = 20
_PLACES: Final = {"earliest": EARLIEST, "latest": LATEST, "none": None}
_FENCED: Final = (ErrorCode.REBALANCE_IN_PROGRESS, ErrorCode.ILLEGAL_GENERATION, ErrorCode.UNKNOWN_MEMBER_ID)


class ConsumerSettings(NamedTuple):
    group: str
    auto_offset_reset: str = "latest"
    auto_commit_s: float | None = 5.0
    """The interval of automatic offset commits; None turns them off."""
    reads_committed: bool = False
    session_timeout_ms: int = 45_000
    heartbeat_s: float = 3.0


class IllegalStateError(ClientError):
    """A consumer method was called, but the consumer's current subscription or assignment does not allow that call."""


class Consumer:
    """A Kafka consumer that uses the classic group protocol.

    All methods except `maintain` and `close` may raise ClientError.
    """

    def __init__(
        self,
        addresses: Sequence[Address],
        of_client: Settings,
        settings: ConsumerSettings,
        budget: MemoryBudget,
        clock: Callable[[], float] = time.monotonic,
    ) -> None:
        self._client = client = Client(addresses, of_client)
        self._patient = Client(addresses, of_client._replace(request_timeout_s=JOIN_S))
        self._settings = settings
        self._clock = clock
        config = FetchConfig(
            FETCH_WAIT_MS, 1, FETCH_BYTES, FETCH_BYTES, settings.reads_committed, idle_wait_ms=IDLE_FETCH_WAIT_MS
        )
        self._reader = Reader(client, config, self._note_failure, clock)
        self._buffer = FetchBuffer(self._reader, _PLACES[settings.auto_offset_reset], budget)
        self._membership = self._new_membership()
        self._subscription: Subscription | None = None
        self._must_join = False
        self._assigned: list[TopicPartition] = []
        self._committed: dict[TopicPartition, int] = {}
        """The offset that this consumer last committed for each partition."""
        self._due = {"pause": 0.0, "heartbeat": 0.0, "commit": 0.0, "positions": math.inf}
        self._used_s = clock()
        self._topics_checked_s = -math.inf
        self._silence: tuple[float, str] | None = None
        """None as long as a partition leader responds. Otherwise (the time of the first failure, the latest error
        text).
        """
        self.last_error: ClientError | None = None
        """The reason why the last `maintain` failed."""
        self._is_locked_out = False
        """Whether the cluster has refused the login since the last `adopt`. The consumer then sends nothing of its own
        accord, because a broker reports repeated failed logins as a problem."""

    def adopt(self, of_client: Settings) -> None:
        """Makes the consumer use the credentials from the given settings, and marks the consumer as in use.
        Thread-safe.

        The REST proxy passes the credentials of the user's latest HTTP request.
        """
        self._used_s = self._clock()
        self._client.adopt(of_client)
        self._patient.adopt(of_client)
        self._is_locked_out = False

    def subscription(self) -> list[str]:
        return [] if self._subscription is None else self._subscription.topics

    def assignment(self) -> list[TopicPartition]:
        return self._assigned

    def subscribe(self, topics: Collection[str], matches: Callable[[str], bool] | None = None) -> None:
        """Subscribes to `topics`, or to every topic name for which `matches` returns True.

        This replaces any earlier subscription. The next `maintain` joins the group.
        """
        if self._subscription is None and self._assigned:
            raise IllegalStateError("The consumer has assigned partitions, and cannot subscribe as well")
        if not topics and matches is None:
            self.unsubscribe()
            return
        self._subscription, self._must_join = Subscription(self._client, topics, matches), True
        self._due["pause"] = 0.0

    def assign(self, partitions: Collection[TopicPartition]) -> None:
        """Assigns partitions manually, replacing any earlier assignment. The consumer must not have a subscription."""
        if self._subscription is not None:
            raise IllegalStateError("The consumer has a subscription, and cannot be assigned partitions as well")
        self._commit_automatically()
        self._set_assignment(partitions)
        self._due["pause"] = 0.0

    def unsubscribe(self) -> None:
        """Ends the subscription or the assignment."""
        self._commit_automatically()
        self._subscription, self._must_join, self.last_error = None, False, None
        self._set_assignment(())
        membership, self._membership = self._membership, self._new_membership()
        if membership.member_id:
            with suppress(ClientError):  # The session expires anyway.
                membership.leave(self._client)

    def seek(self, offsets: Mapping[TopicPartition, int], times: Mapping[TopicPartition, int]) -> None:
        """Moves the positions of assigned partitions.

        Each partition in `offsets` moves to the given offset. Each partition in `times` moves to the given timestamp in
        milliseconds, or to EARLIEST or LATEST.
        """
        if unassigned := {*offsets, *times} - {*self._assigned}:
            raise self.last_error or IllegalStateError(f"No current assignment for partition {min(unassigned)}")
        found = self._list_offsets(times)
        late = dict.fromkeys((partition for partition, offset in found.items() if offset == UNKNOWN), LATEST)
        found |= self._list_offsets(late)
        for partition in times.keys() - found.keys():
            if times[partition] >= 0:
                raise UnreachableError(f"The partition {partition} has no leader to ask for its offsets")
        self._buffer.seek({**offsets, **times, **found})
        self._due["pause"] = 0.0

    def poll[T](
        self, convert: Callable[[TopicPartition, Record], T], timeout_s: float, min_bytes: int, max_bytes: int
    ) -> PollResult[T]:
        """Returns the next records. The positions move only when the caller passes the result to `advance`.

        Unlike Kafka's `poll`, this does not wait for the first record. If no records have arrived yet, it returns an
        empty result at once. `waiting_for` then tells the caller when to poll again.

        After the first record, this waits up to `timeout_s` for more. The wait ends once the records total `min_bytes`.
        If `min_bytes` is not positive, the wait ends as soon as records stop arriving.
        """
        if self._subscription is None and not self._assigned:
            raise IllegalStateError("Consumer is not subscribed to any topics or assigned any partitions")
        deadline = self._clock() + timeout_s
        while True:
            result = PollResult(convert, max_bytes)
            is_outdated = False
            may_read = self.last_error is None or isinstance(self.last_error, UnreachableError)
            if may_read:
                is_outdated = not self._fill(result, deadline, min_bytes)
                self._buffer.settle()
            if result.items or result.is_full:
                return result
            is_over = self._clock() >= deadline
            # A cluster that is unreachable may come back before the deadline.
            lasting = (self.last_error or self._long_silence()) if is_over or not may_read else None
            if failure := result.failure or lasting:
                raise failure
            if not is_outdated or is_over:
                return result

    def waiting_for(self) -> tuple[list[Connection], float]:
        """Returns what to wait for after an empty poll: some connections, and a timeout in seconds.

        Poll again when a connection is readable, the timeout has passed, or `state` has changed.
        """
        return self._reader.waiting_for()

    @property
    def state(self) -> object:
        return self._buffer.changes, self._subscription, self.last_error

    def advance[T](self, result: PollResult[T]) -> None:
        """Marks the records of a poll result as delivered."""
        self._buffer.advance(result)

    def commit(
        self, offsets: Mapping[TopicPartition, int] | None = None, metadata: Mapping[TopicPartition, str] | None = None
    ) -> None:
        """Commits the given offsets, or by default the current positions."""
        positions = self._positions()
        member = self._membership.member_id, self._membership.generation
        try:
            given, epochs = (positions, self._buffer.epochs()) if offsets is None else (offsets, None)
            commit(self._client, self._settings.group, given, member, metadata, epochs)
        except RefusedError as error:
            if error.code not in _FENCED:
                raise
            self._due["heartbeat"] = 0.0
            cause = "has other members" if self._subscription is None else "is rebalancing: read, and commit again"
            raise IllegalStateError(f"Nothing was committed, because the group {cause}") from None
        if offsets is None:
            self._committed = positions

    def committed(self) -> dict[TopicPartition, Position]:
        """Returns the group's committed offsets.

        If an open transaction is committing offsets, this first waits for the transaction to end.
        """
        return committed(self._client, self._settings.group, requires_stable=True)

    def maintain(self) -> float:
        """Sends a heartbeat, rejoins the group, and auto-commits offsets, each only if it is due.

        Returns the seconds until the next call is due.
        """
        if self._clock() >= self._due["pause"] and not self._is_locked_out:
            try:
                self._maintain()
                self.last_error = None
            except ClientError as error:
                self.last_error = error
                self._is_locked_out |= isinstance(error, LoginRefusedError)
                self._due["pause"] = self._clock() + PAUSE_S
        return math.inf if self._is_locked_out else max(self._next_due() - self._clock(), 0.0)

    def close(self) -> None:
        if not self._is_locked_out:
            self.unsubscribe()
        self._reader.close()
        self._client.close()

    def _new_membership(self) -> Membership:
        session_ms = self._settings.session_timeout_ms
        options = JoinOptions(self._settings.group, None, CONSUMER, "", b"", session_ms, REBALANCE_MS)
        return Membership(options, self._client, self._patient)

    def _next_due(self) -> float:
        due = self._due
        if self.last_error is not None or self._must_join:
            return due["pause"]
        of_group = math.inf if self._subscription is None else min(due["heartbeat"], self._topics_due())
        commits = self._settings.auto_commit_s is not None and self._positions() != self._committed
        return min(of_group, due["positions"], max(due["commit"], due["pause"]) if commits else math.inf)

    def _topics_due(self) -> float:
        assert self._subscription is not None
        if self._clock() - self._used_s >= IDLE_S:
            return self._topics_checked_s + IDLE_S
        return self._topics_checked_s + (PAUSE_S if self._subscription.lacks_topics else TOPICS_S)

    def _maintain(self) -> None:
        subscription = self._subscription
        if subscription is not None and not self._must_join:
            if self._is_due("heartbeat", self._settings.heartbeat_s):
                self._heartbeat()
            if self._clock() >= self._topics_due() or self.last_error:
                self._topics_checked_s = self._clock()
                self._must_join |= subscription.has_changed()
        if subscription is not None and self._must_join:
            self._join(subscription)
        self._find_positions()
        interval_s = self._settings.auto_commit_s
        if interval_s is not None and self._is_due("commit", max(interval_s, QUIET_S)):
            self._commit_automatically()

    def _is_due(self, work: str, interval_s: float) -> bool:
        if self._clock() < self._due[work]:
            return False
        self._due[work] = self._clock() + interval_s
        return True

    def _heartbeat(self) -> None:
        try:
            self._client.retry(self._membership.heartbeat)
        except RefusedError as error:
            if error.code not in _FENCED:
                raise
            self._must_join = True
            if error.code != ErrorCode.REBALANCE_IN_PROGRESS:
                self._set_assignment(())

    def _join(self, subscription: Subscription) -> None:
        self._commit_automatically()
        member_id, generation = self._membership.member_id, self._membership.generation
        with self._patient:
            partitions = self._join_with_retries(subscription)
        if self._membership.member_id != member_id or self._membership.generation > generation + 1:
            self._set_assignment(())  # Another member may have read them in between.
        self._set_assignment(partitions)
        self._must_join = False

    def _join_with_retries(self, subscription: Subscription) -> list[TopicPartition]:
        """Joins the group with retries, and returns the assigned partitions.

        `Client.retry` cannot do this, because one attempt may take longer than `Client.retry` allows for all attempts
        together.
        """
        failures = 0
        while True:
            try:
                return subscription.join(self._membership)
            except (UnreachableError, RefusedError) as error:
                failures += 1
                is_retriable = not isinstance(error, RefusedError) or error.is_retriable or error.code in _FENCED
                # An error with such a cause has already been retried.
                if not is_retriable or failures >= JOINS_MAX or isinstance(error.__cause__, ClientError):
                    raise
            time.sleep(QUIET_S * failures)

    def _set_assignment(self, partitions: Collection[TopicPartition]) -> None:
        self._assigned = sorted(set(partitions))
        for partition in self._buffer.positions().keys() - self._assigned:
            self._buffer.drop(partition)
            self._committed.pop(partition, None)

    def _find_positions(self) -> None:
        """Sets the start position of each newly assigned partition.

        The position is the group's committed offset. If there is none, `auto_offset_reset` decides.

        An open transaction may be about to commit a newer offset for a partition. Starting from the old offset would
        deliver records twice, so that partition gets no position until the transaction ends (KIP-447).
        """
        new = set(self._assigned) - self._buffer.positions().keys()
        if not new:
            self._due["positions"] = math.inf
            return
        stored, pending = stable_offsets(self._client, self._settings.group, new)
        self._due["positions"] = self._clock() + PENDING_S if pending else math.inf
        offsets = {each: position.offset for each, position in stored.items()}
        self._buffer.seek(offsets, {each: position.leader_epoch for each, position in stored.items()})
        self._committed |= offsets
        self.seek({}, {each: self._reset_of(each) for each in new - stored.keys() - pending})

    def _list_offsets(self, times: Mapping[TopicPartition, int]) -> dict[TopicPartition, int]:
        found = list_offsets(self._client, times, isolation=READ_COMMITTED if self._settings.reads_committed else 0)
        return {partition: each.offset for partition, each in found.items()}

    def _reset_of(self, partition: TopicPartition) -> int:
        if self._subscription is not None and self._subscription.is_newer(partition):
            return EARLIEST  # All its records were written after the subscription.
        place = _PLACES[self._settings.auto_offset_reset]
        if place is None:
            raise IllegalStateError(
                f"The group has no offset for {partition}, and auto.offset.reset is none: seek to one"
            )
        return place

    def _positions(self) -> dict[TopicPartition, int]:
        return {partition: offset for partition, offset in self._buffer.positions().items() if offset >= 0}

    def _commit_automatically(self) -> None:
        """Commits the positions if they have changed and auto-commit is on.

        Errors are ignored. A later commit usually succeeds, and at worst some records are delivered again.
        """
        if self._settings.auto_commit_s is not None and self._positions() != self._committed:
            try:
                self.commit()
            except ClientError as error:
                self._is_locked_out |= isinstance(error, LoginRefusedError)

    def _fill[T](self, result: PollResult[T], deadline: float, min_bytes: int) -> bool:
        """Fills a poll result with buffered and newly fetched records.

        Returns False, and empties the result, if a rebalance or a log truncation has made the records invalid
        meanwhile.
        """
        self._buffer.begin(result)
        partitions = self._buffer.positions().keys()
        end, count = deadline, 0
        while not result.is_full and not 0 < min_bytes <= result.size:
            if min_bytes <= 0 and (len(result.items) > count or (result.failure and end == deadline)):
                end, count = min(deadline, self._clock() + QUIET_S), len(result.items)
            wait_s = max(min(end, self._next_due()) - self._clock(), 0.0) if result.items or result.failure else 0.0
            if self._buffer.fetch(result, wait_s):
                self._silence = None
            if self._buffer.has_moved:
                result.discard()
                return False
            if not (result.items or result.failure) or self._clock() >= (
                end if len(result.items) == count else deadline
            ):
                break
            generation = self._membership.generation
            self.maintain()
            if self._membership.generation != generation or self._buffer.positions().keys() != partitions:
                result.discard()
                return False
        return True

    def _note_failure(self, cause: str) -> None:
        self._silence = (self._clock() if self._silence is None else self._silence[0], cause)

    def _long_silence(self) -> UnreachableError | None:
        if self._silence is None or self._clock() - self._silence[0] < SILENCE_S:
            return None
        return UnreachableError(self._silence[1])
