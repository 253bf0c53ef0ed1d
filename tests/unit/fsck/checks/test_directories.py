"""Leftovers, folders that are not logs, and findings that involve several directories."""

from __future__ import annotations

import pytest

from fsck.checks.findings import FINDINGS_OF_A_FILE_MAX, Finding, FindingKind, Findings
from protocol.ids import Uuid
from storage import transaction_index
from storage.directory_names import DirectoryKind, marked_name
from tests.support.memory_files import MemoryFiles
from tests.unit.fsck.checks.written import (
    CONFIG,
    DATA,
    PLAIN,
    TOPIC,
    batches_of,
    change,
    findings_in,
    format_directory,
    open_directories,
    segments_of,
    written_cleanly,
)
from tests.unit.storage.logs import NOW, append, append_marker, batch

OTHER = "/other"


def told(files: MemoryFiles, *paths: str) -> list[tuple[FindingKind, str, str]]:
    return [(each.kind, each.path, each.problem) for each in findings_in(files, *paths)]


def copy(files: MemoryFiles, old: str, new: str) -> None:
    files.make_dirs(new)
    for name in files.list_dir(old):
        files.write_bytes(f"{new}/{name}", files.read_bytes(f"{old}/{name}"))


@pytest.mark.parametrize(("kind", "meaning"), [(DirectoryKind.DELETE, "deleted"), (DirectoryKind.STRAY, "kept")])
def test_folders_that_were_set_aside_are_named_and_not_checked(kind: DirectoryKind, meaning: str) -> None:
    files = written_cleanly()
    name = marked_name(PLAIN, kind, Uuid(bytes(16)))
    copy(files, f"{DATA}/plain-0", f"{DATA}/{name}")
    files.write_bytes(f"{DATA}/{name}/00000000000000000000.log", b"rubbish")
    ((found, path, problem),) = told(files)
    assert (found, path) == (FindingKind.NOTE, DATA)
    assert problem.startswith("1 folder of") and meaning in problem and name in problem


def test_a_future_log_is_checked_like_any_log() -> None:
    files = written_cleanly()
    folder = f"{DATA}/{marked_name(PLAIN, DirectoryKind.FUTURE, Uuid(bytes(16)))}"
    copy(files, f"{DATA}/plain-0", folder)
    files.remove_tree(f"{DATA}/plain-0")
    assert [each[0] for each in told(files)] == [FindingKind.NOTE]
    files.write_bytes(f"{folder}/00000000000000000000.log", b"rubbish")
    assert (FindingKind.DAMAGE, f"{folder}/00000000000000000000.log") in {each[:2] for each in told(files)}


def test_a_folder_with_another_name_is_left_alone() -> None:
    files = written_cleanly()
    copy(files, f"{DATA}/plain-0", f"{DATA}/plain-0.before-the-upgrade")
    files.make_dirs(f"{DATA}/some-thing")
    assert told(files) == [
        (
            FindingKind.NOTE,
            f"{DATA}/plain-0.before-the-upgrade",
            "it has segments, but not the name of a partition; it is left alone",
        ),
        (FindingKind.NOTE, DATA, "Apache Kafka does not start with folders that are not partitions: some-thing"),
    ]


def test_leftovers_of_an_interrupted_compaction() -> None:
    """The old segments are judged as long as the new ones are not finished, and the new ones from then on."""
    files = written_cleanly()
    first, second, *_ = segments_of(files)
    merged = files.read_bytes(f"{DATA}/{first}") + files.read_bytes(f"{DATA}/{second}")
    files.write_bytes(f"{DATA}/{first}.cleaned", b"rubbish")
    files.write_bytes(f"{DATA}/{second}.deleted", b"rubbish")
    assert [each.kind for each in findings_in(files)] == [FindingKind.NOTE, FindingKind.NOTE]
    files.remove(f"{DATA}/{first}.cleaned")
    files.write_bytes(f"{DATA}/{first}.swap", merged)
    aborted = files.read_bytes(f"{DATA}/{second}".replace(".log", ".txnindex"))
    files.write_bytes(f"{DATA}/{first}.swap".replace(".log", ".txnindex"), aborted)
    for segment in (first, second):
        files.write_bytes(f"{DATA}/{segment}", b"rubbish")
    kinds = [each.kind for each in findings_in(files)]
    assert FindingKind.DAMAGE not in kinds and kinds.count(FindingKind.NOTE) == 2
    files.write_bytes(f"{DATA}/{first}.swap", merged[:-1])
    assert FindingKind.DAMAGE in [each.kind for each in findings_in(files)]


