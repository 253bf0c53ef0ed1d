"""Directory assignments are batched, and sent only if the cluster's metadata.version supports directories."""

from __future__ import annotations

import asyncio
from typing import Any, cast

import pytest

from broker.cluster import directory_assignments
from broker.cluster.directory_assignments import DirectoryAssignments
from broker.metadata.image import FeaturesImage, MetadataImage
from protocol.features import MetadataVersion
from protocol.ids import Uuid
from protocol.messages.assign_replicas_to_dirs import AssignReplicasToDirsRequest, AssignReplicasToDirsResponse

TOPIC, DIRECTORY = Uuid(b"t" * 16), Uuid(b"d" * 16)


class Controller:
    """Accepts every report."""

    def __init__(self) -> None:
        self.asked: list[AssignReplicasToDirsRequest] = []

    async def send(self, request: AssignReplicasToDirsRequest) -> AssignReplicasToDirsResponse:
        self.asked.append(request)
        answer: Any = AssignReplicasToDirsResponse
        return cast(
            AssignReplicasToDirsResponse,
            answer(
                directories=[
                    answer.DirectoryData(
                        id=directory.id,
                        topics=[
                            answer.TopicData(
                                topic_id=topic.topic_id,
                                partitions=[
                                    answer.PartitionData(partition_index=each.partition_index)
                                    for each in topic.partitions
                                ],
                            )
                            for topic in directory.topics
                        ],
                    )
                    for directory in request.directories
                ]
            ),
        )


async def test_assignments_are_sent_once_an_older_cluster_is_upgraded(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(directory_assignments, "GATHER_S", 0)
    controller = Controller()
    assignments = DirectoryAssignments(1, lambda: 7, cast(Any, controller))

    def become(version: MetadataVersion) -> None:
        image = MetadataImage(features=FeaturesImage(int(version)))
        assignments.on_metadata(cast(Any, None), image, cast(Any, None))

    become(MetadataVersion.IBP_3_7_IV1)
    assignments.assign(TOPIC, 0, DIRECTORY)
    await assignments.finish()
    for _ in range(5):
        await asyncio.sleep(0)
    assert controller.asked == []
    become(MetadataVersion.IBP_3_7_IV2)
    for _ in range(5):
        await asyncio.sleep(0)
    assert [each.directories[0].id for each in controller.asked] == [DIRECTORY]
    await assignments.finish()
    assert len(controller.asked) == 1
