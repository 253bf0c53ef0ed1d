"""Records that no node accepts."""

from __future__ import annotations

import os
import signal
import threading

import pytest

from admin.records import ProducerRecord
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
        ctrl_c.cancel()
        signal.signal(signal.SIGINT, before[0])
        signal.signal(signal.SIGTERM, before[1])
    assert (writer.stopped_by, tally.failed) == (signal.SIGINT, 2)
    assert tally.cause.startswith("interrupted before a node confirmed it")
    assert "Waiting until 2 records can be written. Ctrl-C cancels.\n" in capsys.readouterr().err
