"""Kafka's commands as start scripts and health checks call them, against a running node."""

from __future__ import annotations

import fcntl
import signal
import subprocess
import sys
import termios
from pathlib import Path

import pytest

from tests.support.damaged_topic import write_damaged_topic
from tests.support.kafka_commands import command, output, started, words
from tests.support.node import ROOT, BarnabasNode
from tests.support.waiting import DEADLINE_S, wait_until

pytestmark = pytest.mark.extended


def test_a_topic_is_created_once_and_listed(node: BarnabasNode) -> None:
    server = f"--bootstrap-server {node.bootstrap}"
    create = f"kafka-topics {server} --create --topic made --partitions 2 --replication-factor 1"
    assert command(create) == (0, "Created topic made.\n", "")
    assert command(f"{create} --if-not-exists") == (0, "", "")
    again = command(create)
    assert (again.code, again.out) == (1, "Error while executing topic command : Topic 'made' already exists.\n")
    assert "made" in command(f"kafka-topics {server} --list").out.splitlines()


def test_a_topic_with_fewer_replicas_than_min_insync_replicas_is_not_below_the_minimum(node: BarnabasNode) -> None:
    topic = f"kafka-topics --bootstrap-server {node.bootstrap} --topic single"
    assert command(f"{topic} --create --partitions 1 --replication-factor 1 --config min.insync.replicas=2").code == 0
    assert "Partition: 0" in command(f"{topic} --describe --at-min-isr-partitions").out
    assert command(f"{topic} --describe --under-min-isr-partitions") == (0, "", "")


def test_health_checks_report_whether_the_node_is_up(node: BarnabasNode) -> None:
    for check in (
        "kafka-topics --list --bootstrap-server {}",
        "kafka-broker-api-versions --bootstrap-server {}",
        "cub kafka-ready -b {} 1 20",
    ):
        assert command(check.format(node.bootstrap)).code == 0, check
    nobody = command("kafka-broker-api-versions --bootstrap-server 127.0.0.1:1")
    assert nobody.code == 1
    assert "127.0.0.1:1: Connection refused" in nobody.errors
    assert command("cub kafka-ready -b 127.0.0.1:1 1 1").code == 1
    assert command(f"cub zk-ready 127.0.0.1:1,{node.bootstrap}/kafka 20").code == 0, "any server is enough"
    assert command("cub zk-ready 127.0.0.1:1,127.0.0.1:2 1").code == 1


# Modules that would make a health check slow.
NOT_FOR_A_CHECK = {
    "asyncio",
    "broker.environment.environment",
    "config.keys",
    "confluent_kafka",
    "rich",
    "storage",
    "uvloop",
}


@pytest.mark.parametrize("check", ["kafka-topics --list", "topic list"])
def test_a_health_check_imports_no_heavy_modules(check: str, node: BarnabasNode) -> None:
    python, *rest = words(f"{check} --bootstrap-server {node.bootstrap}")
    watched = [python, "-X", "importtime", *rest]
    done = subprocess.run(watched, capture_output=True, cwd=ROOT, timeout=DEADLINE_S, check=True)
    loaded = {row.rpartition("|")[2].strip() for row in done.stderr.decode().splitlines()}
    assert "client.client" in loaded
    assert not loaded & NOT_FOR_A_CHECK


def test_records_come_back_as_they_went_in(node: BarnabasNode) -> None:
    """Records may contain any bytes, and the last line needs no newline."""
    server = f"--bootstrap-server {node.bootstrap}"
    output(f"kafka-console-producer {server} --topic raw", b"a\n\xff\xfe\x1b[2J\n\nlast")
    assert output(f"kafka-console-producer {server} --topic raw", b"") == b""
    read = f"kafka-console-consumer {server} --topic raw --partition 0 --from-beginning --max-messages 4"
    assert output(read) == b"a\n\xff\xfe\x1b[2J\n\nlast\n"


def test_a_consumer_does_not_read_past_a_damaged_record(own_node: BarnabasNode) -> None:
    read = f"kafka-console-consumer --bootstrap-server {own_node.bootstrap} --from-beginning --max-messages 3"
    write_damaged_topic(own_node, "checked")
    done = command(f"{read} --topic checked")
    assert (done.code, done.out) == (0, "whole\n")
    assert "CRC" in done.errors
    write_damaged_topic(own_node, "unchecked")
    unchecked = command(f"{read} --topic unchecked --consumer-property check.crcs=false")
    assert unchecked.out == "whole\ndAmaged\nbehind\n"


