"""Each command tells a user with too few ACLs which permission is missing."""

from __future__ import annotations

import json
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.cluster import BROKER, COMBINED, Cluster, running_cluster
from tests.support.kafka_commands import words
from tests.support.lines import run_line
from tests.support.node import ROOT, BarnabasNode, running_node
from tests.support.waiting import DEADLINE_S, wait_until

pytestmark = pytest.mark.long

PLAIN = "org.apache.kafka.common.security.plain.PlainLoginModule required"
PROPERTIES = {
    "listeners": "CLIENTS://127.0.0.1:0,OPEN://127.0.0.1:0,CONTROLLER://127.0.0.1:0",
    "listener.security.protocol.map": "CLIENTS:SASL_PLAINTEXT,OPEN:PLAINTEXT,CONTROLLER:PLAINTEXT",
    "inter.broker.listener.name": "OPEN",
    "listener.name.clients.sasl.enabled.mechanisms": "PLAIN",
    "listener.name.clients.plain.sasl.jaas.config": f'{PLAIN} user_alice="x" user_bob="x";',
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users": "User:ANONYMOUS;User:alice",
}


def run(node: BarnabasNode, user: str, line: str, stdin: str = "") -> str:
    """Returns the command's standard error."""
    file = node.data.parent / f"{user}.properties"
    file.write_text(
        "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n"
        f'sasl.jaas.config={PLAIN} username="{user}" password="x";\n'
    )
    login = ["--bootstrap-server", node.bootstrap, "--command-config", str(file)]
    done = subprocess.run(
        [*words(line), *login], input=stdin, capture_output=True, text=True, cwd=ROOT, timeout=DEADLINE_S
    )
    return done.stdout + done.stderr if line.startswith("kafka-") else done.stderr


@pytest.fixture(scope="module")
def guarded(tmp_path_factory: pytest.TempPathFactory) -> Iterator[BarnabasNode]:
    with running_node(Path(tmp_path_factory.mktemp("guarded")), PROPERTIES) as node:
        for line in (
            "topic create orders",
            "topic create other",
            "produce orders x",
            "produce other x",
            "acl allow User:bob read topic orders",
            "acl allow User:bob describe topic other",
        ):
            assert run(node, "alice", line) == ""
        yield node


def test_hidden_resources_are_not_reported_as_absent(guarded: BarnabasNode) -> None:
    for user, told in ("bob", "There is no topic secret; or this user may not see it"), ("alice", "secret"):
        assert told in run(guarded, user, "topic describe secret")


@pytest.mark.parametrize(
    ("line", "right"),
    [
        ("produce orders x", "write topic orders"),
        ("produce secret x", "write topic secret"),
        ("consume other -e", "read topic other"),
        ("consume secret -e", "read topic secret"),
        ("consume orders -e -g readers", "read group readers"),
        ("topic create new", "create topic new"),
        ("topic delete orders -y", "delete topic orders"),
        ("topic trim orders --before end -y", "delete topic orders"),
        ("config set topic orders retention.ms=5000", "alter-configs topic orders"),
        ("config get broker 1", "describe-configs cluster"),
        ("group seek readers --to start -y", "describe group readers"),
        ("cluster reassign orders --brokers 1 -y", "describe cluster"),
        ("user list", "describe cluster"),
        ("acl allow User:bob write topic orders", "alter cluster"),
        ("quota set user bob producer_byte_rate=5", "alter-configs cluster"),
        ("kafka-console-producer --topic orders", "write topic orders"),
        ("kafka-console-consumer --topic other --partition 0 --offset earliest", "read topic other"),
        ("kafka-console-consumer --topic orders --group readers", "read group readers"),
        ("kafka-topics --delete --topic orders", "delete topic orders"),
    ],
)
def test_the_missing_permission_is_named(guarded: BarnabasNode, line: str, right: str) -> None:
    said = run(guarded, "bob", line, stdin="x\n")
    assert f"No right to {right}" in said and "FATAL" not in said and "idempoten" not in said.lower()
    if not line.startswith("kafka-"):
        assert f"`barnabas acl allow User:NAME {right}`" in said


def test_producing_to_an_invalid_topic_name_is_reported(guarded: BarnabasNode) -> None:
    assert "Topic name is invalid: 'my/orders' has characters other" in run(guarded, "alice", "produce my/orders x")


def test_a_consumer_can_describe_its_topic(guarded: BarnabasNode) -> None:
    assert run(guarded, "bob", "topic describe orders other") == (
        "barnabas: warning: the settings of orders, other are not shown: this user lacks describe-configs\n"
    )


def test_health_reports_an_outage_to_a_user_who_may_not_read_settings(tmp_path):
    properties = {
        "authorizer.class.name": PROPERTIES["authorizer.class.name"],
        "allow.everyone.if.no.acl.found": "true",
    }
    with running_cluster(Cluster(tmp_path, (COMBINED, BROKER), properties)) as cluster:
        bootstrap = cluster.nodes[1].bootstrap
        assert run_line("topic create orders -r 2", bootstrap).code == 0
        cluster.nodes[2].stop()
        assert run_line("acl allow User:ANONYMOUS read topic orders", bootstrap).code == 0
        wait_until(lambda: run_line("config get topic orders", bootstrap).code == 1, "the ACL")
        done = run_line("cluster health", bootstrap)
    row = json.loads(done.out)
    assert (done.code, row["fenced"], row["under_replicated"], row["under_min_isr"]) == (1, [2], 1, None)
    assert "min.insync.replicas is not checked" in done.errors


def test_health_and_doctor_say_that_topics_are_hidden(tmp_path):
    properties = {
        "authorizer.class.name": PROPERTIES["authorizer.class.name"],
        "allow.everyone.if.no.acl.found": "true",
    }
    with running_node(tmp_path, properties) as node:
        assert run_line("topic create open secret", node.bootstrap).code == 0
        wait_until(lambda: '"partitions": 2' in run_line("cluster dirs", node.bootstrap).out, "the logs")
        assert '"hidden_topics": 0' in run_line("cluster health", node.bootstrap).out
        assert run_line("acl allow User:alice read topic secret", node.bootstrap).code == 0
        wait_until(lambda: "secret" not in run_line("topic list", node.bootstrap).out, "the ACL")
        health, doctor = (run_line(words, node.bootstrap) for words in ("cluster health --table", "doctor"))
    assert health.code == 0 and "not checked: 1 topic that this user may not describe" in health.out
    assert "1 topic could not be checked" in doctor.out
