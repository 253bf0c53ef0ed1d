"""docs/run/limits.md states the number of partitions that fit on the metrics page."""

import re

from broker.web.metrics import node_samples
from broker.web.metrics.page import Samples
from protocol.messages.find_coordinator import FindCoordinatorRequest, FindCoordinatorResponse
from protocol.messages.offset_commit import OffsetCommitRequest, OffsetCommitResponse
from tests.support.launcher import ROOT
from tests.support.node_in_memory import Machine
from tests.support.requests_in_memory import create
from tests.support.waiting import until_found

TOPIC_PARTITIONS = 10
NAME_LENGTH = 20


async def add_topic_with_group(client, name):
    await create(client, name, {}, TOPIC_PARTITIONS)
    offsets = [
        OffsetCommitRequest.OffsetCommitRequestPartition(partition_index=index, committed_offset=0)
        for index in range(TOPIC_PARTITIONS)
    ]
    topic = OffsetCommitRequest.OffsetCommitRequestTopic(name=name, partitions=offsets)

    async def commit():
        await client.ask(FindCoordinatorRequest(key=name), 3, FindCoordinatorResponse)
        response = await client.ask(OffsetCommitRequest(group_id=name, topics=[topic]), 8, OffsetCommitResponse)
        return not any(each.error_code for each in response.topics[0].partitions) or None

    await until_found(commit)


def test_the_manual_states_how_many_partitions_fit_on_the_page(monkeypatch):
    pages = []
    monkeypatch.setattr(node_samples, "Samples", lambda **options: pages.append(Samples(**options)) or pages[-1])

    async def scrape_after_each_topic(life):
        client, gatherer = await life.connect(), node_samples.NodeSamples(life.node, life.node._environment)
        for letter in "abc":
            await add_topic_with_group(client, letter * NAME_LENGTH)
            await gatherer.page()
        gatherer.close()
        client.close()

    Machine(1).run(scrape_after_each_topic)
    # The first topic's page lacks some series that are there only once.
    _, before, after = (page._free_bytes for page in pages)
    fitting = after / (before - after) * TOPIC_PARTITIONS
    stated = re.search(r"drop series at about ([\d,]+) partitions", (ROOT / "docs/run/limits.md").read_text())[1]
    assert 0.9 * fitting <= int(stated.replace(",", "")) <= fitting
