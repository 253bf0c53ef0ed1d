"""The decisions of the comparison, as pure functions."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from itertools import pairwise
from typing import NamedTuple

from broker.repair.comparison.messages import Bounds, RemovedRecord, Result
from storage.damage.digests import DigestLookup, LogDigests
from storage.damage.range_reader import RangeRecords, RecordHash


class ReplicaFacts(NamedTuple):
    leader_epoch: int
    has_matched_leader: bool
    """Whether the replica is known not to have diverged. That is so if it is the leader, or if the current leader has
    accepted its fetch without asking the replica to truncate its log.
    """
    is_in_isr: bool
    high_watermark: int
    log_end_offset: int


class Proof(NamedTuple):
    offset: int
    own_hash: int
    other_hash: int


class DigestComparison(NamedTuple):
    equal_bytes: int
    different: list[range]
    unknown: list[range]
    """The offset ranges in which two replicas cannot be compared by their digests (checksums). The replicas have no
    digests with matching start and end offsets for these ranges.
    """
    unknown_bytes: int
    """An upper bound for the size of the `unknown` ranges."""


def find_comparable_end(replica: ReplicaFacts, leader_epoch: int, committed_end: int) -> int | None:
    """Returns the offset up to which a replica must have the same records as the leader of `leader_epoch`.

    `committed_end` is the high watermark that the caller knows. It can be above the replica's own high watermark,
    because a follower learns the high watermark late.

    The result comes from the first matching case:

    1. The replica is in another leader epoch: None.
    2. The replica is the leader, or has fetched from the leader without diverging: the higher of the two high
       watermarks, but at most the replica's log end offset.
    3. The replica is in the ISR: its own high watermark.
    4. The replica is outside the ISR: None.

    None means that even the replica's committed records may differ from the leader's, as after an unclean election or a
    data loss.
    """
    if replica.leader_epoch != leader_epoch:
        return None
    if replica.has_matched_leader:
        return min(max(replica.high_watermark, committed_end), replica.log_end_offset)
    return replica.high_watermark if replica.is_in_isr else None


def compare_digests(
    own: LogDigests, sizes: Sequence[int], other: LogDigests | None, offsets: range
) -> DigestComparison:
    """Compares two replicas' digests over `offsets`, and reports which parts are equal, different or not comparable.

    Each replica has divided its log into offset ranges, with one digest per range. The replicas may have divided their
    logs at different offsets. So a part of the log can be compared only if both replicas have a range boundary at its
    start and at its end.

    `own` must cover all of `offsets`. `sizes` has the size in bytes of each range in `own`.
    """
    here, there = DigestLookup(own), DigestLookup(other or LogDigests(0, 0, 0, b""))
    shared = {each for each in here.numbers.keys() & there.numbers.keys() if offsets.start <= each <= offsets.stop}
    equal_bytes = unknown_bytes = 0
    different, unknown = [], []
    for start, end in pairwise(sorted({offsets.start, offsets.stop, *shared})):
        size = sum(sizes[own.number_of(start) : own.number_of(end - 1) + 1])
        sums = {here.find_sum(start, end), there.find_sum(start, end)} if {start, end} <= shared else {None}
        if None in sums:
            unknown.append(range(start, end))
            unknown_bytes += size
        elif len(sums) == 1:
            equal_bytes += size
        else:
            different.append(range(start, end))
    return DigestComparison(equal_bytes, different, unknown, unknown_bytes)


def find_proof(own: Sequence[RecordHash], other: Sequence[RecordHash]) -> Proof | None:
    """Returns the first offset at which the two replicas have different records, or None.

    Only records whose offset is known to be correct (`is_certain`) are compared.
    """
    others = {each.offset: each.hash for each in other if each.is_certain}
    for record in own:
        if record.is_certain and others.get(record.offset, record.hash) != record.hash:
            return Proof(record.offset, record.hash, others[record.offset])
    return None


def update_hashes(
    known: Mapping[int, int], replicas: Collection[int], offset: int, results: Mapping[int, Result]
) -> dict[int, int]:
    """Updates the hash of each broker's record at `offset`. The replicas are known to differ at that offset.

    `known` has the earlier hashes, and `results` has the brokers' new answers, both by broker id. Returns a copy of
    `known` with these changes:

    - If a broker now has a different record, its hash is replaced.
    - If a broker has no record at the offset, or is no longer in `replicas`, its hash is dropped.
    - If a broker answers `RemovedRecord`, its hash is kept. That answer means that retention or compaction has removed
      the broker's record.

    If all brokers with a remaining hash answer `RemovedRecord`, the result is empty.
    """
    hashes = dict(known)
    for broker_id, result in results.items():
        if _lacks_offset(result, offset):
            hashes.pop(broker_id, None)
        elif isinstance(result, RangeRecords):
            record = result.records[0]
            if record.is_certain or record.hash in known.values():
                hashes[broker_id] = record.hash
    hashes = {broker_id: each for broker_id, each in sorted(hashes.items()) if broker_id in replicas}
    return {} if all(isinstance(results.get(each), RemovedRecord) for each in hashes) else hashes


def mark_removed(result: Result, offset: int, own_difference: int | None) -> Result:
    """Returns `RemovedRecord` if the record at `offset` differed between replicas, and retention or compaction has
    since removed it. Otherwise returns `result` unchanged.

    `result` comes from reading this replica at `offset`. `own_difference` is the offset at which an earlier comparison
    found a differing record in this replica, or None.

    A missing record counts as removed only if `offset` equals `own_difference`. At any other offset, the replica may
    never have had the record. For example, its log may be a fresh copy. A record at or beyond the log end offset never
    counts as removed.
    """
    is_truncated = isinstance(result, Bounds) and offset >= result.log_end_offset
    is_removed = offset == own_difference and _lacks_offset(result, offset) and not is_truncated
    return RemovedRecord() if is_removed else result


def _lacks_offset(result: Result, offset: int) -> bool:
    if isinstance(result, Bounds):
        return not result.start_offset <= offset < result.log_end_offset
    return isinstance(result, RangeRecords) and not result.records


def is_difference(hashes: Mapping[int, int], own_id: int) -> bool:
    """Whether this broker's record differs from another broker's record. `hashes` maps each broker id to the hash of
    its record.

    If this broker is not in `hashes`, the result is False even if the other brokers disagree. Without a record of its
    own, this broker would be unable to recheck the difference later.
    """
    return own_id in hashes and len(set(hashes.values())) > 1
