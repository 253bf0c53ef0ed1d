"""A producer may skip ahead once if a copy of the log may lack its last batches, and in no other case."""

from types import SimpleNamespace

import pytest

from broker.replication.leader.rejected_batches import RejectedBatches
from protocol.errors import ApiError, ErrorCode
from protocol.ids import Uuid
from protocol.internal_topics import SCHEMAS_PRODUCER_ID
from protocol.records.batch import RecordBatch
from storage.directory import LogDirectories
from storage.log_config import LogConfig
from tests.support.memory_files import MemoryFiles
from tests.unit.storage.logs import NOW, TP, append, batch, new_log, open_log

QUIET, RECENT = 7, 8
TOPIC_ID = Uuid(bytes(range(16)))


def copy(log, way="run", producer_id=QUIET, **options):
    """The offsets 2 to 8 are missing. QUIET has written before them, and RECENT after them."""
    first, *others = (
        batch(offset=0, leader_epoch=0),
        batch(offset=1, leader_epoch=0, producer_id=producer_id, **options),
        batch(offset=9, leader_epoch=0, producer_id=RECENT),
    )
    parts = {"run": [first, b"".join(others)], "general": [first + b"".join(others)]}.get(way, [first, *others])
    for part in parts:
        if way == "roll" and part is parts[-1]:
            log.skip_to(9, NOW)
        log.append_as_follower(part, leader_epoch=0, now_ms=NOW)
    return log


def is_accepted(log, producer_id, sequence, **options):
    try:
        return not append(log, batch(producer_id=producer_id, sequence=sequence, **options)).is_duplicate
    except ApiError as error:
        assert error.code == ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER
        return False


def load(files):
    directories = LogDirectories(files, ["/data"], new_uuid=lambda: TOPIC_ID)
    directories.open()
    directories.set_broker_epoch(1)
    directories.load(lambda topic: LogConfig(), NOW)
    return directories


@pytest.mark.parametrize("way", ["run", "general", "single", "roll"])
@pytest.mark.parametrize("restart", [None, "clean", "kill", "kill after a checkpoint"])
def test_only_a_producer_before_the_gap_skips_and_only_once(way, restart):
    files = MemoryFiles()
    files.now_ms = NOW
    directories = load(files)
    log = copy(directories.create(TP, TOPIC_ID, LogConfig(), NOW), way)
    if restart == "clean":
        directories.close(NOW, 1)
    elif restart == "kill after a checkpoint":
        log.roll(NOW)
        log.flush(NOW)
        directories.note(log)
        directories.begin_checkpoint(directories.of(log)).run()
    if restart:
        files.kill()
        log = load(files).logs[TP]
    assert append(log, batch(producer_id=QUIET)).is_duplicate
    assert not is_accepted(log, RECENT, 5)
    assert [is_accepted(log, QUIET, sequence) for sequence in (5, 7, 6)] == [True, False, True]


def test_an_open_transaction_and_the_schema_registry_never_skip():
    assert not is_accepted(copy(new_log(), is_transactional=True), QUIET, 5, is_transactional=True)
    assert not is_accepted(copy(new_log(), producer_id=SCHEMAS_PRODUCER_ID), SCHEMAS_PRODUCER_ID, 5)


@pytest.mark.parametrize("truncate", ["truncate_to", "truncate_fully_and_start_at"])
def test_a_truncated_gap_does_not_apply_to_new_batches(truncate):
    log = copy(new_log())
    getattr(log, truncate)(1, NOW)
    assert [is_accepted(log, QUIET, sequence) for sequence in (0, 5)] == [True, False]


@pytest.mark.parametrize("has_snapshots", [True, False])
def test_a_compacted_log_allows_it_only_after_a_replay_of_closed_segments(has_snapshots):
    log = new_log(LogConfig(is_compacted=True))
    append(log, batch(producer_id=QUIET))
    log.roll(NOW)
    log.close(NOW)
    if not has_snapshots:
        log.producer_state.snapshots.delete(1)
    assert is_accepted(open_log(log.files, log.config, clean_shutdown=True), QUIET, 5) != has_snapshots


def test_a_rejected_batch_is_not_overtaken_by_a_producer_that_may_skip():
    replica = SimpleNamespace(topic_partition=TP, topic_id=TOPIC_ID, log=copy(new_log()))
    first, second = (RecordBatch(memoryview(batch(producer_id=QUIET, sequence=each)), 0) for each in (5, 6))
    rejected = RejectedBatches(lambda: 0.0)
    rejected.remember(replica, first, ErrorCode.NOT_ENOUGH_REPLICAS)
    with pytest.raises(ApiError, match="has to send sequence 5 first") as raised:
        rejected.check_no_earlier_rejection(replica, second)
    assert rejected.reason(replica, second.buffer, raised.value.code) == ErrorCode.NOT_ENOUGH_REPLICAS
    rejected.check_no_earlier_rejection(replica, first)


@pytest.mark.parametrize(
    ("active", "offset", "is_open", "kept"),
    [((), 10, False, set()), ([QUIET], 10, False, {QUIET}), ((), 9, False, {RECENT}), ((), 10, True, {QUIET})],
)
def test_only_committed_producers_that_the_leader_lacks_are_forgotten(active, offset, is_open, kept):
    state = copy(new_log(), is_transactional=is_open).producer_state
    assert state.remove_others(active, offset) == 2 - len(kept)
    assert set(state.producers) == kept


@pytest.mark.parametrize(
    ("certain", "may_skip"),
    [({QUIET: (0, 0)}, False), ({QUIET: (0, 4)}, True), ({QUIET: (1, 0)}, True), ({RECENT: (0, 0)}, True)],
)
def test_only_a_sequence_that_equals_the_logs_own_is_confirmed(certain, may_skip):
    log = copy(new_log())
    assert log.producer_state.confirm_sequences(certain) != may_skip
    assert (QUIET in log.producer_state.list_certain_sequences()) != may_skip
    assert is_accepted(log, QUIET, 7) == may_skip


@pytest.mark.parametrize("event", [None, "gap", "loss"])
@pytest.mark.parametrize("restart", [None, "clean", "kill"])
def test_a_confirmation_lasts_until_a_later_gap_or_a_loss(event, restart):
    files = MemoryFiles()
    files.now_ms = NOW
    directories = load(files)
    log = copy(directories.create(TP, TOPIC_ID, LogConfig(), NOW))
    log.producer_state.confirm_sequences({QUIET: (0, 0)})
    directories.note(log)
    directories.begin_checkpoint(directories.of(log)).run()
    log.append_as_follower(batch(offset=15 if event == "gap" else 10, leader_epoch=0), leader_epoch=0, now_ms=NOW)
    if restart == "clean":
        directories.close(NOW, 1)
    if restart:
        files.kill()
        log = load(files).logs[TP]
    if event == "loss":
        log.producer_state.note_loss(log.log_end_offset)
    assert is_accepted(log, QUIET, 5) == bool(event)


def test_a_confirmation_expires_with_its_producer():
    state = copy(new_log()).producer_state
    state.confirm_sequences({QUIET: (0, 0)})
    state.remove_expired(NOW)
    assert state.confirmed_offsets == {QUIET: 1}
    state.remove_expired(NOW + state.producer_id_expiration_ms)
    assert not state.confirmed_offsets
