from __future__ import annotations

from admin.cluster_info import quorum_rows
from client.cluster import Quorum
from protocol.ids import uuid_to_string
from protocol.messages.describe_quorum import DescribeQuorumResponse
from tests.support.controller import uuid


def replica(node: int, directory: int, fetched_ms: int = 1) -> DescribeQuorumResponse.ReplicaState:
    return DescribeQuorumResponse.ReplicaState(
        replica_id=node,
        replica_directory_id=uuid(directory),
        log_end_offset=9,
        last_fetch_timestamp=fetched_ms,
        last_caught_up_timestamp=1,
    )


def test_a_controller_with_a_new_disk_has_no_vote() -> None:
    """The quorum still expects the lost directory. That of node 2 has been replaced, and is not reported."""
    quorum = Quorum(
        partition_index=0,
        error_code=0,
        error_message=None,
        leader_id=1,
        leader_epoch=1,
        high_watermark=9,
        current_voters=[replica(1, 11), replica(2, 12), replica(3, 13)],
        observers=[replica(3, 23, 2), replica(2, 22, 0), replica(4, 14)],
    )
    rows = quorum_rows(quorum, {3: ["CONTROLLER://host3:9093"]})
    assert [(row["node"], row["role"], row["directory"], row["endpoints"]) for row in rows] == [
        (1, "leader", uuid_to_string(uuid(11)), []),
        (2, "voter", uuid_to_string(uuid(12)), []),
        (3, "voter", uuid_to_string(uuid(13)), ["CONTROLLER://host3:9093"]),
        (3, "observer", uuid_to_string(uuid(23)), []),
        (4, "observer", uuid_to_string(uuid(14)), []),
    ]
