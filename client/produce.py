"""Writes a single record without batching, retries or a producer id. Also implements Kafka's default partitioner."""

from __future__ import annotations

from client.client import Client
from client.errors import UnreachableError, check
from client.offsets import leaders
from protocol.ids import TopicPartition
from protocol.messages.produce import ProduceRequest, ProduceResponse
from protocol.records.builder import build_batch
from protocol.records.record import Record

LAST_VERSION_WITH_TOPIC_NAMES = 12
"""The last Produce version that identifies topics by name."""
_FACTOR = 0x5BD1E995
_SEED = 0x9747B28C
_INT = 0xFFFFFFFF


def write_record(client: Client, partition: TopicPartition, record: Record) -> int:
    """Writes one record, and returns its offset once all in-sync replicas have it. Raises ClientError."""
    leader = leaders(client, [partition.topic], "write").get(partition)
    if leader is None:
        raise UnreachableError(f"The partition {partition} does not exist, or has no leader")
    data = ProduceRequest.PartitionProduceData(index=partition.partition, records=build_batch([record]))
    request = ProduceRequest(
        acks=-1,
        timeout_ms=client.request_timeout_ms,
        topic_data=[ProduceRequest.TopicProduceData(name=partition.topic, partition_data=[data])],
    )
    response = client.ask(request, ProduceResponse, leader, newest=LAST_VERSION_WITH_TOPIC_NAMES)
    (written,) = response.responses[0].partition_responses
    check(written.error_code, written.error_message, "write", topic=partition.topic)
    return written.base_offset


def partition_for_key(key: bytes, partitions: int) -> int:
    """Returns the partition that Java's producers choose for a key.

    Counterpart: `BuiltInPartitioner.partitionForKey`.
    """
    return (murmur2(key) & 0x7FFFFFFF) % partitions


def murmur2(data: bytes) -> int:
    """Returns Kafka's murmur2 hash of the data, as an unsigned 32-bit number."""
    value = _SEED ^ len(data)
    whole = len(data) & ~3
    for at in range(0, whole, 4):
        part = int.from_bytes(data[at : at + 4], "little") * _FACTOR & _INT
        part = (part ^ part >> 24) * _FACTOR & _INT
        value = value * _FACTOR & _INT ^ part
    if whole < len(data):
        value = (value ^ int.from_bytes(data[whole:], "little")) * _FACTOR & _INT
    value = (value ^ value >> 13) * _FACTOR & _INT
    return value ^ value >> 15
