"""Migrates from ZooKeeper, rolls back to the old brokers, and migrates again permanently."""

from __future__ import annotations

import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.features.zookeeper import content
from tests.features.zookeeper.clusters import OldCluster
from tests.support.kafka_peer import java_command
from tests.support.kafka_tools import KafkaTools, kafka_tools
from tests.support.librdkafka import produce
from tests.support.node import ROOT
from tests.support.waiting import poll
from zookeeper.migration.connection import ZooKeeper
from zookeeper.migration.tree import Tree

pytestmark = pytest.mark.long

VERSIONS = ("3.6.2", "2.8.2")


@pytest.fixture(scope="module")
def tools() -> Iterator[KafkaTools]:
    with kafka_tools() as running:
        yield running


@pytest.fixture(params=VERSIONS)
def old(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[OldCluster]:
    cluster = OldCluster(tmp_path, request.param)
    try:
        cluster.zookeeper.start()
        yield cluster
    finally:
        cluster.kill()


def test_a_release_without_topic_ids_is_migrated(tmp_path: Path) -> None:
    """Nor does it read the groups that later ones write. Here all are killed, and never stopped."""
    version, user = "2.2.2", "--entity-type users --entity-name alice"
    old = OldCluster(tmp_path, version, {"authorizer.class.name": "kafka.security.auth.SimpleAclAuthorizer"})
    try:
        old.zookeeper.start()
        old.start_old()
        content.create(old.bootstrap, content.TOPICS)
        produce(old.bootstrap, "orders", [b"order %d" % number for number in range(300)])
        content.write_transactions(old.bootstrap, "settled", range(6))
        content.commit(old.bootstrap, content.GROUPS)
        line = f"--zookeeper {old.address} --alter {user} --add-config {content.RATE},SCRAM-SHA-256=[password=x]"
        tool = java_command("kafka.admin.ConfigCommand", line.split(), version=version, with_programs=False)
        subprocess.run(tool, check=True, capture_output=True)
        records = content.records(old.bootstrap)
        old.kill_old()

        old.take_over(tmp_path / "new")
        old.start_one_by_mistake()
        old.start_new()
        assert content.records(old.bootstrap) == records
        assert content.committed(old.bootstrap) == content.GROUPS
        assert content.next_of(old.bootstrap, "billing") == content.GROUPS["billing"]
        content.write_transactions(old.bootstrap, "settled", range(6, 12))
        content.create(old.bootstrap, {"later": 1})
        produce(old.bootstrap, "later", [b"new"])
        content.commit(old.bootstrap, {"audit": 9})
        records = content.records(old.bootstrap)
        for node in old.nodes:
            node.kill()
        undone = old.undo()
        assert undone.returncode == 0, undone.stdout + undone.stderr
        assert "find LOG_DIR -name partition.metadata -delete" in undone.stdout

        old.start_old()
        # After a kill, Kafka serves records only up to the checkpointed high watermark until its followers fetch.
        poll(lambda: content.records(old.bootstrap), lambda found: found == records, "the same records")
        assert content.committed(old.bootstrap) == {**content.GROUPS, "audit": 9}
        assert content.next_of(old.bootstrap, "billing") == content.GROUPS["billing"]
        content.write_transactions(old.bootstrap, "settled", range(12, 18))
    finally:
        old.kill()


def tree_of(cluster: OldCluster) -> Tree:
    with ZooKeeper(cluster.address) as zookeeper:
        return zookeeper.read()


def test_a_cluster_is_migrated_rolled_back_and_migrated_again(
    old: OldCluster, tools: KafkaTools, tmp_path: Path
) -> None:
    old.start_old()
    opened = content.fill(old.bootstrap, tools)
    listed, records = content.listed_by_kafka(old.bootstrap, tools), content.records(old.bootstrap)
    refused = old.migrate("--out", str(tmp_path / "new"))
    assert refused.returncode == 1 and "the cluster is still running" in refused.stderr
    old.stop_old()

    before = tree_of(old)
    assert old.migrate("--controllers", old.controllers).returncode == 0
    assert tree_of(old).nodes == before.nodes and not (tmp_path / "new").exists()
    old.take_over(tmp_path / "new")
    old.start_one_by_mistake()
    old.start_new()
    assert "The migration is complete" in old.migrate().stdout
    assert "The migration is complete" in old.migrate("--out", str(tmp_path / "other")).stderr
    assert content.listed_by_barnabas(old.bootstrap, tools) == listed
    assert content.records(old.bootstrap) == records
    assert content.committed(old.bootstrap) == content.GROUPS
    assert content.next_of(old.bootstrap, "billing") == content.GROUPS["billing"]
    del opened

    # These changes must still exist after the rollback to the old brokers.
    content.create(old.bootstrap, {"later": 2}, config={"max.message.bytes": "2000000"})
    produce(old.bootstrap, "later", [b"new %d" % number for number in range(50)])
    produce(old.bootstrap, "orders", [b"later %d" % number for number in range(50)])
    content.write_transactions(old.bootstrap, "settled", range(6, 12))
    content.commit(old.bootstrap, {"audit": 9})
    content.configure(old.bootstrap, tools, "--entity-type users --entity-name carol", content.RATE)
    listed, records = content.listed_by_barnabas(old.bootstrap, tools), content.records(old.bootstrap)
    assert old.undo().returncode == 1, "its nodes run"
    old.stop_new()
    undone = old.undo()
    assert undone.returncode == 0, undone.stdout + undone.stderr

    old.start_old()
    assert content.listed_by_kafka(old.bootstrap, tools) == listed
    assert content.records(old.bootstrap) == records
    assert content.committed(old.bootstrap) == {**content.GROUPS, "audit": 9}
    content.write_transactions(old.bootstrap, "settled", range(12, 18))
    produce(old.bootstrap, "orders", [b"with the old brokers"])
    listed, records = content.listed_by_kafka(old.bootstrap, tools), content.records(old.bootstrap)
    old.stop_old()

    old.take_over(tmp_path / "again")
    old.start_new()
    assert content.listed_by_barnabas(old.bootstrap, tools) == listed
    assert content.records(old.bootstrap) == records
    line = [sys.executable, "-m", "barnabas", "migrate", "zookeeper", "--finalize", "--bootstrap-server", old.bootstrap]
    final = subprocess.run(line, cwd=ROOT, capture_output=True, text=True, check=False)
    assert final.returncode == 0, final.stderr
    content.write_transactions(old.bootstrap, "settled", range(18, 24))
    old.stop_new()
    assert old.undo().returncode == 1
    for broker in old.brokers:
        assert "version=1" in (broker.data / "meta.properties").read_text()
    old.zookeeper.kill()
    old.start_new()
    assert content.committed(old.bootstrap) == {**content.GROUPS, "audit": 9}
