"""The commands warn before added partitions stop a Kafka Streams application, and give the cause afterwards."""

import json
from contextlib import closing

import pytest
from confluent_kafka import Consumer, TopicPartition

from client.addresses import parse_addresses
from client.client import Client
from protocol.messages.streams_group_heartbeat import StreamsGroupHeartbeatRequest as Heartbeat
from tests.support.kafka_commands import Commands
from tests.support.node import running_node
from tests.support.streams_member import StreamsMember
from tests.support.waiting import wait_until


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    settings = {"group.initial.rebalance.delay.ms": "0", "group.streams.initial.rebalance.delay.ms": "0"}
    with running_node(tmp_path_factory.mktemp("streams"), settings | {"offsets.topic.num.partitions": "1"}) as running:
        yield running


@pytest.fixture
def run(node):
    return Commands(node.bootstrap)


@pytest.fixture
def client(node):
    with Client(parse_addresses(node.bootstrap)) as connected:
        yield connected


@pytest.fixture
def topic(run, unique):
    run.text(f"topic create {(name := unique('orders'))} -p 2")
    return name


def grow(run, topic, count):
    done = run.run(f"topic alter {topic} -p {count}")
    assert done.code == 0
    return [each for each in done.errors.splitlines() if "Kafka Streams" in each]


def explain(run, group):
    return " ".join(run.rows(f"explain group {group}")[0]["explanation"])


def start(client, group, tasks, *subtopologies):
    member = StreamsMember(client, group, "a", subtopologies=subtopologies)
    member.take(tasks)
    return member


def test_an_application_with_state_is_named_before_and_explained_after(run, client, topic, tmp_path):
    member, changelog = StreamsMember(client, f"{topic}-app", "a", topic), f"{topic}-app-store-changelog"
    member.take(2)
    file = tmp_path / "cluster.yaml"
    file.write_text(json.dumps({"topics": {topic: {"partitions": 3}}}))
    warning = (
        f"application {topic}-app will stop when this topic has more partitions than its internal topic {changelog}"
    )
    assert warning in run.run(f"apply {file} --dry-run").errors
    assert warning in grow(run, topic, 3)[0]

    member.take(0)
    cause = f"because the number of partitions is 3 in {topic}, but 2 in its internal topic {changelog}. To run"
    assert f"No task is running, {cause}" in explain(run, f"{topic}-app")
    member.leave()
    assert f"the application cannot run, {cause}" in explain(run, f"{topic}-app")
    run.text(f"topic delete {changelog} -y")
    wait_until(lambda: "cannot run" not in explain(run, f"{topic}-app"))


def test_a_stopped_application_is_named_only_once_a_topic_outgrows_its_largest_input(run, client, topic):
    run.text(f"topic create {topic}-large -p 4")
    store = Heartbeat.TopicInfo(name=f"{topic}-app-store-changelog")
    part = Heartbeat.Subtopology(
        subtopology_id="0", source_topics=[topic, f"{topic}-large"], state_changelog_topics=[store]
    )
    start(client, f"{topic}-app", 4, part).leave()
    assert grow(run, topic, 4) == [] and "cannot run" not in explain(run, f"{topic}-app")
    stopping, other_inputs = grow(run, topic, 5)
    assert "which has 4" in stopping and other_inputs.endswith(f"joins them with this topic: {topic}-large (4)")


def test_an_application_without_state_is_not_named(run, client, topic):
    member = start(client, f"{topic}-app", 2, Heartbeat.Subtopology(subtopology_id="0", source_topics=[topic]))
    assert grow(run, topic, 3) == []
    member.take(3)


@pytest.mark.parametrize("fixed_count", [0, 5])
def test_a_repartition_topic_matters_unless_the_application_sets_its_size(run, client, topic, fixed_count):
    middle = Heartbeat.TopicInfo(name=f"{topic}-app-keys-repartition", partitions=fixed_count)
    writer = Heartbeat.Subtopology(subtopology_id="0", source_topics=[topic], repartition_sink_topics=[middle.name])
    reader = Heartbeat.Subtopology(subtopology_id="1", repartition_source_topics=[middle])
    start(client, f"{topic}-app", 2 + (fixed_count or 2), writer, reader).leave()
    assert [" may stop " in each for each in grow(run, topic, 6)] == [True] * (not fixed_count)
    assert (f"but 2 in its internal topic {middle.name}" in explain(run, f"{topic}-app")) == (not fixed_count)


def test_a_classic_application_is_recognized_by_its_internal_topics(node, run, topic):
    for group in ("app", "app-eu", "small"):
        run.text(f"group seek {topic}-{group} -t {topic} --to start -y")
    run.text(f"topic create {topic}-app-eu-sums-changelog {topic}-plain-sums-changelog -p 2")
    run.text(f"topic create {topic}-small-sums-changelog -p 1")
    with closing(Consumer({"bootstrap.servers": node.bootstrap, "group.id": f"{topic}-plain"})) as consumer:
        consumer.subscribe([topic])
        wait_until(lambda: consumer.poll(0.05) is None and consumer.assignment())
        consumer.commit(offsets=[TopicPartition(topic, 0, 0)], asynchronous=False)
        (warning,) = grow(run, topic, 3)
    run.text(f"topic create {topic}-rates -p 3")
    for group in ("app", "app-eu"):
        run.text(f"group seek {topic}-{group} -t {topic}-rates --to start -y")
    (other_inputs,) = (each for each in grow(run, topic, 4) if "other inputs" in each)
    assert f"{topic}-app-eu has" in other_inputs and other_inputs.endswith(f"{topic}-rates (3)")
    assert "other inputs" not in str(grow(run, f"{topic} {topic}-rates", 5))
    assert f"application {topic}-app-eu may stop" in warning and f"{topic}-app-eu-sums-changelog" in warning
