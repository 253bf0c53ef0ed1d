"""Histories of a compacted log, and a plain model of the records that remain.

A history is a list of steps: producers write records, end transactions, time passes, segments are rolled, and now and
then a pass compacts the log, or is interrupted by a crash and done again. The model keeps the records in a dictionary,
and knows nothing of batches, segments or maps. After each pass `check` compares the two, and checks the requirements of
the log's readers, its replicas and its next start."""

from __future__ import annotations

import random
import weakref
from collections.abc import Callable
from copy import deepcopy
from functools import partial
from itertools import count
from typing import Final, NamedTuple

from fsck.checks.findings import Finding, Findings
from fsck.checks.log import LogCheck, LogState
from protocol.records.batch import RecordBatch
from protocol.records.builder import build_batch, build_end_transaction_marker
from protocol.records.control import EndTransactionMarker, decode_end_transaction_marker
from protocol.records.record import Record
from storage.compaction.job import CompactionJob, CompactionResult
from storage.log import Log, remove_files
from storage.log_config import LogConfig
from tests.support.memory_files import MemoryFiles, SimulatedCrashError
from tests.unit.protocol.records.test_legacy import compress_old, message
from tests.unit.storage.compaction.passes import job_of, run
from tests.unit.storage.logs import FAR, NOW, open_log, stored

RETENTION_MS: Final = 1000
CONFIG: Final = LogConfig(
    is_compacted=True,
    deletes_old_segments=False,
    segment_bytes=900,
    index_interval_bytes=150,
    delete_retention_ms=RETENTION_MS,
    transaction_verification_enabled=False,
    producer_id_expiration_ms=FAR,
    file_delete_delay_ms=0,
)

PLAIN, IDEMPOTENT = 0, 3
"""Non-transactional producers. Producers 1 and 2 use transactions."""


class Write(NamedTuple):
    """A batch, as a leader has it. A record is a key, or None, and whether it has a value."""

    records: tuple[tuple[int | None, bool], ...]
    producer_id: int = PLAIN
    compression: int = 0
    magic: int = 2
    gap: int = 0
    """How many offsets before it the leader has lost by compaction."""
    ms_apart: int = 1
    is_append_time: bool = False


class End(NamedTuple):
    """The end of a transaction. From its second version on the epoch rises with it."""

    producer_id: int
    is_commit: bool
    raises_epoch: bool = False


class Roll(NamedTuple):
    pass


class Wait(NamedTuple):
    ms: int


class Compact(NamedTuple):
    """A pass. If it `rolls`, a new segment is started first. A small key map makes it end early. With `anew`, it
    ignores earlier passes."""

    keys_max: int = 1000
    rolls: bool = True
    anew: bool = False
    segment_bytes: int = 3000
    """With more than the log was written with, neighbouring segments become one."""


class Crashed(NamedTuple):
    """A pass that is interrupted at some disk operation, by a process crash or a power loss, and then repeated."""

    at_step: int
    is_power_cut: bool
    at_recovery_step: int
    """The step at which the following start is interrupted too, if it takes that many steps."""
    again: Compact = Compact()


type Step = Write | End | Roll | Wait | Compact | Crashed


SEEDS: Final = range(100)
"""The histories of every run of the tests."""
_START_OFFSETS: Final = (0, 2**31 - 20, 2**33)


def draw(seed: int) -> list[Step]:
    rng = random.Random(seed)
    keys = rng.choice((3, 6, 6, 20))
    steps = [_draw_step(rng, keys) for _ in range(rng.randint(5, 50))]
    if rng.random() < 0.5:
        steps += [End(1, True), End(2, False), Write(((0, False),))]
    return [*steps, Compact(), Wait(RETENTION_MS - 1), Compact(anew=True), Wait(1), Compact(anew=True)]


def _draw_step(rng: random.Random, keys: int) -> Step:
    match rng.choices(("write", "end", "roll", "wait", "compact", "crash"), (60, 14, 5, 8, 12, 1))[0]:
        case "write":
            return _draw_write(rng, keys)
        case "end":
            return End(rng.randint(1, 2), rng.random() < 0.6, rng.random() < 0.5)
        case "roll":
            return Roll()
        case "wait":
            return Wait(rng.choice((1, RETENTION_MS - 1, RETENTION_MS)))
        case "compact":
            return _draw_pass(rng)
        case _:
            return Crashed(rng.randint(1, 100), rng.random() < 0.5, rng.randint(1, 30), _draw_pass(rng))


def _draw_pass(rng: random.Random) -> Compact:
    segment_bytes = rng.choice((CONFIG.segment_bytes, 3000))
    return Compact(rng.choice((1, 2, 4, 1000, 1000)), rng.random() < 0.7, rng.random() < 0.2, segment_bytes)


