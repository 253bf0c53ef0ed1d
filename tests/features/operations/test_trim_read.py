"""`topic trim --read` on a disk that is really full, and against Apache Kafka."""

import json
import shlex

import pytest

from client.addresses import parse_addresses
from client.client import Client
from client.groups import commit
from client.producer import NewRecord, Producer
from client.share_consumer import Acknowledgement
from client.topics import NewTopic
from protocol.ids import TopicPartition
from tests.features.console.shop import create
from tests.support import wire
from tests.support.apache_kafka import ApacheKafka
from tests.support.lines import run_line
from tests.support.needs import needs_tool
from tests.support.node import running_node
from tests.support.queues import PATIENT, holding, new_queue
from tests.support.remedies import read_commands
from tests.support.small_disks import can_mount, small_disk
from tests.support.waiting import wait_until

ORDERS = TopicPartition("orders", 0)


@pytest.mark.extended
def test_doctor_offers_it_first_where_it_frees_a_full_disk(tmp_path):
    needs_tool(can_mount(), "root, to mount a small disk")
    disk = tmp_path / "disk"
    with (
        small_disk(disk, 96),
        running_node(tmp_path, {"log.dirs": str(disk / "data")}) as node,
        Client(parse_addresses(node.bootstrap)) as client,
    ):

        def find_remedy():
            findings = map(json.loads, run_line("doctor", node.bootstrap).out.splitlines())
            return next((each["remedy"] for each in findings if each.get("kind") == "disk-nearly-full"), None)

        create(client, NewTopic("orders", 1, configs={"segment.bytes": str(1 << 20)}))
        Producer().write(client, "orders", [NewRecord(None, bytes(200_000), 0)] * 200)
        commit(client, "billing", {ORDERS: 150})
        commit(client, "mailers", {ORDERS: 1})
        assert any(wire.produce(node.bootstrap, "orders", bytes(200_000)) for _ in range(1000))
        assert "--read" not in wait_until(find_remedy)
        assert run_line("group seek mailers --to end -y", node.bootstrap).code == 0
        remedy = find_remedy()
        assert remedy.startswith("to free about 29") and "retention.ms=" in remedy, remedy
        (words,) = read_commands(remedy, "to free")
        done = run_line(shlex.join([*words, "-y"]), node.bootstrap)
        assert json.loads(done.out)["start_offset"] == 150 and "billing holds back" in done.errors
        wait_until(lambda: not wire.produce(node.bootstrap, "orders", b"x"), "writes are accepted")


@pytest.mark.long
def test_against_apache_kafka(tmp_path, request):
    kafka = ApacheKafka(tmp_path, properties=PATIENT)
    kafka.format()
    request.addfinalizer(kafka.kill)
    kafka.start().await_broker()
    bootstrap = kafka.bootstrap

    def trim(options):
        done = run_line(f"topic trim orders --read {options}", bootstrap)
        assert done.code == 0, done
        return json.loads(done.out), done.errors

    with Client(parse_addresses(bootstrap)) as client:
        create(client, NewTopic("orders", 1))
        Producer().write(client, "orders", [NewRecord(None, b"x", 0)] * 10)
        row, text = trim("-y")
        assert row["deleted"] == 0 and "no group or queue" in text
        commit(client, "billing", {ORDERS: 8})
        new_queue(client, "workers", "orders")
        worker = holding(client, "workers", "orders", 10)
        worker.acknowledge(ORDERS, dict.fromkeys([0, 1, 2, 4], Acknowledgement.ACCEPT))
        worker.acknowledge(ORDERS, {5: Acknowledgement.ACCEPT})
        wait_until(lambda: trim("--dry-run")[0]["records"] == 3)
        assert trim("--dry-run")[0]["freed_bytes_max"] > 0
        row, text = trim("-y")
        assert row["start_offset"] == 3 and "workers holds back 7 records" in text
        worker.acknowledge(ORDERS, dict.fromkeys([3, 6, 7, 8, 9], Acknowledgement.ACCEPT))
        wait_until(lambda: trim("-y")[0]["start_offset"] == 8)
