"""The overview's count of nodes, and the commands that its Copy buttons copy."""

import html
import re

import pytest

from admin.diagnosis.down_nodes import NodeStates
from client.addresses import parse_addresses
from client.errors import RefusedError
from config.gateway import list_client_addresses
from config.node_config import NodeConfig
from gateway.console.doctor import Doctor
from gateway.console.login import without_login
from gateway.console.pages import Pages
from gateway.console.problems import text_of
from gateway.console.serving import app_of
from gateway.console.user_context import ConsoleConfig, UserContext
from gateway.console.viewer_address import choose_viewer_address
from protocol.errors import ErrorCode
from tests.support.asgi import ask
from tests.unit.admin.diagnosis.healthy import broker, topic
from tests.unit.admin.diagnosis.test_problems import with_stopped_node
from tests.unit.gateway.console.test_pages import FakePoller, WithoutSeries, cluster_view_of

COMPOSE = parse_addresses("localhost:9092,node1:19092")
REMOVAL = ["barnabas cluster decommission 2", "barnabas cluster unregister 2"]


def with_spare_broker():
    snapshot = with_stopped_node()
    snapshot.brokers.append(broker(4))
    snapshot.finalized["kraft.version"] = 1
    return snapshot


def build_console(**options):
    setup = ConsoleConfig("127.0.0.1:19092", **options)
    cluster = cluster_view_of([topic("orders")])
    cluster.snapshot.brokers = [broker(1), broker(3)]
    context = UserContext(None, FakePoller(cluster), Doctor(with_spare_broker), WithoutSeries())
    return without_login(app_of(setup, Pages(setup)), context)


def list_copied(app, host):
    text = ask(app, "/findings", headers={"host": host}).text
    assert text.count('class="finding"') == 1
    return [html.unescape(each) for each in re.findall("data-copied><pre>(.*?)</pre>", text)]


def test_copy_gets_only_the_command_with_the_address_of_each_viewer():
    app = build_console(advertised=COMPOSE)
    assert list_copied(app, "127.0.0.1:8080") == [f"{each} -b localhost:9092" for each in REMOVAL]
    assert list_copied(app, "node1:8080") == [f"{each} -b node1:19092" for each in REMOVAL]
    assert "19092" not in ask(app, "/").text


def test_a_cluster_from_init_needs_no_address():
    app = build_console(advertised=COMPOSE, has_saved_connection=True)
    assert list_copied(app, "localhost") == REMOVAL


def test_the_header_counts_a_node_that_is_down():
    assert "<b>2 of 3</b> nodes up" in ask(build_console(), "/").text


def test_dedicated_controllers_come_from_the_last_check_and_brokers_from_the_poll():
    cluster = cluster_view_of([topic("orders")])
    cluster.snapshot.brokers = [broker(1), broker(2), broker(3)]
    cluster.sample.silent[3] = "connection refused"
    assert cluster.count_nodes(NodeStates(frozenset({1, 3, 100}), frozenset({2, 101}))) == ({1, 2, 100}, {3, 101})


@pytest.mark.parametrize(
    ("advertised", "host", "expected"),
    [
        ("node1:29092,localhost:9092", "[::1]:8080", "localhost:9092"),
        ("localhost:9092,kafka.example:9094,node1:19092", "10.0.0.5:8080", "kafka.example:9094"),
        ("kafka.example:9094,node1:19092", "localhost:8080", "kafka.example:9094"),
        ("localhost:9092", "[not a host", "localhost:9092"),
    ],
)
def test_the_address_fits_the_name_by_which_the_browser_came(advertised, host, expected):
    assert str(choose_viewer_address(parse_addresses(advertised), host)) == expected


def test_the_inter_broker_listener_comes_last_and_other_protocols_are_left_out():
    config = NodeConfig(
        {
            "node.id": "1",
            "process.roles": "broker,controller",
            "controller.quorum.voters": "1@node1:9093",
            "controller.listener.names": "CONTROLLER",
            "listeners": "INTERNAL://:19092,EXTERNAL://:9092,SSL://:9094,CONTROLLER://:9093",
            "advertised.listeners": "INTERNAL://node1:19092,SSL://node1:9094,EXTERNAL://localhost:9092",
            "listener.security.protocol.map": "INTERNAL:PLAINTEXT,EXTERNAL:PLAINTEXT,SSL:SSL,CONTROLLER:PLAINTEXT",
            "inter.broker.listener.name": "INTERNAL",
        }
    )
    assert list_client_addresses(config, "PLAINTEXT") == [("localhost", 9092), ("node1", 19092)]


def test_no_message_begins_with_an_error_code():
    for code in ErrorCode:
        assert code is ErrorCode.NONE or not text_of(RefusedError(code), "alice").startswith(code.name)
    expected = "The group has members (NON_EMPTY_GROUP); stop its consumers first"
    assert text_of(RefusedError(ErrorCode.NON_EMPTY_GROUP), "") == expected
