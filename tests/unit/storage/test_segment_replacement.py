"""Segment replacement during other operations on the log, and with a crash at every step."""

from __future__ import annotations

import errno
from collections.abc import Callable, Iterator
from itertools import count

import msgspec
import pytest

from protocol.errors import ApiError, ErrorCode, StorageError
from protocol.records.batch import iter_batches
from protocol.records.builder import build_batch
from protocol.records.record import Record
from storage import checkpoints
from storage.compaction.compact import compact
from storage.compaction.job import Replacement
from storage.failures import TransientStorageError
from storage.log import Log, remove_files
from storage.log_config import LogConfig
from storage.offset_index import CorruptIndexError
from storage.segment import CLEANED, DELETED, SWAP
from storage.segment_replacement import SET_ASIDE_AT_ONCE, SegmentReplacement, Wait, load_cleaned
from tests.support.memory_files import MemoryFiles, SimulatedCrashError
from tests.unit.storage.compaction.passes import job_of, replacements, unhurried
from tests.unit.storage.logs import FAR, NOW, TP, append, append_marker, names, new_log, open_log, stored

pytestmark = pytest.mark.extended

CONFIG = LogConfig(
    segment_bytes=2500, index_interval_bytes=100, is_compacted=True, deletes_old_segments=False, file_delete_delay_ms=0
)
RECOVERY_POINTS = f"/data/{checkpoints.RECOVERY_POINT_CHECKPOINT}"


def put(log: Log, key: int, value: str, producer_id: int = -1, sequence: int = 0) -> None:
    """Append one record."""
    data = build_batch(
        [Record(0, NOW, b"%d" % key, value.encode())],
        base_offset=0,
        producer_id=producer_id,
        producer_epoch=0 if producer_id >= 0 else -1,
        base_sequence=sequence if producer_id >= 0 else -1,
    )
    append(log, data)


def disk(seed: int | None = None) -> MemoryFiles:
    files = MemoryFiles(seed=seed)
    files.make_dirs("/data")
    files.sync_dir("/")
    return files


def filled(log: Log, records: int = 60, keys: int = 7) -> Log:
    """Fill some segments, all but the last of them sealed and synced. Two or three of them will become one."""
    log.update_config(msgspec.structs.replace(log.config, segment_bytes=min(log.config.segment_bytes, 1000)))
    for number in range(records):
        put(log, number % keys, f"{number} " + "x" * 40)
    log.update_high_watermark(FAR)
    log.flush(NOW)
    log.update_config(msgspec.structs.replace(log.config, segment_bytes=CONFIG.segment_bytes))
    return log


def values(log: Log) -> dict[bytes | None, bytes | None]:
    """Return the latest value of each key, as a reader from the start finds it."""
    return {record.key: record.value for each in stored(log) for record in each.records()}


def offsets_held(log: Log) -> list[int]:
    return [record.offset for each in stored(log) for record in each.records()]


def after_power_cut(log: Log) -> Log:
    files = log.files
    assert isinstance(files, MemoryFiles)
    files.power_cut()
    return open_log(files, CONFIG, recovery_point=log.recovery_point)


def begun(log: Log) -> Iterator[SegmentReplacement]:
    """Compact the sealed segments, and begin each replacement that comes of it."""
    return (each for each in replacements(log, job_of(log)) if isinstance(each, SegmentReplacement))


def steps(log: Log) -> Iterator[Wait | None]:
    """Run the steps one by one. Yields before and after each step's wait."""
    for replacement in begun(log):
        while (wait := replacement.advance(NOW)) is not None:
            yield wait
            wait()
            yield None


def compact_now(log: Log) -> None:
    for _ in steps(log):
        pass


def leftovers(log: Log) -> list[str]:
    return [name for name in names(log.files) if name.endswith((CLEANED, SWAP))]


def test_a_log_shrinks_to_its_keys_and_goes_on() -> None:
    log = filled(new_log(CONFIG, disk()))
    before, bases = values(log), [each.base_offset for each in log.segments]
    assert len(bases) > 5
    size = log.size_bytes
    compact_now(log)
    assert values(log) == before
    assert log.size_bytes < size / 2 and len(log.segments) < len(bases)
    assert log.segments[-1].base_offset == bases[-1] and not leftovers(log)
    for number in range(60):
        put(log, number % 7, "later")
    assert set(values(log).values()) == {b"later"}
    remove_files(log.files, log.take_deletions(NOW))
    assert not [name for name in names(log.files) if name.endswith(DELETED)]
    log.close(NOW)
    again = open_log(log.files, CONFIG, clean_shutdown=True)
    assert set(values(again).values()) == {b"later"}


