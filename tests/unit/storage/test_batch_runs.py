"""Runs of batches that are checked in C leave the same log as the general path does."""

import random
from contextlib import contextmanager

import pytest

from broker.backup.batches import check_batches
from protocol.errors import ApiError, StorageError
from protocol.native import native
from protocol.records.builder import build_end_transaction_marker
from protocol.records.control import EndTransactionMarker
from storage import batch_run
from storage.log_config import LogConfig
from storage.producer_entry import ProducerAppendInfo
from tests.support.memory_files import MemoryFiles
from tests.support.work import calls_of
from tests.unit.storage.logs import NOW, batch, flip, log_bytes, open_log

pytestmark = pytest.mark.skipif(native is None, reason="needs the C extension")

CONFIG = LogConfig(segment_bytes=15_000, index_interval_bytes=150)
LEADER_EPOCH = 1000


@contextmanager
def choose_path(is_fast):
    with pytest.MonkeyPatch.context() as patch:
        if not is_fast:
            patch.setattr(batch_run, "_native", None)
        yield


def draw_batches(draw):
    """Producers 1 and 513 share a slot of the C code's table. Producers 2 and 3 use transactions."""
    offset, leader_epoch, epochs = 0, 0, dict.fromkeys(draw.sample([-1, 1, 513, 2, 3], draw.randint(1, 5)), 0)
    for number in range(300):
        offset += draw.random() < 0.02
        leader_epoch += draw.random() < 0.01
        producer, count = draw.choice(list(epochs)), draw.randint(1, 3)
        epochs[producer] += draw.random() < 0.03
        options = {"producer_id": producer, "producer_epoch": epochs[producer]}
        options["timestamp"] = NOW + number + draw.randint(-9, 9)
        if producer in (2, 3) and draw.random() < 0.1:
            data, count = build_end_transaction_marker(EndTransactionMarker(draw.random() < 0.5, 0), **options), 1
        else:
            data = batch(count, sequence=offset, is_transactional=producer in (2, 3), **options)
        yield offset.to_bytes(8) + bytes(data[8:12]) + leader_epoch.to_bytes(4) + bytes(data[16:])
        offset += count


def describe(files, log):
    return (
        log_bytes(files, log),
        [index.encode() for each in log.segments for index in each.read_indexes()],
        [(each.max_timestamp_and_offset(), each.bytes_since_index_entry, list(each.aborted)) for each in log.segments],
        {key: repr(each) for key, each in log.producer_state.producers.items()},
        (log.log_end_offset, log.producer_state.first_unstable_offset, log.leader_epochs.entries),
    )


def follow_truncate_and_recover(seed):
    draw, files = random.Random(seed), MemoryFiles()
    log, batches = open_log(files, CONFIG), list(draw_batches(draw))
    while batches:
        count = draw.randint(1, 50)
        data = b"".join(batches[:count]) + b"".join(batches[count:])[: draw.choice((0, 5, 30, 65))]
        del batches[:count]
        if draw.random() < 0.2:
            with pytest.raises(ApiError):
                log.append_as_follower(data[:62] + b"\xff" + data[63:], leader_epoch=LEADER_EPOCH, now_ms=NOW)
        yield log.append_as_follower(data, leader_epoch=LEADER_EPOCH, now_ms=NOW)
        yield describe(files, log)
    log.truncate_to(log.truncation_point(log.log_end_offset - draw.randint(1, 200)), NOW)
    yield describe(files, log)
    if draw.random() < 0.5:
        flip(files, log.segments[0].path(), draw.randrange(log.segments[0].size), draw.randrange(8))
    try:
        yield describe(files, open_log(files, CONFIG, recovery_point=draw.choice((0, 0, 50))))
    except StorageError as error:
        yield str(error)


@pytest.mark.parametrize("seeds", [range(15), pytest.param(range(15, 150), marks=pytest.mark.extended)])
def test_the_fast_path_equals_the_general_path(seeds):
    for seed in seeds:
        with choose_path(False):
            expected = list(follow_truncate_and_recover(seed))
        assert list(follow_truncate_and_recover(seed)) == expected, seed


def test_the_backup_judges_a_range_as_the_general_path_does():
    data = b"".join(batch(2, offset=each, leader_epoch=3) for each in (4, 6, 8))
    flipped = [data[:at] + bytes([data[at] ^ 1]) + data[at + 1 :] for at in range(len(data))]
    cases = [
        *(([each], 4, 10) for each in (data, data[:-1], *flipped)),
        ([data], 6, 10),
        ([data], 4, 8),
        ([data], 4, 12),
    ]
    with choose_path(False):
        expected = [check_batches(*each) for each in cases]
    assert [check_batches(*each) for each in cases] == expected
    assert calls_of(lambda: check_batches(*cases[0])) < 25


@pytest.mark.parametrize("is_transactional", [False, True])
def test_python_sees_few_of_many_batches(monkeypatch, is_transactional):
    seen, general = [], ProducerAppendInfo.append
    monkeypatch.setattr(ProducerAppendInfo, "append", lambda *arguments: seen.append(1) or general(*arguments))
    files = MemoryFiles()
    log = open_log(files)
    first, *others = (
        batch(producer_id=1, sequence=each, offset=each, leader_epoch=0, is_transactional=is_transactional)
        for each in range(1000)
    )
    for data in (first, b"".join(others)):
        log.append_as_follower(data, leader_epoch=0, now_ms=NOW)
    log.truncate_to(999, NOW)
    assert open_log(files).producer_state.producers[1].last_sequence == 998
    assert len(seen) < 30
