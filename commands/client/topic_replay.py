"""`barnabas topic replay`: sends the dead letters of Spring, Kafka Connect and Kafka Streams back to their topics.

The command reads the pending letters twice, for its preview and to send them, so that its memory does not grow with
their number. After an interrupted run, the next run may send up to 200 dead letters a second time.
"""

from __future__ import annotations

import argparse
import sys
from collections import Counter, defaultdict
from collections.abc import Iterator
from functools import partial
from typing import Final

from admin.dead_letters.replay import ANY_TIME, ReplayResult, TimeRange, describe_overwrites
from admin.dead_letters.topic_replay import Destination, FrameworkLetter, FrameworkLog, Preview, TopicReplay
from admin.stored_records import read_sample
from client.client import Client
from client.cluster import has_cluster_permission
from client.errors import ClientError
from client.offsets import leaders
from client.partitioners import JAVA_PARTITIONER, PARTITIONERS
from commands.arguments import client_of, output_format
from commands.client.replay_options import check_times
from commands.client.replay_output import describe_readers, describe_result, print_message
from commands.connecting.library_settings import library_settings
from commands.records.options import has_chosen_partitioner, merge_properties
from commands.records.partitioner_check import PartitionerCheck
from commands.terminal.questions import confirm, describe_names
from commands.terminal.rows import Column, OutputMode, Row, show, warn
from common.escaping import escape
from common.exits import FAILED, OK
from common.listing import some_of
from common.quantities import pluralize
from common.times import time_text
from protocol.acls import Operation

TABLE_ROWS_MAX: Final = 50
"""How many sent letters a table lists, and how many others. A table keeps all its rows in memory."""
_COLUMNS: Final = (
    Column("letter"),
    Column("topic"),
    Column("partition", is_number=True),
    Column("offset", is_number=True),
    Column("reason", drop_order=1),
    Column("origin", drop_order=2),
    Column("result", is_message=True),
)


def run(options: argparse.Namespace) -> int:
    check_times(options)
    with client_of(options) as client:
        destination = _choose_destination(options)
        log = FrameworkLog(client, options.topic)
        times = TimeRange(options.since, options.until)
        replay = TopicReplay(log, times, reasons=options.reasons, destination=destination, is_dry_run=options.dry_run)
        if destination is not None:
            _check_destination(client, replay, destination, options)
        if blocked := log.find_open_transactions():
            warn(f"a transaction is open in {some_of(blocked)}; the letters after its start wait for a later replay")
        preview = replay.preview()
        if not preview.counts:
            _explain_empty_selection(log, times, options)
            return OK
        _print_preview(log.topic, preview, is_selection=bool(options.reasons) or times != ANY_TIME)
        if preview.sendable:
            warn(*_list_warnings(log, preview))
            topics = describe_names(sorted(preview.failed_groups), "topic")
            confirm(f"Replay {pluralize(preview.sendable, 'dead letter')} to {topics}?", options.yes or options.dry_run)
        return _send(replay, options)


def _choose_destination(options: argparse.Namespace) -> Destination | None:
    properties = merge_properties("producer", options, {}, {})  # Also refuses a misspelt property.
    if options.to is None:
        return None
    partitioner = str(library_settings("producer", properties)["partitioner"])
    if partitioner not in PARTITIONERS:
        raise ClientError(f"Unknown partitioner {escape(partitioner)}: expected one of {', '.join(PARTITIONERS)}")
    return Destination(options.to, partitioner)


def _check_destination(
    client: Client, replay: TopicReplay, destination: Destination, options: argparse.Namespace
) -> None:
    """Raises ClientError if the topic of --to cannot get letters, or if their keys would go to the wrong partitions."""
    topic = destination.topic
    if (obstacle := replay.find_topic_obstacle(topic)) is not None:
        raise ClientError(f"--to: {escape(obstacle)}")
    if destination.partitioner != JAVA_PARTITIONER or has_chosen_partitioner(options):
        return
    partitioner = PartitionerCheck(client, options.result_rule, partial(read_sample, client))
    count = len(leaders(client, [topic]))
    for letter in replay.pending():
        key, value = letter.record.key, letter.record.value
        if key is not None and letter.source is None and replay.find_obstacle(letter) is None:
            partitioner.check(topic, count, key, is_tombstone=value is None)
            if topic in partitioner.checked:
                return


