"""The offsets at which replicas of a partition provably have different records.

A broker reports only a difference that it has proven itself. It has read an intact, committed record from its own
replica, and a different record at the same offset from an in-sync replica. The broker with that other replica may
report nothing, or a difference at another offset. So a client must merge the reports of all brokers by topic id and
partition.

A broker keeps reporting a difference, also after a restart, until one of these happens:

- The records at the offset have become equal.
- No replica has the offset any more.
- The differing replica is gone. It is not enough that its broker is unreachable.

The broker then compares the rest of the log, and either reports the next difference or stops reporting the partition.
While a broker reports a difference, it also reports the safeguard `replicas-differ` as active (see `safeguards.py`).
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
    """The first offset at which the reporting broker has found different records in the replicas. Later offsets may
    differ too."""
    sides: tuple[tuple[int, ...], ...]
    """The brokers, grouped by which record their replica has at `offset`.

    For example, ((1, 2), (3,)) means that brokers 1 and 2 agree, and broker 3 differs.

    Each inner tuple is a *side*. The sides are sorted. There are at least two sides, and one of them includes the
    reporting broker. A replica that could not be compared is left out.
    """
    found_ms: int = 0
    compared_offset: int | None = None
    """How far the broker has compared the rest of the log, or None if that comparison has not begun.

    The difference at `offset` can go away, for example when the records there become equal. The broker then compares
    the rest of the log to look for another difference. Until that comparison ends, `offset` and `sides` still describe
    the old difference.
    """
