"""Share coordinators with one partition on a log in memory, in virtual time."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import Any

from msgspec.structs import replace

from broker.coordinator.share_state.settings import ShareStateSettings
from broker.coordinator.share_state.share_coordinator import ShareCoordinator
from broker.coordinator.share_state.share_shard import ShareShard
from broker.coordinator.share_state.values import Call, SharePartitionKey, StateResult
from broker.metadata.image import MetadataImage, TopicImage, TopicsImage
from broker.metadata.partitions import PartitionRegistration
from protocol.coordinator.partitioning import SHARE_STATE_TOPIC
from protocol.coordinator.serde import SHARE_RECORDS, CoordinatorRecord
from protocol.ids import ZERO_UUID, TopicPartition, Uuid
from tests.support.coordinator_log import MemoryLog, VirtualTime

PARTITION = TopicPartition(SHARE_STATE_TOPIC, 0)
TOPIC_ID = Uuid(b"t" * 16)
KEY = SharePartitionKey("g", TOPIC_ID, 0)
OTHER = SharePartitionKey("g", TOPIC_ID, 1)


def image_with(*topics: TopicImage) -> MetadataImage:
    return replace(
        MetadataImage(), topics=TopicsImage({each.name: each for each in topics}, {each.id: each for each in topics})
    )


def topic(name: str, topic_id: Uuid, partitions: int, leader: int = 0) -> TopicImage:
    registration = PartitionRegistration(replicas=(leader,), directories=(ZERO_UUID,), isr=(leader,), leader=leader)
    return TopicImage(name, topic_id, dict.fromkeys(range(partitions), registration))


async def run_tasks() -> None:
    for _ in range(60):
        await asyncio.sleep(0)


class StateBench:
    def __init__(
        self, image: Callable[[], MetadataImage] | None = None, time: VirtualTime | None = None, **settings: Any
    ) -> None:
        self.time = time or VirtualTime()
        self.log = MemoryLog()
        self.image = image_with(topic("t", TOPIC_ID, 2))
        self.coordinator = ShareCoordinator(
            ShareStateSettings(**settings), self.log, self.time, self.time, image or (lambda: self.image)
        )
        self.coordinator.startup(1)

    async def load(self) -> StateBench:
        """Loads the shard from the log, in a new leader epoch."""
        partition = self.log.partition(PARTITION)
        partition.leader_epoch += 1
        self.coordinator.on_resignation(0, partition.leader_epoch)
        self.coordinator.on_election(0, partition.leader_epoch)
        await run_tasks()
        return self

    @property
    def shard(self) -> ShareShard:
        (shard,) = self.coordinator.active_shards()
        return shard

    def later(self, key: SharePartitionKey, call: Call) -> asyncio.Future[StateResult]:
        future: asyncio.Future[StateResult] = asyncio.get_running_loop().create_future()
        self.coordinator.call(key, call, future.set_result)
        return future

    def call(self, call: Call, key: SharePartitionKey = KEY) -> StateResult:
        return self.later(key, call).result()

    def records(self) -> list[CoordinatorRecord]:
        """Returns the records that are not pruned."""
        kept = self.log.records(PARTITION)[self.log.partition(PARTITION).start_offset :]
        return [SHARE_RECORDS.decode(record.key or b"", record.value) for record in kept]

    def kinds(self) -> str:
        """Has S for each snapshot, u for each update, and x for each tombstone."""
        return "".join("x" if each.value is None else "Su"[each.key.SPEC.key or 0] for each in self.records())
