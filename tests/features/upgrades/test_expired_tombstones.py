"""The empty batch that 0.8.0 has left reaches no consumer alone, and its stored deadline still counts."""

import pytest

from protocol.messages.fetch import FetchResponse
from protocol.records.batch import iter_batches
from tests.features.upgrades.expired_tombstones import ARCHIVE, EMPTIED, PROPERTIES, WAITING, list_batches
from tests.support.archives import unpack
from tests.support.kafka_commands import Commands
from tests.support.librdkafka import read_all
from tests.support.node import BarnabasNode
from tests.support.waiting import wait_until
from tests.support.wire import ask
from tests.unit.broker.mini_node import fetch_request

pytestmark = pytest.mark.extended


def test_both_topics_are_read_and_compacted(tmp_path):
    unpack(ARCHIVE, tmp_path)
    node = BarnabasNode(tmp_path, PROPERTIES)
    node.check_files()
    assert list_batches(node, EMPTIED) == [[[b"ann"], []], [[b"cid"], [b"dan"]]]
    try:
        node.start()
        assert [each.key for each in read_all(node.bootstrap, EMPTIED)] == [b"ann", b"cid", b"dan"]
        response = ask(node.bootstrap, fetch_request(EMPTIED, 1), 12, FetchResponse)
        assert [each.base_offset for each in iter_batches(response.responses[0].partitions[0].records)] == [3, 4]
        Commands(node.bootstrap).text(f"topic alter {WAITING} -c max.compaction.lag.ms={2**62}")
        wait_until(lambda: node.log_text().count(f"{WAITING}-0: compacted up to offset 3, 3 the last time"))
    finally:
        node.kill()
