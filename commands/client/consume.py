"""`barnabas consume`: prints the records of topics.

If a partition cannot be read to its end, the command still reads the others, and applies the result rule at the end.
"""

from __future__ import annotations

import argparse
import gc
import signal
import sys
from collections.abc import Callable, Mapping
from functools import partial
from typing import TYPE_CHECKING, BinaryIO, Final, NamedTuple

from admin.formats import FORMATS, FormatError, check_name
from admin.json_lines import json_lines, safe_json_lines
from admin.offsets import END, HELP, START, OffsetSpecKind, is_reversed, parse_offset_spec, resolve_offsets
from client.advice import command
from client.offsets import leaders
from client.topics import topic_names
from commands.arguments import client_of, output_format, usage_error
from commands.connecting.library_settings import library_settings
from commands.records.deleted_offsets import describe_deleted_start, describe_deleted_unread
from commands.records.file_options import add_output, check_file_options
from commands.records.open_transactions import ALL_TIMES, TransactionWait, add_transaction_wait
from commands.records.options import CSV, JSON, add_client, merge_properties, record_format
from commands.records.printer import Print, printer, table_printer
from commands.records.selection import Selection, describe_partitions
from commands.records.standalone_consumer import TIMES, StandaloneConsumer
from commands.result_rule import ResultRule, add_allow_partial
from commands.schemas.locator import add_registry
from commands.terminal.rows import OutputMode, warn
from commands.terminal.time_zone import saying_time_zone
from common.exits import OK, SIGNALLED
from common.quantities import INT_MAX, is_whole_number

if TYPE_CHECKING:
    from admin.columns import Records
    from client.client import Client
    from commands.records.bounded_read_loop import BoundedReadLoop, Bounds
    from commands.records.read_loop import ReadLoop
    from commands.records.record_source import RecordSource
    from protocol.ids import TopicPartition

READ_COMMITTED: Final = "read_committed"

WAIT_AT_END_MS: Final = 100
"""How long a broker waits for more records before it returns an empty fetch."""

GC_THRESHOLD: Final = 50_000
"""The number of allocations after which Python's garbage collector runs during `consume`.

The number is high, because records arrive by the thousand, and have no reference cycles to collect.
"""


class _Output(NamedTuple):
    heading: str | None
    print_records: Print
    finish: Callable[[BinaryIO], None] | None
    """A function that writes any buffered output when reading ends. None if the format does not need one."""
    describe_problems: Callable[[bool], list[str]] | None
    """A function that says, after the read, in which ways the output is not what the user asked for.

    Its argument is whether the read has reached its end.
    """

    def observed_by(self, observe: Callable[[Records], None]) -> _Output:
        def print_records(records: Records) -> bytes:
            observe(records)
            return self.print_records(records)

        return self._replace(print_records=print_records)


