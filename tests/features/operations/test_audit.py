"""`barnabas cluster audit` on real nodes."""

import json
import re
import sys
import urllib.request

import pytest

from client.addresses import parse_addresses
from client.client import Client
from client.settings import settings_of
from protocol.errors import ErrorCode
from protocol.extensions.audit_call import ReadAudit
from protocol.extensions.private_api import ADMIN_CALLS_CLIENT_ID, PrivateCallRequest, PrivateCallResponse
from protocol.extensions.serialization import to_msgpack
from tests.features.console.secured import PLAIN_PASSWORD, PLAIN_USER, secured
from tests.support.cluster import BROKER, CONTROLLER, Cluster, running_cluster
from tests.support.kafka_commands import Commands
from tests.support.launcher import BARNABAS
from tests.support.node import BarnabasNode, running_node
from tests.support.ports import free_ports
from tests.support.releases import PREVIOUS_RELEASE, build_checkout
from tests.support.waiting import DEADLINE_S, poll, wait_until

HANGING = """
import os, runpy, threading
from storage.disposable_file import DisposableFile

DisposableFile.{} = lambda *_: iter(lambda: (os.write(2, b"the file hangs\\n"), threading.Event().wait()), None)
DisposableFile.write = lambda *_: (os.write(2, b"the file hangs\\n"), threading.Event().wait())
runpy.run_module("barnabas", run_name="__main__")
"""


def read_topics(done):
    return [json.loads(line)["fields"].get("topic") for line in done.out.splitlines()]


def read_loaded(run, options=""):
    return poll(lambda: run.run(f"cluster audit {options}"), lambda done: "not read its earlier" not in done.errors)


def test_authors_permissions_and_restarts(tmp_path, monkeypatch):
    port, users_port = free_ports(2)
    login = {
        "security.protocol": "SASL_PLAINTEXT",
        "sasl.mechanism": "PLAIN",
        "sasl.jaas.config": "org.apache.kafka.common.security.plain.PlainLoginModule required "
        f'username="{PLAIN_USER}" password="{PLAIN_PASSWORD}";',
    }
    (tmp_path / "user").write_text("".join(f"{key}={value}\n" for key, value in login.items()))
    with running_node(tmp_path / "node", secured(port, users_port)) as node:
        run, user = Commands(node.bootstrap), Commands(f"127.0.0.1:{users_port}")
        run.text("topic create salaries")
        run.text("group seek payroll -t salaries --to end -y")
        monkeypatch.setenv("SUDO_USER", "ann\x1b[2J")
        run.text("group delete-offsets payroll -t salaries -y")  # That request has no tagged fields.
        monkeypatch.delenv("SUDO_USER")
        (row,) = run.rows("cluster audit --user ann\x1b[2J --since 1h")
        assert (row["action"], row["principal"], row["client_id"]) == ("delete-offsets", "User:ANONYMOUS", "barnabas")
        table = run.text("cluster audit --table -n 1")
        assert re.search("ANONYMOUS +ann", table) and "\x1b" not in table and "There are older changes" in table
        assert "group=payroll topic=salaries partitions=0 claimed_name=" in node.log_text()

        for operation in ("describe", "describe-configs", "alter-configs", "cluster-action"):
            run.text(f"acl allow User:{PLAIN_USER} {operation} cluster")
        refused = user.run(f"cluster audit --command-config {tmp_path}/user")
        assert refused.code == 1 and not refused.out and "complete" not in refused.errors
        addresses = parse_addresses(f"127.0.0.1:{users_port}")
        with Client(addresses, settings_of(login | {"client.id": ADMIN_CALLS_CLIENT_ID})) as client:
            for call in (ReadAudit(count=5), ReadAudit(count=5, controller=1)):
                response = client.ask(PrivateCallRequest(call=to_msgpack(call)), PrivateCallResponse)
                assert (response.error_code, response.reply) == (ErrorCode.CLUSTER_AUTHORIZATION_FAILED, b"")
        run.text(f"acl allow User:{PLAIN_USER} alter cluster")
        before = user.run(f"cluster audit --command-config {tmp_path}/user")
        assert before.code == 0 and "node 1 started with an empty history" in before.errors

        node.restart()
        assert read_loaded(run) == before
        node.kill()
        node.start()
        after = read_loaded(run)
        assert after.out == before.out and "node 1 started after a crash" in after.errors


