"""Caches the fetch responses for a consumer's idle partitions, if the consumer has no fetch session. Examples of such
consumers are librdkafka, Sarama and KafkaJS.

Such a consumer lists all its partitions in every request, mostly with the same offsets as last time. So when a
partition has nothing to read, the connection caches that partition's response and reuses it. The cache entry is
registered with the replica, like an idle partition of a fetch session (`session_state.py`).

A fetch that waits for records normally subscribes to all its replicas, to be notified of changes
(`DelayedFetch.watch`). The fetch skips the replicas that have a cached response. It still misses no change, because
such a replica takes these steps when it changes:

1. It drops the cache entry.
2. It adds the consumer's waiting fetch, if there is one, to its subscribers.
3. It notifies all subscribed fetches.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable
from typing import TYPE_CHECKING

import msgspec

from broker.replication.leader.delayed import DelayedFetch
from broker.replication.replica import Replica

if TYPE_CHECKING:
    from protocol.native._native import Asked, Fetched


class IdleResponses:
    def __init__(self, is_committed: bool) -> None:
        self.is_committed = is_committed
        self.responses: dict[Asked, Fetched] = {}
        self.topics: Counter[str] = Counter()
        """For each topic, the number of partitions that have a cached response. A fetch does not read those partitions,
        but must still be authorized for these topics.
        """
        self.waiting: DelayedFetch | None = None
        self.reads = 0
        self._registered: dict[Asked, IdleResponse] = {}

    def add(self, asked: Asked, replica: Replica, fetched: Fetched) -> None:
        idle = self._registered[asked] = IdleResponse(self, asked, replica, self.reads)
        self.responses[asked] = fetched
        self.topics[replica.topic_partition.topic] += 1
        replica.idle_consumers[idle] = None

    def remove(self, asked: Asked) -> None:
        idle = self._registered.pop(asked)
        idle.note_fetches()
        del self.responses[asked], idle.replica.idle_consumers[idle]
        topic = idle.replica.topic_partition.topic
        self.topics[topic] -= 1
        if not self.topics[topic]:
            del self.topics[topic]

    def keep_only(self, asked: Iterable[Asked]) -> None:
        for each in self.responses.keys() - asked:
            self.remove(each)

    def close(self) -> None:
        self.waiting = None
        self.keep_only(())


class IdleResponse(msgspec.Struct, eq=False):
    """The cached response for a partition in which a consumer has nothing new to read. When the response may be
    outdated, the partition's replica calls `wake`, which drops the response from the cache. Implements `IdleReader`.
    """

    owner: IdleResponses
    asked: Asked
    replica: Replica
    counted_reads: int

    def wake(self, has_records: bool = False) -> None:
        self.owner.remove(self.asked)
        if (fetch := self.owner.waiting) is not None:
            fetch.watch(self.replica, self.asked)

    # The response has all three offsets of the log, so any change may outdate it.
    wake_if_outdated = on_high_watermark = wake

    def note_fetches(self) -> None:
        self.replica.stats.total_fetch_requests += self.owner.reads - self.counted_reads
        self.counted_reads = self.owner.reads
