"""Revoked access, dead letters and the HTTP services on a generated node."""

import json
from base64 import b64encode
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

import pytest

from client.addresses import Address
from client.client import Client
from client.errors import ClientError, LoginRefusedError
from client.settings import settings_of
from client.users import alter_passwords
from commands.setup.cluster_key import read_key
from commands.setup.members import SETTINGS, connect_with_key
from commands.setup.node_settings import ADMIN_USER, build_login, build_trust
from commands.setup.users import set_password, wait_for_login
from config.dead_letters import ENABLE, TOPIC_NAME
from protocol.messages.create_delegation_token import CreateDelegationTokenRequest, CreateDelegationTokenResponse
from protocol.messages.describe_delegation_token import DescribeDelegationTokenRequest, DescribeDelegationTokenResponse
from protocol.messages.metadata import MetadataRequest, MetadataResponse
from protocol.sasl.scram import SCRAM_SHA_512
from tests.features.setup.nodes import folder_nodes
from tests.features.setup.web import log_in_at_console, request
from tests.support.ports import free_ports
from tests.support.waiting import poll, wait_until

pytestmark = pytest.mark.extended
AS_SHOP = ("--command-config", "shop/java.properties")


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    with folder_nodes(tmp_path_factory.mktemp("access"), 1) as (first,):
        first.init()
        (first.rest_port,) = free_ports(1)
        with first.file.open("a") as file:
            file.write(f"gateway.rest.port={first.rest_port}\ndelegation.token.secret.key=secret\n")
            file.write("group.share.assignment.interval.ms=0\nshare.coordinator.state.topic.num.partitions=1\n")
        first.run("service", "restart")
        yield first


def read_ca(node):
    return (node.folder / "ca.pem").read_text()


def connect(node, user, password, option=""):
    login = build_login(user, password)
    login["sasl.jaas.config"] = login["sasl.jaas.config"].replace(";", f" {option};")
    return Client([Address("127.0.0.1", node.port)], settings_of(login | build_trust(read_ca(node)), SETTINGS))


def connect_as_admin(node):
    key = read_key(node.key)
    return connect_with_key(key, key.brokers)


def create_client(node, name):
    node.run("client", name)
    return name, json.loads((node.folder.parent / name / "go.json").read_text())["password"]


def create_token(client):
    token = client.ask(CreateDelegationTokenRequest(max_lifetime_ms=-1), CreateDelegationTokenResponse)
    assert token.error_code == 0
    return token.token_id, b64encode(token.hmac).decode(), "tokenauth=true"


def list_tokens(client):
    response = client.ask(DescribeDelegationTokenRequest(owners=None), DescribeDelegationTokenResponse)
    assert response.error_code == 0
    return {each.token_id for each in response.tokens}


def is_served(client):
    """A client logs in again only if its connection has been closed."""
    try:
        client.retry(lambda: client.ask(MetadataRequest(topics=[]), MetadataResponse))
    except LoginRefusedError:
        return False
    return True


def log_in_over_http(node, user, password):
    """Returns a function that gets the statuses of the registry, the REST proxy and the console."""
    console = node.port + 4
    session = log_in_at_console(console, user, password)
    basic = {"authorization": "Basic " + b64encode(f"{user}:{password}".encode()).decode()}
    return lambda: [
        request(node.port + 3, "/subjects", basic, ca=read_ca(node)).status,
        request(node.rest_port, "/topics", basic, ca=read_ca(node)).status,
        request(console, "/topics", session).status,
    ]


@pytest.mark.parametrize(
    ("name", "command"),
    [
        ("gone", "user delete gone -y"),
        pytest.param("leaked", "client leaked --new-password", marks=pytest.mark.long),
    ],
)
def test_revoked_access_ends_everywhere(node, name, command):
    login = create_client(node, name)
    get_statuses = log_in_over_http(node, *login)
    poll(get_statuses, [200, 200, 200].__eq__)
    with (
        connect(node, *login) as client,
        connect(node, *create_token(client)) as by_token,
        connect(node, ADMIN_USER, read_key(node.key).derive_password(ADMIN_USER)) as other,
    ):
        assert all(map(is_served, (client, by_token, other)))
        warnings = node.run(*command.split()).stderr.splitlines()
        if "delete" in command:
            assert "The open connections will be closed" in warnings.pop()
        assert warnings and all(f"An application of {name} will" in each for each in warnings)
        wait_until(lambda: not is_served(client) and not is_served(by_token))
        assert is_served(other)
    poll(get_statuses, [401, 401, 303].__eq__, pause_s=0.5)


def test_no_token_is_issued_during_the_deletion_of_its_user(node):
    issued = []

    def create_tokens():
        with connect(node, "busy", "secret") as client, suppress(ClientError):
            for _ in range(2000):
                issued.append(create_token(client)[0])

    with connect_as_admin(node) as admin:
        set_password(admin, "busy", "secret")
        with ThreadPoolExecutor() as pool:
            workers = [pool.submit(create_tokens) for _ in range(8)]
            wait_until(lambda: len(issued) > 50)
            alter_passwords(admin, "busy", {}, [SCRAM_SHA_512])
            for each in workers:
                each.result()
        assert list_tokens(admin).isdisjoint(issued)


