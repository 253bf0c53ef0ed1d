"""Quorums that cannot agree log the reason once a minute, and retry with a growing backoff."""

from __future__ import annotations

import logging
from collections import Counter

import pytest

from protocol.errors import ErrorCode
from protocol.ids import uuid_to_string
from protocol.messages.begin_quorum_epoch import BeginQuorumEpochResponse
from protocol.messages.control_records import LeaderChangeMessage
from protocol.messages.fetch import FetchRequest
from protocol.messages.vote import VoteRequest, VoteResponse
from protocol.metadata.log import NoOpRecord
from protocol.records.control import ControlRecordType
from raft import rpc
from raft.connections import BACKOFF_MAX_MS, RequestManager
from raft.events import SendRequest, TimePassed
from raft.leader import Leader
from raft.records import ControlRecord, control_batch, data_batch
from raft.voters import Endpoints, Membership, Node, ReplicaKey, VoterNode, VoterSet
from tests.support.controller import SeededRandom
from tests.support.raft_simulation import CLUSTER_ID, directory_id, endpoints, key, voter_node
from tests.unit.raft.test_quorum import (
    Machine,
    begin_request,
    elected,
    fetch_answer,
    following,
    vote,
    vote_request,
)

MINUTES = 3


@pytest.fixture(autouse=True)
def all_lines(caplog: pytest.LogCaptureFixture) -> None:
    caplog.set_level(logging.INFO)


def refuse_all(machine: Machine, error: ErrorCode) -> int:
    """Refuse every request for some minutes, and return how many there were."""
    count, seen = 0, 0
    end_ms = machine.ms + MINUTES * 60_000
    while machine.ms < end_ms:
        requests = [each for each in machine.effects[seen:] if isinstance(each, SendRequest)]
        seen = len(machine.effects)
        for request in requests:
            count += 1
            is_vote = isinstance(request.message, VoteRequest)
            answer = vote(False, 0, error=error) if is_vote else fetch_answer(None, 0, error=error)
            machine.answer(type(request.message), answer, request.node.id)
        if not requests:
            machine.wait_for_deadline()
    return count


def told(caplog: pytest.LogCaptureFixture, text: str) -> list[str]:
    return [line for line in caplog.messages if text in line]


def test_a_quorum_with_other_directory_ids_is_quiet_and_logs_a_remedy(caplog: pytest.LogCaptureFixture) -> None:
    requests = refuse_all(Machine(), ErrorCode.INVALID_VOTER_KEY)
    assert requests < MINUTES * 60 * 20, "some in a second"
    lines = told(caplog, "does not have the directory.id that this node expects")
    assert len(lines) == 2 * MINUTES
    assert uuid_to_string(directory_id(2)) in "".join(lines) and "--initial-controllers" in lines[0]
    assert len(caplog.messages) < 12 * MINUTES, Counter(caplog.messages)


@pytest.mark.parametrize("error", [ErrorCode.UNKNOWN_LEADER_EPOCH, ErrorCode.INVALID_REQUEST])
def test_a_refusal_is_never_retried_at_once(error: ErrorCode) -> None:
    assert refuse_all(Machine(), error) < MINUTES * 60 * 20


def test_a_refusing_peer_gets_a_growing_backoff_until_it_answers() -> None:
    connections, node = RequestManager([], 20, 2000, SeededRandom()), Node(2, "node2", 9002)

    def wait_ms(*, is_refused: bool) -> float:
        correlation_id = connections.on_sent(node, 0)
        if is_refused:
            connections.refused(node)
        connections.on_response(node, correlation_id, False, 0)
        return connections.ready_at(node, 0)

    waits = [wait_ms(is_refused=True) for _ in range(20)]
    assert waits[:5] == [20] * 5 and waits[-1] == BACKOFF_MAX_MS and waits == sorted(waits)
    connections.reset_all()
    assert wait_ms(is_refused=True) == BACKOFF_MAX_MS, "a change of state is no answer"
    connections.forget_refusals(node)
    assert wait_ms(is_refused=False) == 20


def ask_for_seconds(machine: Machine, request: VoteRequest) -> None:
    for _ in range(15):
        machine.ask(request, VoteResponse)
        machine.ms += 1000


def test_a_node_addressed_as_another_replica_reports_it(caplog: pytest.LogCaptureFixture) -> None:
    machine = Machine(directory="/data")
    wrong_disk = rpc.vote_request(CLUSTER_ID, 0, key(2), key(1, disk=1), machine.quorum.outline.end, True)
    ask_for_seconds(machine, wrong_disk)
    [line] = told(caplog, "controller 2 knows this node by directory.id")
    assert f"{uuid_to_string(directory_id(1, 1))}, but it has {uuid_to_string(directory_id(1))}, by /data/meta" in line
    ask_for_seconds(machine, rpc.vote_request(CLUSTER_ID, 0, key(2), key(3), machine.quorum.outline.end, True))
    assert len(told(caplog, "controller 2 mistakes this node for controller 3, but it is node 1")) == 1


