"""The log directories whose disks are full, as a tagged field of BrokerHeartbeat.

Apache Kafka has no such field, and its controller skips unknown tags. Kafka numbers its tags from 0, so this one is far
above them. The value is the directory ids, one after the other. A broker without a full disk sends no field.
"""

from __future__ import annotations

from collections.abc import Collection
from typing import Final

from protocol.ids import Uuid
from protocol.messages.broker_heartbeat import BrokerHeartbeatRequest

TAG: Final = 10_000
_ID_BYTES: Final = 16


def set_full_directories(request: BrokerHeartbeatRequest, directories: Collection[Uuid]) -> None:
    if directories:
        request.unknown_tagged_fields = {TAG: b"".join(sorted(directories))}


def read_full_directories(request: BrokerHeartbeatRequest) -> frozenset[Uuid]:
    data = (request.unknown_tagged_fields or {}).get(TAG, b"")
    return frozenset(Uuid(data[start : start + _ID_BYTES]) for start in range(0, len(data), _ID_BYTES))
