"""A group that uses the consumer protocol, as commands and metrics show it."""

from __future__ import annotations

import json
from collections.abc import Iterator
from typing import Any, NamedTuple

import pytest
from confluent_kafka import Consumer, Producer

from commands.client.main import main
from commands.kafka import consumer_groups
from tests.support.metrics_page import samples_of, scrape
from tests.support.node import BarnabasNode, running_node
from tests.support.ports import free_ports
from tests.support.waiting import wait_until

RECORDS = 60
GROUP = "shop"


class Shop(NamedTuple):
    node: BarnabasNode
    members: list[Consumer]

    def is_shared(self) -> bool:
        """Polls, and returns whether each member has half of the partitions and all records are committed."""
        messages = [message for member in self.members if (message := member.poll(0.05)) is not None]
        assert [message.error() for message in messages if message.error()] == []
        if messages or any(len(member.assignment()) != 2 for member in self.members):
            return False
        return sum(offset for member in self.members for offset in committed(member)) == RECORDS


def committed(member: Consumer) -> list[int]:
    return [max(each.offset, 0) for each in member.committed(member.assignment())]


@pytest.fixture(scope="module")
def shop(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Shop]:
    intervals = {"group.consumer.min.heartbeat.interval.ms": "100", "group.consumer.heartbeat.interval.ms": "100"}
    properties = {"metrics.port": str(free_ports(1)[0]), "num.partitions": "4", **intervals}
    with running_node(tmp_path_factory.mktemp("consumers"), properties) as node:
        producer = Producer({"bootstrap.servers": node.bootstrap})
        for number in range(RECORDS):
            producer.produce("orders", b"one", partition=number % 4)
        producer.flush()
        settings = {"bootstrap.servers": node.bootstrap, "group.id": GROUP, "group.protocol": "consumer"}
        settings |= {"auto.offset.reset": "earliest", "auto.commit.interval.ms": "50"}
        members = [Consumer({**settings, "client.id": name}) for name in ("a", "b")]
        for member in members:
            member.subscribe(["orders"])
        shop = Shop(node, members)
        wait_until(shop.is_shared, "two partitions for each member")
        yield shop
        for member in members:
            member.close()


def answers(capsys: pytest.CaptureFixture[str], shop: Shop, *words: str) -> list[dict[str, Any]]:
    capsys.readouterr()
    assert main([*words, "-b", shop.node.bootstrap, "--json"]) == 0
    return [json.loads(line) for line in capsys.readouterr().out.splitlines()]


def test_the_group_is_described(shop: Shop, capsys: pytest.CaptureFixture[str]) -> None:
    [listed] = answers(capsys, shop, "group", "list")
    assert listed.items() >= {"group": GROUP, "state": "Stable", "type": "consumer"}.items()
    (group,) = answers(capsys, shop, "group", "describe", GROUP)
    assert (group["state"], group["assignor"], group["lag"]) == ("Stable", "uniform", 0)
    members = sorted((each["client"], each["protocol"], each["partitions"]) for each in group["members"])
    assert members == [("a", "consumer", 2), ("b", "consumer", 2)]


def test_kafkas_command_shows_epochs(shop: Shop, capsys: pytest.CaptureFixture[str]) -> None:
    words = ("--bootstrap-server", shop.node.bootstrap, "--describe", "--group", GROUP, "--members", "--verbose")
    assert consumer_groups.run(words) == 0
    _, head, *lines = capsys.readouterr().out.splitlines()
    assert head.split()[-4:] == ["CURRENT-EPOCH", "CURRENT-ASSIGNMENT", "TARGET-EPOCH", "TARGET-ASSIGNMENT"]
    for line in lines:
        epoch, assigned, target_epoch, target = line.split()[-4:]
        assert (epoch, assigned) == (target_epoch, target)
        assert assigned.startswith("orders:")


def test_the_reason_for_a_rebalance_is_explained(shop: Shop, capsys: pytest.CaptureFixture[str]) -> None:
    metrics = f"127.0.0.1:{shop.node.metrics_port}"
    (facts,) = answers(capsys, shop, "explain", "group", GROUP, "--metrics", metrics)
    assert facts["reason"] in ("a joins", "b joins")
    assert facts["waits_for"] == []
    assert answers(capsys, shop, "doctor", "--metrics", metrics) == []
    (look,) = answers(capsys, shop, "top", "-n", "1", "-i", "0.2")
    assert [(each["group"], each["state"], each["lag"]) for each in look["groups"]] == [(GROUP, "Stable", 0)]


def test_the_group_appears_in_the_metrics(shop: Shop) -> None:
    prefix = "kafka_server_group_coordinator_metrics_"
    found = {
        (each.name.removeprefix(prefix), *each.labels.values()): each.value
        for each in samples_of(scrape(shop.node.metrics_port))
        if each.name.startswith((prefix, "kafka_consumergroup_members"))
    }
    assert found["group_count", "consumer"] == found["consumer_group_count", "Stable"] == 1
    assert found["num_partitions", "active"] > found["num_partitions", "failed"] == 0
    assert found["group_count", "classic"] == found["consumer_group_count", "Empty"] == 0
    assert found["consumer_group_rebalance_count",] >= 2
    assert found["offset_commit_count",] >= 4
    assert found["kafka_consumergroup_members", GROUP] == 2


def test_offsets_change_only_without_members(shop: Shop, capsys: pytest.CaptureFixture[str]) -> None:
    words = ["group", "seek", GROUP, "--to", "start", "--yes", "-b", shop.node.bootstrap]
    assert main(words) == 1
    assert "2 member(s): stop them first" in capsys.readouterr().err
    for member in shop.members:
        member.close()
    assert main(words) == 0
    (group,) = answers(capsys, shop, "group", "describe", GROUP)
    assert (group["state"], group["lag"]) == ("Empty", RECORDS)
    (deleted,) = answers(capsys, shop, "group", "delete", GROUP, "--yes")
    assert (deleted["group"], deleted["result"]) == (GROUP, "deleted")
    assert answers(capsys, shop, "group", "list") == []


def test_members_of_both_protocols_share_a_group(shop: Shop, capsys: pytest.CaptureFixture[str]) -> None:
    settings = {"bootstrap.servers": shop.node.bootstrap, "group.id": "both"}
    members = [Consumer({**settings, "group.protocol": protocol}) for protocol in ("classic", "consumer")]
    for member in members:
        member.subscribe(["orders"])

    def is_shared() -> bool:
        for member in members:
            member.poll(0.05)
        return all(len(member.assignment()) == 2 for member in members)

    wait_until(is_shared, "two partitions for each member")
    words = ("--bootstrap-server", shop.node.bootstrap, "--describe", "--group", "both", "--members", "--verbose")
    assert consumer_groups.run(words) == 0
    last_column = [line.split()[-1] for line in capsys.readouterr().out.splitlines()[1:]]
    assert sorted(last_column) == ["UPGRADED", "false", "true"]
    (group,) = answers(capsys, shop, "group", "describe", "both")
    assert {each["protocol"] for each in group["members"]} == {"classic", "consumer"}
    for member in members:
        member.close()
