"""Moves a running system from Apache Kafka, with TLS and SCRAM, to three nodes from `init`.

The commands are those of docs/start/migrate-topics.md. The copier and a leader are killed meanwhile.
"""

import json
import os
import re
import shlex
import subprocess
from collections import Counter
from contextlib import ExitStack, closing
from pathlib import Path

import pytest

from commands.connecting.connection import read_properties
from commands.setup.services import PROGRAM
from protocol.internal_topics import MIGRATIONS_TOPIC
from tests.faults.client_events.libraries import LIBRARIES
from tests.features.migrate.applications import (
    CODECS,
    SLOW_S,
    commit,
    read_details,
    read_with_all_libraries,
    write_transactions,
)
from tests.features.setup.nodes import folder_nodes, kill_services
from tests.kafka.ecosystem.checks import check_counts
from tests.kafka.ecosystem.program import Program
from tests.support.apache_kafka import ApacheKafka
from tests.support.certificate_files import CertificateFolder
from tests.support.files_check import assert_sound
from tests.support.kafka_commands import Commands
from tests.support.kafka_peer import VERSION
from tests.support.librdkafka import create_topic, group_consumer, produce, read_all
from tests.support.manual import blocks
from tests.support.node import BarnabasNode
from tests.support.ports import free_ports
from tests.support.waiting import poll, wait_until

pytestmark = pytest.mark.long

PAGE = "start/migrate-topics"
FAR_START = 5_000_000_000
TOPICS = {"orders": 2, "table": 1, "stamped": 1, "far": 1, "bulk": 3}
READ_BY_ALL = "orders", "far"


class OpenNode(BarnabasNode):
    def command(self):
        return [*super().command(), "--insecure-ignore", "authorizer"]


class System:
    def __init__(self, folder, stack):
        self.folder, self._stack = folder, stack
        self.words = Counter()

    def start_kafka(self):
        authority = CertificateFolder(self.folder / "certificates")
        self.secured = f"127.0.0.1:{free_ports(1)[0]}"
        self.kafka = kafka = ApacheKafka(self.folder / "kafka")
        listeners = f"PLAINTEXT://{kafka.bootstrap},SASL_SSL://{self.secured}"
        kafka.properties = {
            "listeners": f"{listeners},CONTROLLER://127.0.0.1:{kafka.controller_port}",
            "advertised.listeners": listeners,
            "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SASL_SSL:SASL_SSL",
            "sasl.enabled.mechanisms": "SCRAM-SHA-512",
            "listener.name.sasl_ssl.scram-sha-512.sasl.jaas.config": (
                "org.apache.kafka.common.security.scram.ScramLoginModule required;"
            ),
            "ssl.keystore.type": "PEM",
            "ssl.keystore.location": str(authority.issue("kafka")),
            "transaction.state.log.num.partitions": "1",
            "log.cleaner.backoff.ms": "200",
        }
        kafka.format("--standalone", "--add-scram", "SCRAM-SHA-512=[name=mover,password=secret]")
        self._stack.callback(kafka.kill)
        kafka.start().await_broker()
        (login,) = blocks(PAGE, "Before you start", "properties")
        trust = f"ssl.truststore.type=PEM\nssl.truststore.location={authority.file}\n"
        (self.folder / "old.properties").write_text(login + trust)
        create_topic(kafka.bootstrap, "far")
        wait_until((kafka.data / "far-0/partition.metadata").exists, "the log exists")
        kafka.stop()
        for each in (kafka.data / "far-0").glob("0*"):
            each.unlink()
        (kafka.data / f"far-0/{FAR_START:020}.log").touch()
        kafka.start().await_broker()
        compacted = {"cleanup.policy": "compact", "segment.ms": "100", "min.cleanable.dirty.ratio": "0"}
        settings = {"table": compacted, "stamped": {"message.timestamp.type": "LogAppendTime"}}
        for name in ("orders", "table", "stamped", "bulk", "lines", "counts", "left", "right", "pairs"):
            create_topic(kafka.bootstrap, name, TOPICS.get(name, 1), settings.get(name))

    def write(self, name, codec):
        for topic in ("orders", "table", "stamped", "far"):
            used = "gzip" if topic in READ_BY_ALL and codec != "none" else codec  # KafkaJS has no other codec.
            write_transactions(self.kafka.bootstrap, topic, f"{topic}-{name}", partitions=TOPICS[topic], codec=used)
        self.write_lines(self.kafka.bootstrap, name)

    def write_lines(self, bootstrap, name, settings=None):
        lines = [f"{name} word{number % 5} line{number}" for number in range(30)]
        produce(bootstrap, "lines", [each.encode() for each in lines], settings)
        self.words.update(word for line in lines for word in line.split())

    def start_streams(self, name, connection):
        settings = {
            "application.id": "words",
            "processing.guarantee": "exactly_once_v2",
            "statestore.cache.max.bytes": "0",
            "repartition.purge.interval.ms": "500",
            "session.timeout.ms": "6000",
            "heartbeat.interval.ms": "1000",
            "window.ms": "100",
            "state.dir": str(self.folder / "state"),
        }
        program = Program(self.folder / name, "WordsAndPairs", connection | settings, VERSION)
        self._stack.callback(program.kill)
        program.start()
        return program

    def await_counts(self, bootstrap, settings=None):
        records = poll(
            lambda: read_all(bootstrap, "counts", 1, "read_committed", settings),
            lambda found: len(found) >= self.words.total(),
            "Kafka Streams has counted every word",
            SLOW_S,
            1,
        )
        check_counts(records, self.words)

    def command(self, option=None):
        """Returns the words of the manual's command with this option."""
        lines = [
            each.split() for block in blocks(PAGE, "Steps", "sh") for each in block.splitlines() if "migrate" in each
        ]
        (line,) = [each for each in lines if each[-1] == (option or "old.properties")]
        return shlex.split(" ".join(line[1:]).replace("old.example:9092", self.secured))


