"""Each rule of Kafka's cleaner, with its expected result. `Both` also compares every header and record."""

from __future__ import annotations

import random
import re
import tempfile
from collections.abc import Callable, Iterable, Sequence
from functools import partial
from itertools import cycle
from pathlib import Path
from typing import Final, Protocol

import pytest

from protocol.records.builder import build_batch
from protocol.records.compression import CompressionType
from protocol.records.record import Record
from storage.segment import SUFFIXES
from tests.kafka.oracle.compaction.comparison import DAY, KAFKAS, LIMITS, OURS, Both, Kept, Limits
from tests.kafka.oracle.storage.oracle import KafkaLog, KafkaLogError
from tests.support.java_tools import run
from tests.unit.protocol.records.test_legacy import compress_old, message
from tests.unit.storage.logs import NOW

pytestmark = pytest.mark.extended

Pairs = Sequence[tuple[bytes | None, bytes | None]]
ABOVE_INT32: Final = 2**31 + 5
HAS_HORIZON: Final = 0x40


class Begin(Protocol):
    def __call__(self, limits: Limits = ..., *, start: int = ...) -> Both: ...


@pytest.fixture
def begin(kafka: KafkaLog, tmp_path: Path) -> Begin:
    """Creates a log that continues alternately with our copy and Kafka's."""

    def make(limits: Limits = LIMITS, *, start: int = 0) -> Both:
        root = Path(tempfile.mkdtemp(dir=tmp_path))
        return Both(kafka, root, limits, start=start, goes_on=partial(next, cycle((OURS, KAFKAS))))

    return make


def pairs(text: str) -> Pairs:
    """`a=1` is a value, `a` a tombstone, `=1` a record without a key."""
    return [_pair(word) for word in text.split()]


def _pair(word: str) -> tuple[bytes | None, bytes | None]:
    key, equals, value = word.partition("=")
    return key.encode() or None, value.encode() if equals else None


def text(batches: Iterable[Kept]) -> str:
    """Formats each batch in brackets, in the syntax of `pairs`; control batches are `commit` and `abort`."""
    return " ".join(f"[{_text(each)}]" for each in batches)


def _text(batch: Kept) -> str:
    if batch.attributes & 0x20:
        return " ".join("commit" if each.key == b"\0\0\0\1" else "abort" for each in batch.records)
    words = []
    for each in batch.records:
        key = "" if each.key is None else each.key.decode()
        words.append(key if each.value is None else f"{key}={each.value.decode()}")
    return " ".join(words)


def segments(batches: Iterable[Kept]) -> list[int]:
    return sorted({each.segment for each in batches})


def test_the_latest_value_of_a_key_stays(begin: Begin) -> None:
    log = begin()
    log.write(pairs("a=1 b=1"))
    log.write(pairs("a=2 c=1"))
    log.roll()
    log.write(pairs("c=2 d=1"))
    log.roll()
    log.write(pairs("d=2"))
    found = log.clean()
    assert text(found) == "[b=1] [a=2] [c=2 d=1] [d=2]"
    assert segments(found) == [0, 6]
    log.roll()
    assert text(log.clean()) == "[b=1] [a=2] [c=2] [d=2]"


def test_tombstones_stay_until_their_horizon(begin: Begin) -> None:
    log = begin()
    log.write(pairs("a=1 b=1"))
    log.write(pairs("a b=2"))
    log.roll()
    log.write(pairs("c=1"))
    found = log.clean()
    assert text(found) == "[a b=2] [c=1]"
    assert found[0].attributes & HAS_HORIZON
    assert found[0].base_timestamp == log.now + DAY
    log.roll()
    assert text(log.clean(after_ms=DAY - 1)) == "[a b=2] [c=1]"
    log.write(pairs("d=1"))
    log.roll()
    assert text(log.clean(after_ms=1)) == "[b=2] [c=1] [d=1]"


