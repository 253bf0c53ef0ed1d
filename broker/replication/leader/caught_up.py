"""Partitions of which a follower has all there is, and knows it: they rest, and no fetch looks at them until something
changes there.

Most partitions are like this most of the time, and a follower may fetch thousands. So what a fetch costs goes by what
has happened since the last one, at the follower (KIP-227) and here.

A fetch notes nothing at partitions that rest. `note_fetches` makes up for it, when they wake and when somebody asks.
Counterpart: none; Kafka reads all partitions of the session with each fetch.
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
        """Whether the follower has nothing more to hear of the partition until something changes."""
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
                each.wake()  # In a session that the follower never heard of, or has given up.
        self._session, self._fetches = session, session.fetches
        del session.awake[self.partition.key]
        self.replica.resting[self] = None

    def wake(self) -> None:
        """Has the next fetch look at the partition, and the one that waits now."""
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
        """Notes the fetches since the last note: each has asked for the partition, and found the follower at its
        end."""
        session = self._session
        assert session is not None
        self.replica.stats.total_fetch_requests += session.fetches - self._fetches
        self._fetches = session.fetches
        self.follower.is_still_caught_up(session.last_used_s)