def test_application_has_dead_letters_and_replays_only_its_own(node):
    node.run("client", "shop")
    queue = {
        "topics": {"shop.jobs": {}, "shop.dlq": {"config": {ENABLE: True}}},
        "groups": {"shop.workers": {"config": {"share.auto.offset.reset": "earliest", TOPIC_NAME: "shop.dlq"}}},
    }
    (node.folder.parent / "queue.yaml").write_text(json.dumps(queue))
    assert "warning" not in node.run("apply", "queue.yaml", *AS_SHOP).stderr
    node.run("produce", "shop.jobs", "poison", *AS_SHOP)
    node.run("consume", "shop.jobs", "-q", "shop.workers", "--ack", "reject", "-n", 1, *AS_SHOP)
    replay = ("group", "replay", "shop.workers")
    assert [each["result"] for each in wait_until(lambda: node.rows(*replay, *AS_SHOP))] == ["sent"]
    assert node.rows(*replay, *AS_SHOP) == node.rows(*replay) == []
    assert node.read_values("shop.jobs", *AS_SHOP) == ["poison", "poison"]
    for topic in ("reports.workers-barnabas-replays", "_barnabas_replays"):
        assert "No right" in node.refuse("produce", topic, "{}", *AS_SHOP)

    change = ("config", "set", "group", "shop.workers")
    assert "does not exist" in node.refuse(*change, f"{TOPIC_NAME}=shop.typo", *AS_SHOP)
    foreign = f"{TOPIC_NAME}=reports.dlq"
    assert "No right to write topic reports.dlq" in node.refuse(*change, foreign, *AS_SHOP)
    node.run(*change, foreign, "--force")
    assert "cannot be checked" in node.run(*change, foreign, *AS_SHOP).stderr


@pytest.mark.parametrize("letters", ["store.Orders_dlt", "dlq.store.orders"])
def test_application_replays_the_dead_letter_topic_of_its_framework(node, letters):
    node.run("client", "store")
    as_store = [each.replace("shop", "store") for each in AS_SHOP]
    node.run("topic", "create", "--if-not-exists", "store.orders", "bank.payments", letters)
    for topic in ("store.orders", "bank.payments"):
        headers = ("-H", f"__streams.errors.topic={topic}", "-H", "__streams.errors.partition=0")
        node.run("produce", letters, "-p", 0, f"from {letters}", *headers, *as_store)
    replay = ("topic", "replay", letters, "-y")
    errors = node.refuse(*replay, *as_store)
    assert "1 dead letter replayed" in errors and "No right to describe topic bank.payments" in errors
    assert "groups that this user may not describe" in errors
    assert [each["topic"] for each in node.rows(*replay)] == ["bank.payments"]
    assert node.rows(*replay, *as_store) == []
    assert node.read_values("store.orders", *as_store).count(f"from {letters}") == 1


def test_a_refused_replay_prints_the_one_acl_that_it_needs(node):
    node.run("client", "depot")
    as_depot = [each.replace("shop", "depot") for each in AS_SHOP]
    node.run("topic", "create", "depot.orders", "orders.DLT")
    node.run("produce", "orders.DLT", "letter")
    node.run("acl", "allow", "User:depot", "read", "topic", "orders.DLT")
    replay = ("topic", "replay", "orders.DLT", "--to", "depot.orders", "-y", *as_depot)
    needed = "create,read,write topic orders.DLT-e0a0872e-barnabas-replays"
    assert f"acl allow User:NAME {needed}`" in node.refuse(*replay)
    node.run("acl", "allow", "User:depot", *needed.replace("create,read,write", "read").split())
    assert f"acl allow User:NAME {needed}`" in node.refuse(*replay)
    node.run("acl", "allow", "User:depot", *needed.split())
    assert [each["result"] for each in node.rows(*replay)] == ["sent"]


def test_metrics_port_refuses_the_names_of_web_sites(node):
    hosts = {"localhost:19404": 200, "[::1]": 200, "127.0.0.1": 200, "site.example": 421}
    assert {each: request(node.port + 5, "/healthz", {"host": each}).status for each in hosts} == hosts


def test_replaced_admin_password_never_returns_and_a_new_key_ends_all_tokens(node):
    old = read_key(node.key).derive_password(ADMIN_USER)
    assert "replace-key" in node.refuse("user", "delete", ADMIN_USER, "-y")
    with connect(node, ADMIN_USER, old) as client:
        set_password(client, ADMIN_USER, "by hand", 4096)  # The response still arrives.
        wait_until(lambda: not is_served(client))
    assert "has another password" in node.run("init", *node.place).stderr
    wait_for_login([Address("127.0.0.1", node.port)], read_ca(node), ADMIN_USER, "by hand")

    with connect_as_admin(node) as admin:
        create_token(admin)  # Its owner has a certificate, and no password.
    assert "yourself: delegation.token.secret.key." in node.run("replace-key", "-y").stdout
    with connect_as_admin(node) as admin:
        assert not list_tokens(admin)


@pytest.mark.parametrize(
    ("options", "text", "message"),
    [
        (["--webhook-file"], "", "secret has no URL"),
        (
            ["--backup", "s3://kafka?endpoint=http://127.0.0.1:1", "--backup-credentials"],
            "AWS_ACCESS_KEY_ID=a # mine\nAWS_SECRET_ACCESS_KEY=b (mine)\n",
            "line 2 of secret: AWS_SECRET_ACCESS_KEY has a space",
        ),
    ],
)
def test_init_names_the_mistake_in_a_file_with_secrets(nodes, tmp_path, options, text, message):
    (tmp_path / "secret").write_text(text)
    assert message in nodes[0].refuse("init", *nodes[0].place, *options, "secret")
