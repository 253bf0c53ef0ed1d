"""A client that commits offsets to a group, one after the other, and asks for the last in the end.

Like consumers that assign partitions to themselves, it belongs to no generation.
"""

from __future__ import annotations

from typing import Any

from protocol.messages.offset_commit import OffsetCommitRequest, OffsetCommitResponse
from tests.faults.simulation.clients import TOPIC
from tests.faults.simulation.group_client import OF_ONE_GROUP, GroupClient


class Committer(GroupClient):
    acknowledged = -1
    """The last offset that was committed."""
    found = -1
    """The offset that the coordinator returns once the cluster is healthy."""

    def __init__(self, *arguments: Any, group: str) -> None:
        super().__init__(*arguments, group=group)
        self.life.lingers = False

    async def run(self) -> None:
        offset = 0
        while not self.is_stopping:
            while not await self._commit(offset):
                await self.pause(0.3)
            self.acknowledged = offset
            offset += 1
            await self.pause(0.6)
        self.found = (await self.awaited_offsets([0]))[0]

    async def _commit(self, offset: int) -> bool:
        part = OffsetCommitRequest.OffsetCommitRequestPartition(partition_index=0, committed_offset=offset)
        topic = OffsetCommitRequest.OffsetCommitRequestTopic(name=TOPIC, partitions=[part])
        request = OffsetCommitRequest(group_id=self.group, topics=[topic])
        answer = await self.coordinator.ask(request, OffsetCommitResponse, OF_ONE_GROUP)
        return answer is not None and self.coordinator.is_good(answer.topics[0].partitions[0].error_code)
