"""Reading without a group: the choice of broker, retries, and requests that are never sent."""

from __future__ import annotations

import signal
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from types import SimpleNamespace

import pytest

from client.addresses import Address
from client.client import Client
from client.connection import Connection
from client.errors import ThrottledError, UnreachableError
from client.range_reader import Missing, RangeReader
from client.reader import FetchConfig, Reader
from commands.client.main import main
from commands.kafka.main import main as kafka_main
from gateway.http.clients import AGE_S, ClientPool
from protocol.constants import EARLIEST, LATEST
from protocol.errors import ErrorCode
from protocol.ids import TopicPartition
from protocol.messages.fetch import FetchRequest, FetchResponse
from protocol.messages.list_offsets import ListOffsetsRequest, ListOffsetsResponse
from protocol.messages.metadata import MetadataRequest, MetadataResponse
from protocol.messages.offset_for_leader_epoch import OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse
from protocol.records.builder import build_batch
from protocol.records.fetched import Fetched, batches_of
from protocol.records.record import Record
from protocol.schema import Message
from tests.support.waiting import DEADLINE_S, NEVER_MS, Deadline
from tests.unit.client.scripted_broker import ScriptedBroker

FETCH, LIST_OFFSETS, METADATA, FIND_COORDINATOR = 1, 2, 3, 10
OFFSET_FOR_LEADER_EPOCH = 23
APIS = {FETCH: 12, LIST_OFFSETS: 5, METADATA: 9, FIND_COORDINATOR: 3, OFFSET_FOR_LEADER_EPOCH: 4}
A, B = TopicPartition("t", 0), TopicPartition("t", 1)


