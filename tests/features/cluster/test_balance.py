"""`cluster rebalance` and `cluster decommission` on real nodes."""

from __future__ import annotations

import json
import signal
import subprocess
import sys
from contextlib import contextmanager
from unittest import mock

import pytest
from confluent_kafka import Producer

from client.addresses import parse_addresses
from client.client import Client
from client.cluster import describe_quorum
from client.reassignments import reassign as start_moves
from client.reassignments import reassignments
from client.topics import all_topics
from commands.client.operations import monitor
from protocol.ids import TopicPartition
from protocol.throttled_replicas import DIRECTORY_RATE, LEADER_RATE, LEADER_REPLICAS, RATES, REPLICAS
from tests.features.cluster.test_administration import rows_of
from tests.support.cluster import AUTO_JOIN, BROKER, COMBINED, CONTROLLER, Cluster, running_cluster
from tests.support.lines import run_line
from tests.support.node import ROOT
from tests.support.waiting import DEADLINE_S, wait_until
from tests.support.workload import RecordedLoad, assert_nothing_lost_or_duplicated, read_values

ANY_DISK = "--max-disk-usage 100"
"""The tests must pass on a machine whose disk is nearly full."""


def succeed(bootstrap, words):
    done = run_line(f"cluster {words} -y {ANY_DISK}", bootstrap)
    sys.stdout.write(f"{words}\n{done.errors}")
    assert done.code == 0, done
    return done


def refusal(bootstrap, words):
    done = run_line(f"cluster {words} -y {ANY_DISK}", bootstrap)
    assert done.code == 1, done
    return done.errors


def plan(bootstrap, kind):
    return [each for each in rows_of(bootstrap, f"cluster rebalance --dry-run {ANY_DISK}") if each["kind"] == kind]


def replica_counts(bootstrap):
    return {each["broker"]: each["replicas"] for each in plan(bootstrap, "broker")}


def ask(bootstrap, function):
    with Client(parse_addresses(bootstrap)) as client:
        return function(client)


def voters(bootstrap):
    quorum, _ = ask(bootstrap, lambda client: describe_quorum(client, of_controllers=False))
    return {each.replica_id for each in quorum.current_voters}


def throttles(bootstrap):
    found = [each for key in (*RATES, DIRECTORY_RATE) for each in rows_of(bootstrap, f"config get broker '*' {key}")]
    found += [each for key in REPLICAS for each in rows_of(bootstrap, f"config get topic '*' {key}")]
    return {(each["name"], each["key"]): each["value"] for each in found if each["source"] in ("broker", "topic")}


def await_brokers(bootstrap, wanted):
    wait_until(lambda: ask(bootstrap, lambda client: client.retry(client.view).nodes.keys()) == wanted, "the brokers")


def await_health(bootstrap):
    wait_until(lambda: run_line("cluster health", bootstrap).code == 0, "the cluster is healthy")


def reassign(bootstrap, words):
    """Returns once the broker's metadata shows the result."""
    wait_until(lambda: run_line(f"topic describe {words.split()[0]}", bootstrap).code == 0, "the topic exists")
    rows_of(bootstrap, f"cluster reassign {words} -y")
    wait_until(lambda: (done := run_line(f"cluster reassign {words} --dry-run", bootstrap)).code == 0 and not done.out)


def fill(bootstrap, topic, partitions, records):
    producer = Producer({"bootstrap.servers": bootstrap, "acks": "all", "batch.size": 100_000})
    for number in range(partitions * records):
        producer.produce(topic, f"{number} ".encode().ljust(100_000), partition=number % partitions)
    assert producer.flush(DEADLINE_S) == 0


@contextmanager
def started(bootstrap, words):
    line = [sys.executable, "-m", "barnabas", "cluster", *f"{words} -y {ANY_DISK}".split(), "-b", bootstrap]
    with subprocess.Popen(
        line,
        cwd=ROOT,
        stdout=subprocess.DEVNULL,
        stderr=subprocess.PIPE,
        text=True,
        preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL),  # A background job inherits SIG_IGN.
    ) as process:
        try:
            yield process
        finally:
            process.kill()


def add_second_directory(node):
    second = node.directory / "second"
    node.extra["log.dirs"] = f"{node.data},{second}"
    return second


