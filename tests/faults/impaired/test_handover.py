"""Three whole nodes with default timeouts, in virtual time."""

import asyncio
import logging

import pytest

from broker.metadata.image import ConfigResourceType
from broker.replication.leader.read_replicas import RACK_AWARE_SELECTOR
from protocol.errors import ErrorCode
from protocol.messages.end_txn import EndTxnRequest, EndTxnResponse
from protocol.messages.fetch import FetchRequest, FetchResponse
from protocol.messages.find_coordinator import FindCoordinatorRequest, FindCoordinatorResponse
from protocol.messages.init_producer_id import InitProducerIdRequest, InitProducerIdResponse
from protocol.messages.metadata import MetadataRequest, MetadataResponse
from tests.support.hung_syncs import HungSyncs
from tests.support.virtual_topics import TopicCluster

CLIENTS, CONTROLLER, NODES = 9092, 9093, 9094
HANDOVER_S = 17
TOPIC = "orders"
SETTINGS = {
    "log.flush.interval.messages": "1",
    "min.insync.replicas": "2",
    "leader.imbalance.check.interval.seconds": "5",
}


class Cluster(TopicCluster):
    """Node N leads partition N - 1."""

    def __init__(self, settings=None):
        super().__init__(3, SETTINGS | (settings or {}))
        self.network = self.loop.network
        for each in self.machines:
            each.add_replication_listener(NODES)

    def check(self, test):
        async def prepare_and_test():
            await self.create(TOPIC, (1, 2, 3), (2, 3, 1), (3, 1, 2))
            await self.write_to_all()
            await asyncio.sleep(2)
            await test()

        self.run(prepare_and_test)

    @property
    def standbys(self):
        return [each for each in self.machines if each is not self.controller]

    @property
    def partitions(self):
        return [self.partition(TOPIC, number) for number in range(3)]

    @property
    def leaders(self):
        return [each.leader for each in self.partitions]

    async def write_to_all(self):
        async with asyncio.timeout(2):
            for number in range(3):
                assert await self.produce(TOPIC, number) == ErrorCode.NONE

    def strike(self, machine, fault):
        """The fault is "disk", "network" or a port. Returns the function that ends it."""
        if fault == "disk":
            return HungSyncs(machine).end
        if fault == "network":
            for each in self.machines:
                self.network.cut(machine.host, each.host)
                self.network.cut(each.host, machine.host)
        else:
            self.network.closed_ports.add((machine.host, fault))
        return self.network.heal

    async def assert_no_verdict(self, for_s=25):
        for _ in range(for_s):
            await asyncio.sleep(1)
            assert not any(each.node.quorum.controller.sessions.impaired.demoted for each in self.machines)

    async def time_metadata_s(self, machine):
        started_s = self.loop.now
        await self.ask(MetadataRequest(topics=None), 12, MetadataResponse, machine.id)
        return self.loop.now - started_s

    async def closes_clients(self, machine, within_s):
        reader, writer = await asyncio.open_connection(machine.host, CLIENTS)
        try:
            await asyncio.wait_for(reader.read(), within_s)
        except TimeoutError:
            return False
        except ConnectionError:
            pass
        finally:
            writer.close()
        return True


@pytest.mark.parametrize("is_controller", [pytest.param(False, marks=pytest.mark.extended), True])
@pytest.mark.parametrize("fault", ["disk", NODES, CLIENTS])
def test_the_others_take_over(fault, is_controller):
    cluster = Cluster()

    async def test():
        victim = cluster.controller if is_controller else cluster.standbys[0]
        heal = cluster.strike(victim, fault)
        await cluster.until(lambda: victim.id not in cluster.leaders, HANDOVER_S)
        await asyncio.sleep(6)  # An idle replica must not return to the ISR meanwhile.
        await cluster.write_to_all()
        assert victim.node.health.is_impaired
        assert {victim.id in each.isr for each in cluster.partitions} == {fault != "disk"}
        assert (cluster.controller is victim) == (is_controller and fault == CLIENTS)
        assert victim.node.health.redirect.is_active == (fault == "disk")
        if fault == "disk":
            started_s = cluster.loop.now
            with pytest.raises((EOFError, ConnectionError)):
                await cluster.ask(FindCoordinatorRequest(key="group"), 3, FindCoordinatorResponse, victim.id)
            assert cluster.loop.now - started_s < 0.1
        heal()
        await cluster.until(lambda: all(len(each.isr) == 3 for each in cluster.partitions), HANDOVER_S)
        await cluster.until(lambda: not (victim.node.health.is_impaired or victim.node.health.redirect.is_active), 10)
        assert [each.lives for each in cluster.machines] == [1, 1, 1]

    cluster.check(test)


