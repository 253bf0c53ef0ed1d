"""Damage in a leader's segment does not reach the store, and a wrong index hides no remote record."""

from __future__ import annotations

import asyncio
from unittest.mock import patch

import pytest

from broker.tiering.storage_manager import RemoteStorageManager
from tests.unit.broker.tiering.tiered_cluster import TOPIC, on_cluster, values


async def write_uncopied_segment(cluster):
    await cluster.create({"index.interval.bytes": "1", "remote.copy.lag.bytes": "-1", "remote.copy.lag.ms": "5000"})
    await cluster.write_segments(1)
    assert not cluster.stored_offsets()
    return cluster.log.segments[0]


@pytest.mark.parametrize("position", [7, 10, 100], ids=["offset", "length", "record"])
@pytest.mark.parametrize("size", [1, 2])
def test_a_damaged_segment_is_copied_only_after_its_repair(position, size):
    @on_cluster(size)
    async def run(cluster):
        path, leader = (await write_uncopied_segment(cluster)).path(), cluster.leader()
        data = bytearray(leader.disk.read_bytes(path))
        data[position] ^= 0x10
        leader.disk.tamper(path, data)
        await asyncio.sleep(15)
        if size == 1:
            assert not cluster.stored_offsets()
            assert cluster.safeguards() == [("segment-damaged", f"{TOPIC}-0")]
        else:
            await cluster.until(lambda: cluster.log.local_start_offset == 3)
            assert await cluster.read(0) == values(0, 4) and not cluster.safeguards()

    run()


@on_cluster()
async def test_a_remote_segment_with_a_wrong_index_is_scanned(cluster):
    segment = await write_uncopied_segment(cluster)
    segment.offset_index.tail.positions[0] += 1
    await cluster.until(lambda: cluster.log.local_start_offset == 3)
    assert await cluster.read(1) == values(1, 4)


@on_cluster(2)
async def test_damage_between_the_check_and_the_upload_is_not_recorded_as_a_copy(cluster):
    path, disk = (await write_uncopied_segment(cluster)).path(), cluster.leader().disk
    copy_segment, uploads = RemoteStorageManager.copy_segment, []

    def damage_first_upload(*arguments):
        if not uploads:
            data = bytearray(disk.read_bytes(path))
            data[100] ^= 0x10
            disk.tamper(path, data)
        uploads.append(arguments)
        return copy_segment(*arguments)

    with patch.object(RemoteStorageManager, "copy_segment", damage_first_upload):
        await cluster.until(lambda: cluster.log.local_start_offset == 3)
    assert await cluster.read(0) == values(0, 4) and len(uploads) == 2