def test_a_reader_finds_every_record_that_stays_from_any_offset() -> None:
    log = filled(new_log(CONFIG, disk()))
    compact_now(log)
    held = offsets_held(log)
    assert held[0] > 0 and len(held) < log.log_end_offset
    for start in range(log.log_end_offset):
        first = next(iter(iter_batches(log.read(start, 1, max_offset=FAR).read())))
        assert first.last_offset == next(each for each in held if each >= start)
    found = log.offset_for_timestamp(NOW)
    assert found is not None and found.offset == held[0]


def test_a_log_whose_first_segments_lose_everything() -> None:
    log = filled(new_log(CONFIG, disk()), keys=1)
    compact_now(log)
    compact_now(log)
    assert offsets_held(log)[0] == log.segments[-1].base_offset - 1
    assert values(log) == {b"0": b"59 " + b"x" * 40}
    assert values(after_power_cut(log)) == {b"0": b"59 " + b"x" * 40}


def test_a_read_in_progress_finishes_on_the_old_segments() -> None:
    """A fetch that is being sent, and a reader on another thread that knows the old segments."""
    log = filled(new_log(CONFIG, disk()))
    held = offsets_held(log)
    found, old = log.read(0, 1 << 20, max_offset=FAR), log.segments[1]
    for _ in steps(log):
        assert [each.base_offset for each in iter_batches(found.read())] == held[
            : len(list(iter_batches(found.read())))
        ]
    old.release()
    with pytest.raises(FileNotFoundError):
        old.file()


class Switching(Log):
    """A log whose segments are replaced just after a reader has listed them."""

    on_look: Callable[[], None] | None = None

    @property
    def log_start_offset(self) -> int:
        if self.on_look is not None:
            on_look, self.on_look = self.on_look, None
            on_look()
        return self._start

    @log_start_offset.setter
    def log_start_offset(self, offset: int) -> None:
        self._start = offset


@pytest.mark.parametrize("last_step", range(1, 8))
def test_a_reader_that_comes_late_to_a_file_looks_again(last_step: int) -> None:
    log = filled(Switching.open(MemoryFiles(), "/data/t-0", TP, CONFIG, now_ms=NOW))
    assert isinstance(log, Switching)
    for each in log.segments:
        each.release()

    def replace() -> None:
        for number, _ in zip(range(last_step), steps(log), strict=False):
            assert number < last_step
        for each in log.segments:
            each.release()

    log.on_look = replace
    first = next(iter(iter_batches(log.read(3, 1, max_offset=FAR).read())))
    assert first.last_offset >= 3
    log.on_look = replace if log.replacement is None else None
    assert log.offset_for_timestamp(NOW) is not None


def test_aborted_records_found_earlier_are_reported_as_aborted() -> None:
    log = new_log(CONFIG, disk())
    log.producer_state.transaction_verification_enabled = False
    data = build_batch(
        [Record(0, NOW, b"k", b"x" * 300)],
        base_offset=0,
        producer_id=4,
        producer_epoch=0,
        base_sequence=0,
        is_transactional=True,
    )
    append(log, data)
    append_marker(log, 4, commit=False)
    filled(log)
    found = log.read(0, 1 << 20, max_offset=FAR)
    log.producer_state.producers.clear()  # It has expired.
    compact_now(log)
    compact_now(log)
    assert log.aborted_transactions(0, FAR) == []
    assert [each.first_offset for each in log.aborted_in(found, 0)] == [0]


def test_a_flush_under_way_and_a_roll_do_not_mind() -> None:
    log = filled(new_log(CONFIG, disk()))
    before = values(log)
    put(log, 0, "unsynced")
    job = log.flush_begin()
    assert job is not None
    for number, _ in enumerate(steps(log)):
        put(log, 1 + number % 6, f"step {number} " + "y" * 100)
        if number == 3:
            job.run()
            log.flush_done(job, NOW)
    assert log.recovery_point >= 61
    expected = {**before, b"0": b"unsynced"}
    assert values(log).keys() == expected.keys() and values(log)[b"0"] == b"unsynced"
    log.flush(NOW)
    expected = values(log)
    assert values(after_power_cut(log)) == expected


