"""The interface through which the read loops get records, whichever client fetches them.

`StandaloneConsumer` implements it with our own client, `GroupConsumer` with librdkafka, and `QueueConsumer` for a share
group.
"""

from __future__ import annotations

from collections.abc import Mapping, Set
from enum import Enum, auto
from typing import NamedTuple, Protocol

from admin.columns import Records
from client.errors import RefusedError
from protocol.ids import TopicPartition


class ReadRefusedError(RefusedError):
    """The client is not authorized to read."""


class EndOfPartition(NamedTuple):
    """The consumer has read all that the partition currently offers."""

    partition: TopicPartition
    offset: int
    high_watermark: int
    """It is above `offset` if an open transaction holds records back."""


class FailureKind(Enum):
    DENIED = auto()
    """The user may not read the topic."""
    MISSING = auto()
    """The partition does not exist. The source keeps looking for it."""
    CORRUPT = auto()
    SKIPPED = auto()
    """Records were deleted or truncated during the read, which continues at another offset."""
    STOPPED = auto()
    """The source has stopped reading the partition for another reason."""


class ReadFailure(NamedTuple):
    partition: TopicPartition
    kind: FailureKind
    text: str


type Polled = Records | EndOfPartition | ReadFailure


class RecordSource(Protocol):
    def poll(self, timeout_s: float) -> Polled | None:
        """Returns None if nothing arrives in time. Raises ClientError if reading cannot continue."""

    def store_offsets(self, offsets: Mapping[TopicPartition, int]) -> None:
        """Tells the source that the records before these offsets are in the output, so a group may commit them."""

    def close(self) -> None: ...


class PartitionSource(RecordSource, Protocol):
    """A source that reads whole partitions in the order of their offsets."""

    def assignment(self) -> Set[TopicPartition] | None:
        """Returns the partitions that are read, or None while a member waits for its assignment."""

    def ends(self) -> Mapping[TopicPartition, EndOfPartition]:
        """Returns the partitions in which the consumer is at the end."""

    def pause(self, partition: TopicPartition) -> None: ...

    def discover_partitions(self) -> None:
        """Starts reading the partitions that were created since the source was opened."""
