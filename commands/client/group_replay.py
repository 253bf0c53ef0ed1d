"""`barnabas group replay`: sends the dead letters of a share group back to their source topics.

A dead letter names the topic and offset of the original record, and the command reads the original record at that
offset. But the dead letter has no topic id. If the topic was deleted and created again, the offset may now hold an
unrelated record. The command detects this in one of two ways:

- If the dead letter contains a copy of the original key and value, the record must match that copy.
- Otherwise, the record's timestamp must be at most an hour later than the dead letter's.

After an interrupted run, the next run may send up to 200 dead letters a second time.
"""

from __future__ import annotations

import argparse
import sys
from collections import Counter
from collections.abc import Iterator
from typing import Final

from admin.dead_letters.letters import DeadLetter, DeadLetterQueue
from admin.dead_letters.replay import Origin, Replay, ReplayResult, TimeRange, describe_overwrites
from commands.arguments import client_of, output_format
from commands.client.replay_options import check_times
from commands.client.replay_output import describe_readers, describe_result, print_message
from commands.terminal.questions import confirm
from commands.terminal.rows import Column, Row, show
from common.exits import FAILED, OK
from common.quantities import pluralize
from common.times import time_text

_COLUMNS: Final = (
    Column("topic"),
    Column("partition", is_number=True),
    Column("offset", is_number=True),
    Column("failed", drop_order=1),
    Column("origin", drop_order=2),
    Column("result", is_message=True),
)


def run(options: argparse.Namespace) -> int:
    check_times(options)
    counts: Counter[str] = Counter()

    def rows(replay: Replay) -> Iterator[Row]:
        for result in replay.run():
            if result.error is not None:
                counts["failed"] += 1
            if _lacks_headers(result):
                counts["without headers"] += 1
            yield _row(result, options.dry_run)

    with client_of(options) as client:
        queue = DeadLetterQueue(client, options.name)
        if not options.dry_run:
            queue.progress.copy_shared()
        replay = Replay(queue, TimeRange(options.since, options.until), is_dry_run=options.dry_run)
        topics = sorted({letter.source.topic for letter in replay.pending()})
        if not topics:
            print_message(f"{queue.topic} has no dead letters of group {options.name} to replay")
            return OK
        warnings = [*describe_overwrites(client, topics), *describe_readers(client, options.name, topics)]
        for warning in warnings:
            print_message(f"warning: {warning}")
        if warnings:
            confirm(
                "Replay them anyway?",
                options.yes or options.dry_run or not (sys.stdin.isatty() and sys.stderr.isatty()),
            )
        show(rows(replay), _COLUMNS, output_format(options))
    if counts["without headers"]:
        records = pluralize(counts["without headers"], "record")
        print_message(f"warning: the headers of {records} may be missing, because only copies without headers are left")
    if counts["failed"]:
        print_message(f"{pluralize(counts['failed'], 'dead letter')} cannot be replayed")
    return FAILED if counts["failed"] else OK


def _lacks_headers(result: ReplayResult[DeadLetter]) -> bool:
    return result.error is None and result.origin is Origin.COPY and not result.letter.has_original_headers


def _row(result: ReplayResult[DeadLetter], is_dry_run: bool) -> Row:
    letter, origin, _ = result
    text = describe_result(result, is_dry_run=is_dry_run)
    if _lacks_headers(result):
        text += " without headers"
    return {
        **letter.source._asdict(),
        "offset": letter.source_offset,
        "failed": time_text(letter.record.timestamp),
        "origin": None if origin is None else origin.value,
        "result": text,
    }
