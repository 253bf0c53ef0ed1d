"""Lag in time, as a tagged field of ListGroups. The request has a `LagQuery`, and the response a list of `GroupLag`."""

from __future__ import annotations

from enum import StrEnum

import msgspec


class Progress(StrEnum):
    """Of two partitions, the one with the later value describes the group."""

    NO_MEMBERS = "no members"
    KEEPING_UP = "keeping up"
    CATCHING_UP = "catching up"
    UNKNOWN = "unknown"
    FALLING_BEHIND = "falling behind"
    STUCK = "stuck"

    @classmethod
    def _missing_(cls, value: object) -> Progress:
        """A value of a later release must not hide the group's other figures."""
        return cls.UNKNOWN


class LagQuery(msgspec.Struct, frozen=True):
    group: str | None = None
    """Asks for this group with its partitions. None asks for all groups, without them."""
    reads_all_kinds: bool = False
    """Whether the sender accepts kinds that it does not know (`later_kinds.py`)."""


class Age(msgspec.Struct, frozen=True, gc=False):
    seconds: float
    is_lower_bound: bool = False
    """Whether it began before the coordinator's first sample."""


class TimeLag(msgspec.Struct, frozen=True, gc=False):
    progress: Progress
    waited: Age | None
    """How long the oldest unread record has waited; None without a current sample."""
    moved: Age
    """The time since the committed offset last changed."""
    retention_used: float = 0.0
    """The share of its retention that this record has used; 0 unless the group is active."""


class GroupLag(msgspec.Struct, kw_only=True, omit_defaults=True):
    group: str
    total: TimeLag
    slowest: str
    """The partition that decides the group's progress."""
    expiring: str
    """The partition with the highest `retention_used`."""
    unmeasured: str | None = None
    """A partition that the group reads, and for which several samples in a row have failed."""
    has_verdict: bool = False
    """Whether the coordinator's list of `Backlog` alone says if the group's records wait too long."""
    partitions: dict[str, TimeLag] = {}
