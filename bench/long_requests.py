"""How long the largest requests keep a node from serving its other clients: `python -m bench.long_requests`.

One node has 5,000 topics of two partitions, and 5,000 groups, of which a fifth have a member. Each row is the longest
iteration of the node's event loop, in CPU time, during one request and the work that follows it. That includes the
removal of deleted topics' folders, and a lag sample of all groups; the node's delays for both are shortened. The row
also names the functions in which that iteration spent its time. The exit status is 1 if a row exceeds 100 ms, or 50 ms
for the list of connections.
"""

from __future__ import annotations

import argparse
import random
import resource
import socket
import sys
import tempfile
import time
from collections import defaultdict
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from functools import partial
from pathlib import Path
from string import ascii_lowercase
from typing import Any, Final

from admin.connections import list_connections
from bench.backup import WatchedNode, report, running
from bench.watched_turns import FILE, TOLD_S
from broker.environment.error_counts import ErrorCounts, error_counting
from broker.environment.time_slicing import slices
from broker.lag.monitor import UNUSED_GROUP_INTERVALS
from client.addresses import parse_addresses
from client.client import Client
from protocol.apis import response_class
from protocol.messages.api_versions import ApiVersionsRequest
from protocol.messages.consumer_group_heartbeat import ConsumerGroupHeartbeatRequest
from protocol.messages.create_topics import CreateTopicsRequest
from protocol.messages.delete_records import DeleteRecordsRequest
from protocol.messages.delete_topics import DeleteTopicsRequest
from protocol.messages.find_coordinator import FindCoordinatorRequest
from protocol.messages.list_groups import ListGroupsRequest
from protocol.messages.list_offsets import ListOffsetsRequest
from protocol.messages.offset_commit import OffsetCommitRequest
from protocol.messages.produce import ProduceRequest
from protocol.records.builder import build_batch
from protocol.records.compression import CompressionType
from protocol.records.record import Record
from protocol.schema import Message
from tests.support.waiting import DEADLINE_MS, NEVER_MS, poll
from tests.support.wire import api_key, ask, frame, receive

LIMIT_MS: Final = 100
CONNECTIONS_LIMIT_MS: Final = 50
CONNECTIONS: Final = 9000
CONNECTIONS_ROW: Final = "`cluster connections`"
DELETION_ROW: Final = "DeleteTopics"
TOPICS: Final = 5000
PARTITIONS: Final = 2
COMPRESSED_PARTITIONS: Final = 100
DECOMPRESSED_BYTES: Final = 3_900_000
"""Just below the size from which a single batch is validated on a thread."""
TOPICS_PER_GROUP: Final = 5
SETTLE_S: Final = 2.0
PROPERTIES: Final = {
    "offsets.topic.num.partitions": "50",
    "group.consumer.max.session.timeout.ms": str(NEVER_MS),
    "group.consumer.session.timeout.ms": str(NEVER_MS),
}


