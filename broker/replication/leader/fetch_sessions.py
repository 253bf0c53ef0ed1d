"""Fetch sessions (KIP-227): the broker remembers a client's partitions, so that requests and responses carry only
changes.

A *full* request lists all of the client's partitions. Its session epoch is either 0, which asks for a new session, or
-1, which closes the client's session. A request with any other epoch is *incremental*: it lists only the partitions
that have changed or are leaving the session. The response to an incremental request omits unchanged partitions.

A partition that returned records moves to the end of the read order. That keeps fetching fair when only a few
partitions fit in a response. A fetch reads only the partitions that are not idle (`session_state.py`).

The session cache is bounded. At its limit, a new session may evict a stale session, or a smaller session that is old
enough. A follower's session may also evict a consumer's. If no session can be evicted, the client is served without a
session. A session uses either topic names or ids, as its first request did.

Counterpart: FetchSession, FetchManager, FetchContext. Kafka shards its session cache to reduce lock contention. Here
only one thread uses the cache, so there are no shards.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from typing import TYPE_CHECKING, Final

from broker.environment.environment import Clock, Random
from broker.replication.leader.session_state import FetchPartition, FetchSession, NameOf, PartitionResponses, Partitions
from protocol.errors import ErrorCode
from protocol.ids import Uuid
from protocol.messages.fetch import FetchRequest

if TYPE_CHECKING:
    from protocol.native._native import Asked

INITIAL_EPOCH: Final = 0
FINAL_EPOCH: Final = -1
NO_SESSION: Final = 0
EVICTION_S: Final = 120.0
"""The time limit in two rules for evicting fetch sessions when the session cache is full:

- If a session has been unused for longer than this, any new session may evict it.
- If a session was created longer ago than this, a new session with more partitions may evict it. But this rule never
  lets a consumer evict a follower's session.
"""
REFUSAL_S: Final = 1.0
"""How long the broker pauses its search for a fetch session to evict, after one search has found none.

A consumer without a session asks for a session in every fetch. If the session cache is full, each of those fetches
would search the cache again. During the pause, the broker refuses the new session without a search. The pause does not
apply to followers, or to a session with more partitions than the one that was refused.
"""
EPOCH_MAX: Final = 2**31 - 1
SPARE_PARTITIONS: Final = 1000
"""How many more partitions a session may have than the broker hosts. A client may name any partition, so without this
limit it could fill the broker's memory."""
TOPIC_ID_VERSION: Final = 13


def next_epoch(epoch: int) -> int:
    if epoch < 0:
        return FINAL_EPOCH
    return 1 if epoch == EPOCH_MAX else epoch + 1


class FetchContext:
    """Decides which partitions a fetch request reads, and which partitions are in its response. This base class handles
    requests without a fetch session.
    """

    __slots__ = ("_partitions", "error", "session")

    def __init__(self, partitions: Iterable[FetchPartition], error: ErrorCode = ErrorCode.NONE) -> None:
        self._partitions = list(partitions)
        self.error = error
        self.session: FetchSession | None = None
        """The fetch session if the request is incremental, otherwise None."""

    @property
    def partitions(self) -> list[FetchPartition]:
        """The request's partitions, except those that are skipped because they have nothing new to read."""
        return self._partitions

    @property
    def has_idle(self) -> bool:
        return self.session is not None and bool(self.session.idle)

    def begin_read(self) -> list[FetchPartition]:
        """Returns the partitions that the fetch must read now, in the order in which to read them."""
        return self._partitions

    def finish(self, responses: PartitionResponses) -> tuple[ErrorCode, int, PartitionResponses]:
        """Updates the session, if any, and returns the response's error, session id and partitions."""
        return self.error, NO_SESSION, responses

    def foreseen(self, responses: PartitionResponses) -> PartitionResponses:
        """Returns the partitions that the response would contain if `finish` were called now. Unlike `finish`, this
        does not update the session."""
        return responses

    def throttled(self) -> tuple[ErrorCode, int, PartitionResponses]:
        """Returns the error code, session id and partition list of the response to a throttled client.

        The partition list is always empty. The client will ask for the same records again in its next fetch.
        """
        return self.error, NO_SESSION, []


class _FullContext(FetchContext):
    __slots__ = ("_is_privileged", "_sessions", "_uses_topic_ids")

    def __init__(
        self,
        sessions: FetchSessions,
        asked: Partitions,
        *,
        is_privileged: bool,
        uses_topic_ids: bool,
    ) -> None:
        super().__init__(asked.values())
        self._sessions = sessions
        self._is_privileged = is_privileged
        self._uses_topic_ids = uses_topic_ids

    def finish(self, responses: PartitionResponses) -> tuple[ErrorCode, int, PartitionResponses]:
        partitions: Partitions = {}
        for partition, partition_response in responses:
            partition.record_sent(partition_response)
            partitions[partition.key] = partition
        session_id = self._sessions.create(
            partitions,
            is_privileged=self._is_privileged,
            uses_topic_ids=self._uses_topic_ids,
        )
        return ErrorCode.NONE, session_id, responses