@pytest.mark.extended
def test_a_move_to_a_full_disk_is_explained_and_does_not_block_its_decommission(tmp_path):
    cluster = Cluster(tmp_path, (COMBINED, BROKER))
    cluster.nodes[2].extra["barnabas.disk.reserved.bytes"] = str(1 << 60)
    with running_cluster(cluster):
        bootstrap = cluster.nodes[1].bootstrap
        rows_of(bootstrap, "topic create orders -p 2 -r 1")
        producer = Producer({"bootstrap.servers": bootstrap})
        producer.produce("orders", b"value", partition=0)
        assert producer.flush(DEADLINE_S) == 0
        assert not ask(bootstrap, lambda client: start_moves(client, {TopicPartition("orders", 0): [2]}))
        with mock.patch.object(monitor, "FULL_DISK_S", 0.1):
            done = run_line("cluster rebalance -y", bootstrap)
        assert done.code == 1 and "The disk of broker 2 is full" in done.errors and "reassign --cancel" in done.errors
        assert "will be cancelled" in succeed(bootstrap, "decommission 2").errors
        assert replica_counts(bootstrap) == {1: 2, 2: 0}


def test_a_cluster_is_balanced_and_shrinks_to_one_node(tmp_path):
    cluster = Cluster(tmp_path, [COMBINED, COMBINED, BROKER], {"min.insync.replicas": "1"})
    second = add_second_directory(cluster.nodes[1])
    with running_cluster(cluster):
        bootstrap = cluster.nodes[1].bootstrap
        await_brokers(bootstrap, {1, 2, 3})
        rows_of(bootstrap, "topic create t -p 6 -r 2")
        reassign(bootstrap, "t --brokers 1,2")
        fill(bootstrap, "t", 6, 2)
        hints = [json.loads(line) for line in run_line("doctor", bootstrap).out.splitlines()]
        (hint,) = (each for each in hints if each["kind"] == "cluster-unbalanced")
        assert "broker 3 has no replicas" in hint["text"] and "cluster rebalance" in hint["remedy"]
        assert [each["new_replicas"] for each in plan(bootstrap, "broker")] == [4, 4, 4]
        assert "confirm with --yes" in run_line(f"cluster rebalance {ANY_DISK}", bootstrap).errors
        assert replica_counts(bootstrap) == {1: 6, 2: 6, 3: 0}

        rows_of(bootstrap, f"config set broker 2 {LEADER_RATE}=123456789")
        wait_until(lambda: throttles(bootstrap), "the broker has its throttle")
        assert "Broker 2 has a throttle of its own" in succeed(bootstrap, "rebalance").errors
        wait_until(lambda: not plan(bootstrap, "move"), "a second run moves nothing")
        assert [(each["replicas"], each["leaders"]) for each in plan(bootstrap, "broker")] == [(4, 2)] * 3
        wait_until(lambda: throttles(bootstrap) == {("2", LEADER_RATE): "123456789"}, "only the user's throttle stays")

        assert "it has" in refusal(bootstrap, "decommission 1 --dir /nowhere")
        assert "is empty" in succeed(bootstrap, f"decommission 1 --dir {second}/").errors
        assert [each["replicas"] for each in plan(bootstrap, "directory") if each["broker"] == 1] == [4, 0]

        assert "only 1 broker would remain" in refusal(bootstrap, "decommission 2 3")
        assert "There is no node 7" in refusal(bootstrap, "decommission 7")
        rows_of(bootstrap, "topic create alone -r 1")
        reassign(bootstrap, "alone --brokers 3")
        cluster.nodes[3].kill()
        await_brokers(bootstrap, {1, 2})
        assert "Broker 3 is down" in refusal(bootstrap, "rebalance")
        assert "Do not remove node 3: it still has alone-0." in refusal(bootstrap, "decommission 3")
        unregistered = run_line("cluster unregister 3 -y", bootstrap)
        assert unregistered.code == 0 and "the only replica of 1 partition: alone-0" in unregistered.errors
        rows_of(bootstrap, "topic delete alone -y")
        await_health(bootstrap)

        reassign(bootstrap, "t --replicas 1")
        done = succeed(bootstrap, "decommission 2")
        assert json.loads(done.out.splitlines()[-1]) == {
            "kind": "result",
            "node": 2,
            "directory": None,
            "can_stop": True,
        }
        cluster.nodes[2].kill()
        wait_until(lambda: voters(bootstrap) == {1})
        await_brokers(bootstrap, {1})
        for advice in done.errors.splitlines()[-1].split("`")[1::2]:
            rows_of(bootstrap, f"{advice.removeprefix('barnabas ')} -y")
        assert len(read_values(bootstrap, "t", 6)) == 12


