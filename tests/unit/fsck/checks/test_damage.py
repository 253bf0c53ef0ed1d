"""One kind of damage at a time: it is reported at the right place, and nothing else is reported."""

from __future__ import annotations

from collections.abc import Callable
from typing import NamedTuple

import pytest
from crc32c import crc32c

from fsck.checks.findings import FindingKind
from fsck.checks.remedies import REBUILD_INDEX, REMOVE
from protocol.records.batch import ATTRIBUTES_POSITION, CRC_POSITION, HEADER_BYTES
from storage.checkpoints import CLEAN_SHUTDOWN, encode_leader_epochs, encode_offsets
from storage.checkpoints import EpochEntry as Epoch
from storage.producer_snapshot import decode_snapshot, encode_snapshot
from tests.support.memory_files import MemoryFiles
from tests.unit.fsck.checks.written import (
    DATA,
    ORDERS,
    PLAIN,
    ExpectedFinding,
    batches_of,
    change,
    findings_in,
    found_in,
    killed,
    open_directories,
    segments_of,
    written_cleanly,
)
from tests.unit.storage.logs import NOW, offsets

pytestmark = pytest.mark.extended

DAMAGE, REPAIR, NOTE = FindingKind
FIRST, SECOND, THIRD, LAST = (f"orders-0/{offset:020d}.log" for offset in (0, 31, 62, 92))
END = 107
PLAIN_LOG = "plain-0/00000000000000000000.log"


def test_a_healthy_directory_has_no_findings() -> None:
    for files in (written_cleanly(), killed(), killed(recovery_segment=2)):
        assert segments_of(files) == [FIRST, SECOND, THIRD, LAST], "the cases below name them"
        assert findings_in(files) == []


def beside(segment: str, suffix: str) -> str:
    return segment.replace(".log", suffix)


class Case(NamedTuple):
    """Damage to the directory of a cleanly stopped node, and where the check must find it."""

    name: str
    damage: Callable[[MemoryFiles], object]
    found: ExpectedFinding


def put(path: str, position: int, data: bytes) -> Callable[[MemoryFiles], object]:
    def how(content: bytearray) -> None:
        assert content[position : position + len(data)] != data
        content[position : position + len(data)] = data

    return lambda files: change(files, path, how)


def cut(path: str, size: int) -> Callable[[MemoryFiles], object]:
    return lambda files: change(files, path, lambda content: content.__delitem__(slice(size, None)))


def extend(path: str, data: bytes) -> Callable[[MemoryFiles], object]:
    return lambda files: change(files, path, lambda content: content.extend(data))


def replace(path: str, data: bytes) -> Callable[[MemoryFiles], object]:
    return lambda files: files.write_bytes(f"{DATA}/{path}", data)


def remove(path: str) -> Callable[[MemoryFiles], object]:
    return lambda files: files.remove(f"{DATA}/{path}")


def signed(segment: str, number: int, position: int, data: bytes) -> Callable[[MemoryFiles], object]:
    """Change a batch, and its checksum with it."""

    def damage(files: MemoryFiles) -> None:
        batch = batches_of(files, segment)[number]
        put(segment, batch.position + position, data)(files)
        content = files.read_bytes(f"{DATA}/{segment}")[batch.position : batch.position + batch.size]
        put(segment, batch.position + CRC_POSITION, crc32c(content[ATTRIBUTES_POSITION:]).to_bytes(4, "big"))(files)

    return damage


def swap_snapshots(files: MemoryFiles) -> None:
    """Both are valid, but for another offset."""
    first, second = (f"{DATA}/{beside(segment, '.snapshot')}" for segment in (SECOND, THIRD))
    files.write_bytes(second, files.read_bytes(first))


def forget_open_transaction(files: MemoryFiles) -> None:
    path = f"{DATA}/orders-0/{END:020d}.snapshot"
    entries = decode_snapshot(files.read_bytes(path))
    assert any(entry.current_txn_first_offset is not None for entry in entries)
    files.write_bytes(path, encode_snapshot(entry for entry in entries if entry.current_txn_first_offset is None))


