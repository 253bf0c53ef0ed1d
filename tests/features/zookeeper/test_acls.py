"""The ACLs of new znodes, on a real ZooKeeper."""

from contextlib import contextmanager

import pytest
from kazoo.client import KazooClient
from kazoo.security import make_acl, make_digest_acl

from tests.support.zookeeper import running_zookeeper
from zookeeper.bridge.session import Session
from zookeeper.discovery.connection import AccessDeniedError, ZooKeeperConfig, ZooKeeperConnection
from zookeeper.discovery.roster import Roster
from zookeeper.migration.kazoo_client import Login

pytestmark = pytest.mark.long

WRITER = {"read": True, "write": True, "create": True, "delete": True}
ADMIN = make_digest_acl("admin", "secret", all=True)


@pytest.fixture(scope="module")
def address(tmp_path_factory):
    with running_zookeeper(tmp_path_factory.mktemp("zookeeper")) as server:
        yield server.address


@contextmanager
def connected(address, digest=None):
    client = KazooClient(address, auth_data=[("digest", digest)] if digest else None)
    client.start(60)
    try:
        yield client
    finally:
        client.stop()
        client.close()


def write_roster(access):
    link = ZooKeeperConnection(access)
    try:
        assert link.write(Roster("id"))
    finally:
        link.close(5)


def test_a_refused_acl_is_reported_as_such(address):
    with pytest.raises(AccessDeniedError, match=r"zookeeper\.set\.acl=true needs a login"):
        write_roster(ZooKeeperConfig(f"{address}/refused", sets_acl=True))


def test_a_masked_digest_is_not_copied(address, caplog):
    with connected(address, "admin:secret") as admin:
        admin.create("/open", acl=[make_acl("world", "anyone", **WRITER), ADMIN])
        write_roster(ZooKeeperConfig(f"{address}/open"))
        assert admin.get_acls("/open/barnabas")[0] == [make_acl("world", "anyone", all=True)]
    assert "hides the digests of admin" in caplog.text
    with connected(f"{address}/open") as client:
        assert Session(client, lambda: None)._acl == [make_acl("world", "anyone", all=True)]


def test_a_user_without_admin_keeps_its_access_and_opens_nothing(address):
    with connected(address, "admin:secret") as admin:
        admin.create("/closed", acl=[make_digest_acl("kafka", "pass:word", **WRITER), ADMIN])
    write_roster(ZooKeeperConfig(f"{address}/closed", Login(digest="kafka:pass:word")))
    with connected(address, "kafka:pass:word") as client:
        assert client.get_acls("/closed/barnabas")[0] == [make_digest_acl("kafka", "pass:word", all=True)]


def test_an_administrator_copies_the_acl_as_it_is(address):
    acl = [make_digest_acl("reader", "secret", read=True), ADMIN]
    with connected(address, "admin:secret") as admin:
        admin.create("/own", acl=acl)
        write_roster(ZooKeeperConfig(f"{address}/own", Login(digest="admin:secret")))
        assert admin.get_acls("/own/barnabas")[0] == acl