def test_records_without_a_key_are_removed(begin: Begin) -> None:
    log = begin()
    log.write(pairs("=1 a=1 =2"))
    log.write(pairs("=3"))
    log.write(pairs("b=1"))
    log.roll()
    assert text(log.clean()) == "[a=1] [b=1]"


def test_the_last_batch_of_a_round_stays_without_records(begin: Begin) -> None:
    log = begin()
    log.write(pairs("a=1"))
    log.write(pairs("=2 =3"))
    log.roll()
    found = log.clean()
    assert text(found) == "[a=1] []"
    assert found[1].offsets == (1, 2)
    log.write(pairs("a=2"))
    log.roll()
    assert text(log.clean()) == "[a=2]"


def test_the_last_batch_of_a_producer_stays_without_records(begin: Begin) -> None:
    log = begin()
    log.write(pairs("a=1"), producer_id=7)
    log.write(pairs("a=2 a=3"), producer_id=7)
    log.write(pairs("a=4"), producer_id=8)
    log.roll()
    found = log.clean()
    assert text(found) == "[] [a=4]"
    assert found[0].producer == (7, 0, 1)
    log.write(pairs("b=1"), producer_id=7)
    log.write(pairs("a=5"))
    log.roll()
    found = log.clean()
    assert text(found) == "[] [b=1] [a=5]"
    assert found[0].producer == (8, 0, 0)
    assert found[1].producer == (7, 0, 3)


def test_markers_stay_longer_than_their_transactions(begin: Begin) -> None:
    log = begin()
    log.write(pairs("a=1 b=1"), producer_id=7, is_transactional=True)
    log.end_transaction(7, commit=True)
    log.write(pairs("a=2 b=2"), producer_id=7, is_transactional=True)
    log.end_transaction(7, commit=False)
    log.write(pairs("c=1"), producer_id=7, is_transactional=True)
    log.end_transaction(7, commit=True)
    log.write(pairs("d=1"))
    expected = [
        (0, "[a=1 b=1] [commit] [abort] [c=1] [commit] [d=1]", ""),
        # The first pass without a record of the transaction sets the horizon of its marker.
        (0, "[commit] [abort] [c=1] [commit] [d=1] [a=3 b=3]", "abort"),
        (DAY - 1, "[commit] [abort] [c=1] [commit] [d=1] [a=3 b=3]", "commit abort"),
        (1, "[commit] [c=1] [commit] [d=1] [a=3 b=3]", "commit"),
        (DAY - 1, "[c=1] [commit] [d=1] [a=3 b=3]", ""),
    ]
    for after_ms, left, with_horizon in expected:
        log.roll()
        found = log.clean(after_ms=after_ms)
        assert text(found) == left
        assert " ".join(_text(each) for each in found if each.attributes & HAS_HORIZON) == with_horizon
        log.write(pairs("a=3 b=3"))


def test_transactions_over_several_segments(begin: Begin) -> None:
    log = begin(Limits(segment_bytes=400))
    for producer_id in (7, 8, 9):
        log.write(pairs(f"a={producer_id} b={producer_id}"), producer_id=producer_id, is_transactional=True)
    log.roll()
    for producer_id in (7, 8, 9):
        log.write(pairs(f"c={producer_id}"), producer_id=producer_id, is_transactional=True)
    log.end_transaction(8, commit=False)
    log.roll()
    log.end_transaction(7, commit=True)
    log.write(pairs("d=9"), producer_id=9, is_transactional=True)
    log.end_transaction(9, commit=False)
    log.write(pairs("e=1"))
    log.roll()
    # The last batches of the producers whose transactions were aborted stay without records, and with them the markers.
    assert text(log.clean()) == "[a=7 b=7] [c=7] [] [abort] [commit] [] [abort] [e=1]"
    for producer_id in (7, 8, 9):
        log.write(pairs("a=1"), producer_id=producer_id)
    log.roll()
    assert text(log.clean()) == "[b=7] [c=7] [abort] [commit] [abort] [e=1] [] [] [a=1]"
    for left in ("[b=7] [c=7] [abort] [commit] [abort] [] [] [a=1] [e=2]", "[b=7] [c=7] [commit] [] [] [a=1] [e=2]"):
        log.write(pairs("e=2"))
        log.roll()
        assert text(log.clean(after_ms=DAY)) == left


