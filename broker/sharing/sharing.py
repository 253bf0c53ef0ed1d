"""The interface between share groups and the rest of the node. The other modules of the package are imported on first
use.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from broker.sharing.context import SharingContext
from broker.sharing.views import PartitionView

if TYPE_CHECKING:
    from broker.metadata.delta import MetadataDelta
    from broker.metadata.image import MetadataImage
    from broker.metadata.publishers import LoaderManifest
    from broker.sharing.manager import SharePartitionManager


class SharingService:
    def __init__(self, context: SharingContext) -> None:
        self.context = context
        self.counters = context.counters
        self._manager: SharePartitionManager | None = None

    @property
    def manager(self) -> SharePartitionManager:
        if self._manager is None:
            from broker.sharing.manager import SharePartitionManager

            self._manager = SharePartitionManager(self.context)
        return self._manager

    @property
    def sessions_count(self) -> int:
        return 0 if self._manager is None else len(self._manager.sessions)

    @property
    def waiting_count(self) -> int:
        return 0 if self._manager is None else sum(each.fetch is not None for each in self._manager.sessions)

    @property
    def partitions_count(self) -> int:
        return 0 if self._manager is None else len(self._manager.partitions())

    def views(self, group_id: str | None = None) -> Iterator[PartitionView]:
        """Yields a snapshot of each loaded share partition in the group. If `group_id` is None, all groups are
        included. The caller may yield to the event loop between items.
        """
        partitions = [] if self._manager is None else self._manager.partitions(group_id)
        return (view for each in partitions if (view := each.view()) is not None)

    def on_metadata(self, delta: MetadataDelta, image: MetadataImage, manifest: LoaderManifest) -> None:
        """Closes the share partitions that this broker no longer leads. Call this only after the replicas have taken
        their new roles from the same metadata.
        """
        if self._manager is not None:
            self._manager.on_metadata(delta)

    def shutdown(self) -> None:
        if self._manager is not None:
            self._manager.shutdown()
