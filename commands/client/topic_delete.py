"""`barnabas topic delete` and `barnabas topic trim`."""

from __future__ import annotations

import argparse
from collections.abc import Collection, Sequence
from typing import Final

from admin.effects.topics import TRIM_REJECTED, Trim, plan_trim, predict_topic_deletion, predict_trim
from admin.protection import refuse_protected
from client.client import Client
from client.errors import ClientError, RefusedError
from client.offsets import UNKNOWN, Offsets, leaders, list_offsets
from client.records import delete_records
from client.topics import delete_many_topics
from commands.arguments import output_format, usage_error
from commands.client.attempts import Attempts
from commands.client.deletions import review_deletions
from commands.terminal.questions import describe_names
from commands.terminal.rows import Column, note, show, warn
from commands.terminal.time_zone import say_time_zone
from common.quantities import LONG_MAX, is_whole_number, parse_timestamp
from protocol.errors import ErrorCode
from protocol.ids import TopicPartition
from protocol.internal_topics import INTERNAL_TOPICS

END: Final = "end"
_TRIM_COLUMNS: Final = (
    Column("topic"),
    Column("partition", is_number=True),
    Column("deleted", "records deleted", is_number=True),
    Column("start_offset", is_number=True),
)


def delete(client: Client, names: Sequence[str], options: argparse.Namespace) -> int:
    attempts, form = Attempts(), output_format(options)
    if not names:
        note("Nothing was deleted: there is no such topic.", form)
        return attempts.code
    refuse_protected(client, names, "deleted")
    _warn_of_internal(names)
    question = f"Delete {describe_names(names, 'topic')}?"
    if review_deletions(client, options, lambda: predict_topic_deletion(client, names), question):
        errors = delete_many_topics(client, names)
        for name in filter(errors.__contains__, names):
            attempts.fail(name, errors[name])
        rows = ({"topic": name, "result": "deleted"} for name in names if name not in errors)
        show(rows, (Column("topic"), Column("result")), form)
    return attempts.code


def _warn_of_internal(names: Sequence[str]) -> None:
    for name in names:
        if topic := INTERNAL_TOPICS.get(name):
            warn(f"{name} is the internal topic of {topic.users}. {topic.loss}")


class _Timestamp(int):
    """A timestamp in milliseconds since 1970. The class distinguishes timestamps from offsets, which are plain ints."""


def parse_before(options: argparse.Namespace) -> int | _Timestamp | None:
    """Returns the offset or timestamp before which records are to be deleted, or None to delete all records."""
    text: str = options.before.strip()
    if text == END:
        return None
    if text.isascii() and text.isdecimal():
        if not is_whole_number(text):
            usage_error(options, f"--before: an offset is at most {LONG_MAX}")
        return int(text)
    say_time_zone("--before", text)
    try:
        return _Timestamp(parse_timestamp(text))
    except argparse.ArgumentTypeError as error:
        usage_error(options, f"--before: {error}; or as an offset, or '{END}'")


def trim(client: Client, names: Sequence[str], before: int | _Timestamp | None, options: argparse.Namespace) -> int:
    attempts = Attempts()
    partitions = _list_partitions(client, names, options.partition)
    plan = plan_trim(client, partitions)
    targets = _find_targets(client, before, plan.ends)
    wanted, refusals = plan.select(targets), plan.list_refusals(targets)
    for name, reason in refusals.items():
        attempts.fail(name, ClientError(reason))
    if len(refusals) == len(names) > 0:
        return attempts.code
    trimmed = sorted({each.topic for each in wanted})
    _warn_of_internal(trimmed)
    question = f"Trim {describe_names(trimmed, 'topic')}?"
    if not review_deletions(client, options, lambda: predict_trim(client, plan, targets), question):
        return attempts.code
    _delete_and_show(
        client, plan, wanted, [each for each in partitions if each.topic not in refusals], attempts, options
    )
    return attempts.code


def trim_read(client: Client, names: Sequence[str], options: argparse.Namespace) -> int:
    from admin.effects.read_records import find_read_records, predict_read_trim

    attempts, form = Attempts(), output_format(options)
    found = find_read_records(client, _list_partitions(client, names, options.partition))
    for name, reason in found.trim.refused.items():
        attempts.fail(name, ClientError(reason))
    for sentence in found.describe_holds():
        note(sentence, form)
    wanted, partitions = found.new_starts, sorted(found.holds)
    trimmed = sorted({each.topic for each in wanted})
    _warn_of_internal(trimmed)
    question = f"Trim {describe_names(trimmed, 'topic')}?"
    if not partitions or not review_deletions(client, options, lambda: predict_read_trim(client, found), question):
        return attempts.code
    if wanted and not options.yes:  # A group may have moved back, or appeared, while the question was waiting.
        found = find_read_records(client, partitions)
        shown, wanted = (
            wanted,
            {key: min(offset, wanted[key]) for key, offset in found.new_starts.items() if key in wanted},
        )
        if wanted != shown:
            for sentence in ("Fewer records are deleted, because something has changed.", *found.describe_holds()):
                note(sentence, form)
    _delete_and_show(client, found.trim, wanted, partitions, attempts, options)
    return attempts.code


def _delete_and_show(
    client: Client,
    plan: Trim,
    wanted: Offsets,
    partitions: Sequence[TopicPartition],
    attempts: Attempts,
    options: argparse.Namespace,
) -> None:
    starts, errors = delete_records(client, wanted) if wanted else ({}, {})
    by_policy = {key for key, error in errors.items() if error.code == ErrorCode.POLICY_VIOLATION}
    for name in sorted({each.topic for each in by_policy}):
        attempts.fail(name, RefusedError(ErrorCode.POLICY_VIOLATION, TRIM_REJECTED))
    for partition in sorted(errors.keys() - by_policy):
        attempts.fail(str(partition), errors[partition])
    rows = [
        {
            "topic": each.topic,
            "partition": each.partition,
            "deleted": max(starts.get(each, 0) - plan.starts[each], 0),
            "start_offset": starts.get(each, plan.starts[each]),
        }
        for each in partitions
        if each not in errors
    ]
    show(rows, _TRIM_COLUMNS, output_format(options))


def _list_partitions(client: Client, names: Collection[str], numbers: Collection[int] | None) -> list[TopicPartition]:
    there = leaders(client, names)
    if numbers is None:
        return sorted(there)
    wanted = [TopicPartition(name, number) for name in names for number in sorted(set(numbers))]
    for partition in wanted:
        if partition not in there:
            count = sum(each.topic == partition.topic for each in there)
            raise ClientError(f"{partition.topic} has no partition {partition.partition}: they are 0 to {count - 1}")
    return wanted


def _find_targets(client: Client, before: int | _Timestamp | None, ends: Offsets) -> Offsets:
    """Returns the offset in each partition before which the records are to be deleted."""
    if before is None:
        return ends
    if isinstance(before, _Timestamp):
        found = list_offsets(client, dict.fromkeys(ends, int(before)))
        # If no record is that recent, all are deleted.
        return {each: ends[each] if found[each].offset == UNKNOWN else found[each].offset for each in found}
    return dict.fromkeys(ends, before)
