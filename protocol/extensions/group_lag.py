"""A tagged field of ListGroups that reports consumer lag in seconds rather than in records.

The request carries a `LagQuery`, and the response a list of `GroupLag`.
"""

from __future__ import annotations

from enum import StrEnum

import msgspec


class Progress(StrEnum):
    """Whether a consumer group keeps up with the records that are written to its topics.

    The values are ordered by priority, lowest first. If a group's partitions have different values, the group as a
    whole gets the highest-priority value.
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
    """The group to report, with details for each partition. None requests only a summary of each group."""


class Age(msgspec.Struct, frozen=True, gc=False):
    seconds: float
    is_lower_bound: bool = False
    """Whether the true age may be greater than `seconds`. For example, a record may already have been waiting when the
    group coordinator took its first lag sample.
    """

    @property
    def is_known(self) -> bool:
        """Whether the age is worth showing. "At least 0s" says nothing."""
        return self.seconds >= 1 or not self.is_lower_bound


class TimeLag(msgspec.Struct, frozen=True, gc=False):
    progress: Progress
    waited: Age | None
    """How long the group's oldest unread record has been waiting. None if there is no current sample of the lag."""
    moved: Age
    """The time since the committed offset last changed."""
    retention_used: float = 0.0
    """How close the oldest unread record is to deletion, as a fraction of the topic's retention limit.

    It is 0 if the group has neither members nor a recent commit in the partition.
    """


class GroupLag(msgspec.Struct, kw_only=True, omit_defaults=True):
    group: str
    total: TimeLag
    slowest: str
    """The name of the group's slowest partition, whose progress is reported for the whole group."""
    expiring: str
    """The name of the partition whose unread records are closest to deletion by retention (the highest
    `retention_used`).
    """
    unmeasured: str | None = None
    """A partition in which several consecutive attempts to sample the group's lag have failed, if any."""
    has_verdict: bool = False
    """Unused. A node of 0.10.0 sends it, and `doctor` would report an unknown field during the upgrade."""
    partitions: dict[str, TimeLag] = {}
