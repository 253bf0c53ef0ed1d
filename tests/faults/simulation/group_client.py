"""Clients of a coordinator, which moves with the leader of its partition of `__consumer_offsets` or
`__transaction_state`, and has to load the state that its predecessors wrote."""

from __future__ import annotations

from typing import Any, Final

from protocol.errors import ErrorCode
from protocol.messages.find_coordinator import FindCoordinatorRequest, FindCoordinatorResponse
from protocol.messages.offset_fetch import OffsetFetchRequest, OffsetFetchResponse
from protocol.schema import Message, UnsupportedVersionError
from tests.faults.simulation.clients import TOPIC, Client

OF_ONE_GROUP: Final = 7
"""Of OffsetFetch, and of OffsetCommit with names."""
FIND_ONE: Final = 3
GROUP, TRANSACTION = 0, 1
"""Types of keys."""


class CoordinatorOf:
    """A client's connection to the coordinator of a group or of a transactional id."""

    def __init__(self, client: Client, key: str, key_type: int) -> None:
        self._client = client
        self._key = key
        self._key_type = key_type
        self._at: tuple[str, int] | None = None

    async def ask[R: Message](self, request: Message, answer: type[R], version: int) -> R | None:
        if self._at is None:
            await self._find()
        if self._at is None:
            return None
        try:
            response = await self._client.peer(*self._at).send(request, version=version)
        except OSError, UnsupportedVersionError:
            self._at = None
            return None
        assert isinstance(response, answer)
        return response

    def is_good(self, code: int) -> bool:
        """After any error, the coordinator may have moved."""
        if code != ErrorCode.NONE:
            self._at = None
        return code == ErrorCode.NONE

    async def _find(self) -> None:
        request = FindCoordinatorRequest(key=self._key, key_type=self._key_type)
        answer = await self._client.ask_any(request, FindCoordinatorResponse, FIND_ONE)
        if answer is not None and answer.error_code == ErrorCode.NONE:
            self._at = (answer.host, answer.port)


class GroupClient(Client):
    def __init__(self, *arguments: Any, group: str, **options: Any) -> None:
        super().__init__(*arguments, **options)
        self.group = group
        self.coordinator = CoordinatorOf(self, group, GROUP)

    async def awaited_offsets(self, partitions: list[int], *, is_stable: bool = False) -> dict[int, int]:
        """Like `committed`, but retries until the coordinator responds."""
        while (found := await self.committed(partitions, is_stable=is_stable)) is None:
            await self.pause(0.3)
        return found

    async def committed(self, partitions: list[int], *, is_stable: bool = False) -> dict[int, int] | None:
        """Returns the committed offsets of these partitions, with -1 for none, or None without a valid response. With
        `is_stable`, it also returns None while a transactional commit is pending."""
        topic = OffsetFetchRequest.OffsetFetchRequestTopic(name=TOPIC, partition_indexes=partitions)
        request = OffsetFetchRequest(group_id=self.group, topics=[topic], require_stable=is_stable)
        answer = await self.coordinator.ask(request, OffsetFetchResponse, OF_ONE_GROUP)
        if answer is None or not self.coordinator.is_good(answer.error_code):
            return None
        found = answer.topics[0].partitions
        if not all(self.coordinator.is_good(each.error_code) for each in found):
            return None
        for each in found:
            self.heard_of(each.partition_index, each.committed_leader_epoch)
        return {each.partition_index: each.committed_offset for each in found}