def _draw_write(rng: random.Random, keys: int) -> Write:
    records = tuple(
        (None if rng.random() < 0.1 else rng.randrange(keys), rng.random() < 0.7) for _ in range(rng.randint(1, 4))
    )
    gap = rng.choice((0,) * 28 + (1, 5, 2**31 - 2, 2**31))
    if rng.random() < 0.05:
        return Write(records, PLAIN, rng.randint(0, 3), rng.randint(0, 1), gap)
    return Write(
        records,
        rng.randint(0, 3),
        rng.choice((0, 0, 0, 1, 2, 3, 4)),
        gap=gap,
        ms_apart=rng.choice((1, 0, -1)),
        is_append_time=rng.random() < 0.1,
    )


class Written(NamedTuple):
    """A record as its producer sent it."""

    key: bytes | None
    value: bytes | None
    timestamp: int


class World:
    """A log, and the model of it."""

    def __init__(self, start_offset: int = 0) -> None:
        self.files = MemoryFiles(seed=start_offset)
        self.files.make_dirs("/data")
        self.files.sync_dir("/")
        self.now_ms = self.files.now_ms = NOW
        self.log = open_log(self.files, CONFIG)
        if start_offset:
            self.log.truncate_fully_and_start_at(start_offset, NOW)
        self.left: dict[int, Written] = {}
        """The records that the log should hold, by offset."""
        self.undecided: dict[int, list[int]] = {}
        """The offsets of open transactions, by producer."""
        self.aborted: set[int] = set()
        self.horizons: dict[int, int] = {}
        """The delete horizon of each tombstone that a pass has seen."""
        self.old_tombstones: dict[int, int] = {}
        """The write times of old-format tombstones that no pass has seen."""
        self.epochs = dict.fromkeys(range(4), 0)
        self.first_dirty_offset = start_offset

    def play(self, steps: list[Step]) -> None:
        for step in steps:
            match step:
                case Write():
                    self.write(step)
                case End():
                    self.end(step)
                case Roll():
                    self.log.roll(self.now_ms)
                case Wait():
                    self.now_ms += step.ms
                    self.files.now_ms = self.now_ms
                case Compact():
                    self.compact(step)
                case Crashed():
                    self.crash(step)

    # producers

    def write(self, step: Write) -> None:
        offset = self.log.log_end_offset + step.gap
        records = [
            Record(
                offset + number,
                self.now_ms + number * step.ms_apart if step.magic else -1,
                None if key is None else b"key %d" % key,
                b"value %d" % (offset + number) if has_value else None,
                [("h", b"%d" % number)] if number == 2 and step.magic == 2 else [],
            )
            for number, (key, has_value) in enumerate(step.records)
        ]
        self._append(_old_batches(records, step) if step.magic < 2 else self._batch(records, step))
        for record in records:
            timestamp = self.now_ms if step.is_append_time else record.timestamp
            self.left[record.offset] = Written(record.key, record.value, timestamp)
            if step.producer_id in (1, 2):
                self.undecided.setdefault(step.producer_id, []).append(record.offset)
            if step.magic < 2 and record.value is None:
                self.old_tombstones[record.offset] = self.now_ms

    def _batch(self, records: list[Record], step: Write) -> bytes:
        producer_id = step.producer_id
        entry = self.log.producer_state.producers.get(producer_id)
        epoch = self.epochs[producer_id]
        continues = entry is not None and entry.producer_epoch == epoch
        return build_batch(
            records,
            producer_id=producer_id or -1,
            producer_epoch=epoch if producer_id else -1,
            base_sequence=(entry.last_sequence + 1 if entry and continues else 0) if producer_id else -1,
            is_transactional=producer_id in (1, 2),
            compression=step.compression,
            log_append_time=self.now_ms if step.is_append_time else None,
        )

    def _append(self, data: bytes) -> None:
        self.log.append_as_follower(data, leader_epoch=0, now_ms=self.now_ms)
        self.log.update_high_watermark(FAR)

    def end(self, step: End) -> None:
        self.epochs[step.producer_id] += step.raises_epoch
        self._append(
            build_end_transaction_marker(
                EndTransactionMarker(step.is_commit, 0),
                timestamp=self.now_ms,
                producer_id=step.producer_id,
                producer_epoch=self.epochs[step.producer_id],
                base_offset=self.log.log_end_offset,
            )
        )
        offsets = self.undecided.pop(step.producer_id, [])
        if not step.is_commit:
            self.aborted.update(offsets)

    # compaction

    def job(self, step: Compact) -> CompactionJob | None:
        """Describe the pass; None if there is nothing to do."""
        if step.rolls:
            self.log.roll(self.now_ms)
        job = job_of(
            self.log,
            now_ms=self.now_ms,
            map_bytes=24 * (step.keys_max + 1),
            map_load_factor=step.keys_max / (step.keys_max + 1) + 1e-9,
            io_buffer_bytes=400,
            segment_bytes=step.segment_bytes,
            first_dirty_offset=self.log.log_start_offset if step.anew else self.first_dirty_offset,
        )
        return job if job.first_dirty_offset < job.end_offset else None

    def compact(self, step: Compact) -> None:
        job = self.job(step)
        if job is None:
            return
        result = self.run(job)
        assert job.first_dirty_offset < result.next_dirty_offset <= job.end_offset, "a pass gets on"
        cleaned = [each.end_offset for each in job.segments if each.base_offset < result.next_dirty_offset]
        self.expect(result.next_dirty_offset, cleaned[-1])
        self.first_dirty_offset = result.next_dirty_offset
        self.restart()
        check(self)

    def run(self, job: CompactionJob) -> CompactionResult:
        return run(self.log, job)

    def restart(self) -> None:
        """Stop cleanly, and start again."""
        remove_files(self.files, self.log.take_deletions(FAR))
        self.log.close(self.now_ms)
        check_files(self.log)
        self.log = open_log(self.files, CONFIG, now_ms=self.now_ms, clean_shutdown=True)
        self.log.update_high_watermark(FAR)

    def expect(self, mapped_end_offset: int, cleaned_end_offset: int) -> None:
        """Apply to the model a pass that knows the keys below one offset, and rewrites the segments up to the other."""
        latest = latest_offsets(self, mapped_end_offset)
        for offset, record in list(self.left.items()):
            if offset >= cleaned_end_offset:
                continue
            is_known = offset < mapped_end_offset
            is_expired = record.value is None and self.horizons.get(offset, FAR) <= self.now_ms
            if offset in self.aborted or (
                is_known and (record.key is None or latest[record.key] != offset or is_expired)
            ):
                del self.left[offset]
            elif record.value is None:
                self.horizons.setdefault(offset, self.now_ms + RETENTION_MS)

    def crash(self, step: Crashed) -> bool:
        """Interrupt a pass. The records that a reader needs must exist at all times. Returns False if the pass
        finished."""
        self.write(Write(((0, True),)))  # Without anything new a flush does nothing, not even for rolled segments.
        job = self.job(step.again)
        if job is None:
            return False
        self.log.flush(self.now_ms)
        latest = latest_values(self, self.left)
        has_crashed = self._is_cut_off(lambda: self.run(job), step.at_step, is_power_cut=step.is_power_cut)
        start = partial(open_log, self.files, CONFIG, now_ms=self.now_ms, recovery_point=self.log.recovery_point)
        self._is_cut_off(start, step.at_recovery_step, is_power_cut=step.is_power_cut)
        self.log = start()
        self.log.update_high_watermark(FAR)
        found = records_of(self.log)
        assert found.items() <= self.left.items()
        assert latest_values(self, found) == latest
        self.left = found
        self.restart()
        check(self)
        self.compact(step.again._replace(rolls=False))
        return has_crashed

    def _is_cut_off(self, work: Callable[[], object], at_step: int, *, is_power_cut: bool) -> bool:
        """Begin some work, and crash, at this step or when it is done."""
        self.files.crash_at_step = self.files.steps + at_step
        try:
            work()
        except SimulatedCrashError:
            return True
        finally:
            if is_power_cut:
                self.files.power_cut()
            else:
                self.files.kill()
        return False