class IncrementalContext(FetchContext):
    __slots__ = ("_epoch", "_session")

    def __init__(self, session: FetchSession, epoch: int) -> None:
        """Creates the context for one incremental fetch request. `epoch` is the session's epoch after this request was
        accepted.
        """
        self.error = ErrorCode.NONE
        self.session = self._session = session
        self._epoch = epoch

    @property
    def partitions(self) -> list[FetchPartition]:
        return list(self._session.active.values())

    def begin_read(self) -> list[FetchPartition]:
        self._session.count_read()
        return self._session.to_read()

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
                    partition.rank = next(session.ranks)
        session.drop_sent()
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
    def __init__(self, clock: Clock, random: Random, slots_max: int, count_hosted: Callable[[], int]) -> None:
        """Creates an empty cache. `count_hosted` returns the number of partitions on this broker."""
        self._count_hosted = count_hosted
        self._clock = clock
        self._random = random
        self._slots_max = slots_max
        self._sessions: dict[int, FetchSession] = {}
        """The fetch sessions by id, least recently used first."""
        self.evictions = 0
        self._refused_size = 0
        self._refused_until_s = 0.0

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
        if len(session.partitions) > SPARE_PARTITIONS and self._is_too_large(session.partitions):
            self._end(session)
            return FetchContext((), ErrorCode.FETCH_SESSION_ID_NOT_FOUND)
        self.advance(session)
        session.resolve_names(name_of)
        return IncrementalContext(session, session.epoch)

    def find_next(
        self, session_id: int, epoch: int, asked: Iterable[Asked], uses_topic_ids: bool
    ) -> FetchSession | None:
        """Finds the session of an incremental fetch, and applies the request's partitions (`asked`) to it. The caller
        must then call `advance`, which moves the session to its next epoch.

        This is a fast path. It returns None if the session is unknown, the epoch is wrong, or the request adds a
        partition. The caller must then use the general method, `open`.
        """
        session = self._sessions.get(session_id)
        if session is None or session.epoch != epoch or session.uses_topic_ids is not uses_topic_ids:
            return None
        for key, leader_epoch, offset, log_start_offset, max_bytes, last_epoch in asked:
            known = session.partitions.get(key)
            if known is None:
                return None
            if key in session.idle:
                session.idle[key].wake()
            known.max_bytes = max_bytes
            known.fetch_offset = offset
            known.log_start_offset = log_start_offset
            known.current_leader_epoch = leader_epoch
            known.last_fetched_epoch = last_epoch
        return session

    def advance(self, session: FetchSession) -> None:
        """Advances the session's epoch after an incremental request, and marks the session as recently used."""
        session.last_used_s = self._clock.monotonic()
        session.epoch = session.epoch % EPOCH_MAX + 1
        self._sessions[session.id] = self._sessions.pop(session.id)

    def refuses(self, size: int) -> bool:
        """Whether a new session with `size` partitions can be refused without searching for a session to evict.

        That is the case if both hold:

        - The session cache is full.
        - The broker has recently failed to make room for a new session with at least `size` partitions.
        """
        is_full = len(self._sessions) >= self._slots_max
        return is_full and size <= self._refused_size and self._clock.monotonic() < self._refused_until_s

    def create(self, partitions: Partitions, *, is_privileged: bool, uses_topic_ids: bool) -> int:
        """Creates a fetch session after a full fetch, with the partitions from the fetch response. Returns the session
        id, or NO_SESSION if the session cache is full or the session would be too large.
        """
        if self._is_too_large(partitions):
            return NO_SESSION
        now_s = self._clock.monotonic()
        if not is_privileged and self.refuses(len(partitions)):
            return NO_SESSION
        if len(self._sessions) >= self._slots_max and not self._evict(len(partitions), is_privileged, now_s):
            self._refused_size = len(partitions)
            self._refused_until_s = now_s + REFUSAL_S
            return NO_SESSION
        session_id = self._new_id()
        self._sessions[session_id] = FetchSession(
            session_id,
            partitions,
            now_s,
            is_privileged=is_privileged,
            uses_topic_ids=uses_topic_ids,
        )
        return session_id

    def _is_too_large(self, partitions: Partitions) -> bool:
        return len(partitions) > self._count_hosted() + SPARE_PARTITIONS

    def _new_id(self) -> int:
        while True:
            session_id = self._random.randrange(1, 2**31)
            if session_id not in self._sessions:
                return session_id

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
        session.wake_all()
        session.waiting = None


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