def test_nothing_from_an_open_transaction_on_is_touched(begin: Begin) -> None:
    log = begin()
    log.write(pairs("a=1"))
    log.write(pairs("a=2"))
    log.roll()
    log.write(pairs("a=3"))
    log.write(pairs("a=4"), producer_id=7, is_transactional=True)
    log.roll()
    log.write(pairs("a=5"))
    log.roll()
    assert text(log.clean()) == "[a=2] [a=3] [a=4] [a=5]"
    log.end_transaction(7, commit=False)
    log.roll()
    assert text(log.clean()) == "[] [a=5] [abort]"


@pytest.mark.parametrize("codec", ["none", "gzip", "snappy", "lz4", "zstd"])
def test_a_compacted_batch_keeps_its_codec(begin: Begin, codec: str) -> None:
    number = ("none", "gzip", "snappy", "lz4", "zstd").index(codec)
    log = begin()
    log.write(pairs("a=1 b=1 c c=2 d"), compression=number, headers=[("h", None), ("h", b"\xff")])
    log.write(pairs("b=2"), compression=number)
    log.write(pairs("a=2"), compression=number, producer_id=7)
    log.write(pairs("a=3"), compression=number)
    log.roll()
    found = log.clean()
    assert text(found) == "[c=2 d] [b=2] [] [a=3]"
    assert [each.attributes & 7 for each in found] == [number, number, 0, number]
    log.write(pairs("x=1"))
    log.roll()
    assert text(log.clean(after_ms=DAY)) == "[c=2] [b=2] [] [a=3] [x=1]"


def test_offsets_above_the_range_of_an_int(begin: Begin) -> None:
    log = begin(start=ABOVE_INT32)
    for number in range(4):
        log.write(pairs(f"a={number} b{number}=1"), producer_id=number % 2)
        log.roll()
    found = log.clean()
    assert text(found) == "[b0=1] [b1=1] [b2=1] [a=3 b3=1]"
    assert segments(found) == [ABOVE_INT32]


def test_a_map_that_is_too_small_for_all_keys(begin: Begin) -> None:
    rng = random.Random(5)
    log = begin(Limits(map_bytes=24 * 10, map_load_factor=0.9))
    for _ in range(12):
        log.write(pairs(" ".join(f"k{rng.randrange(20)}={rng.randrange(100)}" for _ in range(4))))
        if rng.random() < 0.4:
            log.roll()
    log.roll()
    ends = []
    while log.first_dirty_offset < log.log.log_end_offset:
        log.clean()
        ends.append(log.first_dirty_offset)
    assert len(ends) > 3


def test_segments_whose_offsets_are_too_far_apart_stay_apart(begin: Begin) -> None:
    log = begin()
    log.write(pairs("a=1 b=1"))
    log.write(pairs("a=2"))
    log.roll()
    for offset, key in ((2**31 - 1, b"c"), (2**31, b"d"), (2**32, b"e"), (2**32 + 1, b"f")):
        log.copy(build_batch([Record(offset, log.now, key, b"1")]))
        log.roll()
    found = log.clean()
    assert text(found) == "[b=1] [a=2] [c=1] [d=1] [e=1] [f=1]"
    assert segments(found) == [0, 2**31, 2**31 + 1, 2**32 + 1]


def test_small_segments_become_one_within_the_limits(begin: Begin) -> None:
    log = begin(Limits(segment_bytes=1000))
    for number in range(12):
        log.write([(b"%d" % number, bytes(100))])
        log.roll()
    assert segments(log.clean()) == [0, 5, 10]


