"""Reading records while the output has a reader."""

from __future__ import annotations

import io
import os
from unittest.mock import Mock

import pytest

from commands.connecting.librdkafka import library
from commands.records.bounded_read_loop import BoundedReadLoop, Bounds
from commands.records.group_consumer import GroupConsumer
from commands.records.read_loop import ReadLoop
from tests.support.waiting import NEVER_S

SETTINGS = {"bootstrap.servers": "127.0.0.1:1", "group.id": "readers"}


def test_reading_ends_when_the_output_closes_even_without_records() -> None:
    reader, writer = os.pipe()
    os.close(reader)
    reading = ReadLoop(GroupConsumer(SETTINGS, ["orders"]), timeout_s=NEVER_S)
    with reading, os.fdopen(writer, "wb") as output, pytest.raises(BrokenPipeError):
        reading.run(output)


def test_reading_continues_while_the_output_is_open() -> None:
    reader, writer = os.pipe()
    reading = ReadLoop(GroupConsumer(SETTINGS, ["orders"]), timeout_s=0.3)
    with reading, os.fdopen(reader, "rb"), os.fdopen(writer, "wb") as output:
        reading.run(output)


def test_records_behind_a_backlog_are_not_taken_for_those_of_an_open_transaction(monkeypatch, capsys) -> None:
    """With a slow reader of the output, librdkafka knows a partition's new end long before it delivers the records."""

    def message(partition, error=None):
        fields = {"topic": "orders", "partition": partition, "offset": 0, "timestamp": (1, 0), "error": error}
        return Mock(**{f"{name}.return_value": value for name, value in fields.items()})

    end = library().KafkaError(library().KafkaError._PARTITION_EOF)
    consumer = Mock(**{"get_watermark_offsets.return_value": (0, 1)})
    consumer.consume.side_effect = [[message(1, end)], [message(0)], [message(0)], [message(1)]]
    monkeypatch.setattr(library(), "Consumer", lambda _: consumer)
    monkeypatch.setattr("commands.records.bounded_read_loop.HELD_S", -1)
    reading = BoundedReadLoop(GroupConsumer(SETTINGS, ["orders"]), Bounds(), Mock(), lambda _: b"x", 3)
    reading.run(output := io.BytesIO())
    assert (output.getvalue(), capsys.readouterr().err) == (b"xxx", "")
