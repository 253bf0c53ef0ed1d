"""The steps of docs/develop/changing-applications.md, with two instances that keep reading."""

import signal
import subprocess
from contextlib import ExitStack

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition

from tests.support import java_tools
from tests.support.kafka_commands import Commands
from tests.support.manual import blocks, properties
from tests.support.node import running_node
from tests.support.waiting import DEADLINE_S, wait_until

PAGE = "develop/changing-applications"
PARTITIONS = 4
CLASSIC = {"heartbeat.interval.ms": "100"}

pytestmark = pytest.mark.extended


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    settings = {
        "group.initial.rebalance.delay.ms": "0",
        "group.consumer.min.heartbeat.interval.ms": "100",
        "group.consumer.heartbeat.interval.ms": "100",
        "group.consumer.assignment.interval.ms": "0",
        "offsets.topic.num.partitions": "1",
    }
    with running_node(tmp_path_factory.mktemp("changes"), settings) as running:
        yield running


def releases(title):
    return [properties(each) for each in blocks(PAGE, title, "properties")]


class Application:
    """Two instances with the default `auto.offset.reset`. Each restart happens while records arrive."""

    def __init__(self, node, name):
        self.name, self.run = name, Commands(node.bootstrap)
        self.client = {"bootstrap.servers": node.bootstrap}
        self.instances, self.written, self.read = {}, set(), set()
        self.count = 0
        self.create_topic(name)

    def create_topic(self, topic):
        self.run.text(f"topic create {topic} -p {PARTITIONS}")
        wait_until(lambda: not self.run.run(f"group seek {self.name} -t {topic} --to start -y").code)

    def write(self, topic=None, partitions=range(PARTITIONS)):
        producer = Producer(self.client)
        for partition in partitions:
            self.written.add(value := str(len(self.written)))
            producer.produce(topic or self.name, value, partition=partition)
        assert not producer.flush(DEADLINE_S)

    def start(self, number, settings, topics=None, *, assigns=False):
        settings = {key: value.replace("shop-1", f"shop-{number}") for key, value in settings.items()}
        settings |= {"group.id": self.name, "topic.metadata.refresh.interval.ms": "500"}
        consumer = self.instances[number] = Consumer(self.client | settings)
        if assigns:
            consumer.assign([TopicPartition(self.name, each) for each in range(number, PARTITIONS, 2)])
        else:
            consumer.subscribe(topics or [self.name])

    def stop(self, *numbers):
        for number in numbers:
            self.instances.pop(number).close()

    def poll(self):
        """Returns the number of partitions of each instance."""
        for consumer in self.instances.values():
            while (message := consumer.poll(0.02)) is not None:
                assert message.error() is None
                self.read.add(message.value().decode())
                self.count += 1
        return [len(each.assignment()) for each in self.instances.values()]

    def settle(self, partitions=PARTITIONS):
        def is_settled():
            counts = self.poll()
            return all(counts) and sum(counts) >= partitions and self.read == self.written

        wait_until(is_settled, "each instance has partitions, and all records are read")

    def start_all(self, settings, **how):
        self.write()
        for number in (0, 1):
            self.start(number, settings, **how)
        self.settle()

    def restart_in_turn(self, settings, topics=None):
        for number in (0, 1):
            self.stop(number)
            self.write()
            self.start(number, settings, topics)
            self.settle()

    def describe(self):
        (listed,) = (each for each in self.run.rows("group list") if each["group"] == self.name)
        return listed | self.run.rows(f"group describe {self.name}")[0]


@pytest.fixture
def app(node, unique):
    application = Application(node, unique("shop"))
    yield application
    application.stop(*list(application.instances))


def test_partitions_are_added(app):
    alter, seek = (
        each.replace("orders", app.name).replace("nightly", f"{app.name}-nightly").removeprefix("barnabas ")
        for each in blocks(PAGE, "Adding partitions", "sh")
    )
    app.run.text(f"group seek {app.name}-nightly -t {app.name} --to start -y")
    app.start_all(CLASSIC)
    assert f"the group {app.name}-nightly (stopped" in app.run.run(f"{alter} -y").errors
    app.write(partitions=[4, 5])
    app.settle(6)
    assert [(row["partition"], row["new_offset"]) for row in app.run.rows(seek)] == [(4, 0), (5, 0)]


def test_the_assignor_changes(app):
    app.start_all(CLASSIC | {"partition.assignment.strategy": "range"})
    for release in releases("Changing the assignor"):
        app.restart_in_turn(CLASSIC | release)
    assert app.describe()["assignor"] == "roundrobin"


def test_librdkafka_becomes_cooperative_after_a_stop(app):
    app.start_all(CLASSIC)
    app.stop(0, 1)
    app.start_all(CLASSIC | {"partition.assignment.strategy": "cooperative-sticky"})
    assert app.describe()["assignor"] == "cooperative-sticky"


@pytest.mark.parametrize("assignor", ["range", "cooperative-sticky"])
def test_the_protocol_changes_and_goes_back(app, assignor):
    old, [new] = CLASSIC | {"partition.assignment.strategy": assignor}, releases("Moving to the consumer protocol")
    app.start_all(old)
    app.restart_in_turn(new)
    assert app.describe()["type"] == "consumer"
    app.restart_in_turn(old)
    assert app.describe()["type"] == "classic"


def test_instances_get_ids_and_then_other_topics_and_timeouts(app):
    [release], other = releases("Giving instances an id"), f"{app.name}-refunds"
    app.create_topic(other)
    app.start_all(CLASSIC)
    app.restart_in_turn(CLASSIC | release)
    timeouts = {"session.timeout.ms": "120000", "max.poll.interval.ms": "600000"}
    app.restart_in_turn(CLASSIC | release | timeouts, [app.name, other])
    app.write(other)
    app.settle(2 * PARTITIONS)
    assert sorted(each["instance"] for each in app.describe()["members"]) == ["shop-0", "shop-1"]


def test_assigning_instances_continue_at_the_groups_offsets(app):
    app.start_all(CLASSIC)
    app.stop(0)
    app.settle()  # If librdkafka is closed during a rebalance, it leaves the group before its last commit.
    app.stop(1)
    app.start_all({}, assigns=True)
    assert app.count == 2 * PARTITIONS, "no record is read twice"


@pytest.mark.long
def test_java_becomes_cooperative_in_two_steps(app, node, tmp_path):
    processes, output = {}, tmp_path / "read"

    def restart(number, *assignors):
        if old := processes.get(number):
            old.send_signal(signal.SIGTERM)
            old.wait(DEADLINE_S)
        app.write()
        classes = ",".join(f"org.apache.kafka.clients.consumer.{each}Assignor" for each in assignors)
        words = ("--bootstrap-server", node.bootstrap, "--topic", app.name, "--group", app.name, "--command-property")
        line = java_tools.command("4.4.0", "console-consumer", *words, f"partition.assignment.strategy={classes}")
        processes[number] = stack.enter_context(subprocess.Popen(line, stdout=stack.enter_context(output.open("a"))))
        stack.callback(processes[number].kill)
        wait_until(lambda: (group := app.describe())["state"] == "Stable" and len(group["members"]) == len(processes))
        wait_until(lambda: app.written <= set(output.read_text().split()), "all records are read")

    with ExitStack() as stack:
        for assignors in (["Range"], ["CooperativeSticky", "Range"], ["CooperativeSticky"]):
            for number in (0, 1):
                restart(number, *assignors)
        # A cooperative group rebalances a second time, and meanwhile it is described without an assignor.
        wait_until(lambda: app.describe()["assignor"] == "cooperative-sticky", "the assignor is cooperative-sticky")
