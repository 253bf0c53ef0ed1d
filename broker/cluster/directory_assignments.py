"""Tells the controller which log directory a replica is in, whenever the metadata has the wrong directory (KIP-858).

The controller needs this to elect other leaders when a directory fails. Reports are collected for a short time and sent
together. Rejected or lost reports are resent. A node with only one directory never reports, because the controller
already knows that directory. Below metadata.version 3.7-IV2 directories are not tracked, so reports wait for an
upgrade.

Counterpart: AssignmentsManager.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable
from typing import Final

from broker.cluster.channel import ControllerChannel
from broker.environment.retry import RetryBackoff
from broker.metadata.delta import MetadataDelta
from broker.metadata.image import MetadataImage
from broker.metadata.publishers import LoaderManifest
from protocol.errors import ApiError, error_code
from protocol.ids import Uuid
from protocol.messages.assign_replicas_to_dirs import AssignReplicasToDirsRequest, AssignReplicasToDirsResponse

logger = logging.getLogger(__name__)

GATHER_S: Final = 0.5
RETRY_S: Final = 5.0
ASSIGNMENTS_MAX: Final = 2250
"""The maximum number of replicas in one AssignReplicasToDirs request, as in Kafka."""


class DirectoryAssignments:
    def __init__(self, broker_id: int, broker_epoch: Callable[[], int], controller: ControllerChannel) -> None:
        self._broker_id = broker_id
        self._broker_epoch = broker_epoch
        self._controller = controller
        self._pending: dict[tuple[Uuid, int], Uuid] = {}
        self._retry = RetryBackoff(
            logger, "reporting replica directories to the controller", first_s=RETRY_S, longest_s=RETRY_S
        )
        self._task: asyncio.Task[None] | None = None
        self._is_supported = False

    def on_metadata(self, delta: MetadataDelta, image: MetadataImage, manifest: LoaderManifest) -> None:
        self._is_supported = image.features.metadata_version.is_directory_assignment_supported
        self._begin()

    def assign(self, topic_id: Uuid, partition: int, directory_id: Uuid) -> None:
        self._pending[topic_id, partition] = directory_id
        self._begin()

    def _begin(self) -> None:
        if self._is_supported and self._pending and self._task is None:
            self._task = asyncio.get_running_loop().create_task(self._report())

    async def finish(self) -> None:
        """Sends all pending directory assignments to the controller now, at shutdown.

        If they were put off until the next start, a log directory might have disappeared by then. The controller would
        then never learn which replicas were in that directory.
        """
        self.close()
        while self._is_supported and self._pending and await self._send(self._next_batch()):
            pass

    def close(self) -> None:
        if self._task is not None:
            self._task.cancel()

    async def _report(self) -> None:
        try:
            delay_s = GATHER_S
            while self._is_supported and self._pending:
                await asyncio.sleep(delay_s)
                delay_s = GATHER_S if await self._send(self._next_batch()) else RETRY_S
        finally:
            self._task = None

    def _next_batch(self) -> dict[tuple[Uuid, int], Uuid]:
        return dict(list(self._pending.items())[:ASSIGNMENTS_MAX])

    async def _send(self, batch: dict[tuple[Uuid, int], Uuid]) -> bool:
        try:
            response = await self._controller.send(_request(self._broker_id, self._broker_epoch(), batch))
        except ApiError as error:
            self._retry.failed(error)
            return False
        assert isinstance(response, AssignReplicasToDirsResponse)
        if response.error_code:
            self._retry.failed(error_code(response.error_code).name)
            return False
        self._retry.succeeded()
        for directory in response.directories:
            for topic in directory.topics:
                for partition in topic.partitions:
                    key = (topic.topic_id, partition.partition_index)
                    # A partition that is gone needs no directory; a newer report of it stays.
                    if self._pending.get(key) == batch.get(key):
                        self._pending.pop(key, None)
        return True


def _request(broker_id: int, broker_epoch: int, batch: dict[tuple[Uuid, int], Uuid]) -> AssignReplicasToDirsRequest:
    directories: dict[Uuid, dict[Uuid, list[int]]] = {}
    for (topic_id, partition), directory_id in batch.items():
        directories.setdefault(directory_id, {}).setdefault(topic_id, []).append(partition)
    cls = AssignReplicasToDirsRequest
    return cls(
        broker_id=broker_id,
        broker_epoch=broker_epoch,
        directories=[
            cls.DirectoryData(
                id=directory_id,
                topics=[
                    cls.TopicData(
                        topic_id=topic_id,
                        partitions=[cls.PartitionData(partition_index=index) for index in partitions],
                    )
                    for topic_id, partitions in topics.items()
                ],
            )
            for directory_id, topics in directories.items()
        ],
    )
