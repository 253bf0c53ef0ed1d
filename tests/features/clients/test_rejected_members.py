"""The node's log, `explain group` and `doctor` say why a group has rejected a consumer, and what to change."""

from contextlib import closing

import pytest
from confluent_kafka import Consumer

from tests.support.kafka_commands import Commands
from tests.support.node import running_node
from tests.support.waiting import wait_until


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    settings = {"group.initial.rebalance.delay.ms": "0", "offsets.topic.num.partitions": "1"}
    with running_node(tmp_path_factory.mktemp("rejected"), settings) as running:
        Commands(running.bootstrap).text("topic create orders")
        yield running


def subscribe(node, group, settings):
    consumer = Consumer({"bootstrap.servers": node.bootstrap, "group.id": group, "log_level": 0, **settings})
    consumer.subscribe(["orders"])
    return closing(consumer)


def find_notes(run, group):
    return [(each["kind"], each["remedy"]) for each in run.rows("doctor") if f"group {group} " in each["text"]]


@pytest.mark.parametrize(
    ("group", "old", "new", "remedy"),
    [
        ("assignor", {}, {"partition.assignment.strategy": "cooperative-sticky"}, "partition.assignment.strategy"),
        ("instance", *[{"group.protocol": "consumer", "group.instance.id": "web"}] * 2, "its own group.instance.id"),
    ],
)
def test_a_release_that_conflicts_with_a_running_member(node, group, old, new, remedy):
    run = Commands(node.bootstrap)
    with subscribe(node, group, old) as running:
        wait_until(lambda: running.poll(0.05) is None and running.assignment())
        assert "rejected" not in run.rows(f"explain group {group}")[0]
        with subscribe(node, group, new):
            (rejected,) = wait_until(lambda: run.rows(f"explain group {group}")[0].get("rejected"))
        assert remedy in rejected["remedy"] and rejected["remedy"] in run.text(f"explain group {group} --table")
        assert find_notes(run, group) == [("member-rejected-recently", rejected["remedy"])]
    wait_until(lambda: f"group {group} rejected 'rdkafka' at 127.0.0.1" in node.log_text())
    assert rejected["remedy"] in node.log_text()


def test_a_first_member_that_leaves_no_group_behind(node):
    run = Commands(node.bootstrap)
    with subscribe(node, "first", {"group.protocol": "consumer", "group.remote.assignor": "sticky"}):
        wait_until(lambda: "the brokers have no assignor sticky" in run.refusal("explain group first"))
