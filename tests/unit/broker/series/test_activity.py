"""The sums of single topics, from the brokers' time series to the phrases of the commands."""

import asyncio
from types import SimpleNamespace

import pytest

from admin.topic_activity import combine_activity
from protocol.extensions.series_call import MINUTES, QUARTERS, TOPICS_MAX
from tests.support.series_broker import SeriesCluster
from tests.unit.broker.series.test_history import DAY, restart, start

pytestmark = pytest.mark.virtual_time


def read(cluster, topic, resolution=QUARTERS, missing=(), **options):
    replies = cluster.read(resolution, activity_of=(topic,), **options).replies
    return combine_activity(topic, [*(each.activity for each in replies.values()), *missing])


async def test_each_record_counts_once_at_both_resolutions_and_before_its_sample(tmp_path):
    cluster = await start(tmp_path, 2)
    cluster.write("orders", 5)
    cluster.write("orders", 2, 1)
    assert read(cluster, "orders").records_written == 7
    assert (
        read(cluster, "orders").describe()
        == "Last write: in the last 2 minutes. Last read: none recorded in the last 30s."
    )
    await asyncio.sleep(60 * (DAY - 20))
    for _ in range(4):
        await asyncio.sleep(600)
        assert read(cluster, "orders").records_written == 7
    assert read(cluster, "orders", MINUTES).records_written == 0
    cluster.brokers[2].topics_stats.of("orders").bytes_out += 1
    await asyncio.sleep(600)
    assert read(cluster, "orders").describe() == "Last write: about 1d ago. Last read: about 9m ago."


async def test_what_a_broker_does_not_tell_is_unknown(tmp_path):
    cluster = await start(tmp_path)
    cluster.write("orders", 1)
    await asyncio.sleep(600)
    assert (
        read(cluster, "orders", missing=[None]).describe() == "Last write: about 9m ago, or later. Last read: unknown."
    )
    denied = read(cluster, "orders", may_describe=lambda resource, name: False)
    assert denied.describe() == "Last write: unknown. Last read: unknown."


async def test_activity_is_unknown_while_the_history_is_loading(tmp_path):
    cluster = await start(tmp_path)
    cluster.write("orders", 1)
    await asyncio.sleep(120)
    cluster.brokers[1].executor = SimpleNamespace(run=lambda *_: asyncio.Future())
    await restart(cluster.brokers[1])
    await asyncio.sleep(30)
    assert read(cluster, "orders").describe() == "Last write: unknown. Last read: unknown."
    assert cluster.read(activity_of=("orders",)).replies[1].activity.is_loading


async def test_a_new_broker_has_no_history_to_wait_for(tmp_path):
    cluster = SeriesCluster(asyncio.get_running_loop(), tmp_path, 1)
    cluster.create("orders", 1)
    cluster.brokers[1].start()
    assert cluster.brokers[1].history.is_loading and not read(cluster, "orders").is_partial


async def test_one_dead_letter_is_seen_among_too_many_busy_topics(tmp_path):
    cluster = await start(tmp_path)
    busy = [f"t{each}" for each in range(TOPICS_MAX + 5)]
    for name in (*busy, "quiet", "orders.DLT"):
        cluster.create(name, 1)
    for minute in range(3):
        for name in busy:
            cluster.write(name, 1000)
        if minute == 1:
            cluster.write("quiet", 1)
            cluster.write("orders.DLT", 1)
        await asyncio.sleep(60)
    assert read(cluster, "orders.DLT", MINUTES).records_written == 1
    assert read(cluster, "quiet").describe() == "Last write: unknown. Last read: unknown."
