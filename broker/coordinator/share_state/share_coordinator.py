"""The share coordinator's interface, which is used by the request handlers, the persister and the node. Counterpart:
ShareCoordinatorService.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING

from broker.coordinator.runtime.coordinator import Coordinator
from broker.coordinator.runtime.errors import append_error
from broker.coordinator.runtime.partition_writer import PartitionWriter
from broker.coordinator.runtime.runtime_context import RuntimeSettings
from broker.coordinator.runtime.shard import ShardTimers
from broker.coordinator.runtime.timers import AlarmClock
from broker.coordinator.share_state.settings import ShareStateSettings
from broker.coordinator.share_state.values import (
    Call,
    SharePartitionKey,
    StateResult,
    Write,
    refusal,
    state_partition_for,
)
from broker.environment.environment import Clock
from broker.metadata.delta import MetadataDelta
from broker.metadata.image import MetadataImage
from broker.metadata.publishers import LoaderManifest
from protocol.coordinator.partitioning import SHARE_STATE_TOPIC
from protocol.errors import ErrorCode
from protocol.ids import TopicPartition

if TYPE_CHECKING:
    from broker.coordinator.share_state.share_shard import ShareShard


class ShareCoordinator(Coordinator["ShareShard"]):
    def __init__(
        self,
        settings: ShareStateSettings,
        writer: PartitionWriter,
        alarms: AlarmClock,
        clock: Clock,
        image: Callable[[], MetadataImage],
    ) -> None:
        self.writes_count = 0
        """The number of state writes from partition leaders, including rejected ones, for the metrics page."""
        self._settings = settings
        self._writer = writer
        self._image = image
        runtime_settings = RuntimeSettings(
            "share",
            write_timeout_ms=settings.write_timeout_ms,
            load_buffer_bytes=settings.load_buffer_bytes,
            compression=settings.compression,
            is_compacted=False,
        )
        super().__init__(SHARE_STATE_TOPIC, runtime_settings, self._make_shard, writer, alarms, clock)

    def _make_shard(self, topic_partition: TopicPartition, timers: ShardTimers) -> ShareShard:
        from broker.coordinator.share_state.share_shard import ShareShard  # most nodes have no share groups

        def delete_records(offset: int, synced_offset: int) -> bool:
            leader_epoch = self.runtime.leader_epoch(topic_partition.partition)
            assert leader_epoch is not None
            return self._writer.delete_records(topic_partition, leader_epoch, offset, synced_offset)

        return ShareShard(self._settings, timers, self.exists, self._leader_epoch_of, delete_records)

    def exists(self, key: SharePartitionKey) -> bool:
        topic = self._image().topics.by_id.get(key.topic_id)
        return topic is not None and key.partition in topic.partitions

    def _leader_epoch_of(self, key: SharePartitionKey) -> int:
        return self._image().topics.by_id[key.topic_id].partitions[key.partition].leader_epoch

    def on_metadata(self, delta: MetadataDelta, image: MetadataImage, manifest: LoaderManifest) -> None:
        if delta.topics_delta is not None and delta.topics_delta.deleted_topic_ids:
            self.runtime.for_each_shard(lambda shard: shard.pruning.sweep_soon())

    def call(self, key: SharePartitionKey, call: Call, give: Callable[[StateResult], None]) -> None:
        """Runs `call` on the shard that owns `key`. `give` receives the result exactly once, possibly before this
        method returns.

        `give` must not call this method.
        """
        if self._partitions is None:
            give(refusal(ErrorCode.COORDINATOR_NOT_AVAILABLE))
            return
        self.writes_count += isinstance(call, Write)
        self.runtime.perform(
            state_partition_for(key, self._partitions),
            "share-state",
            lambda shard, now_ms: shard.handle(key, call, now_ms),
            lambda error, result: give(refusal(append_error(error)) if result is None else result),
        )
