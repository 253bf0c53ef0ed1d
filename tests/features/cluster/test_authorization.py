"""A cluster that requires client certificates, with an authorizer on each node from its first start.

There are no ACLs then: the nodes and the administrator are super users. Clients get theirs from commands."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from config.authorizer import STANDARD
from tests.support.certificates import Authority, pem_file
from tests.support.cluster import BROKER, CONTROLLER, Cluster, running_cluster
from tests.support.kafka_commands import Done, command, output
from tests.support.waiting import wait_until

pytestmark = pytest.mark.extended


@pytest.fixture(scope="module")
def directory(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The certificates of nodes, of the administrator and of two users, and the properties of their clients."""
    folder = tmp_path_factory.mktemp("stores")
    authority = Authority()
    (folder / "ca.pem").write_text(authority.certificate)
    for name in ("node", "broker", "admin", "alice", "bob"):
        (folder / f"{name}.pem").write_text(pem_file(authority.issue(common_name=name)))
        properties = {"security.protocol": "SSL", **stores(folder, name)}
        (folder / f"{name}.properties").write_text("".join(f"{key}={text}\n" for key, text in properties.items()))
    return folder


def stores(folder: Path, name: str) -> dict[str, str]:
    return {
        "ssl.keystore.type": "PEM",
        "ssl.keystore.location": str(folder / f"{name}.pem"),
        "ssl.truststore.type": "PEM",
        "ssl.truststore.location": str(folder / "ca.pem"),
    }


@pytest.fixture(scope="module")
def cluster(directory: Path, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    properties = {
        "listener.security.protocol.map": "PLAINTEXT:SSL,CONTROLLER:SSL",
        "inter.broker.listener.name": "PLAINTEXT",
        "ssl.client.auth": "required",
        "ssl.principal.mapping.rules": r"RULE:^CN=([^,]+).*$/$1/",
        **stores(directory, "node"),
        "authorizer.class.name": STANDARD,
        "super.users": "User:node;User:admin",
    }
    roles = (CONTROLLER, f"{BROKER},{CONTROLLER}", f"{BROKER},{CONTROLLER}", BROKER)
    with running_cluster(Cluster(tmp_path_factory.mktemp("cluster"), roles, properties)) as started:
        yield started


def test_a_new_cluster_starts_and_accepts_acls(cluster: Cluster, directory: Path) -> None:
    servers = f"--bootstrap-server {cluster.bootstrap}"

    def as_user(name: str, line: str) -> Done:
        return command(f"{line} {servers} --command-config {directory / name}.properties")

    created = as_user("admin", "kafka-topics --create --topic orders --partitions 3 --replication-factor 3")
    assert created.code == 0, created
    assert as_user("alice", "kafka-topics --list").out.split() == []
    refused = as_user("alice", "kafka-topics --create --topic hers")
    assert refused.code == 1 and "No right to create topic hers" in refused.out + refused.errors, refused
    added = as_user("admin", "kafka-acls --add --allow-principal User:alice --operation Describe --topic orders")
    assert added.code == 0 and "principal=User:alice" in added.out, added
    done = as_user("alice", "consume orders --group hers")
    assert done.code == 1 and done.errors.startswith("barnabas: No right to read group hers;"), done
    # Each broker learns of the ACL from the metadata, and the client may ask any of them.
    for node in cluster.brokers:
        line = f"kafka-topics --list --bootstrap-server {node.bootstrap} --command-config {directory}"
        wait_until(lambda line=line: command(f"{line}/alice.properties").out.split() == ["orders"])  # type: ignore[misc]
        assert command(f"{line}/bob.properties").out.split() == []
    log = "".join(node.log_text() for node in cluster.nodes.values())
    assert "Principal = User:alice is Denied operation = CREATE from host = 127.0.0.1 on resource = Topic:" in log
    assert "Principal = User:node is Denied" not in log


def test_any_broker_can_create_the_offsets_topic(cluster: Cluster, directory: Path) -> None:
    """The broker asks the controller, which is another node. It is allowed to because it is a super user."""
    for name in ("consumer", "producer"):
        acl_flags = f"--allow-principal User:bob --topic greetings --{name}" + " --group readers" * (name == "consumer")
        line = f"kafka-acls --add {acl_flags} --bootstrap-server {cluster.bootstrap}"
        assert command(f"{line} --command-config {directory}/admin.properties").code == 0
    last = cluster.brokers[-1]
    assert not last.is_controller
    written = output(
        f"kafka-console-producer --topic greetings --bootstrap-server {last.bootstrap} "
        f"--producer.config {directory}/bob.properties --sync",
        b"hello\n",
    )
    assert written is not None
    line = (
        "kafka-console-consumer --topic greetings --from-beginning --max-messages 1 --group readers --timeout-ms 120000"
    )
    read = output(f"{line} --bootstrap-server {last.bootstrap} --consumer.config {directory}/bob.properties")
    assert read == b"hello\n"


def test_a_broker_needs_no_more_acls_than_a_kafka_broker(cluster: Cluster, directory: Path) -> None:
    """With the ACLs of docs/run/security.md it leads, follows, coordinates a group and creates the offsets topic."""
    as_admin = f"--bootstrap-server {cluster.nodes[2].bootstrap} --command-config {directory}/admin.properties"
    for acl_flags in ("--cluster --operation ClusterAction --operation Create", "--topic * --operation Describe"):
        added = command(f"kafka-acls --add --allow-principal User:broker {acl_flags} {as_admin}")
        assert added.code == 0, added
    node = cluster.add(5, BROKER, extra=stores(directory, "broker"))
    node.start()
    line = f"kafka-topics --create --topic spread --replica-assignment 5:2,2:5 {as_admin}"
    assert command(line).code == 0
    there = f"--bootstrap-server {node.bootstrap}"
    settings = f"--producer.config {directory}/admin.properties"
    assert output(f"kafka-console-producer --topic spread {there} {settings} --sync", b"a\nb\nc\n") is not None
    line = f"kafka-console-consumer --topic spread --from-beginning --max-messages 3 --group spread {there}"
    read = output(f"{line} --consumer.config {directory}/admin.properties --timeout-ms 120000")
    assert read is not None and sorted(read.split()) == [b"a", b"b", b"c"]
    assert "Principal = User:broker is Denied" not in "".join(each.log_text() for each in cluster.nodes.values())
    node.stop()
    del cluster.nodes[node.id]


def test_acls_survive_a_restart_of_all_nodes(cluster: Cluster, directory: Path) -> None:
    as_admin = f"--bootstrap-server {cluster.bootstrap} --command-config {directory}/admin.properties"
    assert command(f"kafka-topics --create --topic kept --replication-factor 3 {as_admin}").code == 0
    added = command(f"kafka-acls --add --allow-principal User:alice --operation Describe --topic kept {as_admin}")
    assert added.code == 0, added
    for node in cluster.nodes.values():
        node.kill()
    for node in cluster.nodes.values():
        node.launch()
    for node in cluster.nodes.values():
        node.await_ready()
    line = f"kafka-topics --list --bootstrap-server {cluster.bootstrap} --command-config {directory}"
    assert "kept" in command(f"{line}/alice.properties").out.split()
    assert "kept" not in command(f"{line}/bob.properties").out.split()
    listed = command(
        f"kafka-acls --list --bootstrap-server {cluster.bootstrap} --command-config {directory}/bob.properties"
    )
    assert listed.code == 1 and "Error while executing ACL command" in listed.out, listed
