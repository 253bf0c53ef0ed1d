"""Fetch sessions (KIP-227): the broker remembers a client's partitions, so that requests and responses carry only
changes.

A request with epoch 0 is full and asks for a session; one with -1 is full and closes its session. Any other is
incremental, and lists changed and forgotten partitions. An incremental response omits unchanged partitions. A partition
that returned records moves to the end, which keeps fetching fair when a response fits only a few. A follower's fetch
reads only the partitions that are awake (`caught_up.py`).

The session cache is bounded. When it is full, a new session may evict a stale one, a consumer's if it is a follower's,
or a smaller one that is old enough. Otherwise the client is served without a session. A session uses either topic names
or ids, as its first request did. Counterpart: FetchSession, FetchManager, FetchContext. Kafka shards its cache against
lock contention, which a single thread does not have.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from typing import TYPE_CHECKING, Final

from broker.environment.environment import Clock, Random
from protocol.errors import ErrorCode
from protocol.ids import Uuid
from protocol.messages.fetch import FetchRequest, FetchResponse

if TYPE_CHECKING:
    from broker.replication.leader.caught_up import CaughtUpFollower
    from broker.replication.leader.delayed import DelayedFetch
    from protocol.records._native import Asked, Fetched

INITIAL_EPOCH: Final = 0
FINAL_EPOCH: Final = -1
NO_SESSION: Final = 0
EVICTION_S: Final = 120.0
"""A session unused for this long is stale. A session younger than this is not evicted by a larger one."""
EPOCH_MAX: Final = 2**31 - 1
TOPIC_ID_VERSION: Final = 13

PartitionKey = tuple[Uuid | str, int]
"""Topic id or name, as the session has it, and partition."""


NameOf = Callable[[Uuid], str | None]
"""Gives the name that the metadata knows for a topic id now."""


def next_epoch(epoch: int) -> int:
    if epoch < 0:
        return FINAL_EPOCH
    return 1 if epoch == EPOCH_MAX else epoch + 1


class FetchPartition:
    """A client's request for a partition and, in a session, the last values sent to it. `topic` is None while the id is
    unknown."""

    __slots__ = (
        "caught_up",
        "current_leader_epoch",
        "fetch_offset",
        "high_watermark",
        "key",
        "last_fetched_epoch",
        "leader_log_start_offset",
        "log_start_offset",
        "max_bytes",
        "partition",
        "topic",
        "topic_id",
    )

    def __init__(
        self, key: PartitionKey, topic: str | None, topic_id: Uuid, request: FetchRequest.FetchPartition
    ) -> None:
        self.key = key
        self.topic = topic
        self.topic_id = topic_id
        self.partition = request.partition
        self.high_watermark = -1
        self.leader_log_start_offset = -1
        self.caught_up: CaughtUpFollower | None = None
        """Set if the last read was by an in-sync follower that was fully caught up."""
        self.update(request)

    def update(self, request: FetchRequest.FetchPartition) -> None:
        self.max_bytes = request.partition_max_bytes
        self.fetch_offset = request.fetch_offset
        self.log_start_offset = request.log_start_offset
        self.current_leader_epoch = request.current_leader_epoch
        self.last_fetched_epoch = request.last_fetched_epoch

    def has_changed(self, partition_response: FetchResponse.PartitionData) -> bool:
        """Whether an incremental response must carry `partition_response`."""
        return (
            bool(partition_response.records)
            or self.high_watermark != partition_response.high_watermark
            or self.leader_log_start_offset != partition_response.log_start_offset
            or partition_response.error_code != 0
            or partition_response.preferred_read_replica >= 0
            or partition_response.diverging_epoch.epoch >= 0
        )

    def record_sent(self, partition_response: FetchResponse.PartitionData) -> None:
        """Records the values last sent to the client."""
        # A follower ignores the high watermark in an error or a divergence, so the next response repeats it.
        is_taken = not partition_response.error_code and partition_response.diverging_epoch.epoch < 0
        self.high_watermark = partition_response.high_watermark if is_taken else -1
        self.leader_log_start_offset = partition_response.log_start_offset


Partitions = dict[PartitionKey, FetchPartition]
PartitionResponses = list[tuple[FetchPartition, FetchResponse.PartitionData]]


class FetchSession:
    __slots__ = (
        "awake",
        "created_s",
        "epoch",
        "fetches",
        "id",
        "is_privileged",
        "last_used_s",
        "partitions",
        "replica_epoch",
        "uses_topic_ids",
        "waiting",
    )

    def __init__(
        self,
        session_id: int,
        partitions: Partitions,
        now_s: float,
        *,
        is_privileged: bool,
        uses_topic_ids: bool,
        replica_epoch: int = -1,
    ) -> None:
        self.id = session_id
        self.partitions = partitions
        self.awake = partitions.copy()
        """The partitions that a fetch must read, in order."""
        self.waiting: DelayedFetch | None = None
        """The fetch that waits for partitions of this session."""
        self.fetches = 0
        """How many incremental requests there have been."""
        self.replica_epoch = replica_epoch
        """The epoch of the follower's broker."""
        self.is_privileged = is_privileged
        self.uses_topic_ids = uses_topic_ids
        self.created_s = now_s
        self.last_used_s = now_s
        self.epoch = next_epoch(INITIAL_EPOCH)

    def update(self, request: FetchRequest, name_of: NameOf) -> bool:
        """Applies an incremental request. Returns False if it changes nothing."""
        partitions, uses_topic_ids, is_changed = self.partitions, self.uses_topic_ids, False
        if request.replica_state.replica_epoch != self.replica_epoch:
            self.wake_all()
            self.replica_epoch = request.replica_state.replica_epoch
        for topic in request.topics:
            name: Uuid | str = topic.topic_id if uses_topic_ids else topic.topic
            for partition in topic.partitions:
                is_changed = True
                key = (name, partition.partition)
                known = partitions.get(key)
                if known is None:
                    topic_name = name_of(topic.topic_id) if uses_topic_ids else topic.topic
                    known = FetchPartition(key, topic_name, topic.topic_id, partition)
                    partitions[key] = self.awake[key] = known
                else:
                    if known.caught_up is not None and known.caught_up.is_resting:
                        known.caught_up.wake()
                    known.update(partition)
        if request.forgotten_topics_data:
            is_changed = True
            for key in _forgotten(request, uses_topic_ids=uses_topic_ids):
                self.awake.pop(key, None)
                gone = partitions.pop(key, None)
                if gone is not None and gone.caught_up is not None and gone.caught_up.is_resting:
                    gone.caught_up.leave()
        return is_changed

    def changed(self, fetched: Iterable[Fetched]) -> list[Fetched]:
        """Returns the fetched data that is new to the consumer."""
        changed = []
        for each in fetched:
            topic, partition, high_watermark, _, log_start_offset, size, _ = each
            known = self.partitions[topic, partition]  # type: ignore[index]
            if size or known.high_watermark != high_watermark or known.leader_log_start_offset != log_start_offset:
                changed.append(each)
        return changed

    @property
    def resting(self) -> list[CaughtUpFollower]:
        """The partitions that fetches skip."""
        if len(self.awake) == len(self.partitions):
            return []
        found = [each.caught_up for each in self.partitions.values()]
        return [each for each in found if each is not None and each.is_resting]

    def wake_all(self) -> None:
        """Makes the next fetch read all partitions."""
        for each in self.resting:
            each.wake()

    def answered(self, partition: FetchPartition) -> None:
        """Records that the partition's response was sent. The partition rests if nothing more is pending."""
        if partition.caught_up is not None and partition.caught_up.knows_all:
            partition.caught_up.rest(self)


