"""`barnabas produce`, `consume`, `group` and `txn` against a running node."""

from __future__ import annotations

import json
import subprocess
from pathlib import Path
from typing import Any

import pytest
from confluent_kafka import Producer

from tests.support.damaged_topic import write_damaged_topic
from tests.support.hanging_transaction import UNVERIFIED, make_hanging
from tests.support.kafka_commands import Commands, command, words
from tests.support.node import ROOT, BarnabasNode
from tests.support.waiting import DEADLINE_S

pytestmark = pytest.mark.extended


def said(node: BarnabasNode, *line: str, stdin: bytes = b"", code: int = 0) -> bytes:
    """Returns the output of a command, which must exit with `code`."""
    first, *rest = line
    done = subprocess.run(
        [*words(first), "-b", node.bootstrap, *rest], input=stdin, capture_output=True, cwd=ROOT, timeout=DEADLINE_S
    )
    assert done.returncode == code, done.stderr.decode()
    return done.stdout


def rows(printed: bytes) -> list[dict[str, Any]]:
    return [json.loads(line) for line in printed.splitlines()]


ODD: list[dict[str, Any]] = [
    {"value": None, "key": {"base64": "/wA="}, "partition": 1, "timestamp": 1_700_000_000_000},
    {"value": "a\nb\x1b", "key": None, "partition": 0, "timestamp": 1_700_000_000_001},
    {"value": "", "key": "ä", "partition": 1, "timestamp": 1_700_000_000_002},
    {"value": "last", "key": "k", "partition": 1, "timestamp": 1_700_000_000_003},
]
HEADERS = [{"key": "h", "value": None}, {"key": "h", "value": {"base64": "/w=="}}]


def test_records_go_to_another_topic_as_they_were(node: BarnabasNode) -> None:
    for topic in ("odd", "copy"):  # The records are years old.
        said(node, "topic create", topic, "-p", "2", "-c", "retention.ms=-1")
    lines = b"".join(json.dumps({**each, "headers": HEADERS}).encode() + b"\n" for each in ODD)
    assert rows(said(node, "produce", "odd", "-f", "json", stdin=lines)) == [
        {"topic": "odd", "partition": 0, "records": 1, "first_offset": 0, "last_offset": 0},
        {"topic": "odd", "partition": 1, "records": 3, "first_offset": 0, "last_offset": 2},
    ]
    read = said(node, "consume", "odd", "-e")
    said(node, "produce", "copy", "-f", "json", stdin=read)
    copied = sorted(rows(said(node, "consume", "copy", "-e")), key=lambda row: row["timestamp"])
    assert [{key: row[key] for key in ODD[0]} for row in copied] == ODD
    assert all(row["headers"] == HEADERS for row in copied)

    def offsets(*line: str) -> list[bytes]:
        return sorted(said(node, "consume", "odd", "-f", r"%p:%o\n", *line).split())

    assert offsets("-o", "-1", "-e") == [b"0:0", b"1:2"]
    assert offsets("-u", "@1700000000002") == [b"0:0", b"1:0"]
    assert offsets("-p", "1", "-o", "1", "-n", "1") == [b"1:1"]
    assert b"There is no partition" not in said(node, "consume", "odd", "-p", "2", code=1)


def test_a_rejected_timestamp_is_explained(node: BarnabasNode, tmp_path: Path) -> None:
    in_microseconds = 1_700_000_000_000_000
    (tmp_path / "in.json").write_text(json.dumps({"value": "x", "timestamp": in_microseconds}))
    done = command(f"produce early -f json --file {tmp_path / 'in.json'} -b {node.bootstrap}")
    assert done.code == 1
    assert "timestamps are milliseconds since 1970" in done.errors
    assert "message.timestamp.after.max.ms" in done.errors


def test_a_folder_is_rejected_as_an_input_file(node: BarnabasNode, tmp_path: Path) -> None:
    done = command(f"produce orders --file {tmp_path} -b {node.bootstrap}")
    assert (done.code, done.errors) == (1, f"barnabas: {tmp_path} cannot be read: Is a directory\n")


def test_an_auto_created_topic_is_reported(node: BarnabasNode) -> None:
    for told in (b"Created topic made-anew with 1 partition.\n", b""):
        line = [*words("produce made-anew x"), "-b", node.bootstrap]
        done = subprocess.run(line, capture_output=True, cwd=ROOT, timeout=DEADLINE_S)
        assert (done.returncode, done.stderr) == (0, told)