def test_a_key_goes_where_javas_producer_sends_it(node: BarnabasNode) -> None:
    server = f"--bootstrap-server {node.bootstrap}"
    assert command(f"kafka-topics {server} --create --topic keyed --partitions 5").code == 0
    properties = "--property parse.key=true --property key.separator=:"
    output(f"kafka-console-producer {server} --topic keyed {properties}", b"alice:1\nbob:2\ncarol:3\n")
    read = f"kafka-console-consumer {server} --topic keyed --from-beginning --max-messages 3"
    lines = output(f"{read} --property print.key=true --property print.partition=true").splitlines()
    assert sorted(lines) == WHERE_JAVA_SENDS_THEM


# The partitions that Apache Kafka's kafka-console-producer chooses for the same lines.
WHERE_JAVA_SENDS_THEM = [b"Partition:2\tcarol\t3", b"Partition:3\tbob\t2", b"Partition:4\talice\t1"]


def test_a_closed_output_pipe_skips_no_records_of_a_group(node: BarnabasNode) -> None:
    server = f"--bootstrap-server {node.bootstrap}"
    count = 60_000
    output(f"kafka-console-producer {server} --topic many", b"".join(b"%d\n" % number for number in range(count)))
    read = f"kafka-console-consumer {server} --topic many --group readers --from-beginning"
    with started(read) as reader:
        assert reader.stdout is not None and reader.stderr is not None
        assert reader.stdout.readline() == b"0\n"
        reader.stdout.close()
        assert b"Unable to write to standard out" in reader.stderr.read()
        assert reader.wait(DEADLINE_S) == 0
    (first,) = output(f"{read} --max-messages 1").split()
    assert int(first) < count  # It is 0 if the very first write was larger than the pipe.
    written = sum(len(b"%d\n" % number) for number in range(int(first)))
    assert written <= len(b"0\n") + PIPE_BYTES


PIPE_BYTES = (1 << 16) + 4096
"""The most that can be written but unread: the pipe's capacity, plus the rest of the partly read page."""


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM])
def test_a_signal_ends_a_consumer_cleanly(node: BarnabasNode, number: signal.Signals) -> None:
    server = f"--bootstrap-server {node.bootstrap}"
    group = f"stopped-by-{number}"
    output(f"kafka-console-producer {server} --topic stopped", b"one\n")
    with started(f"kafka-console-consumer {server} --topic stopped --from-beginning --group {group}") as reader:
        assert reader.stdout is not None and reader.stderr is not None
        assert reader.stdout.readline() == b"one\n"
        reader.send_signal(number)
        assert b"Processed a total of" in reader.stderr.read()
        assert reader.wait(DEADLINE_S) == 128 + number
    state = command(f"kafka-consumer-groups {server} --describe --group {group} --state").out
    assert "Empty" in state  # The consumer has left the group, so no rebalance waits for it.


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM])
def test_a_signal_loses_no_input_that_the_producer_has_read(node: BarnabasNode, number: signal.Signals) -> None:
    server = f"--bootstrap-server {node.bootstrap}"
    topic = f"typed-{number}"
    # The first is written at once; the others would wait for ten minutes.
    line = f"kafka-console-producer {server} --topic {topic} --timeout 600000 --max-block-ms 700000"
    with started(line) as producer:
        assert producer.stdin is not None
        producer.stdin.write(b"one\ntwo\n")
        producer.stdin.flush()
        await_empty(producer.stdin.fileno())
        producer.send_signal(number)
        assert producer.wait(DEADLINE_S) == 128 + number
    read = f"kafka-console-consumer {server} --topic {topic} --partition 0 --from-beginning --max-messages 2"
    assert output(read) == b"one\ntwo\n"


def await_empty(pipe: int) -> None:
    """Waits until everything written to the pipe has been read."""
    wait_until(
        lambda: not int.from_bytes(fcntl.ioctl(pipe, termios.FIONREAD, bytes(4)), sys.byteorder), "the pipe is read"
    )


def test_a_missing_library_is_reported_with_install_instructions(node: BarnabasNode, tmp_path: Path) -> None:
    (tmp_path / "confluent_kafka.py").write_text("raise ImportError\n")
    line = f"kafka-console-producer --bootstrap-server {node.bootstrap} --topic x"
    done = command(line, {"PYTHONPATH": str(tmp_path)})
    assert (done.code, done.out) == (1, "")
    assert "pip install confluent-kafka" in done.errors


def test_closed_streams_are_empty(node: BarnabasNode) -> None:
    server = f"--bootstrap-server {node.bootstrap}"
    python = " ".join(words(f"kafka-topics {server} --list"))
    done = subprocess.run(["sh", "-c", f"{python} <&- >&-"], cwd=ROOT, timeout=DEADLINE_S, check=False)
    assert done.returncode == 0
