"""Lag in time with real consumers, on coordinators that lead the partitions and on others."""

import json
import re
from contextlib import ExitStack, closing
from functools import partial

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition

from client.time_lag import ask_backlog_report, ask_time_lags
from commands.connecting.connection import open_client
from tests.support.cluster import BROKER, COMBINED, Cluster, running_cluster
from tests.support.kafka_commands import Commands
from tests.support.metrics_page import read_page, scrape
from tests.support.node import running_node
from tests.support.ports import free_ports
from tests.support.waiting import DEADLINE_S, poll, wait_until

PROPERTIES = {
    "barnabas.lag.sample.interval.ms": "100",
    "barnabas.lag.stuck.ms": "1000",
    "offsets.topic.replication.factor": "1",
    "log.initial.task.delay.ms": "3600000",  # Retention must not delete the unread records.
    "transaction.state.log.num.partitions": "1",
    "transaction.state.log.replication.factor": "1",
    "transaction.state.log.min.isr": "1",
}
pytestmark = pytest.mark.xdist_group("time-lag")


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with running_cluster(Cluster(tmp_path_factory.mktemp("lag"), (COMBINED, BROKER), PROPERTIES)) as running:
        yield running
        assert not any("Traceback" in node.log_text() for node in running.brokers)


@pytest.fixture
def run(cluster):
    return Commands(cluster.bootstrap).text


@pytest.fixture
def join(cluster):
    """Starts a member that commits an offset in both partitions of the topic that has its group's name."""

    def join_group(name, offset):
        consumer = Consumer({"bootstrap.servers": cluster.bootstrap, "group.id": name, "enable.auto.commit": False})
        stack.enter_context(closing(consumer)).subscribe([name])
        wait_until(lambda: (consumer.poll(0), len(consumer.assignment()) == 2)[1])
        commit(consumer, name, offset)
        return consumer

    with ExitStack() as stack:
        yield join_group


def commit(consumer, topic, offset):
    consumer.commit(offsets=[TopicPartition(topic, number, offset) for number in (0, 1)], asynchronous=False)


def write(producer, topic, count=1, size=1, **options):
    for number in (0, 1) * count:
        producer.produce(topic, bytes(size), partition=number, **options)
    assert producer.flush(DEADLINE_S) == 0


def await_progress(cluster, group, wanted, unmoved_s=0):
    def is_done(lags):
        partitions = [each for lag in lags for each in lag.partitions.values()]
        return [each.progress for each in partitions] == [wanted] * 2 and lags[0].total.moved.seconds >= unmoved_s

    with open_client(cluster.bootstrap) as client:
        [lag] = poll(lambda: ask_time_lags(client, 1, group) + ask_time_lags(client, 2, group), is_done, pause_s=0.1)
    return lag.total


@pytest.mark.extended
def test_markers_aborted_and_deleted_records_are_not_unread_and_an_open_transaction_is_not_stuck(cluster, run, join):
    run("topic create ledger -p 2")
    producer = Producer({"bootstrap.servers": cluster.bootstrap, "transactional.id": "writer"})
    producer.init_transactions(DEADLINE_S)
    for end, count in ((producer.commit_transaction, 1), (producer.abort_transaction, 300), (lambda: None, 1)):
        producer.begin_transaction()
        write(producer, "ledger", count, 1000)
        end()
    join("ledger", 1)
    assert await_progress(cluster, "ledger", "falling behind", unmoved_s=1.5).waited.seconds > 0
    assert "falling behind" in run("group list --table")
    producer.abort_transaction()
    wait_until(lambda: await_progress(cluster, "ledger", "keeping up").waited.seconds == 0)
    producer.begin_transaction()
    write(producer, "ledger", 1, 1000)
    producer.commit_transaction()
    await_progress(cluster, "ledger", "stuck")
    run("topic trim ledger --before 306 -y")
    await_progress(cluster, "ledger", "keeping up")


def test_a_stuck_group_in_every_command(cluster, run, join):
    run("topic create orders -p 2")
    consumer = join("orders", 0)
    await_progress(cluster, "orders", "keeping up")
    write(Producer({"bootstrap.servers": cluster.bootstrap}), "orders", timestamp=1_000_000)
    await_progress(cluster, "orders", "stuck")
    described = json.loads(run("group describe orders"))
    for row in (json.loads(run("group list orders")), described, *described["partitions"]):
        assert (row["progress"], row["waited_is_lower_bound"], row["moved_is_lower_bound"]) == ("stuck", False, True)
        assert 1000 <= row["waited_ms"] < 3_600_000  # The record's timestamp is decades old.
    for line in ("group list", "group describe orders", "explain group orders"):
        assert "stuck" in run(f"{line} --table")
    assert "The oldest unread record is" in run("explain group orders --table")
    doctor = "doctor --ignore internal-topic-replicas --ignore disk-*"
    wait_until(lambda: '"kind": "group-stuck", "severity": "note"' in run(doctor))
    assert "Nothing else is wrong" in run(f"{doctor} --table")
    assert run(f"{doctor} --table").splitlines()[-1].startswith("Applications have ")
    assert "group-near-retention" not in run(doctor)
    run("config set topic orders retention.ms=1000 -y")
    wait_until(lambda: '"kind": "group-near-retention", "severity": "note"' in run(doctor))
    assert "group orders" not in run(f"{doctor} --ignore group:orders")
    commit(consumer, "orders", 1)
    assert not await_progress(cluster, "orders", "keeping up").moved.is_lower_bound
    consumer.close()
    await_progress(cluster, "orders", "no members")


