"""The cluster of `barnabas.testing`: its nodes can be killed, paused and isolated on demand."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from barnabas.testing import Cluster
from protocol.messages.list_groups import ListGroupsRequest, ListGroupsResponse
from tests.support import wire


@pytest.fixture(scope="module")
def cluster() -> Iterator[Cluster]:
    with Cluster(3, {"min.insync.replicas": "2"}) as running:
        yield running


def test_a_node_that_was_killed_comes_back_with_its_records(cluster: Cluster) -> None:
    cluster.create_topic("orders")
    cluster.produce("orders", "before")
    leader = cluster.leader("orders")
    cluster.kill(leader)
    assert cluster.leader("orders") != leader
    cluster.produce("orders", "meanwhile")
    cluster.start(leader)
    assert [each.value for each in cluster.records("orders")] == [b"before", b"meanwhile"]


def test_a_leader_that_is_cut_off_is_replaced(cluster: Cluster) -> None:
    cluster.create_topic("payments")
    old = cluster.leader("payments")
    at = cluster.bootstrap_servers.split(",")[old - 1]
    wire.ask(at, ListGroupsRequest(), 4, ListGroupsResponse)
    cluster.cut_off(old)
    with pytest.raises(TimeoutError):
        wire.ask(at, ListGroupsRequest(), 4, ListGroupsResponse, timeout_s=0.1)
    assert cluster.leader("payments") != old
    cluster.produce("payments", "meanwhile")
    cluster.heal()
    wire.ask(at, ListGroupsRequest(), 4, ListGroupsResponse)
    cluster.produce("payments", "after")
    assert [each.value for each in cluster.records("payments")] == [b"meanwhile", b"after"]
