"""The common base of members in consumer, share and streams groups. Members are immutable: replaying a record replaces
the member object.

    STABLE                 The member has the full assignment of its epoch.
    UNREVOKED_PARTITIONS   It stays in its epoch until it has given up some partitions.
    UNRELEASED_PARTITIONS  It is in its next epoch, and waits for partitions that other members have not given up yet.

Counterparts: ModernGroupMember, MemberState.
"""

from __future__ import annotations

from enum import IntEnum
from typing import Final

import msgspec

from broker.coordinator.groups.modern.assignments import OwnedPartitions

JOINING_EPOCH: Final = 0
"""The member epoch with which a member joins, or rejoins after being fenced."""
LEAVING_EPOCH: Final = -1
STATIC_LEAVING_EPOCH: Final = -2
"""The epoch with which a static member leaves temporarily. The member keeps its partitions until its session ends."""


class MemberState(IntEnum):
    STABLE = 0
    UNREVOKED_PARTITIONS = 1
    UNRELEASED_PARTITIONS = 2
    UNKNOWN = 127
    """A member state that this release does not know, because a newer release wrote it."""

    @classmethod
    def _missing_(cls, value: object) -> MemberState:
        return cls.UNKNOWN


class MemberWithEpoch(msgspec.Struct, frozen=True, kw_only=True):
    member_id: str
    epoch: int = JOINING_EPOCH
    previous_epoch: int = -1
    state: MemberState = MemberState.STABLE
    instance_id: str | None = None
    rack_id: str | None = None
    client_id: str = ""
    client_host: str = ""
    rebalance_timeout_ms: int = -1

    def is_reconciled_to(self, assignment_epoch: int) -> bool:
        return self.state is MemberState.STABLE and self.epoch == assignment_epoch


class ModernMember(MemberWithEpoch, frozen=True, kw_only=True):
    """A member that subscribes to topics and is assigned partitions. A streams member is assigned tasks instead."""

    topics: frozenset[str] = frozenset()
    """The names of the topics that the member subscribes to."""
    assigned: OwnedPartitions = {}