@pytest.mark.parametrize("last_step", range(1, 8))
@pytest.mark.parametrize("is_fully", [False, True])
def test_a_truncation_first_ends_the_replacement(last_step: int, is_fully: bool) -> None:
    log = filled(new_log(CONFIG, disk()))
    expected = [each for each in offsets_held(log) if each < 20]
    under_way = steps(log)
    for _ in range(last_step):
        next(under_way)
    if is_fully:
        log.truncate_fully_and_start_at(5, NOW)
        expected = []
    else:
        log.truncate_to(20, NOW)
        assert not log.active.ending
    assert log.replacement is None and log.truncations == 1
    assert set(offsets_held(log)) <= set(expected)
    for number in range(30):
        put(log, number % 7, "after")
    log.flush(NOW)
    held = offsets_held(log)
    again = after_power_cut(log)
    assert offsets_held(again) == held and set(values(again).values()) >= {b"after"}


@pytest.mark.parametrize("last_step", range(1, 8))
def test_a_clean_stop_first_ends_the_replacement(last_step: int) -> None:
    log = filled(new_log(CONFIG, disk()))
    before, under_way = values(log), steps(log)
    for _ in range(last_step):
        next(under_way)
    log.close(NOW)
    assert not [name for name in names(log.files) if name.endswith(SWAP)]
    assert values(open_log(log.files, CONFIG, clean_shutdown=True)) == before


@pytest.mark.parametrize("step", range(4))
def test_a_log_that_gets_another_name_meanwhile_takes_it_along(step: int) -> None:
    log = filled(new_log(CONFIG, disk()))
    before, old, new = values(log), log.directory, f"{log.directory}.0123-delete"
    replacement = next(begun(log))
    for _ in range(step):
        wait = replacement.advance(NOW)
        assert wait is not None
        wait()
    log.files.rename(old, new)
    log.moved_to(new)
    replacement.finish(NOW)
    assert values(log) == before and log.replacement is None
    assert not [name for name in log.files.list_dir(new) if name.endswith((CLEANED, SWAP))]
    remove_files(log.files, log.take_deletions(NOW))


def test_retention_waits_for_the_replacement() -> None:
    log = filled(new_log(LogConfig(segment_bytes=1000, is_compacted=True, retention_bytes=10)))
    under_way = steps(log)
    next(under_way)
    assert not log.has_old_segments(NOW) and log.delete_old_segments(NOW) == 0
    for _ in under_way:
        pass
    log.claim_segments(owner := object())
    log.release_segments(object())
    assert log.delete_old_segments(NOW) == 0
    log.release_segments(owner)
    assert log.delete_old_segments(NOW) > 0


def test_segments_that_have_changed_are_not_replaced() -> None:
    log = filled(new_log(CONFIG, disk()))
    job = job_of(log)
    old = list(log.segments[:-1])
    first = next(each for each in compact(log.files, job, unhurried()) if isinstance(each, Replacement))
    log.truncate_to(1, NOW)
    new = load_cleaned(log, first.base_offset, first.size)
    assert SegmentReplacement.begin(log, old[: len(first.replaced)], new) is None
    assert log.replacement is None
    with pytest.raises(CorruptIndexError, match="bytes instead of"):
        load_cleaned(log, first.base_offset, first.size + 1)


def test_a_log_that_is_closed_meanwhile_is_left_alone() -> None:
    log = filled(new_log(CONFIG, disk()))
    under_way = steps(log)
    next(under_way)
    log.close_files()
    with pytest.raises(StorageError, match="is closed"):
        for _ in under_way:
            pass


def test_a_step_that_found_no_room_is_tried_again() -> None:
    log = filled(new_log(CONFIG, disk()))
    files, before = log.files, values(log)
    assert isinstance(files, MemoryFiles)
    failures = 0
    for replacement in begun(log):
        for nth in range(1, 100):
            files.heal()
            files.fail("rename", errno.ENOSPC, nth=nth % 4)
            try:
                wait = replacement.advance(NOW)
            except TransientStorageError:
                failures += 1
                continue
            if wait is None:
                break
            wait()
        assert log.failure is None
    assert failures > 5
    files.heal()
    assert values(log) == before and not leftovers(log)


