"""`join` and `cluster grow`, interruptions, and Apache Kafka on a generated node."""

import os
import re
import shlex
import shutil
import subprocess
import sys

import pytest

from commands.setup.cluster_key import read_key
from commands.setup.installation import Installation
from commands.setup.members import is_node_at
from commands.setup.node_settings import read_spec
from commands.setup.services import PROGRAM
from tests.features.setup import interrupted
from tests.features.setup.nodes import DEADLINE_S, kill_services
from tests.support.apache_kafka import ApacheKafka
from tests.support.cluster import COMBINED, Cluster, running_cluster
from tests.support.manual import blocks
from tests.support.waiting import poll


def read_replica_counts(node, *options):
    return {each["topic"]: each["replicas"] for each in node.rows("topic", "list", "--internal", *options)}


def read_minimum(node, topic, *options):
    return node.rows("config", "get", "topic", topic, "min.insync.replicas", *options)[0]["value"]


@pytest.mark.extended
def test_rehearsal_of_the_manual(nodes, tmp_path):
    def run(block):
        script = re.sub(r"70(\d)0", lambda found: str(nodes[int(found[1])].port), block)
        script = f'barnabas() {{ {shlex.join(PROGRAM)} "$@"; }}\n{script}'
        subprocess.run(["sh", "-ec", script], cwd=tmp_path, check=True, timeout=DEADLINE_S)

    start, stop = blocks("run/production", "Without root or systemd", "sh")
    run(start)
    nodes[0].run("produce", "shop.orders", "one", "--command-config", "shop/java.properties")
    assert read_replica_counts(nodes[0]) == {"shop.orders": 3}
    assert read_minimum(nodes[0], "shop.orders") == "2"
    run(stop)
    assert not any(each.pid for each in nodes)


@pytest.mark.extended
def test_two_nodes_then_four(nodes):
    first, second, third, fourth = nodes
    first.init()
    pid = first.pid
    second.join(2, first)
    assert "internal-topic-impossible" not in second.run("doctor").stdout
    # The second node's file asks for three replicas, of new topics and of the groups' topic.
    second.run("produce", "orders", "one")
    assert second.read_values("orders", "-g", "readers") == ["one"]
    kill_services(second.folder)
    assert "Only the old disk" in third.refuse("join", 2, *third.place, "--key", first.key)
    second.run("service", "start")
    fourth.join(4, second)
    assert "three must" in first.refuse("cluster", "grow")
    third.join(3, first)
    assert first.pid == pid
    assert "run on the first machine" in second.run("doctor", code=1).stdout
    first.init("--notify", "true")
    first.join(1, second)  # That copy of the key is older.
    assert "NOTIFY" in (first.folder / "watch.env").read_text()
    second.join(2, first, "--notify", "cat")
    assert list(read_key(second.key).watch_variables.values()) == ["cat"]
    assert "file of node 1 has to change" in second.refuse("cluster", "grow")
    first.run("config", "set", "topic", "orders", "min.insync.replicas=3")
    assert "would need all replicas" in first.refuse("cluster", "grow")
    first.run("config", "set", "topic", "orders", "min.insync.replicas=1")
    before = first.settings
    plan = first.run("cluster", "grow", "--dry-run").stdout
    assert first.settings == before and read_replica_counts(first)["orders"] == 1
    assert "set to 1 for orders" in first.run("cluster", "grow").stderr
    assert first.settings == before | dict(re.findall(r"server.properties: (\S+?)=(\S+)", plan))
    assert read_replica_counts(fourth) == {"orders": 3, "__consumer_offsets": 3}
    pid = first.pid
    first.run("cluster", "grow")
    assert first.pid == pid