@pytest.mark.extended
def test_interrupted_runs_other_tools_and_watch(tmp_path):
    properties = {"min.insync.replicas": "1", "replica.fetch.max.bytes": "100000"}
    with running_cluster(Cluster(tmp_path, [COMBINED, BROKER, BROKER], properties)) as cluster:
        bootstrap = cluster.nodes[1].bootstrap
        await_brokers(bootstrap, {1, 2, 3})
        for topic in ("t", "theirs"):
            rows_of(bootstrap, f"topic create {topic} -p 3 -r 1")
            reassign(bootstrap, f"{topic} --brokers 1")
            fill(bootstrap, topic, 3, 12)

        def moving():
            return ask(bootstrap, reassignments)

        with started(bootstrap, "rebalance --throttle 10KB") as command:
            wait_until(moving)
            command.send_signal(signal.SIGINT)
            assert "Run this command again" in command.communicate(timeout=DEADLINE_S)[1]
        assert ("t", LEADER_REPLICAS) in throttles(bootstrap), "the running moves keep their throttle"
        rows_of(bootstrap, "cluster reassign --cancel")
        wait_until(lambda: not throttles(bootstrap))

        # A cancellation ends the run, which does not start the moves again.
        def cancel(*_, **__):
            rows_of(bootstrap, "cluster reassign --cancel")

        wait = "commands.client.operations.monitor.wait"
        with mock.patch(wait, cancel), mock.patch("admin.balance.executor.PROPAGATION_S", 0):
            assert "was cancelled or replaced" in refusal(bootstrap, "rebalance --throttle 10KB")
        wait_until(lambda: not throttles(bootstrap) and replica_counts(bootstrap)[1] == 6)

        # Another tool's move is awaited, and keeps its throttle.
        rows_of(bootstrap, "cluster reassign theirs --brokers 2 --throttle 1KB --no-wait -y")
        theirs = moving()
        with started(bootstrap, "rebalance") as command:
            assert any("already moving" in line for line in command.stderr)
            assert moving() == theirs and throttles(bootstrap)["1", LEADER_RATE] == "1000"

        # The moves to a broker that has died are cancelled by its decommission.
        cluster.nodes[2].kill()
        await_brokers(bootstrap, {1, 3})
        errors = succeed(bootstrap, "decommission 2").errors
        assert "will be cancelled" in errors and "Broker 2 is down, so it cannot be cordoned" in errors
        assert not moving()
        rows_of(bootstrap, "cluster unregister 2 -y")

        with started(bootstrap, "rebalance --watch --interval 50ms"):
            wait_until(lambda: replica_counts(bootstrap) == {1: 3, 3: 3} and not moving() and not throttles(bootstrap))


@pytest.mark.long
def test_a_controller_that_joins_automatically_loses_its_vote_once_it_has_stopped(tmp_path):
    with running_cluster(Cluster(tmp_path, properties=AUTO_JOIN)) as cluster:
        bootstrap = cluster.nodes[1].bootstrap
        await_brokers(bootstrap, {1, 2, 3})
        done = succeed(bootstrap, "decommission 3")
        assert "would rejoin the quorum" in done.errors and '"can_stop": false' in done.out
        cluster.nodes[3].stop()
        await_brokers(bootstrap, {1, 2})
        assert "has no replicas and no vote" in succeed(bootstrap, "decommission 3").errors
        assert voters(bootstrap) == {1, 2}


@pytest.mark.long
def test_no_vote_goes_while_another_voter_has_just_stopped_or_if_it_comes_back(tmp_path):
    cluster = Cluster(tmp_path, [COMBINED, CONTROLLER, CONTROLLER], AUTO_JOIN)
    with running_cluster(cluster):
        bootstrap = cluster.nodes[1].bootstrap
        done = succeed(bootstrap, "decommission 3")
        assert "would rejoin the quorum" in done.errors and '"can_stop": false' in done.out
        assert "has rejoined the quorum" in run_line("cluster remove-controller 3 -y", bootstrap).errors
        cluster.nodes[2].stop()
        assert "start controller 2 first (controller 2 is down)" in refusal(bootstrap, "decommission 3")
        assert voters(bootstrap) == {1, 2, 3}


@pytest.mark.extended
def test_a_directory_is_emptied_after_a_killed_run_and_despite_a_long_name(tmp_path):
    cluster = Cluster(tmp_path, [COMBINED, BROKER], is_static=True)
    second = add_second_directory(cluster.nodes[1])
    with running_cluster(cluster):
        bootstrap = cluster.nodes[1].bootstrap
        await_brokers(bootstrap, {1, 2})
        assert "fixed set of voters" in refusal(bootstrap, "decommission 1")
        for topic in ("t", "n" * 240):
            rows_of(bootstrap, f"topic create {topic} -p 4 -r 2")
            reassign(bootstrap, f"{topic} --brokers 1 --replicas 1")
        fill(bootstrap, "t", 4, 40)
        with started(bootstrap, f"decommission 1 --dir {second} --throttle 10KB"):
            wait_until(lambda: list(cluster.nodes[1].data.glob("*-future")), "a copy has begun")
        assert throttles(bootstrap) == {("1", DIRECTORY_RATE): "7613"}

        own_lists = {("n" * 240, LEADER_REPLICAS): "*"}
        rows_of(bootstrap, f"config set topic {'n' * 240} {LEADER_REPLICAS}=*")
        wait_until(lambda: own_lists.items() <= throttles(bootstrap).items())
        done = succeed(bootstrap, f"decommission 1 --dir {second}")
        assert "are already set" in done.errors and "is empty" in done.errors
        assert replica_counts(bootstrap) == {1: 6, 2: 2}
        wait_until(lambda: throttles(bootstrap) == own_lists, "only the user's throttle stays")
        assert len(read_values(bootstrap, "t", 4)) == 160
        assert "is still a voter" in succeed(bootstrap, "decommission 1 --keep-vote").errors


