"""Records that no node accepts."""

from __future__ import annotations

import os
import signal
import threading

import confluent_kafka
import pytest

from admin.records import ProducerRecord
from client.errors import ClientError
from commands.records.delivery_report import DeliveryReport
from commands.records.writer import Writer


def test_a_signal_abandons_pending_records_and_counts_them(capsys: pytest.CaptureFixture[str]) -> None:
    before = signal.getsignal(signal.SIGINT), signal.getsignal(signal.SIGTERM)
    tally = DeliveryReport()
    writer = Writer({"bootstrap.servers": "127.0.0.1:1"}, tally.count)
    for value in (b"one", b"two"):
        writer.write("orders", ProducerRecord(value))
    ctrl_c = threading.Timer(2.0, os.kill, (os.getpid(), signal.SIGINT))
    ctrl_c.start()
    try:
        writer.flush(is_stopping=True)
    finally:
        writer.__exit__()
        ctrl_c.cancel()
        signal.signal(signal.SIGINT, before[0])
        signal.signal(signal.SIGTERM, before[1])
    assert (writer.stopped_by, tally.failed) == (signal.SIGINT, 2)
    assert tally.describe_progress(0).startswith("0 records were acknowledged, and 2 have an unknown outcome")
    assert tally.cause.startswith("interrupted before a node confirmed it")
    assert "Waiting until 2 records can be written. Ctrl-C cancels.\n" in capsys.readouterr().err


def test_no_thread_of_the_library_outlives_a_writer_that_fails(monkeypatch) -> None:
    producers, create = [], confluent_kafka.Producer
    monkeypatch.setattr(
        confluent_kafka, "Producer", lambda settings: producers.append(create(settings)) or producers[-1]
    )
    with pytest.raises(ClientError), Writer({"bootstrap.servers": "127.0.0.1:1"}, DeliveryReport().count) as writer:
        writer.limit_batches(1000)
        writer.write("orders", ProducerRecord(b"never sent"))
        raise ClientError
    assert len(producers) == 2
    for each in producers:
        with pytest.raises(RuntimeError, match="closed"):
            each.poll(0)
