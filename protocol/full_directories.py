"""Full disks, as tagged fields.

Apache Kafka has no such fields, and skips unknown tags. Kafka numbers its tags from 0, so this one is far above them. A
node without a full disk sends no field.

- In BrokerHeartbeat, the value is the ids of the full log directories, one after the other.
- An empty value marks a Fetch of the metadata log, and a replica in the response to DescribeQuorum, if the disk of that
  log is full. Clients cannot ask a dedicated controller for its directories.
"""

from __future__ import annotations

from collections.abc import Collection
from typing import Final

from protocol.ids import Uuid
from protocol.messages.broker_heartbeat import BrokerHeartbeatRequest
from protocol.messages.describe_quorum import DescribeQuorumResponse
from protocol.messages.fetch import FetchRequest

TAG: Final = 10_000
_ID_BYTES: Final = 16


def set_full_directories(request: BrokerHeartbeatRequest, directories: Collection[Uuid]) -> None:
    if directories:
        request.unknown_tagged_fields = {TAG: b"".join(sorted(directories))}


def read_full_directories(request: BrokerHeartbeatRequest) -> frozenset[Uuid]:
    data = (request.unknown_tagged_fields or {}).get(TAG, b"")
    return frozenset(Uuid(data[start : start + _ID_BYTES]) for start in range(0, len(data), _ID_BYTES))


def mark_metadata_disk_full(message: FetchRequest | DescribeQuorumResponse.ReplicaState) -> None:
    message.unknown_tagged_fields = {**(message.unknown_tagged_fields or {}), TAG: b""}


def is_metadata_disk_full(message: FetchRequest | DescribeQuorumResponse.ReplicaState) -> bool:
    return TAG in (message.unknown_tagged_fields or ())
