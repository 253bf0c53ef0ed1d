"""Queries Kafka's own record classes: sends many lines at once to RecordsOracle.java, and reads its answers."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from protocol.records.batch import RecordBatch
from protocol.records.record import Record
from tests.support.kafka_tools import run_java

MAIN_CLASS = "org.apache.kafka.storage.internals.log.RecordsOracle"
NOW = 1_700_000_000_000
"""The oracle's clock."""

NO_TIMESTAMP_TYPE = -1


class Answer(NamedTuple):
    """`text` if Kafka accepted the input; otherwise the error name and the indexes of the invalid records."""

    text: str | None
    error: str = ""
    places: str = ""


def ask(questions: Sequence[Sequence[object]]) -> list[Answer]:
    lines = "\n".join("\t".join(map(str, question)) for question in questions)
    answers = [line.split("\t", 1) for line in run_java(MAIN_CLASS, stdin=lines.encode() + b"\n").splitlines()]
    assert len(answers) == len(questions)
    return [Answer(rest) if status == "OK" else Answer(None, *rest.split("\t")) for status, rest in answers]


def texts(questions: Sequence[Sequence[object]]) -> list[str]:
    """The answers to questions that have one."""
    answers = ask(questions)
    for question, answer in zip(questions, answers, strict=True):
        assert answer.text is not None, (answer, question)
    return [answer.text or "" for answer in answers]


def hexed(data: bytes | None) -> str:
    return "-" if data is None else data.hex()


def describe_record(record: Record) -> str:
    headers = ",".join(f"{_as_java_reads(name).encode().hex()}={hexed(value)}" for name, value in record.headers)
    fields = (record.offset, record.timestamp, record.sequence, hexed(record.key), hexed(record.value), headers)
    return ":".join(map(str, fields))


def _as_java_reads(name: str) -> str:
    """Java loses bytes that are not UTF-8; we keep them as surrogates."""
    return name.encode("utf-8", "surrogateescape").decode("utf-8", "replace")


def describe_batch(batch: RecordBatch) -> str:
    """Describes a batch in the oracle's format."""
    records = list(batch.records())
    header = (
        batch.base_offset,
        batch.last_offset,
        batch.partition_leader_epoch,
        batch.magic,
        batch.compression,
        batch.timestamp_type if batch.magic else NO_TIMESTAMP_TYPE,
        batch.max_timestamp,
        batch.producer_id,
        batch.producer_epoch,
        batch.base_sequence,
        batch.last_sequence,
        len(records),
        int(batch.is_transactional),
        int(batch.is_control),
        -1 if batch.delete_horizon_ms is None else batch.delete_horizon_ms,
    )
    return ",".join(map(str, header)) + "|" + " ".join(map(describe_record, records))
