"""Released offsets keep the ids of their topics, in a data directory and through a restore."""

import asyncio
from pathlib import Path

import pytest
from msgspec.structs import replace

from broker.metadata.image import TopicImage, TopicsImage
from commands.main import main
from protocol.ids import uuid_from_string
from protocol.records.batch import iter_batches
from tests.features.upgrades.history import GROUP
from tests.support.archives import unpack
from tests.unit.broker.coordinator.groups.bench import PARTITION, Bench

HERE = Path(__file__).parent


async def check_offsets(data):
    """Loads them into a coordinator that then misses the replacement of the topic, so that only the id can tell."""
    bench = Bench()
    topic = TopicImage("orders", uuid_from_string((data / "orders-0/partition.metadata").read_text().split()[-1]), {})
    bench.image = replace(bench.image, topics=TopicsImage({topic.name: topic}, {topic.id: topic}))
    for segment in sorted(data.glob("__consumer_offsets-*/*.log")):
        for batch in iter_batches(segment.read_bytes()):
            bench.log.put(PARTITION, bytes(batch.buffer))
    bench.log.advance(PARTITION)
    await bench.start()
    assert bench.offsets(GROUP) == {("orders", partition): 3 + partition for partition in range(3)}
    bench.delete_topic("orders")
    bench.create_topic("orders")
    assert bench.offsets(GROUP) == {}


@pytest.mark.parametrize("end", ["clean", "killed"])
def test_stored_offsets_apply_only_to_their_topic(tmp_path, end):
    unpack(HERE / "e9c24e5.tar.xz", tmp_path)
    asyncio.run(check_offsets(tmp_path / end))


def test_restored_offsets_apply_only_to_their_topic(tmp_path):
    unpack(HERE / "backups/e9c24e5.tar.xz", tmp_path)
    assert main(["restore", f"file://{tmp_path}/backup", "--data", str(tmp_path / "data")]) == 0
    asyncio.run(check_offsets(tmp_path / "data"))
