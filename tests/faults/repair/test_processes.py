"""Real nodes: the command, `doctor` and the metrics, ACLs, and Apache Kafka as a source and on the repaired files."""

import json

import pytest
from confluent_kafka import Producer

from config.authorizer import STANDARD
from tests.faults.repair.other_records import with_other_value
from tests.support.cluster import BROKER, COMBINED, Cluster, running_cluster
from tests.support.kafka_commands import Commands
from tests.support.metrics_page import scrape
from tests.support.ports import free_ports
from tests.support.waiting import wait_until

VALUES = [f"{number:03d}" * 100 for number in range(30)]


def segments(node):
    return sorted(node.data.glob("orders-0/*.log"))


def content(node):
    return b"".join(each.read_bytes() for each in segments(node))


def flip(node, number):
    with segments(node)[number].open("r+b") as file:
        file.seek(200)
        file.write(b"x")


def fill(cluster):
    commands = Commands(cluster.bootstrap)
    commands.text(
        "kafka-topics --create --topic orders --replica-assignment 1:2:3 --config internal.segment.bytes=2048"
    )
    producer = Producer({"bootstrap.servers": cluster.bootstrap, "enable.idempotence": True})
    for value in VALUES:
        producer.produce("orders", value)
        assert not producer.flush(120)
    wait_until(lambda: all(VALUES[-1].encode() in content(each) for each in cluster.brokers))
    return commands, content(cluster.nodes[1])


def scrub(commands):
    done = commands.run("cluster scrub --json")
    rows = map(json.loads, done.out.splitlines())
    return done.code, [(row["result"], row["repairs"], row["holes"]) for row in rows]


@pytest.mark.extended
def test_a_scrub_repairs_without_the_permission_to_read_and_reports_the_rest(tmp_path):
    cluster = Cluster(
        tmp_path,
        (COMBINED, BROKER, BROKER),
        {"authorizer.class.name": STANDARD, "allow.everyone.if.no.acl.found": "true"},
    )
    [port], first = free_ports(1), cluster.nodes[1]
    first.extra["metrics.port"] = str(port)
    with running_cluster(cluster):
        commands, whole = fill(cluster)
        commands.text("kafka-acls --add --allow-principal User:ANONYMOUS --operation Describe --topic orders")
        flip(first, 1)
        segments(first)[0].unlink()
        assert scrub(commands) == (0, [("ok", 2, 0), ("ok", 0, 0), ("ok", 0, 0)])
        assert content(first) == whole
        said = commands.run("doctor --table").out
        assert "Broker 1 has repaired 2 segments" in said and "The last scrub finished" in said

        path = segments(cluster.nodes[2])[0]
        original = path.read_bytes()
        path.write_bytes(with_other_value(original, 2))
        assert scrub(commands) == (1, [("differs", 0, 0)] * 3)
        assert "is repairing" not in commands.run("doctor").out
        path.write_bytes(original)
        wait_until(lambda: not scrub(commands)[0])
        rows = commands.rows("cluster scrub --json")
        assert [(row["compared_bytes"], row["not_compared_bytes"]) for row in rows] == [(len(whole), 0)] * 3

        for node in cluster.brokers:
            flip(node, 0)
        assert scrub(commands) == (1, [("damaged", 0, 1)] * 3)
        wait_until(lambda: "fsck --repair --only-replica" in commands.run("doctor").out)
        assert b"barnabas_log_holes 1" in scrape(port) and b"barnabas_log_repairs_total 2" in scrape(port)
        cluster.nodes[3].stop()
        assert scrub(commands)[1][2] == ("unknown", 0, 0)


@pytest.mark.long
def test_apache_kafka_gives_the_batches_and_starts_on_the_repaired_files(tmp_path):
    cluster = Cluster(tmp_path)
    first, second, third = cluster.brokers
    second.is_kafka = True
    with running_cluster(cluster):
        commands, whole = fill(cluster)
        third.stop()
        segments(first)[0].unlink()
        flip(first, -1)
        assert [each[0] for each in scrub(commands)[1]][1:] == ["unknown", "unknown"]
        wait_until(lambda: not commands.run("cluster scrub 1").code)
        assert content(first) == whole
        [row] = commands.rows("cluster scrub 1 --json")
        assert not row["compared_bytes"]
        assert "broker 2: it is Apache Kafka" in row["not_compared_reasons"]
        third.start()
        first.stop()
        first.is_kafka = True
        first.start()
        wait_until(
            lambda: (
                commands.run("cluster elect --yes")
                and "Leader: 1" in commands.text("kafka-topics --describe --topic orders")
            )
        )
        assert (
            commands.text(
                "kafka-console-consumer --topic orders --partition 0 --offset earliest --max-messages 30"
            ).split()
            == VALUES
        )
        assert content(first) == whole
