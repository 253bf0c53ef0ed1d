"""Ten times the idle partitions add no work to a fetch in a session, or to a synced write."""

import pytest

from protocol.messages.fetch import FetchRequest, FetchResponse
from tests.support.work import counted_lines
from tests.unit.broker.mini_node import batch, connected, mini_node, produce

pytestmark = pytest.mark.virtual_time

PACKAGES = ("broker.api.", "broker.replication.", "storage.")


async def count_work(directory, partitions):
    directory.mkdir()
    async with mini_node(directory) as node, connected(node) as producer, connected(node) as consumer:
        await node.create_topic("wide", partitions, configs={"flush.messages": "1"})
        request = FetchRequest(max_wait_ms=20, min_bytes=1, session_epoch=0)

        async def fetch(indexes=(), offset=0):
            wanted = [
                FetchRequest.FetchPartition(partition=each, fetch_offset=offset, partition_max_bytes=1000)
                for each in indexes
            ]
            request.topics = [FetchRequest.FetchTopic(topic="wide", partitions=wanted)] if wanted else []
            response = await consumer.ask(request, 12, FetchResponse)
            request.session_id, request.session_epoch = response.session_id, request.session_epoch + 1
            return [each.high_watermark for topic in response.responses for each in topic.partitions]

        assert len(await fetch(range(partitions))) == partitions
        work = {}
        for offset in 1, 2, 3:  # The first rounds load code, and sync the log's names.
            with counted_lines(*PACKAGES) as work["synced write"]:
                assert not (await produce(producer, "wide", batch(b"value"))).error_code
            with counted_lines(*PACKAGES) as work["fetch of a record"]:
                assert await fetch() == [offset]
            assert await fetch([0], offset) == []
            with counted_lines(*PACKAGES) as work["long poll without news"]:
                assert await fetch() == []
        return work


async def test_idle_partitions_add_no_work(tmp_path):
    few, many = await count_work(tmp_path / "few", 10), await count_work(tmp_path / "many", 100)
    assert few["synced write"]["Log.flush_done"] and all(few.values())
    assert many == few