def test_a_damaged_record_hides_its_partition_alone(own_node: BarnabasNode) -> None:
    said(own_node, "produce", "untorn", "other")
    write_damaged_topic(own_node, "torn")
    assert sorted(said(own_node, "consume", "torn", "untorn", "-e", "-f", "%v ", code=1).split()) == [
        b"other",
        b"whole",
    ]
    write_damaged_topic(own_node, "followed")
    assert said(own_node, "consume", "followed", "-f", "%v ", code=1) == b"whole "


def test_a_group_resumes_at_the_offsets_that_were_set(node: BarnabasNode) -> None:
    said(node, "produce", "steps", "-p", "0", "a", "b", "c")
    consume = ("consume", "steps", "-g", "walkers", "-f", r"%v\n")
    assert said(node, *consume, "-n", "2") == b"a\nb\n"
    (group,) = rows(said(node, "group describe", "walkers"))
    assert (group["state"], group["lag"], group["partitions"][0]["offset"]) == ("Empty", 1, 2)
    seek = ("group seek", "walkers", "--to", "start")
    (change,) = rows(said(node, *seek, "--dry-run"))
    assert (change["offset"], change["new_offset"]) == (2, 0)
    said(node, *seek, code=1)  # There is no terminal to ask for confirmation.
    assert said(node, *consume, "-n", "1") == b"c\n"
    said(node, *seek, "-y")
    assert said(node, *consume, "-e") == b"a\nb\nc\n"
    said(node, "group delete", "walkers", "-y")
    assert not rows(said(node, "group list", "walkers", code=1))


def test_seek_includes_the_partitions_without_an_offset(node: BarnabasNode) -> None:
    run = Commands(node.bootstrap)
    run.text("topic create halves -p 2")
    run.text("group seek half -t halves:0 --to start -y")
    assert "no offset in halves-1 from which to count" in run.run("group seek half --by 1 -y").errors
    assert [each["partition"] for each in run.rows("group seek half --to start -y")] == [0, 1]


@pytest.mark.parametrize(
    "line",
    [
        "consume orders -o @1h -u @2h",
        "consume orders -o 7 -u 3",
        "consume orders -o +7 -u +3",
        "consume orders -o -3 -u -7",
        "group replay workers --since 1h --until 2h",
    ],
)
def test_a_range_that_ends_before_it_begins_is_a_usage_error(node: BarnabasNode, line: str) -> None:
    done = subprocess.run([*words(line), "-b", node.bootstrap], capture_output=True, cwd=ROOT, timeout=DEADLINE_S)
    assert done.returncode == 2
    assert b"the range ends before it begins" in done.stderr


def test_a_topic_pattern_does_not_match_internal_topics(node: BarnabasNode) -> None:
    said(node, "produce", "own_offsets", "a", "b")
    for group in ("first", "second"):  # The first one writes to __consumer_offsets.
        consume = ("consume", "*_offsets", "-g", group, "-e", "-f", r"%t %v\n")
        assert sorted(said(node, *consume).splitlines()) == [b"own_offsets a", b"own_offsets b"]


def test_transactions_are_shown_and_ended(node: BarnabasNode) -> None:
    said(node, "produce", "ledger", "-p", "0", "a")
    producer = Producer({"bootstrap.servers": node.bootstrap, "transactional.id": "clerk", "log_level": 0})
    producer.init_transactions(DEADLINE_S)
    producer.begin_transaction()
    producer.produce("ledger", b"open", partition=0)
    producer.flush(DEADLINE_S)
    (open_one,) = rows(said(node, "txn describe", "clerk"))
    assert (open_one["state"], open_one["partitions"]) == ("Ongoing", [{"topic": "ledger", "partition": 0}])
    assert rows(said(node, "txn find-hanging", "ledger", "--idle", "0s")) == []
    said(node, "txn abort", "clerk", "-y")

    configs = f"kafka-configs --bootstrap-server {node.bootstrap} --entity-type brokers --entity-default --alter"
    assert command(f"{configs} --add-config {UNVERIFIED}=false").code == 0
    try:
        producer_id = make_hanging(node.bootstrap, "ledger", b"hanging")
    finally:
        assert command(f"{configs} --delete-config {UNVERIFIED}").code == 0
    assert rows(said(node, "txn find-hanging", "ledger")) == [], "only its record's timestamp is old"
    (hanging,) = rows(said(node, "txn find-hanging", "ledger", "--idle", "0s"))
    assert hanging["producer_id"] == producer_id
    said(node, "txn abort", "--hanging", "ledger:0", "-y")
    said(node, "produce", "ledger", "-p", "0", "b")
    assert said(node, "consume", "ledger", "--read-committed", "-e", "-f", "%v ") == b"a b "