class Cluster:
    """Two brokers. Each record is a batch; a log begins at its start."""

    def __init__(self) -> None:
        self.leaders = {A: 1, B: 2}
        self.starts = {A: 0, B: 0}
        self.values: dict[TopicPartition, list[bytes]] = {A: [b"a", b"b"], B: [b"c"]}
        self.epoch = 0
        self.end_of_first_epoch = 0
        self.throttle_ms = 0
        self.withheld: list[ErrorCode] = []
        """The error codes of the next responses, which have no records."""
        self.preferred = -1
        """The follower that the leaders send a reader to."""
        self.brokers = {number: ScriptedBroker(APIS, self._answers_of(number)) for number in (1, 2)}

    @property
    def address(self) -> Address:
        return Address("127.0.0.1", self.brokers[1].port)

    @property
    def seen(self) -> set[str]:
        return {type(each).__name__ for broker in self.brokers.values() for each in broker.seen}

    def _answers_of(self, broker: int) -> Callable[[Message], Message]:
        def answer(request: Message) -> Message:
            match request:
                case MetadataRequest():
                    return self._metadata(request)
                case ListOffsetsRequest():
                    return self._offsets(request)
                case FetchRequest():
                    return self._fetched(request, broker)
                case OffsetForLeaderEpochRequest():
                    make = OffsetForLeaderEpochResponse
                    end = make.EpochEndOffset(leader_epoch=0, end_offset=self.end_of_first_epoch)
                    return make(topics=[make.OffsetForLeaderTopicResult(topic="t", partitions=[end])])
            raise AssertionError(request)

        return answer

    def _metadata(self, request: MetadataRequest) -> MetadataResponse:
        make = MetadataResponse.MetadataResponseBroker
        names = [each.name for each in request.topics] if request.topics is not None else ["t"]
        partitions = [
            MetadataResponse.MetadataResponsePartition(
                partition_index=each.partition, leader_id=leader, leader_epoch=self.epoch
            )
            for each, leader in self.leaders.items()
        ]
        return MetadataResponse(
            brokers=[make(node_id=id, host="127.0.0.1", port=each.port) for id, each in self.brokers.items()],
            controller_id=1,
            throttle_time_ms=self.throttle_ms,
            topics=[
                MetadataResponse.MetadataResponseTopic(name=name, partitions=partitions)
                if name == "t"
                else MetadataResponse.MetadataResponseTopic(name=name, error_code=ErrorCode.TOPIC_AUTHORIZATION_FAILED)
                for name in names
            ],
        )

    def _offsets(self, request: ListOffsetsRequest) -> ListOffsetsResponse:
        make = ListOffsetsResponse.ListOffsetsPartitionResponse
        (topic,) = request.topics
        places = {
            each.partition_index: self.starts[TopicPartition("t", each.partition_index)]
            + (len(self.values[TopicPartition("t", each.partition_index)]) if each.timestamp == LATEST else 0)
            for each in topic.partitions
        }
        partitions = [make(partition_index=number, offset=offset) for number, offset in places.items()]
        return ListOffsetsResponse(
            topics=[ListOffsetsResponse.ListOffsetsTopicResponse(name="t", partitions=partitions)]
        )

    def _fetched(self, request: FetchRequest, broker: int) -> FetchResponse:
        time.sleep(0.01)  # The time that a broker waits for records.
        asked = [each for topic in request.topics for each in topic.partitions]
        partitions = [self._partition(each, broker, request.rack_id) for each in asked]
        return FetchResponse(responses=[FetchResponse.FetchableTopicResponse(topic="t", partitions=partitions)])

    def _partition(self, asked: FetchRequest.FetchPartition, broker: int, rack: str) -> FetchResponse.PartitionData:
        where = TopicPartition("t", asked.partition)
        answer = FetchResponse.PartitionData(partition_index=asked.partition)
        start, values = self.starts[where], self.values[where]
        answer.high_watermark = start + len(values)
        if self.withheld:
            answer.error_code = self.withheld.pop(0)
        elif asked.current_leader_epoch < self.epoch:
            answer.error_code = ErrorCode.FENCED_LEADER_EPOCH
        elif broker not in (self.leaders[where], self.preferred):
            answer.error_code = ErrorCode.NOT_LEADER_OR_FOLLOWER
        elif rack and broker != self.preferred:
            answer.preferred_read_replica = self.preferred
        elif not start <= asked.fetch_offset <= answer.high_watermark:
            answer.error_code = ErrorCode.OFFSET_OUT_OF_RANGE
        else:
            answer.records = b"".join(
                build_batch([Record(offset, 0, None, values[offset - start])], partition_leader_epoch=self.epoch)
                for offset in range(asked.fetch_offset, answer.high_watermark)
            )
        return answer


@pytest.fixture
def cluster() -> Iterator[Cluster]:
    cluster = Cluster()
    with ExitStack() as stack:
        for broker in cluster.brokers.values():
            stack.enter_context(broker.running())
        yield cluster


def read(reader: Reader, is_enough: Callable[[list[Fetched]], bool]) -> list[Fetched]:
    found: list[Fetched] = []
    deadline = Deadline()
    while not is_enough(found):
        deadline.check(found)
        found += reader.read(0.05)
    return found


def values(found: list[Fetched]) -> list[bytes]:
    return sorted(record.value or b"" for each in found for batch in batches_of(each) for record in batch.records())


def test_each_partition_comes_from_its_leader_also_when_that_changes(cluster: Cluster) -> None:
    with Client([cluster.address]) as client:
        reader = Reader(client)
        reader.add({A: EARLIEST, B: EARLIEST})
        read(reader, lambda found: {each.partition for each in found if each.is_at_end} == {A, B})
        cluster.leaders = {A: 2, B: 1}
        cluster.values[A].append(b"later")
        cluster.values[B].append(b"too")
        assert values(read(reader, lambda found: len(values(found)) == 2)) == [b"later", b"too"]
        reader.close()