def test_a_node_whose_accept_queue_overflows_is_not_impaired():
    cluster = Cluster()

    async def test():
        victim = cluster.standbys[0]
        cluster.strike(victim, CLIENTS)
        for _ in range(HANDOVER_S):
            victim.node.broker.server.acceptor.behind_s = victim.node.broker.server.monotonic()
            await cluster.assert_no_verdict(for_s=1)
        await cluster.until(lambda: victim.id not in cluster.leaders, HANDOVER_S)  # The port is closed after all.

    cluster.check(test)


@pytest.mark.extended
def test_a_node_leads_again_after_it_has_been_well_for_minutes():
    cluster = Cluster({"metadata.max.idle.interval.ms": "0"})

    async def test():
        victim = cluster.standbys[0]
        heal = cluster.strike(victim, CLIENTS)
        await cluster.until(lambda: victim.id not in cluster.leaders, HANDOVER_S)
        heal()
        await asyncio.sleep(170)
        assert victim.id not in cluster.leaders
        await cluster.until(lambda: cluster.leaders == [1, 2, 3], 30)

    cluster.check(test)


def test_an_impaired_node_leads_if_no_other_replica_can():
    cluster = Cluster()

    async def test():
        victim, other = cluster.standbys
        await cluster.create("few", (victim.id, other.id))
        await cluster.create("single", (victim.id,))
        cluster.strike(victim, NODES)
        await cluster.until(lambda: cluster.partition("few").leader == other.id, HANDOVER_S)
        await cluster.stop(other)
        assert [cluster.partition(each).leader for each in ("few", "single")] == [victim.id] * 2
        assert set(cluster.leaders) == {cluster.controller.id}

    cluster.check(test)


def test_an_eligible_replica_takes_over_if_the_followers_were_removed():
    cluster = Cluster({"replica.lag.time.max.ms": "3000"})

    async def test():
        victim = cluster.standbys[0]
        cluster.strike(victim, NODES)
        write = asyncio.ensure_future(cluster.produce(TOPIC, victim.id - 1))
        await cluster.until(lambda: cluster.partitions[victim.id - 1].isr == (victim.id,), 6)
        await cluster.until(lambda: victim.id not in cluster.leaders, HANDOVER_S)
        assert await write != ErrorCode.NONE
        await asyncio.sleep(2)
        await cluster.write_to_all()
        assert not any(each.losses for each in cluster.partitions)

    cluster.check(test)


def test_a_controller_stays_if_the_others_could_not_elect_one():
    cluster = Cluster()

    async def test():
        victim = cluster.controller
        epoch = victim.node.quorum.controller.epoch
        cluster.strike(cluster.standbys[0], CONTROLLER)
        cluster.strike(victim, NODES)
        await cluster.until(lambda: victim.id not in cluster.leaders, HANDOVER_S)
        assert victim.node.quorum.controller.epoch == epoch

    cluster.check(test)


@pytest.mark.parametrize(("fault", "count"), [("disk", 3), (NODES, 2)])
def test_a_shared_fault_gives_no_verdict(fault, count):
    cluster = Cluster()

    async def test():
        remedies = [cluster.strike(each, fault) for each in cluster.machines[:count]]
        await cluster.assert_no_verdict()
        for heal in remedies:
            heal()
        await cluster.assert_no_verdict(10)

    cluster.check(test)


@pytest.mark.extended
def test_a_clients_port_that_all_have_lost_prevents_no_handover():
    cluster = Cluster()

    async def test():
        for each in cluster.machines:
            cluster.strike(each, CLIENTS)
        await cluster.assert_no_verdict(13)
        assert not any(each.node.broker.replicas.impaired_brokers for each in cluster.machines)
        victim = cluster.standbys[0]
        heal = cluster.strike(victim, "disk")
        await cluster.until(lambda: victim.id not in cluster.leaders, HANDOVER_S)
        heal()

    cluster.check(test)


@pytest.mark.parametrize("fault", [CLIENTS, pytest.param("disk", marks=pytest.mark.extended)])
def test_no_consumer_is_sent_to_an_impaired_node(fault):
    # The replica with the hung disk stays in the ISR, because the minimum needs it.
    cluster = Cluster({"replica.selector.class": RACK_AWARE_SELECTOR, "min.insync.replicas": "3"})
    for each in cluster.machines:
        each.reconfigure({"broker.rack": f"r{each.id}"})

    async def test():
        victim, leader = cluster.standbys

        async def find_read_replica():
            wanted = FetchRequest.FetchPartition(partition=leader.id - 1, fetch_offset=0, partition_max_bytes=9999)
            topics = [FetchRequest.FetchTopic(topic=TOPIC, partitions=[wanted])]
            response = await cluster.ask(
                FetchRequest(topics=topics, rack_id=f"r{victim.id}"), 11, FetchResponse, leader.id
            )
            return response.responses[0].partitions[0].preferred_read_replica

        assert await find_read_replica() == victim.id
        heal = cluster.strike(victim, fault)
        if fault == CLIENTS:
            await cluster.until(lambda: victim.id not in cluster.leaders, HANDOVER_S)
        else:
            await cluster.until(lambda: leader.node.health.status().impairment is not None, HANDOVER_S)
            await asyncio.sleep(1)
        assert victim.id in cluster.partitions[leader.id - 1].isr
        assert await find_read_replica() == -1
        heal()
        await asyncio.sleep(10)
        assert await find_read_replica() == victim.id

    cluster.check(test)


