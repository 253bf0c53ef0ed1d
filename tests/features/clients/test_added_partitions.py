"""A running group reads added partitions from their beginning, and the commands name the groups that may not."""

import json
import shlex
from contextlib import closing

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition

from tests.support.kafka_commands import Commands
from tests.support.node import running_node
from tests.support.waiting import DEADLINE_S, wait_until

KEY = "barnabas.new.partitions.commit.enable"


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    settings = {"group.initial.rebalance.delay.ms": "0", "offsets.topic.num.partitions": "1"}
    settings |= {"group.consumer.min.heartbeat.interval.ms": "100", "group.consumer.heartbeat.interval.ms": "100"}
    with running_node(tmp_path_factory.mktemp("added"), settings) as running:
        yield running


@pytest.fixture
def run(node):
    return Commands(node.bootstrap)


@pytest.fixture
def topic(run, unique):
    run.text(f"topic create {(name := unique('orders'))}")
    return name


def subscribe(node, topic, group, *, commits=True, protocol="classic"):
    settings = {"bootstrap.servers": node.bootstrap, "group.id": group, "group.protocol": protocol}
    consumer = Consumer(settings | {"enable.auto.commit": False})
    consumer.subscribe([topic])
    wait_until(lambda: consumer.poll(0.05) is None and consumer.assignment())
    if commits:
        consumer.commit(offsets=[TopicPartition(topic, 0, 0)], asynchronous=False)
    return closing(consumer)


def stored(consumer, topic):
    return consumer.committed([TopicPartition(topic, 1)], DEADLINE_S)[0].offset


@pytest.mark.parametrize("protocol", ["classic", "consumer"])
def test_a_running_group_reads_the_records_from_before_it_found_the_partition(node, run, topic, protocol):
    with subscribe(node, topic, topic, protocol=protocol) as consumer:
        assert run.run(f"topic alter {topic} -p 2").errors == ""
        producer = Producer({"bootstrap.servers": node.bootstrap})
        producer.produce(topic, b"early", partition=1)
        assert not producer.flush(DEADLINE_S)
        consumer.list_topics(timeout=DEADLINE_S)  # This refreshes its metadata.
        assert wait_until(lambda: consumer.poll(0.05)).value() == b"early"
        assert stored(consumer, topic) == 0


def test_the_groups_that_get_no_commit_are_named(node, run, topic, tmp_path):
    run.text(f"group seek {topic}-stopped -t {topic} --to start -y")
    file = tmp_path / "cluster.yaml"
    file.write_text(json.dumps({"topics": {topic: {"partitions": 3}}}))
    with subscribe(node, topic, f"{topic}-fine"), subscribe(node, topic, f"{topic}-cache", commits=False):
        planned, altered = run.run(f"apply {file} --dry-run"), run.run(f"topic alter {topic} -p 3")
    assert (planned.code, altered.code) == (1, 0)
    for done in (planned, altered):
        cache, stopped = done.errors.splitlines()
        assert f"the group {topic}-cache (no committed offsets in this topic) may skip" in cache
        assert f"the group {topic}-stopped (stopped, or using assign()) may skip" in stopped
        assert "chooses its own start offsets needs nothing" in stopped
    remedy = " ".join(shlex.split(stopped.partition(": barnabas ")[2]))
    assert [(row["partition"], row["new_offset"]) for row in run.rows(f"{remedy} -y")] == [(1, 0), (2, 0)]


def test_without_the_commits_a_running_group_is_named(node, run, topic):
    run.text(f"config set cluster {KEY}=false")
    try:
        with subscribe(node, topic, topic) as consumer:
            done = run.run(f"topic alter {topic} -p 2")
            assert done.code == 0 and f"the group {topic} may skip" in done.errors and KEY in done.errors
            assert stored(consumer, topic) < 0
    finally:
        run.text(f"config unset cluster {KEY}")


def test_a_user_with_few_rights_is_told_about_the_groups_that_it_may_see(tmp_path):
    settings = {"group.initial.rebalance.delay.ms": "0", "offsets.topic.num.partitions": "1"}
    settings["authorizer.class.name"] = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"
    with running_node(tmp_path, settings | {"allow.everyone.if.no.acl.found": "true"}) as node:
        run = Commands(node.bootstrap)
        run.text("topic create orders")
        for group in ("stopped", "foreign"):
            run.text(f"group seek {group} -t orders --to start -y")
        run.text("acl allow User:other read group foreign")
        run.text("acl allow User:ANONYMOUS describe,cluster-action cluster")
        with subscribe(node, "orders", "running"):
            done = run.run("topic alter orders -p 2")
        assert done.code == 0
        running, stopped, foreign = done.errors.splitlines()
        assert "the group running will read" in running and "may skip" not in running
        assert "not checked (No right to describe-configs cluster)" in running
        assert "the group stopped (stopped, or using assign()) may skip" in stopped
        assert "the group foreign was not checked" in foreign
        (described,) = run.rows(running.rpartition(": barnabas ")[2])
        assert [(each["partition"], each["offset"]) for each in described["partitions"]] == [(0, 0), (1, 0)]


@pytest.mark.parametrize("change", ["topic alter {} -c", "config set topic {}"])
def test_turning_compaction_on_warns_of_records_without_a_key(run, topic, change):
    def is_warned(policy):
        done = run.run(f"{change.format(topic)} cleanup.policy={policy}")
        assert done.code == 0
        return "records without a key" in done.errors

    assert [is_warned(each) for each in ("delete", "delete,compact", "compact")] == [False, True, False]
