"""What `top` and the console ask the brokers, and what they conclude from a failure."""

from contextlib import nullcontext
from types import SimpleNamespace

import pytest

from admin.diagnosis import sampler
from admin.diagnosis.rates import rates
from client.errors import UnreachableError
from protocol.ids import TopicPartition
from tests.unit.admin.diagnosis.healthy import broker, topic

ORDERS = TopicPartition("orders", 0)


def client_of(ask):
    return SimpleNamespace(
        retry=lambda attempt: SimpleNamespace(cluster_id="id"), ask=ask, timeout=nullcontext, learn=lambda _: None
    )


@pytest.mark.parametrize(
    ("hanging", "expected"),
    [
        ({"ListGroupsRequest"}, ([], [], [1])),
        ({"ListOffsets"}, ([], [1], [])),
        ({"ListGroupsRequest", "ListOffsets", "MetadataRequest"}, ([1], [], [])),
    ],
)
def test_a_broker_is_silent_only_if_it_answers_nothing(monkeypatch, hanging, expected):
    timeouts, now_s = [], 0.0

    def answer(name, to, response):
        if to == 1 and name in hanging:
            timeouts.append(name)
            raise UnreachableError("no answer in time") from TimeoutError()
        return response

    def describe(sample):
        return [*sample.silent], [*sample.without_ends], [*sample.without_groups]

    nothing, ends = SimpleNamespace(error_code=0, groups=[]), {ORDERS: SimpleNamespace(offset=9)}
    monkeypatch.setattr(sampler, "brokers_of", lambda _: [broker(1), broker(2), broker(3)])
    monkeypatch.setattr(sampler, "topics_of", lambda _: [topic("orders", partitions=1)])
    monkeypatch.setattr(sampler, "offsets_from", lambda _, to, wanted: answer("ListOffsets", to, ends))
    client = client_of(lambda request, _, to: answer(type(request).__name__, to, nothing))
    cluster = sampler.ClusterSampler(client, lambda: now_s)
    for _ in range(3):
        sample = cluster.sample()
        assert describe(sample) == expected
        assert bool(sample.ends) == ("ListOffsets" not in hanging)
    assert len(timeouts) == 1
    hanging, now_s = (), sampler.SILENT_S
    assert describe(cluster.sample()) == ([], [], [])


@pytest.mark.parametrize(("lost_connections", "silent"), [(1, []), (4, [1])])
def test_one_lost_connection_is_no_failure(monkeypatch, lost_connections, silent):
    errors = [UnreachableError("connection closed")] * lost_connections

    def ask(*_):
        if errors:
            raise errors.pop()
        return SimpleNamespace(error_code=0, groups=[])

    monkeypatch.setattr(sampler, "brokers_of", lambda _: [broker(1)])
    monkeypatch.setattr(sampler, "topics_of", lambda _: [])
    sample = sampler.ClusterSampler(client_of(ask), lambda: 0.0).sample()
    assert ([*sample.silent], sample.without_groups) == (silent, {})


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
    client = client_of(lambda *_: SimpleNamespace(error_code=0, groups=[listed]))
    monkeypatch.setattr(sampler, "brokers_of", lambda _: [broker(1), broker(2), broker(3)])
    monkeypatch.setattr(sampler, "topics_of", lambda _: topics)
    monkeypatch.setattr(sampler, "offsets_from", lambda *_: {ORDERS: SimpleNamespace(offset=9)})
    monkeypatch.setattr(sampler, "_positions_of", lambda *_: {"g": {ORDERS: 4}})
    monkeypatch.setattr(sampler, "ask_subscriptions", lambda *arguments: asked.append(arguments) or answer)
    cluster = sampler.ClusterSampler(client, lambda: 0.0)
    samples = [cluster.sample() for _ in range(2 * sampler.METADATA_EVERY_SAMPLES)]
    assert len(asked) == requests
    assert {rates(None, each, topics).groups[0].lag_is_whole for each in samples} == {is_whole}
