"""The state of a broker's tiered storage, which Kafka's protocol has no fields for.

A broker reports it as read-only entries in its own DescribeConfigs result, which any Kafka client can read. Apache
Kafka ignores the keys.
"""

from __future__ import annotations

from typing import Final

import msgspec

STORE_ERROR_KEY: Final = "barnabas.tiered.status.error"
"""The DescribeConfigs key that says why the broker cannot use its tiered store; the value is empty if it can.

A broker without tiered storage has no such entry.
"""
PARTITIONS_KEY: Final = "barnabas.tiered.status.partitions"
"""The DescribeConfigs key that lists the tiered partitions which the broker leads.

It must be the only key in the request. The response has one `TieredPartition` in JSON for each partition, spread over
several results.
"""
VERIFY_KEY: Final = "barnabas.tiered.verify."
"""The prefix of the DescribeConfigs key that makes a partition's leader verify some remote segments.

`TOPIC:PARTITION:OFFSET` follows the prefix and says where to start. It must be the only key in the request. The
response has a `VerifiedPart` in JSON under the same key.
"""


class TieredPartition(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    topic: str
    partition: int
    local_start_offset: int
    remote_bytes: int | None = None
    """The size of the remote segments before compression; None while their metadata is loading."""
    lag_bytes: int = 0
    """The size of the closed segments that are not copied yet."""
    stalled_ms: int = 0
    """How long a segment has been waiting to be copied to the object store, without any copy finishing in that time."""
    cause: str = ""
    """Why copying does not advance, if that is known."""
    is_refused: bool = False
    """Whether the store rejected the latest upload, which means that waiting will not help."""
    read_error: str = ""
    """Why a remote read has failed within the last minute."""


class UnreadableRange(msgspec.Struct, frozen=True):
    first_offset: int
    last_offset: int
    problem: str
    is_local: bool
    """Whether the leader still has the records on its disk."""


class VerifiedPart(msgspec.Struct, frozen=True):
    segments: int
    unreadable: list[UnreadableRange]
    next_offset: int | None
    """The offset at which the verification continues; None if it is complete."""