def test_a_slow_disk_is_only_reported():
    cluster = Cluster()

    async def test():
        victim = cluster.standbys[0]
        syncs = HungSyncs(victim)
        for _ in range(12):
            await cluster.assert_no_verdict(3)
            assert not victim.node.health.redirect.is_active
            syncs.finish_running()
        [disk] = victim.node.health.status().report.disks
        assert 2000 < disk.median_sync_ms < 3100
        syncs.end()

    cluster.check(test)


def test_a_disk_that_hangs_again_and_again_follows_only_where_it_is_needed():
    cluster = Cluster()

    async def test():
        victim, other = cluster.standbys
        await cluster.create("few", (other.id, victim.id))
        syncs = HungSyncs(victim)
        await cluster.until(lambda: victim.id not in cluster.leaders, HANDOVER_S)
        write = asyncio.ensure_future(cluster.produce("few"))
        for _ in range(4):
            await asyncio.sleep(6)
            syncs.finish_running()
            await asyncio.sleep(4)
            assert not any(victim.id in each.isr for each in cluster.partitions)
        assert write.result() == ErrorCode.NONE
        syncs.end()
        await cluster.until(lambda: all(len(each.isr) == 3 for each in cluster.partitions), HANDOVER_S)

    cluster.check(test)


def test_time_without_cpu_is_no_evidence():
    cluster = Cluster()

    async def test():
        victim = cluster.standbys[0]
        remedies = [cluster.strike(victim, each) for each in ("disk", NODES)]
        await asyncio.sleep(6)
        cluster.loop.now += 60  # No process runs, while a sync and some probes are under way.
        await cluster.assert_no_verdict(6)
        for heal in remedies:
            heal()

    cluster.check(test)


def test_the_setting_leaves_only_the_evidence():
    cluster = Cluster()

    async def test():
        await cluster.configure(ConfigResourceType.BROKER, "", {"barnabas.impaired.failover.enable": "false"})
        await asyncio.sleep(1)
        victim = cluster.standbys[0]
        heal = cluster.strike(victim, "disk")
        await cluster.assert_no_verdict()
        assert victim.node.health.status().report.disks[0].is_hung()
        heal()

    cluster.check(test)


@pytest.mark.parametrize("down_s", [12.0, 12.46, 12.92])
def test_the_node_that_kept_running_is_not_blamed_after_the_others_restart(down_s):
    cluster = Cluster()

    async def test():
        survivor, *others = *cluster.standbys, cluster.controller
        for each in others:
            each.end(with_power=True)
        await asyncio.sleep(down_s)
        heal = cluster.strike(survivor, "network")  # Only so that it hears of the restarts last.
        await cluster.start(*others)
        heal()
        await cluster.assert_no_verdict(8)

    cluster.check(test)


def test_probes_leave_no_trace(caplog):
    cluster = Cluster()

    async def test():
        limits = {"max.connections.per.ip": 1, "max.connection.creation.rate": 1}
        await cluster.configure(ConfigResourceType.BROKER, "", limits)
        await asyncio.sleep(2)
        nodes = [each.node for each in cluster.machines]
        servers = [server for node in nodes for server in (node.broker.server, node.controller_server)]

        def count():
            return [(each.accepted.total(), each.closed_count.total(), each.quota.refused) for each in servers]

        before = count()
        caplog.clear()
        with caplog.at_level(logging.INFO):
            await asyncio.sleep(10)
        assert (count(), caplog.messages) == (before, [])
        for node in nodes:
            assert [each.failing_ms for each in node.health.status().report.listeners] == [None] * 6

    cluster.check(test)


