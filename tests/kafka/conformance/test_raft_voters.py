"""Changes of the quorum's voters (KIP-853), as far as a quorum of one allows: every error.
tests/features/cluster/test_quorum.py adds and removes voters."""

from __future__ import annotations

from typing import Any, NamedTuple

import pytest

from tests.kafka.conformance.brokers import Pair
from tests.kafka.conformance.cases import ALL, Case, Cases
from tests.kafka.conformance.client import Client

pytestmark = pytest.mark.extended

cases = Cases()

NOBODY, NO_ID, SOME_ID = 99, bytes(16), bytes(range(16))
UNREACHABLE = [{"name": "CONTROLLER", "host": "127.0.0.1", "port": 1}]


class Quorum(NamedTuple):
    cluster_id: str
    epoch: int
    directory_id: bytes
    listeners: list[dict[str, Any]]


def quorum_of(b: Client) -> Quorum:
    cluster_id = b.quietly("DescribeCluster", endpoint_type=1)["cluster_id"]
    metadata_log = {"topic_name": "__cluster_metadata", "partitions": [{"partition_index": 0}]}
    answer = b.quietly("DescribeQuorum", topics=[metadata_log])
    (partition,) = answer["topics"][0]["partitions"]
    (voter,), (node,) = partition["current_voters"], answer["nodes"]
    return Quorum(cluster_id, partition["leader_epoch"], voter["replica_directory_id"], node["listeners"])


def listeners_of(b: Client) -> list[Client]:
    return [b, b.at_controller()]


@cases("AddRaftVoter", ALL)
def voters_that_cannot_be_added(b: Client, v: int) -> None:
    own = quorum_of(b)
    good = {"cluster_id": own.cluster_id, "timeout_ms": 1000, "voter_id": NOBODY, "voter_directory_id": SOME_ID}
    changes: list[dict[str, Any]] = [
        {"cluster_id": "another"},
        {"voter_id": -1},
        {"voter_directory_id": NO_ID},
        {"listeners": []},
        {"listeners": [{"name": "PLAINTEXT", "host": "127.0.0.1", "port": 1}]},
        {"voter_id": 1},
        {"voter_id": 1, "voter_directory_id": own.directory_id},
        {},
    ]
    for each in listeners_of(b):
        for change in changes:
            each.ask("AddRaftVoter", v, **{**good, "listeners": UNREACHABLE, **change})


@cases("RemoveRaftVoter", ALL)
def voters_that_cannot_be_removed(b: Client, v: int) -> None:
    own = quorum_of(b)
    good = {"cluster_id": own.cluster_id, "voter_id": 1, "voter_directory_id": own.directory_id}
    for each in listeners_of(b):
        for change in (
            {"cluster_id": "another"},
            {"voter_id": -1},
            {"voter_directory_id": NO_ID},
            {"voter_directory_id": SOME_ID},
            {"voter_id": NOBODY},
            {},  # the last
        ):
            each.ask("RemoveRaftVoter", v, **{**good, **change})


@cases("UpdateRaftVoter", ALL)
def voters_that_tell_of_themselves(b: Client, v: int) -> None:
    own = quorum_of(b)
    good = {
        "cluster_id": own.cluster_id,
        "current_leader_epoch": own.epoch,
        "voter_id": 1,
        "voter_directory_id": own.directory_id,
        "listeners": own.listeners,
        "kraft_version_feature": {"min_supported_version": 0, "max_supported_version": 1},
    }
    controller = b.at_controller()
    changes: list[dict[str, Any]] = [
        {"cluster_id": "another"},
        {"current_leader_epoch": own.epoch - 1},
        {"current_leader_epoch": own.epoch + 1},
        {"voter_id": -1},
        {"voter_id": NOBODY},
        {"voter_directory_id": NO_ID},
        {"voter_directory_id": SOME_ID},
        {"listeners": []},
        {"kraft_version_feature": {"min_supported_version": -1, "max_supported_version": 1}},
        {"kraft_version_feature": {"min_supported_version": 1, "max_supported_version": 0}},
        {"kraft_version_feature": {"min_supported_version": 2, "max_supported_version": 3}},
    ]
    for change in changes:
        controller.ask("UpdateRaftVoter", v, **{**good, **change})


@cases.parametrize()
def test_raft_voters(case: Case, pair: Pair) -> None:
    pair.compare(case)
