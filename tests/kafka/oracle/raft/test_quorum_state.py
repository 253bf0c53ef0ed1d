"""Kafka's own class writes the same bytes to quorum-state files as we do, and it reads ours."""

from __future__ import annotations

from pathlib import Path

import pytest

from protocol.ids import uuid_to_string
from raft.quorum_state import ElectionState, QuorumStateFile, encode
from raft.voters import ReplicaKey
from storage.files import DiskFiles
from tests.support.kafka_tools import run_java
from tests.support.raft_simulation import directory_id

pytestmark = pytest.mark.extended

VOTED = ReplicaKey(2, directory_id(2))
STATES = [
    (ElectionState(7, 1), 1),
    (ElectionState(7, 1, VOTED), 1),
    (ElectionState(8, None, VOTED), 1),
    (ElectionState(9), 1),
    (ElectionState(7, 1, None, (1, 2, 3)), 0),
    (ElectionState(8, None, ReplicaKey(2), (1, 2, 3)), 0),
]


def oracle(*arguments: str) -> str:
    return run_java("QuorumOracle", arguments).strip()


@pytest.mark.parametrize(("state", "version"), STATES)
def test_quorum_state_files_match_kafka(tmp_path: Path, state: ElectionState, version: int) -> None:
    voted = state.voted_key or ReplicaKey(-1)
    theirs, ours = tmp_path / "theirs", tmp_path / "ours"
    leader_id = -1 if state.leader_id is None else state.leader_id
    numbers = [str(number) for number in (version, state.epoch, leader_id, voted.id)]
    voters = ",".join(map(str, state.voter_ids or (1,)))
    oracle("write", str(theirs), *numbers, uuid_to_string(voted.wire_directory_id), voters)
    assert theirs.read_bytes() == encode(state, version)
    assert QuorumStateFile(DiskFiles(), str(theirs)).read() == state
    QuorumStateFile(DiskFiles(), str(ours)).write(state, version)
    known = f"{voted.id}:{uuid_to_string(voted.wire_directory_id)}" if state.voted_key else "none"
    assert oracle("read", str(ours)) == f"{state.epoch} {leader_id} {known}"
