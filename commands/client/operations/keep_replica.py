"""`barnabas cluster keep-replica`: repairs a partition whose replicas hold different records, by keeping one replica
and copying its log to the other brokers.

`admin/replica_sides.py` plans each partition's repair from the brokers' current reports, so running the command again
resumes an interrupted repair. `replica_copies.py` carries the plans out.
"""

from __future__ import annotations

import argparse
import sys
import time
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from itertools import islice
from typing import Final

from admin.replica_sides import (
    ENDING_ADVICE,
    CannotKeepError,
    describe_brokers,
    describe_ending,
    describe_other_holders,
    find_ending,
    group_reports,
    plan_keep,
)
from client.advice import command
from client.client import Client
from client.cluster import check_cluster_permission
from client.errors import ClientError
from client.name_matching import unknown_name_error
from client.reassignments import reassignments
from client.replica_differences import ReportedDifferences, call_recopy, describe_differences
from commands.arguments import client_of, output_format
from commands.client.attempts import Attempts
from commands.client.operations.differences import select_ending, select_reports
from commands.client.operations.replica_copies import (
    LINE_INTERVAL_S,
    RETRY_S,
    PartitionWork,
    build_call,
    describe_partition,
    keep_side,
)
from commands.terminal.questions import confirm, describe_names
from commands.terminal.rows import Column, Row, note, show
from common.escaping import escape
from common.exits import FAILED
from common.quantities import size_text
from protocol.acls import Operation
from protocol.apis import PRIVATE_CLIENT_ID
from protocol.extensions.recopy_call import RecopyReply, RecopyState
from protocol.extensions.replica_differences import ReplicaDifference
from protocol.ids import TopicPartition, uuid_to_string

RECHECK_S: Final = 12.0
_PLAN_COLUMNS: Final = (
    Column("topic"),
    Column("partition", is_number=True),
    Column("broker", is_number=True),
    Column("source", "copies from", is_number=True),
    Column("moves_leader", "moves leader", drop_order=2),
    Column("size_bytes", "size", is_number=True, text=size_text, drop_order=1),
    Column("result"),
)
_COLUMNS: Final = (*_PLAN_COLUMNS, Column("stray_path", "old log", is_message=True))


def run(options: argparse.Namespace) -> int:
    options.client_properties = [f"client.id={PRIVATE_CLIENT_ID}"]
    form, attempts = output_format(options), Attempts()
    with client_of(options) as client:
        for operation in (Operation.ALTER, Operation.CLUSTER_ACTION):
            check_cluster_permission(client, operation)
        reported = describe_differences(client)
        if options.broker not in (known := sorted([*reported.responding, *reported.silent])):
            raise unknown_name_error(str(options.broker), map(str, known), "broker")
        reports = select_reports(client, reported, options.names)
        ending = select_ending(client, reported, options.names)
        if not reports:
            if options.dry_run:
                for name, offset in ending.items():
                    note(f"{describe_ending(name, offset)}.", form)
            else:
                _wait_until_equal(client, ending, attempts)
            if not attempts.code:
                note("No difference is known, so nothing is copied.", form)
            return FAILED if reported.silent else attempts.code
        planner = _Planner(client, reported, options.broker, discards=options.discard)
        works = []
        for name, of_partition in reports.items():
            try:
                works.append(planner.plan(name, of_partition))
            except CannotKeepError as error:
                attempts.fail(str(name), error)
        if not works:
            return attempts.code
        if options.dry_run:
            show((work.build_row(each, "planned") for work in works for each in work.plan.copied), _PLAN_COLUMNS, form)
        for line in (*_describe_holders(works), *_describe_deletions(works)):
            print(escape(line), file=sys.stderr)
        if options.dry_run:
            return attempts.code
        which = describe_names([str(each.name) for each in works], "partition")
        deletion = ", or delete records for which a disk has no room" if options.discard else ""
        question = f"Keep the records of broker {options.broker} in {which}, and set the other logs aside{deletion}?"
        confirm(question, options.yes)
        rows: list[Row] = []
        finished = {}
        for work in works:
            try:
                for row in keep_side(client, work):
                    rows.append(row)
                finished[work.name] = work.plan.offset
            except ClientError as error:
                attempts.fail(f"{work.name} is unfinished, and the same command continues it", error)
        show(rows, _COLUMNS, form)
        _wait_until_equal(client, ending | finished, attempts)
    return attempts.code


