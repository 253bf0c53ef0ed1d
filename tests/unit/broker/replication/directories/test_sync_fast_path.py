"""Ordinary synced writes are synced by the C extension, with the same outcomes as on a Python thread."""

import asyncio
import errno
import os
from unittest.mock import patch

import pytest

from broker.environment.sync_pool import HAS_SYNC_POOL, SyncPool
from protocol.errors import ErrorCode
from protocol.native import native
from storage.disk_timer import DiskTimer, with_timers
from storage.files import DiskFile, DiskFiles
from tests.support.waiting import until
from tests.unit.broker.mini_node import batch, connected, mini_node, produce

pytestmark = pytest.mark.skipif(not HAS_SYNC_POOL, reason="needs Linux and the C extension")


@pytest.fixture
def timer(tmp_path, monkeypatch):
    made = DiskTimer(str(tmp_path), lambda: 0.0)
    monkeypatch.setattr(
        "tests.unit.broker.mini_node.DiskFiles", lambda: with_timers(DiskFiles(), {str(tmp_path): made})
    )
    return made


@pytest.fixture
async def node(tmp_path, timer):
    async with mini_node(tmp_path, log_dirs=2) as running:
        await running.create_topic("orders", configs={"flush.messages": "1"})
        async with connected(running) as client:
            await produce(client, "orders", batch(b"first"))  # This flush also syncs the names of the new files.
        yield running


def failing_syncs():
    """Makes the system call fail with EINVAL."""
    start = SyncPool.start

    def start_with_eventfd(pool, _, owner):
        start(pool, pool._event, owner)

    return patch.object(SyncPool, "start", start_with_eventfd)


async def test_a_write_is_acknowledged_after_a_sync_that_the_timer_counts(node, timer):
    log = node.replicas.replica("orders", 0).log
    timer._syncs.clear()
    with patch.object(DiskFile, "sync", side_effect=AssertionError("the general path")):
        async with connected(node) as client:
            for offset in range(1, 4):
                assert (await produce(client, "orders", batch(b"next"))).base_offset == offset
                assert log.recovery_point == offset + 1
    assert len(timer._syncs) == 3


async def test_a_roll_takes_the_general_path(node):
    await node.create_topic("rolling", configs={"flush.messages": "1", "segment.bytes": "1048576"})
    log = node.replicas.replica("rolling", 0).log
    async with connected(node) as client:
        for _ in range(2):
            with patch.object(SyncPool, "start", side_effect=AssertionError("the fast path")):
                assert not (await produce(client, "rolling", batch(bytes(600_000)))).error_code
    assert len(log.segments) == 2 and log.recovery_point == 2 and not log.segments[0].awaits_seal


async def test_a_failed_sync_fails_the_write_and_the_directory(node):
    log = node.replicas.replica("orders", 0).log
    with failing_syncs():
        async with connected(node) as client:
            assert (await produce(client, "orders", batch(b"next"))).error_code == ErrorCode.KAFKA_STORAGE_ERROR
    assert log.recovery_point == log.high_watermark == 1
    assert os.strerror(errno.EINVAL) in str(log.failure)


async def test_a_file_that_was_deleted_meanwhile_is_no_failure_of_the_disk(node):
    log = node.replicas.replica("orders", 0).log
    with failing_syncs(), patch.object(DiskFile, "is_revoked", True):
        async with connected(node) as client:
            await produce(client, "orders", batch(b"next"))
    assert log.failure is None


async def test_a_clean_stop_waits_for_the_result_and_the_timer_sees_a_sync_that_hangs(node, timer):
    log = node.replicas.replica("orders", 0).log
    hanging = patch.multiple(native, start_sync=lambda *call: held.append(call), oldest_sync_s=lambda _: 7.0)
    held = []
    async with connected(node) as client:
        with hanging:
            writing = asyncio.ensure_future(produce(client, "orders", batch(b"next")))
            await until(lambda: held)
            assert timer.describe(responsive_s=60).pending_ms == 7000
            stopping = asyncio.ensure_future(node.replicas.finish_writes())
            for _ in range(20):
                await asyncio.sleep(0)
            assert not (stopping.done() or writing.done()) and log.high_watermark == 1
        native.start_sync(*held[0])
        await stopping
        assert log.high_watermark == 2 and not (await writing).error_code
    assert timer.describe(responsive_s=60).pending_ms == 0
