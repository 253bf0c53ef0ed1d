"""After any operations on a log, a read_committed consumer gets exactly the committed records below the last stable
offset, and gets the same from a replica."""

from __future__ import annotations

from collections.abc import Sequence
from enum import Enum

from hypothesis import settings
from hypothesis import strategies as st
from hypothesis.stateful import invariant, rule

from protocol.records.batch import RecordBatch, iter_batches
from protocol.records.control import decode_end_transaction_marker
from storage.log import Log, remove_files
from storage.log_config import LogConfig
from tests.support.memory_files import MemoryFiles
from tests.unit.storage.log_machine import MachineOfOneLog
from tests.unit.storage.logs import NOW, append, append_marker, batch, open_log, stored

CONFIG = LogConfig(
    segment_bytes=1000,
    index_interval_bytes=100,
    retention_bytes=2500,
    file_delete_delay_ms=0,
    transaction_verification_enabled=False,
)
FAR = 2**62


class Act(Enum):
    WRITE = 0
    WRITE_IN_TRANSACTION = 1
    COMMIT = 2
    ABORT = 3


ACTS = st.tuples(st.integers(1, 3), st.sampled_from(Act))
"""Of a producer. Its id is also how many records it writes at once; odd ones have an epoch for each transaction."""


def is_commit(marker: RecordBatch) -> bool:
    (record,) = marker.records()
    assert record.key is not None
    return decode_end_transaction_marker(record.key, record.value).is_commit


def committed(batches: Sequence[RecordBatch]) -> list[int]:
    """The offsets of batches whose transaction has been committed, or that belong to none."""
    found: list[int] = []
    pending: dict[int, list[int]] = {}
    for each in batches:
        if each.is_control:
            ended = pending.pop(each.producer_id, [])
            found += ended if is_commit(each) else []
        elif each.is_transactional:
            pending.setdefault(each.producer_id, []).append(each.base_offset)
        else:
            found.append(each.base_offset)
    return sorted(found)


def read_committed(log: Log, offset: int, max_bytes: int) -> tuple[list[int], int]:
    """Return the batches that a consumer accepts from one response, and its next offset."""
    found = log.read(offset, max_bytes, max_offset=log.last_stable_offset)
    aborted = sorted(log.aborted_in(found, offset), key=lambda each: each.first_offset)
    taken: list[int] = []
    aborting: set[int] = set()
    for each in iter_batches(found.read(), partial_tail=True):
        while aborted and aborted[0].first_offset <= each.last_offset:
            aborting.add(aborted.pop(0).producer_id)
        if each.is_control:
            aborting.discard(each.producer_id)
        elif each.last_offset >= offset and not (each.is_transactional and each.producer_id in aborting):
            taken.append(each.base_offset)
        offset = max(offset, each.next_offset)
    return taken, offset


def read_all(log: Log, offset: int, max_bytes: int) -> list[int]:
    taken: list[int] = []
    while offset < log.last_stable_offset:
        some, offset_then = read_committed(log, offset, max_bytes)
        assert offset_then > offset
        taken, offset = taken + some, offset_then
    return taken