def test_segments_become_one_within_the_limits_of_their_indexes(begin: Begin) -> None:
    # Kafka's cleaner fails if the index has no room for one entry more than all the source segments have.
    log = begin(Limits(index_interval_bytes=100, segment_index_bytes=72, segment_bytes=10_000))
    for number in range(24):
        log.write([(b"%d" % number, bytes(100))])
        if number % 6 == 5:
            log.roll()
    assert segments(log.clean()) == [0, 6, 12, 18]


def test_the_largest_timestamp_is_that_of_the_retained_records(begin: Begin) -> None:
    log = begin()
    log.write(pairs("a=1 b=1 c=1"), timestamps=(50, 90, 10))
    log.write(pairs("d=1 e=1 f"), timestamps=(10, -5, 0))
    log.write(pairs("b=2"), timestamps=(-1000,))
    log.roll()
    assert [each.max_timestamp - NOW for each in log.clean()] == [50, 10, -1000]


def test_log_append_time(begin: Begin) -> None:
    log = begin()
    for offset, text_of_batch, append_time in ((0, "a=1 b c=1", NOW + 5), (3, "a=2", NOW + 7)):
        records = [Record(offset + i, NOW, *pair) for i, pair in enumerate(pairs(text_of_batch))]
        log.copy(build_batch(records, log_append_time=append_time))
    log.roll()
    found = log.clean()
    assert [each.max_timestamp - NOW for each in found] == [5, 7]
    assert [each.attributes for each in found] == [HAS_HORIZON | 8, 8]
    log.write(pairs("a=3"))
    log.roll()
    assert [each.max_timestamp - NOW for each in log.clean(after_ms=DAY)] == [5, 0]


def test_batches_larger_than_buffers_and_limits(begin: Begin) -> None:
    log = begin(Limits(max_message_bytes=1000, segment_bytes=10_000_000))
    log.write([(b"a", bytes(400_000)), (b"b", bytes(400))])
    log.write([(b"b", bytes(1_500_000)), (b"c", bytes(10))])
    log.write([(b"c", bytes(700_000))], compression=4)
    log.roll()
    found = log.clean()
    assert [each.offsets for each in found] == [(0, 1), (2, 3), (4, 4)]
    assert [len(each.records) for each in found] == [1, 1, 1]


@pytest.mark.parametrize("codec", [CompressionType.GZIP, CompressionType.LZ4])
@pytest.mark.parametrize("magic", [0, 1])
def test_old_formats(begin: Begin, magic: int, codec: int) -> None:
    log = begin()
    log.copy(message(0, b"a", b"1", magic=magic) + message(1, b"b", None, magic=magic))
    log.copy(message(2, None, b"1", magic=magic) + message(3, b"a", b"2", magic=magic))
    inner = [message(i if magic else 4 + i, b"%d" % i, None if i % 2 else b"1", magic=magic) for i in range(4)]
    log.copy(message(7, None, compress_old(codec, b"".join(inner), magic), magic=magic, attributes=codec))
    log.roll()
    log.write(pairs("0=1"))
    log.roll()
    # Each becomes a batch of today's format, whose tombstones have a horizon.
    found = log.clean()
    assert text(found) == "[b] [a=2] [1 2=1 3] [0=1]"
    assert {each.magic for each in found} == {2}
    log.write(pairs("0=2"))
    log.roll()
    assert text(log.clean(after_ms=DAY)) == "[a=2] [2=1] [0=2]"


def test_a_producer_of_which_only_a_marker_is_left(begin: Begin) -> None:
    log = begin()
    log.write(pairs("a=1"), producer_id=7, is_transactional=True)
    log.end_transaction(7, commit=True)
    log.write(pairs("a=2"))
    log.roll()
    assert text(log.clean()) == "[] [commit] [a=2]"