class FetchContext:
    """Decides which partitions a request reads and which are in its response. The base class is for sessionless
    requests."""

    __slots__ = ("_partitions", "error")

    def __init__(self, partitions: Iterable[FetchPartition], error: ErrorCode = ErrorCode.NONE) -> None:
        self._partitions = list(partitions)
        self.error = error

    @property
    def partitions(self) -> list[FetchPartition]:
        """The partitions to read now."""
        return self._partitions

    @property
    def has_resting(self) -> bool:
        """Whether the session has other partitions, from which something may come yet."""
        return False

    def wake_all(self) -> None:
        """Makes the request read all partitions of its session."""

    def wait(self, fetch: DelayedFetch) -> None:
        """Adds partitions that wake from now on to the delayed fetch."""

    def finish(self, responses: PartitionResponses) -> tuple[ErrorCode, int, PartitionResponses]:
        """Returns the error, the session id and the partitions of the response."""
        return self.error, NO_SESSION, responses

    def foreseen(self, responses: PartitionResponses) -> PartitionResponses:
        """Returns the partitions that `finish` would leave in the response, and changes nothing."""
        return responses

    def throttled(self) -> tuple[ErrorCode, int, PartitionResponses]:
        """Like `finish`, for a throttled client that gets no records and will repeat its request."""
        return self.error, NO_SESSION, []


