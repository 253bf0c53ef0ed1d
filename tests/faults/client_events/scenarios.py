"""The events. A scenario gets a new deployment, and yields the name of each event once it has happened."""

import os
import time
from contextlib import ExitStack, contextmanager

from client.elections import elect_leaders
from client.groups import committed
from client.reassignments import reassign
from client.topics import NewTopic, add_partitions, create_topics, delete_topics
from protocol.ids import TopicPartition
from tests.faults.client_events.deployment import REPLICAS
from tests.faults.client_events.logs import DEADLINE_S
from tests.support.disk_images import mounted_image
from tests.support.kafka_commands import Commands
from tests.support.needs import needs_tool
from tests.support.small_disks import can_mount, filled, small_disk
from tests.support.waiting import poll, wait_until

SCENARIOS = {}
LOST_RECORDS = 200
HOLE_S = 10
REPAIR = "a hole is repaired"
"""Apache Kafka has no such event."""


def scenario(function):
    SCENARIOS[function.__name__] = function
    return function


@scenario
def change_leaders(deployment):
    """The group coordinators move too."""
    with deployment.running(), deployment.connect() as client:
        wanted = {partition: REPLICAS[each.leader_id % 3] for partition, each in deployment.logs.describe().items()}
        assert not reassign(client, wanted)
        elect_leaders(client, wanted)
        deployment.await_metadata(
            lambda found: all(found[each].leader_id == wanted[each][0] for each in wanted), "all leaders have changed"
        )
        yield "all leaders change"


@scenario
def restart_in_turn(deployment):
    with deployment.running():
        for node in deployment.nodes.values():
            node.stop()
            node.start()
            deployment.await_in_sync()
        yield "rolling restart"


@scenario
def kill_one(deployment):
    with deployment.running():
        deployment.nodes[1].kill()
        yield "kill -9 of one node"
        deployment.nodes[1].start()
        deployment.await_in_sync()
        yield "the killed node returns"


@scenario
def kill_all(deployment):
    with deployment.running():
        deployment.cluster.kill()
        _start_all(deployment)
        yield "kill -9 of all nodes"


@scenario
def cut_power(deployment):
    """The clients survive, and return to logs that end before their positions."""
    with _without_power(deployment) as lost:
        _start_all(deployment)
        _check_lost(deployment, lost)
        yield "power failure of all nodes"


@scenario
def cut_power_and_refill(deployment):
    """The consumers' old positions are valid offsets again when they return."""
    with _without_power(deployment) as lost:
        with deployment.paused():
            _start_all(deployment)
            _check_lost(deployment, lost)
            deployment.logs.append(deployment.partitions, 2 * LOST_RECORDS)
        yield "power failure, and the logs grow again"


@scenario
def cut_power_with_idle_topic(deployment):
    """Most libraries commit nothing for a partition without records, so a rebalance would skip its first ones."""
    deployment.partitions = deployment.main_partitions
    _stop_writing_second_topics(deployment)
    with _without_power(deployment) as lost:
        with deployment.paused():
            _start_all(deployment)
            _check_lost(deployment, lost)
            _start_writing_second_topics(deployment)
            deployment.logs.append(deployment.partitions, 2 * LOST_RECORDS)
        deployment.judged_from_start = deployment.second_partitions
        yield "power failure, and an idle topic gets records"


@scenario
def repair(deployment):
    """Every consumer runs into a hole, which can be filled only once one replica is whole again."""
    with deployment.running():
        commands, last = Commands(deployment.cluster.bootstrap), []
        with deployment.paused():
            for _ in range(2):  # The fetches that are in flight take the first records.
                deployment.logs.append(deployment.main_partitions, 5)
                time.sleep(1)
            for node in deployment.nodes.values():
                paths = [max(node.data.glob(f"{each}/*.log")) for each in deployment.main_partitions]
                last = [(path, path.stat().st_size - 3) for path in paths]
                _flip(last)
            assert "damaged" in commands.run("cluster scrub").out
        time.sleep(HOLE_S)
        _flip(last)
        wait_until(lambda: not commands.run("cluster scrub").code, "all holes are filled", DEADLINE_S)
        yield REPAIR


def _flip(places):
    for path, position in places:
        with path.open("r+b") as file:
            os.pwrite(file.fileno(), bytes([os.pread(file.fileno(), 1, position)[0] ^ 1]), position)


@scenario
def grow_topic(deployment):
    with deployment.running(), deployment.connect() as client:
        topics = [each.main_topic for each in deployment.applications]
        add_partitions(client, dict.fromkeys(topics, 4))
        _expect(deployment, [TopicPartition(topic, 3) for topic in topics])
        yield "more partitions"


@scenario
def delete_topic(deployment):
    yield from _delete_and_create_again(deployment, only_paused=None)


@scenario
def delete_topic_unpaused(deployment):
    """The clients see the deletion reach one node after another, and must fare as well as paused ones."""
    yield from _delete_and_create_again(deployment, only_paused="aiokafka")


