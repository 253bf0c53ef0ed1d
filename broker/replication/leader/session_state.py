"""The state of one fetch session's partitions. With this state, the cost of a fetch depends on the number of changed
partitions, not on the size of the session.

A partition is *active* or *idle*, and a fetch reads only the active ones. A partition becomes idle at the start of a
request if the client has already read everything available (`fetch_positions.py`). The idle partition is registered
with its local `Replica`. When that replica's state changes, for example through an append, the replica makes the
partition active again.

One change does not make a partition active: a new high watermark that gives the client nothing more to read. In a
follower's session, this happens after every write, because the follower fetches records before the high watermark
passes them. The partition stays idle and is marked *unsent*, and the next response carries the new high watermark.

Fetches do not update the counters and follower state of idle partitions. `note_fetches` updates them later, when a
partition becomes active again or its follower state is needed. Kafka has no counterpart: it reads all partitions of the
session on every fetch.
"""

from __future__ import annotations

from collections.abc import Callable
from itertools import count
from operator import attrgetter
from typing import Final

import msgspec

from broker.replication.leader.delayed import DelayedFetch
from broker.replication.partition import FollowerState
from broker.replication.replica import Replica
from protocol.ids import Uuid
from protocol.messages.fetch import FetchRequest, FetchResponse

_RANK: Final = attrgetter("rank")

PartitionKey = tuple[Uuid | str, int]
"""Identifies a partition in a fetch session: (topic id or name, partition number).

The session determines whether ids or names are used.
"""


NameOf = Callable[[Uuid], str | None]
"""A function that maps a topic id to the topic's name in the current metadata, or to None if the id is unknown."""


