"""Workloads of fetch and share fetch requests."""

from __future__ import annotations

import itertools
from collections.abc import Sequence
from typing import Final

from bench.capacity import produce
from bench.capacity.load import Connection, Operation, Steps
from bench.capacity.produce import check_produced, json_batch, produce_calls, produce_request, send_repeatedly
from bench.capacity.workload import CONNECTIONS, FLEXIBLE_BODY, Client, SystemCalls, Topic, Workload, checked, expect
from protocol.ids import Uuid, uuid_to_string
from protocol.messages.fetch import FetchRequest, FetchResponse
from protocol.messages.share_fetch import ShareFetchRequest, ShareFetchResponse
from protocol.messages.share_group_heartbeat import ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse
from protocol.schema import decode, encode
from tests.support.wire import frame

VERSION: Final = 17
SHARE_VERSION: Final = 1
MAX_BYTES: Final = 50 << 20
COMPARED_BYTES: Final = 8192
LONG_POLL_MS: Final = 120_000
"""A fetch keeps waiting while the other broker has its round."""
SHARE_BACKLOG_BATCHES: Final = 4000
"""For each second of a round: more than a worker can fetch."""
ACCEPT: Final = 1


def _fill(client: Client, topic: Topic, batch: bytes, count: int) -> None:
    """Appends `count` batches to each partition."""
    connection = client.connect()
    request = frame(produce_request(topic, range(topic.partitions), batch), produce.VERSION)
    client.load.run([send_repeatedly(connection, request)] * count, 0)
    connection.close()


def _fetch_request(topic: Topic, partitions: Sequence[int], offset: int, max_bytes: int = 1 << 20) -> FetchRequest:
    wanted = [
        FetchRequest.FetchPartition(partition=index, fetch_offset=offset, partition_max_bytes=max_bytes)
        for index in partitions
    ]
    topics = [FetchRequest.FetchTopic(topic_id=topic.id, partitions=wanted)] if wanted else []
    return FetchRequest(max_wait_ms=0, min_bytes=1, max_bytes=MAX_BYTES, topics=topics)


def plain(client: Client, batches: int, *, partitions: int = 1, at_end: bool = False, tls: bool = False) -> Workload:
    """Fetches the same batches of 16 KB again and again, without a session."""
    topic, batch = client.create_topic(partitions), json_batch(16, 1000)
    _fill(client, topic, batch, batches)
    request = _fetch_request(topic, range(partitions), batches * 16 if at_end else 0, batches * len(batch))
    bytes_each = 0 if at_end else batches * len(batch)
    response = client.call(request, VERSION, FetchResponse)
    sizes = [len(partition.records or b"") for partition in response.responses[0].partitions]
    expect(sizes == [bytes_each] * partitions, f"fetched {sizes} bytes instead of {bytes_each} from each partition")
    body = encode(response, VERSION)
    # A partition with an error has no records, so the size and the beginning prove a response right.
    beginning = ((5 + len(body)).to_bytes(4) + (1).to_bytes(4) + b"\0" + body)[:COMPARED_BYTES]
    request_frame = frame(request, VERSION)

    def repeat(connection: Connection) -> Operation:
        def operation() -> Steps:
            connection.send(request_frame)
            expect((yield connection).startswith(beginning), "a fetch response differs from the first")

        return operation

    reads = 0 if at_end else partitions
    calls = SystemCalls(len(request_frame), FLEXIBLE_BODY + len(body) - sum(sizes), 0, reads, bytes_each)
    return Workload([repeat(client.connect(tls=tls)) for _ in range(CONNECTIONS)], floor=() if tls else [calls])


class _Session:
    """A consumer with a fetch session, at the end of empty partitions."""

    def __init__(self, client: Client, topic: Topic, partitions: Sequence[int]) -> None:
        opening = _fetch_request(topic, partitions, 0)
        opening.session_epoch = 0
        self._id = client.call(opening, VERSION, FetchResponse).session_id
        expect(self._id, "the broker opened no fetch session")
        self._epoch = self._offset = 0
        self._request = _fetch_request(topic, partitions if len(partitions) == 1 else [], 0)
        self._request.session_id = self._id
        self.connection = client.connect()

    def send(self, max_wait_ms: int) -> None:
        request = self._request
        self._epoch += 1
        request.session_epoch, request.max_wait_ms = self._epoch, max_wait_ms
        if request.topics:
            request.topics[0].partitions[0].fetch_offset = self._offset
        self.connection.send(frame(request, VERSION))

    def poll_idle(self) -> Steps:
        self.send(0)
        response = decode(FetchResponse, VERSION, (yield self.connection), FLEXIBLE_BODY)
        expect(not response.error_code and not response.responses, "an idle session got an error or partitions")

    def consume(self, response: bytes, batch: bytes) -> None:
        """Checks that the response has the next record, and waits for another."""
        decoded = decode(FetchResponse, VERSION, response, FLEXIBLE_BODY)
        expect(decoded.responses, "a long poll got no partition")
        records = decoded.responses[0].partitions[0].records
        expect(records and len(records) == len(batch), "a long poll did not get exactly one batch")
        self._offset += 1
        self.send(LONG_POLL_MS)


