"""Fetches the high watermarks of partitions that other brokers lead. This broker needs them to compute the lag of the
groups that it coordinates.

If this broker has an in-sync replica of a partition, that replica's high watermark is used. For other partitions, the
leaders get a consumer-style ListOffsets request. The cost is bounded, however often the metrics are scraped and however
the leaders behave:

- A response is cached for FRESH_S seconds, so that scrapes in quick succession share it.
- A request names at most PARTITIONS_AT_ONCE partitions. A leader can answer that many in one turn of its event loop.
- Each leader gets one request at a time.
- A scrape waits at most WAIT_S seconds for all leaders together.
- A leader that does not respond in time is skipped for AGAIN_S seconds. A leader that refuses connections is not
  skipped, because trying it causes no wait.

Unknown offsets are omitted. Counterpart: kafka_exporter, which queries all partitions this way.
"""

from __future__ import annotations

import asyncio
import logging
from collections import defaultdict
from collections.abc import Iterator, Mapping, Set
from itertools import islice
from typing import TYPE_CHECKING, Final

from broker.api.handlers.list_offsets import PARTITIONS_AT_ONCE
from broker.environment.environment import Clock
from broker.metadata.image import MetadataImage
from broker.metadata.registrations import Endpoint
from broker.replication.follower.leader_connection import LeaderConnection
from broker.web.metrics.page import Slices
from common.log_throttle import LogThrottle
from protocol.constants import CONSUMER_ID, LATEST
from protocol.messages.list_offsets import ListOffsetsRequest, ListOffsetsResponse
from protocol.schema import UnsupportedVersionError

if TYPE_CHECKING:
    from broker.replication.replica_manager import ReplicaManager

logger = logging.getLogger(__name__)

FRESH_S: Final = 5.0
WAIT_S: Final = 2.0
AGAIN_S: Final = 30.0
LOG_INTERVAL_S: Final = 300.0

type Ends = dict[str, dict[int, int]]
"""The high watermarks of partitions, by topic and partition."""
type Partitions = Mapping[str, Set[int]]
"""Sets of partition numbers, by topic name."""


def end_of(replicas: ReplicaManager, topic: str, partition: int, elsewhere: Mapping[int, int]) -> int | None:
    """Returns the high watermark of a partition, or None if it is unknown.

    `elsewhere` maps partition numbers to high watermarks, for the topic's partitions that other brokers lead.
    """
    replica = replicas.find(topic, partition)
    return replica.log.high_watermark if replica is not None and replica.state.is_leader else elsewhere.get(partition)


class OffsetCache:
    """Caches the high watermarks of partitions that other brokers lead, so that metrics scrapes can share them."""

    def __init__(self, replicas: ReplicaManager, clock: Clock, timestamp: int = LATEST) -> None:
        """Creates an empty cache. With `timestamp=EARLIEST`, it holds log start offsets instead of high watermarks."""
        self._timestamp = timestamp
        self._replicas = replicas
        self._clock = clock
        self._leaders: dict[int, _Leader] = {}
        """The brokers that the last scrape queried, by id."""

    async def of(self, partitions: Partitions, image: MetadataImage, slices: Slices) -> Ends:
        """Returns the high watermark of each of the `partitions` that another broker leads. Unknown values are left
        out.

        The result may also include cached values for partitions that were not requested.
        """
        own_id = self._replicas.fetchers.settings.broker_id
        ends: defaultdict[str, dict[int, int]] = defaultdict(dict)
        led: defaultdict[int, defaultdict[str, set[int]]] = defaultdict(lambda: defaultdict(set))
        for name, indexes in partitions.items():
            topic = image.topics.by_name.get(name)
            registered = {} if topic is None else topic.partitions
            for index in indexes:
                await slices.pause()
                partition = registered.get(index)
                if partition is None or partition.leader == own_id:
                    continue
                replica = self._replicas.find(name, index) if own_id in partition.isr else None
                if replica is not None:
                    log = replica.log
                    ends[name][index] = log.high_watermark if self._timestamp == LATEST else log.log_start_offset
                elif partition.leader >= 0:
                    led[partition.leader][name].add(index)
        if led or self._leaders:
            await slices.wait_for(self._ask(led))
        for leader in self._leaders.values():
            for name, of_topic in leader.ends.items():
                ends[name].update(of_topic)
        return ends

    async def _ask(self, led: Mapping[int, Partitions]) -> None:
        """Requests the offsets from the partition leaders. `led` maps each leader's id to its partitions."""
        endpoints = {leader_id: self._replicas.fetchers.endpoint_of(leader_id) for leader_id in led}
        for leader_id, leader in list(self._leaders.items()):
            if endpoints.get(leader_id) != leader.endpoint:
                self._leaders.pop(leader_id).link.close()
        client_id = f"broker-{self._replicas.fetchers.settings.broker_id}-metrics"
        for leader_id, endpoint in endpoints.items():
            if leader_id not in self._leaders and endpoint is not None:
                link = self._replicas.fetchers.connect(endpoint, client_id)
                self._leaders[leader_id] = _Leader(endpoint, link, self._clock, self._timestamp)
        await asyncio.gather(*(leader.ask(led[leader_id]) for leader_id, leader in self._leaders.items()))

    def close(self) -> None:
        for leader in self._leaders.values():
            leader.link.close()
        self._leaders.clear()


