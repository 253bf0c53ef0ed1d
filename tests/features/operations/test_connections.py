"""Who is connected, and the warnings before a user is locked out."""

import json
import signal
import socket
import time
from contextlib import ExitStack, contextmanager

import pytest

from client.addresses import parse_addresses
from client.broker_status import ask_status
from client.client import Client
from client.consumer.consumer import Consumer, ConsumerSettings
from client.consumer.fetch_buffer import MemoryBudget
from client.errors import LoginRefusedError
from client.settings import settings_of
from client.users import NewPassword, alter_passwords, describe_passwords
from commands.main import main
from protocol.errors import ErrorCode
from protocol.extensions.connections_call import ListConnections
from protocol.extensions.files import DELETED_USERS
from protocol.extensions.private_api import ADMIN_CALLS_CLIENT_ID, PrivateCallRequest, PrivateCallResponse
from protocol.extensions.refusals import REFUSALS_KEY, Refusal
from protocol.extensions.serialization import to_msgpack
from protocol.ids import TopicPartition
from protocol.messages.metadata import MetadataRequest
from protocol.sasl.scram import SCRAM_SHA_512
from tests.features.console.secured import PLAIN_PASSWORD, PLAIN_USER, secured
from tests.support.cluster import Cluster, running_cluster
from tests.support.kafka_commands import Commands
from tests.support.launcher import BARNABAS
from tests.support.node import running_node
from tests.support.ports import free_ports
from tests.support.releases import PREVIOUS_RELEASE, build_checkout
from tests.support.waiting import DEADLINE_S, wait_until
from tests.support.wire import frame, receive

PASSWORD = "secret"


class Site:
    """A node with an open listener for its administrator, and one with logins."""

    def __init__(self, node, port, users_port, controller_port):
        self.node, self.controller = node, f"127.0.0.1:{controller_port}"
        self.address, self.for_users = f"127.0.0.1:{port}", f"127.0.0.1:{users_port}"
        self.commands = Commands(self.address)

    def connect(self):
        return Client(parse_addresses(self.address))

    def create_user(self, name):
        with self.connect() as client:
            alter_passwords(client, name, {SCRAM_SHA_512: NewPassword(PASSWORD, 4096)})
            wait_until(lambda: describe_passwords(client, [name]))

    @contextmanager
    def log_in(self, user, client_id="checkout", **login):
        settings = settings_of(build_login(user, **login) | {"client.id": client_id})
        with Client(parse_addresses(self.for_users), settings) as client:
            client.view()
            yield client

    def read_refusals(self):
        with self.connect() as client:
            [rows] = ask_status(client, 1, REFUSALS_KEY, list[Refusal])
        return rows


def build_login(user, password=PASSWORD, mechanism="SCRAM-SHA-512"):
    module = "plain.PlainLoginModule" if mechanism == "PLAIN" else "scram.ScramLoginModule"
    jaas = f'org.apache.kafka.common.security.{module} required username="{user}" password="{password}";'
    return {"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": mechanism, "sasl.jaas.config": jaas}


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    ports = free_ports(3)
    with running_node(tmp_path_factory.mktemp("node"), secured(*ports)) as node:
        yield Site(node, *ports)


@contextmanager
def connect_without_versions(address, client_id):
    """Like KafkaJS, which asks for the API versions only on its first connection."""
    with socket.create_connection(parse_addresses(address)[0], DEADLINE_S) as connection:
        connection.sendall(frame(MetadataRequest(topics=[]), 4, client_id=client_id))
        receive(connection)
        yield connection


def test_applications_are_grouped_and_filtered(site):
    site.create_user("shop")
    rows = site.commands.rows
    with (
        site.log_in("shop"),
        site.log_in("shop"),
        site.log_in("shop", "broker-1-fetcher-0"),  # Without a node's permissions, it cannot hide as one.
        connect_without_versions(site.address, "old") as old,
        socket.create_connection(parse_addresses(site.address)[0]),  # A port check is no application.
    ):
        found = rows("cluster connections")
        assert [(each["user"], each["client_id"], each["library"], each["connections"]) for each in found] == [
            ("ANONYMOUS", "old", "", 1),
            ("shop", "broker-1-fetcher-0", "barnabas", 1),
            ("shop", "checkout", "barnabas", 2),
        ]
        assert all(each["since_ms"] <= each["last_request_ms"] and each["brokers"] == [1] for each in found)
        assert [each["login"] for each in rows("cluster connections sh* --client-id check* --each")] == [
            "SCRAM-SHA-512"
        ] * 2
        assert rows("cluster connections ANONYMOUS --client-id old --each")[0]["port"] == old.getsockname()[1]
        assert rows("cluster connections --address 10.*") == []
        assert ADMIN_CALLS_CLIENT_ID in {each["client_id"] for each in rows("cluster connections --all")}
        assert "3 from 127.0.0.1" in site.commands.text("user list shop --table")
    wait_until(lambda: rows("user list shop")[0]["connections"] == 0)


