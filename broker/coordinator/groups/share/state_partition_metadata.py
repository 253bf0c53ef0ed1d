"""The partitions of a share group that have, or may have, a state at the share coordinator.

Before the group asks the share coordinator to create or delete state, the group records what it will ask for. After the
call, it records the result. So even if a failure interrupts the call, the group knows every partition whose state it
may later have to delete. Counterpart: ShareGroupStatePartitionMetadataInfo.
"""

from __future__ import annotations

from collections.abc import Container, Iterable
from typing import NamedTuple

from broker.coordinator.groups.modern.assignments import Partitions, union, without
from broker.coordinator.groups.modern.modern_group import NOTHING_ASSIGNED
from protocol.ids import Uuid


class StatePartitionMetadata(NamedTuple):
    initializing: Partitions = NOTHING_ASSIGNED
    initialized: Partitions = NOTHING_ASSIGNED
    """The partitions whose share state is initialized. Only these partitions are assigned to members."""
    deleting: frozenset[Uuid] = frozenset()

    @property
    def topic_ids(self) -> frozenset[Uuid]:
        return self.deleting.union(self.initializing, self.initialized)

    def before_initializing(self, partitions: Partitions) -> StatePartitionMetadata:
        return StatePartitionMetadata(
            union((self.initializing, partitions)), self.initialized, self.deleting.difference(partitions)
        )

    def after_initializing(self, partitions: Partitions) -> StatePartitionMetadata:
        """Returns a copy in which `partitions` are listed in `initialized` instead of `initializing`.

        Partitions that are no longer in `initializing` are ignored: another coordinator may have deleted their share
        state meanwhile.
        """
        left = without(self.initializing, partitions)
        return StatePartitionMetadata(left, union((self.initialized, without(self.initializing, left))), self.deleting)

    def before_deleting(self, topic_ids: Iterable[Uuid]) -> StatePartitionMetadata:
        deleting = self.deleting.union(topic_ids)
        return self.only(self.topic_ids - deleting)._replace(deleting=deleting)

    def after_deleting(self, topic_ids: Iterable[Uuid]) -> StatePartitionMetadata:
        return self._replace(deleting=self.deleting.difference(topic_ids))

    def only(self, topic_ids: Container[Uuid]) -> StatePartitionMetadata:
        return StatePartitionMetadata(
            {topic_id: each for topic_id, each in self.initializing.items() if topic_id in topic_ids},
            {topic_id: each for topic_id, each in self.initialized.items() if topic_id in topic_ids},
            frozenset(topic_id for topic_id in self.deleting if topic_id in topic_ids),
        )