class TransactionsMachine(MachineOfOneLog):
    CONFIG = CONFIG

    def __init__(self) -> None:
        super().__init__()
        self.high_watermark = 0

    def reopen(self, *, clean: bool) -> None:
        super().reopen(clean=clean)
        self.start = self.log.log_start_offset
        self.high_watermark = self.log.update_high_watermark(self.high_watermark)

    # writing

    @rule(acts=st.lists(ACTS, min_size=1, max_size=12), is_replicated=st.booleans())
    def play(self, acts: list[tuple[int, Act]], is_replicated: bool) -> None:
        for producer_id, act in acts:
            entry = self.log.producer_state.producers.get(producer_id)
            epoch = 0 if entry is None else max(entry.producer_epoch, 0)
            if act in (Act.COMMIT, Act.ABORT):
                append_marker(self.log, producer_id, commit=act is Act.COMMIT, producer_epoch=epoch + producer_id % 2)
                continue
            is_open = entry is not None and entry.current_txn_first_offset is not None
            sequence = 0 if entry is None else entry.last_sequence + 1
            data = batch(
                producer_id,
                producer_id=producer_id,
                producer_epoch=epoch,
                sequence=sequence,
                is_transactional=is_open or act is Act.WRITE_IN_TRANSACTION,
            )
            append(self.log, data)
        if is_replicated:
            self.high_watermark = self.log.update_high_watermark(FAR)

    @rule(where=st.floats(0, 1))
    def commit(self, where: float) -> None:
        """Raise the high watermark, as when replicas have fetched more."""
        ends = [each.next_offset for each in stored(self.log) if each.next_offset >= self.high_watermark]
        if ends:
            self.high_watermark = ends[int(where * (len(ends) - 1))]
        self.log.advance_high_watermark(self.high_watermark)

    @rule()
    def flush(self) -> None:
        self.log.flush(NOW)

    # removing

    @rule(where=st.floats(0, 1))
    def truncate(self, where: float) -> None:
        """Truncate behind the high watermark, at the start of a batch."""
        above = [each.base_offset for each in stored(self.log) if each.base_offset >= self.high_watermark]
        if above:
            offset = above[int(where * (len(above) - 1))]
            recovery_point = min(self.log.recovery_point, offset)
            self.write_checkpoint(recovery_point)
            self.log.truncate_to(offset, NOW)

    @rule(where=st.floats(0, 1))
    def delete_records(self, where: float) -> None:
        self.start += int(where * (self.high_watermark - self.start))
        self.log.advance_log_start_offset(self.start)

    @rule()
    def retention(self) -> None:
        self.log.delete_old_segments(NOW)
        remove_files(self.files, self.log.take_deletions(NOW))
        self.start = self.log.log_start_offset

    # stopping

    @rule()
    def stop_cleanly(self) -> None:
        self.log.close(NOW)
        self.reopen(clean=True)

    @rule()
    def kill(self) -> None:
        self.files.kill()
        self.reopen(clean=False)

    @rule()
    def power_cut(self) -> None:
        self.files.power_cut()
        self.reopen(clean=False)

    # checks

    @invariant()
    def consumers_get_what_was_committed(self) -> None:
        if hasattr(self, "log"):
            self.check(self.log)

    def check(self, log: Log) -> None:
        batches = stored(log)
        stable = log.last_stable_offset
        # Records may have been deleted up to the middle of the first batch.
        visible = [offset for offset in committed(batches) if max(offset, log.log_start_offset) < stable]
        assert read_all(log, log.log_start_offset, 1 << 20) == visible
        assert read_all(log, log.log_start_offset, 1) == visible
        open_ones: dict[int, int] = {}
        for each in batches:
            if each.is_control:
                open_ones.pop(each.producer_id, None)
            elif each.is_transactional:
                open_ones.setdefault(each.producer_id, each.base_offset)
        assert all(max(offset, log.log_start_offset) >= stable for offset in open_ones.values())

    @rule(pieces=st.lists(st.integers(1, 5), min_size=1, max_size=5))
    def replicate(self, pieces: list[int]) -> None:
        """Fill a follower that begins where the log does, and gets its batches in pieces of some size."""
        batches = stored(self.log)
        if not batches:
            return
        replica = open_log(MemoryFiles(), CONFIG)
        replica.truncate_fully_and_start_at(batches[0].base_offset, NOW, self.start)
        while batches:
            pieces = [*pieces[1:], pieces[0]]
            data = b"".join(bytes(each.buffer) for each in batches[: pieces[0]])
            del batches[: pieces[0]]
            replica.append_as_follower(data, leader_epoch=0, now_ms=NOW)
        replica.update_high_watermark(self.high_watermark)
        self.check(replica)

    @rule()
    def everything_is_decided_in_the_end(self) -> None:
        self.play([(producer_id, Act.COMMIT) for producer_id in (1, 2, 3)], is_replicated=True)
        assert self.log.last_stable_offset == self.log.log_end_offset


TransactionsMachine.TestCase.settings = settings(max_examples=50, stateful_step_count=20, deadline=None)
TestTransactions = TransactionsMachine.TestCase


def test_records_deleted_up_to_the_middle_of_an_undecided_batch() -> None:
    machine = TransactionsMachine()
    machine.begin(None)
    machine.play([(3, Act.WRITE_IN_TRANSACTION)], is_replicated=True)
    machine.play([(3, Act.COMMIT)], is_replicated=False)
    machine.delete_records(0.5)
    assert machine.log.log_start_offset == machine.log.last_stable_offset == 1
    machine.check(machine.log)
    machine.play([], is_replicated=True)
    assert read_all(machine.log, 1, 1) == [0], "the rest of the batch can be read now"
    machine.check(machine.log)
