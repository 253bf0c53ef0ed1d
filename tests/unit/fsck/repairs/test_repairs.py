"""All damage that the check finds is repaired, and all undamaged records are served."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from typing import Final

import pytest

from fsck.checks.findings import FindingKind
from fsck.repairs.archive import Archive
from fsck.repairs.directory import ClusterInfo, run_repair
from storage.checkpoints import CLEAN_SHUTDOWN, RECOVERY_POINT_CHECKPOINT, decode_offsets, encode_offsets
from tests.support.archives import unpack
from tests.support.memory_files import MemoryFiles, SimulatedCrashError
from tests.unit.fsck.checks.test_damage import (
    AT,
    CASES,
    FIRST,
    LAST,
    LOG_STARTS,
    SECOND,
    THIRD,
    UNCLEAN_CASES,
    Case,
    beside,
    extend,
    put,
    remove,
    replace,
)
from tests.unit.fsck.checks.written import DATA, ORDERS, batches_of, change, findings_in, open_directories
from tests.unit.fsck.repairs.repaired import Records, crashed, lost_by, plan, records_in, repair, settled, stopped

ALONE: Final = ClusterInfo(node_id=1, is_alone=True)


def is_sound(files: MemoryFiles) -> bool:
    return {each.kind for each in findings_in(files)} <= {FindingKind.NOTE}


def missing(whole: Records, left: Records) -> set[str]:
    assert all(records.items() <= whole[name].items() for name, records in left.items()), "nothing is made up"
    return {f"{name} {offset}" for name in whole for offset in whole[name].keys() - left.get(name, {}).keys()}


def told(files: MemoryFiles, whole: Records) -> set[str]:
    """Returns the records that a repair says are lost."""
    lost = lost_by(plan(files, cluster=ALONE)[0])
    return {
        f"{each.topic_partition} {offset}"
        for each in lost
        for offset in whole[each.topic_partition]
        if each.first_offset <= offset and (each.last_offset is None or offset <= each.last_offset)
    }


@pytest.mark.parametrize(
    ("case", "left"),
    [*((case, stopped) for case in CASES), *((case, crashed) for case in UNCLEAN_CASES)],
    ids=lambda value: value.name.replace(" ", "-") if isinstance(value, Case) else value.__name__,
)
def test_undamaged_records_stay(case: Case, left: Callable[[], MemoryFiles]) -> None:
    whole = records_in(stopped())
    files = left()
    case.damage(files)
    expected = told(files, whole)
    repair(files, cluster=ALONE)
    assert is_sound(files)
    assert missing(whole, records_in(files)) == expected


@pytest.mark.parametrize("cluster", [ALONE, ClusterInfo(node_id=1, others={ORDERS: [2]})], ids=["alone", "replicated"])
def test_a_repair_after_a_power_cut_brings_no_deleted_records_back(cluster: ClusterInfo) -> None:
    files = crashed()
    replace(LOG_STARTS, encode_offsets({ORDERS: 200}))(files)
    repair(files, cluster=cluster)
    assert is_sound(files)
    log = open_directories(files).logs[ORDERS]
    assert (log.log_start_offset, log.log_end_offset) == (200, 200)


def rename(old: str, new: str) -> Callable[[MemoryFiles], object]:
    return lambda files: files.rename(f"{DATA}/{old}", f"{DATA}/{new}")


def copy_segment(name: str, position: int | None = None) -> Callable[[MemoryFiles], object]:
    """Put the batches of SECOND under another name, damaged at a position."""

    def damage(files: MemoryFiles) -> None:
        content = bytearray(files.read_bytes(f"{DATA}/{SECOND}"))
        if position is not None:
            content[position] ^= 1
        files.write_bytes(f"{DATA}/{name}", content, sync=True)

    return damage


def exchange(files: MemoryFiles) -> None:
    second, third = files.read_bytes(f"{DATA}/{SECOND}"), files.read_bytes(f"{DATA}/{THIRD}")
    files.write_bytes(f"{DATA}/{SECOND}", third)
    files.write_bytes(f"{DATA}/{THIRD}", second)


def remove_files(suffix: str, kept: str = "") -> Callable[[MemoryFiles], object]:
    def damage(files: MemoryFiles) -> None:
        for name in files.list_dir(f"{DATA}/orders-0"):
            if name.endswith(suffix) and f"orders-0/{name}" != kept:
                files.remove(f"{DATA}/orders-0/{name}")

    return damage


def cut_to_one_batch(files: MemoryFiles) -> None:
    change(files, FIRST, lambda data: data.__delitem__(slice(batches_of(files, FIRST)[0].size, None)))


def both(*damages: Callable[[MemoryFiles], object]) -> Callable[[MemoryFiles], object]:
    return lambda files: [damage(files) for damage in damages]


FILES: Final = [
    ("segments overlap", copy_segment(f"orders-0/{50:020d}.log"), 0),
    ("a name that is too late", rename(SECOND, f"orders-0/{40:020d}.log"), 0),
    ("a name without zeros", rename(SECOND, "orders-0/31.log"), 0),
    ("names are exchanged", exchange, 0),
    ("an empty segment", replace(SECOND, b""), 28),
    ("an empty first segment", replace(FIRST, b""), 28),
    ("an empty last segment", replace(LAST, b""), 14),
    ("an empty id", replace("orders-0/partition.metadata", b""), 0),
    ("an empty index", replace(beside(SECOND, ".timeindex"), b""), 0),
    ("an index that is too large", extend(beside(SECOND, ".index"), bytes(80)), 0),
    ("a time index that is too large", extend(beside(SECOND, ".timeindex"), bytes(120)), 0),
    ("no snapshots of producers", remove_files(".snapshot"), 0),
    ("a damaged replacement", copy_segment(f"{SECOND}.swap", AT + 70), 0),
    ("a damaged replacement alone", both(copy_segment(f"{SECOND}.swap", AT + 70), remove(SECOND)), 2),
    ("two batches", both(put(SECOND, AT + 70, b"!"), put(SECOND, AT + 159, b"!")), 4),
    ("a segment full of rubbish", replace(LAST, b"rubbish" * 100), 14),
    ("one batch is left", both(remove_files("", FIRST), cut_to_one_batch), 94),
    ("no batches at all", remove_files(".log"), 96),
    ("an empty folder", remove_files(""), 96),
]
"""Damages to the files of a log, and how many records are lost with each."""


@pytest.mark.parametrize(("name", "damage", "lost"), FILES, ids=[name.replace(" ", "-") for name, _, _ in FILES])
def test_files_with_invalid_content(name: str, damage: Callable[[MemoryFiles], object], lost: int) -> None:
    whole = records_in(stopped())
    files = stopped()
    damage(files)
    assert not is_sound(files)
    expected = told(files, whole)
    repair(files, cluster=ALONE)
    assert is_sound(files)
    assert missing(whole, records_in(files)) == expected
    assert len(expected) == lost


@pytest.mark.parametrize(
    ("left", "suffix", "told"),
    [
        (stopped, "", "offsets 0 to 106"),
        (stopped, ".log", "offsets 0 to 106"),
        (crashed, "", "offsets 0 to 61"),
        (crashed, ".log", "offset 0 and later ones, if there were any"),
    ],
)
def test_a_log_without_any_batches_goes_on_where_it_ended(
    left: Callable[[], MemoryFiles], suffix: str, told: str
) -> None:
    files = left()
    known = decode_offsets(files.read_bytes(f"{DATA}/{RECOVERY_POINT_CHECKPOINT}"))[ORDERS]
    remove_files(suffix)(files)
    assert repair(files, cluster=ALONE) == [f"orders-0: {told}"]
    assert is_sound(files)
    assert open_directories(files).logs[ORDERS].log_end_offset >= known > 0, "no offset is given twice"


STRIDE: Final = 11
INTERRUPTED: Final = [
    "a record",
    "an offset is lower",
    "the last batch",
    "a segment's batches",
    "an aborted transaction",
]


@pytest.mark.parametrize("number", range(len(INTERRUPTED)))
def test_a_power_cut_at_any_step_loses_nothing_more(number: int) -> None:
    """Each case takes other steps, so that all kinds of steps have their turn."""
    damaged = stopped()
    next(case for case in CASES if case.name == INTERRUPTED[number]).damage(damaged)
    repaired_files = settled(damaged, 0)
    begun = repaired_files.steps
    repair(repaired_files, cluster=ALONE)
    steps = repaired_files.steps - begun
    expected = records_in(repaired_files)
    assert steps > STRIDE
    for step in range(1 + 2 * number, steps + 1, STRIDE):
        files = settled(damaged, step)
        files.crash_at_step = files.steps + step
        with pytest.raises(SimulatedCrashError):
            repair(files, cluster=ALONE)
        files.power_cut()
        repair(files, name="fsck-2.tar", cluster=ALONE)
        assert is_sound(files), step
        assert records_in(files) == expected, step


@pytest.mark.parametrize("name", ["copy of it.log", "old.snapshot", "0.index", "31.log"])
def test_files_that_apache_kafka_does_not_start_with(name: str) -> None:
    files = stopped()
    whole = records_in(files)
    files.write_bytes(f"{DATA}/orders-0/{name}", files.read_bytes(f"{DATA}/{SECOND}"))
    (note,) = findings_in(files)
    assert note.kind is FindingKind.NOTE and name in note.problem
    repair(files, cluster=ALONE)
    assert findings_in(files) == []
    assert records_in(files) == whole


def test_a_full_disk_leaves_the_existing_data() -> None:
    files = stopped()
    put(SECOND, AT + 70, b"!")(files)
    before = files.read_bytes(f"{DATA}/{SECOND}")
    steps = plan(files, cluster=ALONE)[0].steps
    files.capacity_bytes = files.used_bytes() + 3000
    failed = run_repair(files, steps, {DATA: Archive(files, DATA, "fsck-1.tar")})
    assert failed[0].path == f"{DATA}/orders-0" and "No space left" in failed[0].problem
    assert files.read_bytes(f"{DATA}/{SECOND}") == before
    assert files.exists(f"{DATA}/{CLEAN_SHUTDOWN}")
    assert files.used_bytes() < files.capacity_bytes
    files.capacity_bytes = None
    repair(files, name="fsck-2.tar", cluster=ALONE)
    assert is_sound(files)


def test_an_earlier_copy_of_the_same_name_stays() -> None:
    files = stopped()
    names = [f"{DATA}/fsck-1{more}.tar" for more in ("", "-2", "-3")]
    for _ in names:
        remove(beside(FIRST, ".index"))(files)
        repair(files, cluster=ALONE)
        assert is_sound(files)
    assert all(files.exists(name) for name in names)


def test_the_backup_copy_restores_changed_files(tmp_path: Path) -> None:
    files = stopped()
    put(SECOND, AT + 70, b"!")(files)
    before = {name: files.read_bytes(f"{DATA}/orders-0/{name}") for name in files.list_dir(f"{DATA}/orders-0")}
    repair(files, cluster=ALONE)
    (tmp_path / "kept.tar").write_bytes(files.read_bytes(f"{DATA}/fsck-1.tar"))
    unpack(tmp_path / "kept.tar", tmp_path)
    found = {path.name: path.read_bytes() for path in (tmp_path / "orders-0").iterdir()}
    changed = {name for name, content in before.items() if files.read_bytes(f"{DATA}/orders-0/{name}") != content}
    assert SECOND.partition("/")[2] in changed <= found.keys()
    assert found.items() <= before.items()


def test_records_that_others_have_are_left_to_them() -> None:
    files = stopped()
    put(SECOND, AT + 70, b"!")(files)
    cluster = ClusterInfo(node_id=1, others={ORDERS: [2, 3]})
    left = plan(files, cluster=cluster)[0].left
    assert [each.path for each in left] == [f"{DATA}/orders-0"]
    assert "brokers 2, 3" in left[0].problem and "barnabas cluster scrub" in left[0].remedy
    assert not plan(files, cluster=cluster, is_only_replica=True)[0].left
    (unknown,) = plan(files, cluster=None)[0].left
    assert "it is not known here whether other brokers have replicas" in unknown.problem
    files = stopped()
    remove(beside(SECOND, ".index"))(files)
    assert not plan(files, cluster=cluster)[0].left, "no record is lost"
