"""Whatever someone does to the objects of an encrypted backup, no restore delivers a changed record."""

import itertools
import random

import pytest

from restore.errors import RestoreError
from restore.verification import verify
from storage.backup.chain import Chain
from storage.backup.encoding import BackupFormatError
from storage.backup.envelope import CHUNK_BYTES, HEADER_BYTES, chunk_position
from storage.backup.opening import open_backup
from storage.backup.points import point_key
from tests.support.encrypted_backups import OTHER_SECRET, SECRET
from tests.support.memory_files import MemoryFiles
from tests.unit.restore import backups
from tests.unit.restore.backups import (
    BackupBuilder,
    contents,
    new_store,
    open_log,
    records_of,
    restore_node,
    restore_skipping_damage,
)

VALUES = [b"value %d" % number for number in range(3)]


def build(secret, values=VALUES, per_point=1):
    """Returns the objects as they are stored. Backups with the same number of values have the same keys."""
    backup = BackupBuilder()
    raw, backup.store = backup.store, open_backup(backup.store, secret)
    backup.topic("orders")
    for number, value in enumerate(values, 1):
        backup.append("orders", [value])
        if number % per_point == 0:
            backup.point()
    return contents(raw)


def store_with(objects, secret=SECRET):
    raw = new_store()
    for key, data in objects.items():
        raw.put(key, [data])
    return open_backup(raw, secret)


def restored(files):
    return {record.offset: record.value for record in records_of(open_log(files, "orders"))}


def find_problems(store):
    try:
        return verify(store, Chain(store).latest(), None).problems
    except BackupFormatError as error:
        return [str(error)]


def flip(data, position):
    return data[:position] + bytes([data[position] ^ 1]) + data[position + 1 :]


def list_changes(kind, objects):
    if kind == "flip":
        return [{key: flip(data, at)} for key, data in objects.items() for at in (9, HEADER_BYTES, len(data) - 1)]
    if kind == "cut":
        return [{key: data[:size]} for key, data in objects.items() for size in (0, HEADER_BYTES, len(data) - 1)]
    if kind == "swap":
        return [{one: objects[other], other: objects[one]} for one, other in itertools.combinations(objects, 2)]
    forged = [each.replace(b"value", b"FALSE") for each in VALUES]
    return [{key: data} for secret in (None, OTHER_SECRET) for key, data in build(secret, forged).items()]


@pytest.mark.parametrize("kind", ["flip", "cut", "swap", "replace"])
def test_no_restore_delivers_a_changed_record(kind):
    objects, expected = build(SECRET), dict(enumerate(VALUES))
    assert not find_problems(store_with(objects))
    assert restored(restore_node(store_with(objects), force=True)[0]) == expected
    for change in list_changes(kind, objects):
        problems = find_problems(store_with(objects | change))
        assert problems and any(key in each for key in change for each in problems), problems
        is_unneeded = all(key.startswith("metadata/") and "0003-" not in key for key in change)
        if not is_unneeded:
            with pytest.raises(RestoreError, match=r"damaged|replaced|ends before"):
                restore_node(store_with(objects | change), force=True)
        if not any(key.startswith(("points/", "metadata/000000000003")) for key in change):
            files, losses = restore_skipping_damage(store_with(objects | change))
            lost = {offset for _, start, end in losses for offset in range(start, end)}
            assert len(lost) == sum(key.startswith("data/") for key in change)
            assert restored(files) == {offset: value for offset, value in expected.items() if offset not in lost}


def test_a_backup_that_was_replaced_by_a_plain_one_is_refused():
    files = MemoryFiles()
    with pytest.raises(RestoreError, match="is not encrypted"):
        restore_node(store_with(build(None)), files, force=True, skips_damage=True)


@pytest.mark.parametrize(("secret", "message"), [(None, "secret .* is missing"), (OTHER_SECRET, "secret is wrong")])
def test_a_wrong_secret_is_no_damage_to_skip(secret, message):
    objects = build(SECRET)
    store = store_with(objects, secret)
    with pytest.raises(RestoreError, match=message):
        restore_skipping_damage(store)
    assert {each.key for each in store.list()} == objects.keys()


@pytest.mark.parametrize("number", [1, 2, 3])
def test_a_point_of_another_backup_with_the_same_secret_is_refused(number, monkeypatch):
    objects = build(SECRET)
    monkeypatch.setattr(backups, "START_MS", backups.START_MS + 1)
    objects[point_key(number)] = build(SECRET)[point_key(number)]
    with pytest.raises(RestoreError, match="is inconsistent with the preceding points"):
        restore_skipping_damage(store_with(objects))


def test_a_damaged_chunk_costs_only_the_batches_in_it():
    values = [random.Random(number).randbytes(CHUNK_BYTES // 4) for number in range(14)]
    objects = build(SECRET, values, per_point=len(values))
    (key,) = (each for each in objects if each.startswith("data/"))
    for chunk, lost in enumerate([range(4), range(3, 8), range(7, 12), range(11, 14)]):
        files, losses = restore_skipping_damage(store_with(objects | {key: flip(objects[key], chunk_position(chunk))}))
        assert losses == [("orders", lost.start, lost.stop)]
        assert restored(files) == {offset: value for offset, value in enumerate(values) if offset not in lost}
