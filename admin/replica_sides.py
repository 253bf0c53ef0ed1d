"""Merges the brokers' reports of differing replicas, and plans `barnabas cluster keep-replica`. Pure.

When the replicas of a partition differ at an offset, the brokers that have the same record there form a *side*.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Sequence
from typing import Final, NamedTuple

from client.errors import ClientError
from client.topics import Partition
from protocol.extensions.recopy_call import RecopyReply
from protocol.extensions.replica_differences import ReplicaDifference
from protocol.ids import TopicPartition
from protocol.internal_topics import COORDINATOR_TOPICS, REMOTE_LOG_METADATA_TOPIC, SCHEMAS_TOPIC

type Reports = dict[TopicPartition, list[ReplicaDifference]]
"""The brokers' reports of differing replicas, by partition.

Each list is sorted by ascending offset. At equal offsets, the report that names the most brokers comes first.
"""

ENDING_ADVICE: Final = "wait: the brokers compare them while all replicas are in sync"

_READERS: Final = {
    **dict.fromkeys(COORDINATOR_TOPICS, "Its coordinator loads the kept records by itself."),
    SCHEMAS_TOPIC: "Restart each schema registry afterwards: it may have read the other records.",
    REMOTE_LOG_METADATA_TOPIC: "Restart the brokers afterwards, one at a time: they may have read the other records.",
}


class CannotKeepError(ClientError):
    """`keep-replica` cannot make the other replicas match the chosen one at the moment."""


class KeepPlan(NamedTuple):
    offset: int
    kept: list[int]
    source: int
    """The broker whose replica is kept. It leads the partition while the other brokers copy its log."""
    order: list[int]
    """The replica list that the partition has while the other brokers copy the log from the broker `source`.

    `source` is first, so that it stays the leader even after a preferred leader election.
    """
    copied: list[int]
    """The brokers that must copy their replica again from `source`, in the order in which they do so."""


def group_reports(rows: Iterable[ReplicaDifference]) -> Reports:
    """Groups the reports of differing replicas by partition, leaving out differences that are resolved."""
    reports: Reports = defaultdict(list)
    for row in sorted(rows, key=lambda each: (each.offset, -sum(map(len, each.sides)), each.sides)):
        if row.compared_offset is None:
            reports[TopicPartition(row.topic, row.partition)].append(row)
    return dict(sorted(reports.items()))


def find_ending(rows: Collection[ReplicaDifference]) -> dict[TopicPartition, int]:
    """Returns the partitions whose replicas seem to be repaired, but are not fully verified yet.

    Suppose that replicas differed at offset 100, and now agree there. Later offsets may still differ, so the brokers
    keep their report open while they compare the rest of the log. Each partition in the result maps to the offset that
    the brokers' comparison has reached.
    """
    reports = group_reports(rows)
    ending: dict[TopicPartition, int] = {}
    for row in rows:
        if row.compared_offset is not None and (name := TopicPartition(row.topic, row.partition)) not in reports:
            ending[name] = min(row.compared_offset, ending.get(name, row.compared_offset))
    return dict(sorted(ending.items()))


def describe_ending(name: TopicPartition, offset: int) -> str:
    return f"{name} had different records, and those from offset {offset} on have not been compared again yet"


def describe_brokers(ids: Sequence[int]) -> str:
    *others, last = ids
    return f"brokers {', '.join(map(str, others))} and {last}" if others else f"broker {last}"


def find_side(reports: Sequence[ReplicaDifference], chosen: int) -> set[int]:
    """Returns the brokers whose replica has the same records as the one on broker `chosen`.

    A broker is included if at least one report says that its replica and the chosen replica are equal. But the broker
    is left out if any report says that they differ.
    """
    equal, different = set[int](), set[int]()
    for side in (side for report in reports for side in report.sides):
        (equal if chosen in side else different).update(side)
    return equal - different | equal & {chosen}


def plan_keep(
    reports: Sequence[ReplicaDifference], partition: Partition, chosen: int, running: Collection[int]
) -> KeepPlan:
    """Plans how to make all replicas of a partition match the one on broker `chosen`. Raises CannotKeepError."""
    replicas = partition.replicas
    side = find_side(reports, chosen)
    if chosen not in replicas:
        raise CannotKeepError(f"broker {chosen} has no replica of it: choose among {describe_brokers(replicas)}")
    if chosen not in side:
        raise CannotKeepError(f"the replica of broker {chosen} has not been compared: choose a broker of one side")
    if down := [each for each in replicas if each not in running]:
        raise CannotKeepError(f"all its replicas must run: start {describe_brokers(down)}, or decommission a lost one")
    kept = [each for each in replicas if each in side]
    in_sync = [each for each in kept if each in partition.isr]
    if not in_sync:
        raise CannotKeepError(
            f"the side of broker {chosen} is not in sync, so it may lack acknowledged records. Wait until it is. If it "
            'never catches up, only `barnabas keep-history` can keep it ("Two histories of metadata" in fix/repair.md)'
        )
    source = next(each for each in (partition.leader, chosen, *in_sync) if each in in_sync)
    assert source is not None
    # The difference ends with the last compared replica, and an interrupted command must find it until then.
    compared = {each for report in reports for side in report.sides for each in side}
    return KeepPlan(
        offset=reports[0].offset,
        kept=kept,
        source=source,
        order=[source, *(each for each in replicas if each != source)],
        copied=sorted(set(replicas) - side, key=lambda each: (each in compared, each)),
    )


def describe_tiered_records(name: TopicPartition, broker: int, reply: RecopyReply) -> Iterator[str]:
    """Yields warnings if tiered storage still has records from the replicas that `keep-replica` discards.

    The warnings list the offsets of those records, and any offsets that could not be checked.
    """
    for ranges, verb in (
        (reply.wrong_offsets, "has"),
        (reply.unchecked_offsets, "could not be compared, and may have"),
    ):
        if ranges:
            offsets = ", ".join(str(first) if first == last else f"{first} to {last}" for first, last in ranges)
            yield f"{name}: Tiered storage {verb} the other side's records at these offsets: {offsets}."
    if reply.wrong_offsets or reply.unchecked_offsets:
        place = f"saved in {reply.stray_path} on broker {broker}" if reply.stray_path else "not saved"
        yield f"{name}: Restores get the tiered records, as consumers will. The kept local ones are {place}."


def describe_other_holders(topic: str, *, is_tiered: bool, has_backup: bool) -> Iterator[str]:
    """Yields warnings about other places that may still have the records that `keep-replica` discards.

    Consumers, tiered storage and the backup can have copies.
    """
    yield f"{topic}: {_READERS.get(topic, 'Consumers may already have read the other records.')}"
    if is_tiered:
        yield (
            f"{topic}: Segments in tiered storage stay as they are. If the other side has uploaded one, consumers get "
            "its records once the local segment is deleted."
        )
    if has_backup:
        yield "The backup uploads the kept logs again, and is incomplete until then. Its older points stay as they are."
