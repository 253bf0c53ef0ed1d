"""The parts of the node that share partitions use."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from broker.sharing.views import ShareCounters

if TYPE_CHECKING:
    from broker.cluster.channel import ForwardingChannel
    from broker.coordinator.share_state.values import Persister
    from broker.environment.environment import Clock, Executor, Random
    from broker.environment.refusals import RefusalTable
    from broker.metadata.image import MetadataImage
    from broker.metadata.registrations import Endpoint
    from broker.network.peer import Peer
    from broker.replication.replica_manager import ReplicaManager
    from config.dynamic import ConfigLayers


@dataclass(slots=True, kw_only=True)
class SharingContext:
    replicas: ReplicaManager
    persister: Persister
    clock: Clock
    random: Random
    executor: Executor
    layers: Callable[[], ConfigLayers]
    image: Callable[[], MetadataImage]
    controller: ForwardingChannel
    endpoint_of: Callable[[int], Endpoint | None]
    connect: Callable[[Endpoint], Peer]
    """A function that connects to another broker. Like `controller` and `endpoint_of`, it is used only for dead letter
    topics.
    """
    refusals: RefusalTable
    counters: ShareCounters = field(default_factory=ShareCounters)
