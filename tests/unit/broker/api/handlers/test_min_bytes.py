"""A fetch does not wait for `min_bytes` if waiting cannot give it more."""

import asyncio

import pytest

from protocol.apis import FETCH
from protocol.messages.fetch import FetchResponse
from tests.support.waiting import NEVER_MS, until
from tests.unit.broker.mini_node import batch, connected, fetch, fetch_request, node_fixture, produce, values_of

node = node_fixture()
SMALL, LARGE = b"small", b"large" * 380
"""A large value does not fit into a segment beside a small one."""


@pytest.fixture(params=["without a session", "with a session", "on the general path"])
async def options(node, request, monkeypatch):
    await node.create_topic("t", 2, configs={"internal.segment.bytes": "2000"})
    if request.param == "on the general path":
        node.dispatcher.served[FETCH].load(node.services.authorizer)
        monkeypatch.setattr(node.dispatcher.served[FETCH], "handle_fast_path", None)
    return {"min_bytes": 1000, "max_wait_ms": NEVER_MS, "session_epoch": 0 if request.param == "with a session" else -1}


async def test_an_older_segment_is_read_at_once(client, options):
    for value in (SMALL, SMALL, LARGE):
        await produce(client, "t", batch(value))
    assert values_of(await fetch(client, "t", 1, **options)) == [SMALL]


async def test_a_roll_ends_the_wait(node, client, options):
    await produce(client, "t", batch(SMALL))
    waiting = asyncio.ensure_future(fetch(client, "t", 0, **options))
    await until(lambda: node.replicas.replica("t", 0).fetches)
    async with connected(node) as writer:
        await produce(writer, "t", batch(SMALL))
        assert node.replicas.replica("t", 0).fetches and not waiting.done()
        await produce(writer, "t", batch(LARGE))
    assert values_of(await waiting) == [SMALL, SMALL]


async def test_a_batch_that_does_not_fit_into_the_response_counts(client, options):
    await produce(client, "t", batch(SMALL))
    await produce(client, "t", batch(LARGE), partition=1)
    request = fetch_request("t", 0, max_bytes=1500, **options)
    request.topics[0].partitions += fetch_request("t", 0, partition=1).topics[0].partitions
    response = await client.ask(request, 12, FetchResponse)
    assert [values_of(each) for each in response.responses[0].partitions] == [[SMALL], []]
