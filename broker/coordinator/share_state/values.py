"""The values that the share coordinator and its clients exchange. Counterparts: SharePartitionKey,
PersisterStateBatch, PartitionData, Persister."""

from __future__ import annotations

import asyncio
from collections.abc import Iterable, Sequence
from typing import Final, NamedTuple, Protocol

from protocol.coordinator.partitioning import partition_for
from protocol.errors import ErrorCode
from protocol.ids import Uuid, uuid_from_string, uuid_to_string

NO_START_OFFSET: Final = -1
"""The start offset of a share partition before its first fetch. `share.auto.offset.reset` then decides where the group
begins.
"""
NO_COUNT: Final = -1


class SharePartitionKey(NamedTuple):
    group_id: str
    topic_id: Uuid
    partition: int

    def __str__(self) -> str:
        return f"{self.group_id}:{uuid_to_string(self.topic_id)}:{self.partition}"

    @classmethod
    def parse(cls, text: str) -> SharePartitionKey:
        """Parses a FindCoordinator key of the form GROUP:TOPIC_ID:PARTITION. Raises ValueError if it is malformed."""
        group_id, topic_id, partition = text.rsplit(":", 2)
        is_number = partition.isascii() and partition.lstrip("+-").isdigit()
        if not group_id.strip() or not is_number or not -(2**31) <= int(partition) < 2**31:
            raise ValueError(f"{text!r} is not GROUP:TOPIC_ID:PARTITION")
        return cls(group_id, uuid_from_string(topic_id), int(partition))


def state_partition_for(key: SharePartitionKey, partitions: int) -> int:
    """Returns the partition of `__share_group_state` that holds a key."""
    return partition_for(str(key), partitions)


class StateBatch(NamedTuple):
    """A range of a share partition's records, all with the same delivery state and delivery count."""

    first_offset: int
    last_offset: int
    delivery_state: int
    delivery_count: int


class StateResult(NamedTuple):
    """The share coordinator's response to a `Call`. All kinds of call share this result type. Fields that do not apply
    to the call keep their defaults.
    """

    error: ErrorCode = ErrorCode.NONE
    message: str | None = None
    state_epoch: int = 0
    start_offset: int = NO_START_OFFSET
    batches: Sequence[StateBatch] = ()
    """The delivery states of the records from the start offset on, as sorted, disjoint ranges."""
    leader_epoch: int = 0
    delivery_complete_count: int = NO_COUNT
    """How many records at or after the start offset need no further delivery."""


_DONE_STATES: Final = (2, 4)
"""The delivery states of finished records: ACKNOWLEDGED and ARCHIVED."""


def complete_count_from(batches: Iterable[StateBatch], offset: int) -> int:
    """Returns how many records at or after `offset` need no further delivery. The batches must be disjoint."""
    done = (each for each in batches if each.delivery_state in _DONE_STATES and each.last_offset >= offset)
    return sum(each.last_offset + 1 - max(each.first_offset, offset) for each in done)


def refusal(error: ErrorCode, message: str | None = None) -> StateResult:
    return StateResult(error, message or error.message)


# ---- calls


class Initialize(NamedTuple):
    state_epoch: int
    start_offset: int


class Read(NamedTuple):
    leader_epoch: int


class Write(NamedTuple):
    state_epoch: int
    leader_epoch: int
    start_offset: int
    delivery_complete_count: int
    batches: Sequence[StateBatch]

    def progress_after(self, start_offset: int, complete_count: int) -> tuple[int, int]:
        """Returns (start offset, count of completed deliveries) after this write, given the two values before the
        write.

        This write carries its own pair of values. The result is whichever pair is greater, comparing the start offsets
        first. So a write that arrives late or twice cannot undo progress.
        """
        return max((start_offset, complete_count), (self.start_offset, self.delivery_complete_count))


class Delete(NamedTuple):
    pass


class ReadSummary(NamedTuple):
    pass


type Call = Initialize | Read | Write | Delete | ReadSummary


class Persister(Protocol):
    """The interface through which partition leaders read and write share state.

    Calls for the same share partition take effect in order. A returned future never raises; errors are reported in its
    result. After COORDINATOR_NOT_AVAILABLE, a write may still have happened.
    """

    def call(self, key: SharePartitionKey, call: Call) -> asyncio.Future[StateResult]: ...

    def write(
        self,
        key: SharePartitionKey,
        state_epoch: int,
        leader_epoch: int,
        start_offset: int,
        delivery_complete_count: int,
        batches: Sequence[StateBatch],
    ) -> asyncio.Future[StateResult]: ...
