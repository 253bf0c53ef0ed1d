"""Compares `barnabas dump-log` with Apache Kafka's tool, on every file of a directory that either broker wrote."""

from __future__ import annotations

import json
import re
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition

from broker.coordinator.transactions.transaction import TransactionState
from protocol.records.compression import CompressionType
from tests.support.apache_kafka import running_kafka
from tests.support.java_tools import run
from tests.support.librdkafka import create_topic
from tests.support.node import running_node
from tests.support.waiting import DEADLINE_S
from tests.unit.protocol.records.test_legacy import compress_old, message

pytestmark = pytest.mark.extended

STATES = {state.title for state in TransactionState}
"""States of transactions, as in the log."""

ROOT = Path(__file__).resolve().parents[3]
DECODER_FLAGS = {
    "__cluster_metadata": "--cluster-metadata-decoder",
    "__consumer_offsets": "--offsets-decoder",
    "__transaction_state": "--transaction-log-decoder",
}


PROPERTIES = {"transaction.state.log.num.partitions": "1", "offsets.topic.num.partitions": "1"}


@pytest.fixture(scope="module")
def kafkas(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Path]:
    with running_kafka(tmp_path_factory.mktemp("kafka"), PROPERTIES) as kafka:
        write_everything(kafka.bootstrap, "classic", "consumer")
        kafka.stop()
        yield kafka.data


@pytest.fixture(scope="module")
def barnabases(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Path]:
    with running_node(tmp_path_factory.mktemp("barnabas"), PROPERTIES) as node:
        write_everything(node.bootstrap, "classic")
        assert node.stop() == 0
        yield node.data


def write_everything(bootstrap: str, *protocols: str) -> None:
    """Every codec, headers, nulls, several segments, groups with offsets, and transactions."""
    for codec in ("none", "gzip", "snappy", "lz4", "zstd"):
        create_topic(bootstrap, codec, config={"segment.bytes": "1048576", "index.interval.bytes": "1000"})
        producer = Producer({"bootstrap.servers": bootstrap, "compression.type": codec, "enable.idempotence": True})
        for number in range(1500):
            key = None if number % 5 == 0 else f"key {number % 50}"
            value = None if number % 7 == 0 else f"{number} {'x' * 900}"
            producer.produce(codec, value, key=key, headers={"h": b"1"} if number % 3 else None)
            if number % 100 == 0:
                producer.flush(DEADLINE_S)
        assert producer.flush(DEADLINE_S) == 0
    write_transactions(bootstrap)
    for protocol in protocols:
        settings = {"bootstrap.servers": bootstrap, "group.id": f"dumped {protocol}", "auto.offset.reset": "earliest"}
        consumer = Consumer({**settings, "group.protocol": protocol})
        consumer.subscribe(["none"])
        assert consumer.poll(DEADLINE_S) is not None
        consumer.commit(asynchronous=False)
        consumer.close()


def write_transactions(bootstrap: str) -> None:
    """Committed and aborted, with records and with offsets, and one that stays open."""
    consumer = Consumer({"bootstrap.servers": bootstrap, "group.id": "in transactions"})
    for name, count in (("dumped", 4), ("open", 1)):
        producer = Producer({"bootstrap.servers": bootstrap, "transactional.id": name})
        producer.init_transactions(DEADLINE_S)
        for number in range(count):
            producer.begin_transaction()
            producer.produce("none", f"transaction {number}")
            producer.flush(DEADLINE_S)
            offsets = [TopicPartition("none", 0, 100 + number)]
            producer.send_offsets_to_transaction(offsets, consumer.consumer_group_metadata(), DEADLINE_S)
            if name == "open":
                continue
            if number % 2:
                producer.abort_transaction(DEADLINE_S)
            else:
                producer.commit_transaction(DEADLINE_S)
    consumer.close()


def ours(*arguments: str | Path) -> subprocess.CompletedProcess[str]:
    line = [sys.executable, "-m", "barnabas", "dump-log", *map(str, arguments)]
    return subprocess.run(line, cwd=ROOT, capture_output=True, text=True, timeout=120, check=False)


