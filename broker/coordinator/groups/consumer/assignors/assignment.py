"""The assignor interface: the members of a consumer group, the topics, and the partitions for each member.

Counterpart: org.apache.kafka.coordinator.group.api.assignor.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple, Protocol, TypeAlias

from protocol.ids import Uuid

Assignment: TypeAlias = dict[str, dict[Uuid, frozenset[int]]]
"""The partitions of each member, by topic. A member without partitions has an empty entry."""


class MemberSubscription(NamedTuple):
    member_id: str
    instance_id: str | None
    rack_id: str | None
    topics: frozenset[Uuid]
    assigned: Mapping[Uuid, frozenset[int]]
    """Its target assignment until now."""


class TopicMetadata(NamedTuple):
    partition_count: int
    racks: tuple[frozenset[str], ...]
    """The racks of the replicas, for each partition."""


class Assignor(Protocol):
    @property
    def name(self) -> str: ...

    def assign(self, members: Mapping[str, MemberSubscription], topics: Mapping[Uuid, TopicMetadata]) -> Assignment:
        """Returns the new target assignment."""
        ...
