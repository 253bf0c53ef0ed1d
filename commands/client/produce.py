"""`barnabas produce`: writes records to a topic, from the command line, a file or a pipe."""

from __future__ import annotations

import argparse
import os
import stat
import sys
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import contextmanager, suppress
from itertools import chain, islice
from typing import TYPE_CHECKING, Any, Final

from admin.records import ProducerRecord
from client.advice import command
from client.client import Client
from client.errors import ClientError, RefusedError, with_remedy
from client.topics import CREATION_S, partitions_to_write
from commands.arguments import client_of, output_format, usage_error
from commands.connecting.librdkafka import translate_properties
from commands.records.delivery_report import COLUMNS, DeliveryReport
from commands.records.expiry_check import ExpiryCheck
from commands.records.file_options import add_input, check_file_options
from commands.records.json_input import is_json, value_records, whole_records, with_times
from commands.records.options import (
    CSV,
    JSON,
    JSON_VALUES,
    PARQUET,
    TABLE_FORMATS,
    add_client,
    has_chosen_partitioner,
    merge_properties,
    record_format,
)
from commands.records.record_checks import RecordChecks
from commands.records.scanner import (
    Source,
    TruncatedInputError,
    check_scannable,
    has_short_delimiter,
    line_records,
    records,
)
from commands.records.size_limits import REQUEST_BYTES_MAX, SizeLimits
from commands.records.stoppable_input import StoppableInput
from commands.records.template import Part, TemplateError, unescape
from commands.records.text_input import as_utf8, lines_of, reject_binary
from commands.records.topic_settings import TopicSettings
from commands.records.writer import Writer
from commands.result_rule import add_force
from commands.schemas.options import add_encoding, wants_encoding
from commands.terminal.progress import progress, record_count
from commands.terminal.rows import show, warn
from commands.terminal.stdio import writing_output
from common.escaping import escape
from common.exits import OK, SIGNALLED
from common.file_signatures import PARQUET_SIGNATURE, SIGNATURE_BYTES_MAX
from common.quantities import INT_MAX, LONG_MAX, is_whole_number, pluralize
from protocol.errors import ErrorCode

if TYPE_CHECKING:
    from commands.records.encoder import RecordEncoder

CHECKED_FIRST: Final = 1000
"""How many CSV, JSON or Parquet records are converted before the first one is produced. This catches most input errors
before anything is written.
"""
DELIVERY_MS: Final = 60_000
"""How long a record may wait for its partition's leader."""
LINGER_MS: Final = 100
"""How long records from a file or a pipe wait for their batch to fill. The end of the input sends them at once."""
ACKS: Final = ("all", "1", "0")
CODECS: Final = ("none", "gzip", "snappy", "lz4", "zstd")
ANY: Final = "any"


