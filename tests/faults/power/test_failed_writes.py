"""A real device fails a write under ext4 and XFS, and the records are still there after a remount."""

import os
import signal
from pathlib import Path

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition

from storage.files import DiskFiles
from storage.log import Log
from storage.log_config import LogConfig
from storage.rewrite import RewrittenData
from tests.support.failing_disk import erase_block, fail_background_writes, fail_write_back, mounted_failing_disk
from tests.support.node import running_node
from tests.support.waiting import DEADLINE_S, NEVER_S
from tests.unit.storage.logs import NOW, TP, append, batch

pytestmark = [pytest.mark.extended, pytest.mark.parametrize("kind", ["ext4", "xfs"])]

VALUES = [b"%06d" % number * 100 for number in range(300)]


def produce(node, values):
    producer, errors = Producer({"bootstrap.servers": node.bootstrap}), []
    for value in values:
        producer.produce("orders", value, on_delivery=lambda error, _: errors.append(error))
    producer.flush(DEADLINE_S)
    producer.close()
    assert errors == [None] * len(values)


def consume(node):
    consumer = Consumer({"bootstrap.servers": node.bootstrap, "group.id": "reader", "check.crcs": True})
    try:
        assert consumer.get_watermark_offsets(TopicPartition("orders", 0), DEADLINE_S) == (0, len(VALUES))
        consumer.assign([TopicPartition("orders", 0, 0)])
        return [each.value() for each in consumer.consume(len(VALUES), DEADLINE_S)]
    finally:
        consumer.close()


def test_acknowledged_records_survive_a_failed_write(tmp_path, kind):
    with mounted_failing_disk(tmp_path / "outer", kind) as disk:
        settings = {"log.dirs": str(disk.path / "data"), "log.initial.task.delay.ms": str(int(NEVER_S * 1000))}
        with running_node(tmp_path / "node", settings) as node:
            produce(node, VALUES[:100])
            [segment] = disk.path.glob("data/orders-0/*.log")
            disk.write_back_all()
            produce(node, VALUES[100:200])
            node.send(signal.SIGSTOP)
            os.waitid(os.P_PID, node.pid, os.WSTOPPED)
            try:
                fail_write_back(disk, segment)
            finally:
                node.send(signal.SIGCONT)
            assert node.stop() == 1
            assert "Start the node again before you reboot" in node.log_text()
            node.start()
            produce(node, VALUES[200:])
            assert node.stop() == 0
            disk.remount()
            node.start()
            assert consume(node) == VALUES


def test_one_recovery_gets_past_errors_that_no_process_has_seen(tmp_path, kind, caplog):
    with mounted_failing_disk(tmp_path / "outer", kind) as disk:
        folder = disk.path / "t-0"
        log = Log.open(DiskFiles(), str(folder), TP, LogConfig(segment_bytes=80_000), now_ms=NOW)
        for number, value in enumerate(VALUES):
            append(log, batch(value=value, producer_id=7, sequence=number))
        log.close_files()
        segments = {each: each.read_bytes() for each in folder.glob("*.log")}
        fail_background_writes(disk, folder.iterdir())
        Log.open(DiskFiles(), str(folder), TP, log.config, now_ms=NOW).close(NOW)
        assert "An earlier write to" in caplog.text
        expected = {each: each.read_bytes() for each in folder.iterdir()} | segments
        disk.remount()
        assert {each: each.read_bytes() for each in expected} == expected


def test_a_block_that_only_the_page_cache_has_is_found_and_copied(tmp_path, kind, monkeypatch):
    """Only some kernels lose the write in place, so this test leaves it out."""
    monkeypatch.setattr(RewrittenData, "_write_in_place", lambda *_: None)
    with mounted_failing_disk(tmp_path / "outer", kind) as disk:
        folder = str(disk.path / "t-0")
        log = Log.open(DiskFiles(), folder, TP, LogConfig(), now_ms=NOW)
        for value in VALUES:
            append(log, batch(value=value))
        log.close_files()
        segment = Path(log.active.path())
        expected = segment.read_bytes()
        disk.write_back_all()
        erase_block(disk, segment, 20)
        Log.open(DiskFiles(), folder, TP, LogConfig(), now_ms=NOW).close(NOW)
        disk.remount()
        assert segment.read_bytes() == expected
