"""`barnabas cluster keep-replica`: keeps one side of replicas that differ, and lets the others copy it.

`admin/replica_sides.py` plans each partition from the brokers' reports, so a repeated command continues. The brokers
make the copies (`broker/repair/recopy.py`).
"""

from __future__ import annotations

import argparse
import sys
import time
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from itertools import islice
from typing import Final, NamedTuple

from msgspec.structs import replace

from admin.replica_sides import (
    ENDING_ADVICE,
    CannotKeepError,
    KeepPlan,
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
from client.elections import elect_leaders
from client.errors import ClientError, UnreachableError
from client.name_matching import unknown_name_error
from client.reassignments import reassign, reassignments
from client.replica_differences import ReportedDifferences, call_recopy, describe_differences
from client.topics import Partition, describe_topics
from commands.clusters.arguments import client_of, output_format
from commands.clusters.attempts import Attempts
from commands.clusters.operations.differences import select_ending, select_reports
from commands.terminal.progress import is_watched, progress
from commands.terminal.questions import confirm, describe_names
from commands.terminal.rows import Column, Row, note, show
from common.escaping import escape
from common.exits import FAILED
from common.quantities import size_text
from protocol.acls import Operation
from protocol.apis import PRIVATE_CLIENT_ID
from protocol.extensions.recopy_call import RecopyLog, RecopyReply, RecopyState
from protocol.extensions.replica_differences import ReplicaDifference
from protocol.ids import TopicPartition, Uuid, uuid_to_string

POLL_S: Final = 0.2
LINE_INTERVAL_S: Final = 10.0
COPY_ATTEMPTS: Final = 3
RETRY_S: Final = 1.0
_PLAN_COLUMNS: Final = (
    Column("topic"),
    Column("partition", is_number=True),
    Column("broker", is_number=True),
    Column("source", "copies from", is_number=True),
    Column("moves_leader", "moves leader"),
    Column("size_bytes", "size", is_number=True, text=size_text),
    Column("result"),
)
_COLUMNS: Final = (*_PLAN_COLUMNS, Column("stray_path", "old log"))


class _Work(NamedTuple):
    name: TopicPartition
    topic_id: Uuid
    before: Partition
    plan: KeepPlan
    source: RecopyReply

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
        }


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
        planner = _Planner(client, reported, options.broker)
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
        for line in _describe_holders(works):
            print(escape(line), file=sys.stderr)
        if options.dry_run:
            return attempts.code
        which = describe_names([str(each.name) for each in works], "partition")
        confirm(f"Keep the records of broker {options.broker} in {which}, and set the other logs aside?", options.yes)
        rows: list[Row] = []
        finished = {}
        for work in works:
            try:
                for row in _keep(client, work):
                    rows.append(row)
                finished[work.name] = work.plan.offset
            except ClientError as error:
                attempts.fail(f"{work.name} is unfinished, and the same command continues it", error)
        show(rows, _COLUMNS, form)
        _wait_until_equal(client, ending | finished, attempts)
    return attempts.code


class _Planner:
    def __init__(self, client: Client, reported: ReportedDifferences, chosen: int) -> None:
        self._client = client
        self._reported = reported
        self._chosen = chosen
        self._moving = reassignments(client)
        self._needed = Counter[tuple[int, str]]()
        """The bytes that the planned copies take in each log directory, since the old logs stay."""

    def plan(self, name: TopicPartition, reports: Sequence[ReplicaDifference]) -> _Work:
        """Changes nothing. Raises CannotKeepError."""
        topic_id, partition = _describe_partition(self._client, name)
        if any(each.topic_id != uuid_to_string(topic_id) for each in reports):
            raise CannotKeepError("the difference is of a deleted topic with this name, and ends by itself")
        if name in self._moving:
            raise CannotKeepError("it is being reassigned: wait for the end of that, or cancel it")
        plan = plan_keep(reports, partition, self._chosen, self._reported.responding)
        if older := [each for each in (plan.source, *plan.copied) if each in self._reported.older]:
            raise CannotKeepError(f"upgrade {describe_brokers(older)} first (Apache Kafka or an older release)")
        call = _build_call(topic_id, partition, plan.offset)
        replies = {each: call_recopy(self._client, each, call) for each in (plan.source, *plan.copied)}
        source = replies[plan.source]
        needed = Counter[tuple[int, str]]()
        for broker, reply in replies.items():
            if reply.state == RecopyState.IDLE and reply.problem is not None:
                raise CannotKeepError(f"broker {broker} is not ready: {reply.problem}")
            if broker != plan.source and reply.state != RecopyState.DONE:
                place = broker, reply.log_dir
                needed[place] = max(source.size_bytes, reply.size_bytes) - reply.copied_bytes
                _check_space(broker, reply, self._needed[place] + needed[place])
        self._needed += needed
        return _Work(name, topic_id, partition, plan, source)