# In SECOND, batch 3 is that of producer 0 at offset 36; it begins at 256, and the next one at 345.
AT, OFFSET = 256, 36
BASE_OFFSET_BYTES, LENGTH_POSITION, EPOCH_POSITION, LAST_DELTA_POSITION, COUNT_POSITION = 8, 8, 12, 23, 57
RECORDS_POSITION = HEADER_BYTES
IN_SECOND = ExpectedFinding(DAMAGE, SECOND, AT, OFFSET)
RECOVERY_POINTS, LOG_STARTS = "recovery-point-offset-checkpoint", "log-start-offset-checkpoint"
HIGH_WATERMARKS, CLEANER_OFFSETS = "replication-offset-checkpoint", "cleaner-offset-checkpoint"
EPOCHS = "orders-0/leader-epoch-checkpoint"

CASES = [
    # batches
    Case("a record", put(SECOND, AT + 70, b"!"), IN_SECOND),
    Case("an offset is lower", put(SECOND, AT, bytes(8)), IN_SECOND),
    Case("an offset is higher", put(SECOND, AT + 6, b"\1"), IN_SECOND),
    Case("the last offset is higher", put(LAST, 612 + 6, b"\1"), ExpectedFinding(DAMAGE, LAST, 612, 105)),
    Case("a length", put(SECOND, AT + LENGTH_POSITION, b"\1"), IN_SECOND),
    Case("a magic", put(SECOND, AT + 16, b"\7"), IN_SECOND),
    Case("zeros", put(SECOND, AT, bytes(89)), IN_SECOND),
    Case("a count of records", signed(SECOND, 3, COUNT_POSITION, b"\0\0\0\3"), IN_SECOND),
    Case("too few records", signed(SECOND, 3, COUNT_POSITION, b"\0\0\0\1"), IN_SECOND),
    Case("a record's offset", signed(SECOND, 3, RECORDS_POSITION + 3, b"\x04"), IN_SECOND),
    Case(
        "compressed rubbish",
        signed(PLAIN_LOG, 0, 80, b"!!!"),
        ExpectedFinding(DAMAGE, PLAIN_LOG, 0, 0),
    ),
    Case("the end of a segment", cut(SECOND, 1400), ExpectedFinding(DAMAGE, SECOND, 1391, 60)),
    Case("the end of the log", cut(LAST, 620), ExpectedFinding(DAMAGE, LAST, 612, 105)),
    Case("the last batch", cut(LAST, 612), ExpectedFinding(DAMAGE, "orders-0", None, 105)),
    Case("rubbish behind the end", extend(LAST, b"rubbish"), ExpectedFinding(DAMAGE, LAST, 701, END)),
    Case(
        "a batch stands twice",
        lambda files: extend(LAST, bytes(batches_of(files, LAST)[-1].buffer))(files),
        ExpectedFinding(DAMAGE, LAST, 701, END),
    ),
    Case("a segment's batches", remove(SECOND), ExpectedFinding(DAMAGE, SECOND, None, 31)),
    # indexes
    Case(
        "a position in an index",
        put(beside(SECOND, ".index"), 15, b"\x5a"),
        ExpectedFinding(DAMAGE, beside(SECOND, ".index"), 8, 39),
    ),
    Case(
        "an offset in an index",
        put(beside(SECOND, ".index"), 11, b"\x07"),
        ExpectedFinding(DAMAGE, beside(SECOND, ".index"), 8, 38),
    ),
    Case("an index that is torn", cut(beside(SECOND, ".index"), 13), ExpectedFinding(REPAIR, beside(SECOND, ".index"))),
    Case(
        "an index of zeros",
        put(beside(SECOND, ".index"), 0, bytes(64)),
        ExpectedFinding(REPAIR, beside(SECOND, ".index")),
    ),
    Case("no index", remove(beside(SECOND, ".index")), ExpectedFinding(REPAIR, beside(SECOND, ".index"))),
    Case(
        "a time",
        put(beside(SECOND, ".timeindex"), 12 + 7, b"\x2a"),
        ExpectedFinding(DAMAGE, beside(SECOND, ".timeindex"), 12, 37),
    ),
    Case(
        "the offset of a time",
        put(beside(SECOND, ".timeindex"), 12 + 11, b"\3"),
        ExpectedFinding(DAMAGE, beside(SECOND, ".timeindex"), 12, 34),
    ),
    Case(
        "the last time",
        cut(beside(SECOND, ".timeindex"), 36),
        ExpectedFinding(DAMAGE, beside(SECOND, ".timeindex"), 36, 46),
    ),
    Case("no times", remove(beside(SECOND, ".timeindex")), ExpectedFinding(REPAIR, beside(SECOND, ".timeindex"))),
    Case(
        "an aborted transaction",
        put(beside(SECOND, ".txnindex"), 17, b"\x1f"),
        ExpectedFinding(DAMAGE, beside(SECOND, ".txnindex"), None, 35),
    ),
    Case(
        "an aborted transaction too many",
        put(beside(SECOND, ".txnindex"), 25, b"\x2c"),
        ExpectedFinding(DAMAGE, beside(SECOND, ".txnindex"), None, 35),
    ),
    Case(
        "no aborted transactions",
        remove(beside(SECOND, ".txnindex")),
        ExpectedFinding(DAMAGE, beside(SECOND, ".txnindex"), None, 35),
    ),
    Case(
        "torn transactions", cut(beside(SECOND, ".txnindex"), 20), ExpectedFinding(REPAIR, beside(SECOND, ".txnindex"))
    ),
    # producers
    Case("a snapshot", put(beside(THIRD, ".snapshot"), 30, b"!"), ExpectedFinding(REPAIR, beside(THIRD, ".snapshot"))),
    Case("a snapshot of another offset", swap_snapshots, ExpectedFinding(DAMAGE, beside(THIRD, ".snapshot"), None, 62)),
    Case(
        "an open transaction",
        forget_open_transaction,
        ExpectedFinding(DAMAGE, f"orders-0/{END:020d}.snapshot", None, END),
    ),
    # epochs and ids
    Case(
        "an epoch",
        replace(EPOCHS, encode_leader_epochs([Epoch(0, 0), Epoch(1, 54), Epoch(2, 90)])),
        ExpectedFinding(DAMAGE, EPOCHS, None, 45),
    ),
    Case(
        "epochs fall",
        replace(EPOCHS, encode_leader_epochs([Epoch(2, 0), Epoch(1, 45)])),
        ExpectedFinding(DAMAGE, EPOCHS, None, 45),
    ),
    Case(
        "epochs begin late",
        replace(EPOCHS, encode_leader_epochs([Epoch(0, 2), Epoch(1, 45), Epoch(2, 90)])),
        ExpectedFinding(NOTE, EPOCHS, None, 0),
    ),
    Case("epochs are empty", replace(EPOCHS, b""), ExpectedFinding(DAMAGE, EPOCHS, None, 0)),
    Case("no epochs", remove(EPOCHS), ExpectedFinding(REPAIR, EPOCHS)),
    Case("epochs are rubbish", replace(EPOCHS, b"0\nrubbish"), ExpectedFinding(REPAIR, EPOCHS)),
    Case(
        "a topic's id",
        replace("orders-0/partition.metadata", b"rubbish" * 10),
        ExpectedFinding(DAMAGE, "orders-0/partition.metadata"),
    ),
    Case("a torn id", cut("orders-0/partition.metadata", 20), ExpectedFinding(REPAIR, "orders-0/partition.metadata")),
    Case("no meta.properties", remove("meta.properties"), ExpectedFinding(DAMAGE, "meta.properties")),
    Case("bad meta.properties", replace("meta.properties", b"version=1\n"), ExpectedFinding(DAMAGE, "meta.properties")),
    # checkpoints
    Case(
        "a recovery point",
        replace(RECOVERY_POINTS, encode_offsets({ORDERS: END + 1, PLAIN: 12})),
        ExpectedFinding(DAMAGE, "orders-0", None, END),
    ),
    Case("a log start", replace(LOG_STARTS, encode_offsets({PLAIN: 13})), ExpectedFinding(DAMAGE, "plain-0", None, 12)),
    Case(
        "a high watermark",
        replace(HIGH_WATERMARKS, encode_offsets({PLAIN: 13})),
        ExpectedFinding(DAMAGE, "plain-0", None, 12),
    ),
    Case(
        "a cleaner's offset",
        replace(CLEANER_OFFSETS, encode_offsets({PLAIN: 13})),
        ExpectedFinding(REPAIR, "plain-0", None, 12),
    ),
    Case("recovery points are rubbish", replace(RECOVERY_POINTS, b"rubbish"), ExpectedFinding(REPAIR, RECOVERY_POINTS)),
    Case("log starts are rubbish", replace(LOG_STARTS, b"\xff\xfe"), ExpectedFinding(DAMAGE, LOG_STARTS)),
    Case("high watermarks are rubbish", replace(HIGH_WATERMARKS, b"0\n7\n"), ExpectedFinding(REPAIR, HIGH_WATERMARKS)),
    Case("the epoch of a batch", put(SECOND, AT + EPOCH_POSITION, b"\1"), IN_SECOND),
    Case("the epoch of the first batch", put(FIRST, EPOCH_POSITION, b"\1"), ExpectedFinding(DAMAGE, FIRST, 0, 0)),
    Case(
        "the epoch of the last batch", put(LAST, 612 + EPOCH_POSITION, b"\1"), ExpectedFinding(DAMAGE, LAST, 612, 105)
    ),
    Case("lines of a checkpoint", replace(EPOCHS, b"0\x0b3\n0 0\n1 45\n2 90\n"), ExpectedFinding(REPAIR, EPOCHS)),
    Case(
        "a folder",
        lambda files: files.remove_tree(f"{DATA}/plain-0"),
        ExpectedFinding(DAMAGE, RECOVERY_POINTS, None, 12),
    ),
]


