"""Share groups as the rest of the node sees them. A node that serves no queue imports no more of this folder."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from broker.sharing.views import PartitionView, ShareCounters

if TYPE_CHECKING:
    from broker.cluster.channel import ForwardingChannel
    from broker.coordinator.share_state.values import Persister
    from broker.environment.environment import Clock, Executor
    from broker.metadata.delta import MetadataDelta
    from broker.metadata.image import MetadataImage
    from broker.metadata.publishers import LoaderManifest
    from broker.metadata.registrations import Endpoint
    from broker.network.peer import Peer
    from broker.replication.replica_manager import ReplicaManager
    from broker.sharing.manager import SharePartitionManager
    from config.dynamic import ConfigLayers


@dataclass(slots=True, kw_only=True)
class Sharing:
    replicas: ReplicaManager
    persister: Persister
    clock: Clock
    executor: Executor
    layers: Callable[[], ConfigLayers]
    image: Callable[[], MetadataImage]
    controller: ForwardingChannel
    endpoint_of: Callable[[int], Endpoint | None]
    connect: Callable[[Endpoint], Peer]
    """These three create dead letter topics and reach their leaders."""
    counters: ShareCounters = field(default_factory=ShareCounters)
    _manager: SharePartitionManager | None = None

    @property
    def manager(self) -> SharePartitionManager:
        if self._manager is None:
            from broker.sharing.manager import SharePartitionManager

            self._manager = SharePartitionManager(self)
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
        """Yields the share partitions that are loaded here: those of one group, or all. The caller may pause."""
        partitions = [] if self._manager is None else self._manager.partitions(group_id)
        return (view for each in partitions if (view := each.view()) is not None)

    def on_metadata(self, delta: MetadataDelta, image: MetadataImage, manifest: LoaderManifest) -> None:
        """As a publisher it comes after the replicas have their new roles."""
        if self._manager is not None:
            self._manager.on_metadata(delta)

    def shutdown(self) -> None:
        if self._manager is not None:
            self._manager.shutdown()