@pytest.mark.extended
def test_the_changes_of_a_nodes_registry(tmp_path, monkeypatch):
    (port,) = free_ports(1)
    with running_node(tmp_path, {"gateway.registry.port": str(port)}) as node:
        url, headers = f"http://127.0.0.1:{port}/subjects/orders-value/versions", {"Content-Type": "application/json"}
        request = urllib.request.Request(url, json.dumps({"schema": '"string"'}).encode(), headers)
        urllib.request.urlopen(request, timeout=DEADLINE_S).close()
        (row,) = poll(lambda: Commands(node.bootstrap).rows("cluster audit -t orders"), bool)
        assert (row["action"], row["address"], row["fields"]["id"]) == ("register-schema", "127.0.0.1", "1")
        assert node.log_text().count("action=register-schema") == 1

        monkeypatch.setenv("SUDO_USER", "zoë")
        run, registry = Commands(node.bootstrap), f"--schema-registry http://127.0.0.1:{port}"
        (tmp_path / "a.avsc").write_text('"int"')
        (tmp_path / "a.yaml").write_text("topics: {b: {value-schema: {file: a.avsc, compatibility: NONE}}}")
        for line in (f"schema register a-value {tmp_path}/a.avsc", f"apply {tmp_path}/a.yaml", "schema delete a-value"):
            run.text(f"{line} {registry}{' -y' * ('delete' in line)}")
        rows = poll(lambda: run.rows("cluster audit --user zoë"), lambda rows: len(rows) >= 5)
        assert {each["action"] for each in rows} == {
            "create-topic",
            "register-schema",
            "set-schema-config",
            "delete-schema",
        }
        assert not any("claimed_name" in each["fields"] for each in rows)


@pytest.mark.extended
def test_a_controller_without_the_broker_role(tmp_path, monkeypatch):
    monkeypatch.setenv("SUDO_USER", "ann")
    with running_cluster(Cluster(tmp_path, (CONTROLLER, BROKER))) as cluster:
        run = Commands(cluster.bootstrap)
        run.text("topic create orders")
        (row,) = run.rows("cluster audit")
        assert (row["node"], row["claimed_name"], row["action"]) == (1, "ann", "create-topic")
        cluster.nodes[1].kill()
        done = run.run("cluster audit")
        assert done.code == 1 and "Controller 1 is down or unreachable, so its changes are missing" in done.errors
        assert "The history of the other nodes is complete since" in done.errors


@pytest.mark.long
@pytest.mark.parametrize("method", ["write", "read_batches"])
def test_a_node_makes_changes_and_stops_while_the_file_hangs(tmp_path, method):
    class HangingNode(BarnabasNode):
        def command(self):
            return [sys.executable, "-c", HANGING.format(method), *super().command()[len(BARNABAS) :]]

    node = HangingNode(tmp_path, {"barnabas.series.interval.ms": "0"})
    try:
        node.start()
        run = Commands(node.bootstrap)
        run.text("topic create first")
        wait_until(lambda: "the file hangs" in node.log_text())
        run.text("topic create second")
        assert read_topics(run.run("cluster audit")) == ["first", "second"]
        assert node.stop() == 0
    finally:
        node.kill()


@pytest.mark.long
def test_the_history_outlasts_an_upgrade_and_a_rollback(tmp_path):
    cluster = Cluster(tmp_path, (CONTROLLER, BROKER), {"offsets.topic.replication.factor": "1"})
    previous = build_checkout(PREVIOUS_RELEASE)
    controller, broker = cluster.nodes.values()
    current = controller.checkout

    def switch(node, checkout):
        node.stop()
        node.checkout = checkout
        node.start()

    controller.checkout = broker.checkout = previous
    with running_cluster(cluster):
        run = Commands(cluster.bootstrap)
        topics = []
        for node, checkout in [(broker, current), (controller, current), (controller, previous)]:
            topics.append(f"topic-{len(topics)}")
            run.text(f"topic create {topics[-1]}")
            switch(node, checkout)
            done = poll(lambda: read_loaded(run), lambda done: done.code == 0)
            assert read_topics(done) == topics and "did not save its history" not in done.errors