def _explain_empty_selection(log: FrameworkLog, times: TimeRange, options: argparse.Namespace) -> None:
    others = TopicReplay(log, times).preview().counts if options.reasons else ()
    if others:
        reasons = sorted({each.reason or "unknown" for each in others})
        print_message(f"no pending dead letter of {log.topic} has such a reason; they have {some_of(reasons)}")
    else:
        in_range = " in this time range" if times != ANY_TIME else ""
        print_message(f"{log.topic} has no dead letters to replay{in_range}")


def _print_preview(topic: str, preview: Preview, *, is_selection: bool) -> None:
    of_selection = " in this selection" if is_selection else ""
    total = preview.counts.total() + preview.uncounted
    lines = [f"{topic} has {pluralize(total, 'pending dead letter')}{of_selection}:"]
    width = len(f"{total:,}")
    for kind, count in preview.counts.most_common():
        source = "without an origin" if kind.source_topic is None else f"from {kind.source_topic}"
        line = f"  {count:>{width},} {source}, {kind.reason or 'exception unknown'}"
        lines.append(line if kind.obstacle is None else f"{line} (cannot be sent: {kind.obstacle})")
    if preview.uncounted:
        lines.append(f"  {preview.uncounted:>{width},} with other origins or exceptions")
    print(*map(escape, lines), sep="\n", file=sys.stderr)


def _list_warnings(log: FrameworkLog, preview: Preview) -> Iterator[str]:
    yield from describe_overwrites(log.client, preview.failed_groups)
    # A group has processed a record unless it failed on it. So it is spared a warning only if all failures are its own.
    topics_by_group: defaultdict[str, list[str]] = defaultdict(list)
    for topic, groups in sorted(preview.failed_groups.items()):
        only_group = min(groups) if len(groups) == 1 else ""
        topics_by_group[only_group].append(topic)
    for group, topics in topics_by_group.items():
        yield from describe_readers(log.client, group, topics)
    if has_cluster_permission(log.client, Operation.DESCRIBE) is False:
        yield "groups that this user may not describe cannot be listed; those that read the topics get the records too"
    if not log.progress.is_stored:
        yield (
            f"this is the first replay of {log.topic} with this command. Earlier replays by other means are unknown, "
            "so their letters are sent again; --since can leave them out"
        )


def _send(replay: TopicReplay, options: argparse.Namespace) -> int:
    form = output_format(options)
    counts: Counter[str] = Counter()

    def rows() -> Iterator[Row]:
        for result in replay.run():
            outcome = "sent" if result.error is None else "failed"
            counts[outcome] += 1
            if form is not OutputMode.TABLE or counts[outcome] <= TABLE_ROWS_MAX:
                yield _row(result, replay.find_topic(result.letter), is_dry_run=options.dry_run)

    try:
        show(rows(), _COLUMNS, form)
    except ClientError:
        if counts["sent"] and not options.dry_run:
            print_message(f"{pluralize(counts['sent'], 'dead letter')} replayed before the failure")
        raise
    if form is OutputMode.TABLE and any(count > TABLE_ROWS_MAX for count in counts.values()):
        print_message("the table has only the first letters; --json lists all")
    if counts["sent"]:
        verb = "would be replayed" if options.dry_run else "replayed"
        print_message(f"{pluralize(counts['sent'], 'dead letter')} {verb}")
    if counts["failed"]:
        print_message(f"{pluralize(counts['failed'], 'dead letter')} cannot be replayed, and will stay pending")
    return FAILED if counts["failed"] else OK


def _row(result: ReplayResult[FrameworkLetter], topic: str | None, *, is_dry_run: bool) -> Row:
    letter, origin, _ = result
    return {
        "letter": f"{letter.partition.partition}:{letter.record.offset}",
        "topic": topic,
        "partition": None if letter.source is None else letter.source.partition,
        "offset": letter.failure.offset,
        "time": time_text(letter.record.timestamp),
        "reason": letter.failure.reason or None,
        "origin": None if origin is None else origin.value,
        "result": describe_result(result, is_dry_run=is_dry_run),
    }
