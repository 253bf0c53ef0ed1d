"""`kafka-producer-perf-test`: writes generated records, and prints their throughput and latency.

The tool passes each record from Python to librdkafka. With small records, that overhead limits the throughput, so the
result says little about the broker. Counterpart: ProducerPerformance.
"""

from __future__ import annotations

import random
import time
from collections import Counter
from collections.abc import Iterator, Sequence
from itertools import accumulate, count, islice
from pathlib import Path
from string import ascii_uppercase
from typing import Any, Final

from admin.records import ProducerRecord
from client.errors import ClientError
from commands.connecting.librdkafka import translate_properties, why_not_written
from commands.kafka.client_properties import given_properties
from commands.kafka.options import (
    BOOTSTRAP_SERVER,
    COMMAND_CONFIG,
    Option,
    Options,
    ParsedOptions,
    UsageError,
    ValueMode,
)
from commands.records.writer import RecordRejectedError, Writer

OPTIONS: Final = Options(
    "kafka-producer-perf-test",
    "Writes generated records, and prints their throughput and latency.",
    (
        BOOTSTRAP_SERVER,
        Option("topic", "the topic", ValueMode.TEXT, "TOPIC"),
        Option("num-records", "how many records to write", ValueMode.NUMBER, "N"),
        Option("throughput", "at most this many records per second; -1 for no limit", ValueMode.TEXT, "RATE"),
        Option("record-size", "values are this many random letters", ValueMode.NUMBER, "BYTES"),
        Option("payload-file", "values are random lines of this file", ValueMode.TEXT, "FILE"),
        Option("payload-monotonic", "values are 0, 1, 2 and so on"),
        Option("command-property", "producer properties", ValueMode.WORDS, "KEY=VALUE"),
        Option("producer-props", "the same as --command-property", ValueMode.WORDS, "KEY=VALUE"),
        COMMAND_CONFIG,
        Option("producer.config", "the same as --command-config", ValueMode.TEXT, "FILE"),
        Option("reporting-interval", "the interval between progress reports; 5000 by default", ValueMode.NUMBER, "MS"),
    ),
    later="payload-delimiter print-metrics transaction-duration-ms transactional-id warmup-records",
)
RECORD_BYTES_MAX: Final = 100 << 20
_PAYLOADS: Final = ("record-size", "payload-file", "payload-monotonic")
_LETTERS: Final = (ascii_uppercase.encode() * 10)[:256]
_PERCENTILES: Final = (50, 95, 99, 99.9)


def run(arguments: Sequence[str]) -> int:
    options = OPTIONS.parse(arguments)
    if options is None:
        return 0
    topic, records, rate = options.needed("topic"), int(options.needed("num-records")), _rate(options)
    if records <= 0:
        raise UsageError("--num-records should be greater than zero.")
    payloads = _payloads(options)
    files, pairs = ("producer.config", "command-config"), ("producer-props", "command-property")
    properties = {"client.id": "perf-producer-client", **given_properties("producer", options, files, pairs)}
    if options.has("bootstrap-server") or "bootstrap.servers" not in properties:
        properties["bootstrap.servers"] = options.needed("bootstrap-server")
    report = _Report((options.number("reporting-interval") or 5000) / 1000)
    with Writer(translate_properties("producer", properties), report.on_delivery) as writer:
        _write(writer, topic, islice(payloads, records), rate, report)
    if report.failure:
        raise ClientError(f"Only {report.total.records} of {records} records were written: {report.failure}")
    return 0


def _write(writer: Writer, topic: str, payloads: Iterator[bytes], rate: float, report: _Report) -> None:
    try:
        for number, payload in enumerate(payloads):
            while rate > 0 and (early_s := number / rate - report.total.elapsed_s) > 0:
                writer.poll(early_s)
            writer.write(topic, ProducerRecord(payload))
            writer.poll(0)
            if report.failure:
                break
    except RecordRejectedError as error:
        report.failure = report.failure or str(error)
    finally:
        writer.flush()
        if report.total.records:
            print(report.total.summary())


def _rate(options: ParsedOptions) -> float:
    try:
        return float(options.needed("throughput"))
    except ValueError:
        raise UsageError("--throughput must be a number of records per second, or -1") from None


def _payloads(options: ParsedOptions) -> Iterator[bytes]:
    if sum(map(options.has, _PAYLOADS)) != 1:
        raise UsageError(f"Exactly one of {', '.join(f'--{name}' for name in _PAYLOADS)} is required")
    if (size := options.number("record-size")) is not None:
        if not 0 < size <= RECORD_BYTES_MAX:
            raise UsageError(f"--record-size should be between 1 and {RECORD_BYTES_MAX}.")
        return (random.randbytes(size).translate(_LETTERS) for _ in count())
    if (file := options.value("payload-file")) is not None:
        try:
            lines = Path(file).read_bytes().splitlines()
        except OSError as error:
            raise ClientError(f"{file} cannot be read: {error.strerror}") from None
        if not lines:
            raise ClientError(f"{file} is empty")
        return (random.choice(lines) for _ in count())
    return (str(number).encode() for number in count())


class _Statistics:
    def __init__(self) -> None:
        self._began_s = time.monotonic()
        self._bytes = 0
        self._latencies_ms: Counter[int] = Counter()
        self.records = 0

    @property
    def elapsed_s(self) -> float:
        return time.monotonic() - self._began_s

    def add(self, size: int, latency_ms: int) -> None:
        self.records += 1
        self._bytes += size
        self._latencies_ms[latency_ms] += 1

    def line(self, rate_digits: int = 1, digits: int = 1) -> str:
        elapsed_s = self.elapsed_s
        average_ms = sum(ms * times for ms, times in self._latencies_ms.items()) / self.records
        return (
            f"{self.records} records sent, {self.records / elapsed_s:.{rate_digits}f} records/sec "
            f"({self._bytes / elapsed_s / 2**20:.2f} MB/sec), {average_ms:.{digits}f} ms avg latency, "
            f"{max(self._latencies_ms):.{digits}f} ms max latency"
        )

    def summary(self) -> str:
        ordered = sorted(self._latencies_ms)
        ranks = list(zip(ordered, accumulate(self._latencies_ms[ms] for ms in ordered), strict=True))
        tails = (
            f"{next(ms for ms, rank in ranks if rank > self.records * share / 100)} ms {share}th"
            for share in _PERCENTILES
        )
        return f"{self.line(6, 2)}, {', '.join(tails)}."


class _Report:
    def __init__(self, interval_s: float) -> None:
        self._interval_s = interval_s
        self._window, self.total = _Statistics(), _Statistics()
        self.failure = ""

    def on_delivery(self, error: Any, message: Any) -> None:
        if error is not None:
            self.failure = self.failure or str(why_not_written(error, message))
            return
        for each in (self._window, self.total):
            each.add(len(message), int((message.latency() or 0) * 1000))
        if self._window.elapsed_s >= self._interval_s:
            print(f"{self._window.line()}.", flush=True)
            self._window = _Statistics()