class _FullContext(FetchContext):
    __slots__ = ("_is_privileged", "_replica_epoch", "_sessions", "_uses_topic_ids")

    def __init__(
        self,
        sessions: FetchSessions,
        asked: Partitions,
        *,
        is_privileged: bool,
        uses_topic_ids: bool,
        replica_epoch: int,
    ) -> None:
        super().__init__(asked.values())
        self._sessions = sessions
        self._is_privileged = is_privileged
        self._uses_topic_ids = uses_topic_ids
        self._replica_epoch = replica_epoch

    def finish(self, responses: PartitionResponses) -> tuple[ErrorCode, int, PartitionResponses]:
        partitions: Partitions = {}
        for partition, partition_response in responses:
            partition.record_sent(partition_response)
            partitions[partition.key] = partition
        session_id = self._sessions.create(
            partitions,
            is_privileged=self._is_privileged,
            uses_topic_ids=self._uses_topic_ids,
            replica_epoch=self._replica_epoch,
        )
        return ErrorCode.NONE, session_id, responses


class _IncrementalContext(FetchContext):
    __slots__ = ("_epoch", "_session")

    def __init__(self, session: FetchSession) -> None:
        self.error = ErrorCode.NONE
        self._session = session
        self._epoch = session.epoch

    @property
    def partitions(self) -> list[FetchPartition]:
        return list(self._session.awake.values())

    @property
    def has_resting(self) -> bool:
        return len(self._session.awake) < len(self._session.partitions)

    def wake_all(self) -> None:
        self._session.wake_all()

    def wait(self, fetch: DelayedFetch) -> None:
        self._session.waiting = fetch

    def finish(self, responses: PartitionResponses) -> tuple[ErrorCode, int, PartitionResponses]:
        session = self._session
        if session.epoch != self._epoch:
            # The client sent the next request of this session without waiting for this response.
            return ErrorCode.INVALID_FETCH_SESSION_EPOCH, session.id, []
        session.waiting = None
        changed = []
        for pair in responses:
            partition, partition_response = pair
            if partition.has_changed(partition_response):
                partition.record_sent(partition_response)
                changed.append(pair)
                if partition_response.records:
                    session.awake[partition.key] = session.awake.pop(partition.key)
            session.answered(partition)
        return ErrorCode.NONE, session.id, changed

    def foreseen(self, responses: PartitionResponses) -> PartitionResponses:
        if self._session.epoch != self._epoch:
            return []
        return [pair for pair in responses if pair[0].has_changed(pair[1])]

    def throttled(self) -> tuple[ErrorCode, int, PartitionResponses]:
        session = self._session
        if session.epoch != self._epoch:
            return ErrorCode.INVALID_FETCH_SESSION_EPOCH, session.id, []
        session.waiting = None
        return ErrorCode.NONE, session.id, []