def test_a_leader_that_addresses_another_replica_is_reported(caplog: pytest.LogCaptureFixture) -> None:
    machine = Machine(static=True)
    for _ in range(15):
        machine.ask(begin_request(2, 1, ReplicaKey(3)), BeginQuorumEpochResponse)
        machine.ms += 1000
    assert len(told(caplog, "controller 2 mistakes this node for controller 3")) == 1


def test_voters_that_differ_between_nodes_are_reported(caplog: pytest.LogCaptureFixture) -> None:
    ask_for_seconds(Machine(static=True), vote_request(0, (0, 0), pre_vote=True, candidate=4))
    [line] = told(caplog, "controller 4 wants to lead the quorum, which consists of 1, 2, 3")
    assert "controller.quorum.voters has to be the same on all nodes" in line


def test_a_voter_without_an_address_on_our_listener_is_reported(caplog: pytest.LogCaptureFixture) -> None:
    machine = Machine(start=False)
    address = endpoints(2).address("CONTROLLER")
    assert address is not None
    other = VoterNode(key(2), Endpoints({"CTRL": address}), 0, 1)
    machine.quorum.membership = Membership(VoterSet([voter_node(1), other]))
    machine.note(machine.quorum.start(machine.now))
    for _ in range(30):
        machine.ms += 1000
        machine.step(TimePassed())
    [line] = told(caplog, "controller 2 has no address for listener CONTROLLER, but for CTRL")
    assert "controller.listener.names" in line


def test_two_processes_with_one_id_are_reported_and_a_new_disk_is_not(caplog: pytest.LogCaptureFixture) -> None:
    machine = elected()
    end = machine.quorum.outline.end

    def fetch(node_id: int, disk: int) -> None:
        replica = key(node_id, disk)
        machine.send(rpc.fetch_request(CLUSTER_ID, replica, 1, end, None, max_bytes=1, max_wait_ms=0))
        machine.send(rpc.fetch_request(CLUSTER_ID, key(2), 1, end, None, max_bytes=1, max_wait_ms=0))
        machine.ms += 500

    for turn in range(60):
        fetch(7, turn % 2)
        fetch(8, int(turn > 30))
    assert isinstance(machine.state, Leader)
    [line] = told(caplog, "is used by two processes")
    assert line.startswith("node.id=7 ")


@pytest.mark.parametrize(("voters", "is_told"), [([1, 2, 3], False), ([1, 2, 3, 4], True)])
def test_voters_that_differ_from_the_leaders_are_reported(
    caplog: pytest.LogCaptureFixture, voters: list[int], is_told: bool
) -> None:
    machine = following(leader_id=2, epoch=5, static=True)
    message = LeaderChangeMessage(leader_id=2, voters=[LeaderChangeMessage.Voter(voter_id=each) for each in voters])
    change = control_batch([ControlRecord(ControlRecordType.LEADER_CHANGE, message)], 0, 5, 0)
    machine.answer(FetchRequest, fetch_answer(2, 5, change))
    line = "controller 2 leads a quorum of 1, 2, 3, 4, and controller.quorum.voters of this node names 1, 2, 3: "
    assert len(told(caplog, line)) == is_told


@pytest.mark.parametrize("ahead_s", [0, 300, -300])
def test_clock_skew_is_reported(caplog: pytest.LogCaptureFixture, ahead_s: int) -> None:
    machine = following(leader_id=2, epoch=5)
    machine.answer(FetchRequest, fetch_answer(2, 5, noop(0, 0), high_watermark=1))
    machine.sync()
    for offset in range(1, 31):
        machine.wait(500)
        written_ms = machine.now.wall_ms + ahead_s * 1000
        machine.answer(FetchRequest, fetch_answer(2, 5, noop(offset, written_ms), high_watermark=offset + 1))
        machine.sync()
    lines = told(caplog, "the clock of this node does not agree with that of controller 2")
    assert len(lines) == (ahead_s != 0)
    if lines:
        assert f"300 s {'ahead' if ahead_s > 0 else 'behind'}" in lines[0]


def noop(offset: int, written_ms: int) -> bytes:
    return data_batch([(NoOpRecord(), 0)], offset, 5, written_ms)


def test_a_leader_without_an_address_on_our_listener_is_reported(caplog: pytest.LogCaptureFixture) -> None:
    machine = following(leader_id=2, epoch=5, listener_name="CTRL")
    for _ in range(40):
        machine.answer(FetchRequest, fetch_answer(2, 5))
        machine.wait(500)
    assert len(told(caplog, "controller 2 has no address for listener CTRL, but for CONTROLLER")) == 1
