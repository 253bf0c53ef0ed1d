"""What may be compared, what proves a difference, and what ends one."""

from struct import pack

import pytest

from broker.repair.comparison.messages import Bounds, NotInSync, Omission, QueryKind, RemovedRecord, TryLater
from broker.repair.comparison.rules import (
    ReplicaFacts,
    compare_digests,
    find_comparable_end,
    find_proof,
    is_difference,
    mark_removed,
    update_hashes,
)
from broker.repair.comparison.search import Search
from storage.damage.digests import LogDigests
from storage.damage.range_reader import RangeDigest, RangeRecords, RecordHash, UnreadableRange


@pytest.mark.parametrize(
    ("epoch", "has_matched", "is_in_isr", "committed_end", "expected"),
    [
        (7, True, True, 0, 10),
        (7, True, False, 15, 15),
        (7, True, True, 25, 20),
        (7, False, True, 15, 10),
        (7, False, False, 15, None),
        (6, True, True, 15, None),
        (8, True, True, 15, None),
    ],
)
def test_only_committed_records_of_one_leader_are_comparable(epoch, has_matched, is_in_isr, committed_end, expected):
    assert find_comparable_end(ReplicaFacts(epoch, has_matched, is_in_isr, 10, 20), 7, committed_end) == expected


def records(text):
    """A blank is a missing record, and a capital one whose offset is uncertain."""
    return [RecordHash(offset, ord(each.lower()), each.islower()) for offset, each in enumerate(text) if each != " "]


@pytest.mark.parametrize("other", ["abcd", "", "a  d", "ab", "abcde", "aXcd", "    x"])
def test_a_missing_or_uncertain_record_proves_nothing(other):
    assert find_proof(records("abcd"), records(other)) is None
    assert find_proof(records(other), records("abcd")) is None


@pytest.mark.parametrize(("other", "offset"), [("xbcd", 0), ("a xx", 2), ("aXcxe", 3)])
def test_the_first_offset_with_two_records_is_the_proof(other, offset):
    assert find_proof(records("abcd"), records(other)) == (offset, ord("abcd"[offset]), ord("x"))


def digests(start, end, shift, *sums, unknown=()):
    return LogDigests(start, end, shift, pack(f"<{len(sums)}Q", *sums), unknown)


OWN = digests(2, 14, 2, 1, 2, 2**64 - 1, 8)
SIZES = [1, 10, 100, 1000]


@pytest.mark.parametrize(
    ("other", "offsets", "expected"),
    [
        (OWN, range(2, 14), (1111, [], [], 0)),
        (digests(2, 14, 3, 3, 7), range(2, 14), (1111, [], [], 0)),
        (digests(2, 14, 3, 3, 6), range(2, 14), (11, [range(8, 14)], [], 0)),
        (digests(3, 13, 2, 0, 2, 2**64 - 1, 0), range(2, 14), (110, [], [range(2, 4), range(12, 14)], 1001)),
        (digests(2, 14, 2, 1, 2, 0, 8, unknown=(2,)), range(2, 14), (1011, [], [range(8, 12)], 100)),
        (digests(2, 14, 2, 0, 0, 2**64 - 1, 0), range(5, 12), (100, [], [range(5, 8)], 10)),
        (None, range(2, 14), (0, [], [range(2, 14)], 1111)),
        (OWN, range(14, 14), (0, [], [], 0)),
    ],
)
def test_digests_are_compared_between_shared_boundaries(other, offsets, expected):
    assert compare_digests(OWN, SIZES, other, offsets) == expected


def test_ranges_that_both_sides_could_not_read_are_not_equal():
    damaged = digests(0, 4, 2, 0, unknown=(0,))
    assert compare_digests(damaged, [0], damaged, range(4)).unknown == [range(4)]


def has(value, is_certain=True):
    return RangeRecords(5, 6, [RecordHash(5, value, is_certain)])


KNOWN = {1: 100, 2: 100, 3: 300}


@pytest.mark.parametrize(
    ("result", "expected"),
    [
        (has(300), 300),
        (has(100), 100),
        (has(400), 400),
        (has(100, False), 100),
        (has(400, False), 300),
        (NotInSync(), 300),
        (TryLater(), 300),
        (RemovedRecord(), 300),
        (UnreadableRange(9), 300),
        (Bounds(5, 5, 6), 300),
        (Bounds(6, 9, 9), None),
        (Bounds(0, 5, 5), None),
        (RangeRecords(5, 6, []), None),
    ],
)
def test_a_broker_leaves_its_side_only_on_evidence(result, expected):
    hashes = update_hashes(KNOWN, [1, 2, 3], 5, {3: result})
    assert hashes.get(3) == expected and hashes[1] == hashes[2] == 100
    assert is_difference(hashes, 1) == (expected not in (100, None))


