"""The state of a broker's tiered storage, which Kafka's protocol has no fields for.

A broker reports it as read-only entries of DescribeConfigs for itself, which any Kafka client can read. Apache Kafka
ignores the keys.
"""

from __future__ import annotations

from typing import Final

import msgspec

STORE_ERROR_KEY: Final = "barnabas.tiered.status.error"
"""Why the broker cannot use its store, or empty. A broker without tiered storage has no such entry."""
PARTITIONS_KEY: Final = "barnabas.tiered.status.partitions"
"""If a request names only this key, the response has an entry with a `TieredPartition` in JSON for each tiered
partition that the broker leads. The entries are spread over several results."""
VERIFY_KEY: Final = "barnabas.tiered.verify."
"""If a request names only this key, followed by `TOPIC:PARTITION:OFFSET`, the partition's leader checks some remote
segments from that offset on. The response has that entry, with a `VerifiedPart` in JSON."""


class TieredPartition(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    topic: str
    partition: int
    local_start_offset: int
    remote_bytes: int | None = None
    """The size of the remote segments before compression; None while their metadata is loading."""
    lag_bytes: int = 0
    """The size of the closed segments that are not copied yet."""
    stalled_ms: int = 0
    """How long a segment has been due for copying, without any copy finishing."""
    cause: str = ""
    """Why copying does not advance, if that is known."""
    is_refused: bool = False
    """Whether the store has refused the latest copy, so that waiting does not help."""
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
    """Where the check continues; None at the end."""
