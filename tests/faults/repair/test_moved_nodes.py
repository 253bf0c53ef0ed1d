"""Nodes get new addresses, and machines return after they were replaced."""

import asyncio

import pytest

from protocol.messages.unregister_broker import UnregisterBrokerRequest
from raft import rpc
from tests.support import requests_in_memory as requests
from tests.support.virtual_cluster import CLUSTER_ID, DYNAMIC, VirtualCluster, format_new_disk

extended = pytest.mark.extended
AUTO_JOIN = "controller.quorum.auto.join.enable"
COMBINED = "broker,controller"


def configure(machine, roles, **more):
    listeners = {"broker": f"PLAINTEXT://{machine.host}:9092", "controller": f"CONTROLLER://{machine.host}:9093"}
    own = {"process.roles": roles, "listeners": ",".join(listeners[each] for each in roles.split(","))}
    machine.reconfigure(own | {AUTO_JOIN: str("controller" in roles).lower()} | more)


def dynamic_cluster(*roles, seed=0):
    cluster = VirtualCluster(len(roles), {}, seed=seed)
    for machine, own_roles in zip(cluster.machines, roles, strict=True):
        machine.reconfigure(DYNAMIC)
        configure(machine, own_roles)
        format_new_disk(machine, b"1" * 16 if machine.id == 1 else None)
    return cluster


def raft(machine):
    return machine.node.quorum.raft


def move(machine, host, bootstrap_hosts):
    machine.host = f"10.0.0.{host}"
    servers = ",".join(f"10.0.0.{each}:9093" for each in bootstrap_hosts)
    settings = {"controller.quorum.bootstrap.servers": servers, AUTO_JOIN: "false"}
    configure(machine, machine.properties["process.roles"], **settings)


def check_move(hosts, *, dead=None, listed=3, old_hosts_refuse=False, seed=0):
    """The last host is a broker's. The files name the first `listed` voters."""
    cluster = dynamic_cluster(*[COMBINED] * (len(hosts) - 1), "broker", seed=seed)
    *voters, broker = cluster.machines
    alive = [each for each in cluster.machines if each.id != dead]

    def is_stored(machine):
        return raft(broker).voters.node(machine.id, "CONTROLLER").host == machine.host

    async def test():
        await cluster.until(lambda: len(raft(broker).voters) == len(voters))
        await requests.create(await cluster.connect(broker), "before", {})
        for machine, host in zip(cluster.machines, hosts, strict=True):
            machine.end(with_power=old_hosts_refuse)
            move(machine, host, hosts[:-1][:listed])
        await asyncio.sleep(1)
        await cluster.start(*alive)
        await cluster.until(lambda: all(map(is_stored, alive[:-1])), 20)
        await requests.create(await cluster.connect(broker), "after", {})
        await cluster.start(*(each for each in voters if each.id == dead))
        await cluster.until(lambda: all(map(is_stored, voters)), 20)
        await asyncio.sleep(1)
        assert all({"before", "after"} <= set(each.node.quorum.cache.image.topics.by_name) for each in voters)

    cluster.run(test)


MOVES = {"all": (11, 12, 13, 14), "two": (1, 12, 13, 4), "swapped": (2, 1, 3, 4), "rotated": (2, 3, 4, 1)}


@extended
@pytest.mark.parametrize("dead", [None, 1, 3])
@pytest.mark.parametrize("moved", MOVES)
def test_nodes_with_new_addresses_elect_a_leader_and_store_them(moved, dead):
    check_move(MOVES[moved], dead=dead, old_hosts_refuse=dead == 3)


@pytest.mark.long
@pytest.mark.parametrize("seed", range(1, 11))
@pytest.mark.parametrize("moved", MOVES)
def test_new_addresses_with_other_timings(moved, seed):
    check_move(MOVES[moved], dead=seed % 4, old_hosts_refuse=seed % 3 == 0, seed=seed)


def test_it_is_enough_that_all_files_name_one_voter():
    check_move(MOVES["all"], listed=1)


def test_a_single_voter_and_its_broker_move():
    check_move((11, 12))


@extended
def test_a_voter_at_the_address_of_another_does_not_vote_twice():
    cluster = dynamic_cluster(*["controller"] * 5)
    first, second, third, *_ = cluster.machines

    async def test():
        await cluster.until(lambda: all(len(raft(each).voters) == 5 for each in cluster.machines))
        await cluster.stop(*cluster.machines)
        for machine, host in ((first, 4), (second, 5), (third, 13)):
            move(machine, host, (4, 5, 13))
        await cluster.start(first, second)
        for _ in range(200):
            await asyncio.sleep(0.1)
            assert not raft(first).is_leader and not raft(second).is_leader
        await cluster.start(third)
        await cluster.until(lambda: any(raft(each).is_leader for each in (first, second, third)), 30)

    cluster.run(test)


def cluster_with_spare(roles):
    """Returns a cluster whose last node has these roles, and a formatted machine with the same node id."""
    cluster = dynamic_cluster(COMBINED, COMBINED, roles, roles)
    spare = cluster.machines.pop()
    spare.reconfigure({"node.id": "3"})
    format_new_disk(spare)
    return cluster, spare