@pytest.mark.parametrize("case", CASES, ids=lambda case: case.name.replace(" ", "-"))
def test_damage_is_found_at_its_location_and_nowhere_else(case: Case) -> None:
    files = written_cleanly()
    case.damage(files)
    assert found_in(files) == [case.found]


def test_no_byte_of_a_segment_changes_unnoticed() -> None:
    files = written_cleanly()
    batches = batches_of(files, SECOND)
    content = files.read_bytes(f"{DATA}/{SECOND}")
    for position in range(0, len(content), 17):
        damaged = bytearray(content)
        damaged[position] ^= 0x21
        files.write_bytes(f"{DATA}/{SECOND}", damaged)
        batch = next(each for each in reversed(batches) if each.position <= position)
        assert found_in(files) == [ExpectedFinding(DAMAGE, SECOND, batch.position, batch.base_offset)], position


# after a crash

UNCLEAN_CASES = [
    Case("a torn end", cut(LAST, 620), ExpectedFinding(REPAIR, LAST, 612, 105)),
    Case("rubbish behind the end", extend(LAST, b"rubbish"), ExpectedFinding(REPAIR, LAST, 701, END)),
    Case("zeros at the end", put(LAST, 612, bytes(89)), ExpectedFinding(REPAIR, LAST, 612, 105)),
    Case("a torn end with segments behind it", cut(THIRD, 100), ExpectedFinding(REPAIR, THIRD, 78, 63)),
    Case("a record that was not synced, among others", put(LAST, 160, b"!"), ExpectedFinding(DAMAGE, LAST, 89, 94)),
    Case("the epoch of a batch that was not synced", put(LAST, 89 + 15, b"\0"), ExpectedFinding(DAMAGE, LAST, 89, 94)),
    Case("a record that was synced", put(SECOND, AT + 70, b"!"), IN_SECOND),
    Case("the end of a segment that was synced", cut(SECOND, 1400), ExpectedFinding(DAMAGE, SECOND, 1391, 60)),
    Case(
        "an index that is needed",
        put(beside(SECOND, ".index"), 15, b"\x5a"),
        ExpectedFinding(DAMAGE, beside(SECOND, ".index"), 8, 39),
    ),
    Case(
        "a recovery point",
        replace(RECOVERY_POINTS, encode_offsets({ORDERS: 200})),
        ExpectedFinding(DAMAGE, "orders-0", None, END),
    ),
    Case(
        "a high watermark",
        replace(HIGH_WATERMARKS, encode_offsets({PLAIN: 13})),
        ExpectedFinding(REPAIR, "plain-0", None, 12),
    ),
    Case(
        "indexes without batches",
        replace("orders-0/00000000000000000200.index", b""),
        ExpectedFinding(REPAIR, "orders-0/00000000000000000200.log", None, 200),
    ),
]


