"""Share sessions: the partitions that a member fetches from this broker, and the epoch of the member's next request.

Epoch 0 opens a session and replaces the member's previous session, but keeps the member's record locks. Epoch -1 closes
a session. A session also closes when the connection that opened it ends. Counterpart: ShareSession, ShareSessionCache.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from functools import partial
from typing import Final, Protocol

from broker.sharing.share_fetch import PartitionId, ShareFetch
from broker.sharing.share_group import ShareGroup
from protocol.errors import ApiError, ErrorCode

INITIAL_EPOCH: Final = 0
FINAL_EPOCH: Final = -1
_EPOCH_MAX: Final = 2**31 - 1
PARTITIONS_MAX: Final = 100_000
"""The most partitions in one session."""


class SessionConnection(Protocol):
    on_lost: Callable[[], None] | None

    @property
    def is_open(self) -> bool: ...


class SessionPartition:
    __slots__ = ("is_new", "must_report", "topic")

    def __init__(self) -> None:
        self.topic: str | None = None
        """The topic's name; None until this broker knows the topic. It is kept after the topic is deleted."""
        self.is_new = True
        """True until the session first fetches from this partition."""
        self.must_report = True
        """Whether the next response must include the partition even if it has no records. That is so if the partition
        is new to the session or had an error.
        """


class ShareSession:
    __slots__ = ("connection", "epoch", "fetch", "group", "member_id", "partitions")

    def __init__(self, group: ShareGroup, member_id: str, connection: SessionConnection) -> None:
        self.group = group
        self.member_id = member_id
        self.connection = connection
        self.epoch = 1
        self.partitions: dict[PartitionId, SessionPartition] = {}
        """The partitions, in the order in which the next fetch tries them."""
        self.fetch: ShareFetch | None = None
        """The session's ShareFetch that is waiting for records, if any."""

    def update(self, added: Iterable[PartitionId], forgotten: Iterable[PartitionId]) -> None:
        partitions = self.partitions
        for each in added:
            if each not in partitions:
                if len(partitions) >= PARTITIONS_MAX:
                    raise ApiError(ErrorCode.INVALID_REQUEST, f"A session has at most {PARTITIONS_MAX} partitions.")
                partitions[each] = SessionPartition()
        for each in forgotten:
            partitions.pop(each, None)

    def end_fetch(self) -> None:
        fetch, self.fetch = self.fetch, None
        if fetch is not None:
            fetch.abort()

    def add_fetch(self, fetch: ShareFetch) -> None:
        if fetch.done():
            self._on_fetch_done(fetch)
        else:
            self.fetch = fetch
            fetch.add_done_callback(self._on_fetch_done)

    def _on_fetch_done(self, fetch: ShareFetch) -> None:
        if self.fetch is fetch:
            self.fetch = None  # Its response keeps files open.
        # The partition that was served first is tried last next time, so that its backlog cannot starve the others.
        if (served := fetch.first_served) is not None and served in self.partitions:
            self.partitions[served] = self.partitions.pop(served)


class ShareSessions:
    def __init__(self, on_connection_lost: Callable[[ShareSession], None]) -> None:
        self._on_connection_lost = on_connection_lost
        self._sessions: dict[tuple[str, str], ShareSession] = {}
        self._of_connection: dict[SessionConnection, dict[ShareSession, None]] = {}

    def __len__(self) -> int:
        return len(self._sessions)

    def __iter__(self) -> Iterator[ShareSession]:
        return iter(self._sessions.values())

    def find(self, group_id: str, member_id: str) -> ShareSession | None:
        return self._sessions.get((group_id, member_id))

    def add(self, session: ShareSession) -> None:
        connection = session.connection
        self._sessions[session.group.group_id, session.member_id] = session
        self._of_connection.setdefault(connection, {})[session] = None
        connection.on_lost = partial(self._on_lost, connection)
        session.group.sessions_count += 1

    def resume(self, group_id: str, member_id: str, epoch: int) -> ShareSession:
        """Returns a member's existing session, and advances its epoch. Raises ApiError if there is no session or the
        epoch is wrong.
        """
        session = self._sessions.get((group_id, member_id))
        if session is None:
            raise ApiError(ErrorCode.SHARE_SESSION_NOT_FOUND)
        if epoch != FINAL_EPOCH:
            if epoch != session.epoch:
                raise ApiError(ErrorCode.INVALID_SHARE_SESSION_EPOCH)
            session.epoch = epoch % _EPOCH_MAX + 1
        return session

    def remove(self, session: ShareSession) -> bool:
        """Removes a session and aborts its waiting fetch. Returns False if it had already been removed."""
        key = session.group.group_id, session.member_id
        if self._sessions.get(key) is not session:
            return False
        del self._sessions[key]
        self._of_connection.get(session.connection, {}).pop(session, None)
        session.group.sessions_count -= 1
        session.end_fetch()
        return True

    def _on_lost(self, connection: SessionConnection) -> None:
        connection.on_lost = None
        for session in self._of_connection.pop(connection):
            self._on_connection_lost(session)