def test_a_named_user_has_the_connections_of_other_commands(site, tmp_path, monkeypatch):
    site.create_user("admin")
    login = tmp_path / "login"
    login.write_text("".join(f"{key}={value}\n" for key, value in build_login("admin").items()))

    def run(line):
        monkeypatch.setattr("admin.connections.LOADED_S", time.monotonic())  # As in a new process.
        return Commands(site.for_users).run(f"{line} --command-config {login}")

    with site.log_in("admin", "barnabas"), site.log_in("admin", "barnabas-console"):
        assert json.loads(run("user list admin").out)["connections"] == 2
        for name in ("admin", "User:admin"):
            rows = map(json.loads, run(f"cluster connections {name}").out.splitlines())
            assert [each["client_id"] for each in rows] == ["barnabas", "barnabas-console"]
        warnings = run("user delete admin").errors
        assert warnings.count("will be locked out") == 2 and "admin is the login that you are using" in warnings
    wait_until(lambda: json.loads(run("user list admin").out)["connections"] == 0)


@pytest.mark.parametrize("is_subscribed", [True, False])
def test_a_locked_out_consumer_of_the_proxy_waits_for_new_credentials(site, monkeypatch, is_subscribed):
    user, now_s, logins = f"proxied-{is_subscribed}", 0, []
    site.create_user(user)
    site.commands.text(f"topic create {user}")
    site.commands.text(f"acl allow User:{user} consume topic {user} group {user}")
    good, bad = (settings_of(build_login(user, each)) for each in (PASSWORD, "outdated"))
    settings = ConsumerSettings(user, auto_commit_s=5.0)
    consumer = Consumer(parse_addresses(site.for_users), good, settings, MemoryBudget(1 << 20), lambda: now_s)

    def maintain_later():
        nonlocal now_s
        now_s += 10
        consumer.maintain()
        return consumer.assignment() and consumer.last_error is None

    if is_subscribed:
        consumer.subscribe([user])
    else:
        consumer.assign([TopicPartition(user, 0)])
        wait_until(maintain_later)
        consumer.seek({TopicPartition(user, 0): 7}, {})  # Only the automatic commit is left to do.
    consumer.adopt(bad)
    consumer._client.close()
    opening = Client._open
    monkeypatch.setattr(Client, "_open", lambda *arguments: logins.append(now_s) or opening(*arguments))
    for _ in range(5):
        maintain_later()
    assert len(set(logins)) == 1
    consumer.adopt(good)
    wait_until(maintain_later)
    assert len(set(logins)) > 1
    consumer.close()


def test_a_client_id_stays_short_text(site):
    site.create_user("odd")
    odd = "\x1b[2J\n" + "x" * 1000
    with site.log_in("odd", odd), connect_without_versions(site.address, odd):
        assert [each["client_id"] for each in site.commands.rows("cluster connections --client-id *xx")] == [
            odd[:255]
        ] * 2
        for line in ("cluster connections --table", "cluster connections --each --table", "user delete odd"):
            done = site.commands.run(line)
            assert "xxx" in done.out + done.errors and "\x1b[2J" not in done.out + done.errors


@pytest.mark.parametrize(
    ("line", "effect"),
    [
        ("user delete {user} --yes", "will be locked out"),
        ("user password {user} --password-file {folder}/password", "will need the new password"),
        ("apply {folder}/file.yaml --update-passwords --dry-run", "will need the new password"),
        ("kafka-configs --alter --user {user} --add-config SCRAM-SHA-512=[password=new]", "will need the new password"),
        ("kafka-configs --alter --user {user} --delete-config SCRAM-SHA-512", "will be locked out"),
    ],
)
def test_each_change_of_a_password_names_the_applications(site, tmp_path, line, effect):
    user = tmp_path.name
    site.create_user(user)
    (tmp_path / "password").write_text("new\n")
    (tmp_path / "file.yaml").write_text(f"users: {{{user}: {{password-file: {tmp_path}/password}}}}")
    with site.log_in(user):
        done = site.commands.run(line.format(user=user, folder=tmp_path))
    assert f"An application of {user} {effect}: checkout (barnabas " in done.errors
    assert done.code == ("--dry-run" in line)


