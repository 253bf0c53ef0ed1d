"""A check does little work for idle partitions, and finds the same as one that asks for everything."""

import random
from collections import Counter
from dataclasses import dataclass
from types import SimpleNamespace

import pytest

from admin.balance.layout import broker_loads
from admin.diagnosis import end_offsets
from admin.diagnosis.collector import SnapshotCollector
from admin.diagnosis.end_offsets import EndOffsetReader
from admin.diagnosis.findings import balance
from admin.diagnosis.log_dirs import collect_log_dirs
from admin.diagnosis.snapshot import Partition, Snapshot, Topic
from admin.watch.checks import evaluate_snapshot
from client.addresses import Address
from client.settings import Settings
from protocol.constants import READ_COMMITTED
from protocol.errors import ErrorCode
from protocol.ids import ZERO_UUID
from protocol.messages.describe_log_dirs import DescribeLogDirsResponse
from protocol.messages.describe_producers import DescribeProducersRequest
from protocol.messages.list_offsets import ListOffsetsRequest, ListOffsetsResponse
from protocol.messages.metadata import MetadataRequest
from tests.support.client_timeouts import without_socket_timeouts
from tests.support.work import calls_of
from tests.unit.admin.diagnosis.healthy import healthy, topic
from tests.unit.admin.diagnosis.scripted_cluster import APIS, ScriptedCluster

METADATA = 3


@dataclass
class Log:
    leader: int = 1
    epoch: int = 0
    end: int = 1
    open_at: int | None = None
    error: int = 0


class Leaders:
    """Stands for a client, and answers ListOffsets from `logs`."""

    request_timeout_ms = 1000
    map = staticmethod(map)

    def __init__(self, partitions, *, has_ids=True, has_epochs=True):
        self.logs = {name: [Log() for _ in range(count)] for name, count in partitions.items()}
        self.ids = {name: name.encode().ljust(16) for name in partitions}
        self.has_ids, self.has_epochs = has_ids, has_epochs
        self.lookups = Counter()
        """By isolation level."""

    def ask(self, request, *_, **__):
        response = ListOffsetsResponse()
        for wanted in request.topics:
            found = [self._look_up(wanted.name, each.partition_index, request) for each in wanted.partitions]
            response.topics.append(ListOffsetsResponse.ListOffsetsTopicResponse(name=wanted.name, partitions=found))
        return response

    def _look_up(self, name, number, request):
        self.lookups[request.isolation_level] += 1
        log = self.logs[name][number]
        result = ListOffsetsResponse.ListOffsetsPartitionResponse(partition_index=number, error_code=log.error)
        if not log.error:
            is_held_back = request.isolation_level == READ_COMMITTED and log.open_at is not None
            result.offset = log.open_at if is_held_back else log.end
            result.leader_epoch = log.epoch if self.has_epochs else -1
        return result

    def check(self, stable, leaders=(1, 2)):
        """Returns the unusable and the blocked partitions."""
        topics = [
            Topic(name, [Partition(number, each.leader, [1, 2], [1, 2]) for number, each in enumerate(logs)])
            for name, logs in self.logs.items()
        ]
        reader = EndOffsetReader(Snapshot(0, topics=topics), stable)
        reader.topic_ids = self.ids if self.has_ids else dict.fromkeys(self.ids, ZERO_UUID)
        unusable = {each for leader in leaders for each in reader.find_unusable_logs(self, leader)}
        return unusable, {each for leader in leaders for each in reader.find_blocked_partitions(self, leader)}

    def select(self, is_selected):
        return {(name, at) for name, logs in self.logs.items() for at, log in enumerate(logs) if is_selected(log)}


def change_at_random(cluster, rng, stable):
    """Several events replace records and keep the high watermark, which is the hardest case to notice."""
    name = rng.choice(list(cluster.logs))
    log = rng.choice(cluster.logs[name])
    match rng.choice(["write", "begin", "end", "end", "end", "elect", "truncate", "again", "grow", "fail", "restore"]):
        case "write":
            log.end += 1
        case "begin" if log.open_at is None:
            log.open_at, log.end = log.end, log.end + 1
        case "end":
            for each in cluster.logs[name]:
                each.end += each.open_at is not None
                each.open_at, each.error = None, 0
        case "elect":
            log.leader, log.epoch = rng.choice([1, 2]), log.epoch + 1
        case "truncate":
            log.epoch, log.open_at = log.epoch + 1, log.end - 1
        case "again":
            cluster.ids[name], log.open_at = rng.randbytes(16), log.end - 1
        case "grow" if len(cluster.logs[name]) < 5:
            cluster.logs[name].append(Log(open_at=0))
        case "fail":
            log.error = rng.choice([ErrorCode.KAFKA_STORAGE_ERROR, ErrorCode.OFFSET_NOT_AVAILABLE])
        case "restore":
            cluster.check(stable, leaders=())
            log.open_at = log.end - 1


