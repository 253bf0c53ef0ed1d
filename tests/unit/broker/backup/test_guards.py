"""The conditions under which the backup deletes objects, or leaves out records."""

from types import SimpleNamespace
from unittest.mock import patch

import pytest
from msgspec.structs import replace

from broker.backup import participant
from broker.backup.jobs import DeleteExpired, FindOldest
from broker.backup.service import BackupService
from broker.backup.status import BackupStatus, State
from storage.backup.chain import Chain
from storage.backup.points import ClockStep, point_key
from storage.backup.times import dates_order_points
from storage.remote.errors import ObjectExistsError
from tests.unit.restore.backups import START_MS, BackupBuilder, restore_node
from tests.unit.restore.test_restoring import values


def backup_with(*points):
    """Each point has the value of its record, and the fields of its header. Any point but the first may be trimmed."""
    backup = BackupBuilder()
    backup.topic("orders")
    for value, fields in points:
        if fields.pop("is_trimmed", False):
            backup.change("orders", ranges=(), log_start_offset=backup.partitions["orders", 0].end_offset)
        backup.append("orders", [value])
        backup.point(**fields)
    return backup, Chain(backup.store)


def keys(backup):
    return {each.key for each in backup.store.list()}


def test_expiry_deletes_only_what_no_remaining_point_names():
    backup, chain = backup_with((b"a", {}), (b"b", {"is_trimmed": True, "is_full": True}), (b"c", {}))
    backup.store.put("data/a file of the user", [b"x"])
    before, unneeded = keys(backup), chain.state(1).live_keys()
    DeleteExpired(replace(chain.latest(), oldest=2)).run(backup.store, ())
    assert before - keys(backup) == unneeded


def test_expiry_keeps_the_objects_that_a_restore_has_named_again():
    backup, _ = backup_with((b"a", {}), (b"b", {"is_trimmed": True, "is_full": True}))
    restore_node(backup.store, force=True, point=1)
    latest = Chain(backup.store).latest()
    DeleteExpired(replace(latest, oldest=2)).run(backup.store, ())
    assert point_key(1) not in keys(backup)
    assert values(restore_node(backup.store, force=True, point=latest.number)[0]) == [b"a"]


@pytest.mark.parametrize(("seconds", "oldest"), [(0, 1), (1, 1), (2, 2), (3, 2), (4, 2), (5, 5)])
def test_the_oldest_point_is_a_full_one_from_which_a_complete_one_follows(seconds, oldest):
    full, incomplete = {"is_full": True}, {"is_full": True, "last_complete": 3}
    backup, chain = backup_with((b"a", {}), (b"b", {**full}), (b"c", {}), (b"d", incomplete), (b"e", {**full}))
    assert FindOldest(chain.latest(), START_MS + 1000 * seconds).run(backup.store, ()).number == oldest


def test_a_point_that_is_given_up_never_becomes_the_oldest_again():
    backup, chain = backup_with((b"a", {}), (b"b", {"is_full": True, "last_complete": 1}))
    assert FindOldest(replace(chain.latest(), oldest=2), START_MS + 9000).run(backup.store, ()).number == 2


@pytest.mark.parametrize(
    ("is_leader", "epoch_start", "is_in_cut"),
    [(True, 5, True), (True, None, True), (True, 6, False), (False, 5, False)],
)
def test_a_new_leader_is_in_no_cut_before_it_knows_all_committed_records(is_leader, epoch_start, is_in_cut):
    state = SimpleNamespace(is_leader=is_leader, leader_epoch=3, leader_epoch_start_offset=epoch_start)
    replica = SimpleNamespace(state=state, log=SimpleNamespace(high_watermark=5))
    with patch.object(participant.LogSnapshot, "of"):
        assert len(list(participant._snapshots([replica]))) == is_in_cut


@pytest.mark.parametrize(
    ("state", "is_owner", "may_change"),
    [
        (State.FENCED, True, False),
        (State.STARTING, False, False),
        (State.STARTING, True, True),
        (State.FAILING, False, True),
    ],
)
def test_only_the_owner_of_the_backup_changes_tiered_storage(state, is_owner, may_change):
    service = SimpleNamespace(status=BackupStatus(state=state, is_owner=is_owner))
    assert BackupService.may_change_tiered_storage(service) == may_change


@pytest.mark.parametrize(
    ("window_ms", "age_ms", "is_expired"), [(1000, 1000, False), (1000, 1001, True), (10**9, 10**8, True)]
)
def test_a_remote_segment_outlives_the_points_by_a_margin_for_clocks(window_ms, age_ms, is_expired):
    context = SimpleNamespace(config=SimpleNamespace(barnabas_backup_window_ms=window_ms))
    service = SimpleNamespace(status=BackupStatus(state=State.OK, oldest_ms=START_MS + age_ms), _context=context)
    assert BackupService.is_expired(service, START_MS) == is_expired


def test_only_the_restore_of_an_earlier_point_delays_the_deletion_of_remote_segments():
    backup, chain = backup_with((b"a", {}), (b"b", {}))
    for point, divergence in ((2, 0), (1, 4), (4, 4)):
        restore_node(backup.store, force=True, point=point)
        assert chain.latest().last_divergence == divergence
        assert dates_order_points(chain.latest(), 0) == (not divergence)
    assert dates_order_points(replace(chain.latest(), oldest=4), 0)


@pytest.mark.parametrize(
    ("step", "is_ordered"),
    [
        (ClockStep(5, 100, 89), True),
        (ClockStep(6, 100, 89), False),
        (ClockStep(6, 100, 90), True),
        (ClockStep(4, 100, 89, end=6), False),
    ],
)
def test_a_step_of_the_clock_delays_the_deletion_of_remote_segments_while_points_precede_it(step, is_ordered):
    _, chain = backup_with((b"a", {}))
    assert dates_order_points(replace(chain.latest(), oldest=5, clock_steps=(step,)), 10) == is_ordered


def test_a_conflict_with_a_write_that_has_not_landed_is_no_missing_point():
    backup, chain = backup_with((b"a", {}))
    conflict = patch.object(type(backup.store), "create", side_effect=ObjectExistsError("409"))
    with conflict, pytest.raises(ObjectExistsError):
        chain.append_encoded(2, b"point")