def test_a_controller_changes_passwords_although_it_cannot_name_the_applications(site):
    line = f"kafka-configs --bootstrap-controller {site.controller} --alter --user direct"
    with site.connect() as client:
        assert main(f"{line} --add-config SCRAM-SHA-512=[password=new]".split()) == 0
        wait_until(lambda: describe_passwords(client, ["direct"]))
        assert main(f"{line} --delete-config SCRAM-SHA-512".split()) == 0
        wait_until(lambda: not describe_passwords(client, ["direct"]))


def test_the_question_comes_after_the_warning_and_other_logins_cause_none(site):
    site.create_user(PLAIN_USER)
    with site.log_in(PLAIN_USER):
        warning, fate, question = site.commands.run(f"user delete {PLAIN_USER}").errors.splitlines()
        assert "connections to broker 1 will not be closed" in fate
        assert "locked out" in warning and "Nothing was done" in question
    wait_until(lambda: not site.commands.rows(f"cluster connections {PLAIN_USER}"))
    with site.log_in(PLAIN_USER, password=PLAIN_PASSWORD, mechanism="PLAIN"):
        done = site.commands.run(f"user delete {PLAIN_USER} --yes")
    assert (done.code, done.errors) == (0, "")


def test_without_alter_a_user_learns_nothing_and_causes_no_denial(site, tmp_path):
    site.create_user("viewer")
    site.commands.text("acl allow User:viewer describe,describe-configs,cluster-action cluster")
    login = tmp_path / "login"
    login.write_text("".join(f"{key}={value}\n" for key, value in build_login("viewer").items()))
    as_viewer = Commands(site.for_users)
    listing = f"user list viewer --command-config {login}"
    wait_until(lambda: as_viewer.run(listing).code == 0)
    before = site.read_refusals()
    assert as_viewer.rows(listing) == [{"user": "viewer", "mechanisms": ["SCRAM-SHA-512"]}]
    done = as_viewer.run(f"cluster connections --command-config {login}")
    assert (done.code, done.out) == (1, "") and "alter cluster" in done.errors
    assert [each.count for each in site.read_refusals()] == [each.count for each in before]
    with site.log_in("viewer", ADMIN_CALLS_CLIENT_ID) as client:
        response = client.ask(PrivateCallRequest(call=to_msgpack(ListConnections())), PrivateCallResponse)
    assert (response.error_code, response.reply) == (ErrorCode.CLUSTER_AUTHORIZATION_FAILED, b"")

    site.commands.text("acl allow User:viewer alter cluster")
    wait_until(lambda: "connections" in as_viewer.rows(listing)[0])
    login.write_text(f"{login.read_text()}client.id=mine\n")
    wait_until(lambda: as_viewer.rows(listing)[0]["connections"] == 0)  # The command does not count itself.


def test_failed_logins_of_a_deleted_user_are_recorded_after_a_restart(site):
    site.create_user("former")
    site.commands.text("user delete former --yes")
    file = site.node.data / DELETED_USERS
    wait_until(lambda: file.exists() and "former" in json.loads(file.read_text())["deleted_ms"])
    site.node.kill()
    site.node.start()

    def fail_to_log_in():
        for user in ("former", "password-in-the-wrong-field"):
            with pytest.raises(LoginRefusedError), site.log_in(user):
                pass
        return [(each.key.principal, each.detail) for each in site.read_refusals() if each.key.principal]

    assert wait_until(fail_to_log_in) == [("User:former", "deleted")]
    assert "wrong-field" not in file.read_text()


@pytest.mark.long
def test_a_silent_broker_is_named_and_one_of_the_previous_release_replies(tmp_path):
    cluster = Cluster(tmp_path)
    first, silent, previous = cluster.nodes.values()
    previous.checkout, previous.storage_tool = build_checkout(PREVIOUS_RELEASE), BARNABAS
    (tmp_path / "password").write_text(PASSWORD)
    with running_cluster(cluster), ExitStack() as stack:
        commands = Commands(first.bootstrap)
        commands.text(f"user create shop --password-file {tmp_path}/password")
        commands.text("topic create orders -p 3 -r 3")
        wait_until(lambda: "fetcher" in commands.run("cluster connections --all").out)
        done = commands.run("cluster connections")
        assert (done.code, done.out) == (0, "")

        silent.send(signal.SIGSTOP)
        stack.callback(silent.send, signal.SIGCONT)
        done = commands.run("cluster connections")
        assert (done.code, done.out) == (1, "") and "to the brokers that have replied" in done.errors
        done = commands.run("user list")
        assert done.code == 0 and "Broker 2 is down or unreachable" in done.errors and "Broker 3" not in done.errors
        assert json.loads(done.out)["connections"] is None
        assert "unknown" in commands.run("user list --table").out
        assert "Broker 2 is down or unreachable" in commands.run("user delete shop").errors
