"""`barnabas cluster` with several brokers: throttled reassignments, elections, and brokers that are gone."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any
from unittest import mock

import pytest

from client.addresses import parse_addresses
from client.client import Client
from client.errors import UnreachableError
from client.reassignments import reassign
from common.exits import FAILED
from protocol.ids import TopicPartition
from tests.support.cluster import Cluster, running_cluster
from tests.support.lines import run_line
from tests.support.waiting import wait_until
from tests.support.wire import produce

pytestmark = pytest.mark.long

RECORD_BYTES = 900_000


def test_partitions_are_reassigned_and_brokers_unregistered(tmp_path: Path) -> None:
    with running_cluster(Cluster(tmp_path)) as cluster:
        bootstrap = cluster.bootstrap
        check(bootstrap, cluster.nodes[1].bootstrap)
        check_own_throttles(bootstrap, cluster.nodes[2].bootstrap)
        rows_of(bootstrap, "topic create alone -r 1")
        rows_of(bootstrap, "cluster reassign alone --brokers 3 -y")
        assert produce(cluster.nodes[3].bootstrap, "alone", b"x" * RECORD_BYTES) == 0
        rows_of(bootstrap, "cluster reassign moved --brokers 1 --replicas 1 --throttle 1KB --no-wait -y")
        cluster.nodes[3].kill()
        wait_until(lambda: unhealthy(bootstrap).get("fenced") == [3])
        rows_of(bootstrap, "cluster reassign --cancel")
        rows_of(bootstrap, "cluster reassign alone --brokers 1 --no-wait -y")
        (elected,) = rows_of(bootstrap, "cluster elect --unclean alone:0 -y")
        assert (elected["before"], elected["leader"]) == (None, 1)
        cluster.nodes[3].start()
        rows_of(bootstrap, "cluster reassign --wait")
        wait_until(lambda: not unhealthy(bootstrap))
        assert rates(bootstrap) == set(), "also of a broker that was away"

        rows_of(bootstrap, "topic create everywhere -p 2 -r 3")
        cluster.nodes[3].kill()
        health = wait_until(lambda: unhealthy(bootstrap))
        assert health["under_replicated"] >= 2
        assert "forgotten" in run_line("cluster unregister 3 -y", cluster.bootstrap).out
        assert unhealthy(cluster.bootstrap)["fenced"] == []


def rows_of(bootstrap: str, words: str) -> list[dict[str, Any]]:
    done = run_line(words, bootstrap)
    assert done.code == 0, done
    return [json.loads(line) for line in done.out.splitlines()]


def rates(bootstrap: str) -> set[str]:
    """The brokers that have a throttle."""
    return {each["name"] for each in rows_of(bootstrap, "config get broker '*' leader.replication.throttled.rate")}


def check(bootstrap: str, first_broker: str) -> None:
    """Runs the checks against brokers 1, 2 and 3 of any cluster."""

    def rows(words: str) -> list[dict[str, Any]]:
        return rows_of(bootstrap, words)

    def replicas() -> list[list[int]]:
        return [partition["replicas"] for partition in rows("topic describe moved")[0]["partitions"]]

    rows("topic create moved -p 2 -r 1 -c min.insync.replicas=1")
    rows("cluster reassign moved --brokers 1 -y")
    assert replicas() == [[1], [1]]
    for _ in range(4):
        assert produce(first_broker, "moved", b"x" * RECORD_BYTES) == 0

    growing = "cluster reassign moved --replicas 2 --dry-run"
    assert "warning:" not in run_line(growing, bootstrap).errors
    rows("config set topic moved min.insync.replicas=2")
    warned = run_line(growing, bootstrap).errors
    assert "nothing can be written with acks=all to moved" in warned
    rows(warned.split("`")[1].removeprefix("barnabas ").removesuffix(f" -b {bootstrap}"))
    assert "warning:" not in run_line(growing, bootstrap).errors

    (planned,) = rows("cluster reassign moved --brokers 1,2 --dry-run")
    assert planned["new_replicas"] == [2]
    assert replicas() == [[1], [1]]

    # So slow that it does not end by itself.
    rows("cluster reassign moved --brokers 2 --throttle 1KB --no-wait -y")
    assert {each["topic"] for each in rows("cluster reassign")} == {"moved"}
    assert "is already being reassigned" in run_line("cluster reassign moved --brokers 3 -y", bootstrap).errors
    assert rows("cluster reassign --cancel")
    assert rows("cluster reassign") == []

    assert len(rows("cluster reassign moved --brokers 2,3 --replicas 2 --throttle 100MB -y")) == 2
    assert sorted(replicas()) == [[2, 3], [3, 2]]
    assert [each["key"] for each in rows("topic describe moved")[0]["settings"]] == ["min.insync.replicas"]
    assert rows("config get broker '*' leader.replication.throttled.rate") == []

    with Client(parse_addresses(bootstrap)) as client:
        both = {TopicPartition("moved", number): [3, 2] for number in range(2)}
        assert reassign(client, both) == {}
    elected = wait_until(lambda: rows("cluster elect moved"))
    assert [(each["before"], each["leader"]) for each in elected] == [(2, 3)]
    assert run_line("cluster health", bootstrap).code == 0


def check_own_throttles(bootstrap: str, second_broker: str) -> None:
    """Throttles that a user set earlier are kept, and do not interfere."""
    rows_of(bootstrap, "topic create mine -r 1")
    rows_of(bootstrap, "cluster reassign mine --brokers 2 -y")
    assert produce(second_broker, "mine", b"x" * RECORD_BYTES) == 0
    rows_of(bootstrap, "config set topic moved leader.replication.throttled.replicas=0:1")
    rows_of(bootstrap, "config set broker 1 leader.replication.throttled.rate=123456789")
    refused = run_line("cluster reassign mine --brokers 1 --throttle 1KB -y", bootstrap)
    assert "broker 1 has a throttle of replication already" in refused.errors
    rows_of(bootstrap, "cluster reassign mine --brokers 3 --throttle 1KB --no-wait -y")
    assert rates(bootstrap) == {"1", "2", "3"}
    assert rows_of(bootstrap, "cluster reassign --cancel")
    rows_of(bootstrap, "cluster reassign --wait")
    assert rates(bootstrap) == {"1"}
    (topic,) = rows_of(bootstrap, "topic describe moved")
    assert {"key": "leader.replication.throttled.replicas", "value": "0:1", "source": "topic"} in topic["settings"]
    rows_of(bootstrap, "config unset topic moved leader.replication.throttled.replicas")
    command = refused.errors.split("`")[1].removeprefix("barnabas ").removesuffix(f" -b {bootstrap}")
    rows_of(bootstrap, command)
    rows_of(bootstrap, "cluster reassign mine --brokers 1 --throttle 100MB --no-wait -y")
    wait_until(lambda: rates(bootstrap) == set(), "the throttle goes though nobody waits for the end")
    with mock.patch("commands.client.operations.reassign.reassign", side_effect=UnreachableError("gone")):
        assert run_line("cluster reassign mine --brokers 3 --throttle 1KB -y", bootstrap).code == FAILED
    assert rates(bootstrap) == set()


def unhealthy(bootstrap: str) -> dict[str, Any]:
    done = run_line("cluster health", bootstrap)
    found: dict[str, Any] = {} if done.code == 0 else json.loads(done.out)
    return found