def add(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("topic", nargs="?", metavar="TOPIC", help="the topic; not needed if each record names its own")
    parser.add_argument("values", nargs="*", metavar="VALUE", help="a record; without one, standard input is read")
    parser.add_argument("--file", metavar="FILE", help="read this file instead of standard input")
    form = parser.add_mutually_exclusive_group()
    form.add_argument(
        "-f",
        "--format",
        type=_readable_format,
        metavar="FORMAT",
        help="csv with a header row; jsonl, for JSON values in lines or in an array; json, as `consume` prints it; "
        r"parquet, which --file detects; or such as '%%k %%v\n'; without it, each line is a value",
    )
    form.add_argument("-K", "--key-separator", metavar="TEXT", type=_separator, help="each line is KEY, TEXT and VALUE")
    parser.add_argument("-k", "--key", type=os.fsencode, help="the key of records without a key")
    parser.add_argument(
        "-H", "--header", type=_header, action="append", default=[], metavar="NAME=VALUE", help="a header (repeatable)"
    )
    parser.add_argument(
        "-p",
        "--partition",
        type=_partition,
        metavar="N",
        help="the partition; `any` chooses it by the key, even if the input names one",
    )
    parser.add_argument("-Z", "--tombstones", action="store_true", help="an empty value is null, and deletes its key")
    parser.add_argument("--new-timestamps", action="store_true", help="use the current time, not that in the input")
    parser.add_argument("-z", "--compression", choices=CODECS, help="how records are compressed")
    parser.add_argument("--acks", choices=ACKS, help="how many replicas must acknowledge a record (all)")
    add_force(parser, "only warn of records that have expired, or lack the schema or partitioner of the stored ones")
    add_input(parser)
    add_encoding(parser)
    add_client(parser, "producer")
    parser.set_defaults(run=produce, parser=parser)


def produce(options: argparse.Namespace) -> int:
    if options.format is None and options.key_separator is None and _is_parquet_file(options.file):
        options.format = PARQUET
    check_file_options(options)
    if options.topic is None and options.format in (None, *TABLE_FORMATS):
        usage_error(options, "the following arguments are required: TOPIC")
    if options.values and (options.file or options.format or options.key_separator):
        usage_error(options, "--file, --format and --key-separator are for input, and a VALUE replaces it")
    defaults = {
        "client.id": "barnabas",
        "delivery.timeout.ms": str(DELIVERY_MS),
        "max.request.size": str(REQUEST_BYTES_MAX),
    }
    if options.file or not (options.values or sys.stdin.isatty()):
        defaults["linger.ms"] = str(LINGER_MS)
    told = {"acks": options.acks, "compression.type": options.compression}
    settings = translate_properties("producer", merge_properties("producer", options, defaults, told))
    source = None if options.values else _source(options.file)
    with client_of(options) as client:
        client.retry(client.reach_a_node)  # librdkafka would retry forever, without giving the reason.
        records = _records(options, source)
        topic_settings = TopicSettings(client)
        expiry = ExpiryCheck(client, topic_settings, options.result_rule)
        report = DeliveryReport(expiry.oldest_kept_ms, has_acks=settings.get("acks") != "0")
        with Writer(settings, report.count) as writer:
            destinations = Destinations(client, writer, options, settings, topic_settings, expiry)
            with _telling_progress(report, writer):
                try:
                    _write(destinations, writer, records, source, report)
                finally:
                    _finish(writer, source, report, options)
                if report.failed and writer.stopped_by is None:
                    raise ClientError(report.describe_failure())
                stopped_by = writer.stopped_by or (None if source is None else source.signal)
                if stopped_by is None:
                    expiry.reject_expired(report.find_expired())
    if stopped_by is None:
        return OK
    if report.failed:
        print(f"barnabas: {report.describe_failure()}", file=sys.stderr)
    if (summary := report.describe_progress(writer.pending)) and (report.failed or _size(source) is not None):
        print(summary, file=sys.stderr)
    return SIGNALLED + stopped_by


@contextmanager
def _telling_progress(report: DeliveryReport, writer: Writer) -> Iterator[None]:
    """Adds to an error how many records were written before it, because a second attempt would repeat them."""
    try:
        yield
    except ClientError as error:
        if (summary := report.describe_progress(writer.pending)) is None:
            raise
        raise ClientError(f"{with_remedy(error)}\n{summary}") from error


def _finish(writer: Writer, source: StoppableInput | None, report: DeliveryReport, options: argparse.Namespace) -> None:
    """Waits for the queued records, and prints where the records went."""
    writer.flush(is_stopping=source is not None and source.signal is not None)
    if rows := list(report.rows()):
        with writing_output():
            show(rows, COLUMNS, output_format(options))


class Destinations:
    """Writes each record to its topic, after determining that topic and checking that it will accept the record."""

    def __init__(
        self,
        client: Client,
        writer: Writer,
        options: argparse.Namespace,
        settings: Mapping[str, Any],
        topic_settings: TopicSettings,
        expiry: ExpiryCheck,
    ) -> None:
        """Prepares the checks for each record. `settings` is the producer's librdkafka configuration."""
        self._client = client
        self._writer = writer
        self._topic: str | None = options.topic
        is_default = settings["partitioner"] == "murmur2_random" and not has_chosen_partitioner(options)
        self._checks = RecordChecks(client, options, has_default_partitioner=is_default)
        self._is_batch_size_chosen = "batch.size" in settings
        self._has_time_column = options.time_column is not None
        self._expiry = expiry
        self._limits = SizeLimits(topic_settings, is_compressed=settings.get("compression.type", "none") != "none")
        self._partitions: dict[str, int] = {}

    def write(self, record: ProducerRecord) -> None:
        topic = self._topic or record.topic or ""
        count = self._partitions.get(topic) or self._add_topic(topic)
        if record.partition is not None and not 0 <= record.partition < count:
            raise ClientError(
                f"it is for partition {record.partition}, and {escape(topic)} has only {count} "
                f"(numbered from 0): create the topic with more, or leave it to the key by `-p {ANY}`"
            )
        if record.timestamp is not None:
            if abs(record.timestamp) > LONG_MAX:
                raise ClientError("its timestamp does not fit in 64 bits: write it in milliseconds since 1970")
            self._expiry.check(topic, record.timestamp)
        size = record.count_bytes()
        may_be_too_large = self._limits.check(topic, size, len(record.headers))
        self._checks.check(topic, count, record)
        self._writer.write(topic, record, size)
        if may_be_too_large:
            self._writer.wait_for_outcomes()  # No later record may be written if this one is refused.

    def _add_topic(self, topic: str) -> int:
        """Prepares for the first record of a topic, and returns the number of its partitions."""
        if not topic:
            raise ClientError("it has no topic: specify one, as in `barnabas produce TOPIC`")
        self._partitions[topic] = self._count(topic)
        if self._has_time_column:
            self._expiry.require_create_time(topic)
        if not self._is_batch_size_chosen:
            self._writer.limit_batches(self._limits.choose_batch_bytes(topic))
        return self._partitions[topic]

    def _count(self, topic: str) -> int:
        try:
            count, is_new = partitions_to_write(self._client, topic)
        except RefusedError as error:
            if error.code != ErrorCode.UNKNOWN_TOPIC_OR_PARTITION:
                raise
            raise ClientError(
                f"there is no topic {escape(topic)}, and the cluster has not created it within {CREATION_S:g} seconds. "
                f"If auto.create.topics.enable is false, run `{command('topic', 'create', names=[topic])}`"
            ) from None
        if is_new:
            print(f"Created topic {escape(topic)} with {pluralize(count, 'partition')}.", file=sys.stderr)
        return count


def _write(
    destinations: Destinations,
    writer: Writer,
    records: Iterable[ProducerRecord],
    source: StoppableInput | None,
    report: DeliveryReport,
) -> None:
    """Writes records until the input ends or a write fails."""
    polled_at = 0
    with _showing_progress(source) as tell:
        try:
            for number, record in enumerate(records, 1):
                try:
                    destinations.write(record)
                except RefusedError:
                    raise  # It names the topic, and the record may not be the cause.
                except ClientError as error:
                    raise ClientError(f"{record.place(number)}: {error}") from None
                if source is None:
                    writer.poll(0)
                elif source.count != polled_at or writer.window.is_full:
                    # Once for each read, which is a typed line or a chunk of a file.
                    polled_at = source.count
                    tell(source.count, number)
                    writer.poll(0)
                    writer.wait_for_room(lambda: source.signal)
                if report.failed:
                    return
        except TruncatedInputError:
            if source is None or source.signal is None:
                raise


@contextmanager
def _showing_progress(source: StoppableInput | None) -> Iterator[Callable[[int, int], None]]:
    """Yields a function to call with the bytes and the records that have been read. A pipe has no size for a bar."""
    if source is None or os.isatty(source.descriptor):
        yield lambda size, count: None
    elif (total := _size(source)) is None:
        with record_count("producing") as tell_count:
            yield lambda size, count: tell_count(count)
    else:
        with progress("producing", total) as tell_size:
            yield lambda size, count: tell_size(size)


def _records(options: argparse.Namespace, source: StoppableInput | None) -> Iterator[ProducerRecord]:
    """Returns the records to produce, with the command line's defaults and any schema encoding applied."""
    encoder = None
    if wants_encoding(options):
        from commands.records.encoder import RecordEncoder

        encoder = RecordEncoder(options)
    found = _read_records(options, source, encoder)
    has_defaults = options.key is not None or options.partition is not None or options.header
    if has_defaults or options.tombstones or options.new_timestamps:
        found = _apply_defaults(found, options)
    encoded = found if encoder is None else encoder.encoded(found)
    if options.format in TABLE_FORMATS and _size(source) is not None:
        return chain(list(islice(encoded, CHECKED_FIRST)), encoded)
    return encoded


def _read_records(
    options: argparse.Namespace, source: StoppableInput | None, encoder: RecordEncoder | None
) -> Iterator[ProducerRecord]:
    if source is None:
        yield from (ProducerRecord(os.fsencode(value)) for value in options.values)
        return
    if options.format == PARQUET:
        yield from _read_parquet(options, source, encoder)
        return
    if isinstance(options.format, tuple):
        if has_short_delimiter(options.format):
            # Waiting for more than the first read would delay the first record of a pipe.
            reject_binary(source.peek(SIGNATURE_BYTES_MAX), options.result_rule)
        yield from records(options.format, source)
        return
    has_json_values = bool(encoder and encoder.value and options.key_separator is None)
    text = as_utf8(
        source, options.charset, is_text=options.format is not None or has_json_values, rule=options.result_rule
    )
    if options.format == CSV:
        from commands.records.csv_input import CsvReader

        parts = (encoder.key, encoder.value) if encoder else (None, None)
        key, value = (part.value_type() if part else None for part in parts)
        yield from CsvReader(lines_of(text), options, key, value)
    elif options.format == JSON:
        yield from whole_records(lines_of(text))
    elif options.format == JSON_VALUES:
        values = value_records(lines_of(text), options.key_column)
        yield from values if options.time_column is None else with_times(values, options)
    else:
        yield from _read_lines(options, text, encoder)


def _read_parquet(
    options: argparse.Namespace, source: StoppableInput, encoder: RecordEncoder | None
) -> Iterator[ProducerRecord]:
    from commands.client.sql import require_duckdb

    if _size(source) is None:
        raise ClientError("Parquet cannot be read from a pipe, because its index is at the end. Use --file")
    require_duckdb("Reading Parquet")
    from commands.sql.parquet_input import parquet_records

    key, value = (encoder.key, encoder.value) if encoder else (None, None)
    return parquet_records(source, options, key, value)


def _is_parquet_file(file: str | None) -> bool:
    if file is None:
        return False
    if file.lower().endswith(".parquet"):
        return True
    with suppress(OSError):  # `_source` reports it.
        if stat.S_ISREG(os.stat(file).st_mode):  # Reading from a named pipe would take its first bytes away.
            with open(file, "rb") as opened:
                return os.pread(opened.fileno(), len(PARQUET_SIGNATURE), 0) == PARQUET_SIGNATURE
    return False


def _read_lines(options: argparse.Namespace, text: Source, encoder: RecordEncoder | None) -> Iterator[ProducerRecord]:
    found = line_records(text, options.key_separator)
    head = list(islice(found, 1))
    if head and options.key_separator is None and _is_json_document(head[0].value or b"", options, encoder):
        return value_records(((each.value or b"") + b"\n" for each in chain(head, found)), None)
    return chain(head, found)


def _is_json_document(first_line: bytes, options: argparse.Namespace, encoder: RecordEncoder | None) -> bool:
    """Whether the input must be parsed as one JSON document, rather than as one value per line.

    The input counts as a document in these cases:

    - The values have a schema, and the input is indented JSON.
    - The values have a schema that expects a record, but the input begins with an array.
    - The values have no schema, and the input is a `.json` file with indented JSON.
    """
    is_array = first_line.lstrip().startswith(b"[")
    is_indented = first_line.strip() in (b"[", b"{") or (is_array and not is_json(first_line))
    if encoder and encoder.value:
        return is_indented or (is_array and encoder.value.value_type().kind == "record")
    is_json_file = (options.file or "").lower().endswith(".json")
    if is_json_file and is_array and not is_indented:
        warn("Each line is one record. `-f jsonl` writes one for each element of an array")
    return is_json_file and is_indented


def _apply_defaults(records: Iterable[ProducerRecord], options: argparse.Namespace) -> Iterator[ProducerRecord]:
    """Yields the records with the command's options applied, such as a default key, a partition or extra headers."""
    chosen_partition = None if options.partition == ANY else options.partition
    for record in records:
        yield ProducerRecord(
            None if options.tombstones and record.value == b"" else record.value,
            options.key if record.key is None else record.key,
            [*record.headers, *options.header],
            record.topic,
            record.partition if options.partition is None else chosen_partition,
            None if options.new_timestamps else record.timestamp,
            record.line,
        )


def _source(file: str | None) -> StoppableInput:
    if file is None:
        if sys.stdin.isatty():
            print("Each line is a record; Ctrl-D ends.", file=sys.stderr)
        return StoppableInput(sys.stdin.fileno())
    try:
        descriptor = os.open(file, os.O_RDONLY)
        os.read(descriptor, 0)  # fails for a folder
        return StoppableInput(descriptor)
    except OSError as error:
        raise ClientError(f"{escape(file)} cannot be read: {error.strerror}") from None


def _size(source: StoppableInput | None) -> int | None:
    """Returns the size of the input in bytes, or None if it is unknown."""
    if source is None:
        return None
    status = os.fstat(source.descriptor)
    return status.st_size if stat.S_ISREG(status.st_mode) else None


def _readable_format(text: str) -> tuple[Part, ...] | str:
    found = text if text in TABLE_FORMATS else record_format(text)
    if isinstance(found, tuple):
        try:
            check_scannable(found)
        except TemplateError as error:
            raise argparse.ArgumentTypeError(str(error)) from None
    return found


def _separator(text: str) -> bytes:
    separator = unescape(text)
    if not separator:
        raise argparse.ArgumentTypeError("a separator cannot be empty")
    return separator


def _header(text: str) -> tuple[str, bytes]:
    name, found, value = text.partition("=")
    if not found:
        raise argparse.ArgumentTypeError(f"{text!r} is not a header: it must be NAME=VALUE")
    return name, os.fsencode(value)


def _partition(text: str) -> int | str:
    if text == ANY:
        return ANY
    if not is_whole_number(text, INT_MAX):
        raise argparse.ArgumentTypeError(f"{text!r} is not a partition: write a number, or {ANY}")
    return int(text)