@pytest.mark.extended
def test_grows_a_cluster_that_was_set_up_by_hand(nodes, tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    shell = nodes[0]
    settings = {"default.replication.factor": "1", "min.insync.replicas": "1"}
    with running_cluster(Cluster(tmp_path / "cluster", [COMBINED], settings)) as cluster:
        for node_id in (2, 3):
            cluster.add(node_id, COMBINED).start()
        at = ("-b", cluster.bootstrap)
        shell.run("topic", "create", "orders", "-r", 1, *at)
        shell.run("produce", "orders", "one", *at)
        assert "default.replication.factor=3" in shell.run("cluster", "grow", *at).stderr
        assert read_minimum(shell, "orders", *at) == "2"
        cluster.nodes[1].kill()
        shell.run("produce", "orders", "two", *at)
        assert shell.read_values("orders", *at) == ["one", "two"]


def run_with_interruptions(node, *words):
    (node.folder.parent / "seen").write_text("")
    for count in range(100):
        done = node.run(*words, code=None, program=(sys.executable, "-P", interrupted.__file__))
        if done.returncode != interrupted.EXIT_CODE:
            assert done.returncode == 0 and count > 3, done.stdout + done.stderr
            return
    pytest.fail("the command makes no progress")


@pytest.mark.extended
def test_growth_continues_after_an_interruption_at_each_step(nodes):
    first, second, third, _ = nodes
    run_with_interruptions(first, "init", *first.place)
    first.run("topic", "create", "orders", "-c", "min.insync.replicas=2")
    first.run("produce", "orders", "one")
    run_with_interruptions(second, "join", 2, *second.place, "--key", first.key)
    third.join(3, first)
    run_with_interruptions(first, "cluster", "grow")
    assert read_minimum(first, "orders") == "2"
    assert first.rows("config", "get", "broker", 1, "default.replication.factor")[0]["value"] == "3"
    kill_services(first.folder)
    assert second.read_values("orders") == ["one"]


@pytest.mark.long
def test_a_start_waits_for_the_node_if_the_quorum_works(nodes):
    first, second, third, _ = nodes
    first.init()
    second.join(2, first)
    third.join(3, first)
    first.run("service", "stop")
    # Two controllers of three respond, but the only voter does not.
    assert "do not respond" in third.run("service", "restart").stdout
    for node in (first, second, third):
        node.run("service", "start")
    first.run("cluster", "grow")
    first.run("service", "stop")
    # One controller of the two that this key names responds, but the third node completes a majority.
    key = read_key(second.key)
    assert len(key.controllers) == 2
    assert "do not respond" not in second.run("service", "restart").stdout
    assert is_node_at(key, str(read_spec(Installation(str(second.folder))).broker_address))


@pytest.mark.extended
def test_recovery_continues_after_an_interruption_at_each_step(nodes, tmp_path):
    node = nodes[0]
    (tmp_path / "backup").mkdir()
    node.init("--backup", f"file://{tmp_path}/backup")
    run_with_interruptions(node, "client", "shop")
    node.run("produce", "shop.orders", "one", "--command-config", "shop/java.properties")
    node.run("service", "stop")
    shutil.rmtree(node.folder / "data")
    run_with_interruptions(node, "init", *node.place, "--restore", "-y")
    run_with_interruptions(node, "change-address", "localhost")
    run_with_interruptions(node, "replace-key", "-y")
    assert node.read_values("shop.orders", "--command-config", "new-clients/shop/java.properties") == ["one"]
    node.run("schema", "list")
    assert not [
        name
        for name in os.listdir(node.folder)
        if name.startswith(".") and not name.endswith((".lock", ".applied.key"))
    ]


@pytest.mark.extended
@pytest.mark.parametrize("count", [1, 3])
def test_apache_kafka_starts_on_unchanged_files(nodes, tmp_path, count):
    first = nodes[0]
    kafka = ApacheKafka(tmp_path / "kafka")
    command = [*kafka.java_command("512m"), "kafka.Kafka", str(first.file)]
    first.init()
    if count == 3:
        nodes[1].join(2, first)
        nodes[2].join(3, first)
        first.run("cluster", "grow")
    first.run("client", "shop")
    as_shop = ("--command-config", "shop/java.properties", "-b", f"127.0.0.1:{first.port}")
    first.run("produce", "shop.orders", "one", *as_shop)
    first.run("service", "stop")
    kafka.port = first.port
    kafka.spawn(command=command)
    try:
        kafka.await_ready()
        if count == 3:  # Without node 2, the quorum and each write need Kafka.
            first.run("cluster", "can-stop", 2, "--wait", "--timeout=2m")
            nodes[1].run("service", "stop")
        first.run("produce", "shop.orders", "two", *as_shop)
        assert first.read_values("shop.orders", *as_shop) == ["one", "two"]
        assert "No right" in first.refuse("topic", "create", "other", *as_shop)
        if count == 3:
            nodes[1].run("service", "start")
    finally:
        kafka.stop()
    first.run("service", "start")
    poll(lambda: first.read_values("shop.orders"), lambda values: values == ["one", "two"])


@pytest.mark.extended
def test_restore_brings_back_neither_a_replaced_key_nor_an_old_node(nodes, tmp_path):
    first, second, new, _ = nodes
    (tmp_path / "backup").mkdir()
    url = f"file://{tmp_path}/backup"
    (tmp_path / "former").mkdir()
    first.init("--backup", f"file://{tmp_path}/former")
    leaked = read_key(shutil.copy(first.key, tmp_path / "leaked.key"))
    first.run("replace-key", "-y")
    second.join(2, first)
    first.init("--backup", url)
    assert "backup-urls-differ" in first.run("doctor", code=1).stdout
    second.join(2, first)
    poll(lambda: first.run("backup", "status", code=None), lambda done: done.returncode == 0)
    second.run("service", "stop")
    first.run("service", "stop")
    assert f"has moved to {url}" in new.refuse("init", *new.place, "--restore", "--key", "leaked.key", "-y")
    restore = ("init", *new.place, "--restore", "--backup", url, "--key")
    (tmp_path / "seen").write_text("")
    while not new.key.exists():
        new.run(
            *restore,
            "leaked.key",
            "-y",
            code=interrupted.EXIT_CODE,
            program=(sys.executable, "-P", interrupted.__file__),
        )
    assert new.run(*restore, first.key, "--dry-run").stderr == ""
    assert "has replaced this key" in new.run(*restore, "leaked.key", "-y").stderr
    assert read_key(new.key).ca_private_key != leaked.ca_private_key
    assert "before the cluster was restored" in second.refuse("join", 2, *second.place, "--key", new.key)
    shutil.rmtree(second.folder / "data")
    second.join(2, new)
    second.run("service", "stop")
    second.join(2, new)
