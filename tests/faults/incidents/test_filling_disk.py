"""From a producer's records to the watcher's verdict on the disk, with a whole node in virtual time."""

import asyncio

import pytest

from admin.watch.checks import evaluate_snapshot
from client.broker_status import build_status_request, read_status
from client.configs import TOPIC
from protocol.extensions.forecast_status import FORECAST_STATUS_KEY, ForecastStatus
from protocol.messages.describe_configs import DescribeConfigsResponse
from tests.support.virtual_topics import TopicCluster
from tests.unit.admin.diagnosis.healthy import healthy

DAY_S = 144
DAILY_BYTES = DAY_S * 40_000
TIMES = {
    "broker.node.disk_forecast.WINDOW_S": DAY_S,
    "broker.node.disk_monitor.WINDOW_S": DAY_S,
    "broker.node.disk_forecast.STEP_S": 1,
    "broker.node.disk_monitor.STEP_S": 1,
    "broker.node.log_growth.DAY_S": DAY_S,
    "admin.diagnosis.findings.disk_forecast.SOON_S": 3 * DAY_S,
}
SETTINGS = {
    "barnabas.disk.reserved.bytes": "0",
    "log.retention.check.interval.ms": "1000",
    "log.segment.delete.delay.ms": "100",
}


async def find_problems(cluster):
    response = await cluster.ask(build_status_request(1, FORECAST_STATUS_KEY), 4, DescribeConfigsResponse)
    snapshot = healthy()
    [snapshot.brokers[0].forecast] = read_status(response, 1, FORECAST_STATUS_KEY, ForecastStatus)
    return {each.kind for each in evaluate_snapshot(snapshot, ()).problems}


@pytest.mark.parametrize(("retention_days", "expected"), [(2, set()), (7, {"disk-filling"})])
def test_a_disk_for_three_days_is_reported_unless_retention_ends_its_growth(monkeypatch, retention_days, expected):
    for name, seconds in TIMES.items():
        monkeypatch.setattr(name, seconds)
    cluster = TopicCluster(1, SETTINGS)
    cluster.machines[0].disk.capacity_bytes = 3 * DAILY_BYTES

    async def write_for(days):
        problems = set()
        for _ in range(int(days * DAY_S)):
            assert not await cluster.produce("orders", size=DAILY_BYTES // DAY_S)
            await asyncio.sleep(1)
            problems |= await find_problems(cluster)
        return problems

    async def test():
        await cluster.create("orders", [1])
        await cluster.configure(
            TOPIC, "orders", {"retention.ms": retention_days * DAY_S * 1000, "segment.bytes": 1 << 20}
        )
        assert await write_for(0.8) == set()
        assert await write_for(1.8) == expected

    cluster.run(test)
