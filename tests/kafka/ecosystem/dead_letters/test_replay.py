"""A framework fails on every record of `orders`. `topic replay` is killed in the middle, and is run again."""

from __future__ import annotations

import json
import os
import signal
import subprocess
import time
from collections import Counter
from pathlib import Path

import pytest

from admin.dead_letters.reading import log_ranges, read_records
from admin.dead_letters.replay import CHUNK_RECORDS
from client.addresses import parse_addresses
from client.client import Client
from client.groups import commit
from client.producer import NewRecord, Producer
from protocol.ids import TopicPartition
from tests.kafka.ecosystem.brokers import broker_settings
from tests.kafka.ecosystem.program import LINE_DEADLINE_S, AnyProgram
from tests.support import maven
from tests.support.kafka_commands import Commands, words
from tests.support.kafka_peer import COMPILE_DEADLINE_S, EARLIER, QUICK, java_command, kafka_libs, logger_jar
from tests.support.node import ROOT, running_node
from tests.support.ports import free_ports
from tests.support.waiting import wait_until

pytestmark = pytest.mark.long

SPRING_BOOT = "4.2.0"
ORDERS = 3 * CHUNK_RECORDS
LOGBACK = """<configuration>
<appender name="out" class="ch.qos.logback.core.ConsoleAppender"><encoder><pattern>%m%n</pattern></encoder></appender>
<root level="WARN"><appender-ref ref="out"/></root>
</configuration>"""
TRACE = [("trace", b"7")]


def compiled_command(directory, name, libs, *arguments):
    class_path = f"{logger_jar()}:{libs}/*:{directory}"
    source = Path(__file__).with_name(f"{name}.java")
    compiler = ["javac", *(f"-J{each}" for each in QUICK), "-proc:none", "-cp", class_path, "-d", directory, source]
    subprocess.run(compiler, check=True, timeout=COMPILE_DEADLINE_S)
    return ["java", "-Xmx256m", *QUICK, f"-Djava.io.tmpdir={directory}", "-cp", class_path, name, *arguments]


def spring(directory, bootstrap, mode="transactions"):
    starter = f"org.springframework.boot:spring-boot-starter-kafka:{SPRING_BOOT}"
    libs = maven.libraries(f"spring-boot-{SPRING_BOOT}", [starter])
    (directory / "logback.xml").write_text(LOGBACK)
    return compiled_command(directory, "FailingSpring", libs, bootstrap, mode)


def spring_with_retry_topics(directory, bootstrap):
    return spring(directory, bootstrap, "retry")


def streams(directory, bootstrap):
    return compiled_command(directory, "FailingStreams", kafka_libs(), bootstrap)


def connect(directory, bootstrap):
    worker = {
        "bootstrap.servers": bootstrap,
        "listeners": f"http://127.0.0.1:{free_ports(1)[0]}",
        "key.converter": "org.apache.kafka.connect.storage.StringConverter",
        "value.converter": "org.apache.kafka.connect.json.JsonConverter",
        "offset.storage.file.filename": directory / "offsets",
        "plugin.discovery": "service_load",
    }
    sink = {
        "name": "billing",
        "connector.class": "org.apache.kafka.connect.file.FileStreamSinkConnector",
        "file": directory / "sink.txt",
        "topics": "orders",
        "errors.tolerance": "all",
        "errors.deadletterqueue.topic.name": "orders-dlt",
        "errors.deadletterqueue.context.headers.enable": "true",
    }
    files = {directory / "worker.properties": worker, directory / "sink.properties": sink}
    for file, settings in files.items():
        file.write_text("".join(f"{key}={value}\n" for key, value in settings.items()))
    main = "org.apache.kafka.connect.cli.ConnectStandalone"
    return java_command(main, list(map(str, files)), version=EARLIER, first=[logger_jar()], with_programs=False)


def read(client, topic, *, is_committed=True):
    found = []
    for partition, offsets in log_ranges(client, topic, is_committed=is_committed).items():
        records = read_records(client, partition, offsets, is_committed=is_committed)
        found += [(partition.partition, each) for each in records]
    return found


def kill_replay_after_first_chunk(bootstrap):
    """The pipe is small, so the command cannot finish before it is killed."""
    line = words(f"topic replay orders-dlt -y -b {bootstrap}")
    environment = {**os.environ, "PYTHONUNBUFFERED": "1"}
    with subprocess.Popen(line, cwd=ROOT, env=environment, stdout=subprocess.PIPE, bufsize=0, pipesize=4096) as process:
        try:
            for _ in range(CHUNK_RECORDS):
                assert json.loads(process.stdout.readline())["result"] == "sent"
        finally:
            process.kill()
    assert process.returncode == -signal.SIGKILL


@pytest.mark.parametrize(
    ("framework", "reason", "readers"),
    [
        (spring, "java.lang.ArithmeticException", "group shipping"),
        (spring_with_retry_topics, "java.lang.ArithmeticException", "group shipping"),
        (connect, "org.apache.kafka.connect.errors.DataException", "group shipping"),
        (streams, "java.lang.ArithmeticException", "2 groups (billing, shipping)"),  # Its headers name no group.
    ],
    ids=["spring", "retry-topics", "connect", "streams"],
)
def test_a_killed_replay_loses_no_letter(tmp_path, framework, reason, readers):
    hour_ago_ms = round(time.time() * 1000) - 3_600_000
    orders = [NewRecord(b"key%d" % n, b"order %d" % n, n % 2, TRACE, hour_ago_ms - n) for n in range(ORDERS)]
    aborted = [NewRecord(b"aborted", b"no order", 0)] * 3 if framework is spring else []
    written = [*orders[:10], *aborted, *orders[10:]]
    with running_node(tmp_path / "node", broker_settings(1)) as node, Client(parse_addresses(node.bootstrap)) as client:
        run = Commands(node.bootstrap)
        run.text("topic create orders orders-retry orders-dlt -p 2")
        Producer().write(client, "orders", written)
        commit(client, "shipping", {TopicPartition("orders", 0): 0})

        (directory := tmp_path / "program").mkdir()
        program = AnyProgram(directory, framework(directory, node.bootstrap))
        program.start()

        def has_failed_on_all():
            program.check()
            time.sleep(1)
            return len(read(client, "orders-dlt")) >= ORDERS

        try:
            wait_until(has_failed_on_all, "all dead letters", LINE_DEADLINE_S)
        finally:
            program.kill()
        assert len(read(client, "orders-dlt", is_committed=False)) == len(written)

        preview = run.run(f"topic replay orders-dlt --reason {reason} --dry-run").errors
        assert f"{ORDERS} from orders, {reason}\n" in preview and f"including {readers}\n" in preview

        kill_replay_after_first_chunk(node.bootstrap)
        assert {each["origin"] for each in run.rows("topic replay orders-dlt -y")} == {"original"}
        end = log_ranges(client, "orders")
        assert run.rows("topic replay orders-dlt -y") == [] and log_ranges(client, "orders") == end

        originals = Counter(each.partition for each in written)
        replayed = [(number, each) for number, each in read(client, "orders") if each.offset >= originals[number]]
        assert {(number, each.key, each.value) for number, each in replayed} == {
            (each.partition, each.key, each.value) for each in orders
        }
        assert len(replayed) <= ORDERS + CHUNK_RECORDS
        assert all(each.headers == TRACE and each.timestamp > hour_ago_ms for _, each in replayed)
        table = run.text("consume orders-dlt -n 1 --table")
        assert "partition=0," in table or "partition=1," in table
