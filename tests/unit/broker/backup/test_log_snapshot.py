"""The pieces of a log that a backup reads."""

from types import SimpleNamespace

import pytest

from broker.backup.batches import check_batches
from broker.backup.log_snapshot import LogSnapshot
from tests.support.flipped_indexes import BATCH_BYTES, END, PER_SEGMENT, open_with_each_bit_flipped


def read_span(log, start_offset, end_offset):
    data = b""
    for piece in LogSnapshot.of(SimpleNamespace(log=log), 0, END).pieces(start_offset, end_offset):
        checked = check_batches([piece.file.pread(piece.size, piece.position)], start_offset, piece.end_offset)
        if checked.gaps or piece.end_offset <= start_offset:
            return b""
        data, start_offset = data + checked.data, piece.end_offset
    return data


@pytest.mark.parametrize("range_bytes", [BATCH_BYTES, 1 << 20])
@pytest.mark.parametrize("base_offset", [0, PER_SEGMENT], ids=["closed", "active"])
def test_no_flipped_bit_in_an_index_costs_a_batch(base_offset, range_bytes, monkeypatch):
    monkeypatch.setattr("broker.backup.log_snapshot.RANGE_BYTES_MAX", range_bytes)
    incomplete = [
        (bit, start, end)
        for bit, log in enumerate(open_with_each_bit_flipped(base_offset, ".index"))
        for cut in range(base_offset + 1, base_offset + PER_SEGMENT)
        for start, end in ((base_offset, cut), (cut, base_offset + PER_SEGMENT))
        if len(read_span(log, start, end)) != (end - start) * BATCH_BYTES
    ]
    assert incomplete == []
