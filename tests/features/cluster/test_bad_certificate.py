"""Commands in a cluster in which one node has a certificate that is not trusted, or has expired."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator
from datetime import UTC, datetime, timedelta

import pytest

from tests.support.certificates import Authority, pem_file
from tests.support.cluster import BROKER, COMBINED, CONTROLLER, Cluster, running_cluster
from tests.support.kafka_commands import Done
from tests.support.lines import run_line
from tests.support.ports import free_ports
from tests.support.waiting import wait_until

pytestmark = pytest.mark.long

PLAIN = "org.apache.kafka.common.security.plain.PlainLoginModule required"


@pytest.fixture(scope="module")
def run(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Callable[[str], Done]]:
    """Runs a command whose first bootstrap address is that of broker 2, which has the bad certificate."""
    folder, trusted = tmp_path_factory.mktemp("cluster"), Authority()
    cluster, addresses = Cluster(folder, (COMBINED, BROKER)), []
    for node, port, authority in zip(cluster.brokers, free_ports(2), (trusted, Authority()), strict=True):
        key = folder / f"{node.id}.pem"
        key.write_text(pem_file(authority.issue()))
        addresses.insert(0, f"127.0.0.1:{port}")
        node.extra |= {
            "listeners": f"{node.settings()['listeners']},CLIENTS://{addresses[0]}",
            "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,CLIENTS:SASL_SSL",
            "listener.name.clients.sasl.enabled.mechanisms": "PLAIN",
            "listener.name.clients.plain.sasl.jaas.config": f'{PLAIN} user_alice="x";',
            "ssl.keystore.type": "PEM",
            "ssl.keystore.location": str(key),
        }
    (folder / "ca.pem").write_text(trusted.certificate)
    client = folder / "client.properties"
    client.write_text(
        f"security.protocol=SASL_SSL\nssl.truststore.type=PEM\nssl.truststore.location={folder / 'ca.pem'}\n"
        f'sasl.mechanism=PLAIN\nsasl.jaas.config={PLAIN} username="alice" password="x";\n'
    )
    with running_cluster(cluster):
        created = run_line("topic create orders -p 2 -r 2", cluster.bootstrap)
        assert created.code == 0, created
        yield lambda line: run_line(f"{line} --command-config {client}", ",".join(addresses))


def test_topic_describe_shows_the_other_partitions(run):
    done = run("topic describe orders")
    assert done.code == 0 and "broker 2 does not respond" in done.errors and "is not trusted" in done.errors, done
    assert {each["leader"]: each["end_offset"] for each in json.loads(done.out)["partitions"]} == {1: 0, 2: None}


def test_health_names_the_broker(run):
    done = run("cluster health")
    assert done.code == 1 and json.loads(done.out)["unresponsive"] == [2], done


def test_can_stop_does_not_count_the_broker(run):
    done = run("cluster can-stop 1 --table")
    assert done.code == 1 and "broker 2 (does not respond)" in done.out, done


def test_doctor_blames_the_certificate_and_not_the_password(run):
    done = run("doctor")
    assert "ssl.truststore.location of broker 2" in done.out and "credentials" not in done.out, done


def test_a_voter_with_an_expired_certificate_does_not_count(tmp_path):
    """Controller 3 can still fetch, because the leader asks for no client certificate. Nobody can connect to it."""
    authority, yesterday = Authority(), datetime.now(UTC) - timedelta(days=1)
    (tmp_path / "ca.pem").write_text(authority.certificate)
    properties = {
        "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CONTROLLER:SSL",
        "ssl.keystore.type": "PEM",
        "ssl.truststore.type": "PEM",
        "ssl.truststore.location": str(tmp_path / "ca.pem"),
    }
    cluster = Cluster(tmp_path, (COMBINED, CONTROLLER, CONTROLLER), properties)
    for node in cluster.controllers:
        key = tmp_path / f"{node.id}.pem"
        key.write_text(pem_file(authority.issue(not_after=yesterday) if node.id == 3 else authority.issue()))
        node.extra["ssl.keystore.location"] = str(key)
    cluster.nodes[3].extra["controller.quorum.election.timeout.ms"] = "600000"  # It must not become the leader.
    with running_cluster(cluster):

        def expired() -> list[int]:
            return json.loads(run_line("cluster health", cluster.bootstrap).out)["voters_certificate_expired"]

        wait_until(lambda: expired() == [3])
        for line in ("cluster can-stop 2", "cluster remove-controller 2", "cluster health --table"):
            done = run_line(line, cluster.bootstrap)
            assert done.code == 1 and "controller 3 has an expired certificate" in done.out + done.errors, done
        assert "the certificate of controller 3 has expired" in run_line("doctor", cluster.bootstrap).out
        (tmp_path / "3.pem").write_text(pem_file(authority.issue()))
        wait_until(lambda: run_line("cluster can-stop 2", cluster.bootstrap).code == 0)
        assert expired() == []