def idle_sessions(client: Client, partitions: int) -> Workload:
    topic = client.create_topic(partitions)
    sessions = [_Session(client, topic, range(partitions)) for _ in range(CONNECTIONS)]
    return Workload([session.poll_idle for session in sessions], floor=[SystemCalls(46, 21)])


def long_polls(client: Client, producers: int, consumers_each: int) -> Workload:
    """A record of 1 KB wakes the waiting consumers of its partition. A producer alternates between two partitions, so
    that the consumers of one are waiting again before it gets its next record."""
    topic, batch = client.create_topic(2 * producers), json_batch(1, 1000)
    requests = [frame(produce_request(topic, [index], batch), produce.VERSION) for index in range(topic.partitions)]
    consumers = [[_Session(client, topic, [index]) for _ in range(consumers_each)] for index in range(topic.partitions)]
    for consumer in itertools.chain(*consumers):
        consumer.send(LONG_POLL_MS)

    def producer(number: int) -> Operation:
        connection, partitions = client.connect(), itertools.cycle((2 * number, 2 * number + 1))

        def operation() -> Steps:
            index = next(partitions)
            connection.send(requests[index])
            for consumer in consumers[index]:
                consumer.consume((yield consumer.connection), batch)
            check_produced((yield connection))

        return operation

    fetch_calls = SystemCalls(97, 77, reads=1, bytes_each=len(batch))
    return Workload(
        [producer(number) for number in range(producers)],
        requests_each=1 + consumers_each,
        floor=[produce_calls(requests[0], batch), *[fetch_calls] * consumers_each],
    )


class _Worker:
    """The only member of a share group. Each fetch acknowledges the previous batch, and acquires the next."""

    RECORDS: Final = 16

    def __init__(self, client: Client, topic: Topic, group: str, batch: bytes) -> None:
        self._partition = ShareFetchRequest.FetchPartition(partition_index=0)
        self._request = ShareFetchRequest(
            group_id=group,
            member_id=uuid_to_string(Uuid(group.encode()[-16:].rjust(16))),
            min_bytes=1,
            # Apache Kafka reads the header of every batch within this limit, delivered or not.
            max_bytes=len(batch),
            max_records=self.RECORDS,
            batch_size=self.RECORDS,
            topics=[ShareFetchRequest.FetchTopic(topic_id=topic.id, partitions=[self._partition])],
        )
        self._heartbeat = ShareGroupHeartbeatRequest(
            group_id=group, member_id=self._request.member_id or "", subscribed_topic_names=[topic.name]
        )
        self._client = client
        self._connection = client.connect()
        self.batches = 0

    def heartbeat(self) -> bool:
        """Returns whether the response assigns the partition."""
        response = self._client.call(self._heartbeat, 1, ShareGroupHeartbeatResponse)
        self._heartbeat.member_epoch = response.member_epoch
        return bool(response.assignment and response.assignment.topic_partitions)

    def _exchange(self) -> Connection:
        self._connection.send(frame(self._request, SHARE_VERSION))
        self._request.share_session_epoch += 1
        return self._connection

    def open_session(self) -> Steps:
        """Fetches from the empty partition, which makes the group start at offset 0."""
        self._request.max_wait_ms = 500
        checked(decode(ShareFetchResponse, SHARE_VERSION, (yield self._exchange()), FLEXIBLE_BODY))

    def fetch(self) -> Steps:
        self._request.max_wait_ms = 5000
        response = decode(ShareFetchResponse, SHARE_VERSION, (yield self._exchange()), FLEXIBLE_BODY)
        expect(response.responses, f"a share fetch got no partition, and error code {response.error_code}")
        partition = response.responses[0].partitions[0]
        if partition.error_code or partition.acknowledge_error_code:
            checked(response)
        first = self.batches * self.RECORDS
        last = first + self.RECORDS - 1
        acquired = [(each.first_offset, each.last_offset, each.delivery_count) for each in partition.acquired_records]
        expect(acquired == [(first, last, 1)] and partition.records, "a share fetch did not acquire the next batch")
        self.batches += 1
        self._partition.acknowledgement_batches = [
            ShareFetchRequest.AcknowledgementBatch(first_offset=first, last_offset=last, acknowledge_types=[ACCEPT])
        ]


def share(client: Client) -> Workload:
    """All groups read the same partition, which is refilled between the rounds."""
    topic, batch = client.create_topic(1), json_batch(_Worker.RECORDS, 1000)
    client.find_coordinator(topic.name)
    workers = [_Worker(client, topic, f"{topic.name}-{number}", batch) for number in range(CONNECTIONS)]
    unassigned = workers
    for _ in client.attempts("the share groups get no assignment"):
        if not (unassigned := [worker for worker in unassigned if not worker.heartbeat()]):
            break
    client.load.run([worker.open_session for worker in workers], 0)
    produced = 0

    def refill(seconds: float) -> None:
        nonlocal produced
        wanted = max(worker.batches for worker in workers) + 1 + int(SHARE_BACKLOG_BATCHES * seconds)
        _fill(client, topic, batch, max(0, wanted - produced))
        produced = max(produced, wanted)

    return Workload(
        [worker.fetch for worker in workers],
        before_round=refill,
        floor=[SystemCalls(130, 90, reads=1, bytes_each=len(batch))],
    )