def test_records_that_replace_a_truncated_end_are_not_skipped(cluster):
    with Client([cluster.address]) as client:
        reader = Reader(client)
        reader.add({A: 0})
        read(reader, lambda found: any(each.is_at_end for each in found))
        cluster.end_of_first_epoch, cluster.epoch = 1, 1
        cluster.values[A] = [b"a", b"new", b"newer"]
        found = read(reader, lambda found: b"newer" in values(found))
        reader.close()
    assert values(found) == [b"new", b"newer"]
    assert [each.start for each in found if each.is_truncated] == [1]


def test_a_seek_does_not_wait_for_a_long_fetch(cluster):
    gate, answer = threading.Event(), cluster.brokers[1].answer

    def hold_long_fetches(request):
        if isinstance(request, FetchRequest) and request.max_wait_ms > 10:
            gate.wait()
        return answer(request)

    cluster.brokers[1].answer = hold_long_fetches
    with Client([cluster.address]) as client:
        reader = Reader(client, FetchConfig(10, idle_wait_ms=NEVER_MS), on_error=pytest.fail)
        reader.add({A: 2})
        read(reader, bool)
        reader.add({A: 1})
        assert values(read(reader, bool)) == [b"b"]
        gate.set()
        reader.close()


def test_a_client_waits_out_a_throttle_time_or_says_that_it_is_too_long(cluster):
    waits = []
    with Client([cluster.address], clock=lambda: 0.0, sleep=waits.append) as client:
        for cluster.throttle_ms in (40_000, 70_000):
            client.retry(client.fresh_view)
        with pytest.raises(ThrottledError, match=r"throttles this client for 70\.0 s"):
            client.retry(client.fresh_view)
    assert (waits, len(cluster.brokers[1].seen)) == ([40], 2)


def test_a_client_and_its_successor_in_a_pool_outlive_the_bootstrap_server(cluster):
    now = 0.0
    pool = ClientPool(lambda: Client([cluster.address]), lambda: now)
    with pool.lend() as first:
        first.view()
        cluster.brokers[1].answer = lambda request: None
        assert first.fresh_view().nodes.keys() == {1, 2}
    now = AGE_S
    with pool.lend() as second:
        assert second is not first and second.view().nodes.keys() == {1, 2}
    pool.close()


def test_permanent_errors_are_reported_once(cluster: Cluster) -> None:
    cluster.starts[A] = 100
    secret = TopicPartition("secret", 0)
    with Client([cluster.address]) as client:
        reader = Reader(client)
        reader.add({A: 5, secret: 0})
        found = read(reader, lambda found: len(found) == 2)
        assert {each.partition: each.error_code for each in found} == {
            secret: ErrorCode.TOPIC_AUTHORIZATION_FAILED,
            A: ErrorCode.OFFSET_OUT_OF_RANGE,
        }
        assert reader.read(0.1) == []
        reader.add({A: EARLIEST})
        assert read(reader, bool)[0].start == 100
        reader.close()


def test_a_reader_in_the_rack_of_a_follower_reads_there(cluster: Cluster) -> None:
    cluster.preferred = 2
    with Client([cluster.address]) as client:
        reader = Reader(client, FetchConfig(rack="near"))
        reader.add({A: 0})
        assert values(read(reader, lambda found: bool(values(found)))) == [b"a", b"b"]
        assert any(isinstance(each, FetchRequest) for each in cluster.brokers[2].seen)
        reader.close()


def test_a_lost_broker_is_reported_and_retried(cluster: Cluster) -> None:
    told: list[str] = []
    with Client([cluster.address]) as client:
        reader = Reader(client, on_error=told.append)
        reader.add({B: 0})
        read(reader, bool)
        answer, cluster.brokers[2].answer = cluster.brokers[2].answer, lambda request: None
        read(reader, lambda found: bool(told))
        cluster.brokers[2].answer = answer
        cluster.values[B].append(b"after")
        assert values(read(reader, lambda found: b"after" in values(found))) == [b"after"]
        reader.close()
    assert told[0].startswith("broker 2: ")


