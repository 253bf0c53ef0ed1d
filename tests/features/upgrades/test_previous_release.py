"""The commands and the watcher of this release work with the previous release's nodes, and the reverse."""

import subprocess
from contextlib import closing

import pytest
from confluent_kafka import TopicPartition

from tests.features.doctor.test_watch_faults import REPLICATED, assert_reported_once, await_message, member, watching
from tests.features.upgrades.kept_history import history_cluster, read_stored, start
from tests.features.upgrades.stored_difference import ARCHIVE, VALUES
from tests.support.archives import unpack
from tests.support.cluster import Cluster, running_cluster
from tests.support.kafka_commands import Commands, Done
from tests.support.launcher import BARNABAS, ROOT
from tests.support.librdkafka import group_consumer
from tests.support.releases import PREVIOUS_RELEASE, build_checkout
from tests.support.waiting import DEADLINE_S, poll, wait_until

pytestmark = [
    pytest.mark.long,
    pytest.mark.parametrize("is_new", [True, False], ids=["new tools, previous nodes", "previous tools, new nodes"]),
]

PROPERTIES = {**REPLICATED, "barnabas.lag.sample.interval.ms": "100", "barnabas.lag.stuck.ms": "1000"}


class ReleaseCommands(Commands):
    """Runs each command as a process of a checkout."""

    def __init__(self, bootstrap, checkout):
        super().__init__(bootstrap)
        self._checkout = checkout

    def run(self, line):
        words = [*BARNABAS, *line.split(), "--bootstrap-server", self._bootstrap]
        done = subprocess.run(words, cwd=self._checkout, capture_output=True, text=True, timeout=DEADLINE_S)
        return Done(done.returncode, done.stdout, done.stderr)


def choose_checkouts(is_new):
    """Returns the checkout of the tools, and that of the nodes."""
    checkouts = ROOT, build_checkout(PREVIOUS_RELEASE)
    versions = {subprocess.check_output([*BARNABAS, "version"], cwd=each) for each in checkouts}
    assert len(versions) == 2, "both would run the same code"
    return checkouts if is_new else checkouts[::-1]


def create_cluster(directory, checkout):
    cluster = Cluster(directory, properties={**PROPERTIES, "barnabas.backup.url": f"file://{directory}/backup"})
    (directory / "backup").mkdir()
    for node in cluster.nodes.values():
        node.checkout, node.storage_tool = checkout, BARNABAS
    return cluster


def test_commands(tmp_path, is_new):
    tools, nodes = choose_checkouts(is_new)
    with running_cluster(create_cluster(tmp_path, nodes)) as cluster:
        run = ReleaseCommands(cluster.bootstrap, tools)
        run.text("topic create orders -p 2")
        run.text("topic alter orders -p 3")
        run.text("config set topic orders retention.ms=7200000")
        assert "7200000" in run.text("config get topic orders")
        run.text("topic create mails")
        run.text("produce mails first-mail")
        assert "first-mail" in run.text("consume mails -e")
        wait_until(lambda: run.run("cluster can-stop 1").code == 0)
        assert run.rows("cluster health")[0]["is_healthy"]
        scrubs = run.rows("cluster scrub")
        assert [each["result"] for each in scrubs] == ["ok"] * 3 and any(each["compared_bytes"] for each in scrubs)
        wait_until(lambda: '"state": "ok"' in run.run("backup status").out)

        conflicting = {"partition.assignment.strategy": "cooperative-sticky", "log_level": 0}
        with member(cluster.bootstrap), closing(group_consumer(cluster.bootstrap, "shop", conflicting)) as rejected:
            rejected.subscribe(["orders"])
            wait_until(lambda: run.rows("explain group shop")[0].get("rejected"))
            found = poll(lambda: run.run("doctor").out, lambda out: "member-rejected" in out and "group-stuck" in out)
            assert "not-looked-at" not in found
            assert not is_new or "unknown-status" not in found


def test_watcher(tmp_path, is_new):
    tools, nodes = choose_checkouts(is_new)
    with running_cluster(create_cluster(tmp_path, nodes)) as cluster:
        Commands(cluster.bootstrap).text("topic create orders")
        with watching(tmp_path, cluster.bootstrap, "5s", checkout=tools) as receiver:
            with member(cluster.bootstrap) as consumer:
                assert "the group shop is stuck" in await_message(receiver, "problem")["text"]
                consumer.commit(offsets=[TopicPartition("orders", 0, 2)], asynchronous=False)
                assert_reported_once(receiver, "group-stuck")
            cluster.nodes[3].kill()
            await_message(receiver, "problem")
            cluster.nodes[3].start()
            assert "broker-fenced" in [each["kind"] for each in await_message(receiver, "all-clear")["ended"]]


def test_keep_replica(tmp_path, is_new):
    tools, nodes = choose_checkouts(is_new)
    unpack(ARCHIVE, tmp_path)
    with history_cluster(tmp_path, nodes) as cluster:
        start(*cluster.brokers)
        run = ReleaseCommands(cluster.bootstrap, tools)
        wait_until(lambda: "orders-0 has different records at offset 1" in run.run("doctor").out)
        wait_until(lambda: run.run("cluster keep-replica 1 --dry-run").code == 0)
        run.text("cluster keep-replica 1 --yes")
        assert VALUES[1] in read_stored(cluster.brokers[-1], "orders-0/*.log")
