"""What commands and the console say when a change times out, and that repeating it completes it."""

from contextlib import contextmanager

import pytest

from admin.revocation import REVOCATION_KEY
from client.connection import Connection
from client.errors import UNKNOWN_OUTCOME, ClientError
from config.authorizer import ALLOW_EVERYONE
from tests.features.clients.test_user_deletion import Cluster
from tests.features.console.secured import secured
from tests.features.operations.test_connections import build_login
from tests.support.kafka_commands import Commands
from tests.support.node import running_node
from tests.support.ports import free_ports
from tests.support.waiting import wait_until


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    port, users_port = free_ports(2)
    folder = tmp_path_factory.mktemp("node")
    with running_node(folder, secured(port, users_port) | {ALLOW_EVERYONE: "false", REVOCATION_KEY: "true"}):
        cluster = Cluster(f"127.0.0.1:{port}")
        cluster.for_users = Commands(f"127.0.0.1:{users_port}")
        cluster.password = folder / "password"
        cluster.password.write_text("secret")
        yield cluster


@contextmanager
def losing(is_lost):
    """The chosen requests get no response, and the call then gives up without a retry."""
    encode = Connection._encode

    def encode_or_time_out(connection, request, *arguments):
        if is_lost(request):
            raise TimeoutError("no answer in time")
        return encode(connection, request, *arguments)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(Connection, "_encode", encode_or_time_out)
        patch.setattr("client.client.Client._retry_timeout_s", lambda client: 0)
        yield


def is_named(name):
    return lambda request: type(request).__name__ == f"{name}Request"


def is_second_password(request):
    changes = [*request.upsertions, *request.deletions] if is_named("AlterUserScramCredentials")(request) else []
    return any(each.mechanism == 2 for each in changes)


def list_mechanisms(cluster, user):
    return next((each["mechanisms"] for each in cluster.rows("user list") if each["user"] == user), [])


@pytest.mark.parametrize(
    ("line", "lost", "is_unknown"),
    [
        ("topic create lost", "CreateTopics", True),
        ("acl allow User:a read topic b", "CreateAcls", True),
        ("quota set user a producer_byte_rate=1MB", "AlterClientQuotas", True),
        ("topic create lost", "Metadata", False),
        ("acl list", "DescribeAcls", False),
    ],
)
def test_only_a_change_that_was_sent_has_an_unknown_outcome(cluster, line, lost, is_unknown):
    with losing(is_named(lost)):
        errors = cluster.refusal(line)
    assert (UNKNOWN_OUTCOME in errors, "Not done" in errors) == (is_unknown, not is_unknown)


def test_added_partitions_that_time_out_do_not_hide_the_changed_settings(cluster):
    cluster.text("topic create grown -p 1")
    with losing(is_named("CreatePartitions")):
        errors = cluster.refusal("topic alter grown -c max.message.bytes=2MB -p 2")
    assert UNKNOWN_OUTCOME in errors and "the settings of grown were changed" in errors


def test_a_deletion_of_many_topics_says_which_are_deleted(cluster, monkeypatch):
    monkeypatch.setattr("client.topics.DELETIONS_PER_REQUEST", 1)
    cluster.text("topic create old-a old-b old-c")
    with losing(lambda request: is_named("DeleteTopics")(request) and request.topic_names == ["old-b"]):
        done = cluster.run("topic delete old-a old-b old-c --yes")
    assert done.code == 1 and "old-a" in done.out and "old-b" not in done.out
    assert f"old-b: {UNKNOWN_OUTCOME}" in done.errors and "old-c: Not tried" in done.errors


def test_a_creation_and_a_deletion_are_completed_by_repeating_them(cluster):
    create = f"user create ann --password-file {cluster.password}"
    with losing(is_second_password):
        errors = cluster.refusal(create)
    assert "Done: setting the SCRAM-SHA-256 password. Unknown: setting the SCRAM-SHA-512 password" in errors
    wait_until(lambda: list_mechanisms(cluster, "ann"))
    assert "confirm with --yes" in cluster.refusal(create)
    cluster.text(f"{create} --yes")
    wait_until(lambda: len(list_mechanisms(cluster, "ann")) == 2)
    assert "already exists" in cluster.refusal(f"{create} --yes")

    cluster.text("acl allow User:ann read topic a")
    cluster.text("quota set user ann producer_byte_rate=1MB")
    delete = "user delete ann --with-acls --yes"
    with losing(is_named("DeleteAcls")):
        errors = cluster.refusal(delete)
    assert "Done: removing the quotas. Unknown: removing the ACLs. Not done: deleting the SCRAM-SHA-256" in errors
    with losing(is_second_password):
        cluster.refusal(delete)
    cluster.text(delete)
    wait_until(lambda: not list_mechanisms(cluster, "ann"))
    assert cluster.list_acls("ann") == cluster.rows("quota list") == []


def test_a_user_deletes_its_own_login_although_that_closes_its_connection(cluster, tmp_path):
    cluster.text(f"user create boss --password-file {cluster.password}")
    cluster.text("acl allow User:boss all cluster")
    login = build_login("boss", mechanism="SCRAM-SHA-256")
    (tmp_path / "login").write_text("".join(f"{key}={value}\n" for key, value in login.items()))
    as_boss = f"--command-config {tmp_path}/login"
    wait_until(lambda: cluster.for_users.run(f"user list {as_boss}").code == 0)
    done = cluster.for_users.run(f"user delete boss --yes {as_boss}")
    assert done.code == 0 and "boss is the login that you are using" in done.errors
    wait_until(lambda: not list_mechanisms(cluster, "boss"))


def test_another_administrator_completes_the_deletion_of_an_own_login(cluster, tmp_path):
    cluster.text(f"user create chief --password-file {cluster.password}")
    cluster.text("acl allow User:chief all cluster")
    login = build_login("chief", mechanism="SCRAM-SHA-256")
    (tmp_path / "login").write_text("".join(f"{key}={value}\n" for key, value in login.items()))
    as_chief = f"--command-config {tmp_path}/login"
    wait_until(lambda: cluster.for_users.run(f"user list {as_chief}").code == 0)

    def fail_to_log_in(*_):
        raise ClientError("The login was refused")

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("admin.user_changes.delete_all_acls", fail_to_log_in)
        errors = cluster.for_users.refusal(f"user delete chief --yes --with-acls {as_chief}")
    assert "another administrator must complete it with `barnabas user delete --with-acls -- chief`" in errors
    wait_until(lambda: not list_mechanisms(cluster, "chief"))
    cluster.text("user delete --yes --with-acls chief")
    assert cluster.list_acls("chief") == []
