"""The metadata image as seen from one listener: reachable brokers and live replicas.

These pure functions are shared by the handlers that describe topics and brokers. Counterpart: KRaftMetadataCache.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from broker.metadata.image import MetadataImage
from broker.metadata.partitions import PartitionRegistration
from broker.metadata.registrations import BrokerRegistration, Endpoint
from protocol.errors import ErrorCode


def endpoint(image: MetadataImage, broker_id: int, listener_name: str) -> Endpoint | None:
    """Returns a broker's endpoint for the named listener, or None if the broker is unknown or lacks that listener."""
    broker = image.cluster.brokers.get(broker_id)
    return None if broker is None else broker.listeners.get(listener_name)


def reachable_brokers(
    image: MetadataImage, listener_name: str, *, fenced: bool = False
) -> Iterator[tuple[BrokerRegistration, Endpoint]]:
    """Yields the brokers that have the listener, sorted by id. Fenced brokers are included only if `fenced` is True."""
    for broker_id in sorted(image.cluster.brokers):
        broker = image.cluster.brokers[broker_id]
        where = broker.listeners.get(listener_name)
        if where is not None and (fenced or not broker.fenced):
            yield broker, where


def alive_replicas(image: MetadataImage, replicas: Sequence[int], listener_name: str) -> list[int]:
    """Returns the replicas whose broker is not fenced and has the listener."""
    brokers = image.cluster.brokers
    return [
        each
        for each in replicas
        if (broker := brokers.get(each)) is not None and not broker.fenced and listener_name in broker.listeners
    ]


def offline_replicas(image: MetadataImage, partition: PartitionRegistration, listener_name: str) -> list[int]:
    """Returns the replicas whose broker is unregistered, is fenced or lacks the listener.

    Replicas in a failed log directory are included too.
    """
    offline = []
    for replica, directory in zip(partition.replicas, partition.directories, strict=True):
        broker = image.cluster.brokers.get(replica)
        if (
            broker is None
            or broker.fenced
            or listener_name not in broker.listeners
            or not broker.has_online_directory(directory)
        ):
            offline.append(replica)
    return offline


def leader_problem(image: MetadataImage, partition: PartitionRegistration, listener_name: str) -> ErrorCode:
    """Returns why clients of the listener cannot reach the partition's leader, or NONE if they can."""
    leader = image.cluster.brokers.get(partition.leader)
    if leader is None:
        return ErrorCode.LEADER_NOT_AVAILABLE
    return ErrorCode.NONE if listener_name in leader.listeners else ErrorCode.LISTENER_NOT_FOUND
