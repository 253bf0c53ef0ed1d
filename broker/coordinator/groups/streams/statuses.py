"""The statuses in a StreamsGroupHeartbeat response.

A status is not an error. The member stays in the group, and its application decides whether to wait or stop.
Counterpart: StreamsGroupHeartbeatResponse.Status.
"""

from __future__ import annotations

from collections.abc import Sequence
from enum import IntEnum
from typing import Final, NamedTuple

_NAMES_SHOWN: Final = 3


class StatusCode(IntEnum):
    STALE_TOPOLOGY = 0
    MISSING_SOURCE_TOPICS = 1
    INCORRECTLY_PARTITIONED_TOPICS = 2
    MISSING_INTERNAL_TOPICS = 3
    SHUTDOWN_APPLICATION = 4
    ASSIGNMENT_DELAYED = 5
    MISSING_CLIENT_TAGS = 6


class Status(NamedTuple):
    code: StatusCode
    detail: str


def some_of(names: Sequence[str], rest: str = "additional topics") -> str:
    """Lists the first few names, and counts the rest: "a, b, c and 5 additional topics".

    The text is kept short, because applications log the status at each heartbeat.
    """
    more = len(names) - _NAMES_SHOWN
    return ", ".join(names[:_NAMES_SHOWN]) + (f" and {more} {rest}" if more > 0 else "")