def _delete_and_create_again(deployment, only_paused):
    """The new topic does not reach the consumers' old positions during the observation."""
    with deployment.running(second_topics_start=3000):
        _stop_writing_second_topics(deployment)
        # If aiokafka learns of it before its coordinator, it rejoins at once, and finds the new topic minutes later.
        with deployment.paused(only_paused):
            _delete_second_topics(deployment)
            _await_latest_metadata(deployment)
        yield "a subscribed topic is deleted"
        _create_second_topics(deployment)
        yield "the deleted topic is created again"


@scenario
def replace_topic(deployment):
    """The consumers' old positions are valid offsets of the new topic, so no fetch by name fails."""
    with deployment.running():
        _stop_writing_second_topics(deployment)
        ends = deployment.logs.append(deployment.second_partitions)
        with deployment.paused():
            _delete_second_topics(deployment)
            _create_second_topics(deployment)
            deployment.logs.append(ends, max(ends.values()))
        deployment.judged_from_start = deployment.second_partitions
        yield "a topic is replaced by a longer one"


@scenario
def trim_topic(deployment):
    with deployment.running():
        partitions = deployment.judged_from_start = deployment.main_partitions
        with deployment.paused():
            for _ in range(3):  # Fetches that are already waiting get the first records.
                ends = deployment.logs.append(partitions)
            deployment.logs.append(partitions)
            deployment.trim(ends)
        yield "a trim passes the consumer"


@scenario
def fill_disk(deployment):
    """Apache Kafka exits when its only disk is full, and is started again once there is space."""
    needs_tool(can_mount(), "root, to mount a small disk")
    node, disk = deployment.nodes[3], deployment.directory / "disk"
    node.data = disk / "data"
    with small_disk(disk, 64), deployment.running():
        with filled(disk):
            wait_until(
                lambda: all(deployment.logs.describe()[each].leader_id != node.id for each in deployment.partitions),
                "the full node leads no partition",
                DEADLINE_S,
            )
            yield "one disk is full"
        if node.is_kafka:
            node.kill()
            node.start()
        deployment.await_in_sync()
        yield "the full disk has space again"


def _start_all(deployment):
    deployment.cluster.spawn()
    for node in deployment.nodes.values():
        node.await_ready()
    deployment.await_in_sync()


@contextmanager
def _without_power(deployment):
    """Cuts the power of real ext4 when the groups' offsets are on disk, but the last records that they cover are not.
    Yields those records' values."""
    with ExitStack() as stack:
        disks = [stack.enter_context(mounted_image(node.data)) for node in deployment.nodes.values()]
        stack.enter_context(deployment.running())
        synced = _stored_values(deployment)
        for disk in disks:
            disk.write_back_all()
        ends = deployment.logs.append(deployment.partitions, LOST_RECORDS)
        lost = {values[ends[partition] - 1] for partition, values in deployment.logs.read(ends).items()}
        _await_commits(deployment, ends)
        for disk in disks:
            for file in disk.path.glob("__consumer_offsets-*/*.log"):
                disk.write_back(file)
        for node in deployment.nodes.values():
            node.process.kill()
        deployment.cluster.kill()
        sent = {value for each in deployment.applications for values in each.sent.values() for value in values}
        deployment.removed |= sent - synced
        for disk in disks:
            disk.cut_power()
        yield lost


def _await_commits(deployment, ends):
    def find_behind():
        found = {key: at.offset for each in deployment.applications for key, at in committed(client, each.name).items()}
        return [partition for partition, end in ends.items() if found.get(partition, 0) < end]

    with deployment.connect() as client:
        poll(find_behind, lambda behind: not behind, "all groups have committed", DEADLINE_S, pause_s=0.5)


def _stored_values(deployment):
    return {value for values in deployment.logs.read(deployment.partitions).values() for value in values.values()}


def _check_lost(deployment, lost):
    assert lost - _stored_values(deployment), "the kernel has written everything back, so nothing is tested"


def _await_latest_metadata(deployment):
    with deployment.connect() as client:
        create_topics(client, [NewTopic("marker", assignment=REPLICAS[:1])])
    deployment.await_metadata(lambda found: ("marker", 0) in found, "all nodes have the latest metadata")


def _expect(deployment, partitions):
    deployment.new_partitions = partitions
    deployment.partitions = deployment.partitions + partitions
    deployment.await_in_sync()


def _stop_writing_second_topics(deployment):
    for each in deployment.applications:
        each.write_only_to(each.main_topic)
    wait_until(lambda: not any(each.count_pending(each.second_topic) for each in deployment.applications))


def _delete_second_topics(deployment):
    with deployment.connect() as client:
        delete_topics(client, [each.topic for each in deployment.second_partitions])
    deployment.partitions = deployment.main_partitions
    for each in deployment.applications:
        deployment.removed.update(each.sent[each.second_topic])
        deployment.logs.start_offsets.pop((each.second_topic, 0), None)


def _create_second_topics(deployment):
    """With auto-creation, some clients have created theirs already. The leader stays the same, because aiokafka may
    otherwise keep asking the old one for offsets, depending on when it last fetched metadata."""
    with deployment.connect() as client:
        create_topics(client, [NewTopic(each.topic, assignment=REPLICAS[:1]) for each in deployment.second_partitions])
    _start_writing_second_topics(deployment)


def _start_writing_second_topics(deployment):
    _expect(deployment, deployment.second_partitions)
    for each in deployment.applications:
        each.write_only_to(*each.topics)