@pytest.mark.parametrize("case", UNCLEAN_CASES, ids=lambda case: case.name.replace(" ", "-"))
def test_a_crash_is_distinguished_from_damage(case: Case) -> None:
    files = killed(recovery_segment=2)
    case.damage(files)
    assert found_in(files) == [case.found]


@pytest.mark.parametrize("suffix", [".index", ".timeindex", ".txnindex", ".snapshot"])
def test_files_that_the_next_start_rebuilds_need_not_be_correct(suffix: str) -> None:
    files = killed(recovery_segment=2)
    for segment in (THIRD, LAST):
        if (segment, suffix) != (THIRD, ".snapshot"):  # Recovery begins with it.
            files.write_bytes(f"{DATA}/{beside(segment, suffix)}", b"rubbish")
    assert findings_in(files) == []


def test_a_crash_may_leave_epochs_that_begin_behind_the_stored_start_of_the_log() -> None:
    files = killed(recovery_segment=2)
    before = findings_in(files)
    replace(EPOCHS, encode_leader_epochs([Epoch(0, 2), Epoch(1, 45), Epoch(2, 90)]))(files)
    assert findings_in(files) == before
    start_and_stop(files)
    assert {each.kind for each in findings_in(files)} <= {NOTE}


def test_a_power_cut_may_take_records_that_were_deleted_before_they_were_synced() -> None:
    files = killed(recovery_segment=2)
    replace(LOG_STARTS, encode_offsets({ORDERS: END + 3}))(files)
    assert found_in(files) == [ExpectedFinding(REPAIR, "orders-0", None, END)]
    assert start_and_stop(files) == []
    assert {each.kind for each in findings_in(files)} <= {NOTE}