class _Leader:
    """A connection to another broker, and a cache of the offsets that it returned for the partitions it leads."""

    def __init__(self, endpoint: Endpoint, link: LeaderConnection, clock: Clock, timestamp: int) -> None:
        self._timestamp = timestamp
        self.endpoint = endpoint
        self.link = link
        self.ends: Ends = {}
        self._clock = clock
        self._stale_at_s = self._again_at_s = clock.monotonic()
        self._log_throttle = LogThrottle(LOG_INTERVAL_S)

    async def ask(self, partitions: Partitions) -> None:
        """Asks the leader for the high watermarks of `partitions`, except for values that are cached and still
        fresh.
        """
        now_s = self._clock.monotonic()
        if now_s >= self._stale_at_s:
            self.ends, self._stale_at_s = {}, now_s + FRESH_S
        if now_s < self._again_at_s:
            return
        try:
            async with asyncio.timeout(WAIT_S):
                for request in self._requests(partitions):
                    response = await self.link.send(request)
                    assert isinstance(response, ListOffsetsResponse)
                    self._take(response)
        except TimeoutError:
            self._again_at_s = self._clock.monotonic() + AGAIN_S
            if self._log_throttle.is_due("silent", self._clock.monotonic()):
                logger.warning("%s is silent: metrics miss the lag of groups in partitions that it leads", self._name)
        except (OSError, UnsupportedVersionError) as error:
            if self._log_throttle.is_due(str(error), self._clock.monotonic()):
                logger.info("%s does not send the end offsets of its partitions: %s", self._name, error)

    @property
    def _name(self) -> str:
        return f"{self.endpoint.host}:{self.endpoint.port}"

    def _requests(self, partitions: Partitions) -> Iterator[ListOffsetsRequest]:
        unknown = (
            (name, index) for name, indexes in partitions.items() for index in indexes - self.ends.get(name, {}).keys()
        )
        while some := list(islice(unknown, PARTITIONS_AT_ONCE)):
            topics: dict[str, ListOffsetsRequest.ListOffsetsTopic] = {}
            for name, index in some:
                if name not in topics:
                    topics[name] = ListOffsetsRequest.ListOffsetsTopic(name=name, partitions=[])
                requested = ListOffsetsRequest.ListOffsetsPartition(partition_index=index, timestamp=self._timestamp)
                topics[name].partitions.append(requested)
            yield ListOffsetsRequest(replica_id=CONSUMER_ID, topics=list(topics.values()))

    def _take(self, response: ListOffsetsResponse) -> None:
        for topic in response.topics:
            ends = self.ends.setdefault(topic.name, {})
            for each in topic.partitions:
                if not each.error_code:
                    ends[each.partition_index] = each.offset