def begin(seed: int, kind: type[World] = World) -> World:
    """Return the empty log of a history."""
    return kind(_START_OFFSETS[seed % len(_START_OFFSETS)])


def _copy_world(world):
    """`deepcopy` can copy neither a lock nor a weak reference."""
    lock = world.log.space._lock
    copied = deepcopy(world, {id(lock): lock})
    for segment in copied.log.segments:
        for index in (segment._offset_index, segment._time_index):
            if index is not None:
                index._segment_reference = weakref.ref(segment)
    return copied


def crash_anywhere(seed: int, *, is_power_cut: bool) -> int:
    """Write a history, and crash at each step of a pass over it, and at some step of the start after that. Returns how
    many steps there are."""
    written = begin(seed)
    written.play([step for step in draw(seed) if not isinstance(step, Compact | Crashed)])
    for at_step in count(1):
        if not _copy_world(written).crash(Crashed(at_step, is_power_cut, at_recovery_step=1 + at_step % 16)):
            return at_step - 1
    raise AssertionError


def _old_batches(records: list[Record], step: Write) -> bytes:
    """Return records in a format of before Kafka 0.11: alone, or all within one that is compressed."""
    magic, first = step.magic, records[0].offset if step.compression and step.magic else 0
    messages = b"".join(
        message(each.offset - first, each.key, each.value, magic=magic, timestamp=each.timestamp) for each in records
    )
    if not step.compression:
        return messages
    return message(
        records[-1].offset,
        None,
        compress_old(step.compression, messages, magic),
        magic=magic,
        attributes=step.compression,
        timestamp=max(each.timestamp for each in records),
    )


