"""Ordinary events raise no alarm, and an unsafe cluster does."""

import time

import pytest
import yaml

from client.addresses import parse_addresses
from client.client import Client
from client.schemas.registry import Definition, Registry
from protocol.messages.alter_partition_reassignments import AlterPartitionReassignmentsRequest as Reassign
from protocol.messages.alter_partition_reassignments import AlterPartitionReassignmentsResponse
from tests.features.apply.support import rows
from tests.support.cluster import BROKER, COMBINED, CONTROLLER, Cluster, running_cluster
from tests.support.kafka_commands import Commands
from tests.support.librdkafka import producer, read_all
from tests.support.node import running_node
from tests.support.ports import free_ports
from tests.support.waiting import DEADLINE_S, wait_until

pytestmark = pytest.mark.extended


def test_a_broker_deletes_the_logs_that_were_removed_while_it_was_down(tmp_path):
    with running_cluster(Cluster(tmp_path, [COMBINED, BROKER], {"default.replication.factor": "2"})) as cluster:
        first, second = cluster.nodes.values()
        commands = Commands(first.bootstrap)
        commands.text("topic create deleted again moved kept")
        assert yaml.safe_load(commands.text("export --no-schemas"))["topics"]["kept"]["replicas"] == 2
        wait_until(lambda: len(list(second.data.glob("[a-z]*-0"))) == 4)
        second.stop()
        commands.text("topic delete deleted again -y")
        commands.text("topic create again")
        commands.text("cluster reassign moved --brokers 1 --replicas 1 -y")
        commands.text("cluster reassign kept --brokers 1 --replicas 1 -y")
        with Client(parse_addresses(first.bootstrap)) as client:
            partition = Reassign.ReassignablePartition(partition_index=0, replicas=[1, 2])
            request = Reassign(topics=[Reassign.ReassignableTopic(name="kept", partitions=[partition])])
            client.ask(request, AlterPartitionReassignmentsResponse)
        second.start()
        assert not list(second.data.glob("kept-0.*")), "a replica that was assigned again keeps its log"
        assert sorted(each.name for each in second.data.glob("[a-z]*-0")) == ["again-0", "kept-0"]
        assert not list(second.data.glob("*-stray")) and "Safeguard" not in second.log_text()
        (note,) = (each for each in rows(commands.run("doctor")) if each["kind"] == "topic-replicas")
        assert note["text"].endswith(": moved")


def test_doctor_names_the_controllers_without_a_vote(tmp_path):
    with running_cluster(Cluster(tmp_path, [COMBINED])) as cluster:
        commands = Commands(cluster.bootstrap)
        for node_id, roles in {2: CONTROLLER, 3: COMBINED, 4: BROKER}.items():
            cluster.add(node_id, roles).start()
        (found,) = (each for each in rows(commands.run("doctor")) if each["kind"] == "controller-without-vote")
        assert found["severity"] == "warning" and found["text"].startswith("controller 2, 3 is not a voter")
        assert "barnabas cluster grow" in found["remedy"]


def test_the_registry_works_behind_a_published_port(tmp_path):
    published, port = free_ports(2)
    settings = {"advertised.listeners": f"PLAINTEXT://127.0.0.1:{published}", "gateway.registry.port": str(port)}
    with running_node(tmp_path, settings), Registry(f"http://127.0.0.1:{port}") as registry:
        assert registry.register("orders-value", Definition('"int"')) == 1


def test_an_old_key_expires_although_its_topic_is_compacted_all_the_time(tmp_path):
    quick = {"log.retention.check.interval.ms": "50", "log.initial.task.delay.ms": "0", "log.cleaner.backoff.ms": "50"}
    with running_node(tmp_path, quick) as node:
        commands, writer, hour_ms = Commands(node.bootstrap), producer(node.bootstrap), 3_600_000
        commands.text(f"topic create t -c cleanup.policy=compact,delete -c segment.ms={hour_ms // 2}")
        commands.text("config set topic t min.cleanable.dirty.ratio=0")
        for key, hours in ((b"old", 100), (b"busy", 3), (b"busy", 2), (b"busy", 1)):
            writer.produce("t", key, key, timestamp=int(time.time() * 1000) - hours * hour_ms)
            assert writer.flush(DEADLINE_S) == 0

        def values():
            return [each.value for each in read_all(node.bootstrap, "t", 1)]

        wait_until(lambda: values() == [b"old", b"busy", b"busy"], "it is compacted")
        commands.text(f"config set topic t retention.ms={50 * hour_ms} -y")
        wait_until(lambda: values() == [b"busy", b"busy"], "the old key has expired")