@pytest.mark.long
@pytest.mark.parametrize("program", ["barnabas", "kafka"])
def test_three_to_five_to_three_brokers_under_load(tmp_path, program):
    """The command and a node are killed during both changes. The second node stays dead."""
    properties = {"min.insync.replicas": "2", "replica.fetch.max.bytes": "200000", "log.cleaner.enable": "false"}
    properties |= {"controller.quorum.election.timeout.ms": "2000", "controller.quorum.fetch.timeout.ms": "4000"}
    cluster = Cluster(tmp_path, properties=properties, racks="abc")
    second = add_second_directory(cluster.nodes[1])
    for node in cluster.nodes.values():
        node.is_kafka = program == "kafka"
    with running_cluster(cluster):
        bootstrap = ",".join(cluster.nodes[each].bootstrap for each in (1, 2))
        await_brokers(bootstrap, {1, 2, 3})
        for topic in ("load", "bulk"):
            rows_of(bootstrap, f"topic create {topic} -p 12 -r 3")
        fill(bootstrap, "bulk", 12, 30)
        load = RecordedLoad(bootstrap, "load", 12, burst=10, pause_s=0.05, acks="all").start()
        for number, rack in ((4, "b"), (5, "c")):
            node = cluster.add(number, BROKER, extra={"broker.rack": rack})
            node.is_kafka = program == "kafka"
            node.start()
        await_brokers(bootstrap, {1, 2, 3, 4, 5})

        def kill_halfway(words, victim):
            with started(bootstrap, f"{words} --throttle 100KB --batch 2"):
                wait_until(lambda: any(name.topic == "bulk" for name in ask(bootstrap, reassignments)), deadline_s=200)
                cluster.nodes[victim].kill()
            await_brokers(bootstrap, {1, 2, 3, 4, 5} - {victim})
            assert throttles(bootstrap)

        def check_racks():
            racks = dict(zip(range(1, 6), "abcbc", strict=True))
            for topic in ask(bootstrap, all_topics):
                assert all(
                    sorted(racks[broker] for broker in each.replicas) == list("abc") for each in topic.partitions
                )

        kill_halfway("rebalance", victim=4)
        cluster.nodes[4].start()
        await_brokers(bootstrap, {1, 2, 3, 4, 5})
        succeed(bootstrap, "rebalance")
        await_health(bootstrap)
        succeed(bootstrap, "rebalance")  # for partitions that were out of sync after the kill
        wait_until(lambda: not plan(bootstrap, "move"), "another run moves nothing")
        assert replica_counts(bootstrap) == {1: 24, 2: 12, 3: 12, 4: 12, 5: 12}
        check_racks()
        wait_until(lambda: not throttles(bootstrap), "no throttle is left")

        succeed(bootstrap, f"decommission 1 --dir {second}")
        assert [each["replicas"] for each in plan(bootstrap, "directory") if each["broker"] == 1] == [24, 0]

        kill_halfway("decommission 3 4", victim=4)
        succeed(bootstrap, "decommission 3 4")
        assert voters(bootstrap) == {1, 2}
        cluster.nodes[3].stop()
        await_brokers(bootstrap, {1, 2, 5})
        for number in (3, 4):
            assert "warning:" not in run_line(f"cluster unregister {number} -y", bootstrap).errors
        await_health(bootstrap)
        assert replica_counts(bootstrap) == {1: 24, 2: 24, 5: 24}
        check_racks()
        wait_until(lambda: not throttles(bootstrap), "no throttle is left")

        load.finish()
        sys.stdout.write(f"{len(load.acknowledged)} records acknowledged, {len(load.failures)} failed\n")
        assert load.acknowledged and not load.failures
        assert_nothing_lost_or_duplicated(load, read_values(bootstrap, "load", 12))
        assert len(read_values(bootstrap, "bulk", 12)) == 360
