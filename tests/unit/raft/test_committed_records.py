"""Which changes of the static voters a member refuses, and what it advises."""

import pytest

from protocol.extensions.histories import compute_next_start
from raft.committed_records import check_added_voters, check_same_history, check_truncation
from raft.events import QuorumConfig, QuorumInvariantError
from raft.quorum_state import ElectionState
from raft.voters import Endpoints, Membership, ReplicaKey, VoterNode, VoterSet


def voters(ids):
    return VoterSet(VoterNode(ReplicaKey(int(each)), Endpoints()) for each in ids)


def config(ids="", *, is_controller=True):
    return QuorumConfig(1, bytes(16), "cluster", static_voters=voters(ids), can_become_voter=is_controller)


def refusal(former, configured, *, is_dynamic=False, is_controller=True):
    membership = Membership(voters(configured))
    election = ElectionState(1, voter_ids=tuple(map(int, former))) if former and not is_dynamic else None
    if is_dynamic:
        membership.add_kraft_version(0, 1)
        membership.add_voters(1, voters(former))
    try:
        check_added_voters(config(configured, is_controller=is_controller), membership, election)
    except QuorumInvariantError as error:
        return str(error)
    return ""


@pytest.mark.parametrize("change", ["1>1", "1>12", "12>123", "123>12345", "123>124", "123>1", ">123", "1>"])
def test_added_voters_that_need_an_old_one_are_accepted(change):
    assert not refusal(*change.split(">"))


@pytest.mark.parametrize("change", ["1>123", "123>145", "12>12345"])
def test_added_voters_that_are_a_majority_are_refused(change):
    assert "Put the earlier value back" in refusal(*change.split(">"))


def test_a_dynamic_quorum_refuses_the_key_only_if_it_has_one_voter():
    assert "Remove the key" in refusal("1", "123", is_dynamic=True)
    assert not refusal("145", "123", is_dynamic=True)


def test_only_a_broker_of_a_static_quorum_is_told_to_delete_its_state():
    assert "quorum-state" in refusal("2", "234", is_controller=False)
    assert "quorum-state" not in refusal("1", "123") + refusal("2", "234", is_controller=False, is_dynamic=True)


@pytest.mark.parametrize(
    ("high_watermark", "stored", "remedy"),
    [(10, 0, "Start it again.*To keep"), (9, 10, "unchanged. To keep"), (0, 10, "unchanged. To keep")],
)
def test_a_log_may_be_truncated_down_to_its_committed_offset(high_watermark, stored, remedy):
    settings = QuorumConfig(1, bytes(16), "cluster", stored_committed_offset=stored)
    check_truncation(settings, 2, 10, high_watermark)
    with pytest.raises(QuorumInvariantError, match=remedy):
        check_truncation(settings, 2, 9, high_watermark)


def test_only_an_empty_log_adopts_the_result_of_another_choice():
    settings = QuorumConfig(1, bytes(16), "cluster")
    chosen = compute_next_start(50, 0)
    for own in (0, chosen + 9):
        check_same_history(settings, 2, own, chosen)
    with pytest.raises(QuorumInvariantError, match="on this node only"):
        check_same_history(settings, 2, 50, chosen)
    for own in (compute_next_start(50, 1), compute_next_start(chosen, 0)):
        with pytest.raises(QuorumInvariantError, match="stop all nodes"):
            check_same_history(settings, 2, own, chosen)
