"""`doctor` finds the failed tasks of Kafka Connect, and `explain group` a partition that gets most of the records."""

import json
import re
import shlex
import struct
import time
from contextlib import contextmanager

import pytest

from admin.diagnosis import connect_tasks
from admin.diagnosis.collector import SnapshotCollector
from admin.diagnosis.explain.hot_partitions import find_hot
from admin.diagnosis.findings import findings
from admin.watch.checks import evaluate_snapshot
from barnabas.testing import Broker
from client.addresses import parse_addresses
from client.client import Client
from client.groups import commit
from client.membership import JoinOptions, Membership
from client.producer import NewRecord, Producer
from client.settings import Settings, settings_of
from commands.connecting.connection import read_properties
from commands.main import main
from protocol.ids import TopicPartition
from tests.support.cluster_snapshots import to_json
from tests.support.kafka_commands import Commands

STATUS, WORKER = "connect.status", "10.0.0.7:8083"
COMPACTED = {"cleanup.policy": "compact"}
TRACE = "java.sql.SQLException: jdbc:postgresql://db?password=hunter2\n\tat org.example.Task.poll(Task.java:1)"


@pytest.fixture(scope="module")
def shared_broker():
    with Broker() as broker:
        yield broker


@pytest.fixture
def broker(shared_broker):
    shared_broker.reset()
    return shared_broker


@contextmanager
def joined_worker(bootstrap, settings=Settings()):  # noqa: B008
    url = f"http://{WORKER}/".encode()
    metadata = struct.pack(">hh", 2, len(url)) + url + struct.pack(">q", 0)
    with Client(parse_addresses(bootstrap), settings) as client:
        member = Membership(
            JoinOptions("workers", None, "connect", "sessioned", metadata, 600_000, 600_000), client, client
        )
        client.retry(member.join)
        member.sync({member.member_id: b""})
        yield member


def write_state(broker, task, state, *, trace=TRACE, worker=WORKER, topic=STATUS):
    value = state and json.dumps({"state": state, "trace": trace, "worker_id": worker, "generation": 1})
    broker.produce(topic, value, key=f"status-task-{task}")


def take_snapshot(bootstrap, settings=Settings()):  # noqa: B008
    return SnapshotCollector(parse_addresses(bootstrap), settings).run()


def load_login(client):
    return settings_of(read_properties(str(client.folder / "java.properties")))


def about_connect(found):
    return [each.text for each in found if each.kind.startswith("connect-")]


def test_only_the_latest_failures_of_running_workers_are_reported_without_their_messages(broker):
    broker.create_topic(STATUS, 3, config=COMPACTED)
    broker.create_topic("status-archive")
    broker.create_topic("order-status", config=COMPACTED)
    broker.produce("order-status", "paid", key="17")
    write_state(broker, "archived-0", "FAILED", topic="status-archive")
    for task in ("db-eu-12", "recovered-0", "deleted-0"):
        write_state(broker, task, "FAILED")
    write_state(broker, "recovered-0", "RUNNING")
    write_state(broker, "deleted-0", None)
    write_state(broker, "retired-0", "FAILED", worker="10.0.0.8:8083")
    write_state(broker, "odd-0", "FAILED", trace="login hunter2 was rejected\nCaused by: a.Hunter2: no")
    broker.produce(STATUS, b"\xff not JSON", key="status-task-db-eu-12")
    assert about_connect(findings(take_snapshot(broker.bootstrap_servers))) == []
    with joined_worker(broker.bootstrap_servers):
        snapshot = take_snapshot(broker.bootstrap_servers)
        assert about_connect(evaluate_snapshot(snapshot, ()).problems) == [
            "task 12 of the connector db-eu has failed with java.sql.SQLException",
            "task 0 of the connector odd has failed",
        ]
        assert b"hunter2" not in to_json(snapshot).lower()
        assert "/connectors/db-eu/tasks/12/restart" in Commands(broker.bootstrap_servers).run("doctor --table").out
        broker.expire("workers", wait=False)
        assert about_connect(findings(take_snapshot(broker.bootstrap_servers))) == []


def test_a_status_topic_that_is_missing_or_too_large_is_a_note(broker, monkeypatch):
    with joined_worker(broker.bootstrap_servers):
        [missing] = about_connect(findings(take_snapshot(broker.bootstrap_servers)))
        assert "no compacted topic" in missing
        broker.create_topic(STATUS, config=COMPACTED)
        write_state(broker, "db-0", "FAILED")
        monkeypatch.setattr(connect_tasks, "BYTES_MAX", 10)
        [large] = about_connect(findings(take_snapshot(broker.bootstrap_servers)))
        assert f"could not be checked: the topic {STATUS} has more than" in large


@pytest.mark.extended
def test_a_login_without_read_gets_a_note_and_no_request_is_denied():
    with Broker(secure=True) as broker:
        broker.create_topic(STATUS, config=COMPACTED)
        write_state(broker, "db-0", "FAILED")
        worker = load_login(broker.client("workers", all_topics=True))
        monitor = load_login(broker.client("monitor", monitor=True))
        with joined_worker(broker.bootstrap_servers, worker):
            snapshot = take_snapshot(broker.bootstrap_servers, monitor)
        assert about_connect(findings(snapshot)) == [
            f"the tasks of Kafka Connect could not be checked: this login may not read {STATUS}"
        ]
        check = evaluate_snapshot(snapshot, ())
        assert not [each for each in (*check.gaps, *(each.text for each in check.problems)) if "Connect" in each]
        assert not [each for each in broker._describe_refusals() if STATUS in each]


@pytest.mark.parametrize(
    ("counts", "hot"),
    [((70, 30), None), ((15, 85), 1), ((50, 25, 25), None), ((10, 10, 80), 2), ((45, 45, 5, 5), None)],
)
def test_a_hot_partition_has_most_records_and_much_more_than_an_even_share(counts, hot):
    by_partition = {TopicPartition("clicks", number): count for number, count in enumerate(counts)}
    found = find_hot(by_partition, by_partition, is_recent=True)
    assert (found and found.partition) == hot


def test_explain_group_names_a_hot_partition_with_a_query_that_finds_the_key(broker, capsys):
    broker.create_topic("shop.clicks", 3)
    commands = Commands(broker.bootstrap_servers)
    with Client(parse_addresses(broker.bootstrap_servers)) as client:
        commit(client, "counts", {TopicPartition("shop.clicks", 0): 0})
        even = [NewRecord(b"user%d" % each, b"{}", each % 3) for each in range(120)]
        yesterday = Producer(clock=lambda: time.time() - 86_400)
        yesterday.write(client, "shop.clicks", even + [NewRecord(b"bot", b"{}", 1)] * 280)
        said = " ".join(commands.text("explain group counts --table").split())
        assert "shop.clicks-1 has 80% of the records of shop.clicks." in said
        assert main(shlex.split(re.search(r"`barnabas (sql .*?)`", said)[1])) == 0
        assert json.loads(capsys.readouterr().out.splitlines()[0]) == {"_key": "bot", "records": 280}
        Producer().write(client, "shop.clicks", even)
        assert "of the records" not in commands.text("explain group counts --table")
