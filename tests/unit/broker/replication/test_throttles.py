"""Replication quotas: rates over windows, throttled replicas, and throttling between brokers."""

from __future__ import annotations

import asyncio
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from broker.metadata.delta import MetadataDelta
from broker.metadata.image import MetadataImage, MetadataProvenance
from broker.metadata.publishers import LoaderManifest
from broker.replication.throttles import ALL, ReplicationQuota, ReplicationQuotas, SampledRate, throttled_partitions
from config.dynamic import ConfigLayers
from config.node_config import NodeConfig
from protocol.ids import TopicPartition
from protocol.metadata.configs import ConfigRecord
from protocol.metadata.topics import TopicRecord
from tests.support.clock import ManualClock
from tests.support.waiting import until
from tests.unit.broker.mini_cluster import MiniCluster, mini_cluster
from tests.unit.broker.mini_node import batch, connected, produce

pytestmark = pytest.mark.extended

KIB = 1024
BROKER, TOPIC = 4, 2


# Rates.


def test_the_first_sample_is_spread_over_one_window() -> None:
    rate = SampledRate(11, 1.0)
    assert rate.of(5.0) == 0
    rate.record(1000, 5.0)
    assert rate.of(5.0) == rate.of(5.9) == 1000
    assert rate.of(9.0) == 250


def test_windows_that_have_nothing_in_the_span_are_left_out() -> None:
    rate = SampledRate(2, 1.0)
    rate.record(600, 0.0)
    rate.record(300, 1.5)
    assert rate.of(1.5) == pytest.approx(900 / 1.5)
    assert rate.of(2.0) == 300, "the first is older than two windows"
    assert rate.of(3.5) == 0


def test_no_more_samples_are_kept_than_there_are_windows() -> None:
    rate = SampledRate(3, 1.0)
    for number in range(100):
        rate.record(10, number * 1.0)
    assert len(rate._samples) == 3
    assert rate.of(99.0) == 15


@given(
    st.lists(st.tuples(st.floats(0, 2), st.integers(0, 10_000)), min_size=1, max_size=30),
    st.floats(0, 5_000),
    st.integers(1, 12),
)
def test_the_wait_ends_below_the_bound(moves: list[tuple[float, int]], bound: float, samples: int) -> None:
    rate, now_s = SampledRate(samples, 1.0), 0.0
    for pause_s, size in moves:
        now_s += pause_s
        rate.record(size, now_s)
    for _ in range(samples + 2):
        wait_s = rate.until_below(bound, now_s)
        if wait_s == 0:
            break
        assert rate.of(now_s) > bound
        now_s += wait_s + 1e-6
    assert rate.of(now_s) <= bound


# Which replicas.


def test_lists_of_throttled_replicas() -> None:
    assert throttled_partitions("*", 1) is ALL
    assert throttled_partitions("0:1,1:2, 2:1", 1) == frozenset({0, 2})
    assert throttled_partitions("0:1", 2) == frozenset()
    assert throttled_partitions(f"0:1,{'9' * 5000}:1,1:{'9' * 5000}", 1) == {0}


def test_only_marked_partitions_are_throttled_and_counted() -> None:
    clock = ManualClock()
    quota = ReplicationQuota(clock, 11, 1.0)
    t0, t1, u0 = TopicPartition("t", 0), TopicPartition("t", 1), TopicPartition("u", 0)
    quota.mark("t", frozenset({1}))
    assert [quota.is_throttled(each) for each in (t0, t1, u0)] == [False, True, False]
    for each in (t0, t1, u0):
        quota.record_of(each, 500)
    assert quota.byte_rate == 500
    assert not quota.is_exceeded and quota.wait_s == 0, "without a bound"
    quota.bound = 100
    assert quota.is_exceeded
    assert quota.wait_s == pytest.approx(5.0)
    clock.now_s += 5.0
    assert not quota.is_exceeded
    quota.mark("t", ALL)
    assert [quota.is_throttled(each) for each in (t0, t1, u0)] == [True, True, False]
    quota.unmark("t")
    assert not quota.is_throttled(t1)