def test_a_compacted_log_is_healthy() -> None:
    """Records and whole batches are missing, in the middle of segments and between them."""
    files = written_cleanly()
    first, second, *_ = segments_of(files)
    gone = batches_of(files, second)[3:5]
    change(files, second, lambda data: data.__delitem__(slice(gone[0].position, gone[1].position + gone[1].size)))
    for suffix in (".index", ".timeindex"):
        files.remove(f"{DATA}/{second}".replace(".log", suffix))
    assert {each.kind for each in findings_in(files)} == {FindingKind.REPAIR}
    for suffix in (".log", ".index", ".timeindex"):
        files.remove(f"{DATA}/{first}".replace(".log", suffix))
    assert {each.kind for each in findings_in(files)} == {FindingKind.REPAIR}


@pytest.mark.parametrize(("suffix", "entry_bytes"), [(".index", 8), (".timeindex", 12)])
def test_zeros_of_a_power_cut_in_an_index_are_no_damage(suffix: str, entry_bytes: int) -> None:
    files = written_cleanly()
    files.remove(f"{DATA}/.kafka_cleanshutdown")
    sealed_last = segments_of(files, "orders-0")[-2]
    files.write_bytes(f"{DATA}/{sealed_last}".replace(".log", suffix), bytes(entry_bytes))
    assert {each.kind for each in findings_in(files)} == {FindingKind.REPAIR}


def test_an_aborted_transaction_whose_records_are_gone_may_be_in_the_index_or_not() -> None:
    files = MemoryFiles()
    format_directory(files)
    made = open_directories(files)
    log = made.create(PLAIN, TOPIC, CONFIG, NOW)
    append(log, batch(1))
    append(log, batch(1, producer_id=9, is_transactional=True, timestamp=NOW - 1))
    log.roll(NOW)
    append_marker(log, 9, commit=False)
    made.close(NOW)
    first, second = segments_of(files, "plain-0")
    gone = batches_of(files, first)[1]
    change(files, first, lambda data: data.__delitem__(slice(gone.position, None)))
    assert findings_in(files) == []
    files.remove(f"{DATA}/{second}".replace(".log", ".txnindex"))
    assert findings_in(files) == []


def test_transactions_as_followers_of_apache_kafka_index_them() -> None:
    files = written_cleanly()
    path = f"{DATA}/{segments_of(files)[1]}".replace(".log", ".txnindex")
    (entry,) = transaction_index.decode(31, files.read_bytes(path))
    assert entry.last_stable_offset == entry.last_offset + 1
    files.write_bytes(path, entry._replace(last_stable_offset=entry.last_offset + 9).encode())
    assert findings_in(files) == []


def test_a_partition_in_two_directories() -> None:
    files = written_cleanly()
    format_directory(files, OTHER)
    made = open_directories(files, OTHER)
    append(made.create(PLAIN, TOPIC, CONFIG, NOW))
    made.close(NOW)
    assert told(files, DATA) == told(files, OTHER) == []
    ((kind, path, problem),) = told(files, DATA, OTHER)
    assert (kind, path) == (FindingKind.DAMAGE, f"{OTHER}/plain-0")
    assert f"{DATA}/plain-0 is the same partition" in problem


def test_two_topics_of_one_name_in_two_directories() -> None:
    """A node starts with both, and keeps the one that the metadata knows."""
    files = written_cleanly()
    format_directory(files, OTHER)
    made = open_directories(files, OTHER)
    append(made.create(PLAIN, Uuid(bytes(range(1, 17))), CONFIG, NOW))
    made.close(NOW)
    assert told(files, DATA, OTHER) == []


def test_a_move_in_progress_between_two_directories() -> None:
    files = written_cleanly()
    format_directory(files, OTHER)
    folder = marked_name(PLAIN, DirectoryKind.FUTURE, Uuid(bytes(16)))
    copy(files, f"{DATA}/plain-0", f"{OTHER}/{folder}")
    ((kind, path, problem),) = told(files, DATA, OTHER)
    assert (kind, path) == (FindingKind.NOTE, OTHER) and folder in problem


def test_directories_of_two_nodes() -> None:
    files = written_cleanly()
    format_directory(files, OTHER, node_id=2)
    ((kind, path, problem),) = told(files, DATA, OTHER)
    assert (kind, path) == (FindingKind.DAMAGE, f"{OTHER}/meta.properties")
    assert "belongs to node 2, but this is node 1" in problem


def test_a_file_full_of_rubbish_does_not_fill_the_screen() -> None:
    found: list[Finding] = []
    findings = Findings(found.append)
    for number in range(FINDINGS_OF_A_FILE_MAX + 7):
        findings.add(FindingKind.DAMAGE, "a", "rubbish", position=number)
    findings.add(FindingKind.DAMAGE, "b", "rubbish")
    findings.end_of("a")
    findings.end_of("b")
    assert len(found) == FINDINGS_OF_A_FILE_MAX + 2
    assert found[-1].problem == "7 more places like these"
    assert findings.counts[FindingKind.DAMAGE] == FINDINGS_OF_A_FILE_MAX + 8