class Requests:
    """Sends the benchmark's requests, and fails if a response has an error."""

    def __init__(self, bootstrap: str) -> None:
        self._bootstrap = bootstrap

    def send(self, request: Message, version: int) -> Any:
        response = ask(self._bootstrap, request, version, response_class(api_key(request)))
        assert not (errors := _find_errors(response)), f"{type(request).__name__} failed with the codes {errors}"
        return response

    def send_until_ready(self, request: Message, version: int) -> None:
        send = partial(ask, self._bootstrap, request, version, response_class(api_key(request)))
        poll(lambda: _find_errors(send()), lambda errors: not errors, type(request).__name__, pause_s=0.5)

    def create_topics(self, names: Sequence[str], partitions: int) -> None:
        topic = partial(CreateTopicsRequest.CreatableTopic, num_partitions=partitions, replication_factor=1)
        ends = [ListOffsetsRequest.ListOffsetsPartition(partition_index=n, timestamp=-1) for n in range(partitions)]
        for some in slices(names, 1000):
            self.send(CreateTopicsRequest(topics=[topic(name=name) for name in some], timeout_ms=DEADLINE_MS), 7)
            topics = [ListOffsetsRequest.ListOffsetsTopic(name=name, partitions=ends) for name in some]
            self.send_until_ready(ListOffsetsRequest(replica_id=-1, topics=topics), 7)

    def create_groups(self, subscriptions: Sequence[list[str]]) -> None:
        self.send_until_ready(FindCoordinatorRequest(key="any"), 3)
        self.send_until_ready(ListGroupsRequest(), 4)
        offsets = [OffsetCommitRequest.OffsetCommitRequestPartition(partition_index=n) for n in range(PARTITIONS)]
        for number, names in enumerate(subscriptions):
            topics = [OffsetCommitRequest.OffsetCommitRequestTopic(name=name, partitions=offsets) for name in names]
            self.send(OffsetCommitRequest(group_id=f"app-{number}", topics=topics), 8)
            if number % 5 == 0:
                self._join(f"app-{number}", subscribed_topic_names=names)

    def _join(self, group: str, **subscription: Any) -> Any:
        join = partial(ConsumerGroupHeartbeatRequest, rebalance_timeout_ms=NEVER_MS, topic_partitions=[])
        return self.send(join(group_id=group, member_id="member", **subscription), 1)

    def subscribe(self, pattern: str, matches: int) -> None:
        epoch = self._join("sink", subscribed_topic_regex=pattern).member_epoch

        def count_assigned() -> int:
            nonlocal epoch
            request = ConsumerGroupHeartbeatRequest(group_id="sink", member_id="member", member_epoch=epoch)
            response = self.send(request, 1)
            epoch = response.member_epoch
            return len(response.assignment.topic_partitions) if response.assignment else 0

        poll(count_assigned, lambda count: count == matches, "the pattern's topics are assigned", pause_s=0.1)

    def produce(self, names: Sequence[str], partitions: int, value: bytes, compression: int = 0) -> None:
        batch = build_batch([Record(0, time.time_ns() // 1_000_000, None, value)], compression=compression)
        data = [ProduceRequest.PartitionProduceData(index=n, records=batch) for n in range(partitions)]
        topics = [ProduceRequest.TopicProduceData(name=name, partition_data=data) for name in names]
        self.send(ProduceRequest(acks=-1, timeout_ms=DEADLINE_MS, topic_data=topics), 7)

    def delete_records(self, names: Sequence[str]) -> None:
        ends = [DeleteRecordsRequest.DeleteRecordsPartition(partition_index=n, offset=-1) for n in range(PARTITIONS)]
        topics = [DeleteRecordsRequest.DeleteRecordsTopic(name=name, partitions=ends) for name in names]
        self.send(DeleteRecordsRequest(topics=topics, timeout_ms=DEADLINE_MS), 2)

    @contextmanager
    def keep_connections(self, count: int) -> Iterator[None]:
        """Opens connections that each have another client id."""
        _, files_max = resource.getrlimit(resource.RLIMIT_NOFILE)
        with suppress(ValueError):  # macOS reports no limit, and refuses to set that.
            resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))
        request = ApiVersionsRequest(client_software_name="bench", client_software_version="1")
        with ExitStack() as stack:
            for number in range(count):
                connection = stack.enter_context(socket.create_connection(parse_addresses(self._bootstrap)[0]))
                connection.sendall(frame(request, 3, client_id=f"application-{number}"))
                receive(connection)
            yield

    def list_connections(self, count: int) -> None:
        with Client(parse_addresses(self._bootstrap)) as client:
            assert sum(each.library == "bench" for each in list_connections(client).connections) == count


def _find_errors(response: Message) -> list[int]:
    counts: ErrorCounts = defaultdict(int)
    error_counting(type(response))(response, counts)
    return [code for code, count in counts.items() if code and count]


def prepare_rows(requests: Requests, scale: float) -> Iterator[tuple[str, Callable[[], object]]]:
    """Creates the topics and groups, and yields each row's name and request."""
    chance = random.Random(1)
    tables = ["".join(chance.choices(ascii_lowercase, k=13)) for _ in range(round(TOPICS * scale))]
    names = [f"db{number % 20}.{table}" for number, table in enumerate(tables)]
    listed, compressed = tables[::5], round(COMPRESSED_PARTITIONS * scale)
    count = round(CONNECTIONS * scale)
    with requests.keep_connections(count):
        yield f"{CONNECTIONS_ROW} with {count:,} connections", partial(requests.list_connections, count)
    requests.create_topics(names, PARTITIONS)
    requests.create_topics(["logs"], compressed)
    requests.produce(["logs"], 1, b"value")  # A node's first Produce request only loads the fast path.
    requests.create_groups([chance.sample(names, TOPICS_PER_GROUP) for _ in names])
    yield (
        f"a subscription .*(name|name|...) of {len(listed):,} names",
        partial(requests.subscribe, f".*({'|'.join(listed)})", len(listed)),
    )
    yield (
        f"Produce of gzip batches of 3.9 MB to {compressed:,} partitions",
        partial(requests.produce, ["logs"], compressed, bytes(DECOMPRESSED_BYTES), CompressionType.GZIP),
    )
    for which in ("first", "second"):
        yield (
            f"the {which} Produce to {len(names) * PARTITIONS:,} partitions",
            partial(requests.produce, names, PARTITIONS, b"value"),
        )
    yield f"DeleteRecords for {len(names):,} topics", partial(requests.delete_records, names)
    yield (
        f"{DELETION_ROW} for {len(names):,} topics, beside as many groups",
        partial(requests.send, DeleteTopicsRequest(topic_names=names, timeout_ms=DEADLINE_MS), 5),
    )


def wait_for_deletion(data: Path, lag_interval_s: float) -> None:
    """Waits until the deleted topics' folders are gone, and the lag monitor has had time to sample every group."""
    poll(lambda: any(data.glob("db*")), lambda is_left: not is_left, "the folders are removed", pause_s=0.2)
    time.sleep((UNUSED_GROUP_INTERVALS + 1) * lag_interval_s)


def measure(directory: Path, scale: float, is_durable: bool, settle_s: float = SETTLE_S) -> dict[str, float]:
    """Prints each row, and returns its longest iteration in milliseconds."""
    turns, longest_ms = directory / "turns", {}
    delay_ms = max(round(settle_s * 1000), 100)
    properties = PROPERTIES | {
        "barnabas.lag.sample.interval.ms": str(delay_ms),
        "log.segment.delete.delay.ms": str(delay_ms),
    }
    if is_durable:
        properties["log.flush.interval.messages"] = "1"
    with running(WatchedNode(directory / "node", properties), {FILE: str(turns)}) as node:
        for name, send in prepare_rows(Requests(node.bootstrap), scale):
            time.sleep(settle_s)
            turns.write_text("")
            begun_s = time.monotonic()
            send()
            took_s = time.monotonic() - begun_s
            if name.startswith(DELETION_ROW):
                wait_for_deletion(node.data, delay_ms / 1000)
            time.sleep(settle_s)
            noted = [line.split(" ", 2) for line in turns.read_text().splitlines()]
            longest_ms[name], functions = max(((float(ms), at) for _, ms, at in noted), default=(TOLD_S * 1000, ""))
            report(f"{longest_ms[name]:6.0f} ms  {name}, done in {took_s:.1f} s\n           {functions}")
    return longest_ms


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m bench.long_requests", description=__doc__)
    parser.add_argument("--scale", type=float, default=1.0, help="a factor for the numbers of things")
    parser.add_argument("--durable", action="store_true", help="the node syncs every write")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as directory:
        longest_ms = measure(Path(directory), options.scale, options.durable)
    limits_ms = {row: CONNECTIONS_LIMIT_MS if CONNECTIONS_ROW in row else LIMIT_MS for row in longest_ms}
    return int(any(longest_ms[row] > limit for row, limit in limits_ms.items()))


if __name__ == "__main__":
    sys.exit(main())
