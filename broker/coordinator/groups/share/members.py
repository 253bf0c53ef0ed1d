"""The members of share groups."""

from __future__ import annotations

from broker.coordinator.groups.modern.assignments import Partitions
from broker.coordinator.groups.modern.members import MemberWithEpoch
from broker.coordinator.groups.modern.modern_group import NOTHING_ASSIGNED


class ShareMember(MemberWithEpoch, frozen=True, kw_only=True):
    """A member of a share group. Counterpart: ShareGroupMember."""

    topics: frozenset[str] = frozenset()
    """The names of the topics that the member subscribes to."""
    assigned: Partitions = NOTHING_ASSIGNED
