"""A member of a consumer group. The member may use the classic protocol while its group migrates between protocols.

Counterpart: ConsumerGroupMember.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final, NamedTuple

import msgspec

from broker.coordinator.groups.classic.members import Protocols
from broker.coordinator.groups.modern.assignments import OwnedPartitions
from broker.coordinator.groups.modern.members import ModernMember
from protocol.ids import Uuid

_NONE: Final[Mapping[int, int]] = {}


class ClassicMemberMetadata(NamedTuple):
    """The JoinGroup fields of a member that uses the classic protocol."""

    session_timeout_ms: int
    protocols: Protocols


class ConsumerMember(ModernMember, frozen=True, kw_only=True):
    pattern: str = ""
    """The regular expression that the member subscribes to; empty if none."""
    assignor: str | None = None
    revoking: OwnedPartitions = msgspec.field(default_factory=dict)
    """The partitions pending revocation, which the member may still use."""
    classic: ClassicMemberMetadata | None = None

    @property
    def patterns(self) -> tuple[str, ...]:
        return (self.pattern,) if self.pattern else ()

    @property
    def assignors(self) -> tuple[str, ...]:
        return () if self.assignor is None else (self.assignor,)

    @property
    def classic_protocol_names(self) -> tuple[str, ...]:
        return () if self.classic is None else tuple(name for name, _ in self.classic.protocols)

    def owned_since(self, topic_id: Uuid, partition: int) -> int | None:
        """Returns the epoch in which the member was assigned a partition, or None if the member does not own the
        partition.
        """
        epoch = self.assigned.get(topic_id, _NONE).get(partition)
        return self.revoking.get(topic_id, _NONE).get(partition) if epoch is None else epoch
