"""Sends the requests that list, read and repair replicas whose records differ. Apache Kafka has no counterpart."""

from __future__ import annotations

from typing import Final, NamedTuple

from client.broker_status import ask_status
from client.client import Client
from client.cluster import brokers
from client.errors import ClientError, UnreachableError, UnsupportedApiError, check
from client.private_calls import call_broker
from protocol.errors import DecodeError
from protocol.extensions.recopy_call import RecopyLog, RecopyReply
from protocol.extensions.replica_differences import DIFFERENCES_KEY, ReplicaDifference
from protocol.extensions.scrub_status import DEBUGGING_REPLICA_ID
from protocol.ids import TopicPartition
from protocol.messages.fetch import FetchRequest, FetchResponse
from protocol.records.batch import RecordBatch, iter_batches
from protocol.records.record import Record

FETCH_BYTES: Final = 1 << 20
_FETCH_BY_NAME_VERSION: Final = 12


class ReportedDifferences(NamedTuple):
    rows: list[ReplicaDifference]
    responding: list[int]
    silent: list[int]
    """The brokers that are down or unreachable. They may know of further differences between replicas."""
    apache_kafka: list[int]
    """The responding brokers that run Apache Kafka, which does not compare replicas."""


def describe_differences(client: Client) -> ReportedDifferences:
    is_fenced = {each.broker_id: each.is_fenced for each in brokers(client)}

    def ask(broker: int) -> list[list[ReplicaDifference]] | None:
        try:
            return None if is_fenced[broker] else ask_status(client, broker, DIFFERENCES_KEY, list[ReplicaDifference])
        except UnreachableError:
            return None

    found = ReportedDifferences([], [], [], [])
    for broker_id, statuses in client.map_by_key(ask, is_fenced).items():
        (found.silent if statuses is None else found.responding).append(broker_id)
        if statuses == []:
            found.apache_kafka.append(broker_id)
        found.rows.extend(row for status in statuses or () for row in status)
    return found


def read_replica(
    client: Client, broker: int, name: TopicPartition, offset: int, count: int
) -> list[tuple[RecordBatch, Record]]:
    """Reads up to `count` committed records from the replica on `broker`, starting at `offset`.

    The broker need not be the leader. Transaction markers count as records.
    """
    found: list[tuple[RecordBatch, Record]] = []
    while len(found) < count:
        try:
            batches = list(iter_batches(_fetch(client, broker, name, offset), partial_tail=True))
            found += [(batch, each) for batch in batches for each in batch.records() if each.offset >= offset]
        except DecodeError as error:
            raise ClientError(f"its records from offset {offset} on are damaged: {error}") from None
        if not batches or batches[-1].next_offset <= offset:
            break
        offset = batches[-1].next_offset
    return found[:count]


def _fetch(client: Client, broker: int, name: TopicPartition, offset: int) -> bytes:
    wanted = FetchRequest.FetchPartition(partition=name.partition, fetch_offset=offset, partition_max_bytes=FETCH_BYTES)
    topics = [FetchRequest.FetchTopic(topic=name.topic, partitions=[wanted])]
    request = FetchRequest(replica_id=DEBUGGING_REPLICA_ID, topics=topics)
    response = client.ask(request, FetchResponse, broker, newest=_FETCH_BY_NAME_VERSION)
    check(response.error_code)
    data = response.responses[0].partitions[0]
    check(data.error_code, None, "read", topic=name.topic)
    records = data.records or b""
    assert isinstance(records, bytes | bytearray | memoryview)
    return bytes(records)


def call_recopy(client: Client, broker: int, call: RecopyLog) -> RecopyReply:
    """Sends a broker the `RecopyLog` request of `barnabas cluster keep-replica`, and returns its reply.

    The client's id must be PRIVATE_CLIENT_ID.
    """
    try:
        return client.retry(lambda: call_broker(client, call, RecopyReply, broker, operation="cluster-action"))
    except UnsupportedApiError:
        raise ClientError(f"broker {broker} runs Apache Kafka: replace that with Barnabas first") from None
