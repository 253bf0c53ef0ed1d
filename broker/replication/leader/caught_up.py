"""Skips caught-up partitions in follower fetches: they *rest* until something changes.

Most partitions are caught up most of the time, and a follower may fetch thousands. So the cost of a fetch depends only
on the changes since the last one, both at the follower (KIP-227) and here.

A fetch does not update the follower state of resting partitions. `note_fetches` does that lazily, when they wake or the
state is needed. Kafka has no counterpart: it reads all partitions of the session on every fetch.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from broker.replication.leader.fetch_sessions import FetchPartition, FetchSession
    from broker.replication.partition import FollowerState
    from broker.replication.replica import Replica


class CaughtUpFollower:
    """A follower that had read to the end of the log with its last fetch, and is in sync or proposed for it."""

    __slots__ = ("_fetches", "_session", "follower", "partition", "partition_epoch", "replica")

    def __init__(self, partition: FetchPartition, replica: Replica, follower: FollowerState) -> None:
        self.partition = partition
        self.replica = replica
        self.follower = follower
        self.partition_epoch = replica.state.partition_epoch
        self._session: FetchSession | None = None
        self._fetches = 0

    @property
    def knows_all(self) -> bool:
        """Whether the follower is fully up to date on the partition."""
        replica, partition = self.replica, self.partition
        log = replica.log
        return (
            log.log_end_offset == partition.fetch_offset
            and log.high_watermark == partition.high_watermark
            and log.log_start_offset == partition.leader_log_start_offset
            and replica.state.partition_epoch == self.partition_epoch
            # While the fetch waited, the controller may have refused to have the follower in sync.
            and self.follower.broker_id in replica.state.maximal_isr
            and not replica.is_stopped
        )

    @property
    def is_resting(self) -> bool:
        return self._session is not None

    def rest(self, session: FetchSession) -> None:
        for each in list(self.replica.resting):
            if each.follower is self.follower:
                each.wake()  # It rests in a session that the follower never received, or has abandoned.
        self._session, self._fetches = session, session.fetches
        del session.awake[self.partition.key]
        self.replica.resting[self] = None

    def wake(self) -> None:
        """Includes the partition in the next fetch, and in the one that is waiting now."""
        session = self._session
        assert session is not None
        self.leave()
        session.awake[self.partition.key] = self.partition
        if session.waiting is not None:
            session.waiting.watch(self.replica, self.partition)

    def leave(self) -> None:
        self.note_fetches()
        self._session = None
        del self.replica.resting[self]

    def note_fetches(self) -> None:
        """Records the fetches since the last call, each of which found the follower at the log end offset."""
        session = self._session
        assert session is not None
        self.replica.stats.total_fetch_requests += session.fetches - self._fetches
        self._fetches = session.fetches
        self.follower.is_still_caught_up(session.last_used_s)
