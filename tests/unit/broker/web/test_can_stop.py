"""`/can-stop`, `/identity` and `/stop-intent` on three nodes in virtual time."""

import asyncio
import json
from types import SimpleNamespace

from broker.web.can_stop import CHECKS_MAX, StopRoutes
from protocol.messages.create_topics import CreateTopicsRequest
from tests.support.virtual_cluster import CLUSTER_ID, VirtualCluster


def routes_of(machine):
    return StopRoutes(machine.node, machine.node._config, machine.node._environment)


async def ask(cluster, machine, **query):
    response = await cluster.loop.live(machine.life, routes_of(machine).can_stop(query))
    return SimpleNamespace(status=response.status, text=response.body.decode())


async def create_topic(cluster, machine, name, replicas):
    topic = CreateTopicsRequest.CreatableTopic(name=name, num_partitions=3, replication_factor=replicas)

    async def send():
        return await machine.node.quorum.channel.send(CreateTopicsRequest(topics=[topic], timeout_ms=5000))

    assert (await cluster.loop.live(machine.life, send())).topics[0].error_code == 0


def test_one_node_can_stop_while_the_others_run():
    cluster = VirtualCluster(3, {"min.insync.replicas": "2"})
    first, second, third = cluster.machines

    async def test():
        await create_topic(cluster, first, "orders", 3)
        for each in cluster.machines:
            assert vars(await ask(cluster, each)) == {"status": 200, "text": f"node {each.id} can stop\n"}
        both = await ask(cluster, first, nodes="2,3")
        assert both.status == 503 and "1 of 3 voters" in both.text and "orders-0" in both.text

        third.end(with_power=True)  # The others are not notified, so it stays in the ISR.
        refused = await ask(cluster, first)
        assert refused.status == 503 and "controller 3 is down" in refused.text and "broker 3" in refused.text
        assert (await ask(cluster, first, nodes="3")).status == 200

        await cluster.start(third)
        await asyncio.sleep(10)
        await create_topic(cluster, first, "alone", 1)
        assert "only replica is on broker 1" in (await ask(cluster, first)).text
        assert (await ask(cluster, first, **{"allow-single-replica": ""})).status == 200

        second.end(with_power=True)
        third.end(with_power=True)
        without_quorum = await ask(cluster, first, nodes="3")
        assert without_quorum.status == 503 and "cannot tell" in without_quorum.text

    cluster.run(test)


def test_a_replica_on_a_full_disk_does_not_count_and_an_option_accepts_topics_that_need_all_replicas():
    cluster = VirtualCluster(3, {"min.insync.replicas": "2"})
    first, _, third = cluster.machines
    option = {"allow-min-isr-equals-replicas": ""}

    async def test():
        await create_topic(cluster, first, "orders", 3)
        await create_topic(cluster, first, "pairs", 2)
        refused = await ask(cluster, first)
        assert refused.status == 503 and "pairs-" in refused.text and "orders-" not in refused.text
        assert (await ask(cluster, first, **option)).status == 200

        third.disk.capacity_bytes = third.disk.used_bytes() + 300_000
        refused = await ask(cluster, first, **option)
        assert refused.status == 503 and "not in sync: broker 3 (disk full)" in refused.text
        assert (await ask(cluster, first, nodes="3", **option)).status == 200

    cluster.run(test)


def test_bad_queries_limits_and_intents():
    cluster = VirtualCluster(1, {})
    (machine,) = cluster.machines

    async def test():
        for query in (
            {"nodes": "9"},
            {"nodes": ""},
            {"nodes": "9" * 5000},
            {"node": "1"},
            {"allow-single-replica": "no"},
        ):
            assert (await ask(cluster, machine, **query)).status == 400
        routes = routes_of(machine)
        checks = [cluster.loop.live(machine.life, routes.can_stop({})) for _ in range(CHECKS_MAX + 1)]
        assert [b"too many" in each.body for each in await asyncio.gather(*checks)].count(True) == 1

        def is_stopping():
            return json.loads(routes.identity().body)["is_stopping"]

        identity = {"node": 1, "cluster_id": CLUSTER_ID, "hosts": ["10.0.0.1"], "is_broker": True, "is_stopping": False}
        assert json.loads(routes.identity().body) == identity
        assert [routes.stop_intent(each).status for each in ({}, {"seconds": "601"}, {"seconds": "-1"})] == [400] * 3
        for seconds, wait_s in (("0", 0), ("5", 6)):
            routes.stop_intent({"seconds": "60"})
            assert is_stopping()
            routes.stop_intent({"seconds": seconds})
            await asyncio.sleep(wait_s)
            assert not is_stopping()

    cluster.run(test)