def files_of(data: Path) -> dict[str, list[Path]]:
    """The files to dump, by the decoder flag that Apache Kafka's tool needs for them."""
    files: dict[str, list[Path]] = {}
    for path in sorted(data.rglob("*")):
        if path.suffix in (".log", ".checkpoint", ".index", ".timeindex", ".txnindex", ".snapshot"):
            topic = path.parent.name.rpartition("-")[0]
            flag = "--cluster-metadata-decoder" if path.suffix == ".checkpoint" else DECODER_FLAGS.get(topic, "")
            files.setdefault(flag, []).append(path)
    return files


@pytest.mark.parametrize("detail", [[], ["--print-data-log"]], ids=["batches", "records"])
@pytest.mark.parametrize("author", [pytest.param("kafkas", marks=pytest.mark.long), "barnabases"])
def test_output_matches_apache_kafkas_tool(author: str, detail: list[str], request: pytest.FixtureRequest) -> None:
    files = files_of(request.getfixturevalue(author))
    suffixes = {path.suffix for paths in files.values() for path in paths}
    assert suffixes >= {".log", ".index", ".timeindex", ".txnindex", ".snapshot"}
    for flag, paths in files.items():
        flags = [*detail, *([flag] if flag and detail else [])]
        done = ours(*detail, *paths)
        assert done.returncode == 0, done.stderr
        theirs = run("4.4.0", "dump-log", *flags, "--files", ",".join(map(str, paths)))
        assert lines_of(done.stdout) == lines_of(theirs)


def test_apache_kafkas_tool_reads_our_transactions(barnabases: Path) -> None:
    """Checks its decoders' output for the two topics, in their own format."""

    def dumped(topic: str, *flags: str) -> str:
        paths = sorted((barnabases / f"{topic}-0").glob("*.log"))
        return run("4.4.0", "dump-log", *flags, "--files", ",".join(map(str, paths)))

    log = dumped("__transaction_state", "--transaction-log-decoder")
    states = {
        (json.loads(key)["data"]["transactionalId"], json.loads(value)["data"]["transactionStatus"])
        for key, value in re.findall(r"key: (\{.*?\}) payload: (\{.*\})", log)
    }
    assert states >= {("dumped", each) for each in STATES}
    assert {state for name, state in states if name == "open"} == {"Empty", "Ongoing"}
    offsets = dumped("__consumer_offsets", "--offsets-decoder")
    assert re.findall(r'"offset":(10\d)\b', offsets) == ["100", "101", "102", "103", "100"]
    for text in (offsets, dumped("none")):
        assert len(re.findall(r"isTransactional: true", text)) >= 9
    assert re.findall(r"endTxnMarker: (\w+)", offsets) == ["COMMIT", "ABORT"] * 2


def lines_of(text: str) -> list[str]:
    # Apache Kafka remaps preallocated indexes and reports that; the message concerns only its own run.
    return [line.rstrip() for line in text.splitlines() if not line.startswith("SLF4J")]


def test_messages_of_old_formats(tmp_path: Path) -> None:
    content = b""
    for magic, first in ((0, 0), (1, 10)):
        inner = [message(each if magic else first + each, b"k", b"v", magic=magic) for each in range(3)]
        packed = compress_old(CompressionType.LZ4, b"".join(inner), magic)
        content += message(first + 2, None, packed, magic=magic, attributes=CompressionType.LZ4)
        content += message(first + 3, None, b"v", magic=magic)
    path = tmp_path / f"{0:020d}.log"
    path.write_bytes(content)
    done = ours("--print-data-log", path)
    assert done.returncode == 0, done.stderr
    assert lines_of(done.stdout) == lines_of(run("4.4.0", "dump-log", "--print-data-log", "--files", str(path)))


@pytest.mark.long
def test_damage_is_reported(kafkas: Path, tmp_path: Path) -> None:
    segment = next((kafkas / "gzip-0").glob("*.log"))
    content = bytearray(segment.read_bytes())
    content[200] ^= 1
    damaged = tmp_path / segment.name
    damaged.write_bytes(content + b"\0" * 30)
    done = ours(damaged)
    assert done.returncode == 1
    assert "isvalid: false" in done.stdout
    assert "Found 30 invalid bytes at the end" in done.stdout
    (tmp_path / "00000000000000000000.index").write_bytes(bytes([0, 0, 0, 1, 0, 0, 0, 9]))
    done = ours(tmp_path / "00000000000000000000.index")
    assert done.returncode == 1
    assert "Mismatches in" in done.stderr
