"""A quota counts the bytes that a consumer gets."""

from __future__ import annotations

from pathlib import Path

import pytest

from broker.security.quotas.client_quotas import Quota
from protocol.messages.fetch import FetchResponse
from protocol.schema import encode
from tests.support.quotas import quota_record
from tests.unit.broker.mini_node import connected, fetch_request, mini_node


async def test_a_topic_that_an_answer_names_twice_counts_twice(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    async with mini_node(tmp_path, known=[quota_record("consumer_byte_rate", 1e9, user=None)]) as node:
        for name in ("a", "b"):
            await node.create_topic(name, 2)
        charged: list[int] = []

        def record(quota: Quota, user: str, client_id: str, value: int) -> int:
            if quota is node.client_quotas.fetch:
                charged.append(value)
            return 0

        monkeypatch.setattr(Quota, "record", record)
        request = fetch_request("a", 0, session_epoch=0)  # A new session takes the general path.
        request.topics += fetch_request("b", 0).topics + fetch_request("a", 0, partition=1).topics
        async with connected(node) as client:
            response = await client.ask(request, 12, FetchResponse)
    assert [topic.topic for topic in response.responses] == ["a", "b", "a"]
    assert charged == [4 + len(encode(response, 12))]
