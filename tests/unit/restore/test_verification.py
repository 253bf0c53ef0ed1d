"""`barnabas backup verify` finds each kind of damage, and names the object."""

from __future__ import annotations

import itertools
from contextlib import nullcontext

import pytest
from msgspec.structs import replace

from broker.backup.jobs import delete_expired, prepare_store
from protocol.records.builder import build_batch
from protocol.records.record import Record
from restore.errors import PointExpiredError, RestoreError
from restore.plan import Mode
from restore.store_access import CONCURRENT_REQUESTS, RetryingStore, concurrent_map
from restore.verification import verify
from storage.backup.chain import Chain
from storage.backup.points import point_key
from storage.backup.state import full_point, repeated_point
from storage.remote.errors import StoreAccessError, StoreUnavailableError
from tests.unit.restore.backups import START_MS, BackupBuilder, contents, restore_node


def three_points():
    backup = BackupBuilder()
    backup.topic("orders")
    for _ in range(3):
        backup.append("orders", [b"value"])
        backup.point()
    return backup


def problems(store, number=3):
    return verify(store, Chain(store).latest(), number).problems


def test_an_intact_backup_is_read_and_not_changed():
    store = three_points().store
    before = contents(store)
    assert verify(store, Chain(store).latest(), 2) == (3, 6, 146, [])
    assert contents(store) == before


@pytest.mark.parametrize("prefix", ["points/000000000002", "data/000000000002", "metadata/000000000002"])
@pytest.mark.parametrize("damage", ["missing", "short", "changed"])
def test_damage_is_named(prefix, damage):
    store = three_points().store
    ((key, *_),) = store.list(prefix)
    data = store.get(key)
    if damage == "missing":
        store.delete([key])
    else:
        store.put(key, [data[:-9] if damage == "short" else data[:30] + bytes([data[30] ^ 1]) + data[31:]])
    (problem,) = problems(store)
    assert key in problem


def test_records_that_only_older_points_have_are_read_on_request():
    backup = three_points()
    first, *rest = backup.partitions["orders", 0].ranges
    backup.change("orders", log_start_offset=1, ranges=tuple(rest))
    backup.point()
    backup.store.put(first.key, [backup.store.get(first.key).replace(b"value", b"other")])
    assert problems(backup.store, 4) == []
    assert first.key in problems(backup.store, None)[0]


def test_a_batch_that_was_damaged_before_its_upload():
    backup = three_points()
    backup.add_batch("orders", 0, build_batch([Record(3, START_MS, None, b"value")]).replace(b"value", b"other"))
    (problem,) = problems(backup.store, backup.point())
    assert "to 3: a batch does not match its checksum" in problem


def test_reads_run_only_a_few_ahead_of_their_consumer():
    taken = []
    results = concurrent_map(lambda number: number * 2, (taken.append(each) or each for each in range(100)))
    assert next(results) == 0
    assert len(taken) == CONCURRENT_REQUESTS
    assert list(results) == list(range(2, 200, 2))


@pytest.mark.parametrize(("error", "attempts"), [(StoreUnavailableError, 4), (StoreAccessError, 1)])
def test_only_transient_errors_are_retried(error, attempts):
    class Failing:
        def get(self, key):
            calls.append(key)
            raise error

    calls = []
    with pytest.raises(error):
        RetryingStore(Failing(), lambda _: None).get("key")
    assert len(calls) == attempts


@pytest.mark.parametrize("was_restored", [False, True])
def test_verify_and_restore_agree_about_a_damaged_point_that_has_expired(was_restored):
    backup = three_points()
    if was_restored:
        restore_node(backup.store, force=True)
    chain = Chain(backup.store)
    state = chain.state(chain.latest().number)
    number = state.header.number + 1
    header = replace(state.header, number=number, base=number, oldest=number, restore=b"")
    chain.append(full_point(replace(state, header=header)))
    backup.store.delete([point_key(header.generation_start)])
    assert bool(problems(backup.store, number)) == was_restored
    with pytest.raises(RestoreError, match="is missing") if was_restored else nullcontext():
        restore_node(backup.store, force=True)


@pytest.mark.parametrize("ranges_max", [1, 50_000])
def test_all_points_take_one_read_of_each_range(ranges_max, monkeypatch):
    monkeypatch.setattr("restore.verification.RANGES_IN_MEMORY_MAX", ranges_max)
    monkeypatch.setattr("restore.point_run.DECODED_BYTES_MAX", ranges_max)
    backup = BackupBuilder()
    backup.topic("orders", 3)
    for number in range(10):
        for partition in range(3):
            backup.append("orders", [b"value"], partition)
        backup.point(is_full=number % 3 == 0, oldest=4 if number > 3 else 1)
    keys, get_range = [], backup.store.get_range
    monkeypatch.setattr(backup.store, "get_range", lambda key, *place: keys.append(key) or get_range(key, *place))
    assert verify(backup.store, Chain(backup.store).latest(), None) == (7, 17, 30 * 73, [])
    assert keys == [each.key for each in backup.store.list("data/")]


@pytest.mark.parametrize("is_damaged", [False, True])
@pytest.mark.parametrize("number", [4, None])
@pytest.mark.parametrize("requests_count", range(12))
def test_points_that_expire_during_the_run_are_no_damage_and_hide_none(monkeypatch, requests_count, number, is_damaged):
    backup = three_points()
    store, (_, kept, last) = backup.store, backup.partitions["orders", 0].ranges
    backup.change("orders", log_start_offset=1, ranges=(kept, last))
    backup.point(is_full=True)
    backup_id, _ = prepare_store(store, bytes(16))
    if is_damaged:
        store.put(kept.key, [bytes(len(store.get(kept.key)))])
    latest, get, counter = Chain(store).latest(), type(store).get, itertools.count()

    def expire_and_get(self, key):
        if next(counter) == requests_count:
            Chain(store).append(repeated_point(Chain(store).state(4), 4))
            delete_expired(store, backup_id, Chain(store).latest())
        return get(self, key)

    monkeypatch.setattr(type(store), "get", expire_and_get)
    assert [kept.key in each for each in verify(store, latest, number).problems] == [True] * is_damaged


def test_a_point_that_expires_before_it_is_read_is_not_called_intact():
    store = three_points().store
    latest, (backup_id, _) = Chain(store).latest(), prepare_store(store, bytes(16))
    Chain(store).append(repeated_point(Chain(store).state(3), 4))
    delete_expired(store, backup_id, Chain(store).latest())
    with pytest.raises(PointExpiredError):
        verify(store, latest, 3)


@pytest.mark.parametrize("skips_damage", [False, True])
def test_a_restore_says_that_its_point_has_expired_during_the_download(monkeypatch, skips_damage):
    backup = three_points()
    store = backup.store
    backup.change("orders", log_start_offset=1, ranges=backup.partitions["orders", 0].ranges[1:])
    backup.point(is_full=True)
    backup_id, _ = prepare_store(store, bytes(16))
    get_range = store.get_range

    def expire_and_get(*arguments):
        monkeypatch.undo()
        Chain(store).append(repeated_point(Chain(store).state(4), 4))
        delete_expired(store, backup_id, Chain(store).latest())
        return get_range(*arguments)

    monkeypatch.setattr(store, "get_range", expire_and_get)
    with pytest.raises(PointExpiredError, match="point 2 has expired"):
        restore_node(store, mode=Mode.READ_ONLY, point=2, skips_damage=skips_damage)