def test_an_unreachable_replica_stays_and_a_removed_one_goes():
    assert update_hashes(KNOWN, [1, 2, 3], 5, {1: has(100), 2: has(100)}) == KNOWN
    assert update_hashes(KNOWN, [1, 2, 4], 5, {4: has(100)}) == {1: 100, 2: 100, 4: 100}


def test_a_removed_record_counts_until_no_replica_may_serve_one():
    removed = dict.fromkeys([1, 3], RemovedRecord())
    assert update_hashes(KNOWN, [1, 2, 3], 5, removed) == KNOWN
    assert update_hashes(KNOWN, [1, 2, 3], 5, removed | {2: has(100)}) == KNOWN
    assert update_hashes(KNOWN, [1, 2, 3], 5, removed | {2: RemovedRecord()}) == {}
    assert update_hashes(KNOWN, [1, 2, 3], 5, removed | {2: Bounds(6, 9, 9)}) == {}
    assert update_hashes(KNOWN, [1, 3], 5, removed) == {}


def test_only_a_broker_with_that_difference_says_that_its_record_was_removed():
    for result in (Bounds(6, 6, 6), RangeRecords(5, 6, [])):
        assert mark_removed(result, 5, 5) == RemovedRecord()
        assert mark_removed(result, 5, None) == mark_removed(result, 5, 4) == result
    for result in (Bounds(0, 5, 5), Bounds(0, 4, 4), Bounds(5, 5, 6), has(300), NotInSync()):
        assert mark_removed(result, 5, 5) == result


def test_a_broker_without_the_record_reports_nothing():
    assert not is_difference({2: 100, 3: 300}, 1)


def run(search, own, other):
    """Each letter is a batch of 4 KiB. Returns the number of reads."""

    def read(text, kind, start, end):
        found = [each for each in records(text) if start <= each.offset < end]
        if kind is QueryKind.RECORDS:
            return RangeRecords(start, end, found)
        return RangeDigest(start, end, hash(tuple(found)), 4096 * len(found), start)

    reads = 0
    while (wanted := search.next_read) is not None:
        search.take(read(own, *wanted), read(other, *wanted))
        reads += 1
    return reads


def test_a_search_halves_a_range_down_to_the_first_difference():
    search = Search([range(512, 1000), range(512)])
    assert run(search, "a" * 1000, "a" * 100 + " " + "a" * 200 + "x" * 699) < 40
    assert search.proof.offset == 301


@pytest.mark.parametrize("first", [0, 1, 700, 999])
def test_a_search_goes_back_from_the_last_batch(first):
    search = Search([range(999, 1000)], goes_back=True)
    run(search, "a" * 1000, "a" * first + "x" * (1000 - first))
    assert search.proof.offset == first


def test_a_search_gives_up_on_logs_that_were_compacted_differently(monkeypatch):
    monkeypatch.setattr("broker.repair.comparison.search.MISMATCHES_MAX", 16)
    search = Search([range(1000)])
    assert run(search, "a" * 1000, "a " * 500) < 40
    assert search.proof is None and search.omissions == {Omission.COMPACTED}


def test_a_search_skips_what_a_side_lacks():
    search = Search([range(100)])
    for result, start in ((TryLater(), 0), (Bounds(10, 100, 100), 10), (UnreadableRange(20), 20)):
        search.take(result, result)
        assert search.next_read == (QueryKind.DIGEST, start, 100)
    search.take(RangeDigest(20, 30, 1, 5, 20), RangeDigest(20, 40, 2, 9, 20))
    assert search.next_read == (QueryKind.DIGEST, 20, 30)
    search.take(NotInSync(), RangeDigest(20, 30, 1, 5, 20))
    assert search.next_read is None and search.proof is None and not search.equal_bytes
    assert search.omissions == {Omission.DELETED, Omission.DAMAGED, Omission.NOT_IN_SYNC}
    assert search.find_next_offset(range(100), 100) == 20


def test_a_search_tells_where_the_next_one_continues():
    def find_next(other, searched_end=100, **limit):
        search = Search([range(10, 50), range(50, searched_end)], **limit)
        run(search, "a" * 100, other)
        return search.find_next_offset(range(10, 100), searched_end)

    assert find_next("a" * 100) is None
    assert find_next("a" * 100, max_bytes=1) == 50
    assert find_next("a" * 100, searched_end=90) == 90
    assert find_next("a" * 99 + "x") == 99
    for reason, expected in ((Omission.UNREACHABLE, 10), (Omission.UNSUPPORTED, None)):
        search = Search([range(10, 100)])
        search.give_up(reason)
        assert search.find_next_offset(range(10, 100), 100) == expected
