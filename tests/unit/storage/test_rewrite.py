"""Recovery writes the unsynced end again and reads it back, so that a failed sync loses nothing."""

import errno
import itertools
from contextlib import suppress

import pytest

from protocol.errors import StorageError
from protocol.extensions.files import RUN_STATE
from protocol.ids import Uuid
from storage import leftovers, recovery, rewrite
from storage.checkpoints import CLEAN_SHUTDOWN
from storage.directory import LogDirectories
from storage.failures import DiskFullError
from storage.files import DiskFiles
from storage.log_config import LogConfig
from storage.range_checksums import checksum_range, is_on_disk
from storage.rewrite import CheckBudget
from tests.support.memory_files import MemoryFiles, SimulatedCrashError
from tests.unit.storage.logs import DIRECTORY, NOW, TP, append, append_transactions, batch, log_bytes, open_log

CONFIG = LogConfig(segment_bytes=3 * recovery.CHUNK_BYTES)
LARGE = batch(value=b"x" * 400_000)
SMALL = batch(value=b"x" * 3000)
SEGMENT = f"{DIRECTORY}/{0:020d}.log"
TOPIC_ID = Uuid(bytes(range(16)))


def fail_flush(files, log, path):
    """Returns the files that have to survive. The process is dead afterwards."""
    files.fail("sync", path=path)
    with pytest.raises(StorageError):
        log.flush(NOW)
    files.kill()
    files.sync_dir("/")
    return {each: files.read_bytes(each) for each in (SEGMENT, path)}


def after_failed_sync(path=SEGMENT, *, synced=2):
    files = MemoryFiles()
    log = open_log(files, topic_id=TOPIC_ID)
    for number in range(5):
        if number == synced:
            log.flush(NOW)
        append(log, SMALL)
    return files, fail_flush(files, log, path)


def assert_survives_reboot(files, expected):
    files.sync_dir("/")
    files.power_cut()
    assert {path: files.read_bytes(path) for path in expected} == expected


def record_steps(files):
    steps = []
    files.on_step = lambda operation, path: steps.append((operation, path))
    return steps


def test_the_simulated_disk_loses_a_write_in_place_as_ext4_does():
    files, expected = after_failed_sync()
    files.open(SEGMENT).pwritev([expected[SEGMENT]], 0)
    files.sync_file(SEGMENT)
    assert files.read_bytes(SEGMENT) == expected[SEGMENT]
    assert files.durable_bytes(SEGMENT) == expected[SEGMENT][: 2 * len(SMALL)] + bytes(3 * len(SMALL))


