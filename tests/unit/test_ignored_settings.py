"""Each kind of ignored setting is noticed."""

import pytest

from tests.support.node import running_node
from tests.unit.broker.mini_node import mini_node

pytestmark = pytest.mark.ignored_settings

IGNORED = {"num.partition": "2", "num.io.threads": "2", "num.network.threads": "2"}


def test_of_a_process(tmp_path, ignored_keys):
    with running_node(tmp_path, {"num.partitions": "2", **IGNORED}):
        assert ignored_keys == set(IGNORED)


async def test_of_a_node_in_this_process(tmp_path, ignored_keys):
    async with mini_node(tmp_path, {"num.partitions": "2", **IGNORED}) as node:
        await node.create_topic("t", configs={"segment.bytes": "20000", "retention": "1", "retention.ms": "1"})
    assert ignored_keys == {*IGNORED, "segment.bytes", "retention"}