def test_a_pass_from_the_middle_of_a_segment_keeps_committed_transactions(begin: Begin) -> None:
    """A pass that begins in the middle of a segment misses the marker of a transaction that was aborted earlier.
    Kafka's cleaner then treats the producer's next transaction as aborted too, and a key that it deletes reappears. Our
    cleaner knows where the aborted transaction ended."""
    left = {}
    for cleaner in (OURS, KAFKAS):
        log = begin(Limits(map_bytes=24 * 6, index_interval_bytes=1))
        log.write(pairs("a=1"))
        log.write(pairs("b=1"), producer_id=7, is_transactional=True)
        log.end_transaction(7, commit=False)
        for key in "cdefg":
            log.write(pairs(f"{key}=1"))
        log.write(pairs("a"), producer_id=7, is_transactional=True)
        log.end_transaction(7, commit=True)
        log.write(pairs("h=1"))
        log.roll()
        log.clean_alone(cleaner)
        assert log.first_dirty_offset == 7
        log.clean_alone(cleaner)
        log.write(pairs("i=1"), producer_id=7)
        log.roll()
        left[cleaner] = text(log.clean_alone(cleaner, after_ms=DAY))
    assert left[OURS] == "[c=1] [d=1] [e=1] [f=1] [g=1] [commit] [h=1] [i=1]"
    assert left[KAFKAS] == "[a=1] [c=1] [d=1] [e=1] [f=1] [g=1] [commit] [h=1] [i=1]"


def nothing_left_of_an_old_format(begin: Begin) -> Both:
    log = begin()
    log.write(pairs("a=1"))
    log.copy(message(1, None, b"1"))
    return log


def indexes_that_are_full(begin: Begin) -> Both:
    log = begin(Limits(index_interval_bytes=100, segment_index_bytes=72, segment_bytes=10_000))
    for number in range(15):
        log.write([(b"%d" % number, bytes(20 if number % 5 == 0 else 100))])
        if number in (4, 9):
            log.roll()
    return log


@pytest.mark.parametrize(
    ("write", "cause", "left"),
    [
        (nothing_left_of_an_old_format, "Empty batches", [1, 0]),
        (indexes_that_are_full, "a full index", [1] * 15),
    ],
)
def test_logs_with_which_kafkas_cleaner_fails(
    begin: Begin, kafka: KafkaLog, write: Callable[[Begin], Both], cause: str, left: list[int]
) -> None:
    log = write(begin)
    log.roll()
    with pytest.raises(KafkaLogError, match=cause):
        log.clean_alone(KAFKAS)
    kafka.tell("close")
    log = write(begin)
    log.roll()
    assert [len(each.records) for each in log.clean_alone(OURS)] == left


def test_kafka_dump_log_reads_a_compacted_log(begin: Begin) -> None:
    log = begin(Limits(segment_bytes=1000, index_interval_bytes=1), start=ABOVE_INT32)
    log.write(pairs("a=1 b c=1"), compression=3)
    log.write(pairs("a=2 c=2"), compression=4, producer_id=7, is_transactional=True)
    log.end_transaction(7, commit=True)
    log.write(pairs("a=3"), producer_id=7, is_transactional=True)
    log.end_transaction(7, commit=False)
    log.write(pairs("d=1 d=2"), producer_id=8)
    log.write(pairs("d=3 e=1"))
    log.roll()
    left = log.clean_alone(OURS)
    assert text(left) == "[b] [a=2 c=2] [commit] [] [abort] [] [d=3 e=1]"
    log.log.close(NOW)
    files = ",".join(str(path) for path in sorted(log.directory.iterdir()) if path.suffix in SUFFIXES)
    dumped = run("4.4.0", "dump-log", "--deep-iteration", "--print-data-log", "--files", files)
    assert not re.search("Found|Mismatch", dumped), "it tells so of indexes and of the ends of segments"
    found = re.findall(r"^baseOffset: (\d+) lastOffset: (\d+) count: (\d).* isvalid: true$", dumped, re.MULTILINE)
    assert [tuple(map(int, each)) for each in found] == [(*each.offsets, len(each.records)) for each in left]
    assert re.findall(r" key: (\w)(?: payload: (\d))?$", dumped, re.MULTILINE) == [
        ("b", ""),
        *zip("acde", "2231", strict=True),
    ]
