"""Kafka's tools for reassignments, elections, log directories and deletions change what they say they change."""

import json

import pytest

from tests.support.client_timeouts import without_socket_timeouts
from tests.support.cluster import BROKER, COMBINED, Cluster, running_cluster
from tests.support.kafka_commands import Commands, command
from tests.support.waiting import wait_until

pytestmark = pytest.mark.extended


class Tools:
    def __init__(self, cluster, directory):
        self.bootstrap = f"127.0.0.1:{cluster.nodes[1].port}"
        self._commands, self._file = Commands(self.bootstrap), directory / "partitions.json"

    def run(self, line, **entry):
        """FILE names a file with this entry for partition 0, saved as Windows PowerShell does."""
        self._file.write_text(json.dumps({"partitions": [{"partition": 0, **entry}]}), encoding="utf-16")
        return self._commands.run(line.replace("FILE", str(self._file)))

    def reassign(self, action, **entry):
        return self.run(f"kafka-reassign-partitions {action} --reassignment-json-file FILE", **entry)

    def directories(self, topic):
        """Returns the brokers and directories that have the topic's replicas."""
        found = json.loads(self.run(f"kafka-log-dirs --describe --topic-list {topic}").out.splitlines()[-1])
        return [
            (each["broker"], one["logDir"]) for each in found["brokers"] for one in each["logDirs"] if one["partitions"]
        ]

    def fill(self, topic, replicas, records):
        assert self.run(f"kafka-topics --create --topic {topic} --replica-assignment {replicas}").code == 0
        return command(
            f"kafka-producer-perf-test --topic {topic} --num-records {records} --record-size 1000 --throughput -1 "
            f"--producer-props acks=all bootstrap.servers={self.bootstrap}"
        )


@pytest.fixture(scope="module")
def tools(tmp_path_factory):
    directory = tmp_path_factory.mktemp("tools")
    cluster = Cluster(directory, [COMBINED] * 2, {"auto.leader.rebalance.enable": "false"})
    cluster.nodes[1].extra["log.dirs"] = f"{cluster.nodes[1].data},{directory / 'second'}"
    with running_cluster(cluster):
        yield Tools(cluster, directory)


def test_a_throttled_move_is_listed_cancelled_and_completed(tools):
    assert tools.fill("moved", "1", 6000).out.splitlines()[-1].startswith("6000 records sent, ")
    move = {"topic": "moved", "replicas": [2]}
    assert tools.reassign("--execute --throttle 1000", **move).code == 0
    assert "moved-0: replicas: 2,1. adding: 2. removing: 1." in tools.run("kafka-reassign-partitions --list").out
    assert "still in progress" in tools.reassign("--verify", **move).out
    assert tools.reassign("--execute", **move).code == 1
    assert "Successfully cancelled" in tools.reassign("--cancel", **move).out
    assert "replica set is 1 rather than 2" in tools.reassign("--verify", **move).out

    assert tools.reassign("--execute --throttle 900000000", **move).code == 0
    wait_until(lambda: "Clearing" in tools.reassign("--verify", **move).out, "the move ends")
    wait_until(lambda: [broker for broker, _ in tools.directories("moved")] == [2], "the old replica is deleted")
    wait_until(lambda: "throttled" not in tools.run("kafka-configs --describe --entity-type topics").out, "no throttle")
    assert tools.run("kafka-get-offsets --topic moved").out == "moved:0:6000\n"


def test_a_replica_moves_between_directories(tools):
    tools.fill("relocated", "1", 5)
    described = json.loads(tools.run("kafka-log-dirs --describe --broker-list 1").out.splitlines()[-1])
    [(_, before)] = tools.directories("relocated")
    [other] = {each["logDir"] for each in described["brokers"][0]["logDirs"]} - {before}
    move = {"topic": "relocated", "replicas": [1], "log_dirs": [other]}
    assert tools.reassign("--execute", **move).code == 0
    wait_until(lambda: "relocated-0-1 completed" in tools.reassign("--verify", **move).out, "the move ends")
    assert tools.directories("relocated") == [(1, other)]


def test_the_preferred_leader_is_elected(tools):
    tools.fill("led", "1:2", 1)
    tools.reassign("--execute", topic="led", replicas=[2, 1])
    elect = "kafka-leader-election --election-type preferred --path-to-json-file FILE"
    assert "Successfully completed leader election (PREFERRED)" in tools.run(elect, topic="led").out
    wait_until(lambda: "Leader: 2" in tools.run("kafka-topics --describe --topic led").out, "the new leader is known")
    assert tools.run(elect, topic="led").out == "Valid replica already elected for partitions led-0\n"
    assert tools.run(elect, topic="missing").code == 1


def test_records_are_deleted_only_by_a_valid_file(tools):
    tools.fill("trimmed", "1", 5)
    delete = "kafka-delete-records --offset-json-file FILE"
    for entry in ({}, {"offset": "3"}, {"offset": -2}, {"offset": 2.5}):
        done = tools.run(delete, topic="trimmed", **entry)
        assert (done.code, done.out) == (1, "") and "offset" in done.errors
    done = tools.run(delete, topic="trimmed", offset=6)
    assert done.code == 1 and "trimmed-0\terror: org.apache.kafka.common.errors.OffsetOutOfRange" in done.out
    done = tools.run(delete, topic="trimmed", offset=2)
    assert done.code == 0 and "trimmed-0\tlow_watermark: 2" in done.out
    assert tools.run("kafka-get-offsets --topic trimmed --time earliest").out == "trimmed:0:2\n"


def test_an_unavailable_partition_does_not_stop_other_deletions(tmp_path):
    cluster = Cluster(tmp_path, [COMBINED, BROKER])
    with running_cluster(cluster):
        tools = Tools(cluster, tmp_path)
        tools.fill("offline", "2", 5)
        tools.fill("online", "1", 5)
        cluster.nodes[2].stop()
        wait_until(lambda: "offline" in tools.run("kafka-topics --describe --unavailable-partitions").out, "the outage")
        entries = [{"topic": topic, "partition": 0, "offset": 2} for topic in ("offline", "online")]
        (file := tmp_path / "both.json").write_text(json.dumps({"partitions": entries}))
        (config := tmp_path / "client.properties").write_text("default.api.timeout.ms=1000")
        with without_socket_timeouts():
            done = tools.run(f"kafka-delete-records --offset-json-file {file} --command-config {config}")
    assert done.code == 1 and "online-0\tlow_watermark: 2" in done.out
    error = "org.apache.kafka.common.errors.TimeoutException: offline-0 currently has no leader"
    assert f"offline-0\terror: {error}" in done.out
