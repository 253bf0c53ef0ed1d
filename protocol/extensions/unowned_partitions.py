"""A tagged field of ListGroups that reports the subscribed partitions which stable groups have assigned to no member.

The request carries a `LagQuery`, and the response a list of `UnownedPartitions`.
"""

from __future__ import annotations

import msgspec


class UnownedPartitions(msgspec.Struct, frozen=True):
    group: str
    topic: str
    partitions: list[int]
    seconds: float
    """For how long the group's coordinator has seen them without an owner. A new coordinator counts from 0."""
