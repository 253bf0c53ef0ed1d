"""Two tagged fields of ListGroups, both about groups whose unread records have waited too long.

- GROUP_BACKLOGS: a client asks for a list of such groups. The request has a `LagQuery`, and the response has a list of
  `Backlog`.
- WATCHED_GROUPS: a group coordinator tells another broker which groups consume steadily and which are stuck. The
  request has a `WatchedShards`. That information then survives a change of coordinator.
"""

from __future__ import annotations

from enum import StrEnum
from typing import Final

import msgspec

LIMIT_KEY: Final = "barnabas.lag.stuck.ms"
"""The setting that limits how long a group's unread records may wait.

It is a broker setting that a group can override.
"""


class BacklogKind(StrEnum):
    """Why a group's unread records have waited too long.

    `barnabas doctor` uses each value as the kind of a finding. The values are ordered by priority, lowest first. If a
    group has different problems in different partitions, only the problem with the highest priority is reported.
    """

    UNDECIDED = "undecided"
    """The group coordinator cannot tell yet whether the group has a problem, because there are too few lag samples."""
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
    """Describes a partition in which a consumer group is stuck: the record at the committed offset has stayed unread
    for longer than the limit.
    """

    offset: int
    has_commit: bool
    found_ms: int
    waited_s: float
    """How long the group's next record had been unread when the stall was detected, at `found_ms`."""

    def measure_wait_s(self, now_ms: int) -> float:
        """Returns how long a stuck group's next record has been unread, at the time `now_ms`.

        The result is `waited_s` plus the time that has passed since the stall was detected at `found_ms`.

        `now_ms` can be earlier than `found_ms`, if `found_ms` was measured before a reboot or on another machine. The
        result is then just `waited_s`, because a smaller value could make the group look as if it were no longer stuck.
        """
        return self.waited_s + max(0, now_ms - self.found_ms) / 1000


class WatchedTopic(msgspec.Struct, frozen=True, omit_defaults=True):
    topic_id: str
    is_steady: bool = False
    stalls: dict[int, Stall] = {}
    """The partitions of this topic in which the group is stuck, as a map from partition number to the stall's
    details.
    """
    has_own_members: bool = False
    """Whether only some of the group's members subscribe to this topic.

    For example, two services share one group id but read different topics. Each topic then has its own members.

    Subscriptions can also differ briefly during a rolling deployment. So this field changes only after a change of
    subscriptions has lasted for several times the cluster-wide lag limit.
    """


WatchedGroup = dict[str, WatchedTopic]
"""The lag monitor's state for one group, by topic name."""
WatchedShards = dict[int, dict[str, WatchedGroup]]
"""The lag monitor's state for all groups, as {partition of `__consumer_offsets`: {group id: state}}."""