def count_bytes(node, topic):
    return sum(each.stat().st_size for each in node.folder.glob(f"data/{topic}-*/*.log"))


def interrupt_the_copy(system, nodes):
    """Kills the copier, and then a leader under the next copier. A quota keeps both runs busy until then."""
    first = nodes[0]
    old = Commands(system.kafka.bootstrap)
    produce(system.kafka.bootstrap, "bulk", [b"%d" % number + bytes(20_000) for number in range(2000)])
    old.text("quota set user mover consumer_byte_rate=1000000")
    line = [*PROGRAM, *system.command()]
    options = {"cwd": system.folder, "env": {**os.environ, "BARNABAS_DIR": str(first.folder)}, "text": True}
    for is_leader_killed in (False, True):
        before = count_bytes(first, "bulk")
        with subprocess.Popen(line, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, **options) as copier:
            try:
                wait_until(lambda before=before: count_bytes(first, "bulk") > before or copier.poll(), "a copy", SLOW_S)
                assert copier.poll() is None, copier.stdout.read()
                if is_leader_killed:
                    kill_services(nodes[2].folder)  # It leads one of the three partitions.
                    old.text("quota unset user mover consumer_byte_rate")
                    assert not copier.wait(SLOW_S), copier.stdout.read()
            finally:
                copier.kill()
    nodes[2].run("service", "start")


def bring_back_deleted_topic(node, backup, topic):
    node.run("restore", backup, "--topics", topic, "--data", "rescue/data")
    node.run("topic", "delete", topic, "--yes")
    rescue = OpenNode(node.folder.parent / "rescue")
    try:
        commands = blocks("fix/restore", "A deleted topic", "sh")[-1].replace("shop.orders", topic)
        for line in commands.replace("localhost:9192", rescue.start().bootstrap).splitlines()[1:]:
            node.run(*line.split()[2:], "--yes")
    finally:
        rescue.kill()


