"""A last batch at offset 8, after a gap from offset 5 on, is compared with the leader's records."""

import pytest

from protocol.records.batch import iter_batches
from protocol.records.builder import build_batch
from protocol.records.record import Record
from storage.unconfirmed_tail import UnconfirmedTail


def batch(offset, value=b"own", epoch=2):
    data = bytes(build_batch([Record(0, 0, b"key", value)]))
    return offset.to_bytes(8) + data[8:12] + epoch.to_bytes(4) + data[16:]


@pytest.mark.parametrize(
    ("records", "expected"),
    [
        pytest.param(batch(8), True, id="the same gap"),
        pytest.param(batch(5, b"other") + batch(8), True, id="less compacted"),
        pytest.param(batch(9, b"other"), True, id="more compacted"),
        pytest.param(batch(5), False, id="moved"),
        pytest.param(batch(5) + batch(8), False, id="moved onto an equal batch"),
        pytest.param(batch(6, b"other") + batch(8, b"other"), False, id="moved and compacted away"),
        pytest.param(batch(8, epoch=1), False, id="earlier epoch"),
        pytest.param(batch(5)[:-1] + b"x", None, id="damaged at the leader"),
        pytest.param(batch(8, epoch=1 << 31), None, id="negative epoch at the leader"),
        pytest.param(batch(5)[:-1], None, id="incomplete"),
    ],
)
def test_only_intact_batches_of_the_leader_contradict_it(records, expected):
    (own,) = iter_batches(batch(8))
    assert UnconfirmedTail(5, 8, 9, 2, own.crc).matches(records) is expected
