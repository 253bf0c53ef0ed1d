"""The state of a broker's tiered storage. Kafka's protocol has no fields for this state.

A client asks for this state with DescribeConfigs on the broker, using the config keys in this module. The broker
responds with read-only entries, which any Kafka client can read. Apache Kafka ignores these config keys.
"""

from __future__ import annotations

from typing import Final

import msgspec

STORE_ERROR_KEY: Final = "barnabas.tiered.status.error"
"""The DescribeConfigs key that says why the broker cannot use the object store of tiered storage. The value is empty if
the store works.

A broker without tiered storage has no such entry.
"""
PARTITIONS_KEY: Final = "barnabas.tiered.status.partitions"
"""The DescribeConfigs key that lists the tiered partitions which the broker leads.

It must be the only key in the request. The response has one config entry per partition. Each entry's value is a
`TieredPartition` in JSON. The broker splits these entries among several elements of the response's `results`, so a
client must read all elements.
"""
VERIFY_KEY: Final = "barnabas.tiered.verify."
"""The prefix of the DescribeConfigs key that makes a partition's leader verify some remote segments.

The prefix is followed by `TOPIC:PARTITION:OFFSET`, the position at which to start verifying. This key must be the only
one in the request. The response has a `VerifiedPart` in JSON under the same key.
"""


class TieredPartition(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    topic: str
    partition: int
    local_start_offset: int
    remote_bytes: int | None = None
    """The total size that the remote segments had on the local disk, before any compression for the upload. None while
    their metadata is loading.
    """
    lag_bytes: int = 0
    """The size of the closed segments that have not been copied to the object store yet."""
    stalled_ms: int = 0
    """How long the partition has been waiting for a segment to be copied to the object store. The time starts when a
    segment becomes due, and is reset whenever a copy finishes.
    """
    cause: str = ""
    """Why the copying of segments to the object store makes no progress, if the cause is known."""
    is_refused: bool = False
    """Whether the object store rejected the latest upload, which means that waiting will not help."""
    read_error: str = ""
    """The error message of the latest failed read from the object store.

    Empty if no read has failed within the last minute, or if a retry of the failed read has succeeded.
    """


class UnreadableRange(msgspec.Struct, frozen=True):
    first_offset: int
    last_offset: int
    problem: str
    is_local: bool
    """Whether the leader still has this range's records on its local disk."""


class VerifiedPart(msgspec.Struct, frozen=True):
    segments: int
    unreadable: list[UnreadableRange]
    next_offset: int | None
    """The offset at which the client's next request should continue verifying remote segments. None if the verification
    is complete.
    """