@pytest.mark.parametrize("is_controller", [False, True])
def test_a_node_that_is_cut_off_sends_its_clients_away(is_controller):
    cluster = Cluster()

    async def test():
        victim = cluster.controller if is_controller else cluster.standbys[0]
        cluster.strike(victim, "network")
        assert not await cluster.closes_clients(victim, 7)
        assert await cluster.closes_clients(victim, 5)
        assert await cluster.time_metadata_s(victim) >= 1
        assert await cluster.closes_clients(victim, 5)
        cluster.network.heal()
        await asyncio.sleep(5)
        assert await cluster.time_metadata_s(victim) < 0.1
        assert not await cluster.closes_clients(victim, 12)

    cluster.check(test)


@pytest.mark.parametrize("is_controller", [pytest.param(False, marks=pytest.mark.extended), True])
@pytest.mark.parametrize("is_cut_off", [False, True])
def test_a_replaced_leader_resets_no_consumer(is_cut_off, is_controller):
    cluster = Cluster()

    async def test():
        victim = cluster.controller if is_controller else cluster.standbys[0]
        victim.node.health.redirect.update = lambda is_cut_off: None  # It would close the test's connections.

        async def fetch(offset):
            wanted = FetchRequest.FetchPartition(partition=victim.id - 1, fetch_offset=offset, partition_max_bytes=9999)
            request = FetchRequest(topics=[FetchRequest.FetchTopic(topic=TOPIC, partitions=[wanted])])
            return (await cluster.ask(request, 11, FetchResponse, victim.id)).responses[0].partitions[0].error_code

        assert await fetch(5) == ErrorCode.OFFSET_OUT_OF_RANGE
        heal = cluster.strike(victim, "network" if is_cut_off else "disk")
        await cluster.until(lambda: victim.id not in cluster.leaders, HANDOVER_S)
        assert (await fetch(0), await fetch(5)) == (ErrorCode.NONE, ErrorCode.NOT_LEADER_OR_FOLLOWER)
        heal()

    cluster.check(test)


async def find_transactional_id(cluster, machine):
    request = FindCoordinatorRequest(key_type=1, coordinator_keys=[f"id{each}" for each in range(20)])
    for _ in range(2):  # The first request creates the coordinators' topic.
        found = await cluster.ask(request, 4, FindCoordinatorResponse)
        await asyncio.sleep(1)
    return next(each.key for each in found.coordinators if each.node_id == machine.id)


async def init_producer(cluster, name, node):
    """Returns a function that ends a transaction of the new producer at a node, and returns the error."""
    request = InitProducerIdRequest(transactional_id=name, transaction_timeout_ms=60_000)
    while (producer := await cluster.ask(request, 4, InitProducerIdResponse, node)).error_code:
        assert producer.error_code in (ErrorCode.NOT_COORDINATOR, ErrorCode.COORDINATOR_LOAD_IN_PROGRESS)
        await asyncio.sleep(0.02)
    end = EndTxnRequest(
        transactional_id=name, producer_id=producer.producer_id, producer_epoch=producer.producer_epoch, committed=False
    )

    async def abort(at):
        return (await cluster.ask(end, 5, EndTxnResponse, at)).error_code

    return abort


def test_a_replaced_transaction_coordinator_gives_no_fatal_error():
    cluster = Cluster({"transaction.state.log.num.partitions": "3", "transaction.state.log.replication.factor": "3"})

    async def test():
        victim = cluster.standbys[0]
        victim.node.health.redirect.update = lambda is_cut_off: None  # It would close the test's connections.
        name = await find_transactional_id(cluster, victim)
        abort_as_old = await init_producer(cluster, name, victim.id)
        [shard] = [each for each in range(3) if cluster.partition("__transaction_state", each).leader == victim.id]
        heal = cluster.strike(victim, "disk")
        await cluster.until(lambda: cluster.partition("__transaction_state", shard).leader != victim.id, HANDOVER_S)
        successor = cluster.partition("__transaction_state", shard).leader
        abort_as_new = await init_producer(cluster, name, successor)
        assert await abort_as_new(victim.id) == ErrorCode.NOT_COORDINATOR
        assert await abort_as_new(successor) == ErrorCode.NONE
        async with asyncio.timeout(0.2):  # While a controller is active, it need not wait for its followers' fetches.
            assert await abort_as_old(successor) == ErrorCode.PRODUCER_FENCED
        for each in cluster.machines:
            cluster.strike(each, CONTROLLER)
        assert await abort_as_old(successor) == ErrorCode.PRODUCER_FENCED
        cluster.network.heal()
        heal()

    cluster.check(test)


def test_clients_stay_while_only_the_controllers_are_down():
    cluster = Cluster()

    async def test():
        for each in cluster.machines:
            cluster.strike(each, CONTROLLER)
        assert not any(await asyncio.gather(*(cluster.closes_clients(each, 25) for each in cluster.machines)))
        assert await cluster.time_metadata_s(cluster.machines[0]) < 0.1
        await cluster.write_to_all()

    cluster.check(test)
