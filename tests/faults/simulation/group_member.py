"""The behaviour that members of both group protocols share: they start at the committed offset, read, and commit their
progress. `GroupHistory` records their responses."""

from __future__ import annotations

from typing import Any, ClassVar, Final

from protocol.errors import ErrorCode
from protocol.messages.offset_commit import OffsetCommitRequest, OffsetCommitResponse
from tests.faults.simulation.check_groups import GroupHistory
from tests.faults.simulation.clients import TOPIC, last_epoch
from tests.faults.simulation.group_client import OF_ONE_GROUP, GroupClient
from tests.faults.simulation.register import Register

SESSION_S: Final = 3.0
LEAVES: Final = 0.02
SLEEPS: Final = 0.02
"""How likely a member leaves or sleeps after it has read something."""


class GroupMember(GroupClient):
    commit_version: ClassVar = OF_ONE_GROUP

    def __init__(self, *arguments: Any, register: Register, partitions: int, history: GroupHistory) -> None:
        super().__init__(*arguments, group="members")
        self._register = register
        self._partitions = partitions
        self._history = history
        self.life.lingers = False
        self._member_id = ""
        self._generation = -1
        """Or its epoch."""

    async def _begin(self, partitions: list[int]) -> dict[int, int] | None:
        known = {partition: self._history.known(partition) for partition in partitions}
        found = await self.committed(partitions) if partitions else {}
        if found is None:
            return None
        for partition, offset in found.items():
            self._history.resumed(self.name, partition, offset, known[partition])
        return {partition: max(offset, 0) for partition, offset in found.items()}

    async def _read_one(self, partition: int, positions: dict[int, int]) -> bool:
        """False: the generation is over, for this member at least."""
        begin = positions[partition]
        answer = await self.fetch(partition, begin, 20_000, 200)
        if answer is not None and answer.error_code == ErrorCode.OFFSET_OUT_OF_RANGE:
            self._register.out_of_range(partition, begin, self.name)
        if answer is None or not answer.records:
            return True
        end = self._register.taken(self.name, partition, begin, answer)
        self._history.processed(partition, begin, end)
        positions[partition] = end
        return end == begin or await self._commit(partition, end, last_epoch(answer))

    async def _commit(self, partition: int, offset: int, epoch: int) -> bool:
        part = OffsetCommitRequest.OffsetCommitRequestPartition(
            partition_index=partition, committed_offset=offset, committed_leader_epoch=epoch
        )
        topic = OffsetCommitRequest.OffsetCommitRequestTopic(name=TOPIC, partitions=[part])
        request = OffsetCommitRequest(
            group_id=self.group,
            generation_id_or_member_epoch=self._generation,
            member_id=self._member_id,
            topics=[topic],
        )
        sent_at = self.loop.now
        answer = await self.coordinator.ask(request, OffsetCommitResponse, self.commit_version)
        if answer is None:
            return True
        if not self._is_member(answer.topics[0].partitions[0].error_code):
            return self._is_in_generation(answer.topics[0].partitions[0].error_code)
        self._history.committed(self.name, self._generation, partition, offset, sent_at)
        return True

    def _is_member(self, code: int) -> bool:
        """Returns False after an error."""
        raise NotImplementedError

    def _is_in_generation(self, code: int) -> bool:
        raise NotImplementedError
