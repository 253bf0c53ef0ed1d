"""The offsets at which replicas of a partition provably have different records.

A broker reports only a difference that it has proven itself: at one offset, it has read an intact, committed record
from its own replica, and a different record from an in-sync replica. The other broker may or may not report the
difference too, perhaps at another offset. So a reader merges the rows of all brokers by topic id and partition.

A row survives restarts. The difference at its offset is over when the records there are equal, no replica has the
offset any more, or the differing replica is gone. The broker then compares the rest of the log, and either moves the
row to the next difference or removes it. An unreachable broker never causes a row to be removed. While a row exists,
the broker also reports the safeguard `replicas-differ`.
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
    """The first offset with different records that the broker has found. Later ones may differ too."""
    sides: tuple[tuple[int, ...], ...]
    """The ids of the replicas' brokers, grouped by which record they have at `offset`, and sorted.

    There are at least two groups, and one of them includes the reporting broker. A replica that could not be compared
    is left out.
    """
    found_ms: int = 0
    compared_offset: int | None = None
    """How far the rest of the log has been compared, after the difference at `offset` has disappeared.

    If this is set, `offset` and `sides` describe that former difference.
    """
