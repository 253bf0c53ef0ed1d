"""A tagged field of ListGroups that reports consumer lag as time.

The request carries a `LagQuery`, and the response a list of `GroupLag`.
"""

from __future__ import annotations

from enum import StrEnum

import msgspec


class Progress(StrEnum):
    """Whether a group keeps up with its input.

    If a group's partitions have different values, the one that is declared last in this enum applies to the group.
    """

    NO_MEMBERS = "no members"
    KEEPING_UP = "keeping up"
    CATCHING_UP = "catching up"
    UNKNOWN = "unknown"
    FALLING_BEHIND = "falling behind"
    STUCK = "stuck"

    @classmethod
    def _missing_(cls, value: object) -> Progress:
        """Maps a value from a later release to UNKNOWN, so that the group's other figures can still be decoded."""
        return cls.UNKNOWN


class LagQuery(msgspec.Struct, frozen=True):
    group: str | None = None
    """The group to report, with details for each partition. None requests all groups, without those details."""
    reads_all_kinds: bool = False
    """Whether the sender can decode backlog kinds that it does not know (see `later_kinds.py`)."""


class Age(msgspec.Struct, frozen=True, gc=False):
    seconds: float
    is_lower_bound: bool = False
    """Whether the true age may be greater, because the period began before the coordinator's first sample."""


class TimeLag(msgspec.Struct, frozen=True, gc=False):
    progress: Progress
    waited: Age | None
    """How long the oldest unread record has waited; None without a current sample."""
    moved: Age
    """The time since the committed offset last changed."""
    retention_used: float = 0.0
    """How close the oldest unread record is to deletion, as a fraction of the topic's retention limit.

    It is 0 if the group is not active.
    """


class GroupLag(msgspec.Struct, kw_only=True, omit_defaults=True):
    group: str
    total: TimeLag
    slowest: str
    """The name of the group's slowest partition, whose progress is reported for the whole group."""
    expiring: str
    """The partition with the highest `retention_used`."""
    unmeasured: str | None = None
    """The name of a partition that the group reads, but whose lag could not be sampled several times in a row."""
    has_verdict: bool = False
    """Whether the coordinator reports a `Backlog` if the group's records wait too long.

    If False, the client has to judge that itself, from the lag.
    """
    partitions: dict[str, TimeLag] = {}
