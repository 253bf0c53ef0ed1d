"""Carries out the plan of `barnabas cluster keep-replica` for one partition.

The partition's replicas hold different records, and the user has chosen the replica to keep. The steps are:

1. The chosen replica becomes the leader. Every broker is told of the choice, because the backup must hold the chosen
   replica's records.
2. For a tiered topic, the leader saves a copy of any records that tiered storage lacks. Local retention resumes after
   the repair, and these records would otherwise be lost.
3. The differing replicas copy the leader's log. Each keeps its old log beside the copy (`broker/repair/recopy.py`).
4. A replica without room for both logs is instead removed from the partition, which deletes its old log. It is then
   added again.
"""

from __future__ import annotations

import sys
import time
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from typing import Final, NamedTuple

from msgspec.structs import replace

from admin.replica_sides import (
    CannotKeepError,
    KeepPlan,
    describe_brokers,
    describe_tiered_records,
    group_reports,
)
from client.advice import command
from client.client import Client
from client.elections import elect_leaders
from client.errors import UnreachableError
from client.reassignments import reassign, reassignments
from client.replica_differences import call_recopy, describe_differences
from client.topics import Partition, describe_topics
from commands.terminal.progress import is_watched, progress
from commands.terminal.rows import Row
from common.escaping import escape
from common.interrupts import cleanup_on_interrupt
from common.quantities import size_text
from protocol.extensions.recopy_call import RecopyLog, RecopyReply, RecopyState
from protocol.ids import TopicPartition, Uuid

POLL_S: Final = 0.2
LINE_INTERVAL_S: Final = 10.0
COPY_ATTEMPTS: Final = 3
RETRY_S: Final = 1.0


class PartitionWork(NamedTuple):
    name: TopicPartition
    topic_id: Uuid
    before: Partition
    plan: KeepPlan
    source: RecopyReply
    brokers: list[int]
    """The running Barnabas brokers, which all store which replica the user chose to keep."""
    may_discard: bool
    discarded: list[int]
    """The brokers that must delete their old log before copying, because they have no room for both logs."""

    def build_row(self, broker: int, result: str, stray_path: str | None = None) -> Row:
        return {
            "topic": self.name.topic,
            "partition": self.name.partition,
            "offset": self.plan.offset,
            "broker": broker,
            "source": self.plan.source,
            "moves_leader": self.before.leader != self.plan.source,
            "size_bytes": self.source.size_bytes,
            "result": result,
            "stray_path": stray_path,
            "wrong_offsets": [list(each) for each in self.source.wrong_offsets],
            "unchecked_offsets": [list(each) for each in self.source.unchecked_offsets],
            "kept_path": self.source.stray_path,
        }


def describe_partition(client: Client, name: TopicPartition) -> tuple[Uuid, Partition]:
    [topic] = describe_topics(client, [name.topic])
    for each in topic.partitions:
        if each.number == name.partition:
            return topic.id, each
    raise CannotKeepError("it no longer exists")


def build_call(topic_id: Uuid, partition: Partition, offset: int) -> RecopyLog:
    return RecopyLog(
        topic_id=topic_id,
        partition=partition.number,
        offset=offset,
        leader_id=-1 if partition.leader is None else partition.leader,
        leader_epoch=partition.leader_epoch,
    )


def keep_side(client: Client, work: PartitionWork) -> Iterator[Row]:
    """Makes a partition's differing replicas copy the replica that the user chose to keep.

    Yields a result row for each broker. If this function fails, the chosen replica stays the preferred leader, so that
    consumers keep reading from it.
    """
    is_reordered = work.plan.order != work.before.replicas
    if is_reordered:
        _reorder(client, work.name, work.plan.order)
    if work.source.is_tiered:
        work = work._replace(source=_copy(client, work, work.plan.source))
        for line in describe_tiered_records(work.name, work.plan.source, work.source):
            print(escape(line), file=sys.stderr)
    for broker in work.plan.copied:
        if broker not in work.discarded:
            yield work.build_row(broker, "copied", _copy(client, work, broker).stray_path)
    if work.discarded:
        _discard_logs(client, work)
        yield from (work.build_row(each, "discarded") for each in work.discarded)
    elif is_reordered:
        _reorder(client, work.name, work.before.replicas)


