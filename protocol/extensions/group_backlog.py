"""Groups whose records wait too long, as tagged fields of ListGroups.

A request with a `LagQuery` in the tag GROUP_BACKLOGS gets a list of `Backlog` in that tag. With WATCHED_GROUPS, a
coordinator gives another broker a copy of its `WatchedShards`.
"""

from __future__ import annotations

from enum import StrEnum
from typing import Final

import msgspec

LIMIT_KEY: Final = "barnabas.lag.stuck.ms"
"""A key of brokers, which a group can override."""


class BacklogKind(StrEnum):
    """The values are kinds of findings. Of two partitions, the one with the later value describes the group."""

    UNDECIDED = "undecided"
    """The coordinator has too few samples to rule out a problem."""
    TOO_SLOW = "group-too-slow"
    QUEUE_TOO_SLOW = "queue-too-slow"
    WITHOUT_COMMIT = "group-without-commit"
    BLOCKED = "group-blocked"
    STUCK = "group-stuck"
    STOPPED = "group-stopped"
    QUEUE_STOPPED = "queue-stopped"


class Backlog(msgspec.Struct, frozen=True):
    group: str
    kind: BacklogKind
    topic: str = ""
    partition: int = 0
    waited_s: float = 0.0
    limit_s: float = 0.0


class Stall(msgspec.Struct, frozen=True):
    """A record has waited at this offset for longer than the limit."""

    offset: int
    has_commit: bool
    found_ms: int
    waited_s: float
    """The wait at `found_ms`."""

    def measure_wait_s(self, now_ms: int) -> float:
        """A clock that is behind, on another machine or after a reboot, must not end the problem."""
        return self.waited_s + max(0, now_ms - self.found_ms) / 1000


class WatchedTopic(msgspec.Struct, frozen=True, omit_defaults=True):
    topic_id: str
    is_steady: bool = False
    stalls: dict[int, Stall] = {}
    """By partition."""
    has_own_members: bool = False
    """Whether only some members have long subscribed to the topic, as when two services share the group."""


WatchedGroup = dict[str, WatchedTopic]
"""By the topic's name."""
WatchedShards = dict[int, dict[str, WatchedGroup]]
"""By the partition of `__consumer_offsets`, and the group's id."""