def add(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("topics", nargs="+", metavar="TOPIC", help="a name, or a pattern such as 'order*'")
    parser.add_argument("-r", "--regex", action="store_true", help="each TOPIC is a regular expression of names")
    parser.add_argument("-p", "--partitions", type=_numbers, metavar="N,...", help="only these partitions")
    parser.add_argument(
        "-o",
        "--offset",
        type=saying_time_zone("--offset", parse_offset_spec),
        metavar="PLACE",
        help=f"where to begin: {HELP}; here -N is the last N records of each partition (default: start)",
    )
    ends = parser.add_mutually_exclusive_group()
    ends.add_argument(
        "-e", "--exit", dest="until", action="store_const", const=END, help="stop at the current end of the topics"
    )
    ends.add_argument(
        "-u",
        "--until",
        type=saying_time_zone("--until", parse_offset_spec),
        metavar="PLACE",
        help="end before this PLACE; @+10m is in ten minutes",
    )
    parser.add_argument(
        "--full-scan",
        action="store_true",
        help="search the whole log for -o -N without an end, and for -u @TIME under LogAppendTime",
    )
    parser.add_argument("-n", "--num", type=_count, metavar="N", help="exit after this many records")
    groups = parser.add_mutually_exclusive_group()
    groups.add_argument("-g", "--group", metavar="GROUP", help="continue at the offsets of this group, and commit them")
    groups.add_argument(
        "-q", "--queue", metavar="GROUP", help="take records from a queue, as a member of this share group"
    )
    parser.add_argument(
        "--ack",
        choices=("accept", "release", "reject"),
        help="with --queue, the acknowledgement of each record (default: accept)",
    )
    isolation = parser.add_mutually_exclusive_group()
    isolation.add_argument(
        "--read-committed",
        dest="isolation",
        action="store_const",
        const=READ_COMMITTED,
        help="skip aborted records, and wait for open transactions (default)",
    )
    isolation.add_argument(
        "--read-uncommitted",
        dest="isolation",
        action="store_const",
        const="read_uncommitted",
        help="also print the records of aborted and open transactions",
    )
    add_transaction_wait(parser)
    add_allow_partial(parser, "only warn if records are missing from the output, or are not decoded")
    parser.add_argument(
        "-f",
        "--format",
        type=record_format,
        metavar="FORMAT",
        help=r"json, csv, or such as '%%t %%p %%o %%k %%v\n'; "
        "also %%T (time), %%h (headers), %%K %%V %%H (sizes), %%v{hex}",
    )
    parser.add_argument(
        "--json-values",
        action="store_true",
        help="print one object per line, in which keys and values are JSON themselves if they can be, for jq",
    )
    add_output(parser)
    decoding = parser.add_mutually_exclusive_group()
    decoding.add_argument("--decode", action="store_true", help="keys and values with a schema become JSON")
    decoding.add_argument("--raw", action="store_true", help="the table and csv do not decode them either")
    names = f"{', '.join(FORMATS)}; a windowed key may name its inner format, as in time-window:int64"
    parser.add_argument("--key-format", type=_format_name, metavar="NAME", help=f"decode keys as {names}")
    parser.add_argument(
        "--value-format", type=_format_name, metavar="NAME", help="decode values in one of these formats"
    )
    parser.add_argument(
        "--header-format",
        type=_header_format,
        action="append",
        default=[],
        metavar="[HEADER=]NAME",
        help="decode all headers, or one, in one of these formats (repeatable)",
    )
    add_registry(parser)
    add_client(parser, "consumer")
    parser.set_defaults(run=consume, parser=parser)


def consume(options: argparse.Namespace) -> int:
    check_file_options(options)
    if options.full_scan and (options.group, options.queue) != (None, None):
        usage_error(options, "--full-scan skips records, which a group or a queue cannot do")
    if options.offset is not None and options.until is not None and is_reversed(options.offset, options.until):
        usage_error(options, "the range ends before it begins: give -o the earlier place, and -u the later one")
    if options.queue is not None:
        return _consume_queue(options)
    if options.ack is not None:
        usage_error(options, "only records of a queue are acknowledged: name a share group with --queue")
    return _consume_partitions(options) if options.group is None else _consume_in_group(options)


def _consume_partitions(options: argparse.Namespace) -> int:
    from commands.records.bounded_read_loop import BoundedReadLoop
    from commands.records.last_records import LastRecords

    settings = library_settings("consumer", _properties(options))
    reads_committed = settings["isolation.level"] == READ_COMMITTED
    selection = Selection(options.topics, options.partitions, is_regex=options.regex)
    output, start, last = _output(options, selection), options.offset or START, None
    with client_of(options) as client:
        partitions = _partitions(client, selection)
        bounds = _bounds(client, partitions, options)
        wait = _transaction_wait(client, options.result_rule, options, bounds, settings)
        # Waiting first means that a command that fails has printed nothing, so a copy can simply be repeated.
        waits_first = reads_committed and bounds.are_written
        if start.kind is OffsetSpecKind.BEFORE_END and start != END:
            if waits_first:
                bounds = _after_transactions(wait, bounds, dict.fromkeys(partitions, 0))
            is_full_scan = options.full_scan or options.until is not None
            last = LastRecords(start.value, reads_committed=reads_committed, is_full_scan=is_full_scan)
            starts = last.find_starts(client, partitions, bounds.offsets if options.until == END else {})
            output = output.observed_by(last.observe)
            if options.until != END:
                last.warn_of_guesses()
        else:
            starts = resolve_offsets(client, partitions, start, reads_committed=reads_committed and not waits_first)
            if start.kind is OffsetSpecKind.OFFSET:
                _reject_deleted(describe_deleted_start(start.value, starts, bounds.offsets), options)
            if waits_first and options.num is None:  # The N records may all lie before the transaction.
                bounds = _after_transactions(wait, bounds, starts)
        unread = {each: offset for each, offset in starts.items() if offset < bounds.offsets.get(each, offset + 1)}
        client.retry(client.reach_a_node)
        client.close()  # Its connections would be idle. It connects again if it is needed.
        reading = BoundedReadLoop(
            StandaloneConsumer(client_of(options, TIMES), settings, unread, selection),
            bounds,
            wait,
            output.print_records,
            options.num,
            since_ms=_since_ms(options),
            has_one_topic=selection.has_one_topic,
        )
        _read(reading, output)
    problems = _describe_gaps(reading)
    if last is not None and options.until == END and not reading.is_cut_short:
        problems += last.describe_shortfall()
    return _exit_code(reading, output, options, problems)


def _reject_deleted(problems: list[str], options: argparse.Namespace) -> None:
    if options.until is None or options.num is not None:  # Such a read promises no whole result.
        warn(*problems)
    else:
        options.result_rule.reject(*problems, remedy="To read what is left, begin with -o start")


def _consume_in_group(options: argparse.Namespace) -> int:
    from commands.connecting.librdkafka import translate_properties
    from commands.records.bounded_read_loop import BoundedReadLoop
    from commands.records.group_consumer import GroupConsumer

    if options.partitions or options.offset not in (None, START, END):
        seek = command("group", "seek", names=[options.group])
        usage_error(options, f"a group continues at its offsets, in the partitions that it gets: see `{seek}`")
    settings = translate_properties("consumer", _properties(options))
    selection = Selection(options.topics, None, is_regex=options.regex)
    output = _output(options, selection)
    with client_of(options) as client:
        partitions = _partitions(client, selection)
        bounds = _bounds(client, partitions, options)
        client.retry(client.reach_a_node)  # librdkafka would retry forever, without giving the reason.
        if _is_queue(client, options.group):
            usage_error(options, "that group is a share group: take its records with --queue in place of --group")
        client.warn_if_no_coordinator(options.group)
        warn(*describe_deleted_unread(client, options.group, partitions))  # The next run could do no better.
        client.close()  # Its connections would be idle. It connects again if it is needed.
        # The group's next run continues at the transaction, so no record is lost.
        wait = _transaction_wait(client, ResultRule(is_accepted=True), options, bounds, settings)
        source = GroupConsumer(
            {**settings, "topic.blacklist": selection.passed_over}, selection.subscription, client, partitions
        )
        reading = BoundedReadLoop(
            source, bounds, wait, output.print_records, options.num, has_one_topic=selection.has_one_topic
        )
        _read(reading, output)
    if source.has_empty_assignment and not reading.is_cut_short:
        warn(
            f"Group {options.group} has assigned no partition to this command, because its other members have them all"
        )
    return _exit_code(reading, output, options, _describe_gaps(reading))


def _bounds(client: Client, partitions: list[TopicPartition], options: argparse.Namespace) -> Bounds:
    from commands.records.bounded_read_loop import Bounds, offset_bounds, time_bounds
    from commands.records.time_range import TimeRange

    until = options.until
    if until is None:
        return Bounds()
    if until.kind is not OffsetSpecKind.TIME:
        return offset_bounds(client, partitions, until)
    has_group = options.group is not None
    times = TimeRange(_since_ms(options), until.value, has_group=has_group, is_full_scan=options.full_scan)
    return time_bounds(client, partitions, times)


def _transaction_wait(
    client: Client, rule: ResultRule, options: argparse.Namespace, bounds: Bounds, settings: Mapping[str, object]
) -> TransactionWait:
    times = ALL_TIMES if bounds.times is None else bounds.times.timestamps
    reads_committed = settings["isolation.level"] == READ_COMMITTED
    return TransactionWait(client, rule, options.transaction_wait_s, times, reads_committed=reads_committed)


def _after_transactions(wait: TransactionWait, bounds: Bounds, starts: Mapping[TopicPartition, int]) -> Bounds:
    """Waits for the open transactions within the bounds, and returns the bounds that can be read."""
    wanted = {each: range(starts[each], end) for each, end in bounds.offsets.items()}
    return bounds._replace(offsets=wait.find_ends(wanted))


def _since_ms(options: argparse.Namespace) -> int | None:
    start = options.offset or START
    return start.value if start.kind is OffsetSpecKind.TIME else None


def _is_queue(client: Client, group: str) -> bool:
    """Whether `group` is known to be a share group. librdkafka's consumer would try forever to join such a group.

    Returns False if the lookup fails, because librdkafka reports all other problems itself.
    """
    from client.any_group import find_of_type
    from client.errors import ClientError
    from client.groups import SHARE

    try:
        return find_of_type(client, group, SHARE) is not None
    except ClientError:
        return False


def _consume_queue(options: argparse.Namespace) -> int:
    from client.share_consumer import Acknowledgement
    from commands.records.queue_isolation import AbortedFilter, HeldRecords, share_isolation_command
    from commands.records.share_read_loop import QueueOptions, ShareReadLoop, ensure_share_group

    if options.partitions or options.offset not in (None, START, END) or options.until not in (None, END):
        seek = command("group", "seek", names=[options.queue])
        usage_error(options, f"a queue chooses the records itself: see `{seek}`")
    if options.isolation == READ_COMMITTED:
        isolation = share_isolation_command(options.queue)
        usage_error(options, f"isolation is a setting of the share group: `{isolation}`")
    settings = library_settings("consumer", _properties(options))
    selection = Selection(options.topics, None, is_regex=options.regex)
    output = _output(options, selection)
    with client_of(options) as client:
        leader_of = _find_leaders(client, selection)
        partitions = selection.partitions(leader_of)
        skipped = ensure_share_group(client, options.queue, partitions, options.offset or START)
    if offline := sorted(each for each in partitions if leader_of[each] is None):
        warn(f"No jobs come from {', '.join(map(str, offline))} until there is a leader")
    if options.until is None:
        warn(*skipped)
    else:
        options.result_rule.reject(*skipped)
    outcome = Acknowledgement[(options.ack or "accept").upper()]
    queue = QueueOptions(options.queue, {each.topic for each in partitions}, outcome, options.until is not None)
    client = client_of(options, TIMES)
    with AbortedFilter(client, options.queue, options.transaction_wait_s) as aborted:
        if settings["isolation.level"] == READ_COMMITTED:
            aborted.wait_before_reading(partitions)
            queue = queue._replace(is_aborted=aborted.is_aborted)
        if options.until is not None:
            held = HeldRecords(client, options.queue, partitions, options.transaction_wait_s)
            queue = queue._replace(await_held_records=held.wait)
        reading = ShareReadLoop(client, queue, output.print_records, options.num)
        _read(reading, output)
    return _exit_code(reading, output, options, [])


def _partitions(client: Client, selection: Selection) -> list[TopicPartition]:
    return selection.partitions(_find_leaders(client, selection))


def _find_leaders(client: Client, selection: Selection) -> dict[TopicPartition, int | None]:
    names = topic_names(client)
    # This reports the topics that the user may not describe.
    there = leaders(client, {*selection.topics(names), *selection.names}, "read")
    selection.check(names, there)
    return there


def _read[Source: RecordSource](reading: ReadLoop[Source], output: _Output) -> None:
    with reading:
        if output.heading is not None:
            print(output.heading, flush=True)
        reading.stop_at(signal.SIGINT, signal.SIGTERM)
        gc.set_threshold(GC_THRESHOLD)
        reading.run(sys.stdout.buffer)
    if output.finish is not None:
        output.finish(sys.stdout.buffer)


def _describe_gaps(reading: BoundedReadLoop) -> list[str]:
    return [f"The output lacks records of {describe_partitions(reading.incomplete)}"] if reading.incomplete else []


def _exit_code[Source: RecordSource](
    reading: ReadLoop[Source], output: _Output, options: argparse.Namespace, problems: list[str]
) -> int:
    """Applies the result rule to the `problems` of the read, and to those of the output."""
    if reading.stopped_by is not None:
        return SIGNALLED + reading.stopped_by
    if output.describe_problems is not None:
        is_whole_read = options.until is not None and not reading.is_cut_short
        problems = [*problems, *output.describe_problems(is_whole_read)]
    options.result_rule.reject(*problems)
    return OK


def _properties(options: argparse.Namespace) -> dict[str, str]:
    defaults = {"client.id": "barnabas", "check.crcs": "true", "isolation.level": READ_COMMITTED}
    told = {
        "group.id": options.group,
        "enable.auto.commit": "false" if options.group is None else "true",
        "auto.offset.reset": "latest" if options.offset == END else "earliest",
        "isolation.level": options.isolation,
        "allow.auto.create.topics": "false",
        "fetch.max.wait.ms": None if options.until is None else str(WAIT_AT_END_MS),
    }
    return merge_properties("consumer", options, defaults, told)


def _output(options: argparse.Namespace, selection: Selection) -> _Output:
    if options.json_values and (options.format not in (None, JSON) or options.shape == OutputMode.TABLE):
        usage_error(
            options, "--json-values prints one object per line, so it cannot be combined with another output format"
        )
    is_terminal = sys.stdout.isatty()
    heading, finish, describe_problems, is_parsed = None, None, None, False
    has_formats = bool(options.key_format or options.value_format or options.header_format)
    if isinstance(options.format, tuple):
        print_records = printer(options.format, is_safe=is_terminal)
    elif options.format == CSV:
        from commands.records.csv_output import CsvPrinter

        # A group commits each record once it is printed, so its rows cannot wait.
        is_deferred = (options.until, options.num) != (None, None) and options.group is None and options.queue is None
        print_records = CsvPrinter(
            options.columns or (),
            options.delimiter or ",",
            is_safe=is_terminal,
            is_deferred=is_deferred,
            escapes_formulas=options.escape_formulas,
        )
        heading, finish = print_records.heading, print_records.finish
    elif options.json_values or options.format == JSON or output_format(options) is OutputMode.JSON:
        # `-f json` keeps strings, because `produce -f json` reads them back.
        is_parsed = options.json_values or ((options.decode or has_formats) and options.format is None)
        print_records = partial(safe_json_lines if is_terminal else json_lines, is_parsed=is_parsed)
    else:
        heading, print_records = table_printer(has_topic=not selection.has_one_topic, is_raw=options.raw)
    uses_schemas = options.decode or ((heading is not None or options.format == CSV) and not options.raw)
    if uses_schemas or has_formats:
        from commands.records.decoder import RecordDecoder

        decoder = RecordDecoder(
            options, uses_schemas=uses_schemas, is_copy=options.format == JSON and not is_parsed, quotes_text=is_parsed
        )
        print_records, describe_problems = decoder.before(print_records), decoder.describe_problems
    return _Output(heading, print_records, finish, describe_problems)


def _format_name(text: str) -> str:
    """Validates the name of a data format. An argparse type."""
    try:
        return check_name(text)
    except FormatError as error:
        raise argparse.ArgumentTypeError(str(error)) from None


def _header_format(text: str) -> tuple[str | None, str]:
    """Parses `[HEADER=]FORMAT` into (header name, format), for argparse.

    The name is None if the format applies to all headers.
    """
    header, has_header, name = text.rpartition("=")
    return header if has_header else None, _format_name(name)


def _numbers(text: str) -> frozenset[int]:
    """Parses a comma-separated list of partition numbers, such as `0,3`. An argparse type."""
    numbers = text.split(",")
    if not all(is_whole_number(number, INT_MAX) for number in numbers):
        raise argparse.ArgumentTypeError(f"{text!r} is not a list of partitions: write it as 0,3")
    return frozenset(map(int, numbers))


def _count(text: str) -> int:
    """Parses a positive number of records. An argparse type."""
    if not is_whole_number(text) or int(text) == 0:
        raise argparse.ArgumentTypeError(f"{text!r} is not a number of records")
    return int(text)
