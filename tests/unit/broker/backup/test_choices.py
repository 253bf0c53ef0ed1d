"""When a chosen side makes the backup upload a log again, and for how long that keeps it from being ok."""

from types import SimpleNamespace

import pytest

from broker.backup.choices import describe_pending, list_backed_up
from broker.backup.draft import Draft
from broker.backup.messages import Position
from broker.environment.time_slicing import run_to_completion
from broker.repair.history import Choice, merge_choices
from storage.backup.points import PartitionBackup, Range
from storage.backup.state import BackupState

KEY = (b"t" * 16, 0)
TOPICS = SimpleNamespace(
    by_id={KEY[0]: SimpleNamespace(name="orders")}, partition=lambda topic_id, _: TOPICS.by_id.get(topic_id)
)


def point(chosen_epoch):
    ranges = (Range(0, 10, 0, "data", 0, 100, 0),)
    backup = PartitionBackup(topic_id=KEY[0], partition=0, end_offset=10, ranges=ranges, chosen_epoch=chosen_epoch)
    return BackupState(None, {KEY: backup}, {})


@pytest.mark.parametrize(
    ("latest", "leader_epoch", "is_uploaded", "chosen_epoch"),
    [
        (point(-1), 5, True, 5),
        (point(4), 6, True, 5),
        (None, 5, True, 5),
        (point(5), 6, False, 5),
        (point(-1), 4, False, -1),
    ],
)
def test_the_chosen_leader_or_a_later_one_uploads_the_log_once(latest, leader_epoch, is_uploaded, chosen_epoch):
    draft, positions = Draft(latest), {KEY: Position(KEY, leader_epoch, 0, 10)}
    draft.apply_choices((Choice(*KEY, 5), Choice(KEY[0], 1, 5)), positions)
    assert draft.list_unsettled() == ({KEY} if is_uploaded else set())
    run_to_completion(draft.plan(positions, {}))
    target = draft.unfinished[KEY][1].target
    assert (not target.ranges, target.chosen_epoch) == (is_uploaded, chosen_epoch)


@pytest.mark.parametrize(
    ("latest", "choices", "named"),
    [
        (None, [Choice(*KEY, 0)], "orders-0"),
        (point(4), [Choice(*KEY, 5), Choice(KEY[0], 1, 0)], "orders-0 and 1 more"),
        (point(5), [Choice(*KEY, 5), Choice(b"deleted", 0, 5)], ""),
    ],
)
def test_a_choice_is_pending_until_the_latest_point_has_it(latest, choices, named):
    assert describe_pending(choices, list_backed_up(choices, latest), TOPICS).rpartition(" of ")[2] == named


def test_only_the_latest_choice_of_an_existing_partition_is_kept():
    choices = [Choice(*KEY, 7), Choice(b"deleted", 0, 5), Choice(*KEY, 5)]
    assert merge_choices(choices, TOPICS.by_id.__contains__) == (Choice(*KEY, 7),)