def _discard_logs(client: Client, work: PartitionWork) -> None:
    """Makes the brokers in `work.discarded` delete their logs of the partition.

    The function removes their replicas from the partition, and then adds the replicas again.

    All these replicas are removed before any is added again. The reason is tiered storage. While any replica differs
    from the leader, uploads are paused and the leader's local log cannot shrink. If the replicas were handled one at a
    time, the first replica would be added again while the others still differ. That replica would have to copy the
    leader's whole local log, and might not have room for that.
    """
    name, replicas = work.name, work.before.replicas
    remaining = [each for each in work.plan.order if each not in work.discarded]

    def is_in_sync() -> bool:
        return set(remaining) <= set(describe_partition(client, name)[1].isr)

    def are_deleted() -> bool:
        # A broker that still knew its side would take the new log for the old one.
        reported = describe_differences(client)
        reports = group_reports(reported.rows).get(name, [])
        holders = {each for report in reports for side in report.sides for each in side}.union(reported.silent)
        return not any(each in holders or call_recopy(client, each, call).log_dir for each in work.discarded)

    _wait_for(client, is_in_sync, f"the replicas of {describe_brokers(remaining)} are not all in sync")
    call = _announce_choice(client, work)
    _check_not_reassigned(client, name, replicas)
    for broker in work.discarded:
        call_recopy(client, broker, replace(call, discards=True))
    restore = command(
        "cluster",
        "reassign",
        "--brokers",
        ",".join(map(str, work.brokers)),
        "-r",
        str(len(replicas)),
        names=(name.topic,),
    )
    print(
        escape(f"{name}: Removing {describe_brokers(work.discarded)}. If this command ends early, run `{restore}`."),
        file=sys.stderr,
    )
    try:
        with cleanup_on_interrupt(partial(_assign, client.clone(), name, work.plan.order)):
            _assign(client, name, remaining)
            _wait_for(client, are_deleted, f"the old log of {describe_brokers(work.discarded)} is not deleted yet")
    except BaseException:
        _assign(client, name, work.plan.order)
        raise
    _assign(client, name, replicas)


def _wait_for(client: Client, is_done: Callable[[], bool], problem: str) -> None:
    until_s = time.monotonic() + client.api_timeout_s
    while not is_done():
        if time.monotonic() >= until_s:
            raise CannotKeepError(problem)
        time.sleep(RETRY_S)


def _assign(client: Client, name: TopicPartition, replicas: Sequence[int]) -> None:
    if refused := reassign(client, {name: replicas}):
        raise next(iter(refused.values()))


def _check_not_reassigned(client: Client, name: TopicPartition, order: Sequence[int]) -> None:
    if name in reassignments(client) or set(describe_partition(client, name)[1].replicas) != set(order):
        raise CannotKeepError("it has been reassigned meanwhile")


def _reorder(client: Client, name: TopicPartition, order: Sequence[int]) -> None:
    _check_not_reassigned(client, name, order)
    if refused := reassign(client, {name: order}, keeps_replication_factor=True):
        raise next(iter(refused.values()))


def _elect_source(client: Client, work: PartitionWork) -> Partition:
    def attempt() -> Partition:
        _, partition = describe_partition(client, work.name)
        if partition.leader == work.plan.source:
            return partition
        _, refused = elect_leaders(client, [work.name])
        if refused:
            error = next(iter(refused.values()))
            raise CannotKeepError(f"broker {work.plan.source} cannot lead: {error}")
        time.sleep(POLL_S)
        _, partition = describe_partition(client, work.name)
        if partition.leader != work.plan.source:
            raise UnreachableError(f"Broker {work.plan.source} does not lead {work.name} yet")
        return partition

    return client.retry(attempt)


def _announce_choice(client: Client, work: PartitionWork) -> RecopyLog:
    """Elects the user's chosen replica as the partition's leader, and tells every broker about the choice.

    Even a broker without a replica of the partition is told. An uninformed broker could report the cluster's backup as
    ok before the backup has the chosen replica's records.

    Returns a RecopyLog request for the partition, with the new leader and leader epoch filled in.
    """
    call = build_call(work.topic_id, _elect_source(client, work), work.plan.offset)
    for broker in work.brokers:
        call_recopy(client, broker, replace(call, is_chosen=True))
    return call


def _copy(client: Client, work: PartitionWork, broker: int) -> RecopyReply:
    """Makes `broker` copy the chosen replica's log, and waits for the result.

    `broker` may also be the broker that holds the chosen replica. Instead of copying, it then looks for records that
    tiered storage lacks, and saves them in a separate folder (a stray log).

    An election or a restart aborts a copy, so a failed attempt is retried.
    """
    for attempt in range(COPY_ATTEMPTS):
        time.sleep(RETRY_S * attempt)
        call = _announce_choice(client, work)
        if broker == work.plan.source:
            call = replace(call, is_chosen=True, discards=work.may_discard)
        reply = _follow_copy(client, work, broker, call)
        if reply.state == RecopyState.DONE:
            return reply
    outcome = "cannot save the records that tiered storage lacks" if broker == work.plan.source else "keeps its old log"
    raise CannotKeepError(f"broker {broker} {outcome}: {reply.problem or 'it has restarted'}")


def _follow_copy(client: Client, work: PartitionWork, broker: int, call: RecopyLog) -> RecopyReply:
    total = work.source.size_bytes
    line_due_s = time.monotonic() + LINE_INTERVAL_S
    reply = call_recopy(client, broker, replace(call, starts=True))
    if broker == work.plan.source:
        print(f"Broker {broker} compares {work.name} with tiered storage.", file=sys.stderr)
        while reply.state == RecopyState.COPYING:
            time.sleep(POLL_S)
            reply = call_recopy(client, broker, call)
        return reply
    with progress(f"copying {work.name} to broker {broker}", total) as advance:
        while reply.state == RecopyState.COPYING:
            time.sleep(POLL_S)
            reply = call_recopy(client, broker, call)
            advance(reply.copied_bytes)
            if not is_watched() and time.monotonic() >= line_due_s:
                line_due_s += LINE_INTERVAL_S
                done = f"{size_text(reply.copied_bytes)} of {size_text(total)}"
                print(f"Broker {broker} has copied {done} of {work.name}.", file=sys.stderr)
    return reply