def test_a_stuck_consumer_dies_and_the_printed_command_ends_the_problem(cluster, run, join):
    def find(kind):
        findings = map(json.loads, Commands(cluster.bootstrap).run("doctor").out.splitlines())
        return [each for each in findings if "group mails" in each["text"] and each["kind"].startswith(kind)]

    run("topic create mails -p 2")
    consumer = join("mails", 0)
    write(Producer({"bootstrap.servers": cluster.bootstrap}), "mails")
    wait_until(lambda: any("its limit is 1s" in each["text"] for each in find("group-stuck")))
    consumer.close()
    [finding] = wait_until(lambda: find("group-stopped"))
    assert finding["severity"] == "note"
    run(finding["remedy"].rpartition("  barnabas ")[2])
    wait_until(lambda: not find("group-"))


@pytest.mark.extended
def test_the_console_the_metrics_a_restart_and_acls(tmp_path):
    [port] = free_ports(1)
    settings = PROPERTIES | {
        "console.port": str(port),
        "console.access.key.enable": "false",
        "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "allow.everyone.if.no.acl.found": "true",
    }

    def await_wait(least_ms):
        def is_reached(row):
            return row["waited_ms"] is not None and row["waited_ms"] >= least_ms

        return poll(lambda: commands.rows("group describe shop")[0], is_reached, pause_s=0.1)

    with running_node(tmp_path, settings) as node:
        commands = Commands(node.bootstrap)
        commands.text("topic create orders other -p 2")
        commands.text("config set topic orders internal.segment.bytes=2000 retention.bytes=10000 -y")
        for group, topic in (("shop", "orders"), ("secret", "other"), ("open", "other")):
            commands.text(f"group seek {group} -t {topic} --to 0 -y")
        await_wait(0)
        producer = Producer({"bootstrap.servers": node.bootstrap})
        for _ in range(10):
            write(producer, "orders", size=930)
        assert not await_wait(1000)["waited_is_lower_bound"]
        assert b'retention_used_ratio{consumergroup="shop"} 0.0' in scrape(node.metrics_port)
        commands.text("config set cluster barnabas.lag.stuck.ms=900000")
        commands.text("group seek shop --by 1 -y")
        wait_until(lambda: b'retention_used_ratio{consumergroup="shop"} 0.9' in scrape(node.metrics_port))
        assert re.search(rb'barnabas_group_lag_seconds{consumergroup="shop"} [1-9]', scrape(node.metrics_port))
        node.restart()
        assert await_wait(0)["waited_is_lower_bound"]
        for path in ("/groups", "/group?id=shop"):
            cells = r"no members</span></td>\s*<td[^>]*>at least [^<]+</td>\s*<td[^>]*>at least [^<]+ ago"
            poll(partial(read_page, port, path), partial(re.search, cells), pause_s=0.2)
        commands.text("config set group shop barnabas.lag.stuck.ms=100")
        wait_until(lambda: b'overdue_seconds{consumergroup="shop",kind="group-stopped"}' in scrape(node.metrics_port))
        commands.text("acl allow User:other read topic orders group secret")
        with open_client(node.bootstrap) as client:
            wait_until(lambda: [each.group for each in ask_time_lags(client, 1)] == ["open"])
            assert ask_backlog_report(client, 1).value == []


def test_a_group_without_an_offset_in_a_partition_that_gets_records_does_not_keep_up(cluster, run):
    run("topic create young -p 2")
    producer = Producer({"bootstrap.servers": cluster.bootstrap})
    consumer = Consumer({"bootstrap.servers": cluster.bootstrap, "group.id": "young", "enable.auto.commit": False})

    def read_progress():
        lags = ask_time_lags(client, 1, "young") + ask_time_lags(client, 2, "young")
        return [(each.partitions["young-0"].progress, each.total.progress) for each in lags]

    def write_and_read_progress():
        producer.produce("young", b"", partition=1)
        assert producer.flush(DEADLINE_S) == 0
        return read_progress()

    with closing(consumer), open_client(cluster.bootstrap) as client:
        consumer.subscribe(["young"])
        wait_until(lambda: (consumer.poll(0), len(consumer.assignment()) == 2)[1])
        consumer.commit(offsets=[TopicPartition("young", 0, 0)], asynchronous=False)
        wait_until(lambda: read_progress() == [("keeping up", "keeping up")])
        wait_until(lambda: write_and_read_progress() == [("keeping up", "unknown")])
        _, end = consumer.get_watermark_offsets(TopicPartition("young", 1), DEADLINE_S)
        consumer.commit(offsets=[TopicPartition("young", 1, end)], asynchronous=False)
        wait_until(lambda: read_progress() == [("keeping up", "keeping up")])
