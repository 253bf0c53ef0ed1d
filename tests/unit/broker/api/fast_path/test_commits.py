"""Two nodes get the same offset commits, and fetch the offsets. One of them takes only the general path."""

from __future__ import annotations

import asyncio
from functools import partial
from random import Random

import pytest

from broker.api.handlers import offset_fetch
from broker.replication.replica import Replica
from protocol.coordinator.partitioning import GROUP_METADATA_TOPIC
from protocol.errors import ErrorCode
from protocol.ids import Uuid
from protocol.messages.offset_commit import OffsetCommitRequest, OffsetCommitResponse
from protocol.messages.offset_fetch import OffsetFetchRequest, OffsetFetchResponse
from protocol.metadata.configs import ConfigRecord
from protocol.native import native
from tests.faults.simulation.loop import LifeClock
from tests.support.needs import needs
from tests.unit.broker.mini_node import connected, mini_node

pytestmark = [pytest.mark.extended, pytest.mark.virtual_time]

METADATA = (None, "", "", "", "note", "\u00e4" * 15, "x" * 20, "x" * 21)
SETTINGS = (
    ("max.message.bytes", "300"),
    ("compression.type", "lz4"),
    ("compression.type", "uncompressed"),
    ("message.timestamp.type", "LogAppendTime"),
    ("min.insync.replicas", "2"),
    ("segment.bytes", "1048576"),
)


def id_of(name):
    return Uuid(name.encode()[:16].ljust(16))


def random_commit(random):
    topics = [
        OffsetCommitRequest.OffsetCommitRequestTopic(
            name=name,
            topic_id=id_of(name),
            partitions=[
                OffsetCommitRequest.OffsetCommitRequestPartition(
                    partition_index=random.randrange(4 if random.random() < 0.1 else 3),
                    committed_offset=random.choice((-1, 0, 2**63 - 1, random.randrange(1000))),
                    committed_leader_epoch=random.randint(-1, 3),
                    committed_metadata=random.choice(METADATA[:5] if is_plain else METADATA),
                )
                for _ in range(random.choice((0, 1, 1, 2, 3, 70)))
            ],
        )
        for is_plain in [random.random() < 0.7] * random.choice((0, 1, 1, 1, 2, 3))
        for name in [random.choice(("a", "a", "b", "b", "missing"))]
    ]
    request = OffsetCommitRequest(
        group_id=random.choice(("", "g", "g", "\u00fc" * 80)),
        generation_id_or_member_epoch=random.choice((-1,) * 9 + (1,)),
        retention_time_ms=random.choice((-1, -1, 5000)),
        topics=topics,
    )
    return request, random.choice((2, 7, 8, 9, 10))


def random_fetch(random):
    names = random.sample(("a", "b", "missing"), random.randrange(4))
    topics = [OffsetFetchRequest.OffsetFetchRequestTopics(name=name, partition_indexes=[2, 0, 3]) for name in names]
    groups = [
        OffsetFetchRequest.OffsetFetchRequestGroup(group_id=group_id, topics=random.choice((None, topics)))
        for group_id in random.sample(("", "g", "unknown"), random.choice((1, 1, 2)))
    ]
    return OffsetFetchRequest(groups=groups), random.choice((8, 9))


async def history(directory, codec, use_general_path):
    """Returns the responses, and everything that the commits have changed."""
    directory.mkdir()
    random, fetch_random, responses, fetched = Random(1), Random(2), [], []
    properties = {
        "offset.metadata.max.bytes": "20",
        "offsets.topic.num.partitions": "1",
        "offsets.topic.compression.codec": codec,
    }
    async with mini_node(directory, properties) as node, connected(node) as client:
        for name, partitions in ("a", 3), ("b", 3), (GROUP_METADATA_TOPIC, 1):
            node.random.uuid = lambda name=name: id_of(name)  # The records contain the ids.
            await node.create_topic(name, partitions)
        groups, replica = node.services.groups, node.replicas.find(GROUP_METADATA_TOPIC, 0)
        while not groups.active_shards():
            await asyncio.sleep(0)
        (shard,) = groups.active_shards()
        if use_general_path:
            shard.offsets._commit_encoded = lambda *_: None
        for key, value in SETTINGS:
            for setting in value, None:
                await node.publish(
                    ConfigRecord(resource_type=2, resource_name=GROUP_METADATA_TOPIC, name=key, value=setting)
                )
                for _ in range(20):
                    responses.append(await client.ask(*random_commit(random), OffsetCommitResponse))
                    fetched.append(await client.ask(*random_fetch(fetch_random), OffsetFetchResponse))
        stored = {(name, offset.topic_id) for _, name, _, offset in shard.store.committed}
        assert stored == {(name, node.metadata.image.topics.by_name[name].id) for name in "ab"}
        files = [bytes(segment.file().pread(segment.size, 0)) for segment in replica.log.segments]
        counts = shard.store.committed.count, shard._end_offset, groups.counters.offset_commits
        stats = replica.stats.messages_in, replica.stats.bytes_in, replica.stats.total_produce_requests
        return responses, fetched, files, shard.hard_state(), counts, stats, groups.runtime.counters.records_written


@pytest.mark.parametrize("codec", ["0", "3"])
async def test_random_commits(tmp_path, monkeypatch, codec):
    needs(native is not None, "the C extension (ops/build_native.py)")
    monkeypatch.setattr(LifeClock, "wall_ms", lambda _: 1_800_000_000_000)
    offsets, append_own = [], Replica.append_own

    def counted(*arguments):
        offsets.append(append_own(*arguments))
        return offsets[-1]

    monkeypatch.setattr(Replica, "append_own", counted)
    fast = await history(tmp_path / "fast", codec, use_general_path=False)
    monkeypatch.setattr(Replica, "append_own", lambda *_: -1)
    monkeypatch.setattr(offset_fetch, "_fetch", partial(offset_fetch._fetch_filtered, uses_ids=False))
    assert fast == await history(tmp_path / "general", codec, use_general_path=True)
    assert (max(offsets) > 0) == (codec == "0")
    codes = {each.error_code for response in fast[0] for topic in response.topics for each in topic.partitions}
    assert {ErrorCode.NONE, ErrorCode.OFFSET_METADATA_TOO_LARGE, ErrorCode.INVALID_COMMIT_OFFSET_SIZE} <= codes