@pytest.mark.parametrize(("has_ids", "has_epochs"), [(True, True), (False, True), (True, False)])
@pytest.mark.parametrize("seed", range(3))
def test_repeated_checks_find_what_a_first_check_finds(seed, has_ids, has_epochs, monkeypatch):
    monkeypatch.setattr(end_offsets, "PARTITIONS_PER_REQUEST", 3)
    cluster = Leaders({"a": 1, "b": 2, "c": 4}, has_ids=has_ids, has_epochs=has_epochs)
    rng, stable, remembered = random.Random(seed), {}, 0
    for _ in range(300):
        for _ in range(rng.randrange(3)):
            change_at_random(cluster, rng, stable)
        unusable = cluster.select(lambda log: log.error == ErrorCode.KAFKA_STORAGE_ERROR)
        blocked = cluster.select(lambda log: log.open_at is not None and not log.error)
        assert cluster.check(stable) == cluster.check({}) == (unusable, blocked)
        remembered += len(stable)
    assert bool(remembered) == (has_ids and has_epochs)


def test_an_idle_partition_is_looked_up_once_in_each_repeated_check():
    cluster, stable = Leaders({"busy": 10, "idle": 2000}), {}
    cluster.check(stable)
    assert cluster.lookups == {0: 2010, READ_COMMITTED: 2010}
    for _ in range(2):
        cluster.lookups.clear()
        cluster.logs["busy"][0].end += 1
        cluster.check(stable)
        assert cluster.lookups == {0: 2010, READ_COMMITTED: 10}


def test_the_collector_notices_a_transaction_in_a_topic_that_was_idle(monkeypatch):
    monkeypatch.setitem(APIS, METADATA, 12)
    leaders, cluster, stable = Leaders({"orders": 3}), ScriptedCluster(), {}
    lookups, described = [], []

    def answer(broker, request):
        match request:
            case MetadataRequest():
                response = cluster._describe_metadata()
                response.topics[0].topic_id = leaders.ids["orders"]
                return response
            case ListOffsetsRequest():
                lookups.append(request.isolation_level)
                return leaders.ask(request)
            case DescribeProducersRequest():
                described.extend((each.name, each.partition_indexes) for each in request.topics)
        return None

    def check():
        lookups.clear()
        SnapshotCollector([Address("127.0.0.1", cluster.brokers[1].port)], Settings()).run(stable_topics=stable)
        return sorted(lookups), described

    cluster.intercept = answer
    with cluster.running(), without_socket_timeouts():
        assert check() == ([0, 0, 0, 1, 1, 1], [])
        assert check() == ([0, 0, 0], [])
        leaders.logs["orders"][1] = Log(end=2, open_at=1)
        assert check() == ([0, 0, 0, 1], [("orders", [1])])
        assert check() == ([0, 0, 0, 1], [("orders", [1])] * 2)


def test_a_partition_has_the_size_of_its_largest_replica_and_unlisted_topics_are_examined(monkeypatch):
    def directory(*replicas):
        topics = [
            DescribeLogDirsResponse.DescribeLogDirsTopic(
                name=name,
                partitions=[
                    DescribeLogDirsResponse.DescribeLogDirsPartition(
                        partition_index=number, partition_size=size, is_future_key=is_future
                    )
                ],
            )
            for name, number, size, is_future in replicas
        ]
        return DescribeLogDirsResponse.DescribeLogDirsResult(log_dir="/more", topics=topics)

    found = {
        1: [directory(("orders", 0, 5, False), ("orders", 7, 1, False)), directory(("orders", 0, 99, True))],
        2: [directory(("orders", 0, 8, False), ("secret", 0, 1, False), ("moving", 0, 1, True))],
        3: [directory(("orders", 0, 6, False))],
    }
    monkeypatch.setattr("admin.diagnosis.log_dirs.find_hidden_topics", lambda _, names: names)
    snapshot = healthy()
    collect_log_dirs(SimpleNamespace(ask_each=lambda *_: found, ask_any=lambda ask: ask(None)), snapshot, "part")
    assert [each.size_bytes for each in snapshot.topics[-1].partitions] == [8, 0]
    assert list(snapshot.unknown) == ["1 topic"]
    assert [len(each.log_dirs) for each in snapshot.brokers] == [3, 2, 2]


@pytest.mark.parametrize("do_leaders_return", ["true", "false"])
def test_the_loads_of_a_snapshot_are_those_of_the_planner(do_leaders_return):
    rng, snapshot = random.Random(0), healthy()
    snapshot.brokers[0].configs["auto.leader.rebalance.enable"] = do_leaders_return
    for number in range(2, 50):
        replicas = rng.sample([1, 2, 4], rng.randint(1, 3))
        leader = rng.choice([None, *replicas])
        snapshot.topics[0].partitions.append(Partition(number, leader, replicas, replicas, size_bytes=number))
    assert balance._count_loads(snapshot) == broker_loads(balance._layout(snapshot))


def test_evaluating_a_healthy_partition_takes_few_calls():
    def count_calls(topics):
        snapshot = healthy()
        snapshot.topics += [topic(f"idle-{each}", partitions=3) for each in range(topics)]
        assert not evaluate_snapshot(snapshot, ()).problems
        return calls_of(lambda: evaluate_snapshot(snapshot, ()))

    assert (count_calls(200) - count_calls(100)) / 300 < 10
