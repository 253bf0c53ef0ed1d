"""The verification of a segment finds every changed byte, and its fast path agrees with the general one."""

import errno
import os
import random

import pytest

from protocol.records.builder import build_batch
from protocol.records.control import EndTransactionMarker, encode_end_transaction_marker
from protocol.records.record import Record
from storage.checkpoints import EpochEntry
from storage.damage import verification
from storage.damage.digests import DigestBuilder
from storage.damage.uncached_file import open_uncached
from storage.damage.unreadable import TolerantReader
from storage.files import BytesReader, DiskFiles
from storage.leader_epochs import LeaderEpochs
from storage.offset_index import OffsetIndex
from storage.time_index import TimeIndex


def random_segment(rng, count, *, has_gaps=False):
    data, offset, newest = bytearray(), 100, -1
    indexes, epochs = (OffsetIndex(100), TimeIndex(100)), LeaderEpochs([EpochEntry(3, 0)])
    for number in range(count):
        offset += has_gaps * rng.randrange(3)
        epochs.assign(3 + 2 * number // count, offset)
        kind, timestamp, options, content = rng.randrange(4), 1000 + number + rng.randrange(5), {}, (None, b"value")
        if kind:
            options = {"producer_id": rng.randrange(count // 2), "producer_epoch": 0, "is_transactional": True}
        if kind == 3:
            content = encode_end_transaction_marker(EndTransactionMarker(rng.random() < 0.7, 0))
        newest = max(newest, timestamp)
        if number % 3 == 2:
            indexes[0].append(offset, len(data))
            indexes[1].maybe_append(newest, offset)
        records = [Record(offset, timestamp, *content)]
        data += build_batch(records, partition_leader_epoch=epochs.latest, is_control=kind == 3, **options)
        offset += 1
    return data, offset, epochs, indexes


def verify(data, end_offset, epochs, indexes, *, has_gaps=False):
    check = verification.SegmentVerification(
        BytesReader(data), len(data), 100, end_offset, epochs, is_compacted=has_gaps
    )
    check.expect_indexes(*indexes)
    check.collect_digests(digests := DigestBuilder(103, end_offset - 2, 3))
    check.run()
    transactions = check.aborted, check.open_transactions
    return check.holes, check.doubts, check.has_wrong_entries, transactions, check.next_offset, digests.table


def test_every_changed_byte_is_found_in_its_batch():
    rng = random.Random(1)
    data, *rest = random_segment(rng, 8)
    assert verify(data, *rest)[:3] == ([], [], False)
    for position in range(len(data)):
        changed = bytearray(data)
        changed[position] ^= 1 << rng.randrange(8)
        holes, doubts, *_ = verify(changed, *rest)
        [found] = holes or doubts
        assert found.position <= position < found.end_position and found.end_offset == found.start_offset + 1


@pytest.mark.parametrize("has_gaps", [False, True])
def test_both_paths_agree(monkeypatch, has_gaps):
    for seed in range(60):
        rng = random.Random(seed)
        data, *rest = random_segment(rng, rng.choice((10, 30, 400)), has_gaps=has_gaps)
        offsets, times = rest[-1]
        target = rng.choice((data, data, offsets.positions, offsets.relative_offsets, times.timestamps))
        for _ in range(rng.randrange(4)):
            target[rng.randrange(len(target))] ^= 1 << rng.randrange(8)
        fast = verify(data, *rest, has_gaps=has_gaps)
        with monkeypatch.context() as patched:
            patched.setattr(verification, "_native", None)
            assert verify(data, *rest, has_gaps=has_gaps) == fast, seed


def test_a_block_that_the_disk_cannot_read_costs_only_that_block(tmp_path, monkeypatch):
    data, preadv = random.Random(0).randbytes(20_000), os.preadv
    (tmp_path / "segment").write_bytes(data)
    file = open_uncached(DiskFiles(), str(tmp_path / "segment"))
    assert file.pread(30_000, 5) == data[5:]

    def failing(fd, buffers, offset):
        if offset <= 5000 < offset + len(buffers[0]):
            raise OSError(errno.EIO, "bad sector")
        return preadv(fd, buffers, offset)

    monkeypatch.setattr(os, "preadv", failing)
    reader = TolerantReader(file, len(data))
    found = data[:5] + reader.pread(30_000, 5)
    assert (found[:4096], found[8192:]) == (data[:4096], data[8192:])
    assert [reader.is_unreadable(each, each + 1) for each in (4095, 4096, 8191, 8192)] == [False, True, True, False]
