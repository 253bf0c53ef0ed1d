"""The offsets at which replicas of a partition provably have different records.

A broker reports only a difference that it has proven itself: at one offset, it has read an intact, committed record
from its own replica, and a different record from an in-sync replica. The other broker may or may not report the
difference too, perhaps at another offset. So a client must merge the reports of all brokers by topic id and partition.

A reported difference survives restarts. It is resolved when the records at its offset are equal, no replica has the
offset any more, or the differing replica is gone. The broker then compares the rest of the log, and either reports the
next difference or removes the entry. An unreachable broker never causes an entry to be removed. While an entry exists,
the broker also reports the data safeguard `replicas-differ` (see `safeguards.py`).
"""

from __future__ import annotations

from typing import Final

import msgspec

DIFFERENCES_KEY: Final = "barnabas.differences.status"
"""The DescribeConfigs key whose value is a JSON list of `ReplicaDifference`, with at most one entry for
each partition.
"""


class ReplicaDifference(msgspec.Struct, frozen=True, kw_only=True):
    topic: str
    partition: int
    topic_id: str
    """The topic id in Kafka's text form (base64)."""
    offset: int
    """The first offset at which the broker has found different records in the replicas. Later offsets may differ
    too.
    """
    sides: tuple[tuple[int, ...], ...]
    """The brokers, grouped by which record their replica has at `offset`.

    For example, ((1, 2), (3,)) means that brokers 1 and 2 agree, and broker 3 differs.

    The groups are sorted. There are at least two, and one of them includes the reporting broker. A replica that could
    not be compared is left out.
    """
    found_ms: int = 0
    compared_offset: int | None = None
    """How far the broker has compared the replicas since the difference at `offset` was repaired. None while the
    records at `offset` still differ.

    During this comparison of the rest of the log, `offset` and `sides` still describe the repaired difference.
    """