def test_a_log_start_behind_the_end_does_not_hide_that_synced_records_are_gone() -> None:
    files = killed(recovery_segment=2)
    for name in (RECOVERY_POINTS, LOG_STARTS):
        replace(name, encode_offsets({ORDERS: 200}))(files)
    assert found_in(files) == [ExpectedFinding(DAMAGE, "orders-0", None, END)]


# the claims that findings make


def start_and_stop(files: MemoryFiles) -> list[tuple[int, int]]:
    """Returns the offsets that the larger log has then."""
    made = open_directories(files)
    found = offsets(made.logs[ORDERS])
    made.close(NOW)
    return found


@pytest.mark.parametrize("case", CASES, ids=lambda case: case.name.replace(" ", "-"))
def test_a_repair_or_a_remedy_helps(case: Case) -> None:
    files = written_cleanly()
    whole = start_and_stop(files)
    case.damage(files)
    (finding,) = findings_in(files)
    if finding.remedy == REMOVE:
        files.remove(finding.path)
    elif finding.remedy == REBUILD_INDEX:
        files.remove(f"{DATA}/{CLEAN_SHUTDOWN}")
        files.remove(f"{DATA}/{RECOVERY_POINTS}")
    elif finding.kind is not REPAIR:
        return
    assert start_and_stop(files) == whole
    assert case.found.kind is REPAIR or findings_in(files) == []
    assert DAMAGE not in {each.kind for each in findings_in(files)}


@pytest.mark.parametrize("case", UNCLEAN_CASES, ids=lambda case: case.name.replace(" ", "-"))
def test_the_next_start_repairs_the_leftovers_of_a_crash(case: Case) -> None:
    files = killed(recovery_segment=2)
    case.damage(files)
    if case.found.kind is REPAIR:
        start_and_stop(files)
        files.write_bytes(f"{DATA}/{HIGH_WATERMARKS}", b"")  # The node writes it, and not its logs.
        assert {each.kind for each in findings_in(files)} <= {NOTE}