def latest_offsets(world: World, end_offset: int) -> dict[bytes | None, int]:
    return {
        record.key: offset
        for offset, record in sorted(world.left.items())
        if offset < end_offset and offset not in world.aborted
    }


def latest_values(world: World, records: dict[int, Written]) -> dict[bytes, bytes]:
    """Return the final state of a reader that starts at the beginning."""
    latest = {record.key: record.value for offset, record in sorted(records.items()) if offset not in world.aborted}
    return {key: value for key, value in latest.items() if key is not None and value is not None}


# invariants


def records_of(log: Log) -> dict[int, Written]:
    return {
        record.offset: Written(record.key, record.value, record.timestamp)
        for batch in stored(log)
        if not batch.is_control
        for record in batch.records()
    }


def check(world: World) -> None:
    log, batches = world.log, stored(world.log)
    check_batches(batches, log)
    found = records_of(log)
    forget_old_tombstones(world, found)
    assert found == world.left
    for start_offset in (log.log_start_offset, (log.log_start_offset + log.log_end_offset) // 2):
        committed = [offset for offset in found if offset >= start_offset and offset not in world.aborted]
        stable = [offset for offset in committed if offset < log.last_stable_offset]
        assert read_committed(log, start_offset) == stable
    check_recovery(log, world)


def forget_old_tombstones(world: World, found: dict[int, Written]) -> None:
    """The old formats have no delete horizon. Kafka removes their tombstones by the age of files. Here it is enough
    that none is removed too early."""
    for offset, written_ms in world.old_tombstones.items():
        if offset not in found and world.now_ms - written_ms >= RETENTION_MS:
            world.left.pop(offset, None)


def check_batches(batches: list[RecordBatch], log: Log) -> None:
    next_offset = 0
    for batch in batches:
        assert batch.is_valid_crc() and batch.base_offset >= next_offset
        next_offset = batch.next_offset
        if batch.records_count:
            assert batch.max_timestamp == max(record.timestamp for record in batch.records())
    assert next_offset == log.log_end_offset, "the last offset is lost"


def read_committed(log: Log, start_offset: int) -> list[int]:
    """Return the records that a consumer accepts when it is told only of the aborted transactions."""
    coming = sorted(log.aborted_transactions(start_offset, log.last_stable_offset), key=lambda each: each.first_offset)
    aborting: set[int] = set()
    taken: list[int] = []
    for batch in stored(log):
        if batch.last_offset < start_offset or batch.base_offset >= log.last_stable_offset:
            continue
        while coming and coming[0].first_offset <= batch.last_offset:
            aborting.add(coming.pop(0).producer_id)
        if batch.is_control:
            for record in batch.records():
                if not decode_end_transaction_marker(record.key, record.value).is_commit:
                    aborting.discard(batch.producer_id)
        elif not (batch.is_transactional and batch.producer_id in aborting):
            taken += [record.offset for record in batch.records() if record.offset >= start_offset]
    return taken


def check_files(log: Log) -> None:
    """Check the log with `barnabas fsck` after a clean stop, for wrong indexes and unknown producers."""
    found: list[Finding] = []
    state = LogState(is_clean=True, recovery_point=log.log_end_offset, log_start_offset=log.log_start_offset)
    LogCheck(log.files, log.directory, state, Findings(found.append)).run()
    assert not found, found


def check_recovery(log: Log, world: World) -> None:
    """Check the state that a replica builds from the batches alone: no transaction stays open, and no producer can
    write duplicates."""
    files = MemoryFiles()
    files.make_dirs(log.directory)
    for name in log.files.list_dir(log.directory):
        if name.endswith((".log", ".index", ".timeindex")):
            files.write_bytes(f"{log.directory}/{name}", log.files.read_bytes(f"{log.directory}/{name}"))
    replica = open_log(files, log.config, now_ms=world.now_ms)
    replica.update_high_watermark(FAR)
    assert replica.log_end_offset == log.log_end_offset
    assert replica.last_stable_offset == log.last_stable_offset, "a transaction has lost its marker"
    rebuilt = replica.producer_state.producers
    for producer_id, entry in log.producer_state.producers.items():
        if entry.last_sequence >= 0:
            again = rebuilt.get(producer_id)
            assert again is not None, "a producer is forgotten"
            assert (again.producer_epoch, again.last_sequence) == (entry.producer_epoch, entry.last_sequence)
        else:
            # The epoch is in a marker's header. Kafka empties the marker in the end, and replicas ignore it then.
            markers = {(batch.producer_id, batch.producer_epoch) for batch in stored(log) if batch.is_control}
            assert (producer_id, entry.producer_epoch) in markers
