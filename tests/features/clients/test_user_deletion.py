"""What `barnabas user delete` does with the user's ACLs and quotas."""

import io
import sys

import pytest

from client.addresses import parse_addresses
from client.client import Client
from client.users import NewPassword, alter_passwords
from commands.main import main
from config.authorizer import ALLOW_EVERYONE
from protocol.sasl.scram import MIN_ITERATIONS, SCRAM_SHA_512
from tests.features.console.secured import secured
from tests.support.kafka_commands import Commands
from tests.support.node import running_node
from tests.support.ports import free_ports


class Terminal(io.StringIO):
    def isatty(self):
        return True


class Cluster(Commands):
    def create(self, user, *lines):
        with Client(parse_addresses(self._bootstrap)) as client:
            alter_passwords(client, user, {SCRAM_SHA_512: NewPassword("secret", MIN_ITERATIONS)})
        for line in lines:
            self.text(line)

    def list_acls(self, user):
        return [f"{row['permission']} {row['name']}" for row in self.rows(f"acl list User:{user} --json")]

    def answer(self, line, answers):
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(sys, "stdin", Terminal(answers))
            patch.setattr(sys, "stderr", asked := Terminal())
            assert main([*line.split(), "-b", self._bootstrap]) == 0
        return asked.getvalue()


def start(tmp_path_factory, settings):
    port, users_port = free_ports(2)
    with running_node(tmp_path_factory.mktemp("node"), secured(port, users_port) | settings):
        yield Cluster(f"127.0.0.1:{port}")


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    yield from start(tmp_path_factory, {ALLOW_EVERYONE: "false"})


@pytest.fixture
def open_cluster(tmp_path_factory):
    yield from start(tmp_path_factory, {ALLOW_EVERYONE: "true"})


def test_acls_and_quotas_are_removed_only_on_request(cluster):
    for user in ("ann", "ann2"):
        quota = f"quota set user {user} client app producer_byte_rate=1MB"
        cluster.create(user, f"acl allow User:{user} read topic a", f"acl deny User:{user} read topic b", quota)
    cluster.text("user delete ann --yes")
    cluster.create("ann")
    asked = cluster.answer("user delete ann", "y\n\n")
    assert "ann: ACL deny read topic b" in asked and "producer_byte_rate=1000000" in asked and "ann2" not in asked
    assert cluster.list_acls("ann") == ["allow a", "deny b"] and len(cluster.rows("quota list --json")) == 2
    cluster.create("ann")
    cluster.answer("user delete ann", "y\ny\n")
    assert cluster.list_acls("ann") == [] and cluster.list_acls("ann2") == ["allow a", "deny b"]
    assert [row["user"] for row in cluster.rows("quota list --json")] == ["ann2"]


def test_what_a_user_without_a_password_has_left_is_removed_only_by_its_exact_name(cluster):
    cluster.create("left1", "acl allow User:left2 read topic a", "acl allow User:left3 read topic a")
    assert "add --with-acls" in cluster.refusal("user delete left2 --yes")
    assert "There is no user left4" in cluster.refusal("user delete left4 --yes --with-acls")
    asked = cluster.answer("user delete left2 --with-acls", "y\n")
    assert "such as a certificate" in asked and asked.index("ACL allow read topic a") < asked.index("Delete ")
    assert cluster.list_acls("left2") == []
    assert cluster.rows("user delete left* --yes --with-acls") == [{"user": "left1", "result": "deleted"}]
    assert cluster.list_acls("left3") == ["allow a"]


def test_a_denial_stays_if_everyone_else_is_allowed(cluster):
    denials = ("acl deny User:bo read topic news.pay topic other", "acl deny User:bo write topic news.sport")
    cluster.create("bo", "acl allow User:* read topic news.*", "acl allow User:bo write topic news.*", *denials)
    assert "`deny read topic news.pay` stays" in cluster.run("user delete bo --yes --with-acls").errors
    assert cluster.list_acls("bo") == ["deny news.pay"]
    cluster.create("*")
    cluster.text("user delete * --yes --with-acls")
    assert cluster.list_acls("*") == ["allow news.*"]


def test_the_last_acl_of_a_resource_stays_if_that_would_open_it(open_cluster):
    open_cluster.create("cy1", "acl allow User:cy1 read topic pay topic news.a", "acl allow User:di read topic news.*")
    open_cluster.create("cy2", "acl allow User:cy2 read topic pay")
    assert ALLOW_EVERYONE in open_cluster.run("user delete cy* --yes --with-acls").errors
    assert open_cluster.list_acls("cy1") == open_cluster.list_acls("cy2") == ["allow pay"]