class _Planner:
    def __init__(self, client: Client, reported: ReportedDifferences, chosen: int, *, discards: bool) -> None:
        self._discards = discards
        self._client = client
        self._reported = reported
        self._chosen = chosen
        self._moving = reassignments(client)
        self._needed = Counter[tuple[int, str]]()
        """The disk space in bytes that the planned replica copies need, by (broker, log directory).

        The size of the replica's old log is not subtracted, because the broker keeps the old log beside the copy.
        """

    def plan(self, name: TopicPartition, reports: Sequence[ReplicaDifference]) -> PartitionWork:
        """Plans the repair of one partition, without changing anything. Raises CannotKeepError if it cannot be repaired
        now.
        """
        topic_id, partition = describe_partition(self._client, name)
        if any(each.topic_id != uuid_to_string(topic_id) for each in reports):
            raise CannotKeepError("the difference is of a deleted topic with this name, and ends by itself")
        if name in self._moving:
            raise CannotKeepError("it is being reassigned: wait for that to finish, or cancel it")
        plan = plan_keep(reports, partition, self._chosen, self._reported.responding)
        if foreign := [each for each in (plan.source, *plan.copied) if each in self._reported.apache_kafka]:
            raise CannotKeepError(f"replace Apache Kafka with Barnabas on {describe_brokers(foreign)} first")
        call = build_call(topic_id, partition, plan.offset)
        brokers = [each for each in self._reported.responding if each not in self._reported.apache_kafka]
        replies = {each: call_recopy(self._client, each, call) for each in brokers}
        source = replies[plan.source]
        needed = Counter[tuple[int, str]]()
        discarded = []
        for broker in (plan.source, *plan.copied):
            reply = replies[broker]
            if reply.state == RecopyState.IDLE and reply.problem is not None:
                raise CannotKeepError(f"broker {broker} is not ready: {reply.problem}")
            if broker != plan.source and reply.state != RecopyState.DONE:
                place = broker, reply.log_dir
                size = max(source.size_bytes, reply.size_bytes) - reply.copied_bytes
                if self._must_discard(broker, reply, self._needed[place] + size):
                    discarded.append(broker)
                else:
                    needed[place] = size
        self._needed += needed
        return PartitionWork(name, topic_id, partition, plan, source, brokers, self._discards, discarded)

    def _must_discard(self, broker: int, reply: RecopyReply, size: int) -> bool:
        """Whether `broker` must delete its old log of the partition to make room for a copy of the chosen replica.

        `size` is the space needed in bytes. It covers this copy, plus the copies already planned in the same log
        directory. The old log may be deleted only with --discard. Raises CannotKeepError if there is no room and the
        old log cannot be deleted.
        """
        if reply.usable_bytes is None or size <= reply.usable_bytes:
            return False
        if self._discards:
            return True
        raise CannotKeepError(
            f"broker {broker} needs {size_text(size)} in {reply.log_dir} for copies beside its old logs, and has "
            f"{size_text(max(reply.usable_bytes, 0))} above its reserve. Free some space, or "
            "let --discard delete its old log"
        )


def _describe_deletions(works: Sequence[PartitionWork]) -> Iterator[str]:
    for work in works:
        if work.discarded:
            yield (
                f"{work.name}: The old log of {describe_brokers(work.discarded)} is deleted for lack of room. The "
                "partition has fewer replicas until a reassignment has copied it again."
            )


def _describe_holders(works: Sequence[PartitionWork]) -> list[str]:
    lines = (
        line
        for each in works
        for line in describe_other_holders(
            each.name.topic, is_tiered=each.source.is_tiered, has_backup=each.source.has_backup
        )
    )
    return list(dict.fromkeys(lines))


def _wait_until_equal(client: Client, resolved: Mapping[TopicPartition, int], attempts: Attempts) -> None:
    """Waits until the brokers stop reporting that the repaired partitions' replicas differ.

    `resolved` maps each repaired partition to the offset at which its replicas differed.

    After a repair, the brokers need time to compare the replicas again. Meanwhile they may still report a difference,
    at that offset or a later one. Their reports change as the comparison advances. If the reports stop changing for a
    while, this function gives up. It then records a failure in `attempts` for each partition whose replicas are still
    reported to differ.
    """
    rows: list[ReplicaDifference] = []
    changed_s, line_due_s = 0.0, time.monotonic() + LINE_INTERVAL_S
    while resolved:
        reported = describe_differences(client).rows
        before, rows = rows, [each for each in reported if TopicPartition(each.topic, each.partition) in resolved]
        if set(rows) - set(before):
            changed_s = time.monotonic()
        differing = {name for name, found in group_reports(rows).items() if found[-1].offset > resolved[name]}
        are_new = all((each.topic, each.partition) in differing for each in rows)
        if not rows or time.monotonic() - changed_s >= (RECHECK_S if are_new else client.api_timeout_s):
            break
        if time.monotonic() >= line_due_s:
            line_due_s += LINE_INTERVAL_S
            for name, offset in islice(find_ending(rows).items(), 1):
                print(f"The brokers have compared {name} up to offset {offset}.", file=sys.stderr)
        time.sleep(RETRY_S)
    for name, (report, *_) in group_reports(rows).items():
        look = command("cluster", "differences", names=(f"{name.topic}:{name.partition}",))
        attempts.fail(str(name), ClientError(f"its replicas still differ, at offset {report.offset}: see `{look}`"))
    for name, offset in find_ending(rows).items():
        attempts.fail(str(name), ClientError(f"{describe_ending(name, offset)}; {ENDING_ADVICE}"))
