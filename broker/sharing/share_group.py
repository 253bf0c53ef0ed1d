"""One share group's state on this broker: the group's settings, and the share partitions that this broker leads."""

from __future__ import annotations

from collections.abc import Callable

from broker.coordinator.share_state.values import SharePartitionKey
from broker.metadata.image import ConfigResource, ConfigResourceType
from broker.sharing.context import SharingContext
from broker.sharing.settings import ShareSettings, share_settings
from broker.sharing.share_fetch import PartitionId
from broker.sharing.share_partition import SharePartition, WriteDeadLetters
from protocol.errors import ApiError, ErrorCode
from protocol.features import SHARE_VERSION


class ShareGroup:
    def __init__(
        self,
        context: SharingContext,
        group_id: str,
        write_dead_letters: WriteDeadLetters,
        on_partition_closed: Callable[[ShareGroup], None],
    ) -> None:
        self.context = context
        self.group_id = group_id
        self.write_dead_letters = write_dead_letters
        self.partitions: dict[PartitionId, SharePartition] = {}
        self.sessions_count = 0
        self._on_partition_closed = on_partition_closed
        self._settings = ShareSettings()
        self._settings_from: tuple[object, object] = None, None

    @property
    def settings(self) -> ShareSettings:
        layers, image = self.context.layers(), self.context.image()
        if self._settings_from[0] is not layers or self._settings_from[1] is not image:
            overrides = image.configs.of(ConfigResource(ConfigResourceType.GROUP, self.group_id))
            self._settings = share_settings(layers, overrides, image.features.level(SHARE_VERSION))
            self._settings_from = layers, image
        return self._settings

    def find(self, partition_id: PartitionId) -> SharePartition | None:
        """Returns the share partition if it is loaded, and otherwise None.

        If this broker no longer leads the partition, this method closes the share partition and returns None.
        """
        partition = self.partitions.get(partition_id)
        if partition is None or partition.confirm_leadership():
            return partition
        partition.close(ApiError(self.leadership_error(partition_id)))
        return None

    def open(self, partition_id: PartitionId, *, is_new_to_session: bool) -> SharePartition | None:
        """Returns the share partition for a fetch, and starts loading it if necessary. Returns None if this broker does
        not lead the partition.
        """
        partition = self.find(partition_id)
        if partition is not None:
            partition.verify_state(is_urgent=is_new_to_session)
            if partition.failure is None:
                return partition
        replica = self.context.replicas.find_by_id(*partition_id)
        if replica is None or not replica.state.is_leader:
            return None
        partition = SharePartition(self, SharePartitionKey(self.group_id, *partition_id), replica)
        self.partitions[partition_id] = partition
        partition.load()
        return partition

    def leadership_error(self, partition_id: PartitionId) -> ErrorCode:
        topic = self.context.image().topics.by_id.get(partition_id[0])
        if topic is None:
            return ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
        return self.context.replicas.why_missing(topic.name, partition_id[1])

    def retire(self, partition: SharePartition) -> None:
        """Closes the share partition if the group no longer has a session on this broker, and the partition has no
        pending work.
        """
        if not self.sessions_count and not partition.is_busy and not partition.store_start_at_end():
            partition.close(ApiError(ErrorCode.NOT_LEADER_OR_FOLLOWER))

    def forget(self, partition: SharePartition) -> None:
        del self.partitions[partition.key.topic_id, partition.key.partition]
        self._on_partition_closed(self)