def test_a_running_system_moves_with_equal_offsets(tmp_path):
    with ExitStack() as stack:
        system = System(tmp_path, stack)
        system.start_kafka()
        old = system.kafka.bootstrap
        streams = system.start_streams("streams-old", {"bootstrap.servers": old})
        nodes = first, second, third = stack.enter_context(folder_nodes(tmp_path))
        (tmp_path / "backup").mkdir()
        backup = f"file://{tmp_path}/backup"
        first.init("--backup", backup)
        second.join(2, first)
        third.join(3, first)
        first.run("cluster", "grow")
        first.run("client", "shop", "--all-topics")
        login = json.loads((tmp_path / "shop/confluent-kafka.json").read_text())
        new = login["bootstrap.servers"]

        system.write("early", CODECS[0])
        system.await_counts(old)
        assert {each["action"] for each in first.rows(*system.command("--dry-run"))} == {"create"}
        interrupt_the_copy(system, nodes)
        for codec in CODECS[1:]:
            system.write(codec, codec)
        first.run(*system.command())
        first.run(*system.command("--check"))
        assert "group words has 1 member" in first.run(*system.command("--finish"), code=1).stderr

        system.write("late", "lz4")
        system.await_counts(old)
        before = {topic: read_details(old, topic, count) for topic, count in TOPICS.items()}
        assert before["far"][0][1] == FAR_START and len(before["table"]) < 240, "or the test would prove less"
        lag = [before["orders"][50][1], 0]
        commit(old, "billing", "orders", lag)
        for library in LIBRARIES:
            commit(old, library.name, "orders", [0, 0])
            commit(old, library.name, "far", [FAR_START])
        own_file = tmp_path / "sink.offset"
        own_file.write_text(str(before["far"][77][1] + 1))
        streams.stop()
        wait_until(lambda: "Empty" in Commands(old).text("group list words"), "Kafka Streams has left its group")
        first.run(*system.command("--finish"))
        first.run(*system.command("--check"))
        before["table"] = read_details(old, "table")
        system.kafka.kill()

        for topic, count in TOPICS.items():
            found = read_details(new, topic, count, login)
            assert found == before[topic] or (topic == "table" and all(each in found for each in before[topic])), topic
        assert read_details(new, "far", 1, login, offsets=[int(own_file.read_text())]) == before["far"][78:]
        with closing(group_consumer(new, "billing", login | {"auto.offset.reset": "error"})) as consumer:
            consumer.subscribe(["orders"])
            read = []
            wait_until(lambda: read.extend(consumer.consume(500, 0.2)) or len(read) >= 190, "the group has caught up")
        assert sorted((each.partition(), each.offset()) for each in read) == [
            each[:2] for each in before["orders"][50:]
        ]

        java = {
            key: value.replace("\n", "\\n")
            for key, value in read_properties(f"{tmp_path}/shop/java.properties").items()
        }
        streams = system.start_streams("streams-new", java)
        system.write_lines(new, "moved", login)
        system.await_counts(new, login)
        streams.stop()
        # Task 1_0 counts the words. The stores of the join were never written, and are wiped at every start.
        assert re.search(r"\[1_0\] State store \S+ initialized from checkpoint with offset \d", streams.log_text())
        assert not re.search(r"corrupted task 1_0|OffsetOutOfRange", streams.log_text())
        added = {}
        for number in range(8):  # Their ids are those of the source's producers.
            values = [b"new-%d-%d" % (number, each) for each in range(4)]
            added |= produce(new, "orders", values, login | {"enable.idempotence": True}, values_at_once=1)
        after = {topic: read_details(new, topic, count, login) for topic, count in TOPICS.items()}
        assert len(after["orders"]) == len(before["orders"]) + 32

        poll(
            lambda: [
                each for each in first.run("doctor", "--json", code=None).stdout.splitlines() if '"note"' not in each
            ],
            lambda problems: not problems,
            "doctor finds nothing",
            SLOW_S,
            2,
        )
        wanted = first.rows("backup", "status")[0]["point"] + 3  # The next may have begun, and the status may lag.
        poll(
            lambda: (first.run("produce", "ticks", "tick"), first.rows("backup", "status")[0]["point"])[1],
            lambda point: point >= wanted,
            "a backup point",
            SLOW_S,
            3,
        )
        first.run("backup", "verify", backup)
        bring_back_deleted_topic(first, backup, "far")
        assert read_details(new, "far", 1, login) == after["far"]
        for node in nodes:
            kill_services(node.folder)
        for node in nodes:
            assert_sound(Path(node.settings["log.dirs"]))

        # The restored node has no logins, which the programs of the eight libraries lack too.
        first.run("restore", backup, "--point", wanted, "--read-only", "--data", "restored/data")
        restored = OpenNode(tmp_path / "restored")
        stack.callback(restored.kill)
        restored.start()
        assert {topic: read_details(restored.bootstrap, topic, count) for topic, count in TOPICS.items()} == after
        assert b"topic/orders" in [each[3] for each in read_details(restored.bootstrap, MIGRATIONS_TOPIC)]
        values = {each[4].decode() for topic in READ_BY_ALL for each in after[topic]}
        read_with_all_libraries(tmp_path, restored.bootstrap, READ_BY_ALL, values)
