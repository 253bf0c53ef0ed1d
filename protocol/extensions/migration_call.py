"""The private API call behind `barnabas migrate topics`, which appends another cluster's batches at their own offsets.

Produce cannot do that, because the leader assigns the offsets. The call works only on an *unfinished copy*: a topic
with the setting `config.migration.SOURCE_KEY`. It names the log end that it expects, so a repeated call or a second
copier cannot append anything twice.
"""

from __future__ import annotations

from typing import Final

import msgspec

from protocol.errors import ErrorCode
from protocol.ids import Uuid

MIGRATION_FEATURE: Final = "barnabas.migration"
"""Brokers and controllers register this feature if they protect unfinished copies."""
MIGRATION_LEVEL: Final = 2
"""The feature's highest level. Level 1, of 0.9.0, knows neither `TopicCondition` nor `build_placeholder`."""
MIGRATION_CLIENT_ID: Final = "__barnabas_migrate"
"""The client id of `barnabas migrate topics` at the destination.

Only releases that know the call advertise the private API to this id. And only requests with this id may change the
setting of an unfinished copy. That prevents accidents; the ACLs still decide who may change a topic.
"""
COPIES_STATUS_KEY: Final = "barnabas.migration.status"
CONDITION_KEY: Final = "barnabas.migration.condition"
"""An entry of IncrementalAlterConfigs from `MIGRATION_CLIENT_ID`, with a `TopicCondition` as JSON. It is not stored."""
CONDITION_FAILED: Final = ErrorCode.INVALID_UPDATE_VERSION
ANY_END: Final = -1


class TopicCondition(msgspec.Struct, frozen=True):
    """What must be true of a topic, or the controller refuses the change with `CONDITION_FAILED`."""

    topic_id: Uuid
    settings: dict[str, str | None] = {}
    """The topic's own values, or None for a setting that it must lack. The marker must exist, unless it is named."""


class CopyAppend(msgspec.Struct, frozen=True):
    topic_id: Uuid
    partition: int
    expected_end: int = ANY_END
    """The log end offset that `batches` follow. A call with ANY_END has no batches, and only asks for the offsets."""
    batches: bytes = b""
    """Batches without a producer, with their final offsets."""
    start_offset: int = 0
    """The log start offset is raised to this, once the batches are committed."""


class AppendToCopies(msgspec.Struct, frozen=True, tag=True):
    appends: list[CopyAppend]
    timeout_ms: int


class CopyResult(msgspec.Struct, frozen=True):
    """One partition's result. OFFSET_OUT_OF_RANGE means that the log did not end at the expected offset.

    After an error, some of the batches may have been appended.
    """

    error_code: int = 0
    error_message: str | None = None
    start_offset: int = -1
    end_offset: int = -1
    """The log end offset. Everything before it is committed."""
    size_bytes: int = 0


class CopyReply(msgspec.Struct, frozen=True):
    results: list[CopyResult]
    """A result for each append, in order. Empty if there are `unsupported_nodes`."""
    unsupported_nodes: list[int] = []
    """The nodes that run Apache Kafka or an older release, and would let producers and retention change a copy."""
    levels: dict[int, int] = {}
    """Each node's level of `MIGRATION_FEATURE`. Empty if the responding node has level 1."""
