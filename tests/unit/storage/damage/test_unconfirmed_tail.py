"""Which tails recovery doubts, and how they are compared with the leader's records."""

import pytest

from protocol.ids import TopicPartition
from protocol.records.batch import iter_batches
from protocol.records.builder import build_batch
from protocol.records.record import Record
from storage.damage.unconfirmed_tail import UnconfirmedTail
from storage.log import Log
from storage.log_config import LogConfig
from tests.support.memory_files import MemoryFiles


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
    """The last batch is at offset 8, after a gap from offset 5 on."""
    (own,) = iter_batches(batch(8))
    assert UnconfirmedTail(5, 8, 9, 2, own.crc).matches(records) is expected


def test_a_tail_without_a_gap_is_judged_by_its_epoch():
    assert UnconfirmedTail(5, 5, 9, 2, 0).matches(batch(6)) is True
    assert UnconfirmedTail(5, 5, 9, 2, 0, is_out_of_order=True).matches(batch(5)) is False


@pytest.mark.parametrize("later", [(3, 3, 3), (3, 4, 4), (4, 4), (3, 4, 6, 6), (3, 3, 6, 6), (5, 5)])
def test_a_checkpoint_from_before_a_truncation_is_corrected_and_raises_no_doubt(later):
    def append(epochs):
        for epoch in epochs:
            log.append_as_follower(batch(log.log_end_offset, epoch=epoch), leader_epoch=9, now_ms=0)

    place = MemoryFiles(), "/data/t-0", TopicPartition("t", 0), LogConfig()
    log = Log.open(*place, now_ms=0)
    append((3, 3, 5, 7))
    log.flush(0)
    log.truncate_to(2, 0)
    append(later)
    recovered = Log.open(*place, now_ms=0, recovery_point=2)
    assert (recovered.leader_epochs.entries, recovered.unconfirmed_tail) == (log.leader_epochs.entries, None)
