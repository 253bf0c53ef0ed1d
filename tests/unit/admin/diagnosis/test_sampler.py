"""How often `top` and the console ask for the subscriptions of a group."""

from types import SimpleNamespace

import pytest

from admin.diagnosis import sampler
from admin.diagnosis.rates import rates
from protocol.ids import TopicPartition
from tests.unit.admin.diagnosis.healthy import broker, topic

ORDERS = TopicPartition("orders", 0)


@pytest.mark.parametrize(
    ("answer", "requests", "is_whole"),
    [({"g": {"orders"}}, 2, True), ({}, 2, False), ({"g": None}, 1, False)],
    ids=["described", "failed", "denied"],
)
def test_subscriptions_are_read_once_per_refresh_and_never_again_after_a_denial(
    monkeypatch, answer, requests, is_whole
):
    asked, topics = [], [topic("orders", partitions=1)]
    listed = SimpleNamespace(group_id="g", group_state="Stable", group_type="consumer", protocol_type="consumer")
    client = SimpleNamespace(
        retry=lambda attempt: SimpleNamespace(cluster_id="id"), ask=lambda *_: SimpleNamespace(groups=[listed])
    )
    monkeypatch.setattr(sampler.ClusterSampler, "_ask", lambda self, broker, request: request())
    monkeypatch.setattr(sampler, "brokers_of", lambda _: [broker(1)])
    monkeypatch.setattr(sampler, "topics_of", lambda _: topics)
    monkeypatch.setattr(sampler, "offsets_from", lambda *_: {ORDERS: SimpleNamespace(offset=9)})
    monkeypatch.setattr(sampler, "_positions_of", lambda *_: {"g": {ORDERS: 4}})
    monkeypatch.setattr(sampler, "ask_subscriptions", lambda *arguments: asked.append(arguments) or answer)
    cluster = sampler.ClusterSampler(client, lambda: 0.0)
    samples = [cluster.sample() for _ in range(2 * sampler.METADATA_EVERY_SAMPLES)]
    assert len(asked) == requests
    assert {rates(None, each, topics).groups[0].lag_is_whole for each in samples} == {is_whole}