class FetchPartition:
    """One partition of a fetch request: what the client asked for and, in a fetch session, the offsets that were last
    sent to the client.

    `topic` is None while the topic id cannot be resolved to a name.
    """

    __slots__ = (
        "current_leader_epoch",
        "fetch_offset",
        "high_watermark",
        "key",
        "last_fetched_epoch",
        "leader_log_start_offset",
        "log_start_offset",
        "max_bytes",
        "partition",
        "rank",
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
        self.rank = 0
        """The partition's position in the order in which the session's partitions are read."""
        self.update(request)

    def update(self, request: FetchRequest.FetchPartition) -> None:
        self.max_bytes = request.partition_max_bytes
        self.fetch_offset = request.fetch_offset
        self.log_start_offset = request.log_start_offset
        self.current_leader_epoch = request.current_leader_epoch
        self.last_fetched_epoch = request.last_fetched_epoch

    def has_changed(self, partition_response: FetchResponse.PartitionData) -> bool:
        """Whether an incremental fetch response must include `partition_response`.

        It must if `partition_response` has something new for the client, such as records, an error or a new high
        watermark.
        """
        return (
            bool(partition_response.records)
            or self.high_watermark != partition_response.high_watermark
            or self.leader_log_start_offset != partition_response.log_start_offset
            or partition_response.error_code != 0
            or partition_response.preferred_read_replica >= 0
            or partition_response.diverging_epoch.epoch >= 0
        )

    def record_sent(self, partition_response: FetchResponse.PartitionData) -> None:
        """Records the offsets in `partition_response` as the last ones that were sent to the client."""
        # A follower ignores the high watermark in an error or a divergence, so the next response repeats it.
        is_taken = not partition_response.error_code and partition_response.diverging_epoch.epoch < 0
        self.high_watermark = partition_response.high_watermark if is_taken else -1
        self.leader_log_start_offset = partition_response.log_start_offset


Partitions = dict[PartitionKey, FetchPartition]
PartitionResponses = list[tuple[FetchPartition, FetchResponse.PartitionData]]


class FetchSession:
    __slots__ = (
        "active",
        "created_s",
        "epoch",
        "id",
        "idle",
        "is_privileged",
        "last_used_s",
        "partitions",
        "ranks",
        "reader",
        "reads",
        "unsent",
        "uses_topic_ids",
        "waiting",
    )

    def __init__(
        self, session_id: int, partitions: Partitions, now_s: float, *, is_privileged: bool, uses_topic_ids: bool
    ) -> None:
        self.id = session_id
        self.partitions = partitions
        self.active = partitions.copy()
        self.idle: dict[PartitionKey, IdlePartition] = {}
        self.unsent: Partitions = {}
        """The idle partitions whose new high watermark has not been sent to the client yet."""
        self.reader: object = None
        """The client's identity and fetch parameters in the last request. If they differ in the next request, the
        session reads all its partitions again, including the idle ones.
        """
        self.waiting: DelayedFetch | None = None
        """The fetch that waits for partitions of this session."""
        self.reads = 0
        self.ranks = count()
        for partition in partitions.values():
            partition.rank = next(self.ranks)
        self.is_privileged = is_privileged
        self.uses_topic_ids = uses_topic_ids
        self.created_s = now_s
        self.last_used_s = now_s
        self.epoch = 1
        """The session epoch that the client's next request must have."""

    def update(self, request: FetchRequest, name_of: NameOf) -> bool:
        """Applies an incremental fetch request to the session's partitions. Returns False if the request changes
        nothing.
        """
        partitions, uses_topic_ids, is_changed = self.partitions, self.uses_topic_ids, False
        for topic in request.topics:
            name: Uuid | str = topic.topic_id if uses_topic_ids else topic.topic
            for partition in topic.partitions:
                is_changed = True
                key = (name, partition.partition)
                known = partitions.get(key)
                if known is None:
                    topic_name = name_of(topic.topic_id) if uses_topic_ids else topic.topic
                    known = FetchPartition(key, topic_name, topic.topic_id, partition)
                    known.rank = next(self.ranks)
                    partitions[key] = self.active[key] = known
                else:
                    if key in self.idle:
                        self.idle[key].wake()
                    known.update(partition)
        if request.forgotten_topics_data:
            is_changed = True
            for key in _forgotten(request, uses_topic_ids=uses_topic_ids):
                if key in self.idle:
                    self.idle[key].wake()
                self.active.pop(key, None)
                partitions.pop(key, None)
        return is_changed

    def resolve_names(self, name_of: NameOf) -> None:
        """Looks up the topic names of the session's partitions whose topic ids were unknown so far."""
        for partition in self.active.values():
            if partition.topic is None:
                partition.topic = name_of(partition.topic_id)

    def set_idle(
        self, partition: FetchPartition, replica: Replica, follower: FollowerState | None, is_committed: bool
    ) -> None:
        key = partition.key
        del self.active[key]
        idle = self.idle[key] = IdlePartition(self, partition, replica, follower, is_committed, self.reads)
        if follower is None:
            replica.idle_consumers[idle] = None
        else:
            if follower in replica.idle_followers:
                replica.idle_followers[follower].wake()  # The follower has given up that session.
            replica.idle_followers[follower] = idle
        if partition.high_watermark != replica.log.high_watermark:
            idle.on_high_watermark()

    def wake_all(self) -> None:
        for each in list(self.idle.values()):
            each.wake()

    def to_read(self) -> list[FetchPartition]:
        """Returns the session's partitions that may have something new for the client, in the order in which to read
        them.
        """
        if len(self.active) == 1 and not self.unsent:
            return [*self.active.values()]
        return sorted((self.active | self.unsent).values(), key=_RANK)

    def count_read(self) -> None:
        """Counts one more fetch of this session.

        A fetch skips the idle partitions, and does not update their fetch metrics. `IdlePartition.note_fetches` later
        uses this count to add the skipped fetches to those metrics.
        """
        self.reads += 1
        for key in self.unsent:
            self.idle[key].counted_reads += 1

    def drop_sent(self) -> None:
        """Updates `unsent` after a fetch response has been built.

        `unsent` holds the idle partitions whose new high watermark the client has yet to receive. A partition is
        removed if the response contains that partition's current high watermark. A partition stays if its high
        watermark has advanced again meanwhile.
        """
        for key, partition in list(self.unsent.items()):
            if partition.high_watermark == self.idle[key].replica.log.high_watermark:
                del self.unsent[key]


class IdlePartition(msgspec.Struct, eq=False):
    """A partition that a fetch session skips, because the client has already read all its available records.

    The partition's replica calls `wake` when fetches must read the partition again. Implements `IdleReader`.
    """

    session: FetchSession
    partition: FetchPartition
    replica: Replica
    follower: FollowerState | None
    """The state of the follower that owns the session, or None if a consumer owns it."""
    is_committed: bool
    counted_reads: int

    def wake(self, has_records: bool = False) -> None:
        self.note_fetches()
        session, key = self.session, self.partition.key
        if self.follower is None:
            del self.replica.idle_consumers[self]
        else:
            del self.replica.idle_followers[self.follower]
        del session.idle[key]
        session.unsent.pop(key, None)
        session.active[key] = self.partition
        if (fetch := session.waiting) is not None:
            if has_records and fetch.missing_bytes <= 1:
                fetch.expire()
            else:
                fetch.watch(self.replica, self.partition)

    def wake_if_outdated(self) -> None:
        partition, log = self.partition, self.replica.log
        readable_end = log.last_stable_offset if self.is_committed else log.high_watermark
        end_offset = readable_end if self.follower is None else log.log_end_offset
        if partition.fetch_offset != end_offset or partition.leader_log_start_offset != log.log_start_offset:
            self.wake()

    def on_high_watermark(self) -> None:
        partition = self.partition
        if self.follower is None:
            log = self.replica.log
            if partition.fetch_offset != (log.last_stable_offset if self.is_committed else log.high_watermark):
                self.wake(has_records=True)
                return
        elif self.replica.should_propagate_high_watermark(partition.high_watermark):
            self.wake()
            return
        self.session.unsent[partition.key] = partition

    def note_fetches(self) -> None:
        session = self.session
        self.replica.stats.total_fetch_requests += session.reads - self.counted_reads
        self.counted_reads = session.reads
        if self.follower is not None and self.follower.last_fetch_s < session.last_used_s:
            self.follower.record_idle_fetch(session.last_used_s)


def _forgotten(request: FetchRequest, *, uses_topic_ids: bool) -> list[PartitionKey]:
    return [
        (topic.topic_id if uses_topic_ids else topic.topic, partition)
        for topic in request.forgotten_topics_data
        for partition in topic.partitions
    ]
