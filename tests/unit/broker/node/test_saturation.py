"""A node reports a lasting shortage with the users that cause it, and `doctor` names them."""

import asyncio
from collections import Counter

import msgspec
import pytest

from admin.diagnosis.findings import findings
from broker.network.server import usage
from broker.node import saturation
from protocol.extensions.saturation_status import SATURATION_STATUS_KEY, Saturation, SaturationStatus
from protocol.messages.describe_configs import DescribeConfigsRequest, DescribeConfigsResponse
from protocol.messages.init_producer_id import InitProducerIdRequest, InitProducerIdResponse
from tests.support.virtual_cluster import VirtualCluster
from tests.unit.admin.diagnosis.healthy import healthy


@pytest.mark.parametrize(
    ("levels", "is_saturated"),
    [
        ([9] * 14, False),
        ([9] * 15, True),
        ([0] * 17 + [1000], False),
        ([9] * 18 + [0] * 3, True),
        ([9] * 18 + [0] * 4, False),
    ],
)
def test_only_a_lasting_shortage_counts_and_only_large_users_are_named(levels, is_saturated):
    history = saturation.LevelHistory(2)
    for level in levels:
        history.add(level, Counter(shop=60, mail=5), 100)
    assert history.find_saturation(True) == (Saturation(9, {"shop": 0.6}) if is_saturated else None)
    assert history.find_saturation(False) == (Saturation(9) if is_saturated else None)


async def ask_findings(client):
    resource = DescribeConfigsRequest.DescribeConfigsResource(
        resource_type=4, resource_name="1", configuration_keys=[SATURATION_STATUS_KEY]
    )
    response = await client.ask(DescribeConfigsRequest(resources=[resource]), 4, DescribeConfigsResponse)
    snapshot = healthy()
    snapshot.brokers[0].saturation = msgspec.json.decode(response.results[0].configs[0].value, type=SaturationStatus)
    return {each.kind: each.text for each in findings(snapshot)}


def test_the_findings_name_the_client_and_end_with_its_load(monkeypatch):
    cluster, used = VirtualCluster(1, {"metadata.max.idle.interval.ms": "0"}), Counter()
    monkeypatch.setattr(saturation, "_measure_busy_s", lambda: used["cpu_s"])
    monkeypatch.setattr(saturation, "resident_bytes", lambda: used["bytes"])
    monkeypatch.setattr(usage, "SAMPLED_REQUESTS", 2)

    async def scenario():
        server = cluster.machines[0].node.broker.server
        client = await cluster.connect(cluster.machines[0])
        used["bytes"] = saturation.find_memory_limit() * 0.8
        for _ in range(4 * 175):
            await client.ask(InitProducerIdRequest(transactional_id=None), 4, InitProducerIdResponse)
            await asyncio.sleep(0.25)
            used["cpu_s"] += 0.25
        found = await ask_findings(client)
        assert "the requests of 10.0.1.1 (about 100%)" in found["cpu-saturated"]
        assert "the producers of 10.0.1.1 (about 100%)" in found["short-lived-producers"]
        assert found["memory-saturated"].endswith("80% of the memory of its machine or container, and may be killed")
        used["bytes"] = 0
        for _ in range(6):
            await asyncio.sleep(10)
            found = await ask_findings(client)
        assert not found
        assert not server.sampler.left_count, "sampling has ended"

    cluster.run(scenario)
