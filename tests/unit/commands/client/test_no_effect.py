"""A command reports when it changes nothing, or something other than the user meant."""

import asyncio
import json
from unittest import mock

import pytest

from admin.quotas import find_ineffective_names
from client.addresses import parse_addresses
from client.client import Client
from client.errors import RefusedError, UnsupportedApiError
from client.features import Feature
from client.log_dirs import Directory
from client.quotas import alter_quotas
from protocol.errors import ErrorCode
from protocol.ids import TopicPartition
from tests.support.lines import run_line
from tests.support.node_in_memory import LoopbackMachine

SUCCESSES = (
    ("topic create orders --if-not-exists", ""),
    ("topic create orders --if-not-exists -p 9", "orders exists, and keeps its partitions"),
    ("topic delete nothing --if-exists -y", "Nothing was deleted"),
    ("topic alter orders --unset retention.mss", "was not set for topic orders; did you mean retention.ms?"),
    ("config set topic orders retention.ms=5s", ""),
    ("config unset topic orders retention.ms", ""),
    ("config unset topic orders retention.ms", "retention.ms was not set for topic orders"),
    ("topic create latest -c cleanup.policy=compact -c retention.ms=1d", "latest: retention.ms has no effect"),
    ("topic create plain -c delete.retention.ms=1d", "plain: delete.retention.ms has no effect"),
    ("config set topic latest retention.bytes=1GB", "latest: retention.bytes has no effect"),
    ("config set topic latest retention.bytes=-1", ""),
    ("config set topic latest cleanup.policy=compact,delete -y", ""),
    ("config set topic latest cleanup.policy=compact", "latest: retention.ms has no effect"),
    ("topic create _schemas", ""),
    ("config set topic _schemas retention.ms=-1", ""),
    ("config set cluster max.connections=5000", ""),
    ("config unset broker 1 max.connections", "its value comes from the cluster"),
    ("config set broker 1 max.connections=4000", ""),
    ("config set cluster max.connections=3000", "does not change on broker 1"),
    ("config set broker 1 num.io.threads=9", "has no effect in Barnabas"),
    ("cluster elect", "each partition has its preferred leader"),
    ("cluster elect --unclean orders -y", "each partition has a leader"),
    ("cluster upgrade -y", "Nothing was raised"),
    ("cluster upgrade group.version=1 -y", "was at level 1 already"),
    ("group list --state stable", ""),
    ("group list --state active", "the known states are"),
    ("txn list --state open", "the known states are"),
    ("user create User:alice", "do not apply to it"),
    ("quota set user * producer_byte_rate=1MB", "the default for all is default-user"),
    ("quota list", "the default for all is default-user"),
    ("quota unset user *", ""),
    ("quota set ip 10.0.0.999 connection_creation_rate=5", "it is not an IP address"),
    ("quota unset ip 10.0.0.999", ""),
    ("quota set user User:alice producer_byte_rate=1MB", "this one is for alice"),
)


def on_a_node(test):
    async def work(life):
        await asyncio.to_thread(test, f"127.0.0.1:{life.port}")

    LoopbackMachine().run(work)


@pytest.mark.extended
def test_commands_explain_themselves_on_standard_error():
    def test(bootstrap):
        for words, expected in SUCCESSES:
            done = run_line(words, bootstrap, "password")
            assert done.code == 0 and (expected in done.errors if expected else done.errors == ""), (words, done)
            assert all(json.loads(line) for line in done.out.splitlines())
        assert "Nothing was raised" in run_line("cluster upgrade -y --table", bootstrap).out

        with Client(parse_addresses(bootstrap)) as client:
            alter_quotas(client, {"user": "User:alice"}, {"producer_byte_rate": 5.0})
        assert "write it as alice" in run_line("quota list user User:alice", bootstrap).errors
        removed = [json.loads(run_line("quota unset user User:alice", bootstrap).out)["user"] for _ in range(2)]
        assert removed == ["User:alice", "alice"]

    on_a_node(test)


@pytest.mark.parametrize(
    ("entity", "advice"),
    [
        ({"user": "alice", "client-id": "a,b"}, None),
        ({"user": "CN=a,O=b"}, None),
        ({"user": None}, None),
        ({"user": "CN=a, O=b"}, "write it as CN=a,O=b"),
        ({"user": "alice,bob"}, "set a quota for each user"),
        ({"client-id": "app-*"}, "quotas have no patterns"),
        ({"client-id": "<default>"}, "the default for all is default-client"),
    ],
)
def test_quota_names_that_match_no_client(entity, advice):
    assert [each.rpartition(": ")[2] for each in find_ineffective_names(entity)] == [advice] * bool(advice)


def test_upgrade_names_the_broker_that_holds_it_back():
    new = {"metadata.version": Feature(27, 7, 30), "share.version": Feature(0, 0, 1)}
    by_broker = {1: new, 2: {"metadata.version": Feature(27, 7, 27)}}
    with mock.patch("commands.client.operations.upgrade._features_by_broker", return_value=by_broker):
        done = run_line("cluster upgrade -y", "127.0.0.1:1")
    assert (done.code, done.out) == (0, "")
    assert "Broker 2 holds metadata.version back at level 27" in done.errors
    assert "Broker 2 holds share.version back at level 0" in done.errors


def test_health_and_can_stop_with_missing_information():
    def test(bootstrap):
        def run(words):
            return run_line(f"cluster {words}", bootstrap)

        def directories(module, error, sizes):
            found = [Directory(1, "/data", error, None, None, sizes)]
            return mock.patch(f"{module}.describe_log_dirs", return_value=(found, {}))

        assert "There is no node 7" in run("can-stop 7").errors
        assert run("can-stop 1 --timeout 1s").code == 2
        assert "0 of 1 voters" in run("can-stop 1 --table").out
        with directories("commands.client.operations.health", ErrorCode.KAFKA_STORAGE_ERROR, {}):
            done = run("health --table")
            assert done.code == 1 and "directory /data of broker 1 is offline" in done.out
        with mock.patch("client.availability.admin_source.describe_quorum") as describe_quorum:
            describe_quorum.side_effect = RefusedError(ErrorCode.CLUSTER_AUTHORIZATION_FAILED)
            assert (run("health").code, run("can-stop 1").code) == (0, 1)
            describe_quorum.side_effect = UnsupportedApiError("as with ZooKeeper")
            assert (run("health").code, run("can-stop 1").code) == (0, 0)
            with directories("client.availability.admin_source", 0, {TopicPartition("hidden", 0): 1}):
                assert "lacks Describe" in run("can-stop 1 --table").out
            run_line("topic create orders", bootstrap)
            assert "--allow-single-replica accepts" in run("can-stop 1 --table").out
            assert run("can-stop 1 --allow-single-replica").code == 0

    on_a_node(test)