class FetchSessions:
    def __init__(self, clock: Clock, random: Random, slots_max: int) -> None:
        self._clock = clock
        self._random = random
        self._slots_max = slots_max
        self._sessions: dict[int, FetchSession] = {}
        """In LRU order."""
        self.evictions = 0

    def __len__(self) -> int:
        return len(self._sessions)

    def __iter__(self) -> Iterator[FetchSession]:
        return iter(self._sessions.values())

    @property
    def partition_count(self) -> int:
        return sum(len(session.partitions) for session in self)

    def open(self, request: FetchRequest, version: int, name_of: NameOf, *, is_follower: bool) -> FetchContext:
        uses_topic_ids = version >= TOPIC_ID_VERSION
        session_id, epoch = request.session_id, request.session_epoch
        if epoch in (INITIAL_EPOCH, FINAL_EPOCH):
            asked = _requested_partitions(request, name_of, uses_topic_ids=uses_topic_ids)
            if session_id in self._sessions:
                self._end(self._sessions[session_id])
            if epoch == FINAL_EPOCH:
                return FetchContext(asked.values())
            return _FullContext(
                self,
                asked,
                is_privileged=is_follower,
                uses_topic_ids=uses_topic_ids,
                replica_epoch=request.replica_state.replica_epoch,
            )
        session = self._sessions.get(session_id)
        if session is None:
            return FetchContext((), ErrorCode.FETCH_SESSION_ID_NOT_FOUND)
        if session.epoch != epoch:
            return FetchContext((), ErrorCode.INVALID_FETCH_SESSION_EPOCH)
        if session.uses_topic_ids is not uses_topic_ids:
            return FetchContext((), ErrorCode.FETCH_SESSION_TOPIC_ID_ERROR)
        if session.update(request, name_of) and not session.partitions:
            self._end(session)
            return FetchContext(_requested_partitions(request, name_of, uses_topic_ids=uses_topic_ids).values())
        self._touch(session)
        session.epoch = next_epoch(session.epoch)
        if uses_topic_ids:
            for partition in session.awake.values():
                if partition.topic is None:
                    partition.topic = name_of(partition.topic_id)
        return _IncrementalContext(session)

    def find_next(
        self, session_id: int, epoch: int, asked: Iterable[Asked], *, uses_topic_ids: bool
    ) -> FetchSession | None:
        """Fast path: returns the session if this is a consumer's next incremental request in it. Returns None if `open`
        is needed; calling `open` afterwards is always safe. Continue with `finish_next`."""
        session = self._sessions.get(session_id)
        if (
            session is None
            or session.epoch != epoch
            or session.uses_topic_ids is not uses_topic_ids
            or session.is_privileged
            or session.replica_epoch != -1
        ):
            return None
        for topic, partition, leader_epoch, offset, log_start_offset, max_bytes in asked:
            known = session.partitions.get((topic, partition))  # type: ignore[arg-type]
            if known is None:
                return None
            known.max_bytes = max_bytes
            known.fetch_offset = offset
            known.log_start_offset = log_start_offset
            known.current_leader_epoch = leader_epoch
            known.last_fetched_epoch = -1
        return session

    def finish_next(self, session: FetchSession, fetched: Iterable[Fetched]) -> None:
        """Updates the session for a request that `find_next` has matched, and for the partitions in its response."""
        self._touch(session)
        session.epoch = next_epoch(session.epoch)
        for topic, partition, high_watermark, _, log_start_offset, size, _ in fetched:
            key = topic, partition
            known = session.partitions[key]  # type: ignore[index]
            known.high_watermark = high_watermark
            known.leader_log_start_offset = log_start_offset
            if size:
                session.awake[known.key] = session.awake.pop(known.key)

    def create(
        self, partitions: Partitions, *, is_privileged: bool, uses_topic_ids: bool, replica_epoch: int = -1
    ) -> int:
        """Returns the id of a new session, or NO_SESSION if the cache is full. The client has just received all its
        partitions."""
        now_s = self._clock.monotonic()
        if len(self._sessions) >= self._slots_max and not self._evict(len(partitions), is_privileged, now_s):
            return NO_SESSION
        session_id = self._new_id()
        session = self._sessions[session_id] = FetchSession(
            session_id,
            partitions,
            now_s,
            is_privileged=is_privileged,
            uses_topic_ids=uses_topic_ids,
            replica_epoch=replica_epoch,
        )
        for partition in partitions.values():
            session.answered(partition)
        return session_id

    def _new_id(self) -> int:
        while True:
            session_id = self._random.randrange(1, 2**31)
            if session_id not in self._sessions:
                return session_id

    def _touch(self, session: FetchSession) -> None:
        session.last_used_s = self._clock.monotonic()
        session.fetches += 1
        self._sessions[session.id] = self._sessions.pop(session.id)

    def _evict(self, size: int, is_privileged: bool, now_s: float) -> bool:
        oldest = next(iter(self._sessions.values()), None)
        if oldest is None:
            return False
        if now_s - oldest.last_used_s > EVICTION_S:
            return self._remove(oldest)
        candidates = [
            session
            for session in self._sessions.values()
            if now_s - session.created_s > EVICTION_S or (is_privileged and not session.is_privileged)
        ]
        if not candidates:
            return False
        least = min(candidates, key=_value)
        return (is_privileged, size) > _value(least)[:2] and self._remove(least)

    def _remove(self, session: FetchSession) -> bool:
        self._end(session)
        self.evictions += 1
        return True

    def _end(self, session: FetchSession) -> None:
        del self._sessions[session.id]
        for each in session.resting:
            each.leave()


def _value(session: FetchSession) -> tuple[bool, int, int]:
    return session.is_privileged, len(session.partitions), session.id


def _requested_partitions(request: FetchRequest, name_of: NameOf, *, uses_topic_ids: bool) -> Partitions:
    asked: Partitions = {}
    for topic in request.topics:
        name = name_of(topic.topic_id) if uses_topic_ids else topic.topic
        topic_key: Uuid | str = topic.topic_id if uses_topic_ids else topic.topic
        for partition in topic.partitions:
            key = (topic_key, partition.partition)
            asked[key] = FetchPartition(key, name, topic.topic_id, partition)
    return asked


def _forgotten(request: FetchRequest, *, uses_topic_ids: bool) -> list[PartitionKey]:
    return [
        (topic.topic_id if uses_topic_ids else topic.topic, partition)
        for topic in request.forgotten_topics_data
        for partition in topic.partitions
    ]