def _check_space(broker: int, reply: RecopyReply, size: int) -> None:
    if reply.usable_bytes is not None and size > reply.usable_bytes:
        raise CannotKeepError(
            f"broker {broker} needs {size_text(size)} in {reply.log_dir} for copies beside its old logs, and has "
            f"{size_text(max(reply.usable_bytes, 0))} above its reserve. Free some space, or enlarge the disk"
        )


def _describe_holders(works: Sequence[_Work]) -> list[str]:
    lines = (
        line
        for each in works
        for line in describe_other_holders(
            each.name.topic, is_tiered=each.source.is_tiered, has_backup=each.source.has_backup
        )
    )
    return list(dict.fromkeys(lines))


def _describe_partition(client: Client, name: TopicPartition) -> tuple[Uuid, Partition]:
    [topic] = describe_topics(client, [name.topic])
    for each in topic.partitions:
        if each.number == name.partition:
            return topic.id, each
    raise CannotKeepError("it no longer exists")


def _build_call(topic_id: Uuid, partition: Partition, offset: int) -> RecopyLog:
    return RecopyLog(
        topic_id=topic_id,
        partition=partition.number,
        offset=offset,
        leader_id=-1 if partition.leader is None else partition.leader,
        leader_epoch=partition.leader_epoch,
    )


def _keep(client: Client, work: _Work) -> Iterator[Row]:
    """After a failure, the source stays the preferred leader, so that consumers read the chosen records."""
    is_reordered = work.plan.order != work.before.replicas
    if is_reordered:
        _reorder(client, work.name, work.plan.order)
    for broker in work.plan.copied:
        yield work.build_row(broker, "copied", _copy(client, work, broker).stray_path)
    if is_reordered:
        _reorder(client, work.name, work.before.replicas)


def _reorder(client: Client, name: TopicPartition, order: Sequence[int]) -> None:
    if name in reassignments(client) or set(_describe_partition(client, name)[1].replicas) != set(order):
        raise CannotKeepError("it has been reassigned meanwhile")
    for error in reassign(client, {name: order}, keeps_replication_factor=True).values():
        raise error


def _elect_source(client: Client, work: _Work) -> Partition:
    def attempt() -> Partition:
        _, partition = _describe_partition(client, work.name)
        if partition.leader == work.plan.source:
            return partition
        _, refused = elect_leaders(client, [work.name])
        for error in refused.values():
            raise CannotKeepError(f"broker {work.plan.source} cannot lead: {error}")
        time.sleep(POLL_S)
        _, partition = _describe_partition(client, work.name)
        if partition.leader != work.plan.source:
            raise UnreachableError(f"Broker {work.plan.source} does not lead {work.name} yet")
        return partition

    return client.retry(attempt)


def _copy(client: Client, work: _Work, broker: int) -> RecopyReply:
    """Tries again after an election or a restart, each of which ends a copy."""
    for attempt in range(COPY_ATTEMPTS):
        time.sleep(RETRY_S * attempt)
        call = _build_call(work.topic_id, _elect_source(client, work), work.plan.offset)
        reply = _follow_copy(client, work, broker, call)
        if reply.state == RecopyState.DONE:
            return reply
    raise CannotKeepError(f"broker {broker} keeps its old log: {reply.problem or 'it has restarted'}")


def _follow_copy(client: Client, work: _Work, broker: int, call: RecopyLog) -> RecopyReply:
    total = work.source.size_bytes
    line_due_s = time.monotonic() + LINE_INTERVAL_S
    reply = call_recopy(client, broker, replace(call, starts=True))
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


def _wait_until_equal(client: Client, resolved: Mapping[TopicPartition, int], attempts: Attempts) -> None:
    """Waits for as long as the brokers' comparison makes progress, and fails the partitions that are not equal then.
    `resolved` has the offsets whose reports may be outdated. A difference after such an offset is a new one."""
    rows: list[ReplicaDifference] = []
    until_s, line_due_s = 0.0, time.monotonic() + LINE_INTERVAL_S
    while resolved:
        reported = describe_differences(client).rows
        before, rows = rows, [each for each in reported if TopicPartition(each.topic, each.partition) in resolved]
        if set(rows) - set(before):
            until_s = time.monotonic() + client.api_timeout_s
        differing = {name for name, found in group_reports(rows).items() if found[-1].offset > resolved[name]}
        if all((each.topic, each.partition) in differing for each in rows) or time.monotonic() >= until_s:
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
