"""Our commands print the same as Apache Kafka's tools for its share groups and streams groups."""

from __future__ import annotations

import json
from collections.abc import Iterator
from pathlib import Path

import pytest

from client.addresses import parse_addresses
from client.client import Client
from client.groups import commit
from protocol.ids import TopicPartition
from tests.kafka.tools.own_commands import NAMES
from tests.support.apache_kafka import ApacheKafka
from tests.support.kafka_commands import command, output
from tests.support.kafka_peer import VERSION
from tests.support.kafka_tools import shared_tools
from tests.support.queues import PATIENT, holding
from tests.support.streams_member import StreamsMember

pytestmark = pytest.mark.long

MAINS = {name: main for main, name in NAMES.items()}
PROPERTIES = {
    "offsets.topic.num.partitions": "1",
    "share.coordinator.state.topic.num.partitions": "1",
    **PATIENT,
}
VIEWS = [f"{view}{more}" for view in ("", " --members", " --state") for more in ("", " --verbose")]
ALIKE = [
    *(f"kafka-groups --list {each}" for each in ("--share", "--group-type streams --protocol none", "--consumer")),
    *(f"kafka-share-groups --describe --group {group}{view}" for group in ("workers", "idle") for view in VIEWS),
    *(f"kafka-streams-groups --describe --group app{view}" for view in VIEWS),
    *(
        f"kafka-{kind}-groups {rest}"
        for kind in ("share", "streams")
        for rest in ("--list --state Stable", "--describe --group none")
    ),
    "kafka-share-groups --describe --group app",
    "kafka-share-groups --reset-offsets --group idle --topic jobs --to-offset 2 --execute",
    "kafka-share-groups --reset-offsets --group idle --all-topics --to-current --dry-run --export",
    "kafka-share-groups --delete-offsets --group workers --topic jobs",
    "kafka-share-groups --delete-offsets --group idle --topic none",
    *(
        f"kafka-streams-groups --group {rest}"
        for rest in (
            "app --reset-offsets --all-input-topics --to-earliest --execute",
            "app --delete-offsets --input-topic jobs",
            "stopped --reset-offsets --input-topic jobs:0 --to-offset 2 --execute",
            "stopped --reset-offsets --all-input-topics --shift-by -1 --dry-run",
            "stopped --reset-offsets --all-input-topics --by-duration P1D --dry-run --export",
            "stopped --reset-offsets --input-topic app-store-changelog --to-latest --dry-run",
            "stopped --delete-offsets --input-topic app-store-changelog",
            "none --reset-offsets --input-topic jobs --to-latest --dry-run",
            "none --delete-offsets --input-topic jobs",
        )
    ),
]


@pytest.fixture
def address(tmp_path: Path) -> Iterator[str]:
    kafka = ApacheKafka(tmp_path, properties=PROPERTIES, heap="256m")
    kafka.format("--standalone")
    try:
        yield kafka.start().bootstrap
    finally:
        kafka.kill()


def stopped_application(client: Client, group: str) -> None:
    member = StreamsMember(client, group, "one", "jobs")
    member.take(1)
    member.leave()
    commit(client, group, {TopicPartition("jobs", 0): 3})


def test_our_commands_serve_queues_and_streams_of_apache_kafka(address: str) -> None:
    def ours(line: str) -> str:
        return output(f"{line} -b {address}").decode()

    ours("topic create jobs")
    ours("produce jobs a b c d e")
    assert ours(r"consume jobs -q workers -n 2 -f %v") == "ab"
    assert ours(r"consume jobs -q idle -e -f %v") == "abcde"
    with Client(parse_addresses(address)) as client:
        holding(client, "workers", "jobs", 1)
        StreamsMember(client, "app", "one", "jobs").take(1)
        StreamsMember(client, "early", "one", "absent").beat()
        stopped_application(client, "stopped")
        described = json.loads(ours("group describe workers"))
        assert (described["type"], described["lag"]) == ("share", 3)
        assert json.loads(ours("group describe app"))["members"][0]["active_tasks"] == ["0_0"]
        assert "jobs-0: 3 records from offset" in ours("explain group workers")
        assert "it reads absent, which does not exist" in ours("explain group early")
        assert "the streams group early is not running any tasks" in command(f"doctor -b {address}").out
        assert {each["group"]: each["lag"] for each in json.loads(ours("top -n 1"))["groups"]}["workers"] == 3

        different = []
        for line in ALIKE:
            name, *words = f"{line} --bootstrap-server {address}".split()
            theirs, own = shared_tools(VERSION).run(MAINS[name], words), command(" ".join([name, *words]))
            if (theirs.code, theirs.out) != (own.code, own.out):
                different.append(f"{line}\n{theirs.code} {theirs.out!r}\n{own.code} {own.out!r}")
        assert not different, "\n".join(different)

        stopped_application(client, "twin")
        for rest in ("--delete-offsets --all-input-topics", "--delete --delete-all-internal-topics"):
            line = f"{rest} --bootstrap-server {address} --group"
            theirs = shared_tools(VERSION).run(MAINS["kafka-streams-groups"], [*line.split(), "twin"])
            assert command(f"kafka-streams-groups {line} stopped").out == theirs.out.replace("twin", "stopped")
    assert json.loads(ours("group delete-offsets idle -t jobs -y"))["result"] == "deleted"
    assert json.loads(ours("group delete idle -y"))["result"] == "deleted"