def test_topic_and_broker_settings_define_the_throttles() -> None:
    config = NodeConfig(
        {
            "node.id": "1",
            "process.roles": "broker",
            "controller.listener.names": "CONTROLLER",
            "controller.quorum.bootstrap.servers": "127.0.0.1:1",
            "log.dirs": "/d",
        }
    )
    quotas = ReplicationQuotas(config, ManualClock())
    image = MetadataImage()

    def tell(*records: ConfigRecord | TopicRecord) -> None:
        nonlocal image
        delta = MetadataDelta(image)
        for record in records:
            delta.replay(record)
        image = delta.apply(MetadataProvenance(image.offset + 1, 1, 0, True))
        quotas.on_metadata(delta, image, LoaderManifest(is_snapshot=False))

    def configured(key: str, value: str | None) -> ConfigRecord:
        return ConfigRecord(resource_type=TOPIC, resource_name="t", name=key, value=value)

    t = [TopicPartition("t", number) for number in range(2)]
    tell(configured("leader.replication.throttled.replicas", "0:1,1:2"))
    tell(configured("follower.replication.throttled.replicas", "*"))
    assert [quotas.leader.is_throttled(each) for each in t] == [True, False]
    assert [quotas.follower.is_throttled(each) for each in t] == [True, True]
    tell(configured("leader.replication.throttled.replicas", None))
    tell(configured("follower.replication.throttled.replicas", ""))
    assert not any(quota.is_throttled(each) for each in t for quota in (quotas.leader, quotas.follower))

    rate = "leader.replication.throttled.rate"
    layers = ConfigLayers(config)
    quotas.reconfigure(layers.with_dynamic({rate: "7"}, {}))
    assert (quotas.leader.bound, quotas.follower.bound, quotas.moves.bound) == (7, None, None)
    quotas.reconfigure(layers.with_dynamic({rate: "7"}, {rate: "0"}))
    assert quotas.leader.bound == 0, "a broker's own counts first"
    quotas.reconfigure(layers.with_dynamic({}, {"replica.alter.log.dirs.io.max.bytes.per.second": "5"}))
    assert [each.bound for each in (quotas.leader, quotas.moves)] == [None, 5]


# Brokers.


def config(resource_type: int, name: str, key: str, value: str | None) -> ConfigRecord:
    return ConfigRecord(resource_type=resource_type, resource_name=name, name=key, value=value)


SIDES = {
    "leader": "1",
    "follower": "3",
}
"""The broker whose quota throttles broker 3's replication from broker 1."""


@pytest.mark.parametrize("side", SIDES)
@pytest.mark.virtual_time
async def test_a_replica_out_of_sync_is_held_back_until_the_throttle_is_lifted(tmp_path: Path, side: str) -> None:
    settings = {
        "replica.fetch.wait.max.ms": "100",
        "replica.fetch.max.bytes": str(64 * KIB),
        "replication.quota.window.num": "600",
    }
    rate, throttled = f"{side}.replication.throttled.rate", f"{side}.replication.throttled.replicas"
    async with mini_cluster(tmp_path, properties=settings) as cluster:
        await cluster.create_topic("t")
        await cluster.create_topic("free")
        await cluster.publish(
            config(TOPIC, "t", throttled, f"0:{SIDES[side]}"), config(BROKER, SIDES[side], rate, "100")
        )
        cluster.cut_off = {3}
        await cluster.change("t", isr=[1, 2])
        async with connected(cluster.nodes[1]) as client:
            for _ in range(20):
                await produce(client, "t", batch(bytes(32 * KIB)))
            assert cluster.ends("t") == {1: 20, 2: 20, 3: 0}, "who is in sync is not held back"
            cluster.cut_off = set()
            quota = getattr(cluster.nodes[int(SIDES[side])].broker.quotas, side)
            await until(lambda: quota.is_exceeded, "the quota is used up")
            held_back_at = cluster.ends("t")[3]
            # Others go on meanwhile, and no faster way is found for this one.
            for number in range(10):
                await produce(client, "free", batch(b"x"))
                assert cluster.ends("free") == dict.fromkeys((1, 2, 3), number + 1)
            await asyncio.sleep(0.3)
            assert cluster.ends("t")[3] <= held_back_at + 4 < 20, "what was asked for by then"
            assert 3 not in cluster.replica(1, "t").state.isr
        await lift(cluster, side, rate)
        await until(lambda: cluster.ends("t")[3] == 20, "it catches up")
        await until(lambda: 3 in cluster.replica(1, "t").state.isr, "it is in sync")


async def lift(cluster: MiniCluster, side: str, rate: str) -> None:
    await cluster.publish(config(BROKER, SIDES[side], rate, None))