@pytest.mark.parametrize("is_ext4", [False, True])
@pytest.mark.parametrize("synced", [0, 1, 4, 7])
def test_exactly_the_unsynced_batches_are_written_again(synced, is_ext4):
    files = MemoryFiles()
    files.keeps_blocks_unwritten = is_ext4
    log = open_log(files, CONFIG)
    for number in range(10):
        if number == synced:
            log.flush(NOW)
        append(log, LARGE)
    fail_flush(files, log, log.segments[synced // 7].path())
    expected = log_bytes(files, log)
    written = []
    write = files.write

    def count(inode, path, offset, data):
        written.append((path.rpartition(".")[2], len(data)))
        write(inode, path, offset, data)

    files.write = count
    open_log(files, CONFIG, recovery_point=synced).flush(NOW)
    files.sync_dir("/")
    files.power_cut()
    assert log_bytes(files, log) == expected
    assert sum(size for suffix, size in written if suffix == "log") == (10 - synced) * len(LARGE)
    assert any(suffix == "cleaned" for suffix, _ in written) == is_ext4


@pytest.mark.parametrize(("path", "synced"), [(SEGMENT, 2), (f"{DIRECTORY}/partition.metadata", 0)])
def test_a_kill_at_any_step_of_the_recovery_keeps_the_only_copy(path, synced):
    for step in itertools.count(1):
        files, expected = after_failed_sync(path, synced=synced)
        files.crash_at_step = files.steps + step
        with suppress(SimulatedCrashError):
            open_log(files, recovery_point=synced)
        has_finished = files.steps < files.crash_at_step
        files.kill()
        open_log(files, recovery_point=synced).flush(NOW)
        assert_survives_reboot(files, expected)
        assert not [name for name in files.list_dir(DIRECTORY) if name.endswith((".cleaned", ".tmp"))]
        if has_finished:
            break
    assert step > 5


@pytest.mark.parametrize("suffix", [".timeindex", ".snapshot"])
def test_the_small_files_of_a_segment_that_was_synced_before_its_roll_survive(suffix):
    files = MemoryFiles()
    log = open_log(files)
    append(log, batch(producer_id=7))
    log.flush(NOW)
    log.roll(NOW)
    append(log, SMALL)
    expected = fail_flush(files, log, f"{DIRECTORY}/{int(suffix == '.snapshot'):020d}{suffix}")
    open_log(files, recovery_point=1).flush(NOW)
    assert_survives_reboot(files, expected)


def test_appends_go_to_the_copy_which_keeps_the_modification_time():
    files, _ = after_failed_sync()
    files.now_ms = 5000
    log = open_log(files, recovery_point=2)
    assert files.modified_ms(SEGMENT) == NOW
    append(log, SMALL)
    log.flush(NOW)
    assert files.durable_bytes(SEGMENT) == files.read_bytes(SEGMENT)
    assert files.file_size(SEGMENT) == 6 * len(SMALL)


def test_without_uncached_reads_the_write_in_place_has_to_suffice():
    files = MemoryFiles()
    files.has_uncached_reads = files.keeps_blocks_unwritten = False
    append(log := open_log(files), SMALL)
    expected = fail_flush(files, log, SEGMENT)
    open_log(files).flush(NOW)
    assert_survives_reboot(files, expected)


@pytest.mark.parametrize("refusing", ["fcntl.fcntl", "os.preadv"])
def test_a_file_system_without_o_direct_is_read_through_the_cache(refusing, tmp_path, monkeypatch):
    module, name = refusing.split(".")
    right, calls = getattr(__import__(module), name), itertools.count()

    def refuse_once(*arguments):
        if next(calls) == 0:
            raise OSError(errno.EINVAL, "Invalid argument")
        return right(*arguments)

    (tmp_path / "file").write_bytes(SMALL)
    monkeypatch.setattr(refusing, refuse_once)
    assert is_on_disk(DiskFiles().open(str(tmp_path / "file")), [checksum_range(7, SMALL[7:])])


def test_a_copy_that_does_not_read_back_is_an_error_and_replaces_nothing(monkeypatch):
    files, expected = after_failed_sync()
    monkeypatch.setattr(rewrite, "copy_range", lambda _, __, path, **___: files.write_bytes(path, b"other"))
    with pytest.raises(OSError, match="differs from the data written"):
        open_log(files, recovery_point=2)
    assert files.read_bytes(SEGMENT) == expected[SEGMENT] and not files.exists(f"{SEGMENT}.cleaned")


@pytest.mark.parametrize("operation", ["write", "sync"])
def test_a_full_copy_on_write_disk_that_has_the_data_needs_no_space(operation):
    files = MemoryFiles()
    append(log := open_log(files), SMALL)
    log.flush(NOW)
    files.kill()
    files.fail(operation, errno.ENOSPC, times=None, path=".log")
    assert open_log(files).log_end_offset == 1


@pytest.mark.parametrize("path", [SEGMENT, f"{SEGMENT}.cleaned"])
@pytest.mark.parametrize("operation", ["write", "sync"])
def test_a_disk_that_fails_again_ends_the_recovery_and_the_next_one_succeeds(operation, path):
    files, expected = after_failed_sync()
    files.fail(operation, path=path, times=None)
    with pytest.raises(OSError, match="Input/output"):
        open_log(files, recovery_point=2)
    files.kill()
    open_log(files, recovery_point=2).flush(NOW)
    assert_survives_reboot(files, expected)


@pytest.mark.parametrize("is_ext4", [False, True])
@pytest.mark.parametrize("is_torn", [False, True])
@pytest.mark.parametrize("flushed_after", range(6))
def test_one_recovery_gets_past_the_old_errors_of_all_files(flushed_after, is_torn, is_ext4):
    files = MemoryFiles()
    files.keeps_blocks_unwritten = is_ext4
    log = open_log(files, LogConfig(index_interval_bytes=1), topic_id=TOPIC_ID)
    steps = [append_transactions, *[lambda log: log.roll(NOW), lambda log: append(log, SMALL)] * 2]
    for number, step in enumerate(steps, 1):
        step(log)
        if number == flushed_after:
            log.flush(NOW)
    expected = {each: files.read_bytes(each) for each in files.file_paths(DIRECTORY) if each.endswith(("log", "data"))}
    if is_torn:
        log.active.file().pwritev([SMALL[:100]], log.active.size)
    files.fail_write_back()
    files.kill()
    open_log(files, log.config, recovery_point=log.recovery_point).close(NOW)
    assert_survives_reboot(files, {each: files.read_bytes(each) for each in files.file_paths(DIRECTORY)} | expected)


def test_outside_recovery_an_old_error_is_a_failed_sync():
    append(log := open_log(MemoryFiles()), SMALL)
    log.files.fail_write_back()
    for _ in range(2):
        with pytest.raises(StorageError, match="Input/output"):
            log.flush(NOW)


@pytest.mark.parametrize("operation", ["write", "sync"])
@pytest.mark.parametrize("path", [SEGMENT, f"{DIRECTORY}/partition.metadata"])
@pytest.mark.parametrize("kept", [1, 2])
def test_data_whose_rewrite_was_refused_stays_unsynced_although_the_check_reads_the_cache(operation, path, kept):
    files = MemoryFiles()
    files.has_uncached_reads = files.keeps_blocks_unwritten = False
    append(log := open_log(files, topic_id=TOPIC_ID), SMALL)
    append(log, SMALL)
    expected = fail_flush(files, log, path)
    files.fail(operation, errno.ENOSPC, times=None, path=path)
    log = open_log(files)
    files.heal()
    files.fail("write", errno.ENOSPC, path=path)
    with pytest.raises(DiskFullError):
        (job := log.flush_begin()).run()
    log.flush_postponed(job)
    assert log.recovery_point == 0
    log.truncate_to(kept, NOW)
    log.flush(NOW)
    assert_survives_reboot(files, expected | {SEGMENT: expected[SEGMENT][: kept * len(SMALL)]})


def test_the_copy_reads_the_unsynced_end_before_the_rest_can_evict_it(monkeypatch):
    files, expected = after_failed_sync()
    read_range = leftovers.read_range

    def evict_at_the_start(file, size, position):
        if position == 0:
            files.tamper(SEGMENT, files.durable_bytes(SEGMENT))
        return read_range(file, size, position)

    monkeypatch.setattr(leftovers, "COPIED_BYTES", 1000)
    monkeypatch.setattr(leftovers, "read_range", evict_at_the_start)
    open_log(files, recovery_point=2)
    assert_survives_reboot(files, expected)


def load_directory(files):
    directories = LogDirectories(files, ["/data"], new_uuid=lambda: TOPIC_ID)
    directories.open()
    directories.load(lambda topic: LogConfig(), NOW)
    return directories


def test_without_space_for_the_copy_only_that_log_stays_closed_until_the_next_start():
    files, expected = after_failed_sync()
    files.capacity_bytes = files.used_bytes() + 2000
    directories = load_directory(files)
    assert directories.online and not directories.logs
    assert f"Free {5 * len(SMALL):,} bytes, and restart" in str(directories.corrupt[TP])
    directories.close(NOW)
    assert not files.exists(f"/data/{CLEAN_SHUTDOWN}")
    files.capacity_bytes = None
    load_directory(files).close(NOW)
    assert_survives_reboot(files, expected)


def test_after_an_ordinary_kill_a_start_waits_for_a_limited_number_of_logs():
    files = MemoryFiles()
    directories = load_directory(files)
    for index in range(40):
        append(directories.create(TP._replace(partition=index), TOPIC_ID, LogConfig(), NOW), SMALL)
    for has_run_state, checked in ((False, 40), (True, 16)):
        files.kill()
        if has_run_state:
            files.write_bytes(f"/data/{RUN_STATE}", b"")
        steps = record_steps(files)
        logs = load_directory(files).logs.values()
        assert len({path for operation, path in steps if operation == "sync" and path.endswith(".log")}) == checked
        assert sum(log.has_unchecked_data for log in logs) == 40 - checked


@pytest.mark.parametrize(("path", "synced"), [(SEGMENT, 2), (f"{DIRECTORY}/partition.metadata", 0)])
def test_a_mismatch_in_the_first_flush_fails_it_and_the_next_start_copies(path, synced, monkeypatch):
    monkeypatch.setattr(rewrite, "START_CHECK_BYTES", 0)
    files, expected = after_failed_sync(path, synced=synced)
    files.write_bytes(f"/data/{RUN_STATE}", b"")
    log = load_directory(files).logs[TP]
    with pytest.raises(StorageError, match=f"{path} is not on disk.*Restart the node"):
        log.flush(NOW)
    assert log.recovery_point == 0
    files.kill()
    load_directory(files).close(NOW)
    assert_survives_reboot(files, expected)


def test_the_first_flush_notices_pages_that_were_evicted_since_the_start():
    files, _ = after_failed_sync()
    log = open_log(files, recovery_point=2, check_budget=CheckBudget(0))
    files.tamper(SEGMENT, files.durable_bytes(SEGMENT).ljust(5 * len(SMALL), b"\0"))
    with pytest.raises(StorageError, match="is not on disk"):
        log.flush(NOW)


def test_a_clean_stop_without_new_batches_checks_the_small_files():
    files = MemoryFiles()
    append(log := open_log(files), batch(producer_id=7))
    log.flush(NOW)
    log.roll(NOW)
    files.fail("sync", path=".snapshot")
    with pytest.raises(StorageError):
        log.close(NOW)
    files.kill()
    with pytest.raises(StorageError, match=r"snapshot is not on disk"):
        open_log(files, recovery_point=1, check_budget=CheckBudget(0)).close(NOW)


def unchecked_log():
    files = MemoryFiles()
    log = open_log(files, topic_id=TOPIC_ID)
    for _ in range(5):
        append(log, SMALL)
    files.kill()
    return files, open_log(files, check_budget=CheckBudget(0))


def test_only_the_first_flush_reads():
    files, log = unchecked_log()
    for is_first in (True, False):
        append(log, SMALL)
        steps = record_steps(files)
        log.flush(NOW)
        assert (("read", SEGMENT) in steps) == is_first


@pytest.mark.parametrize("offset", [0, 3])
@pytest.mark.parametrize("is_meanwhile", [False, True])
def test_a_truncation_is_no_mismatch(offset, is_meanwhile):
    files, log = unchecked_log()

    def truncate(operation="read", path=SEGMENT):
        if (operation, path) == ("read", SEGMENT):
            files.on_step = None
            log.truncate_to(offset, NOW)
            append(log, batch(value=b"y" * 9000))

    if is_meanwhile:
        files.on_step = truncate
        log.flush(NOW)
    else:
        truncate()
    log.flush(NOW)
    assert log.recovery_point == log.log_end_offset == offset + 1 and not log.has_unchecked_data


def test_a_truncation_does_not_hide_a_mismatch_before_it():
    files, _ = after_failed_sync()
    log = open_log(files, recovery_point=2, check_budget=CheckBudget(0))
    log.truncate_to(3, NOW)
    with pytest.raises(StorageError, match="is not on disk"):
        log.flush(NOW)


def test_a_small_file_that_is_replaced_meanwhile_is_no_mismatch():
    files, log = unchecked_log()
    path = f"{DIRECTORY}/partition.metadata"

    def replace(operation, other):
        if (operation, other) == ("open", path):
            files.on_step = None
            files.write_bytes(path, b"other")

    files.on_step = replace
    log.flush(NOW)
    assert log.recovery_point == 5
