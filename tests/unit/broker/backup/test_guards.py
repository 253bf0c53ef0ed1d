"""The conditions under which the backup deletes objects, or leaves out records."""

from contextlib import suppress
from types import SimpleNamespace
from unittest.mock import patch

import pytest
from msgspec.structs import replace

from broker.backup.jobs import delete_expired, expire_in_full_store, find_oldest, prepare_store
from broker.backup.service import BackupService
from broker.backup.status import BackupStatus, State
from storage.backup.chain import Chain
from storage.backup.points import ClockStep, point_key
from storage.backup.times import dates_order_points
from storage.remote.errors import ObjectExistsError, StoreFullError, WrongStoreError
from tests.unit.broker.backup.cluster import run
from tests.unit.restore.backups import START_MS, BackupBuilder, restore_node
from tests.unit.restore.test_restoring import values

BACKUP_ID = bytes(range(16))


def backup_with(*points):
    """Each point has the value of its record, and the fields of its header. Any point but the first may be trimmed."""
    backup = BackupBuilder()
    prepare_store(backup.store, BACKUP_ID)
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
    delete_expired(backup.store, BACKUP_ID, replace(chain.latest(), oldest=2))
    assert before - keys(backup) == unneeded


def test_expiry_keeps_the_objects_that_a_restore_has_named_again():
    backup, _ = backup_with((b"a", {}), (b"b", {"is_trimmed": True, "is_full": True}))
    restore_node(backup.store, force=True, point=1)
    latest = Chain(backup.store).latest()
    delete_expired(backup.store, BACKUP_ID, replace(latest, oldest=2))
    assert point_key(1) not in keys(backup)
    assert values(restore_node(backup.store, force=True, point=latest.number)[0]) == [b"a"]


@pytest.mark.parametrize(("seconds", "oldest"), [(0, 1), (1, 1), (2, 2), (3, 2), (4, 2), (5, 5)])
def test_the_oldest_point_is_a_full_one_from_which_a_complete_one_follows(seconds, oldest):
    full, incomplete = {"is_full": True}, {"is_full": True, "last_complete": 3}
    backup, chain = backup_with((b"a", {}), (b"b", {**full}), (b"c", {}), (b"d", incomplete), (b"e", {**full}))
    assert find_oldest(backup.store, chain.latest(), START_MS + 1000 * seconds).number == oldest


def test_a_point_that_is_given_up_never_becomes_the_oldest_again():
    backup, chain = backup_with((b"a", {}), (b"b", {"is_full": True, "last_complete": 1}))
    assert find_oldest(backup.store, replace(chain.latest(), oldest=2), START_MS + 9000).number == 2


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


def test_expiry_deletes_nothing_in_another_store():
    backup, chain = backup_with((b"a", {}), (b"b", {"is_trimmed": True, "is_full": True}))
    before = keys(backup)
    with pytest.raises(WrongStoreError):
        delete_expired(backup.store, bytes(16), replace(chain.latest(), oldest=2))
    assert keys(backup) == before


@pytest.mark.parametrize("case", ["expired", "within the window", "incomplete", "another writer"])
def test_a_store_that_takes_no_write_loses_only_what_has_expired(case):
    fields = {"stale": ((bytes(16), 0),), "last_complete": 1} if case == "incomplete" else {}
    backup, chain = backup_with((b"a", {}), (b"b", {"is_trimmed": True, **fields}))
    latest, unneeded = chain.latest(), chain.state(1).live_keys() - chain.state(2).live_keys()
    if case == "another writer":
        restore_node(backup.store, force=True, point=1)
    before = keys(backup)
    with patch.object(type(backup.store), "create", side_effect=StoreFullError("full")), suppress(StoreFullError):
        expire_in_full_store(backup.store, BACKUP_ID, latest, latest.time_ms - (case == "within the window"))
    assert unneeded and before - keys(backup) == (unneeded if case == "expired" else set())


def test_expiry_continues_after_the_oldest_points_are_gone():
    backup, chain = backup_with((b"a", {}), (b"b", {}), (b"c", {"is_full": True}))
    backup.store.delete([point_key(1)])
    assert find_oldest(backup.store, chain.latest(), START_MS).number == 3


def test_an_empty_store_does_not_get_the_id_that_was_just_read_from_another():
    backup = BackupBuilder()
    before = keys(backup)
    with pytest.raises(WrongStoreError):
        prepare_store(backup.store, BACKUP_ID, had_id=True)
    assert keys(backup) == before


@run()
async def test_a_remote_segment_outlasts_the_newest_cut_whatever_the_clocks_say(cluster):
    """A broker whose clock is behind dates the deletion before all points."""
    await cluster.create("orders")
    await cluster.produce("orders", b"before")
    await cluster.until_backed_up()
    backup = cluster.machines[0].node.broker.backup
    assert backup.is_expired(0) and not backup.may_delete(bytes(16), 0)
    await cluster.produce("orders", b"after")
    await cluster.until(lambda: backup.may_delete(bytes(16), 0))
