"""The violations that a GroupHistory must find, and the histories that it must accept."""

from __future__ import annotations

import pytest

from tests.faults.simulation.check_groups import EpochHistory, GroupHistory


class Stage:
    def __init__(self) -> None:
        self.found: list[str] = []
        self.history = GroupHistory(self.found.append)


@pytest.fixture
def stage() -> Stage:
    return Stage()


def test_a_group_that_resumes_at_its_commit_passes(stage: Stage) -> None:
    history = stage.history
    history.assigned("a", 1, [0, 1], 10.0)
    history.resumed("a", 0, -1, -1)
    history.processed(0, 0, 5)
    history.committed("a", 1, 0, 5, 11.0)
    history.assigned("a", 2, [1], 20.0)
    history.assigned("b", 2, [0], 20.0)
    history.resumed("b", 0, 5, history.known(0))
    history.processed(0, 5, 9)
    history.committed("b", 2, 0, 9, 21.0)
    assert stage.found == []
    assert (history.commits, history.generations, history.known(0), history.known(1)) == (2, 2, 9, -1)


def test_two_owners_in_one_generation_are_detected(stage: Stage) -> None:
    stage.history.assigned("a", 3, [0, 1], 1.0)
    stage.history.assigned("b", 3, [1], 1.0)
    assert "both have 1 in generation 3" in stage.found[0]


def test_a_commit_that_is_lost(stage: Stage) -> None:
    stage.history.processed(0, 0, 7)
    stage.history.committed("a", 1, 0, 7, 1.0)
    stage.history.resumed("b", 0, 4, stage.history.known(0))
    assert "committed was 7" in stage.found[0]


def test_a_commit_that_is_gone(stage: Stage) -> None:
    stage.history.processed(0, 0, 7)
    stage.history.committed("a", 1, 0, 0, 1.0)
    stage.history.resumed("b", 0, -1, stage.history.known(0))
    assert "committed was 0" in stage.found[0]


def test_unprocessed_records_are_detected(stage: Stage) -> None:
    stage.history.processed(0, 0, 7)
    stage.history.processed(0, 9, 12)
    stage.history.resumed("b", 0, 12, 7)
    assert "nobody has come so far" in stage.found[0]


def test_a_commit_of_a_former_member_is_detected(stage: Stage) -> None:
    stage.history.assigned("a", 1, [0], 1.0)
    stage.history.assigned("b", 2, [0], 5.0)
    stage.history.committed("a", 1, 0, 3, 6.0)
    assert "it is over" in stage.found[0]


def test_a_commit_that_was_on_its_way_when_the_next_generation_began(stage: Stage) -> None:
    stage.history.assigned("a", 1, [0], 1.0)
    stage.history.assigned("b", 2, [0], 5.0)
    stage.history.committed("a", 1, 0, 3, 4.9)
    assert stage.found == []


def test_members_that_come_to_an_epoch_one_after_the_other() -> None:
    found: list[str] = []
    history = EpochHistory(found.append)
    history.assigned("a", 1, [0, 1], 1.0)
    history.assigned("a", 1, [0], 2.0)
    history.assigned("b", 2, [1], 3.0)
    history.committed("a", 1, 0, 5, 4.0)
    history.committed("b", 2, 1, 5, 4.0)
    history.committed("a", 1, 1, 4, 2.9)
    history.assigned("a", 3, [0, 1], 5.0)
    history.committed("a", 3, 1, 6, 6.0)
    assert found == []


def test_a_commit_for_another_members_partition_is_detected() -> None:
    found: list[str] = []
    history = EpochHistory(found.append)
    history.assigned("a", 1, [0, 1], 1.0)
    history.assigned("b", 2, [1], 3.0)
    history.committed("a", 1, 1, 4, 3.1)
    assert "it is over" in found[0]


@pytest.mark.parametrize(
    ("has_both_protocols", "is_new", "violations"), [(True, True, 0), (True, False, 1), (False, True, 1)]
)
def test_epochs_begin_anew_only_with_a_new_member_of_another_protocol(
    has_both_protocols: bool, is_new: bool, violations: int
) -> None:
    found: list[str] = []
    history = EpochHistory(found.append, has_both_protocols=has_both_protocols)
    history.assigned("a", 3, [0], 1.0)
    if is_new:
        history.joined(3)
    history.assigned("b", 3, [0], 9.0)
    assert len(found) == violations


@pytest.mark.parametrize(("took", "violations"), [(0.5, 1), (4.0, 0)])
def test_a_late_answer_takes_no_partition_from_its_owner(took: float, violations: int) -> None:
    found: list[str] = []
    history = EpochHistory(found.append)
    history.assigned("a", 11, [0], 7.0)
    history.assigned("b", 9, [0], 8.0, took)
    history.committed("a", 11, 0, 5, 9.0)
    assert len(found) == violations