def test_many_segments_are_set_aside_a_few_at_a_time() -> None:
    files = MemoryFiles()
    log = filled(new_log(LogConfig(segment_bytes=150, index_interval_bytes=100, is_compacted=True), files))
    assert len(log.segments) > 3 * SET_ASIDE_AT_ONCE
    before, renames = values(log), []
    files.on_step = lambda operation, _: renames.append(operation)
    for replacement in begun(log):
        while True:
            renames.clear()
            wait = replacement.advance(NOW)
            assert renames.count("rename") <= 5 * SET_ASIDE_AT_ONCE
            if wait is None:
                break
            wait()
    assert values(log) == before


def test_snapshots_of_producers_go_with_their_segments() -> None:
    log = new_log(CONFIG, disk())
    for number in range(40):
        put(log, number % 3, "x" * 40, producer_id=9, sequence=number)
    log.update_high_watermark(FAR)
    log.flush(NOW)
    bases = {each.base_offset for each in log.segments}
    assert set(log.producer_state.snapshots.offsets) == bases - {0}
    compact_now(log)
    kept = {each.base_offset for each in log.segments}
    assert set(log.producer_state.snapshots.offsets) == kept - {0} < bases
    again = after_power_cut(log)
    assert again.producer_state.producers[9].last_sequence == 39
    put(again, 1, "y", producer_id=9, sequence=40)


def checkpoint(log: Log) -> None:
    log.files.write_atomically(RECOVERY_POINTS, checkpoints.encode_offsets({TP: log.recovery_point}))


class Life:
    """A log that is filled, compacted and written to, twice over, with a record of the writes."""

    def __init__(self, files: MemoryFiles) -> None:
        self.files = files
        self.synced: dict[bytes | None, bytes | None] = {}
        self.written: dict[bytes | None, list[bytes]] = {}
        self.end = 0

    def run(self) -> None:
        log = open_log(self.files, CONFIG)
        for turn in range(2):
            for number in range(40):
                self._put(log, number % 7, f"{turn} {number} " + "x" * 40)
            log.update_high_watermark(FAR)
            self._flush(log)
            for number, _ in enumerate(steps(log)):
                self._put(log, number % 7, f"while {turn} {number}")
            self._flush(log)
            remove_files(self.files, log.take_deletions(NOW))
        log.close(NOW)

    def _put(self, log: Log, key: int, value: str) -> None:
        self.written.setdefault(b"%d" % key, []).append(value.encode())
        put(log, key, value)

    def _flush(self, log: Log) -> None:
        log.flush(NOW)
        self.synced, self.end = values(log), log.log_end_offset
        checkpoint(log)

    def check(self, log: Log) -> None:
        """Every key has the value that was synced, or a later one; and the offsets go up."""
        assert log.log_end_offset >= self.end
        held = offsets_held(log)
        assert held == sorted(set(held))
        found = values(log)
        for key, value in self.synced.items():
            history = self.written[key]
            assert value is not None and found[key] in history[history.index(value) :], key


def reopened(files: MemoryFiles) -> Log:
    try:
        points = checkpoints.decode_offsets(files.read_bytes(RECOVERY_POINTS))
    except FileNotFoundError:
        points = {}
    return open_log(files, CONFIG, recovery_point=points.get(TP, 0))


@pytest.mark.parametrize("fate", ["killed", "power cut", "torn"])
def test_a_crash_at_any_step_loses_no_key(fate: str) -> None:
    for step in count(1, 3):
        files = disk(step if fate == "torn" else None)
        life = Life(files)
        files.crash_at_step = files.steps + step
        try:
            life.run()
        except SimulatedCrashError:
            files.kill() if fate == "killed" else files.power_cut()
        else:
            assert step > 300
            return
        # The recovery crashes as well.
        files.crash_at_step = files.steps + 1 + step % 11
        try:
            reopened(files)
        except SimulatedCrashError:
            files.kill() if fate == "killed" else files.power_cut()
        files.heal()
        log = reopened(files)
        life.check(log)
        assert not leftovers(log)
        compact_now(log)
        life.check(log)
        put(log, 1, "after")
        log.close(NOW)
        assert values(open_log(files, CONFIG, clean_shutdown=True))[b"1"] == b"after"


def test_an_offset_in_a_range_that_is_gone_is_no_error() -> None:
    log = filled(new_log(CONFIG, disk()))
    compact_now(log)
    first = offsets_held(log)[0]
    assert first > 1
    assert log.read(1, 100, max_offset=FAR).first_offset == first
    with pytest.raises(ApiError) as refused:
        log.read(log.log_end_offset + 1, 100, max_offset=FAR)
    assert refused.value.code == ErrorCode.OFFSET_OUT_OF_RANGE