@pytest.fixture
def signals() -> Iterator[None]:
    """The commands install a Ctrl-C handler, so the tests' handler is restored."""
    numbers = (signal.SIGINT, signal.SIGTERM)
    before = [signal.getsignal(each) for each in numbers]
    yield
    for number, handler in zip(numbers, before, strict=True):
        signal.signal(number, handler)


@pytest.mark.usefixtures("signals")
@pytest.mark.parametrize(
    "command",
    [
        "consume t -e -f %v, -b",
        "kafka-console-consumer --topic t --partition 0 --offset earliest --max-messages 2 --bootstrap-server",
    ],
)
def test_reading_without_a_group_requests_no_coordinator(
    cluster: Cluster, command: str, capfdbinary: pytest.CaptureFixture[bytes]
) -> None:
    """A cluster creates `__consumer_offsets` when it is asked for a coordinator."""
    words = [*command.split(), str(cluster.address)]
    assert (main if words[0] == "consume" else kafka_main)(words) == 0
    printed = capfdbinary.readouterr().out
    assert sorted(printed.replace(b",", b"\n").split()) == (
        [b"a", b"b", b"c"] if words[0] == "consume" else [b"a", b"b"]
    )
    assert cluster.seen <= {"MetadataRequest", "ListOffsetsRequest", "FetchRequest"}
    for broker in cluster.brokers.values():
        asked = [each for each in broker.seen if isinstance(each, MetadataRequest)]
        assert words[0] != "consume" or not any(each.topics and each.allow_auto_topic_creation for each in asked)


@pytest.mark.parametrize("code", [ErrorCode.NONE, ErrorCode.KAFKA_STORAGE_ERROR])
def test_a_range_waits_for_withheld_records_and_says_so_once(cluster, code, monkeypatch):
    monkeypatch.setattr("client.reader.WAITING_S", 0)
    cluster.withheld, warnings = [code] * 3, []
    with (
        Client([cluster.address], warn=warnings.append) as client,
        RangeReader(client, FetchConfig(), DEADLINE_S) as reader,
    ):
        assert [each.value for part in reader.read({A: range(1)}) for each in part.records()] == [b"a"]
    (warning,) = warnings
    assert warning.startswith("waiting for") and "tiered storage" in warning


def test_a_range_that_stays_withheld_is_an_error(cluster):
    cluster.withheld = [ErrorCode.NONE] * 10_000
    error = pytest.raises(UnreachableError, match="t-0 cannot be read")
    with Client([cluster.address]) as client, RangeReader(client, FetchConfig(), 0.1) as reader, error:
        list(reader.read({A: range(2)}))


def test_a_slow_response_for_a_dropped_range_is_no_silence(cluster, monkeypatch):
    def receive_slowly(connection, *more):
        response = receive(connection, *more)
        clock.now_s += 100 * isinstance(response, FetchResponse)
        return response

    clock, receive = SimpleNamespace(now_s=0, monotonic=lambda: clock.now_s), Connection.receive
    monkeypatch.setattr("client.range_reader.time", clock)
    monkeypatch.setattr(Connection, "receive", receive_slowly)
    cluster.leaders[B] = 1
    answer = cluster._partition

    def append_after_each_fetch(*asked):
        found = answer(*asked)
        cluster.values[A].append(b"more")
        return found

    cluster._partition = append_after_each_fetch
    with Client([cluster.address]) as client, RangeReader(client, FetchConfig(), 10) as reader:
        assert len(list(reader.read({A: range(1)}))) == 1  # The next fetch for A is in flight now.
        assert [each.value for part in reader.read({B: range(1)}) for each in part.records()] == [b"c"]


def test_a_range_ends_early_only_where_the_log_does(cluster):
    cluster.starts[A] = 5
    with Client([cluster.address]) as client, RangeReader(client, FetchConfig(), DEADLINE_S) as reader:
        parts = [(each.offsets, each.missing) for each in reader.read({A: range(2, 9)})]
    assert parts == [(range(2, 5), Missing.DELETED), (range(5, 7), None), (range(7, 9), Missing.BEYOND_END)]
