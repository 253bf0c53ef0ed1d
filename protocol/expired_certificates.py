"""An expired certificate of the controller listener, as a tagged field that Apache Kafka skips.

An empty value marks a Fetch of the metadata log, and a replica in the response to DescribeQuorum. Such a voter looks
healthy while its connections stay open, but cannot take part in the next election. Clients do not reach its listener.
"""

from __future__ import annotations

from typing import Final

from protocol.messages.describe_quorum import DescribeQuorumResponse
from protocol.messages.fetch import FetchRequest

TAG: Final = 10_001


def mark_certificate_expired(message: FetchRequest | DescribeQuorumResponse.ReplicaState) -> None:
    message.unknown_tagged_fields = {**(message.unknown_tagged_fields or {}), TAG: b""}


def is_certificate_expired(message: FetchRequest | DescribeQuorumResponse.ReplicaState) -> bool:
    return TAG in (message.unknown_tagged_fields or ())
