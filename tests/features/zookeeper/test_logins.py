"""ZooKeepers that require authentication: the brokers' own credentials are enough."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from threading import Timer

import pytest
from kazoo.client import KazooClient
from kazoo.exceptions import NoAuthError
from kazoo.security import make_acl, make_digest_acl

from tests.features.zookeeper.planted import plant
from tests.support.certificates import Authority
from tests.support.key_stores import PASSWORD, key_store, trust_store
from tests.support.needs import needs
from tests.support.ports import free_ports
from tests.support.zookeeper import ZooKeeperServer
from tests.unit.zookeeper.migration.trees import recorded
from zookeeper.migration.connection import ZooKeeper
from zookeeper.migration.errors import MigrationError
from zookeeper.migration.kazoo_client import Change, Login
from zookeeper.migration.login import login_of

pytestmark = pytest.mark.long

TREE = recorded("3.6.2")
DIGEST = "org.apache.zookeeper.server.auth.DigestLoginModule"


@contextmanager
def anonymous_client(address: str) -> Iterator[KazooClient]:
    client = KazooClient(address)
    client.start(30)
    try:
        yield client
    finally:
        client.stop()
        client.close()


def test_migration_authenticates_with_a_digest_password(tmp_path: Path) -> None:
    server = ZooKeeperServer(tmp_path)
    try:
        address = f"{server.start().address}/kafka"
        plant(address, TREE, acl=[make_digest_acl("kafka", "secret", all=True)], auth_data=[("digest", "kafka:secret")])
        (tmp_path / "digest").write_text("kafka:secret\n")
        with ZooKeeper(address, login_of({}, None, tmp_path / "digest")) as connected:
            assert connected.read().nodes.keys() >= TREE.nodes.keys()
            connected.apply([Change("/config/topics/new", b"{}")])
            assert "/config/topics/new" in connected.read()
        with anonymous_client(server.address) as anonymous, pytest.raises(NoAuthError):
            anonymous.get("/kafka/config/topics/new")  # It has the same ACL as its neighbours.
        with pytest.raises(MigrationError, match="log in as the brokers do"), ZooKeeper(address) as anonymous:
            anonymous.read()
    finally:
        server.kill()


def test_migration_authenticates_with_the_brokers_sasl_login(tmp_path: Path) -> None:
    try:
        import puresasl  # noqa: F401
    except ImportError:
        needs(False, "pure-sasl: pip install -e '.[zookeeper]'")
    (tmp_path / "server.jaas").write_text(f'Server {{ {DIGEST} required user_kafka="secret"; }};')
    server = ZooKeeperServer(
        tmp_path / "zookeeper",
        settings={"authProvider.1": "org.apache.zookeeper.server.auth.SASLAuthenticationProvider"},
        jvm=[f"-Djava.security.auth.login.config={tmp_path / 'server.jaas'}"],
    )
    jaas = tmp_path / "broker.jaas"
    jaas.write_text(
        'KafkaServer { org.apache.kafka.common.security.plain.PlainLoginModule required user_a="b"; };\n'
        f'Client {{ {DIGEST} required username="kafka" password="secret"; }};'
    )
    try:
        address = f"{server.start().address}/kafka"
        login = login_of({}, jaas, None)
        assert login.sasl is not None
        plant(address, TREE, acl=[make_acl("sasl", "kafka", all=True)], sasl_options=dict(login.sasl))
        with ZooKeeper(address, login) as connected:
            assert connected.read().nodes.keys() >= TREE.nodes.keys()
        jaas.write_text(jaas.read_text().replace('password="secret"', 'password="wrong"'))
        with pytest.raises(MigrationError):
            ZooKeeper(address, login_of({}, jaas, None))
    finally:
        server.kill()


def test_migration_authenticates_with_a_tls_certificate(tmp_path: Path) -> None:
    authority, (port,) = Authority(), free_ports(1)
    for name in ("server", "client"):
        (tmp_path / f"{name}.p12").write_bytes(key_store(authority.issue("localhost", common_name=name)))
    (tmp_path / "trusted.p12").write_bytes(trust_store(authority.certificate))
    server = ZooKeeperServer(
        tmp_path / "zookeeper",
        settings={
            "serverCnxnFactory": "org.apache.zookeeper.server.NettyServerCnxnFactory",
            "secureClientPort": str(port),
            "ssl.keyStore.location": str(tmp_path / "server.p12"),
            "ssl.keyStore.password": PASSWORD,
            "ssl.trustStore.location": str(tmp_path / "trusted.p12"),
            "ssl.trustStore.password": PASSWORD,
        },
    )
    settings = {
        "zookeeper.ssl.client.enable": "true",
        "zookeeper.clientCnxnSocket": "org.apache.zookeeper.ClientCnxnSocketNetty",
        "zookeeper.ssl.keystore.location": str(tmp_path / "client.p12"),
        "zookeeper.ssl.keystore.password": PASSWORD,
        "zookeeper.ssl.truststore.location": str(tmp_path / "trusted.p12"),
        "zookeeper.ssl.truststore.password": PASSWORD,
    }
    try:
        plant(f"{server.start().address}/kafka", TREE)
        with ZooKeeper(f"localhost:{port}/kafka", login_of(settings, None, None)) as connected:
            assert connected.read().nodes.keys() >= TREE.nodes.keys()
        with pytest.raises(MigrationError, match="no response"):
            ZooKeeper(f"localhost:{port}/kafka", Login())
    finally:
        server.kill()


def test_a_read_survives_a_temporary_zookeeper_outage(tmp_path: Path) -> None:
    server = ZooKeeperServer(tmp_path)
    try:
        address = f"{server.start().address}/kafka"
        plant(address, TREE)
        with ZooKeeper(address) as connected:
            server.kill()
            back = Timer(2, server.start)
            back.start()
            assert connected.read().nodes.keys() == TREE.nodes.keys()
            back.join()
    finally:
        server.kill()
