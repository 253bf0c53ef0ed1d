"""A transaction that hangs: a partition waits for its end, and its coordinator has never heard of it.

Kafka up to 3.5 allowed that. Newer clusters must be configured to allow it
(`transaction.partition.verification.enable`).
"""

from __future__ import annotations

from typing import Final

from protocol.errors import ErrorCode
from protocol.messages.produce import ProduceRequest, ProduceResponse
from protocol.records.builder import build_batch
from protocol.records.record import Record
from tests.support import wire

UNVERIFIED: Final = "transaction.partition.verification.enable"
VERSION: Final = 11
"""From the next version of Produce on, brokers ask the coordinator in any case."""


def make_hanging(bootstrap: str, topic: str, value: bytes) -> int:
    """Writes a record of such a transaction to partition 0, and returns the id of its producer."""
    producer_id = wire.init_producer_id(bootstrap)
    records = build_batch(
        [Record(0, 0, None, value)], producer_id=producer_id, producer_epoch=0, base_sequence=0, is_transactional=True
    )
    data = ProduceRequest.PartitionProduceData(index=0, records=records)
    request = ProduceRequest(
        transactional_id="unheard-of",
        acks=-1,
        timeout_ms=30_000,
        topic_data=[ProduceRequest.TopicProduceData(name=topic, partition_data=[data])],
    )
    answer = wire.ask(bootstrap, request, VERSION, ProduceResponse)
    assert answer.responses[0].partition_responses[0].error_code == ErrorCode.NONE
    return producer_id
