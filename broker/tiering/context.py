"""The context of tiered storage: the node's services that it uses, and the state that its components share."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Awaitable, Callable, Iterable
from dataclasses import astuple, dataclass, field
from typing import Protocol

from broker.cluster.channel import ForwardingChannel
from broker.environment.environment import Clock, Executor, Random
from broker.metadata.image import MetadataImage
from broker.network.broker_links import BrokerConnections
from broker.replication.replica import Replica
from broker.replication.replica_manager import READ_THREADS, ReplicaManager
from config.dynamic import ConfigLayers
from config.node_config import NodeConfig
from protocol.ids import Uuid
from storage.log import Log
from storage.remote.partition_state import Lineage
from storage.remote.segment_metadata import RemoteSegment


class Guards(Protocol):
    """Lets other features, such as the backup, restrict what tiered storage writes and deletes in the object store.

    Tiered storage checks the restrictions again before each round of its work.
    """

    def may_write(self) -> bool:
        """Whether this broker may copy, expire and delete remote segments at all."""

    def may_delete(self, segment: RemoteSegment) -> bool:
        """Whether a remote segment's objects may now be removed from the object store.

        The segment's `event_timestamp_ms` is the time at which it entered DELETE_STARTED.
        """

    def earliest_ms(self) -> int:
        """Returns the lowest timestamp that this broker may give a remote segment's DELETE_STARTED event.

        A backup point is a point in time to which the cluster can be restored. The result is the timestamp that a
        backup point would get if it were written now, or 0 if there is no backup.

        Backup points from before the DELETE_STARTED event may still need the segment, so `may_delete` keeps the
        segment's objects until those points expire. That requires a correct timestamp on the event. For example, a
        backup point is written at 12:00, and the segment's deletion starts at 12:01. A broker with a slow clock might
        stamp the event 11:59. The backup point would then seem not to need the segment, and the objects would be
        deleted too early.
        """

    def damaged_segments(self) -> Iterable[Uuid]:
        """Returns the remote segments that were found to be unreadable when the backup was checked."""


@dataclass(slots=True)
class TopicCounters:
    copy_requests: int = 0
    copy_errors: int = 0
    copy_bytes: int = 0
    fetch_requests: int = 0
    fetch_errors: int = 0
    fetch_bytes: int = 0
    delete_requests: int = 0
    delete_errors: int = 0
    follower_start_requests: int = 0
    follower_start_errors: int = 0


@dataclass(eq=False, repr=False, kw_only=True)
class TieringContext:
    cluster_id: str
    replicas: ReplicaManager
    clock: Clock
    random: Random
    executor: Executor
    layers: Callable[[], ConfigLayers]
    image: Callable[[], MetadataImage]
    controller: ForwardingChannel
    is_metadata_current: Callable[[], Awaitable[bool]]
    """A function that waits until `image` has all metadata that was committed before the call. It returns False if it
    cannot confirm that.
    """
    new_connections: Callable[[], BrokerConnections]
    guards: Guards
    counters: defaultdict[str, TopicCounters] = field(default_factory=lambda: defaultdict(TopicCounters))
    """The counters of each topic, by topic name. The counts of deleted topics are kept under the key "", so that the
    totals never decrease.
    """

    def forget_deleted_topics(self) -> None:
        for topic in [each for each in self.counters if each and each not in self.image().topics.by_name]:
            both = zip(astuple(self.counters.pop(topic)), astuple(self.counters[""]), strict=True)
            self.counters[""] = TopicCounters(*map(sum, both))

    @property
    def config(self) -> NodeConfig:
        return self.layers().effective

    def limit_to_difference(self, replica: Replica, end_offset: int) -> int:
        """Returns `end_offset`, or a lower offset if the partition's replicas may have different records below
        `end_offset`. The lower offset is that of the first known or suspected difference.

        The object store can hold only one version of the records, and the operator must choose that version. Until the
        operator has chosen, copying to the store and local retention both stop at the first difference.
        """
        offset = self.replicas.find_difference(replica.topic_partition, replica.topic_id)
        return end_offset if offset is None else min(offset, end_offset)

    def read_lane(self, log: Log) -> Executor:
        return self.executor.lane(f"{log.log_dir}:read", READ_THREADS)


def lineage_of(log: Log) -> Lineage:
    return Lineage(log.leader_epochs.snapshot(), log.log_end_offset)


async def advance_log_start(replica: Replica, leader_epoch: int, offset: int) -> None:
    """Advances the replica's log start offset to `offset`, if the replica is still the leader in `leader_epoch`."""

    def advance() -> None:
        if replica.leads_in(leader_epoch):
            replica.log.advance_log_start_offset(min(offset, replica.log.high_watermark))

    await replica.change_log(advance)
    replica.low_watermark_may_have_moved()