def directories_of_third(machine):
    """Returns the directories that the cluster knows node 3 by, as a voter and as a broker."""
    voter = raft(machine).voters.get(3)
    broker = machine.node.quorum.cache.image.cluster.brokers.get(3)
    return {*([voter.key.directory_id] if voter else []), *(broker.directories if broker else [])}


async def replace(cluster, new):
    await cluster.start(new)
    await asyncio.sleep(15)
    assert directories_of_third(cluster.machines[0]) == {new.directory_id}


async def expect_refusal(cluster, old, new, caplog):
    caplog.clear()
    old.start_failures.clear()
    if not old.is_alive:
        old.start()
    for _ in range(150):
        await asyncio.sleep(0.1)
        assert directories_of_third(cluster.machines[0]) == {new.directory_id}
    assert not old.is_alive
    assert "node.id=3 is taken" in caplog.text + str(old.start_failures)
    assert "Traceback" not in caplog.text


@pytest.mark.parametrize(
    "roles", [COMBINED, *(pytest.param(each, marks=extended) for each in ("broker", "controller"))]
)
def test_a_replaced_machine_stops_whether_its_replacement_runs_or_not(roles, caplog):
    cluster, new = cluster_with_spare(roles)
    first, second, old = cluster.machines

    async def test():
        await asyncio.sleep(10)
        await cluster.stop(old)
        await replace(cluster, new)
        await expect_refusal(cluster, old, new, caplog)
        await cluster.stop(new)
        for quorum in (first.node.quorum, second.node.quorum):
            quorum.snapshots.begin(quorum.loader.image, "the test restarts from a snapshot")
        await asyncio.sleep(1)
        await cluster.stop(first, second)
        await cluster.start(first, second)
        assert bool(raft(first).voters.removed) == (roles != "broker")
        await expect_refusal(cluster, old, new, caplog)
        old.reconfigure({AUTO_JOIN: "false"})
        await expect_refusal(cluster, old, new, caplog)
        await cluster.start(new)

    cluster.run(test)


@extended
@pytest.mark.parametrize("roles", [COMBINED, "broker"])
def test_a_machine_that_was_replaced_during_a_network_partition_stops(roles, caplog):
    cluster, new = cluster_with_spare(roles)
    *others, old = cluster.machines
    network = cluster.loop.network

    async def test():
        await asyncio.sleep(10)
        for other in (*others, new):
            network.cut(old.host, other.host)
            network.cut(other.host, old.host)
        await replace(cluster, new)
        assert old.is_started
        network.heal()
        await expect_refusal(cluster, old, new, caplog)

    cluster.run(test)


@extended
def test_a_replaced_machine_stops_while_its_replacement_leads(caplog):
    cluster, new = cluster_with_spare(COMBINED)
    first, second, old = cluster.machines

    async def test():
        await asyncio.sleep(10)
        await cluster.stop(old)
        await replace(cluster, new)
        await cluster.stop(second)
        raft(first).resign(raft(first).leader_and_epoch.epoch)
        await cluster.until(lambda: raft(new).is_leader)
        await expect_refusal(cluster, old, new, caplog)

    cluster.run(test)


@extended
def test_a_running_voter_keeps_its_vote_against_a_new_machine_with_its_id():
    cluster, duplicate = cluster_with_spare(COMBINED)
    first, _, third = cluster.machines

    async def test():
        await asyncio.sleep(10)
        duplicate.start()
        await asyncio.sleep(20)
        assert third.is_started and not raft(first).voters.removed

    cluster.run(test)


@extended
def test_the_commands_in_the_message_undo_a_replacement(caplog):
    cluster, new = cluster_with_spare(COMBINED)
    first, _, old = cluster.machines

    async def test():
        await asyncio.sleep(10)
        await cluster.stop(old)
        await replace(cluster, new)
        await expect_refusal(cluster, old, new, caplog)
        await cluster.stop(new)
        channel = first.node.quorum.channel
        await channel.send(rpc.remove_voter_request(CLUSTER_ID, raft(first).voters.get(3).key))
        await channel.send(UnregisterBrokerRequest(broker_id=3))
        await replace(cluster, old)
        await expect_refusal(cluster, new, old, caplog)

    cluster.run(test)


@extended
def test_a_broker_that_ran_on_a_wrong_disk_gets_its_only_replicas_back():
    cluster = dynamic_cluster("controller", "broker")
    broker = cluster.machines[1]

    async def test():
        client = await cluster.connect(broker)
        await requests.create(client, "orders", {})
        await asyncio.sleep(1)
        assert not await requests.produce_keyed(client, "orders", b"key", b"value")
        await cluster.stop(broker)
        disk = broker.disk
        format_new_disk(broker)
        await cluster.start(broker)
        await cluster.stop(broker)
        broker.disk = disk
        await cluster.start(broker)
        await asyncio.sleep(5)
        assert await requests.read_all(await cluster.connect(broker), "orders", 0) == [b"value"]

    cluster.run(test)
