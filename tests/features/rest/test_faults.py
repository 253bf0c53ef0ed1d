"""The proxy when requests go wrong, and the schemas of `barnabas.testing`."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from barnabas.testing import BrokerError, Cluster
from client.producer import Producer
from tests.features.rest.languages import AVRO, LANGUAGES, ORDER
from tests.features.rest.proxy import Proxy, proxy_here
from tests.support.waiting import wait_until

pytestmark = pytest.mark.extended


@pytest.fixture(scope="module")
def cluster() -> Iterator[Cluster]:
    with Cluster(3) as running:
        yield running


@pytest.fixture
def proxy(cluster: Cluster) -> Iterator[Proxy]:
    """The cluster's own proxy meets no faults."""
    with proxy_here(cluster.bootstrap_servers, {"consumer.heartbeat.interval.ms": "100"}) as (here, _):
        yield here
    cluster.clear_faults()


def test_a_lost_answer_stores_no_record_twice(cluster: Cluster, proxy: Proxy) -> None:
    cluster.create_topic("once")
    cluster.disconnect("Produce", is_late=True)
    cluster.fail("Produce", "NOT_ENOUGH_REPLICAS")
    for value in (0, 1):
        assert proxy.produce("once", "json", {"value": value}).json["offsets"][0]["offset"] == value
    cluster.fail("Produce", "INVALID_RECORD")
    assert proxy.produce("once", "json", {"value": 2}).json["offsets"][0]["error_code"] == 50002
    proxy.write("once", 3)
    assert [each.value for each in cluster.records("once")] == [b"0", b"1", b"3"]


@pytest.mark.parametrize("fault", ["none", "lost response", "lost request", "retriable error", "late response"])
def test_a_write_that_begins_on_the_event_loop_is_stored_once(cluster, proxy, monkeypatch, fault):
    topic, begun, begin = fault.replace(" ", "-"), [], Producer.begin
    monkeypatch.setattr("client.producer.LEADERS_S", 600)
    monkeypatch.setattr("gateway.http.clients.AGE_S", 600)
    cluster.create_topic(topic)
    proxy.write(topic, 0)
    proxy.write(topic, 1)

    def watched_begin(*arguments):
        begun.append(begin(*arguments))
        return begun[-1]

    monkeypatch.setattr(Producer, "begin", watched_begin)
    if fault.startswith("lost"):
        cluster.disconnect("Produce", is_late=fault == "lost response")
    elif fault == "retriable error":
        cluster.fail("Produce", "NOT_LEADER_OR_FOLLOWER")
    elif fault == "late response":
        monkeypatch.setattr("gateway.rest.callers.ON_LOOP_S", 0)
    assert [proxy.produce(topic, "json", {"value": each}).json["offsets"][0]["offset"] for each in (2, 3)] == [2, 3]
    assert begun[0] is not None
    assert [each.value for each in cluster.records(topic)] == [b"0", b"1", b"2", b"3"]


def test_a_member_that_the_group_has_dropped_goes_back_to_its_commit(cluster: Cluster, proxy: Proxy) -> None:
    proxy.write("dropped", 1, 2)
    consumer = proxy.consumer("dropped", "dropped")
    assert consumer.values(1, "max_bytes=1") == [1]
    consumer.commit()
    assert consumer.values(1) == [2]
    cluster.fail("Heartbeat", "ILLEGAL_GENERATION")
    assert consumer.values(1) == [2]
    cluster.fail("OffsetCommit", "REBALANCE_IN_PROGRESS")
    assert consumer.ask("POST", "offsets").error == (409, 40903)
    consumer.delete()


def test_tests_encode_and_decode(cluster: Cluster) -> None:
    for language in LANGUAGES:
        record = cluster.produce(language.format, cluster.encode(ORDER, language.format, language.text))
        assert cluster.encode(ORDER, language.format) == record.value
        assert (cluster.decode(record.key), cluster.decode(record.value)) == (None, ORDER)
    assert cluster.decode(cluster.encode(True, "truth", '{"type": "boolean"}')) is True
    with pytest.raises(BrokerError, match="cannot be decoded: it does not begin with a zero byte"):
        cluster.decode(b"text")
    with pytest.raises(BrokerError, match=r"cannot be encoded: .*total"):
        cluster.encode({"name": None}, "avro", AVRO)


def test_writing_and_reading_go_on_when_a_node_dies(cluster: Cluster, proxy: Proxy) -> None:
    cluster.create_topic("three", 3, replication_factor=3)
    consumer = proxy.consumer("three", "three")
    for partition in range(3):
        proxy.write("three", partition, partition=partition)
    assert sorted(consumer.values(3)) == [0, 1, 2]
    consumer.commit()
    cluster.kill(3)
    for partition in range(3):
        proxy.write("three", 3 + partition, partition=partition)
    assert sorted(consumer.values(3)) == [3, 4, 5]
    wait_until(lambda: consumer.ask("POST", "offsets").status == 200, "the commit is taken")
    assert consumer.committed() == [2, 2, 2]
