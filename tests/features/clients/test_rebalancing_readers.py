"""A rebalancing classic group does not report its topics. That never counts as a group that reads nothing."""

import urllib.request
from types import SimpleNamespace

import pytest

from admin.dead_letters.replay import other_readers
from admin.effects.readers import find_readers
from admin.topic_changes import check_added_partitions
from client.addresses import parse_addresses
from client.client import Client
from client.errors import ClientError
from client.subscriptions import ask_subscriptions
from gateway.console.changes.groups import preview_offsets_deletion
from protocol.messages.consumer_protocol import ConsumerProtocolSubscription
from protocol.messages.join_group import JoinGroupRequest, JoinGroupResponse
from protocol.versioned import encode_versioned
from tests.support.kafka_commands import Commands
from tests.support.node import running_node
from tests.support.ports import free_ports
from tests.support.waiting import DEADLINE_S, wait_until


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    """The group `busy` has offsets in `old`. Its member subscribes to `old` and `new`, and never sends SyncGroup."""
    (port,) = free_ports(1)
    settings = {"console.port": str(port), "group.initial.rebalance.delay.ms": "0"}
    with running_node(tmp_path_factory.mktemp("node"), settings) as node:
        node.console = f"http://127.0.0.1:{port}"
        for line in ("topic create old new", "group seek busy -t old --to end -y", "produce old one"):
            Commands(node.bootstrap).text(line)
        subscription = encode_versioned(ConsumerProtocolSubscription(topics=["old", "new"]), 0)
        request = JoinGroupRequest(
            group_id="busy",
            session_timeout_ms=600_000,
            rebalance_timeout_ms=600_000,
            group_instance_id="static",
            protocol_type="consumer",
            protocols=[JoinGroupRequest.JoinGroupRequestProtocol(name="range", metadata=subscription)],
        )
        with Client(parse_addresses(node.bootstrap)) as client:
            assert client.ask(request, JoinGroupResponse, client.coordinator("busy").id).error_code == 0
            node.client = client
            yield node


def read_page(node, path):
    with urllib.request.urlopen(node.console + path, timeout=DEADLINE_S) as response:
        return response.read().decode()


def test_the_topics_are_unknown_even_if_the_group_was_listed_as_stable(node):
    assert ask_subscriptions(node.client, node.client.coordinator("busy").id, {"busy": "classic"}) == {}
    assert find_readers(node.client, ["new"], with_members=True).members == {"busy": None}


def test_warnings_name_the_group(node):
    assert other_readers(node.client, "queue", ["old"]) == (["busy"], [])
    assert other_readers(node.client, "queue", ["new"]) == ([], ["busy"])
    (warning,) = check_added_partitions(node.client, {"new": range(1, 2)})["new"]
    assert "busy" in warning and "rebalancing" in warning


def test_commands_do_not_present_the_group_as_idle(node):
    run = Commands(node.bootstrap)
    (row,) = run.rows("group describe busy --json")
    assert (row["lag"], row["lag_is_whole"], row["members"][0]["partitions"]) == (1, False, None)
    assert "at least 1; its topics are unknown" in run.text("group describe busy --table")
    assert "the assignment is unknown" in " ".join(run.text("explain group busy").split())


def test_the_console_shows_a_possible_reader_and_keeps_its_offsets(node):
    wait_until(lambda: "Possible readers" in read_page(node, "/topics/new/groups"))
    assert "Possible readers" in read_page(node, "/topics/new/delete")
    assert "Possible readers" not in read_page(node, "/topics/old/groups")
    assert "no member<" not in read_page(node, "/group?id=busy")
    with pytest.raises(ClientError, match="may still read old"):
        preview_offsets_deletion(SimpleNamespace(client=node.client, fields={"id": "busy", "topic": "old"}))
